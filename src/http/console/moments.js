// @ts-check
// Reconstructs the cluster as it was at each step of a replay.
//
// A round is over in milliseconds, so no poll sees the nodes during it. Its messages prove most of their state: a node
// that answers is running, has a link, and is at the height that its answer implies. The polls around the replay's first
// message supply the rest, such as the reason why a node is missing.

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

/**
 * Returns the steps of a replay, each with its moment. `block` is the one that the replay has made, if it can be read.
 * `reached` has the heights that earlier replays have shown, below which no node is drawn. This call raises them.
 * @type {(replay: Replay, steps: Step[], block?: Block, reached?: Map<string, number>) => (Step & { moment: Moment })[]}
 */
export function withMoments(replay, steps, block, reached = new Map()) {
    const [{ from: actor, polls = [] }] = replay.own;
    const ranked = [...polls].sort((one, other) => contradictions(one, replay) - contradictions(other, replay));
    const past = new Past(ranked, actor, reached);

    // A later poll may have blocks that the next replays will make.
    for (const [name, { height }] of Object.entries(polls[0].nodes)) if (height != null) past.update(name, { height });
    if (replay.kind === 'round') beginRound(past, replay, block);
    else beginRecovery(past, replay);

    return steps.map((step) => {
        followLinks(past, replay, step);
        for (const message of step.messages) followHeight(past, message);
        if (step.name === 'COMMIT') past.update(actor, { waiting: 0 });
        if (!step.messages.length) endWithoutDecision(past, replay);
        for (const [name, { height }] of Object.entries(past.moment.nodes)) if (height != null) reached.set(name, height);
        return { ...step, moment: structuredClone(past.moment) };
    });
}

/** A moment that follows the steps of a replay. It ignores the sites without a vote. */
class Past {
    /** @type {Set<string>} The nodes that have not answered a request, and have sent nothing since. */
    silent = new Set();

    /**
     * @param {Moment[]} polls The first one fits the replay best.
     * @param {string} actor The node that has begun the replay.
     * @param {Map<string, number>} reached
     */
    constructor(polls, actor, reached) {
        this.reached = reached;
        this.polls = polls;
        this.actor = actor;
        this.moment = structuredClone(polls[0]);
    }

    /** @type {(name: string, facts: Partial<Moment['nodes'][string]>) => void} */
    update(name, facts) {
        if (!(name in this.moment.nodes)) return;
        const node = Object.assign(this.moment.nodes[name], facts);
        if (this.reached.has(name)) node.height = Math.max(node.height ?? 0, this.reached.get(name) ?? 0);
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
     * Shows why the actor has not reached a peer. If no poll has a reason, the link gets the state `otherwise`.
     * @type {(peer: string, otherwise: Moment['links'][string], polls?: Moment[]) => void}
     */
    lose(peer, otherwise, polls = this.polls) {
        const link = linkName(this.actor, peer);
        const poll = polls.find(({ nodes, links }) => nodes[this.actor]?.up && links[link] && links[link] !== 'up');
        if (!poll && otherwise === 'up') return this.connect(peer);

        this.#setLink(peer, poll?.links[link] ?? otherwise);
        if (poll && !poll.nodes[peer].up) this.turnOff(peer);
    }

    /** @param {string} name */
    turnOff(name) {
        const { nodes, links } = this.moment;
        this.update(name, { up: false });
        for (const other of Object.keys(nodes)) if (links[linkName(name, other)] === 'up') links[linkName(name, other)] = 'down';
    }
}

/**
 * Counts the links of a poll that are down although they have carried an answer, or up although the proposer has left
 * them out.
 * @type {(poll: Moment, replay: Replay) => number}
 */
function contradictions({ links }, { kind, own, answers, voters }) {
    const [{ from: actor }] = own;
    return voters.filter((voter) => {
        const isUp = links[linkName(actor, voter)] === 'up';
        if (answers.some(({ from }) => from === voter)) return !isUp;
        return isUp && kind === 'round' && !own.some(({ to }) => to === voter);
    }).length;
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
 * Returns the length of a node's log in the first poll that has found the node at its present height.
 * @type {(past: Past, name: string) => number}
 */
function polledLog(past, name) {
    return past.polls.find(({ nodes }) => nodes[name]?.height === past.heightOf(name))?.nodes[name].waiting ?? 0;
}

/** @type {(past: Past, recovery: Replay) => void} */
function beginRecovery(past, { own, answers }) {
    const [download] = named(own, 'R_BLOCKS_REQ');
    const reports = named(answers, 'R_ACK');
    const height = download ? Number(download.height) - 1 : Math.min(past.heightOf(past.actor), ...reports.map(({ last = 0 }) => last));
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

/** @type {(past: Past, replay: Replay, step: Step) => void} */
function followLinks(past, replay, { name, messages }) {
    const withoutAnswer = unanswered(replay);
    for (const message of messages) {
        const { from, to, lost } = message;
        const isAnswered = replay.answers.some((answer) => answer.from === to && answer.why === 'behind');

        if (from !== past.actor) {
            past.connect(from);
        } else if (lost || (withoutAnswer.includes(message) && !isAnswered)) {
            if (lost) past.turnOff(to);
            // A node that is off in a later poll may have answered before it was killed.
            else past.lose(to, 'up', past.polls.slice(0, 1));
            past.silent.add(to);
        } else if (!past.silent.has(to) || (name !== 'COMMIT' && name !== 'IDLE')) {
            past.connect(to);
        }
    }

    // A proposer asks every voter that it can reach.
    if (name !== 'PREPARE' && name !== 'ACCEPT') return;
    const unasked = replay.voters.filter((voter) => voter !== past.actor && !messages.some(({ to }) => to === voter));
    for (const voter of unasked) past.lose(voter, 'down');
}

/** @type {(past: Past, round: Replay) => void} */
function endWithoutDecision(past, { answers, rival, isCutShort }) {
    if (answers.some(endsBallot)) return;

    if (rival) named(rival.own, 'COMMIT').forEach((commit) => followHeight(past, commit));
    else if (isCutShort) past.turnOff(past.actor);
}
