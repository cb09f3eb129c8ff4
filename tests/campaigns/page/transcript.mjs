// The messages that the nodes have really sent, against which the words of Watch are checked. Each sentence must be known
// here, and uses up the messages that it reports, so that none can appear in two replays.

import assert from 'node:assert/strict';

const namesIn = (text) => text.match(/\b[ABC]\b/g);

/** Returns true if a message has all of these values. */
const fits = (message, values) => Object.entries(values).every(([name, value]) => String(message[name]) === String(value));

const CAUSES = { 'lacked funds': 'funds', 'needs the logs': 'request', 'due to be settled': 'log' };

/** Checks the sentences of one replay, in their order. */
class Reader {
    /** The first PREPARE or ACCEPT of the round. */
    first;
    /** The messages that the replay has reported so far. */
    told = [];
    /** Checks that need later sentences. */
    pending = [];

    constructor(all, untold) {
        this.all = all;
        this.untold = untold;
    }

    /** Uses up the first message with these values, and its repetitions. */
    tell(values, matches = () => true) {
        const message = [...this.untold].find((one) => fits(one, values) && matches(one));
        assert.ok(message, `no such message: ${JSON.stringify(values)}`);

        const { name, from, to, ballot, height, collection, hash, why } = message;
        const isRepeated = ballot ? name !== 'IDLE' : name === 'COMMIT';
        const same = { name, from, to, ballot, height, collection, hash, why };
        for (const one of isRepeated ? this.all.filter((other) => fits(other, same)) : [message]) this.untold.delete(one);
        this.told.push(message);
        return message;
    }

    named(name) {
        return this.told.filter((message) => message.name === name);
    }

    get slot() {
        return { ballot: this.first.ballot, height: this.first.height };
    }

    refuses(from, values) {
        assert.ok(this.all.some((one) => fits(one, { name: 'NACK', from, to: this.first.from, ...this.slot, ...values })));
        this.told.push({ name: 'NACK', from, ...values });
    }

    /** Returns the requests for the length of the chain that were last before the replay's download. */
    requestsOfRecovery(from, peers) {
        const download = this.named('R_BLOCKS_REQ')[0];
        const requests = this.all.filter((one) => fits(one, { name: 'RECONCILE_REQUEST', from }));
        const before = download ? requests.filter(({ at_ms }) => at_ms <= download.at_ms) : requests;
        return peers.map((to) => before.findLast((one) => one.to === to));
    }

