// The state of the bank, as of the last request. Watch reads it again and again.

import { ask } from './ask.js';
import { list, sum } from './dom.js';
import { linkName } from './moments.js';
import { Recording } from './rounds.js';
import { votersOf } from './sites.js';

/** The time after which the looks at a running node have shown a payment. */
const SEEN_WITHIN_MS = 3000;

export class Bank {
    nodes = {};
    blocks = [];
    recording = new Recording();
    /** The voters and their links at the last two looks, the newest first. Other sites are too many to draw. */
    moments = [{ nodes: {}, links: {} }];
    /** The voters when the chain was last seen shorter. */
    #earlierVoters = null;
    #logs = new Map();
    /** The approvals that this page has got, until a look has found them in a log or in the chain. */
    #approvals = [];
    /** The length of each node's log, and the height of the last block that this length allows for. */
    #logLengths = new Map();
    #balances = {};
    #looks = 0;
    #turn = Promise.resolve();

    get names() {
        return Object.keys(this.nodes);
    }

    get height() {
        return Math.max(0, ...Object.values(this.nodes).map((node) => node.height ?? 0));
    }

    /** A site that a block makes a voter has had no vote on that block. */
    get #votersOfNewestBlock() {
        return votersOf(this.nodes).filter((name) => this.#earlierVoters?.includes(name) ?? true);
    }

    /** The balance of the account of a ready node's own name, if there is one that the reader may see. */
    balanceOf(name) {
        return this.nodes[name]?.state === 'ready' && Object.hasOwn(this.#balances, name) ? this.#balances[name] : undefined;
    }

    /** Says what that account can spend, and at which sites. */
    canSpend(name) {
        const balance = this.balanceOf(name);
        if (!balance) return '';
        if (balance.state) return `${name} is ${balance.state}. `;

        const money = (amount) => sum(amount, name);
        const [held, owed] = [BigInt(balance.held_text), BigInt(balance.owed_text)];
        const sites = balance.sites.map(({ site, amount_text, held_text }) => ({ site, free: BigInt(amount_text) - BigInt(held_text) }));
        const isSpread = owed > 0n || sites.some(({ site, free }) => site !== name && free > 0n);
        const where = isSpread ? `: ${list(sites.map(({ site, free }) => `${money(free)} at ${site}`))}` : '';
        const debt = owed > 0n ? `, less a debt of ${money(owed)}` : '';
        const total = BigInt(balance.total_text) - held - owed;
        return `${name} can spend ${money(total > 0n ? total : 0n)}${where}${debt}. ${held > 0n ? `Another ${money(held)} is held. ` : ''}`;
    }

    /** Notes a payment that a node has approved, because the node may be killed before the next look. */
    noteApproval(entry) {
        this.#approvals.push({ entry, time: performance.now() });
    }

    /** What a node has paid, and no block has. Of one that is off, it is what was seen last. */
    log(name) {
        const settled = this.blocks.flatMap((block) => block.entries).filter((entry) => entry.origin === name);
        const last = Math.max(0, ...settled.map((entry) => entry.seq));
        return (this.#logs.get(name) ?? []).filter((entry) => entry.seq > last);
    }

    /** Adds to the last known log of a node that is off what it has approved since. */
    #completeLogs() {
        const isOff = ({ entry }) => this.nodes[entry.origin]?.state === 'unreachable';
        for (const { entry } of this.#approvals.filter(isOff)) {
            const log = this.log(entry.origin);
            if (!log.some(({ seq }) => seq >= entry.seq)) this.#logs.set(entry.origin, [...log, entry]);
        }
        this.#approvals = this.#approvals.filter((one) => !isOff(one) && performance.now() - one.time < SEEN_WITHIN_MS);

        // The block with an entry will leave the list.
        for (const name of this.#logs.keys()) this.#logs.set(name, this.log(name));
    }

    /** Follows the length of each log. That of a node that is off shrinks when a block has its entries. */
    #measureLogs() {
        for (const [name, { log, height }] of Object.entries(this.nodes)) {
            const known = log == null ? this.#logLengths.get(name) : { length: log, height };
            if (known) this.#logLengths.set(name, log == null ? this.#afterNewBlocks(name, known) : known);
        }
    }

    /** Returns the length of a log without the entries of later blocks. One that cannot be read may have all of them. */
    #afterNewBlocks(name, { length, height }) {
        const blocks = this.blocks.filter((block) => block.height > height);
        const last = this.blocks.length ? blocks.at(-1)?.height ?? height : Math.max(height, this.height);

        if (blocks.filter(({ more }) => !more).length < last - height) {
            this.#logs.delete(name);
            return { length: 0, height: last };
        }

        const settled = blocks.flatMap(({ entries }) => entries).filter(({ origin }) => origin === name);
        return { length: Math.max(0, length - settled.length), height: last };
    }

