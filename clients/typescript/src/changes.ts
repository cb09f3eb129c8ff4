// Repeats a change or a batch until each row has its final result, or until the call ends.

import { createHash } from 'node:crypto';

import type { Call } from './call.js';
import type { Failure } from './failures.js';
import { Intent } from './intent.js';
import { GRACE_MS, Limits } from './limits.js';
import type { Outcome } from './models.js';
import { chargedHold, checkPath, type PreparedRequest, withField } from './operations.js';
import { Orders, Row } from './orders.js';
import { isApproved, readResult, type Result, stepOf, unknown } from './results.js';
import { search } from './search.js';
import type { Query } from './transport.js';

export interface Sending {
    /** The route, with its query. */
    path: string;
    /** The single request or the rows of the batch, without queries. */
    rows: PreparedRequest[];
    batch?: { together: boolean };
    givesUp: boolean;
}

type Answer = Outcome & { outcomes: Outcome[] };

const SETTLES = /[?&]wait=settled/;
/** The pause before an attempt with a new id, in which a site that has stalled reads the requests that have piled up. */
const RENEWAL_PAUSE_MS = 300;

export class Changes {
    readonly #orders = new Orders();

    /** Returns the result of each row. Throws only if no attempt can have been executed. */
    async send(call: Call, sending: Sending): Promise<Result[]> {
        checkPath(sending.path);
        const intents = sending.rows.map((request) => new Intent(request));
        const group = sending.batch?.together && createHash('sha256').update(intents.map((intent) => intent.key()).join()).digest('hex');
        const manner = { givesUp: sending.givesUp, awaitsSettlement: SETTLES.test(sending.path) };
        const rows = intents.map((intent, index) => new Row(this.#orders.enter(intent, group ? `${group}#${index}` : ''), intent, manner));

        try {
            return await new Change(call, sending, rows).run();
        } finally {
            for (const row of rows) this.#orders.leave(row);
        }
    }
}

/** A single change, or a batch. Each attempt sends the rows whose results are not final. */
class Change {
    readonly #limits: Limits;
    readonly #mayPay: boolean;
    #isGroup: boolean;
    /** The result from a node that is cut off, which stands unless another node has a better one. */
    #kept?: Result;

    // These describe the last attempt.
    #sent: Row[] = [];
    #timeoutMs = 0;
    #hasSkippedWait = false;
    #needsClock = true;

    constructor(private readonly call: Call, private readonly sending: Sending, private readonly rows: Row[]) {
        this.#limits = new Limits(call);
        this.#mayPay = rows.every(({ intent }) => intent.canGiveUp());
        this.#isGroup = sending.batch?.together ?? false;
    }

    async run(): Promise<Result[]> {
        const { call, rows } = this;
        // A caller that repeats an order in a loop must not spin while each attempt is rejected at once.
        if (rows.some((row) => row.isInDoubt())) await call.pauseBriefly();

        while (this.#needsClock) {
            this.#needsClock = false;
            if (await call.readClock()) await call.repeat(() => this.#attempt());
            else for (const row of rows) row.isFinal ||= call.error.next_step === 'person';
            if (this.#needsClock) await call.pause(RENEWAL_PAUSE_MS);
        }

        if (this.#kept) return [this.#kept];
        if (rows.every((row) => !row.result && !row.isInDoubt()) && call.isRejected()) call.throwError();
        for (const row of rows) row.result = this.#resultOf(row);
        for (const row of rows.filter((row) => row.needsSearch())) await search(call, row).catch(() => undefined);
        return rows.map((row) => (row.result?.status === 'refused' ? row.qualify(row.result) : (row.result as Result)));
    }

    #resultOf(row: Row): Result {
        const { call } = this;
        if (row.result) return row.result.status === 'unknown' ? unknown(row.result, row.stepWhileUnknown()) : row.result;
        if (call.isAborted()) return unknown({ code: 'aborted', message: 'The call was aborted.' });
        return unknown(call.error, call.error.next_step === 'other_node' ? 'repeat' : row.stepWhileUnknown());
    }

    /** Returns true if no further attempt is needed, or if the next one needs the time of another node. */
    async #attempt(): Promise<boolean> {
        const { call, sending: { path, batch } } = this;

        // A request gives up either all of its rows or none, so those that must not pay go first.
        const open = this.rows.filter((row) => !row.isFinal);
        const givingUp = open.filter((row) => row.mustGiveUp());
        const givesUp = givingUp.length > 0;
        const sent = this.#sent = givesUp && !this.#isGroup ? givingUp : open;

        const bodies = sent.map((row) => {
            const body = row.beginAttempt(call.nodes, call.route.node, givesUp);
            const hold = batch && chargedHold(row.intent.route);
            return hold ? withField(body, 'from_hold', hold) : body;
        }).join(',');
        const body = batch ? `{"transfers":[${bodies}],"together":${this.#isGroup}}` : bodies;
        const query = this.#planAttempt(givesUp);

        const outcomesOf = (answer: Answer) => batch ? answer.outcomes : [answer];
        const isOwn = (answer: Answer) =>
            outcomesOf(answer).length === sent.length && sent.every((row, index) => row.isOwn(outcomesOf(answer)[index]));
        const exchange = { method: 'POST', path: `v1/${path}`, query, body, timeoutMs: this.#timeoutMs, sentMs: call.nodes.clock.nowMs() };
        const attempt = await call.attempt(exchange, isOwn);

        if ('error' in attempt) this.#fail(attempt);
        else this.#accept(outcomesOf(attempt.body));
        return this.#endAttempt();
    }

    /** Sets the timeout of the next attempt, and returns its query. */
    #planAttempt(givesUp: boolean): Query {
        const hasApproval = this.#sent.every((row) => isApproved(row.result));
        const hasFullLimit = (this.#mayPay || this.rows[0]?.intent.isRelease()) && !givesUp && !hasApproval;
        const shareMs = this.call.shareMs();
        const limitMs = hasFullLimit ? this.#limits.beginPayment() : this.#limits.limit(shareMs);
        this.#timeoutMs = hasFullLimit ? this.#limits.stretch(shareMs) : shareMs;

        // If the answer that reports no settlement could come too late, or has been lost, get the approval first.
        const isShort = SETTLES.test(this.sending.path) && Math.min(this.#timeoutMs, this.call.leftMs()) < limitMs + GRACE_MS;
        const isLost = this.#mayPay && !givesUp && this.#sent.some((row) => row.hasLostAttempt());
        this.#hasSkippedWait = (isShort || isLost) && !hasApproval;
        return { wait: this.#hasSkippedWait ? 'local' : undefined, within_ms: limitMs, give_up: givesUp || undefined };
    }

    #accept(outcomes: Outcome[]): void {
        const { call } = this;
        if (!this.#kept) call.dropKeptError();
        outcomes.forEach((outcome, index) => this.#sent[index]?.onOutcome(outcome, call.nodes.clock));
        this.#planRetry();

        const row = this.rows[0] as Row;
        const outcome = outcomes[0] as Outcome;
        if (this.#kept || (row.isFinal && this.#needsOtherNode(row, outcome))) {
            this.#compare(row, readResult(outcome, false));
        } else if (this.#sent.some(({ awaitsSite }) => awaitsSite)) {
            // A node may answer although it cannot reach the deciding site, while another node can.
            call.route.moveOn();
        } else {
            call.route.remember();
        }
    }

    #needsOtherNode({ intent }: Row, outcome: Outcome): boolean {
        // A site's decision on a payment is never retried elsewhere.
        return !this.#mayPay && (stepOf(outcome) === 'other_node' || intent.missesHome(outcome));
    }

    /** Keeps the best result of an account change, and asks the next node unless that result is final. */
    #compare(row: Row, answer: Result): void {
        const { route } = this.call;
        if (causeOfRenewal([row])) return;
        if (rank(answer) > rank(this.#kept)) {
            this.#kept = row.result;
            route.remember();
            if (answer.status !== 'unknown' && !this.#needsOtherNode(row, answer.raw)) {
                // The row goes on as usual, because it may still wait for its settlement.
                this.#kept = undefined;
                return this.call.dropKeptError();
            }
        }

        route.beginLastRound();
        row.isFinal = !route.moveOn();
    }

    #fail(failure: Failure): void {
        const { call } = this;
        const { error, mayHaveArrived } = failure;
        if (mayHaveArrived && !this.#kept) call.dropKeptError();
        // The other node may have made the change, unless it has said that it is unavailable.
        if (mayHaveArrived && error.status !== 503 && this.#kept?.status === 'refused') this.#kept = unknown(error);

        const isFinal = !call.failOver(failure, Boolean(this.#kept));
        const isCutShort = error.code === 'timed_out' && !error.status && this.#timeoutMs < call.fullTimeoutMs;
        if (isCutShort) call.nextPauseMs = 0;
        for (const row of this.#sent) row.onFailure(failure, { isFinal, isCutShort });
        this.#planRetry();
    }

    /** Renews and repeats a group as a whole, and any other row by itself. */
    #planRetry(): void {
        const sent = this.#sent;
        for (const row of sent) {
            row.isLate &&= this.call.leftMs() > 2 * RENEWAL_PAUSE_MS;
            if (row.isIdUnusable || (row.isLate && row.mayRenew())) this.call.nextPauseMs = RENEWAL_PAUSE_MS;
        }

        if (this.#isGroup) this.#isGroup = planGroup(sent);
        else for (const row of sent) renewOrReopen([row]);

        // This comes last, because only a refusal that is not followed by a new try reaches the caller.
        for (const row of sent) row.announceRefusal();
    }

    #endAttempt(): boolean {
        const { call, rows: [hold] } = this;
        // Without `wait`, a node may let a hold wait for its settlement, but only for one limit.
        if (this.#mayPay && hold?.result?.status === 'done' && !this.sending.path.includes('wait=')) {
            hold.isFinal = hold.result.settled || !this.#hasSkippedWait;
            call.nextPauseMs = 0;
        }

        if (this.#sent.some((row) => row.isIdAhead) && call.route.length > 1) {
            call.route.leaveClock();
            this.#needsClock = this.#sent.some((row) => row.isIdUnusable);
        }
        return this.#needsClock || this.rows.every((row) => row.isFinal);
    }
}

/** Orders the answers of several nodes to one account change, from the worst to the best. */
function rank(result?: Result): number {
    if (result?.status === 'unknown') return 2;
    if (!result || result.raw.outcome === 'not_sent') return 0;
    const isCutOff = stepOf(result.raw) === 'other_node';
    if (result.status === 'refused') return isCutOff ? 1 : 3;
    return isCutOff ? 4 : 5;
}

/** Returns false if the group cannot be sent, and so cannot be given up as a whole. Its rows are then given up one by one. */
function planGroup(group: Row[]): boolean {
    const isUnsendable = group.some((row) => row.rejection) && group.every((row) => row.isFinal || row.rejection);
    if (isUnsendable && !causeOfRenewal(group)) return false;

    for (const row of group) row.rejection = undefined;
    renewOrReopen(group);
    return true;
}

function causeOfRenewal(group: Row[]): Row | undefined {
    const mayRenew = group.every((row) => row.mayRenew());
    return group.find((row) => row.isIdUnusable || ((row.isOutdated || row.isLate) && mayRenew));
}

function renewOrReopen(group: Row[]): void {
    const cause = causeOfRenewal(group);
    if (cause || group.some((row) => !row.isFinal)) group.forEach((row) => row.reopen(cause));
}