    /** The sentences that Watch may write, each with its check. */
    sentences = [
        [/^(?:A payment at |A request at )?(\w) .*(lacked funds|needs the logs|due to be settled)/, (from, words) => {
            this.pending.push(() => assert.deepEqual([this.first.from, this.first.cause], [from, CAUSES[words]]));
        }],
        [/settles for another site|^Another site has sent its log/, () => this.pending.push(() => assert.equal(this.first.cause, undefined))],
        [/^Its ballot (\S+) has failed/, (ballot) => this.pending.push(() => {
            const earlier = this.all.findLast(({ from, ballot: own, name, at_ms }) => {
                return from === this.first.from && ['PREPARE', 'ACCEPT'].includes(name) && own !== this.first.ballot && at_ms <= this.first.at_ms;
            });
            assert.deepEqual([earlier.ballot, earlier.height], [ballot, this.first.height]);
        })],
        [/^(\w) asks (.+) to follow ballot (\S+),/, (from, peers, ballot) => {
            const { collection } = [...this.untold].find((one) => fits(one, { name: 'PREPARE', from, ballot })) ?? {};
            [this.first] = namesIn(peers).map((to) => this.tell({ name: 'PREPARE', from, to, ballot, collection }));
        }],
        [/^It cannot reach (.+)\./, (peers) => {
            const { name, from, ballot, height, collection } = this.told.at(-1);
            for (const to of namesIn(peers)) assert.ok(!this.all.some((one) => fits(one, { name, from, to, ballot, height, collection })));
        }],
        [/^No (promise|vote) of (.+) was recorded/, (answer, peers) => {
            const name = answer === 'vote' ? 'ACCEPTED' : 'PROMISE';
            const request = this.told.at(-1);
            for (const from of namesIn(peers)) {
                // On a busy machine, an answer can come after its replay.
                const late = this.all.filter((one) => fits(one, { name, from, ...this.slot, collection: request.collection }));
                for (const one of late) this.untold.delete(one);
            }
        }],
        [/^(.+) promises? to accept no lower ballot/, (peers) => {
            for (const from of namesIn(peers)) this.tell({ name: 'PROMISE', from, ...this.slot, collection: this.first.collection });
        }],
        [/^(Their logs are|Its log is) empty/, () => assert.ok(this.named('PROMISE').every(({ entries }) => entries === 0))],
        [/^(\w shows .+)\./, (text) => {
            const shown = this.named('PROMISE').filter(({ entries }) => entries).map(({ from, entries }) => `${from} shows ${entries}`);
            assert.deepEqual(text.match(/\w shows \d+/g), shown);
        }],
        [/^(.+) reports? (?:an )?earlier vote/, (peers) => {
            assert.deepEqual(namesIn(peers), this.named('PROMISE').filter(({ hash }) => hash).map(({ from }) => from));
        }],
        [/^(.+) ha(?:s|ve) payments to settle, .* to (\w), whose ballot (\S+) still/, (peers, to, ballot) => this.pending.push(() => {
            assert.equal(this.first.ballot, ballot);
            for (const from of namesIn(peers)) this.tell({ name: 'PROMISE', from, to, ...this.slot, collection: 0 });
        })],
        [/still leads, so it skips phase 1/, () => assert.equal(this.first, undefined)],
        [/^(\w) proposes block (\d+) with (\d+|a change)/, (from, height, entries) => {
            this.proposes({ from, height, entries: Number(entries) || 0 });
        }],
        [/^(\w) must propose the block that already has a vote/, (from) => {
            const { hash } = this.proposes({ from });
            assert.ok(this.named('PROMISE').some((promise) => promise.hash === hash));
        }],
        [/^(.+) votes? for the block/, (peers) => {
            for (const from of namesIn(peers)) this.tell({ name: 'ACCEPTED', from, to: this.first.from, ...this.slot });
        }],
        [/^A majority has voted, so block (\d+) is final/, (height) => {
            assert.ok(this.all.some((one) => fits(one, { name: 'ACCEPTED', ...this.slot })));
            assert.equal(Number(height), this.first.height);
        }],
        [/^(\w) tells (.+)\./, (from, peers) => {
            for (const to of namesIn(peers)) this.tell({ name: 'COMMIT', from, to, hash: this.named('ACCEPT')[0].hash });
        }],
        [/nothing to settle, so (\w) ends the round/, (from) => {
            assert.deepEqual(this.named('ACCEPT'), []);
            assert.ok(this.all.some((one) => fits(one, { name: 'IDLE', from, ...this.slot })));
            this.told.push({ name: 'IDLE' });
        }],
        [/^It has found no funds/, () => assert.equal(this.first.cause, 'funds')],
        [/^(\w) refuses, because it has promised the higher ballot (\S+)\./, (from, promised) => this.refuses(from, { why: 'outbid', promised })],
        [/^(\w) refuses, because it already has block (\d+)/, (from, height) => this.refuses(from, { why: 'ahead', height })],
        [/^(\w) lacks earlier blocks/, (from) => this.refuses(from, { why: 'behind' })],
        [/is outbid\.$|must wait for the other proposer/, () => assert.ok(this.named('NACK').some(({ why }) => why === 'outbid'))],
        [/has missed block \d+, and must catch up/, () => assert.ok(this.named('NACK').some(({ why }) => why === 'ahead'))],
        [/^(\w) has decided block (\d+), with ballot (\S+)\./, (from, height, ballot) => {
            assert.notEqual(from, this.first.from);
            assert.ok(this.all.some((one) => fits(one, { name: 'ACCEPT', from, height, ballot })));
            assert.ok(this.all.some((one) => fits(one, { name: 'COMMIT', from, height: this.first.height })));
        }],
        [/^(\w) has begun a round with the higher ballot (\S+)\./, (from, ballot) => {
            assert.notEqual(from, this.first.from);
            assert.ok(ballot.localeCompare(this.first.ballot, 'en', { numeric: true }) > 0);
            assert.ok(this.all.some((one) => fits(one, { from, ballot, height: this.first.height })));
        }],
        [/has given this round up, because/, () => assert.deepEqual(this.named('COMMIT'), [])],
        [/^(\w) has restarted/, (from) => {
            // The visitor revives a node only after everything else is replayed.
            this.tell({ from, name: 'START' });
        }],
        [/has learned that it lacks blocks|how long the chain is/, () => {}],
        [/^(\w is at height .+)\./, (text) => this.pending.push(() => {
            const download = this.named('R_BLOCKS_REQ')[0];
            const to = (download ?? this.named('START')[0]).from;
            for (const [, from, last] of text.matchAll(/(\w) is at height (\d+)/g)) {
                // An answer of an earlier recovery is too old.
                const since = download ? this.requestsOfRecovery(to, [from])[0].at_ms : this.named('START')[0].at_ms;
                this.tell({ name: 'R_ACK', from, to, last }, ({ at_ms }) => at_ms > since - 100);
            }
        })],
        [/^Meanwhile, (\w) has reached height (\d+)/, (from, height) => {
            assert.ok(this.all.some((one) => one.from === from && Math.max(one.height ?? 0, one.last ?? 0) >= Number(height)));
        }],
        [/^(\w) asks (\w) for blocks? (\d+)(?: to (\d+))?/, (from, to, height, last = height) => {
            this.tell({ name: 'R_BLOCKS_REQ', from, to, height, last });
        }],
        [/^(\w) sends blocks? (\d+)(?: to (\d+))?, which (\w) checks/, (from, height, last, to) => {
            this.tell({ name: 'R_BLOCKS_RESP', from, to, height, last: last ?? height });
        }],
    ];

