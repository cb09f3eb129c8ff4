// The console behind nginx, with the settings of the manual and with wrong ones.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { after, test } from 'node:test';

import { close, directory, node, open, paxbank, says, shoot } from './bank.mjs';
import { atEnd } from './cleanup.mjs';
import { csv, fill, press, rows, until, visit } from './clerk.mjs';

after(close);

/** Browsers resolve this name to loopback, but a node accepts it only from its certificate. */
const NAME = 'ledger.localhost';

async function freePort() {
    const server = createServer();
    await new Promise((listening) => { server.listen(0, '127.0.0.1', listening); });
    const { port } = server.address();
    await new Promise((closed) => { server.close(closed); });
    return port;
}

/** Starts nginx with the server that `settings` returns for a listening address, and returns its port. */
async function nginx(test, settings) {
    const [folder, port] = [directory(test), await freePort()];
    const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${folder};`);
    writeFileSync(`${folder}/nginx.conf`, `daemon off; master_process off; pid ${folder}/pid; events {}
        http { access_log off; ${paths.join(' ')} ${settings(`127.0.0.1:${port}`)} }`);
    const child = spawn('nginx', ['-e', 'stderr', '-c', `${folder}/nginx.conf`], { stdio: 'inherit' });
    const ended = new Promise((done) => { child.once('exit', done); });
    atEnd(test, () => { child.kill('SIGKILL'); return ended; });

    await until(() => new Promise((answer) => {
        assert.equal(child.exitCode, null, 'nginx runs');
        const socket = connect(port, '127.0.0.1', () => answer(socket.end())).on('error', () => answer(false));
    }));
    return port;
}

function genesis(folder) {
    writeFileSync(`${folder}/genesis.toml`, 'nodes = ["north"]\nunit = "EUR:2"\n[accounts]\n"sales@north" = 0.00\n"card-1@north" = 50.00\n');
    return ['--id', 'north', '--store', `redb:${folder}/store`, '--genesis', `${folder}/genesis.toml`];
}

async function sell(page) {
    await visit(page, 'Counter');
    await fill(page.locator('.panel'), { 'Card': '1', 'Amount': '4', 'Order number': 'N-1' });
    await press(page, /^Charge \d/);
    await says(page.locator('.said.yes'), 'Paid 4.00');
}

test('the settings of the manual serve the console with HTTPS, a public name and a prefix', async (test) => {
    const keys = directory(test);
    await paxbank('certs', 'new', keys, `north=127.0.0.1,${NAME}`);
    const { token, fingerprint } = JSON.parse(await paxbank('certs', 'token', '--output', 'json'));
    appendFileSync(`${keys}/access.toml`, `\n[client.office]\ntokens = ["${fingerprint}"]\nread = ["*@*"]\ndebit = ["*@*"]\n`);
    const { at } = await node(test, ...genesis(keys), '--identity', `${keys}/north.pem`, '--access', `${keys}/access.toml`);

    const [, manual] = /```nginx\n([^`]+)```/.exec(readFileSync(`${process.env.DOCS}/reference/console.md`, 'utf8'));
    const port = await nginx(test, (address) => manual
        .replace(/ {4}location [^}]+}/, (location) => location + location.replace('/north/', '/south/'))
        .replace('443', address).replaceAll('ledger.example.com', NAME).replace('127.0.0.1:8080', new URL(at).host)
        .replace(/\/etc\/ssl\/ledger\.\w+/g, `${keys}/north.pem`).replaceAll('/etc/paxbank', keys));

    const page = await open(test, `https://${NAME}:${port}/north`);
    const outside = [];
    page.on('request', (request) => /^https:\/\/[^/]+\/(?!north\/|south\/)/.test(request.url()) && outside.push(request.url()));
    await fill(page, { 'Your token': token });
    await press(page, 'Sign in');
    await sell(page);
    await visit(page, 'Payments');
    await says(rows(page), 'N-1');
    assert.match((await csv(page)).join(), /N-1/);
    await visit(page, 'Tour');
    await page.locator('.home').first().waitFor();

    // The console under another prefix must not send this token to its node.
    await page.goto(`https://${NAME}:${port}/south/`);
    await page.getByRole('heading', { name: 'Sign in' }).waitFor();
    assert.equal(await page.getByRole('alert').count(), 0);
    assert.deepEqual(outside, []);
});

test('behind a proxy with wrong settings, the console names what is missing', async (test) => {
    const { at } = await node(test, ...genesis(directory(test)));
    const port = await nginx(test, (address) => `server { listen ${address};
        location / { proxy_pass ${at}; }
        location /right/ { proxy_pass ${at}/; proxy_set_header Host $http_host; } }`);

    const page = await open(test, `http://localhost:${port}/`);
    await says(page.getByRole('alert'), 'proxy_set_header Host $http_host');
    await shoot(page, 'proxy');
    await says((await open(test, `http://${NAME}:${port}/right/`)).getByRole('alert'), 'TLS with that name in its certificate');

    await page.goto(`http://localhost:${port}/right/`);
    await sell(page);
});
