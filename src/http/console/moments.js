// @ts-check
// Reconstructs the cluster as it was at each step of a replay.
//
// A round is over in milliseconds, so no poll sees the nodes during it. Its messages prove most of their state: a node
// that answers is running, has a link, and is at the height that its answer implies. The polls around the replay supply
// the rest. If those differ, a node or a link works unless a message shows that it did not, because a heal or a revival
// comes before the rounds that it causes.

import { endsBallot, has, named, unanswered } from './rounds.js';

/** @typedef {import('./rounds.js').Message} Message */
/** @typedef {import('./rounds.js').Replay} Replay */
/** @typedef {import('./narration.js').Step} Step */
/** @typedef {{ entries: { origin: string }[], more?: number }} Block */

/**
 * The voters and their links at one time.
 * @typedef {object} Moment
 * @property {Record<string, { up: boolean, height?: number, waiting: number }>} nodes `waiting` is the length of a log.
 * @property {Record<string, 'up' | 'down' | 'cut'>} links By `linkName`.
 */

/** @type {(one: string, other: string) => string} */
export const linkName = (one, other) => [one, other].sort().join(' ');

/** The states of a link, the best first. */
const LINK_STATES = ['up', 'down', 'cut'];

/** The cluster as the replays so far have shown it. They follow the chain and not the clock, but never go back in time. */
export class ShownSoFar {
    /** @type {Map<string, number>} The heights below which no node is drawn. */
    heights = new Map();

    /** @type {Moment} The poll that has brought the newest message. */
    poll = { nodes: {}, links: {} };

    /** @type {Moment} The nodes and links between the previous poll and that one. */
    cluster = this.poll;

    #look = -1;

    /**
     * Moves on to the newest message of a replay, unless an earlier replay had a newer one.
     * @param {Replay} replay
     */
    advanceTo({ own, answers }) {
        for (const { look = 0, polls: [before, after = before] = [] } of [...own, ...answers]) {
            if (look <= this.#look) continue;
            this.#look = look;
            this.poll = after;
            this.cluster = bestOf(before, after);
        }
    }
}

/**
 * Returns the later of two moments, with each node and link in the better of its two states.
 * @type {(before: Moment, after: Moment) => Moment}
 */
function bestOf(before, after) {
    const best = structuredClone(after);
    for (const [name, node] of Object.entries(best.nodes)) node.up ||= before.nodes[name]?.up ?? false;

    for (const [link, state] of Object.entries(before.links)) {
        if (LINK_STATES.indexOf(state) < LINK_STATES.indexOf(best.links[link])) best.links[link] = state;
    }
    return best;
}

/**
 * Returns the steps of a replay, each with its moment, and adds them to `shown`. `block` is the one that the replay has
 * made, if it can be read.
 * @type {(replay: Replay, steps: Step[], block?: Block, shown?: ShownSoFar) => (Step & { moment: Moment })[]}
 */
export function withMoments(replay, steps, block, shown = new ShownSoFar()) {
    const [{ from: actor, polls = [] }] = replay.own;
    shown.advanceTo(replay);
    const past = new Past(polls, actor, shown);

    // A later poll may have blocks that the next replays will make.
    for (const name of Object.keys(past.moment.nodes)) past.update(name, { height: polls[0].nodes[name]?.height });
    if (replay.kind === 'round') beginRound(past, replay, block);
    else beginRecovery(past, replay);

    return steps.map((step) => {
        followLinks(past, replay, step);
        for (const message of step.messages) followHeight(past, message);
        if (step.name === 'COMMIT') past.update(actor, { waiting: 0 });
        if (!step.messages.length) endWithoutDecision(past, replay);
        for (const [name, { height }] of Object.entries(past.moment.nodes)) if (height != null) shown.heights.set(name, height);
        return { ...step, text: step.text + outdatedReports(past, step), moment: structuredClone(past.moment) };
    });
}

/** A moment that follows the steps of a replay. It ignores the sites without a vote. */
class Past {
    /** @type {Set<string>} The nodes that have not answered a request, and have sent nothing since. */
    silent = new Set();

