// The global fetch, called in the way that costs Node.js the least.

import type { Fetch } from './transport.js';

export function globalFetch(): Fetch {
    /** The hosts at which a node has answered the last order, so that no redirect is expected. */
    const working = new Set<string>();

    return async (url, init) => {
        if (!process.versions.undici) return fetch(url, init);
        if (url.protocol === 'https:') init = { ...init, ...withoutHttp2() };
        if (!init.body) return fetch(url, init);

        const response = await (working.has(url.host) ? postWithoutCopy(url, init) : fetch(url, init));
        if (response.headers.get('Paxbank-Time')) working.add(url.host);
        else working.delete(url.host);
        return response;
    };
}

/** The object through which a fetch of undici sends. A program may have installed its own, such as a proxy. */
interface Dispatcher {
    dispatch(options: object, handler: object): boolean;
    isMockActive?: boolean;
}

/** The fetch of Node.js uses version 2. A program may have replaced that fetch by one of undici 6 or 7, which use version 1. */
const globalDispatcher = (version: 1 | 2): Dispatcher => Reflect.get(globalThis, Symbol.for(`undici.globalDispatcher.${version}`));

/** Passes each request to the dispatcher that the calling fetch would have used, which the form of its handler shows. */
const http1Dispatcher: Dispatcher = {
    dispatch: (options, handler) => globalDispatcher('onConnect' in handler ? 1 : 2).dispatch({ ...options, allowH2: false }, handler),
};

/**
 * Returns the option that makes fetch use HTTP/1.1, where a timeout closes the connection. With HTTP/2 it ends only the
 * stream, so all retries would go into the same dead connection.
 */
function withoutHttp2(): object {
    // Node.js creates its dispatchers when it loads the classes of fetch.
    void globalThis.Response;

    // In a sandbox such as that of Jest, they are on another global object, and fetch must find them itself.
    const canDispatch = [globalDispatcher(1), globalDispatcher(2)].every((dispatcher) => dispatcher && !dispatcher.isMockActive);
    return canDispatch ? { dispatcher: http1Dispatcher } : {};
}

/** The standard makes fetch copy the body of a request, unless it has no window and redirects are errors. */
const postWithoutCopy: Fetch = async (url, init) => {
    try {
        const response = await fetch(url, { ...init, redirect: 'error', window: null });
        return { status: response.status, headers: response.headers, text: () => readText(response, init.signal) };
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
