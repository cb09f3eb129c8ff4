// Pays with and without `ca` at a host that only an outgoing proxy can reach, and prints each status.

import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createServer as createProxy, request } from 'node:http';
import { createServer } from 'node:https';
import { connect } from 'node:net';
import { promisify } from 'node:util';

const listen = (server) => new Promise((resolve) => server.listen(0, '127.0.0.1', () => resolve(server.address().port)));

const front = await listen(createServer({ key: readFileSync('proxy.key'), cert: readFileSync('proxy.pem') }, (call, response) => {
    const pass = (answer) => answer.pipe(response.writeHead(answer.statusCode, answer.headers));
    call.pipe(request(process.env.NODE_URL + call.url, { method: call.method, headers: call.headers }, pass));
}));

const proxy = await listen(createProxy().on('connect', (_, near) => {
    const far = connect(front, '127.0.0.1', () => near.write('HTTP/1.1 200 Connected\r\n\r\n'));
    for (const socket of [near, far]) socket.on('error', () => undefined);
    near.pipe(far).pipe(near);
}));

// This port is closed, so a client that bypasses the proxy fails.
const unused = createProxy();
const closed = await listen(unused);
unused.close();

const till = `
    import { Client } from 'paxbank';
    for (const ca of [undefined, process.env.NODE_EXTRA_CA_CERTS]) {
        const bank = new Client({ url: 'https://127.0.0.1:${closed}', ca, deadline_ms: 20_000 });
        console.log((await bank.pay({ payer: 'A', payee: 'B', amount: 1, reference: 'proxied-' + Boolean(ca) })).status);
    }
    process.exit();`;
const env = { NODE_USE_ENV_PROXY: '1', HTTPS_PROXY: `http://127.0.0.1:${proxy}`, NODE_EXTRA_CA_CERTS: `${process.cwd()}/proxy.pem` };
const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', till], { env, cwd: import.meta.dirname });
process.stdout.write(stdout, () => process.exit());
