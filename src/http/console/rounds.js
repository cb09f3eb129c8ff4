// @ts-check
// Sorts the messages that the nodes have sent into rounds of Paxos and recoveries, each of which is one replay.
//
// A node lists only its own messages. Those of a proposer, or of a node that catches up, begin and end a replay by their
// order. The answers of the other nodes join it when it is over, because the nodes are not read at the same moment.

/**
 * A message, as `GET /v1/nodes/{node}/messages` lists it. Only the tour knows which ones were `lost`.
 * @typedef {object} Message
 * @property {number} number
 * @property {number} at_ms
 * @property {string} from
 * @property {string} to
 * @property {string} name
 * @property {string} [ballot]
 * @property {number} [height]
 * @property {number} [last]
 * @property {string} [hash]
 * @property {number} [seq]
 * @property {number} [entries]
 * @property {string} [why]
 * @property {number} [collection]
 * @property {string} [promised]
 * @property {string} [cause]
 * @property {boolean} [lost]
 * @property {import('./moments.js').Moment[]} [polls] The cluster before and after the poll that has brought the message.
 * @property {number} [look] The number of that poll.
 */

/**
 * One round or recovery.
 * @typedef {object} Replay
 * @property {'round' | 'recovery'} kind
 * @property {Message[]} own The messages of the node that has begun it. A repeated message is there once.
 * @property {Message[]} answers
 * @property {string[]} voters
 * @property {string} [retryOf] The ballot with which the proposer has just failed at the same height.
 * @property {Replay} [rival] Another proposer's round that has taken the height, or has a higher ballot.
 * @property {boolean} [isRestart] True for the first recovery of a process.
 * @property {boolean} [isCutShort] True if the node has stopped before the end.
 * @property {number} [over_ms] When it was first seen to be over.
 * @property {boolean} [isTaken]
 */

/** How long a replay that is over waits for missing answers. Every node is read again within this time. */
const ANSWERS_WITHIN_MS = 1200;

/** The longest pause between the requests of one recovery. */
const REQUESTS_WITHIN_MS = 1000;

/** The answers of a recovery name no request, so they are matched by time, with some tolerance for the clocks. */
const [EARLY_MS, LATE_MS] = [100, 5000];

const [REPLAYS_MAX, ANSWERS_MAX] = [200, 4000];

/** @type {(messages: Message[], name: string) => Message[]} */
export const named = (messages, name) => messages.filter((message) => message.name === name);

/** @type {(replay: Replay, name: string) => boolean} */
export const has = (replay, name) => replay.own.some((message) => message.name === name);

/** @type {(one: Message, other: Message) => boolean} */
const isSameSlot = (one, other) => one.ballot === other.ballot && one.height === other.height;

/** @type {(one: Message, other: Message) => boolean} Ignores a collection that a node does not report. */
const isSameCollection = (one, other) => (one.collection ?? other.collection) === (other.collection ?? one.collection);

/** @type {(one: Message, other: Message) => boolean} */
const isRepeat = (one, other) => one.name === other.name && one.from === other.from && one.to === other.to
    && one.height === other.height && one.why === other.why;

/** @type {(message: Message, other: Message) => boolean} */
function hasHigherBallot({ ballot = '', from }, other) {
    const difference = Number.parseInt(ballot, 10) - Number.parseInt(other.ballot ?? '', 10);
    return difference > 0 || (difference === 0 && from > other.from);
}

/** @param {Replay} round */
const isClosed = (round) => has(round, 'COMMIT') || has(round, 'IDLE');

/** @param {Message} message */
export const endsBallot = ({ name, why }) => name === 'NACK' && (why === 'outbid' || why === 'ahead');

/** @type {Record<string, string[]>} */
const ANSWERS = {
    PREPARE: ['PROMISE', 'NACK'],
    ACCEPT: ['ACCEPTED', 'NACK'],
    RECONCILE_REQUEST: ['R_ACK'],
    R_BLOCKS_REQ: ['R_BLOCKS_RESP'],
};

