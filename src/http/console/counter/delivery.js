// @ts-check
// Sends an order until its result is certain. The order is stored first, so that a closed tab cannot lose it. All
// attempts have the same body, and the same id unless the node proves that this id has not paid.

import { classify, isApproximate } from '../answers.js';
import { Failed } from '../failure.js';
import { timeOf } from '../ids.js';
import { cardLines } from './cards.js';
import { keptOf } from './receipt.js';
import { cardsOf, describe, describeBriefly } from './results.js';
import { call, caught, choose } from './script.js';

/**
 * An order as it was sent last, and its answer. `isLookedUp` is true if that answer was only read.
 * @typedef {Counter.Attempt & { order: Counter.Order, isLookedUp?: boolean }} Delivery
 */

/** @typedef {'look' | 'send' | 'cancel' | 'stop'} Choice */

/** The pauses before the automatic retries. None begins after RETRY_WITHIN_MS, because a customer is waiting. */
const PAUSES_MS = [300, 1000];
const RETRY_WITHIN_MS = 8000;

/** After this time the customer has left, so an order is only looked up or cancelled. */
const RESEND_WITHIN_MS = 5 * 60_000;

/** @type {(order: Counter.Order, owner: Counter.Owner) => boolean} */
export function belongsTo({ owner: own }, { ledger, site, client }) {
    return own?.ledger === ledger && own.site === site && own.client === client;
}

/** @type {(unsent: Counter.Order, setup: Counter.Setup) => Counter.Script<Delivery>} */
export function* deliver(unsent, setup) {
    const order = { ...unsent, owner: yield* call('owner', false) };
    const until = (yield* call('now')) + RETRY_WITHIN_MS;

    let last = yield* sendFirst(order);
    for (const pause of PAUSES_MS) {
        const renews = last.nextStep === 'new_id';
        const repeats = last.nextStep === 'repeat' && last.verdict === 'open';
        if (!renews && !repeats) break;

        // A tablet can fall asleep during the pause.
        yield* call('pause', pause);
        const isInTime = renews ? yield* isRecent(order) : (yield* call('now')) < until;
        if (!isInTime) break;

        last = yield* (renews ? sendWithNewId(last) : sendAgain(last.order));
    }
    return yield* untilCertain(last, false, setup);
}

/**
 * Resolves an order whose tab or view was closed. Without the cashier, it is only looked up.
 * @type {(order: Counter.Order, setup: Counter.Setup) => Counter.Script<Delivery>}
 */
export function* resolveRecovered(order, setup) {
    return yield* untilCertain(yield* lookUp(order), true, setup);
}

/** @type {(last: Delivery, isRecovered: boolean, setup: Counter.Setup) => Counter.Script<Delivery>} */
function* untilCertain(last, isRecovered, setup) {
    while (last.verdict === 'open') {
        const { order } = last;
        const choice = yield* askCashier(last, isRecovered, setup);

        if (choice === 'stop') yield* confirmStop(order);
        else if (choice === 'cancel') last = yield* giveUp(order);
        else if (choice === 'send' && (yield* isRecent(order))) last = yield* sendAgain(order);
        else last = yield* lookUp(order);
    }
    return last;
}

/** @type {(last: Delivery, isRecovered: boolean, setup: Counter.Setup) => Counter.Script<Choice>} */
function* askCashier({ order, nextStep, outcome }, isRecovered, setup) {
    const needsPerson = nextStep === 'person';
    const canSend = yield* isRecent(order);

    /** @type {Record<string, Choice>} */
    const choices = order.isGivenUp ? { 'Try to cancel again': 'cancel' } : {
        'Check again': isRecovered ? 'look' : 'send',
        ...(isRecovered && canSend && !needsPerson && { 'Send again': 'send' }),
        'Cancel the order': 'cancel',
    };
    if (order.isGivenUp || needsPerson) choices['Stop checking'] = 'stop';

    // Looking cannot end the doubt about an order that never arrived.
    const needsCancelling = !canSend && !needsPerson;
    const advice = needsCancelling ? 'Hand nothing over. “Cancel the order” resolves it.' : 'Hand nothing over, and do not enter it again.';

    const text = [
        `${describe(order)} may have been made.`,
        outcome.reason?.message,
        !canSend && 'It is too old to be sent again.',
    ].filter(Boolean).join(' ');
    return yield* choose({
        kind: 'unknown',
        title: isRecovered ? 'Result unknown for an earlier order' : 'Result unknown',
        advice: order.isGivenUp ? 'It is not cancelled yet.' : advice,
        cards: cardLines(cardsOf(order), setup),
        warning: `${describeBriefly(order)} may have been made.${needsPerson ? ' Ask your manager.' : ''}`,
        text,
    }, choices);
}