    /**
     * @param {Moment[]} polls Those around the first message, which have the heights and the logs.
     * @param {string} actor The node that has begun the replay.
     * @param {ShownSoFar} shown
     */
    constructor(polls, actor, shown) {
        this.shown = shown;
        this.polls = polls;
        this.actor = actor;
        this.moment = structuredClone(shown.cluster);
    }

    /** @type {(name: string, facts: Partial<Moment['nodes'][string]>) => void} */
    update(name, facts) {
        if (!(name in this.moment.nodes)) return;
        const node = Object.assign(this.moment.nodes[name], facts);
        const reached = this.shown.heights.get(name);
        if (reached != null) node.height = Math.max(node.height ?? 0, reached);
    }

    /** @param {string} name */
    heightOf(name) {
        return this.moment.nodes[name]?.height ?? 0;
    }

    /** @type {(peer: string, state: Moment['links'][string]) => void} */
    #setLink(peer, state) {
        const link = linkName(this.actor, peer);
        if (link in this.moment.links) this.moment.links[link] = state;
    }

    /** @param {string} peer */
    connect(peer) {
        this.silent.delete(peer);
        this.update(peer, { up: true });
        this.#setLink(peer, 'up');
    }

    /**
     * Shows a peer that has not answered a request. If it is off only in the later poll, it may have answered before that.
     * @param {string} peer
     */
    miss(peer) {
        if (this.shown.cluster.links[linkName(this.actor, peer)] === 'up') this.connect(peer);
        else this.lose(peer);
    }

    /**
     * Shows why the actor has no link to a peer. The next replays keep that reason.
     * @param {string} peer
     */
    lose(peer) {
        const { poll, cluster } = this.shown;
        const link = linkName(this.actor, peer);
        if (!(link in poll.links)) return;

        // After a heal or a revival, the nodes need a moment to connect.
        this.#setLink(peer, poll.links[link] === 'cut' ? 'cut' : 'down');
        if (poll.links[link] === 'cut') cluster.links[link] = 'cut';
        if (!poll.nodes[peer].up) for (const moment of [this.moment, cluster]) turnOff(moment, peer);
    }
}

/** @type {(moment: Moment, name: string) => void} */
function turnOff({ nodes, links }, name) {
    if (name in nodes) nodes[name].up = false;
    for (const other of Object.keys(nodes)) if (links[linkName(name, other)] === 'up') links[linkName(name, other)] = 'down';
}

/** @type {(past: Past, round: Replay, block?: Block) => void} */
function beginRound(past, round, block) {
    const [{ from: leader, height = 1 }] = round.own;
    past.update(leader, { up: true, height: height - 1 });

    for (const name of Object.keys(past.moment.nodes)) {
        // A poll may be later than the round, but nobody had a block before it was made.
        if (has(round, 'COMMIT') && past.heightOf(name) >= height) past.update(name, { height: height - 1 });

        const [first] = round.answers.filter(({ from }) => from === name).sort((one, other) => one.number - other.number);
        if (first) followHeight(past, first);
        if (first) past.connect(name);
        else if (name !== leader && round.voters.includes(name) && !round.own.some(({ to }) => to === name)) past.lose(name);
        past.update(name, { waiting: logOf(past, name, round, block) });
    }
}

/**
 * Returns the length of a node's log at the beginning of a round.
 * @type {(past: Past, name: string, round: Replay, block?: Block) => number}
 */
function logOf(past, name, { own, answers }, block) {
    const promises = named(answers, 'PROMISE');
    const promise = promises.find(({ from }) => from === name);
    if (promise) return promise.entries ?? 0;

    const [{ from: leader, cause }] = own;
    const [accept] = named(own, 'ACCEPT');
    const inBlock = block?.entries.filter(({ origin }) => origin === name).length ?? 0;
    if (name !== leader) return Math.max(inBlock, polledLog(past, name));
    if (block && !block.more) return inBlock;

    // The rest of a proposal is the proposer's own log.
    const rest = (accept?.entries ?? 0) - promises.reduce((all, { entries = 0 }) => all + entries, 0);
    return Math.max(inBlock, accept && cause ? rest : polledLog(past, name), Number(cause === 'log'));
}