/**
 * Returns the requests to voters that have no recorded answer. A node that is behind answers again when it has caught up.
 * @param {Replay} replay
 */
export function unanswered({ own, answers, voters }) {
    const requests = own.filter(({ name, to, lost }) => name in ANSWERS && voters.includes(to) && !lost);
    const final = answers.filter(({ why }) => why !== 'behind');
    return requests.filter(({ name, to }) => !final.some((one) => one.from === to && ANSWERS[name].includes(one.name)));
}

/** The messages that were seen so far. */
export class Recording {
    /** @type {Replay[]} */
    #replays = [];

    /** @type {Message[]} The answers that no replay has taken. */
    #answers = [];

    /** @type {Map<string, Message>} */
    #lastByNode = new Map();

    /** @type {Map<string, Replay>} The last round of each running proposer. */
    #roundByNode = new Map();

    /** @type {Map<string, Replay>} */
    #recoveryByNode = new Map();

    /** @type {Set<string>} */
    #seenOff = new Set();

    /** @type {Set<string>} The nodes that have restarted, and have not asked for blocks yet. */
    #restarted = new Set();

    /**
     * Adds the messages that are new. Those of each sender must be in their order. Returns true if earlier messages
     * of a voter were missed, which happens because only those of its last ten seconds are listed.
     * @type {(messages: Message[], voters: string[]) => boolean}
     */
    add(messages, voters) {
        let hasGap = false;
        for (const message of messages) {
            const { from, name, number, at_ms } = message;
            const last = this.#lastByNode.get(from);
            // A restarted node counts its messages from 1 again.
            if (last && number <= last.number && at_ms <= last.at_ms) continue;
            this.#lastByNode.set(from, message);

            if (number === 1 && (this.#seenOff.delete(from) || last)) {
                this.#endWork(from);
                this.#restarted.add(from);
            }
            const followsGap = number > 1 && number !== (last?.number ?? 0) + 1;
            if (followsGap) this.#forget(from);
            hasGap ||= followsGap && voters.includes(from);

            if (name === 'PREPARE' || name === 'ACCEPT') this.#addRequest(message, voters, followsGap);
            else if (name === 'COMMIT' || name === 'IDLE') this.#addEnd(message);
            else if (name in ANSWERS) this.#addRecovery(message, voters);
            else this.#answers.push(message);
        }

        this.#replays.splice(0, this.#replays.length - REPLAYS_MAX);
        this.#answers.splice(0, this.#answers.length - ANSWERS_MAX);
        return hasGap;
    }

    /**
     * Notes that a node is off.
     * @param {string} node
     */
    markOff(node) {
        this.#seenOff.add(node);
        this.#endWork(node);
    }

    /** @param {string} node */
    #endWork(node) {
        const round = this.#roundByNode.get(node);
        if (round) round.isCutShort = true;
        this.#roundByNode.delete(node);
        this.#recoveryByNode.delete(node);
    }

    /**
     * Returns the replays that have become complete, in the order in which they happened.
     * @param {number} now_ms
     */
    take(now_ms) {
        const taken = [];
        const pending = this.#replays.filter(({ isTaken }) => !isTaken);

        // The order depends on what the answers prove.
        for (const replay of pending) this.#matchAnswers(replay);
        const ended = pending.filter((replay) => replay.kind === 'recovery' || this.#isOver(replay));

        for (const replay of inOrder(ended)) {
            // An earlier replay may have taken some answers.
            const found = this.#matchAnswers(replay);
            replay.over_ms ??= now_ms;
            const hasEnded = replay.kind === 'round' ? isClosed(replay) : has(replay, 'R_BLOCKS_REQ');
            const isComplete = hasEnded && unanswered(replay).length === 0;
            if (!isComplete && now_ms < replay.over_ms + ANSWERS_WITHIN_MS) break;

            if (has(replay, 'COMMIT')) this.#dropForeignDecision(replay);
            replay.isTaken = true;
            this.#answers = this.#answers.filter((answer) => !found.includes(answer));
            taken.push(replay);
        }
        return taken;
    }

    /**
     * Gives a replay its answers so far, and returns them with their repetitions.
     * @param {Replay} replay
     */
    #matchAnswers(replay) {
        const found = replay.kind === 'round' ? this.#answersInRound(replay) : this.#answersInRecovery(replay);
        replay.answers = found.filter((one, at) => !found.slice(at + 1).some((later) => isRepeat(one, later)));
        return found;
    }

