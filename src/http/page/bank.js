// The state of the bank, as of the last request. Watch reads it again and again.

import { ask } from './ask.js';
import { sum } from './dom.js';
import { votersOf } from './sites.js';

/** How many messages are kept, of all nodes. */
const MESSAGES = 4000;

export class Bank {
    nodes = {};
    blocks = [];
    messages = [];
    /** The voters when the chain was last seen shorter. */
    #earlierVoters = null;
    #logs = new Map();
    #balances = {};
    #heard = new Map();
    #isFirst = true;
    #turn = Promise.resolve();

    get names() {
        return Object.keys(this.nodes);
    }

    get height() {
        return Math.max(0, ...Object.values(this.nodes).map((node) => node.height ?? 0));
    }

    /** A site that a block makes a voter has had no vote on that block. */
    get votersOfNewestBlock() {
        return votersOf(this.nodes).filter((name) => this.#earlierVoters?.includes(name) ?? true);
    }

    /** What the account of a node's own name can spend, if there is one that the reader may see. */
    canSpend(name) {
        const balance = this.nodes[name].state === 'ready' && Object.hasOwn(this.#balances, name) && this.#balances[name];
        if (balance?.state) return `${name} is ${balance.state}. `;
        return balance ? `${name} can spend ${sum(balance.spendable_text ?? balance.settled_text, name)}. ` : '';
    }

    /** What a node has paid, and no block has. Of one that is off, it is what was seen last. */
    log(name) {
        const settled = this.blocks.flatMap((block) => block.entries).filter((entry) => entry.origin === name);
        const last = Math.max(0, ...settled.map((entry) => entry.seq));
        return (this.#logs.get(name) ?? []).filter((entry) => entry.seq > last);
    }

    hear(one, other) {
        return [[one, other], [other, one]].every(([from, to]) => this.nodes[from].peers_up?.includes(to));
    }

    /** Looks once more, after whoever looks already. `standing` tells which nodes of a demo run. */
    look(standing) {
        const turn = this.#turn.catch(() => {}).then(() => this.#look(standing));
        this.#turn = turn;
        return turn;
    }

    async #look(standing) {
        // If no node runs, nobody can answer.
        const now = standing?.running.length === 0 ? { nodes: {} } : await ask('/page/now.json');
        for (const name of standing?.nodes.filter((one) => !standing.running.includes(one)) ?? []) now.nodes[name] = { state: 'unreachable' };
        const before = { height: this.height, voters: votersOf(this.nodes) };
        this.nodes = Object.fromEntries(Object.entries(now.nodes).sort());
        if (this.height > before.height && before.voters.length) this.#earlierVoters = before.voters;
        for (const [name, log] of Object.entries(now.logs ?? {})) this.#logs.set(name, log);
        this.#balances = now.balances ?? {};
        this.blocks = now.blocks ?? this.blocks;
        this.#hear(now.messages ?? []);
    }

    #hear(messages) {
        // Messages of a recovery before this page was opened are not shown.
        const isFirst = this.#isFirst;
        this.#isFirst = false;
        for (const message of messages) {
            const last = this.#heard.get(message.from) ?? { number: 0, at_ms: 0 };
            // A restarted node counts its messages from 1 again.
            if (message.number <= last.number && message.at_ms <= last.at_ms) continue;
            this.#heard.set(message.from, message);
            if (!isFirst || !message.name.startsWith('R')) this.messages.push(message);
        }
        this.messages.splice(0, this.messages.length - MESSAGES);
    }
}