/**
 * Returns the length of a node's log in the first poll that has found the node at its present height. A node that is off
 * keeps its height while blocks settle its log, so the last poll counts.
 * @type {(past: Past, name: string) => number}
 */
function polledLog(past, name) {
    const last = past.shown.poll.nodes[name];
    if (!last.up) return last.waiting;
    return past.polls.find(({ nodes }) => nodes[name]?.height === past.heightOf(name))?.nodes[name].waiting ?? 0;
}

/** @type {(past: Past, recovery: Replay) => void} */
function beginRecovery(past, { own, answers }) {
    const [download] = named(own, 'R_BLOCKS_REQ');
    const reports = named(answers, 'R_ACK');
    // A node that was off when the page was opened has its first height in the later poll.
    const polled = past.moment.nodes[past.actor]?.height ?? past.shown.poll.nodes[past.actor]?.height ?? 0;
    const height = download ? Number(download.height) - 1 : Math.min(polled, ...reports.map(({ last = 0 }) => last));
    past.update(past.actor, { up: true, height });
    for (const report of reports) followHeight(past, report);

    for (const name of Object.keys(past.moment.nodes)) past.update(name, { waiting: polledLog(past, name) });
}

/**
 * Gives the sender of a message the height that the message implies.
 * @type {(past: Past, message: Message) => void}
 */
function followHeight(past, { name, from, why, height = 1, last = 0 }) {
    const known = past.heightOf(from);
    if (name === 'R_ACK') past.update(from, { height: last });
    else if (name === 'R_BLOCKS_RESP') past.update(from, { height: Math.max(known, last) });
    else if (name === 'COMMIT' || why === 'ahead') past.update(from, { height: Math.max(known, height) });
    else if (why === 'behind') past.update(from, { height: Math.max(0, Math.min(known, height - 2)) });
    else if (['PROMISE', 'ACCEPTED', 'NACK'].includes(name)) past.update(from, { height: height - 1 });
}

/**
 * Returns a sentence for each node that has reported its height just before a block that an earlier replay has shown.
 * @type {(past: Past, step: Step) => string}
 */
function outdatedReports(past, { messages }) {
    const outdated = named(messages, 'R_ACK').filter(({ from, last = 0 }) => last < past.heightOf(from));
    return outdated.map(({ from }) => ` Meanwhile, ${from} has reached height ${past.heightOf(from)}.`).join('');
}

/** @type {(past: Past, replay: Replay, step: Step) => void} */
function followLinks(past, replay, { name, messages }) {
    const withoutAnswer = unanswered(replay);
    for (const message of messages) {
        const { from, to, lost } = message;
        const isAnswered = replay.answers.some((answer) => answer.from === to && answer.why === 'behind');

        if (from !== past.actor) {
            past.connect(from);
        } else if (lost || (withoutAnswer.includes(message) && !isAnswered)) {
            if (lost) turnOff(past.moment, to);
            else past.miss(to);
            past.silent.add(to);
        } else if (!past.silent.has(to) || (name !== 'COMMIT' && name !== 'IDLE')) {
            past.connect(to);
        }
    }

    // A proposer asks every voter that it can reach.
    if (name !== 'PREPARE' && name !== 'ACCEPT') return;
    const unasked = replay.voters.filter((voter) => voter !== past.actor && !messages.some(({ to }) => to === voter));
    for (const voter of unasked) past.lose(voter);
}

/** @type {(past: Past, round: Replay) => void} */
function endWithoutDecision(past, { answers, rival, isCutShort }) {
    if (answers.some(endsBallot)) return;

    if (rival) named(rival.own, 'COMMIT').forEach((commit) => followHeight(past, commit));
    else if (isCutShort) turnOff(past.moment, past.actor);
}
