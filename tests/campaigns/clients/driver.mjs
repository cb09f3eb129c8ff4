// Makes the calls of scenarios.yaml with the TypeScript client. Reads one call per line, and prints one result per line.

import { createInterface } from 'node:readline';

import { Client, prepare, Unit } from 'paxbank';

const camelCase = (name) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());

/** An amount arrives as digits in a string, and a time in ISO 8601. */
function revive(key, value) {
    if (key === 'amount' && typeof value === 'string') return BigInt(value);
    return ['until', 'expires', 'since', 'before'].includes(key) ? new Date(value) : value;
}

function reformat(unit, text) {
    try {
        return unit.format(unit.parse(text));
    } catch {
        return null;
    }
}

async function call(client, name, { deadline, page, ...args }) {
    const prepared = (row) => Object.entries(row).map(([method, params]) => prepare[camelCase(method)](params))[0];
    switch (name) {
        case 'gather': return Promise.all(args.rows.map((row) => call(client, ...Object.entries(row)[0])));
        case 'amounts': {
            const unit = args.unit ? new Unit(...args.unit) : await client.unit();
            return args.texts.map((text) => reformat(unit, text));
        }
        case 'send': case 'give_up': return client[camelCase(name)](prepared(args));
        case 'new_id': return { id: await client.newId() };
        case 'batch': return client.batch(args.rows.map(prepared), args);
        case 'balance': case 'find': case 'get': case 'post': case 'unit': return client[name](...Object.values(args));
        case 'accounts': case 'payments': case 'holds': {
            const listing = name === 'holds' ? client.holds(args.account, args) : client[name](args);
            if (page !== undefined) return listing.page(page);
            return { items: await Array.fromAsync(listing), incomplete: listing.incomplete };
        }
        default: return client[camelCase(name)](args, { deadline_ms: deadline && deadline * 1000 });
    }
}

const clients = new Map();
for await (const line of createInterface({ input: process.stdin })) {
    const { settings: { timeout, deadline, ...settings }, name, args } = JSON.parse(line, revive);
    const key = JSON.stringify([settings, timeout, deadline]);
    let result;
    try {
        clients.set(key, clients.get(key) ?? new Client({ ...settings, timeout_ms: timeout * 1000, deadline_ms: deadline * 1000 }));
        result = await call(clients.get(key), name, args);
    } catch (error) {
        result = { raised: error instanceof TypeError ? 'invalid' : error.name, code: error.code, message: error.message, next_step: error.next_step };
    }
    // Each result must be serializable as it is. Its amounts are strings then, and the scenarios expect numbers.
    console.log(JSON.stringify(result).replace(/"(amount|available|balance|total|held|owed|rest|rest_held|refunded|paid|net|left)":"(\d+)"/g, '"$1":$2'));
}
