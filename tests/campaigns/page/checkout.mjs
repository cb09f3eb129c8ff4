// Gives a browser the console's files from the checkout, if the program under test was built from other ones.

import { readdirSync, readFileSync } from 'node:fs';

export const SOURCE = `${import.meta.dirname}/../../../src/http/console`;

/** The files that a browser needs, by their names below `SOURCE`. */
export const FILES = readdirSync(SOURCE, { recursive: true }).filter((name) => /\.(html|css|js)$/.test(name));

let isCurrent;

function embedsCheckout(program) {
    const binary = readFileSync(program);
    return FILES.every((name) => binary.includes(readFileSync(`${SOURCE}/${name}`)));
}

/** Leaves a current program alone, so that its own files and routes are tested. */
export async function serveCheckout(context, program) {
    isCurrent ??= embedsCheckout(program);
    if (isCurrent) return;

    await context.route(/\/page\/[\w/-]+\.(css|js)$/, (route) => {
        return route.fulfill({ path: `${SOURCE}/${route.request().url().split('/page/').pop()}` });
    });
    await context.route(({ pathname }) => pathname.endsWith('/'), serveIndex);
}

/** Keeps the node's headers, and the attributes that it adds to the body. */
async function serveIndex(route) {
    // Only browsers resolve the names below `localhost`.
    const { host, href } = new URL(route.request().url());
    const url = href.replace(/\w+\.localhost/, '127.0.0.1');
    const response = await route.fetch({ url, headers: { ...route.request().headers(), host }, maxRedirects: 0 });

    const [bodyTag] = /<body[^>]*>/.exec(await response.text()) ?? [];
    if (!response.ok() || !bodyTag) return route.fulfill({ response });

    const body = readFileSync(`${SOURCE}/index.html`, 'utf8').replace('<body>', bodyTag);
    const headers = { ...response.headers(), 'content-length': String(Buffer.byteLength(body)) };
    return route.fulfill({ response, body, headers });
}
