// A chain of shops, whose head office is the only voter.

import { writeFileSync } from 'node:fs';

import { directory, get, line, node, paxbank } from './bank.mjs';
import { until } from './clerk.mjs';

/** Starts the bank. `floats` has each shop with the money in its float, and `accounts` more lines of the genesis. */
export async function chain(test, floats, accounts) {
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
    const areAll = (is) => until(async () => {
        const told = await get(nodes.hq.at, '/v1/status').catch(() => ({}));
        return Object.values(told.nodes ?? {}).filter((one) => one.state === 'ready' && one.peers_up.length === names.length - 1 && is(one)).length === names.length;
    });
    await areAll(({ level }) => level >= 5);
    await paxbank('members', 'voters', 'hq', '--deadline', '60s', '--nodes', nodes.hq.clients);
    await areAll(({ voters }) => voters);
    return nodes;
}