/** @type {(order: Counter.Order) => Counter.Script<void>} */
function* confirmStop(order) {
    const text = `${describe(order)} may have been made. Ask your manager to look up the id ${order.body.id}.`;
    const choices = { 'Keep checking': false, 'Leave it to my manager': true };
    const stops = yield* choose({ kind: 'unknown', title: 'Stop checking?', text }, choices);
    if (stops) throw new Failed(504, text, 'unknown');
}

/** @type {(order: Counter.Order) => Counter.Script<boolean>} */
function* isRecent({ body }) {
    return Math.abs((yield* call('now')) - timeOf(body.id)) <= RESEND_WITHIN_MS;
}

/** @type {(order: Counter.Order) => Counter.Script<Delivery>} */
function* sendFirst(order) {
    yield* call('store', order);
    return { ...yield* call('send', order, false), order };
}

/** @type {(last: Delivery) => Counter.Script<Delivery>} */
function* sendWithNewId({ order, outcome }) {
    const id = yield* call('newId', outcome.reason?.ids_from_ms);
    return yield* sendFirst({ ...order, body: { ...order.body, id } });
}

/** @param {Counter.Order} order */
const sendAgain = (order) => asOwner(order, call('send', order, true));

/** @type {(order: Counter.Order) => Counter.Script<Delivery>} */
function* giveUp(order) {
    const givenUp = { ...order, isGivenUp: true };
    // The order itself is already stored, so a full storage need not prevent its cancellation.
    yield* caught(call('store', givenUp));
    return yield* sendAgain(givenUp);
}

/** @type {(order: Counter.Order) => Counter.Script<Delivery>} */
function* lookUp(order) {
    return { ...yield* asOwner(order, readOutcome(order)), isLookedUp: true };
}

/** @type {(order: Counter.Order) => Counter.Script<Counter.Attempt>} */
function* readOutcome(order) {
    const { kind, body } = order;
    // With `of`, the field `from` names the payers of the refunded payment.
    const found = yield* call('lookUp', body.of ? { id: body.id } : body);
    const reading = classify(200, found, true);
    if (reading.verdict === 'open') return stillOpen(body, reading.nextStep, 'The site has no result for it so far.');

    // A look-up has no balances, but the result must say if a pay-out has left a rest, or a refunded card is replaced.
    const needsCards = reading.verdict === 'paid' && (kind === 'payOut' || kind === 'refund');
    const accounts = needsCards ? yield* readCards(cardsOf(order)) : undefined;
    return { ...reading, outcome: { kept_text: String(keptOf(found)), accounts, ...found } };
}

/**
 * Returns the present state of those cards that can be read, as the answer to an order has it.
 * @type {(cards: string[]) => Counter.Script<ReceiptAccount[]>}
 */
export function* readCards(cards) {
    const rows = [];
    for (const card of cards) {
        const balance = yield* caught(call('balance', card));
        if (balance instanceof Failed) continue;

        const uncovered = BigInt(balance.owed_text ?? 0) + BigInt(balance.held_text ?? 0) - BigInt(balance.total_text);
        rows.push({ ...balance, owed_text: uncovered > 0n ? String(uncovered) : undefined, incomplete: isApproximate(balance) });
    }
    return rows;
}

/**
 * Makes a later attempt, but only under the ledger, site and client of the first. A failure leaves the result open.
 * @type {(order: Counter.Order, attempt: Counter.Script<Counter.Attempt>) => Counter.Script<Delivery>}
 */
function* asOwner(order, attempt) {
    try {
        const owner = yield* call('owner', true);
        if (!belongsTo(order, owner)) throw new Failed(403, 'It was entered for another ledger, site or user.');
        return { ...yield* attempt, order };
    } catch (error) {
        if (!(error instanceof Failed)) throw error;
        return { ...stillOpen(order.body, error.isTemporary ? 'repeat' : 'person', error.message), order };
    }
}

/** @type {(body: OrderBody, nextStep: string, message: string) => Counter.Attempt} */
function stillOpen({ id }, nextStep, message) {
    return { verdict: 'open', nextStep, outcome: { id, outcome: 'unknown', reason: { message } } };
}
