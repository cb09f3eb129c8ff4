// A chain of shops, whose head office is the only voter.

import assert from 'node:assert/strict';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';

import { directory, enterDirectory, get, line, node, open, paxbank } from './bank.mjs';
import { fill, press, timezoneId, until } from './clerk.mjs';

/** Starts a single node, and waits until its answers no longer say that it is catching up. */
export async function readyNode(test, ...flags) {
    const started = await node(test, ...flags);
    await until(async () => {
        const { ok, headers } = await fetch(`${started.at}/v1/accounts`);
        return ok && !headers.has('Paxbank-Incomplete');
    });
    return started;
}

/** Starts the bank, in which all sites vote. `floats` has each shop with the money in its float, and `accounts` more lines of the genesis. */
export async function voters(test, floats, accounts) {
    const [folder, names] = [directory(test), ['hq', ...Object.keys(floats)]];
    const own = Object.entries(floats).flatMap(([name, float]) => [`"sales@${name}" = 0.00`, `"float@${name}" = ${float}.00`]);
    writeFileSync(`${folder}/genesis.toml`, `nodes = ${JSON.stringify(names)}\nunit = "EUR:2"\n[accounts]\n${[...own, ...accounts].join('\n')}\n`);
    const [lines, nodes] = [{}, {}];
    for (const name of names) lines[name] = await line(test);
    for (const name of names) {
        const peers = names.filter((other) => other !== name).flatMap((other) => ['--peer', `${other}=${lines[other].address}`]);
        nodes[name] = await node(test, '--id', name, '--store', `redb:${folder}/${name}`, '--genesis', `${folder}/genesis.toml`, ...peers,
            ...(name in floats ? ['--advance', `float@${name}=20.00`] : []));
        lines[name].set({ to: Number(nodes[name].peers.split(':')[1]) });
    }
    await areAll(nodes, ({ level }) => level >= 5);
    return nodes;
}

/** Waits until all nodes are ready and connected, and their status passes a check. */
const areAll = (nodes, is) => until(async () => {
    const told = await get(nodes.hq.at, '/v1/status').catch(() => ({}));
    const { length } = Object.keys(nodes);
    return Object.values(told.nodes ?? {}).filter((one) => one.state === 'ready' && one.peers_up.length === length - 1 && is(one)).length === length;
});

/** Like `voters`, but only head office votes. */
export async function chain(test, floats, accounts) {
    const nodes = await voters(test, floats, accounts);
    await paxbank('members', 'voters', 'hq', '--deadline', '60s', '--nodes', nodes.hq.clients);
    await areAll(nodes, (status) => status.voters);
    return nodes;
}

/** The permissions that `paxbank init` gives to a manager. */
const MANAGER = 'read = ["*@*"]\ndebit = ["sales@*"]\nfreeze = ["card-*@*"]\nschedule = ["card-*@*"]\n';

/** Starts head office and two shops. Each shop has card-1001, and the south also has card-2001. `more` has further permissions of admin. */
export async function invitedShops(test, more = '') {
    const keys = enterDirectory(test);
    await paxbank('certs', 'new', keys, 'hq=127.0.0.1', '--client', 'admin');
    const { token, fingerprint } = JSON.parse(await paxbank('certs', 'token', '--output', 'json'));
    appendFileSync('access.toml', `tokens = ["${fingerprint}"]\ndebit = ["*@*"]\n${more}`);
    const manager = JSON.parse(await paxbank('certs', 'token', '--output', 'json'));
    appendFileSync('access.toml', `\n[client.manager]\ntokens = ["${manager.fingerprint}"]\n${MANAGER}`);
    const door = await line(test);
    const hq = { token, door, ...await node(test, '--id', 'hq', '--store', 'redb:hq', '--opening', '2000000', '--identity', 'hq.pem', '--access', 'access.toml', '--client-advertise', door.address) };
    door.set({ to: Number(hq.clients.split(':')[1]) });
    const admin = (command) => paxbank(...command.split(' '), '--nodes', hq.clients, '--identity', 'admin.pem');
    await admin('members voters hq --deadline 60s');
    await admin('unit EUR:2 --yes');
    const shops = {};
    for (const name of ['north', 'south']) {
        const link = await line(test);
        link.set({ to: Number(hq.peers.split(':')[1]) });
        await admin(`invite . ${name} --advance 20.00 --peer hq=${link.address} --http-listen 127.0.0.1:0`);
        shops[name] = { link, token: readFileSync(`${name}.token`, 'utf8').trim(), ...await node(test, '--config', `${name}.toml`) };
    }
    await admin('members add north south --deadline 60s');
    const own = Object.keys(shops).map((name) => `sales@${name},0\ncash@${name},5000.00\nfloat@${name},500.00\ncard-1001@${name},50.00\n`);
    appendFileSync('accounts.csv', `${own.join('')}card-2001@south,50.00\n`);
    await admin('open accounts.csv --from hq --deadline 60s');
    await admin('settle');
    return { hq, ...shops, admin, manager: manager.token };
}

export async function signIn(test, { at, token }, options = {}) {
    const page = await open(test, at, { timezoneId, ...options });
    await page.getByLabel('Your token').waitFor();
    assert.ok(await page.getByRole('navigation').isHidden() && await page.getByRole('searchbox').isHidden());
    await fill(page, { 'Your token': token });
    await press(page, 'Sign in');
    await page.getByRole('heading', { name: /Today|Counter/ }).waitFor();
    return page;
}