    proposes(values) {
        const accept = this.tell({ name: 'ACCEPT', ...(this.first && this.slot), ...values });
        this.first ??= accept;
        for (const one of this.untold) if (fits(one, { name: 'ACCEPT', ...this.slot })) this.untold.delete(one);
        return accept;
    }

    read({ title, steps }) {
        for (const sentence of steps.flatMap(([, text]) => text.split(/(?<=\.) /))) {
            const [pattern, check] = this.sentences.find(([known]) => known.test(sentence)) ?? assert.fail(`unknown: ${sentence}`);
            check(...pattern.exec(sentence).slice(1));
        }
        for (const check of this.pending) check();

        const has = (name) => this.named(name).length > 0;
        const { from, ballot, height } = this.first ?? this.told[0];
        const round = has('COMMIT') ? `block ${height} was made` : has('IDLE') ? `${from} found nothing to settle` : `ballot ${ballot} failed`;
        assert.equal(title, `Replay: how ${this.first ? round : `${from} ${has('R_BLOCKS_REQ') ? 'caught up' : 'came back'}`}`);
    }
}

/** The messages that some replay must report. The others can be probes, or come after their round. */
const REPLAYED = ['START', 'PREPARE', 'ACCEPT', 'ACCEPTED', 'COMMIT', 'R_BLOCKS_REQ', 'R_BLOCKS_RESP'];

export class Transcript {
    #messages = new Map();
    #started = new Set();

    add(messages) {
        for (const message of messages) {
            const { from, number, at_ms } = message;
            const key = [from, number, at_ms].join();
            if (this.#messages.has(key)) continue;

            if (number === 1 && this.#started.has(from)) this.#messages.set(`start ${key}`, { name: 'START', from, at_ms });
            this.#started.add(from);
            this.#messages.set(key, message);
        }
    }

    /** Checks the words of all replays so far. Returns the messages that no replay has reported yet. */
    compare(replays) {
        const all = [...this.#messages.values()];
        const untold = new Set(all);
        for (const replay of replays) {
            try {
                new Reader(all, untold).read(replay);
            } catch (error) {
                error.message += `\nin ${JSON.stringify(replay)}\nLast messages: ${JSON.stringify(all.slice(-60))}`;
                throw error;
            }
        }

        const heights = replays.flatMap(({ title }) => /block (\d+) was made/.exec(title)?.[1] ?? []).map(Number);
        assert.deepEqual(heights, heights.toSorted((one, other) => one - other), 'the blocks are replayed in order');

        // Distant nodes also send their votes to each other, and a proposer that has lost may pass the winner's block on.
        const isCopy = ({ name, to, ballot, height }) => (name === 'ACCEPTED' ? !ballot.endsWith(to) : name === 'COMMIT' && heights.includes(height));
        return [...untold].filter((message) => REPLAYED.includes(message.name) && !isCopy(message));
    }
}
