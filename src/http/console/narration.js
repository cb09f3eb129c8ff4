// @ts-check
// Puts a replay into words, for somebody who sees Paxos for the first time. Each sentence rests on a recorded message.

import { count, list } from './format.js';
import { endsBallot, has, named, unanswered } from './rounds.js';

/** @typedef {import('./rounds.js').Message} Message */
/** @typedef {import('./rounds.js').Replay} Replay */

/**
 * The messages of one name, which pass at about the same time. The last step of a failed round has no messages.
 * @typedef {{ name: string, textbook?: string, text: string, messages: Message[] }} Step
 */

/** @type {Record<string, string>} */
const TEXTBOOK = {
    PREPARE: 'Paxos phase 1a',
    PROMISE: 'Paxos phase 1b',
    ACCEPT: 'Paxos phase 2a',
    ACCEPTED: 'Paxos phase 2b',
    COMMIT: 'the decision',
};

/** @param {(string | false | undefined)[]} sentences */
const joined = (...sentences) => sentences.filter(Boolean).join(' ');

/** @param {Message[]} messages */
const sendersOf = (messages) => [...new Set(messages.map(({ from }) => from))];

/**
 * Returns the senders with the fitting form of a predicate, or '' without messages.
 * @type {(messages: Message[], one: string, many: string) => string}
 */
function subject(messages, one, many) {
    const senders = sendersOf(messages);
    return senders.length ? `${list(senders)} ${senders.length > 1 ? many : one}` : '';
}

/** @type {(messages: Message[], describe: (first: Message, all: Message[]) => string) => Step[]} */
function step(messages, describe) {
    if (!messages.length) return [];
    const [{ name }] = messages;
    return [{ name, textbook: TEXTBOOK[name], text: describe(messages[0], messages), messages }];
}

/**
 * Returns the title and the steps of a replay, and the height of the block that it has made.
 * @type {(replay: Replay) => { title: string, steps: Step[], height?: number }}
 */
export function narrate(replay) {
    const [{ from, ballot, height }] = replay.own;
    if (replay.kind === 'recovery') {
        const title = `how ${from} ${has(replay, 'R_BLOCKS_REQ') ? 'caught up' : 'came back'}`;
        return { title, steps: recoverySteps(replay) };
    }

    const steps = roundSteps(replay);
    if (has(replay, 'COMMIT')) return { title: `how block ${height} was made`, steps, height };
    if (has(replay, 'IDLE')) return { title: `how ${from} found nothing to settle`, steps };

    const end = { name: 'No decision', text: failure(replay), messages: [] };
    return { title: `how ballot ${ballot} failed`, steps: [...steps, end] };
}

/** @param {Replay} round */
function roundSteps(round) {
    const { own, answers, retryOf } = round;
    const [{ from: leader, ballot, height }] = own;
    const promises = named(answers, 'PROMISE');
    const isPrepared = has(round, 'PREPARE');

    // A node that has promised, or was not asked to, has refused the block and not the ballot.
    const isLate = (/** @type {Message} */ nack) => has(round, 'ACCEPT')
        && (!isPrepared || promises.some(({ from, number }) => from === nack.from && number < nack.number));
    const nacks = named(answers, 'NACK');
    const refusals = (/** @type {Message[]} */ some) => step(some, () => joined(...some.map(refusal)));

    const collection = [
        ...step(named(own, 'PREPARE'), (first, all) => joined(
            cause(first),
            retryOf && `Its ballot ${retryOf} has failed.`,
            `${leader} asks ${list(all.map(({ to }) => to))} to follow ballot ${ballot}, and to show any unsettled payments.`,
            absences(round, all),
        )),
        ...refusals(nacks.filter((nack) => !isLate(nack))),
        ...step(promises, () => joined(
            subject(promises, 'promises to accept no lower ballot.', 'promise to accept no lower ballot.'),
            logs(promises),
            subject(promises.filter(({ hash }) => hash), 'reports an earlier vote.', 'report earlier votes.'),
        )),
    ];
    const offers = step(promises, () => joined(
        subject(promises, 'has payments to settle, and sends its log', 'have payments to settle, and send their logs'),
        `to ${leader}, whose ballot ${ballot} still holds.`,
    )).map((offer) => ({ ...offer, textbook: 'unasked' }));

    return [
        ...(isPrepared ? collection : offers),
        ...step(named(own, 'ACCEPT'), (first, all) => joined(
            !isPrepared && !promises.length && (first.cause ? cause(first) : `Another site has sent its log to ${leader}.`),
            !isPrepared && `${leader} still leads, so it skips phase 1.`,
            promises.some(({ hash }) => hash === first.hash)
                ? `${leader} must propose the block that already has a vote, and asks for votes again.`
                : `${leader} proposes block ${height} with ${contents(first)}, and asks for votes.`,
            absences(round, all),
        )),
        ...refusals(nacks.filter(isLate)),
        ...step(named(answers, 'ACCEPTED'), (_, all) => subject(all, 'votes for the block.', 'vote for the block.')),
        ...step(named(own, 'COMMIT'), (_, all) => {
            return `A majority has voted, so block ${height} is final. ${leader} tells ${list(all.map(({ to }) => to))}.`;
        }),
        ...step(named(own, 'IDLE'), ({ from }) => joined(
            `The logs contain nothing to settle, so ${from} ends the round without a block.`,
            own[0].cause === 'funds' && 'It has found no funds for the payment.',
        )),
    ];
}

