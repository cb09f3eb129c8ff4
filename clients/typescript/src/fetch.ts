// The global fetch, called in the way that costs Node.js the least.

import type { Fetch } from './transport.js';

export function globalFetch(): Fetch {
    /** The hosts at which a node has answered the last order, so that no redirect is expected. */
    const working = new Set<string>();

    return async (url, init) => {
        if (!init.body || !process.versions.undici) return fetch(url, init);

        const response = await (working.has(url.host) ? postWithoutCopy(url, init) : fetch(url, init));
        if (response.headers.get('Paxbank-Time')) working.add(url.host);
        else working.delete(url.host);
        return response;
    };
}

/** The standard makes fetch copy the body of a request, unless it has no window and redirects are errors. */
const postWithoutCopy: Fetch = async (url, { method, headers, body, signal, cache }) => {
    try {
        const init = { method, headers, body, signal, cache, redirect: 'error', window: null } as const;
        const response = await fetch(url, init);
        return { status: response.status, headers: response.headers, text: () => readText(response, signal) };
    } catch (error) {
        if (!String((error as Error | undefined)?.cause).endsWith('unexpected redirect')) throw error;
        // The error hides the exact status.
        return new Response(null, { status: 302 });
    }
};

/** Without that copy, Node.js can forget the signal once the headers have arrived, and would then read on for ever. */
async function readText(response: Response, signal: AbortSignal): Promise<string> {
    const reader = response.body?.getReader?.();
    if (!reader) return response.text();
    signal.addEventListener('abort', () => reader.cancel().catch(() => undefined));

    const chunks: Uint8Array[] = [];
    for (let next = await reader.read(); !next.done; next = await reader.read()) chunks.push(next.value);
    return Buffer.concat(chunks).toString();
}
