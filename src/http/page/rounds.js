// Groups the messages between nodes into phases, in their logical order. The order of their times can differ from that,
// because the nodes have different clocks.

import { count, entryText, list } from './dom.js';

const PAXOS = ['PREPARE', 'PROMISE', 'ACCEPT', 'ACCEPTED', 'COMMIT'];

/** The names that textbooks give to the steps of Paxos. */
export const TEXTBOOK_STEPS = { PREPARE: 'Paxos phase 1a', PROMISE: 'Paxos phase 1b', ACCEPT: 'Paxos phase 2a', ACCEPTED: 'Paxos phase 2b', COMMIT: 'the decision' };

const RECOVERY = ['RECONCILE_REQUEST', 'R_ACK', 'R_BLOCKS_REQ', 'R_BLOCKS_RESP'];

const ballotOf = ({ ballot }) => {
    const [round, ...node] = (ballot ?? '').split('.');
    return [Number(round), node.join('.')];
};

function compare(one, other) {
    // Messages without a ballot come last: a chosen block is the same for all ballots.
    if (!one.ballot || !other.ballot) return Boolean(other.ballot) - Boolean(one.ballot);
    const [round, node] = ballotOf(one);
    const [otherRound, otherNode] = ballotOf(other);
    return round - otherRound || node.localeCompare(otherNode) || PAXOS.indexOf(one.name) - PAXOS.indexOf(other.name);
}

/** Messages in phases: those of one name, which pass at about the same time. What was sent again is there once. */
function phases(messages) {
    const found = [];
    const seen = new Set();
    for (const message of messages) {
        const key = [message.name, message.from, message.to, message.ballot, message.height].join();
        if (seen.has(key)) continue;
        seen.add(key);
        const last = found.at(-1);
        if (last?.name === message.name && last.messages[0].ballot === message.ballot) last.messages.push(message);
        else found.push({ name: message.name, messages: [message] });
    }
    return found;
}

/** The round of Paxos that made the block of this height. Sites other than the `voters` answer too, but that is no vote. */
export function paxos(messages, height, voters) {
    const counts = (one) => one.name !== 'ACCEPTED' || !voters || voters.includes(one.from);
    return phases(messages.filter((one) => PAXOS.includes(one.name) && one.height === height && counts(one)).sort(compare));
}

/** How a node that was away caught up, if one did. */
export function recovery(messages) {
    const asked = messages.find((one) => one.name === 'R_BLOCKS_REQ');
    if (!asked) return [];
    const isHis = ({ name, from, to }) => (name === 'RECONCILE_REQUEST' || name === 'R_BLOCKS_REQ' ? from : to) === asked.from;
    const of = messages.filter((one) => RECOVERY.includes(one.name) && isHis(one));
    return phases(of.sort((one, other) => RECOVERY.indexOf(one.name) - RECOVERY.indexOf(other.name)));
}

/** What a phase means, for somebody who sees it for the first time. `begin` is the one with which the round began. */
export function meaning(phase, begin) {
    const { name, messages } = phase;
    const [first] = messages;
    const from = list([...new Set(messages.map((one) => one.from))]);
    const many = from !== first.from;
    switch (name) {
        case 'PREPARE': if (phase !== begin) return `${from} began as well. Its ballot, ${first.ballot}, is higher, and wins.`;
            return `${from} asks the others to follow its ballot, ${first.ballot}, and to show their logs.`;
        case 'PROMISE': if (phase === begin) return `${from} ${many ? 'show their logs' : 'shows its log'} to ${first.to}, which led the round before and leads this one.`;
            return `${from} ${many ? 'promise' : 'promises'} to accept no lower ballot, and ${many ? 'show their logs' : 'shows its log'}.`;
        case 'PULL': return `${from} needs funds that other sites keep for the same customers.`;
        case 'ACCEPT': if (phase === begin) return `${from} still leads, so it skips phase 1. It puts the payments into one block, and asks for votes.`;
            return `${from} puts all logs into one block, and asks for votes.`;
        case 'ACCEPTED': return `${from} ${many ? 'vote' : 'votes'} for the block.`;
        case 'COMMIT': return `A majority has voted for the block, so it is final. ${from} tells the others.`;
        case 'RECONCILE_REQUEST': return `${from} may lack blocks. It asks which ones the others have.`;
        case 'R_ACK': return `${from} ${many ? 'tell' : 'tells'} how long the chain is.`;
        case 'R_BLOCKS_REQ': return `${from} asks for the blocks that it lacks.`;
        case 'R_BLOCKS_RESP': return `${from} sends them, and ${first.to} checks each one.`;
        default: return '';
    }
}

/** What one message carries. `entries` are those of the block, of which a log shows some. */
export function contents(message, entries = []) {
    const parts = [];
    if (message.ballot) parts.push(`ballot ${message.ballot}`);
    if (message.height) parts.push(message.last > message.height ? `blocks ${message.height} to ${message.last}` : `block ${message.height}`);
    else if (message.last != null) parts.push(`chain of ${message.last}`);
    if (message.hash) parts.push(`hash ${message.hash.slice(0, 8)}`);
    if (message.name === 'PROMISE') {
        const last = message.seq + message.entries;
        const shown = entries.filter((one) => one.origin === message.from && one.seq >= message.seq && one.seq < last);
        if (!message.entries) parts.push('empty log');
        else if (shown.length === message.entries && shown.length <= 5) parts.push(`log: ${shown.map(entryText).join(', ')}`);
        else parts.push(`a log of ${count(message.entries, 'payment')}`);
    } else if (message.entries) parts.push(count(message.entries, 'payment'));
    if (message.lost) parts.push('lost on its way');
    return parts.join(' · ');
}