    /** Returns the present moment. A node that is off has the height that was seen last, and what is left of its log. */
    #moment(standing) {
        const names = votersOf(this.nodes);
        const nodes = names.map((name) => {
            const { state, height, log } = this.nodes[name];
            const up = standing?.nodes.includes(name) ? standing.running.includes(name) : state !== 'unreachable';
            const waiting = log ?? Math.max(this.#logLengths.get(name)?.length ?? 0, this.log(name).length);
            return [name, { up, height: height ?? this.moments[0].nodes[name]?.height, waiting }];
        });

        const hears = (from, to) => this.nodes[from].peers_up?.includes(to);
        const links = names.flatMap((one, at) => names.slice(at + 1).map((other) => {
            const isCut = standing?.cut.some((ends) => linkName(...ends) === linkName(one, other));
            return [linkName(one, other), isCut ? 'cut' : hears(one, other) && hears(other, one) ? 'up' : 'down'];
        }));
        return { nodes: Object.fromEntries(nodes), links: Object.fromEntries(links) };
    }

    /**
     * Looks once more, after whoever looks already. `readStanding` returns the running nodes and the cut links of a demo.
     * Amounts are left out unless the page `hasUnits`. Returns true if messages were missed since the last look.
     */
    look(readStanding, hasUnits) {
        const turn = this.#turn.catch(() => {}).then(() => this.#look(readStanding, hasUnits));
        this.#turn = turn;
        return turn;
    }

    async #look(readStanding, hasUnits) {
        // If no node runs, nobody can answer.
        const answer = (await readStanding())?.running.length === 0 ? { nodes: {} } : await ask('/page/now.json');
        const now = hasUnits ? answer : { nodes: answer.nodes, messages: answer.messages };

        // The standing is read after the messages, so that it has each heal and revival that has caused any.
        const standing = await readStanding();
        for (const name of standing?.nodes.filter((one) => !standing.running.includes(one)) ?? []) now.nodes[name] = { state: 'unreachable' };
        const before = { height: this.height, voters: votersOf(this.nodes) };
        this.nodes = Object.fromEntries(Object.entries(now.nodes).sort());
        if (this.height > before.height && before.voters.length) this.#earlierVoters = before.voters;
        for (const [name, log] of Object.entries(now.logs ?? {})) this.#logs.set(name, log);
        this.#balances = now.balances ?? {};
        this.blocks = now.blocks ?? this.blocks;
        this.#completeLogs();
        this.#measureLogs();

        const isFirst = this.#looks === 0;
        this.#looks += 1;

        // Messages are cached, so they can be older than the previous look.
        const [present, previous, earlier] = [this.#moment(standing), ...isFirst ? [] : this.moments];
        this.moments = [present, previous].filter(Boolean);
        const polls = [previous, present, earlier].filter(Boolean);
        const messages = (now.messages ?? []).map((message) => ({ ...message, polls, look: this.#looks }));

        for (const name of standing?.nodes ?? []) if (!standing.running.includes(name)) this.recording.markOff(name);
        const hasMissed = this.recording.add(messages, this.#votersOfNewestBlock) && !isFirst;
        if (isFirst) this.recording.dropAll();
        return hasMissed;
    }
}
