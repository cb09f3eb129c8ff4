// A proxy offers HTTP/2, and a router forgets the open connections. Prints the status of a payment before and after.
// An argument names a package whose fetch replaces that of Node.js, as under Remix.

import { readFileSync } from 'node:fs';
import { createSecureServer } from 'node:http2';
import { connect, createServer } from 'node:net';
import { Client } from 'paxbank';

if (process.argv[2]) {
    // Node.js installs its dispatchers when it loads its own fetch.
    await fetch(process.env.NODE_URL + '/livez');
    const library = (await import(process.argv[2])).default;
    for (const name of ['fetch', 'Headers', 'Request', 'Response']) globalThis[name] = library[name];
}

const listen = (server) => new Promise((resolve) => server.listen(0, '127.0.0.1', () => resolve(server.address().port)));

const tls = { key: readFileSync('proxy.key'), cert: readFileSync('proxy.pem'), allowHTTP1: true };
const proxy = await listen(createSecureServer(tls, async (request, response) => {
    const body = request.method === 'POST' ? Buffer.concat(await request.toArray()) : undefined;
    const headers = { 'Content-Type': 'application/json' };
    const answer = await fetch(process.env.NODE_URL + request.url, { method: request.method, headers, body });
    response.writeHead(answer.status, { 'Paxbank-Time': answer.headers.get('Paxbank-Time') ?? '' }).end(await answer.text());
}));

const sockets = [];
const router = await listen(createServer((near) => {
    const far = connect(proxy, '127.0.0.1');
    near.pipe(far).pipe(near);
    sockets.push(...[near, far].map((socket) => socket.on('error', () => undefined)));
}));

for (const ca of [undefined, 'proxy.pem']) {
    const bank = new Client({ url: `https://127.0.0.1:${router}`, ca, timeout_ms: 3000, deadline_ms: 30_000 });
    for (const number of [1, 2]) {
        console.log((await bank.pay({ payer: 'A', payee: 'B', amount: 1, reference: `${process.argv[2]}-${ca}-${number}` })).status);
        for (const socket of sockets) socket.unpipe().resume();
    }
}
process.exit();