    /** Drops all replays so far. The state of the nodes at their time was not recorded, and a killed node's votes are gone. */
    dropAll() {
        for (const replay of this.#replays) replay.isTaken = true;
    }

    /**
     * Drops the unfinished work of a node, because some of its messages were missed.
     * @param {string} node
     */
    #forget(node) {
        const round = this.#roundByNode.get(node);
        if (round && !isClosed(round)) round.isTaken = true;
        this.#endWork(node);
    }

    /** @type {(message: Message, voters: string[], followsGap: boolean) => void} */
    #addRequest(message, voters, followsGap) {
        const last = this.#roundByNode.get(message.from);
        const isOpen = last && !has(last, 'IDLE') && last.own[0].height === message.height;
        if (isOpen && isSameSlot(last.own[0], message) && isSameCollection(last.own[0], message)) {
            return addOnce(last, message);
        }

        /** @type {Replay} */
        const round = { kind: 'round', own: [message], answers: [], voters };
        if (isOpen && last.own[0].ballot !== message.ballot) round.retryOf = last.own[0].ballot;
        // The beginning of this round may be in the gap.
        round.isTaken = followsGap && message.name === 'ACCEPT';
        this.#roundByNode.set(message.from, round);
        this.#replays.push(round);
    }

    /** @param {Message} message */
    #addEnd(message) {
        // A COMMIT may follow the beginning of the next round. An IDLE outside a round only passes the ballot on.
        /** @type {(round: Replay) => boolean} */
        const isEnded = message.name === 'COMMIT'
            ? ({ own }) => named(own, 'ACCEPT').some(({ from, hash }) => from === message.from && hash === message.hash)
            : (round) => round === this.#roundByNode.get(message.from) && isSameSlot(round.own[0], message);
        const round = this.#replays.filter(isEnded).at(-1);
        if (round && !round.isTaken) addOnce(round, message);
    }

    /** @type {(message: Message, voters: string[]) => void} */
    #addRecovery(message, voters) {
        const { from, name } = message;
        let recovery = this.#recoveryByNode.get(from);
        if (!recovery || recovery.isTaken || !continues(recovery, message)) {
            recovery = { kind: 'recovery', own: [], answers: [], voters, isRestart: this.#restarted.delete(from) };
            this.#recoveryByNode.set(from, recovery);
        }
        recovery.own = [...recovery.own.filter((earlier) => !isRepeat(earlier, message)), message];
        delete recovery.over_ms;

        // Links also measure their delay with a RECONCILE_REQUEST, which is worth no replay.
        const isShown = recovery.isRestart || name === 'R_BLOCKS_REQ';
        if (isShown && !this.#replays.includes(recovery)) this.#replays.push(recovery);
    }

    /** @param {Replay} round */
    #isOver(round) {
        if (isClosed(round)) return true;

        this.#findRival(round);
        const isSuperseded = this.#roundByNode.get(round.own[0].from) !== round;
        return isSuperseded || round.answers.some(endsBallot) || Boolean(round.rival && has(round.rival, 'COMMIT'));
    }

    /**
     * Removes the COMMIT from a round without a majority. Its proposer also passes on a block that another ballot has
     * decided, if it has proposed the same one.
     * @param {Replay} round
     */
    #dropForeignDecision(round) {
        const votes = named(round.answers, 'ACCEPTED').length + 1;
        if (votes * 2 > round.voters.length) return;

        this.#findRival(round);
        if (round.rival || round.answers.some(endsBallot)) round.own = round.own.filter(({ name }) => name !== 'COMMIT');
    }

    /** @param {Replay} round */
    #findRival(round) {
        const [first] = round.own;
        const rivals = this.#replays.filter(({ kind, own: [other] }) => {
            return kind === 'round' && other.from !== first.from && other.height === first.height;
        });
        const winner = rivals.find((rival) => has(rival, 'COMMIT'));
        round.rival = winner ?? rivals.find(({ own: [other] }) => hasHigherBallot(other, first));
    }

    /** @param {Replay} round */
    #answersInRound(round) {
        const [first] = round.own;
        const inSlot = this.#answers.filter((one) => one.to === first.from && isSameSlot(one, first));
        const isLastInSlot = this.#replays.filter(({ own }) => isSameSlot(own[0], first)).at(-1) === round;

        return inSlot.filter((answer, at) => {
            // Without a PREPARE, a PROMISE is a log that its sender has offered.
            if (answer.name === 'PROMISE') return has(round, 'PREPARE') ? isSameCollection(answer, first) : !answer.collection;
            // A site without a vote also confirms a block.
            if (answer.name === 'ACCEPTED') return has(round, 'ACCEPT') && round.voters.includes(answer.from);

            // A NACK names no collection, but a node that was behind answers the same PREPARE later.
            const promise = inSlot.slice(at).find(({ from, collection }) => from === answer.from && collection);
            return promise ? promise.collection === first.collection : isLastInSlot;
        });
    }

    /** @param {Replay} recovery */
    #answersInRecovery({ own }) {
        return own.flatMap((request) => {
            const delay = (/** @type {Message} */ answer) => answer.at_ms - request.at_ms;
            return named(this.#answers, ANSWERS[request.name][0])
                .filter(({ from, to, height }) => from === request.to && to === request.from && height === request.height)
                .filter((answer) => delay(answer) > -EARLY_MS && delay(answer) < LATE_MS)
                .sort((one, other) => Math.abs(delay(one)) - Math.abs(delay(other)))
                .slice(0, 1);
        });
    }
}

