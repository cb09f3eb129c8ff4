// Decides which id an order is sent with, and when an answer is final.
//
// A refusal is final only for its id. All attempts of an order therefore share one id, so that a delayed attempt cannot
// pay after a refusal. A refused id stays refused, so the order gets a new id when it is tried again. Three rules keep
// overlapping calls from contradicting each other:
//
// - No call returns the refusal of an id that another call has already replaced. It follows to the new id instead.
// - Once a call has its refusal, the other running calls of the order are *ended*: they can no longer start a payment.
// - An attempt that was not sent says nothing about the order, so the call finds out by giving up, or else by a search.

import type { NextStep } from './errors.js';
import type { Failure } from './failures.js';
import { canonical, type NodeClock } from './ids.js';
import type { Intent } from './intent.js';
import type { Outcome } from './models.js';
import type { Node, Nodes } from './nodes.js';
import { withField } from './operations.js';
import { type Done, isApproved, type Paid, readResult, type Refunded, type Refused, type Result, stepOf, type Unknown, unknown } from './results.js';

const DOUBTS_MAX = 10_000;
/** After so many ids that the site could not use, the node chooses the id. It knows the site's clock and refunds. */
const UNUSABLE_IDS_MAX = 3;

const WITHOUT_ID = "Giving up without the order's id cannot stop another client's running call, which may still pay.";

interface Attempt {
    node?: Node;
    givesUp?: boolean;
    /** True if no answer will come for this attempt. */
    isLost?: boolean;
    /** True if the call has left this attempt for the next address, where a client with one address would wait. */
    isCutShort?: boolean;
}

/** The state that all calls with the same request share. */
class Order {
    /** The running orders with the same kind, payers and reference, including this one. */
    namesakes = new Set<Order>();
    readonly rows = new Set<Row>();

    /** The id that was sent last. */
    id?: string;
    /** True if this client has sent the order, or was given its id. Otherwise `id` was only made for giving up. */
    hasKnownId = false;
    /** The offset of a demo's clock when that id was made. */
    testOffset: string | null = null;
    /** The last id that a site has refused. */
    refusedId?: string;
    /** Attempts that may have been executed, and whose outcome is unknown. */
    openAttempts = new Set<Attempt>();
    isApproved = false;
    /** True once a call has reported the approval as not repeated. */
    hasFirstApproval = false;

    constructor(readonly key: string, readonly name: string) {}
}

/** The orders that are being sent, and the newest of those that were left in doubt. */
export class Orders {
    readonly #active = new Map<string, Order>();
    readonly #byName = new Map<string, Set<Order>>();
    readonly #inDoubt = new Map<string, Order>();