/** @param {Message} accept */
const contents = ({ entries }) => (entries ? count(entries, 'entry', 'entries') : 'a change of the ledger itself');

/** @param {Message} request */
function cause({ from, cause: name, collection }) {
    switch (name) {
        case 'funds': return `A payment at ${from} lacked funds, which may be in another log.`;
        case 'request': return `A request at ${from} needs the logs of all sites.`;
        case 'log': return `${from} has entries in its log that are due to be settled.`;
        default: return collection ? `${from} settles for another site, or finishes an interrupted round.` : '';
    }
}

/** @param {Message[]} promises */
function logs(promises) {
    const shown = promises.filter(({ entries }) => entries)
        .map(({ from, entries }) => `${from} shows ${count(entries, 'entry', 'entries')}`);
    if (shown.length) return `${list(shown)}.`;
    return promises.length > 1 ? 'Their logs are empty.' : 'Its log is empty.';
}

/**
 * Names the voters that have not got a request, and those whose answer is missing.
 * @type {(round: Replay, requests: Message[]) => string}
 */
function absences(round, requests) {
    const [{ from: leader }] = requests;
    const unasked = round.voters.filter((voter) => voter !== leader && !requests.some(({ to }) => to === voter));
    const silent = unanswered(round).filter((request) => requests.includes(request)).map(({ to }) => to);
    return joined(
        unasked.length > 0 && `It cannot reach ${list(unasked)}.`,
        silent.length > 0 && `No ${requests[0].name === 'PREPARE' ? 'promise' : 'vote'} of ${list(silent)} was recorded.`,
    );
}

/** @param {Message} nack */
function refusal({ from, why, promised, height }) {
    switch (why) {
        case 'outbid': return `${from} refuses, because it has promised ${promised ? `the higher ballot ${promised}` : 'a higher ballot'}.`;
        case 'ahead': return `${from} refuses, because it already has block ${height}.`;
        case 'behind': return `${from} lacks earlier blocks, and must fetch them before it answers.`;
        default: return `${from} refuses, because it finds the block invalid.`;
    }
}

/** @param {Replay} round */
function failure({ own: [{ from, ballot, height }], answers, rival, isCutShort }) {
    const nacks = answers.filter(endsBallot);
    if (nacks.some(({ why }) => why === 'ahead')) return `${from} has missed block ${height}, and must catch up first.`;
    if (nacks.length) return `Ballot ${ballot} is outbid. ${from} must wait for the other proposer, or try a higher ballot.`;

    if (rival && has(rival, 'COMMIT')) return `${rival.own[0].from} has decided block ${height}, with ballot ${rival.own[0].ballot}.`;
    if (rival) return `${rival.own[0].from} has begun a round with the higher ballot ${rival.own[0].ballot}.`;
    if (isCutShort) return `${from} went off before a decision was recorded.`;
    return `${from} has given this round up, because it did not get the votes of a majority.`;
}

/** @param {Replay} recovery */
function recoverySteps({ own, answers, isRestart }) {
    /** @param {Message[]} frames */
    const blocks = (frames) => range(frames[0].height, frames[frames.length - 1].last);
    return [
        ...step(named(own, 'RECONCILE_REQUEST'), ({ from }, all) => joined(
            isRestart ? `${from} has restarted, and may have missed blocks.` : `${from} has learned that it lacks blocks.`,
            `It asks ${list(all.map(({ to }) => to))} how long the chain is.`,
        )),
        ...step(named(answers, 'R_ACK'), (_, all) => `${list(all.map(({ from, last }) => `${from} is at height ${last}`))}.`),
        ...step(named(own, 'R_BLOCKS_REQ'), ({ from, to }, all) => `${from} asks ${to} for ${blocks(all)}.`),
        ...step(named(answers, 'R_BLOCKS_RESP'), ({ from, to }, all) => `${from} sends ${blocks(all)}, which ${to} checks.`),
    ];
}

/** @type {(first?: number, last?: number) => string} */
export const range = (first, last = first) => (first === last ? `block ${first}` : `blocks ${first} to ${last}`);