/** @type {(round: Replay, message: Message) => void} */
function addOnce({ own }, message) {
    if (!own.some((earlier) => isRepeat(earlier, message))) own.push(message);
}

/**
 * Returns true if a request belongs to a recovery. A long download has several requests for the same last block.
 * @type {(recovery: Replay, request: Message) => boolean}
 */
function continues({ own }, request) {
    const [download] = named(own, 'R_BLOCKS_REQ');
    if (request.name === 'R_BLOCKS_REQ') return !download || (download.last === request.last && download.to === request.to);
    return !download && request.at_ms - own[0].at_ms < REQUESTS_WITHIN_MS;
}

/**
 * Returns the place of a replay in the chain: the greatest height that it shows, or just below that if it makes the block.
 * @param {Replay} replay
 */
function placeInChain(replay) {
    const { kind, own, answers, rival } = replay;
    if (kind === 'recovery') return Math.max(0, ...[...own, ...answers].map(({ last = 0 }) => last));

    const height = Number(own[0].height);
    if (answers.some(({ why }) => why === 'ahead')) return has(replay, 'COMMIT') ? height - 0.25 : height;
    if (has(replay, 'COMMIT')) return height - 0.5;
    return rival && has(rival, 'COMMIT') && !answers.some(endsBallot) ? height : height - 1;
}

/**
 * Sorts replays by their places in the chain, so that no height falls from one to the next, and then by their beginnings.
 * @param {Replay[]} replays
 */
function inOrder(replays) {
    return [...replays].sort((one, other) => placeInChain(one) - placeInChain(other) || one.own[0].at_ms - other.own[0].at_ms);
}