    enter(intent: Intent, group: string): Order {
        const key = group + intent.key();
        const order = this.#active.get(key) ?? this.#inDoubt.get(key) ?? new Order(key, intent.name());
        this.#inDoubt.delete(key);
        this.#active.set(key, order);

        order.namesakes = (this.#byName.get(order.name) ?? new Set<Order>()).add(order);
        this.#byName.set(order.name, order.namesakes);
        return order;
    }

    leave(row: Row): void {
        const { order } = row;
        order.rows.delete(row);
        if (order.rows.size > 0) return;

        this.#active.delete(order.key);
        order.namesakes.delete(order);
        if (order.namesakes.size === 0) this.#byName.delete(order.name);

        if (order.openAttempts.size > 0) {
            const distinct = new Map([...order.openAttempts].map((attempt) => [`${attempt.node?.url} ${attempt.givesUp}`, attempt]));
            order.openAttempts = new Set(distinct.values());
            this.#inDoubt.set(order.key, order);
            if (this.#inDoubt.size > DOUBTS_MAX) this.#inDoubt.delete(this.#inDoubt.keys().next().value as string);
        }
    }
}

/** One call's attempts at one order. A batch has a row for each payment. */
export class Row {
    result?: Result;
    isFinal = false;
    /** The reason why the row was not sent. It becomes the result once the order is known to be unpaid. */
    rejection?: Refused;

    // These describe the answer to the last attempt.
    isIdUnusable = false;
    isIdAhead = false;
    isOutdated = false;
    isLate = false;
    awaitsSite = false;

    #isEnded: boolean;
    #attempt: Attempt = {};
    #mayHaveArrived = false;

    readonly #callersId?: string;
    readonly #inheritedId?: string;
    #sentId?: string;
    #staleId?: string;
    #earliestMs = 0;
    #unusableIds = 0;

    constructor(
        readonly order: Order,
        readonly intent: Intent,
        private readonly manner: { givesUp: boolean; awaitsSettlement: boolean },
    ) {
        this.#isEnded = this.#rivals().some((other) => other.#endsOthers());
        this.#callersId = intent.fields.id ? canonical(String(intent.fields.id)) : undefined;
        order.hasKnownId ||= Boolean(this.#callersId) || !manner.givesUp;
        this.#inheritedId = order.id;
        this.#staleId = this.mayRenew() ? order.refusedId : undefined;

        // A call that is still sending the order must not pay after its caller has given up.
        if (manner.givesUp) this.#endRivals();
        order.rows.add(this);
    }

    isInDoubt(): boolean {
        // A caller that gives up has an attempt in doubt, even if another process made it.
        return this.manner.givesUp || Boolean(this.rejection) || this.order.isApproved || this.order.openAttempts.size > 0;
    }

    hasLostAttempt(): boolean {
        return [...this.order.openAttempts].some(({ isLost }) => isLost);
    }

    stepWhileUnknown(): NextStep {
        if (!this.isFinal) return 'repeat';
        return this.isIdAhead ? 'new_id' : 'person';
    }

    /** Adds to a refusal that it is not final for other clients, if the order was given up without its id. */
    qualify(refusal: Refused): Refused {
        if (this.order.hasKnownId || refusal.code === 'conflict') return refusal;
        // The site's message promises that the request will never be executed, which is true only of its id.
        const reason = refusal.code === 'too_late' ? 'Nothing has been paid so far.' : refusal.message;
        return { ...refusal, message: `${reason} ${WITHOUT_ID}` };
    }

    /** Returns true if the row may follow a refusal with a new try. */
    mayRenew(): boolean {
        return !(this.#callersId || this.manner.givesUp || this.#isEnded || this.intent.isRelease());
    }

    mustGiveUp(): boolean {
        if (this.manner.givesUp || this.rejection) return true;
        // An id that a site has refused cannot pay, so it is sent as usual.
        const { id, refusedId } = this.order;
        const isBarred = id !== undefined && id === refusedId && id !== this.#staleId;
        return this.#isEnded && this.intent.canGiveUp() && !isBarred;
    }

    /** Returns the body to send. */
    beginAttempt({ all, clock }: Nodes, node: Node, givesUp: boolean): string {
        const { order, intent } = this;
        this.#attempt = { node, givesUp };
        order.openAttempts.add(this.#attempt);
        this.isIdUnusable = this.isIdAhead = this.isOutdated = this.isLate = this.awaitsSite = false;

        // Several nodes would each choose another id.
        const letsNodeChoose = this.#unusableIds >= UNUSABLE_IDS_MAX && all.length === 1;
        if ('id' in intent.fields || letsNodeChoose || intent.isRelease()) {
            this.#sentId = order.id = this.#callersId;
            return intent.body;
        }

        if (!order.id || order.id === this.#staleId) {
            order.id = clock.newId(this.#earliestMs);
            order.testOffset = clock.testOffset;
        }
        this.#sentId = order.id;
        return withField(intent.body, 'id', order.id);
    }

    /** Returns false if an outcome belongs to another request. */
    isOwn(outcome?: Outcome): boolean {
        return this.intent.isAnsweredBy(outcome, this.#sentId);
    }

    onOutcome(outcome: Outcome, clock: NodeClock): void {
        const result = readResult(outcome, this.intent.isPayment());
        if (isApproved(result)) return this.#onApproval(result);

        // While a call waits for settlement, its approval stands unless the site has lost it with its disk.
        if (isApproved(this.result)) {
            if (!(result.status === 'refused' && result.code === 'expired')) {
                this.isFinal = result.next_step === 'person';
                this.awaitsSite = true;
                return;
            }
            this.order.isApproved = this.order.hasFirstApproval = false;
        }

        this.result = result;
        this.isFinal = false;
        if (result.status === 'unknown') this.#onUnknown(result, outcome);
        else if (outcome.outcome === 'refused') this.#onRefusal(result, clock);
        else this.#onNotSent(result);
    }

    onFailure(failure: Failure, { isFinal, isCutShort }: { isFinal: boolean; isCutShort: boolean }): void {
        if (failure.mayHaveArrived) {
            this.#attempt.isLost = this.#mayHaveArrived = true;
            this.#attempt.isCutShort = isCutShort;
        } else {
            this.order.openAttempts.delete(this.#attempt);
        }

        this.isFinal = isFinal;
        if (isApproved(this.result)) return;
        this.result = undefined;
        if (failure.error.next_step === 'new_id' && !isFinal) this.#onIdAhead();
    }

    /** Returns true if the row could neither be sent nor given up. */
    needsSearch(): boolean {
        return this.isFinal && Boolean(this.rejection) && this.result?.status !== 'refused';
    }

    /** Returns true if another process may have paid the row, with a permission that this client lacks. */
    needsFullSearch(): boolean {
        return this.rejection?.next_step === 'person' && (Boolean(this.#callersId) || this.manner.givesUp);
    }

    /** Takes the approval that a search by reference has found, or nothing if there is certainly none. */
    onSearch(found?: Outcome): void {
        const { order } = this;
        if (found) {
            const marks = found.id === this.#sentId ? { id_known: true } : { paid_before: found.id };
            this.#onApproval(readResult(Object.assign(found, marks), this.intent.isPayment()) as Paid | Refunded | Done);
        } else if (!this.#mayPay() && !order.isApproved) {
            this.result = this.rejection;
            order.openAttempts.clear();
            this.announceRefusal();
        }
    }

    /** Asks for another attempt. That gets a new id if there is a `cause`: this row, or another of its group. */
    reopen(cause?: Row): void {
        this.isFinal = false;
        if (this.result?.status === 'refused') this.result = unknown(this.result);
        if (cause) {
            this.#unusableIds = cause.#unusableIds;
            this.#earliestMs = cause.#earliestMs;
            this.#staleId = this.#sentId;
        }
    }

    announceRefusal(): void {
        if (this.#endsOthers()) this.#endRivals();
    }

    #onApproval(result: Paid | Refunded | Done): void {
        const { order } = this;
        // The site also knows the id if an earlier attempt of this call has paid.
        const isKnown = Boolean(result.raw.id_known) && !this.#mayHaveArrived;
        result.repeated = isApproved(this.result) ? this.result.repeated : result.repeated || isKnown || order.hasFirstApproval;

        this.result = result;
        this.isFinal = result.settled || !this.manner.awaitsSettlement;
        this.awaitsSite = stepOf(result.raw) === 'other_node';
        this.rejection = undefined;
        order.isApproved = true;
        order.hasFirstApproval ||= !result.repeated;
        order.openAttempts.clear();
    }

    #onUnknown({ code, next_step }: Unknown, outcome: Outcome): void {
        const isOnlyAttempt = [...this.order.openAttempts].every((attempt) => attempt === this.#attempt);
        if (code === 'expired' && this.#hasOwnId() && isOnlyAttempt) return this.#discardId(outcome);

        this.#attempt.isLost = this.#mayHaveArrived = true;
        this.isFinal = next_step === 'person' || next_step === 'final';
        this.awaitsSite = !this.isFinal;
    }

    #onRefusal(result: Refused, clock: NodeClock): void {
        const { order } = this;
        order.openAttempts.delete(this.#attempt);
        // A conflict that outlasts its id is about the reference.
        if (result.code === 'conflict' && this.#unusableIds > 0) result.next_step = 'final';
        else if (this.#hasOwnId() && this.#refusesOnlyId(result)) return this.#discardId(result.raw);

        // Another call has replaced the id, and the new one may pay.
        if (order.id !== this.#sentId) return;

        // A search that has missed some sites proves nothing about an attempt that waits at another node.
        const isElsewhere = [...order.openAttempts].some(({ node }) => node !== this.#attempt.node);
        if (isElsewhere && result.code === 'unknown_payment' && result.raw.reason?.not_heard?.length) {
            this.awaitsSite = true;
            return;
        }

        if (this.#sentId && !this.rejection) {
            this.isOutdated = this.#mayBeOutdated(clock);
            this.isLate = this.#mayBeLate(result);
        }
        this.result = this.rejection ?? result;
        this.isFinal = true;
        order.openAttempts.clear();
        if (this.intent.isAlwaysDecidedBySite()) order.refusedId = this.#sentId;
    }

    /** Returns true if a refusal says nothing about the order, so that even giving up needs another id. */
    #refusesOnlyId({ code, next_step }: Refused): boolean {
        return next_step === 'new_id' && code !== 'too_late' && code !== 'together';
    }

    /** Returns true if a refusal may be that of an earlier call, so that a new try may pay. */
    #mayBeOutdated(clock: NodeClock): boolean {
        const { order } = this;
        const isBeingReplaced = [...order.rows].some((other) => other.#staleId === this.#sentId);
        return isBeingReplaced || this.#sentId === this.#inheritedId || order.testOffset !== clock.testOffset;
    }

    /** Returns true if a refusal may be due to a stall or to a lost attempt, so that a new try may pay. */
    #mayBeLate({ code, next_step, raw }: Refused): boolean {
        if (code !== 'too_late') return false;

        // A home that has restarted repeats its refusal without saying that a stall has caused it.
        const least = this.intent.acceptsLess() ? 1n : raw.amount || 1n;
        const hasFunds = (raw.reason?.spendable ?? 0n) >= least;
        if (hasFunds && raw.id_known) return true;

        // Failing over must not make a payer without funds wait for a second limit.
        const hasWaitedForFunds = raw.next_step === 'final' && !raw.id_known && !hasFunds;
        const lost = [...this.order.openAttempts].filter(({ isLost }) => isLost);
        return next_step === 'new_id' || lost.some(({ isCutShort }) => !(isCutShort && hasWaitedForFunds));
    }

    #onNotSent(result: Refused): void {
        const canGiveUp = this.intent.canGiveUp();
        this.order.openAttempts.delete(this.#attempt);
        // The other rows of an invalid group are valid in themselves, so an earlier call may have paid them.
        const isInvalid = result.next_step === 'final' && result.code !== 'together';

        if (result.next_step === 'new_id') {
            this.#onIdAhead();
            // Without this code, the id is so little ahead that the site will soon accept it.
            if (result.code !== 'clock') this.result = unknown(result);
        } else if (result.next_step === 'repeat' || result.next_step === 'other_node') {
            this.awaitsSite = true;
        } else if (!this.isInDoubt() && (isInvalid || !canGiveUp)) {
            this.isFinal = true;
        } else {
            this.isFinal = this.#attempt.givesUp || !canGiveUp;
            if (canGiveUp) this.rejection ??= result;
            this.result = unknown(result);
        }
    }

    /** Handles `new_id` without a refusal. The site may accept the id later, so an attempt in doubt keeps it. */
    #onIdAhead(): void {
        this.isIdAhead = this.awaitsSite = true;
        if (!this.#hasOwnId()) this.isFinal = !this.isInDoubt();
        else if (!this.#mayPay()) this.#discardId();
    }

    #hasOwnId(): boolean {
        return Boolean(this.#sentId) && !this.#callersId;
    }

    #mayPay(): boolean {
        return [...this.order.openAttempts].some(({ givesUp }) => !givesUp);
    }

    #discardId(outcome?: Outcome): void {
        this.order.openAttempts.delete(this.#attempt);
        this.isIdUnusable = true;
        this.#unusableIds += 1;
        this.#earliestMs = outcome?.reason?.ids_from_ms ?? 0;
    }

    /** Returns true if the caller will be told that the order is unpaid. A conflict is about another request. */
    #endsOthers(): boolean {
        return this.isFinal && this.result?.status === 'refused' && this.result.code !== 'conflict';
    }

    #endRivals(): void {
        for (const other of this.#rivals()) {
            other.#isEnded = true;
            other.#staleId = undefined;
        }
    }

    #rivals(): Row[] {
        if (this.order.namesakes.size === 1 && this.order.rows.size === 0) return [];
        return [...this.order.namesakes].flatMap(({ rows }) => [...rows]).filter((row) => row !== this);
    }
}
