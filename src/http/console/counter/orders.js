// @ts-check
// Follows an order to its result, and offers what can come next: a receipt, a void, a part, or another card.

import { Failed } from '../failure.js';
import { amountToEdit, moment, namesIn, sum } from '../format.js';
import { timeOf } from '../ids.js';
import { payablePart } from '../refusal.js';
import { mayDebit, nameAndHome } from '../rights.js';
import { cardLines, REPLACEMENTS_MAX, rowOf, shopAccountsOf, waitingAfter } from './cards.js';
import { deliver, readCards, resolveRecovered } from './delivery.js';
import { originalOf, receiptOf } from './receipt.js';
import { readHistory, refundsText } from './refunded.js';
import { repaidByLoad, repaymentObstacle } from './repaid.js';
import { approvedResult, cardsOf, describe, describeBriefly, isEarlier, leftToPay, refusedResult } from './results.js';
import { call, caught, choose } from './script.js';

/** @typedef {import('./delivery.js').Delivery} Delivery */
/** @typedef {import('./refunded.js').History} History */
/** @typedef {Counter.Script<Counter.Message>} Script */

/** On a slow connection, a site may wait eight seconds for a visitor's funds. */
export const PAY = '/v1/transfers?within_ms=10000';
export const REFUND = '/v1/refunds?within_ms=8000';

const REFUND_TAB = 'Refund an order';

/** @type {Partial<Record<Counter.Order['kind'], string>>} The orders that the counter can void, with their buttons. */
const VOIDS = { sale: 'Void this sale', load: 'Void this load', payOut: 'Void this pay-out' };

/** @type {(order: Counter.Order, setup: Counter.Setup) => Script} */
export function* place(order, setup) {
    const delivery = yield* deliver(order, setup);
    if (delivery.verdict === 'paid') yield* rememberShopAccount(order);
    return yield* conclude(delivery, setup);
}

/** @type {(delivery: Delivery, setup: Counter.Setup) => Script} */
function* conclude(sent, setup) {
    const delivery = yield* withRepayment(sent);

    // The cashier has cancelled an order that was paid meanwhile.
    if (delivery.order.isGivenUp && canVoid(delivery)) return yield* voidAsFarAsPossible(delivery, setup);
    if (!isEarlier(delivery.order, delivery.outcome)) return resultOf(yield* withNewCard(delivery), setup);

    // The time in an id is only that of its sender's clock.
    const { order: { body }, outcome } = delivery;
    const from = body.of ? undefined : body.from;
    const earlier = yield* caught(call('lookUp', { id: outcome.id, from, at: outcome.origin }));
    const time_ms = earlier instanceof Failed ? undefined : earlier.time_ms;
    return resultOf({ ...delivery, outcome: { ...outcome, time_ms } }, setup);
}

/**
 * Adds to a load how much of its card's debt it has repaid.
 * @type {(delivery: Delivery) => Counter.Script<Delivery>}
 */
function* withRepayment(delivery) {
    const { order: { debt }, verdict, outcome } = delivery;
    if (!debt || verdict !== 'paid') return delivery;

    const repaid = yield* repaidByLoad(debt, BigInt(outcome.amount_text ?? 0));
    return { ...delivery, outcome: { ...outcome, repaid_text: String(repaid) } };
}

/**
 * Adds the balance of the new card to the load of a replaced one.
 * @type {(delivery: Delivery) => Counter.Script<Delivery>}
 */
function* withNewCard(delivery) {
    const { order, verdict, outcome } = delivery;
    const old = order.kind === 'load' && verdict === 'paid' && rowOf(outcome, String(order.body.to));
    if (!old || !old.replaced_by) return delivery;

    // The new card may have been lost too.
    let [row] = yield* readCards([old.replaced_by]);
    for (let left = REPLACEMENTS_MAX; left > 0 && row?.replaced_by; left -= 1) [row] = yield* readCards([row.replaced_by]);
    if (!row) return delivery;

    const others = outcome.accounts?.filter((one) => one !== old && one.account !== row.account) ?? [];
    return { ...delivery, outcome: { ...outcome, accounts: [...others, { ...old, replaced_by: row.account }, row] } };
}

/**
 * Resolves a stored order. If it was paid, it stays stored until the cashier has seen that.
 * @type {(order: Counter.Order, setup: Counter.Setup) => Script}
 */
export function* recover(order, setup) {
    const resolved = yield* resolveRecovered(order, setup);
    if (!resolved.isLookedUp) return yield* conclude(resolved, setup);

    const delivery = yield* withRepayment(resolved);
    const result = resultOf(delivery, setup);
    if (!result.approval) return result;

    const { amount_text: amount } = delivery.outcome;
    const refunds = refundsText(yield* historyOf(delivery), cardsOf(order)[0]);
    const made = `was made on ${moment(timeOf(order.body.id))}, but its result was never shown.`;
    const voids = yield* choose({
        kind: 'question',
        title: 'An earlier order was paid',
        cards: cardLines(cardsOf(order), setup),
        warning: `${describeBriefly(order, amount)} ${made} ${refunds}`.trim(),
        text: `${describe(order, amount)} has the id ${order.body.id}.`,
    }, { 'Keep it': false, ...(mayVoid(delivery, setup) && { 'Void it': true }) });
    return voids ? yield* voidAsFarAsPossible(delivery, setup) : result;
}

/** @type {(order: Counter.Order) => Counter.Script<void>} */
function* rememberShopAccount({ kind, body }) {
    if (kind === 'sale') yield* call('remember', 'sales', String(body.to));
    if (kind === 'load') yield* call('remember', 'cash', String(body.from));
    if (kind === 'payOut') yield* call('remember', 'cash', String(body.to));
}

/** @type {(delivery: Delivery, setup: Counter.Setup) => Counter.Message} */
function resultOf(delivery, setup) {
    const { order, outcome, verdict } = delivery;
    const result = (verdict === 'paid' ? approvedResult : refusedResult)(order, outcome, setup);

    /** @type {Record<string, Counter.Action>} */
    const actions = {};
    if (result.approval && order.kind !== 'hold') {
        actions['Print receipt'] = { slip: receiptOf(order, outcome, setup.prefixes, shopAccountsOf(setup)) };
    }
    if (result.approval && mayVoid(delivery, setup)) {
        actions[String(VOIDS[order.kind])] = { script: () => confirmVoid(delivery, setup) };
    }

    // A person who shows only the old card must not get money out of the new one.
    if (result.approval && isForwarded(delivery) && order.kind === 'load' && setup.tabs.includes(REFUND_TAB)) {
        actions['Void with the new card'] = { tab: REFUND_TAB, draft: { of: outcome.paid_before ?? outcome.id } };
    }

    const offers = verdict === 'paid' || order.isGivenUp ? {} : offersAfter(delivery, setup);
    return { ...result, order, actions, answers: [outcome], ...offers };
}

/** @type {(delivery: Delivery, setup: Counter.Setup) => Partial<Counter.Message>} */
function offersAfter(delivery, setup) {
    const { kind, original } = delivery.order;
    if (original?.isLoad) return offerToRefundPart(delivery, setup);

    // The order number is the obstacle, for example that of a voided sale, and no other card should get it.
    if (delivery.outcome.reason?.code === 'conflict') return {};

    // A recovered order has no tabs, and its customer has left.
    return kind === 'sale' && setup.tabs.length > 0 ? offersToPay(delivery, setup) : {};
}

/**
 * Returns the ways to collect a refused sale. Another card joins the same order, so that a void returns all of it.
 * @type {(delivery: Delivery, setup: Counter.Setup & Partial<Counter.Form>) => Partial<Counter.Message>}
 */
function offersToPay({ order, outcome }, setup) {
    const { amount = '0', reference = '' } = order.body;
    const shop = String(order.body.to);
    const cards = namesIn(setup.draft?.card ?? '');
    const price = amountToEdit(order.price ?? amount, shop);
    /** @param {string[]} kept */
    const draftWith = (kept) => ({
        card: waitingAfter(kept),
        amount: price,
        order: reference,
        refusedSale: { cards: kept, order: reference },
    });

    const part = payablePart(amount, outcome.reason ?? {});
    if (!part) return { actions: { 'Try another card': { isOffer: true, draft: draftWith([]) } } };

    const script = () => placePart(order, part, amount, setup);
    return { actions: {
        'Add another card': { isOffer: true, draft: draftWith(cards) },
        [`Take the available ${sum(part, shop)}`]: { isOffer: true, script },
    } };
}

/**
 * Offers the part of a load that is still on its card here. The rest has repaid an advance, or was spent.
 * @type {(delivery: Delivery, setup: Counter.Setup) => Partial<Counter.Message>}
 */
function offerToRefundPart({ order, outcome }, setup) {
    const whole = order.body.amount ?? outcome.amount_text ?? '0';
    const part = payablePart(whole, outcome.reason ?? {});
    if (!part) return {};

    const money = (/** @type {string | bigint} */ amount) => sum(amount, cardsOf(order)[0]);
    const label = `${order.original?.isVoid ? 'Void' : 'Refund'} ${money(part)}`;
    const rest = money(BigInt(order.price ?? whole) - BigInt(part));
    return {
        warning: `Only ${money(part)} can be taken back here. The other ${rest} would stay booked as a load.`,
        actions: { [label]: { isOffer: true, script: () => placePart(order, part, whole, setup) } },
    };
}

/**
 * Places a part of a refused order. The amount on the button is the limit, even if the card has been topped up since.
 * @type {(order: Counter.Order, amount: string, whole: string, setup: Counter.Setup) => Script}
 */
function* placePart(order, amount, whole, setup) {
    const body = { ...order.body, id: yield* call('newId'), amount, ...(order.kind === 'sale' && { up_to: true }) };
    return yield* place({ ...order, body, price: order.price ?? whole }, setup);
}

/**
 * Returns true if an order has moved money that this counter may move back. A payment under another id is not its own.
 * @param {Delivery} delivery
 */
function canVoid({ order, verdict, outcome }) {
    const hasPaid = verdict === 'paid' && !isEarlier(order, outcome) && outcome.kept_text !== '0';
    return hasPaid && order.kind in VOIDS;
}

/**
 * Returns true if the payee is a replaced card, which has passed the money on, and cannot pay it back.
 * @param {Delivery} delivery
 */
const isForwarded = ({ order, outcome }) => Boolean(rowOf(outcome, String(order.body.to))?.replaced_by);

/**
 * Returns true if the user also has the permission for that. This site's account can stand in for one of its name.
 * @type {(delivery: Delivery, setup: Counter.Setup) => boolean}
 */
function mayVoid(delivery, { rights, site }) {
    const payee = String(delivery.order.body.to);
    if (isForwarded(delivery)) return false;

    const payers = delivery.order.kind === 'load' ? [payee] : [payee, `${nameAndHome(payee)[0]}@${site}`];
    return canVoid(delivery) && payers.some((payer) => mayDebit(rights, payer));
}

/** @type {(delivery: Delivery, setup: Counter.Setup) => Script} */
function* confirmVoid(delivery, setup) {
    const { order } = delivery;
    const history = yield* historyOf(delivery);
    if (history.left === 0n) return alreadyRefunded(order, history, setup);

    const [card] = cardsOf(order);
    const left = leftOf(delivery, history);
    const kept = { ...resultOf(delivery, { ...setup, tabs: [] }), isPast: true };
    const partly = yield* voidRestOfLoad(delivery, left, kept, setup);
    if (partly) return partly;

    const voids = yield* choose({
        kind: 'question',
        title: `${VOIDS[order.kind]}?`,
        cards: cardLines(cardsOf(order), setup),
        warning: `${history.refunded ? `The other ${sum(left, card)}` : describeBriefly(order, left)} will be reversed.`,
        advice: history.refunded ? refundsText(history, card) : '',
        text: `${describe(order, delivery.outcome.amount_text)} has the id ${order.body.id}.`,
    }, { 'Void it': true, 'Keep it': false });
    return voids ? yield* voidPayment(delivery, setup) : kept;
}

/**
 * Voids a payment without a further question, unless a repayment is in the way.
 * @type {(delivery: Delivery, setup: Counter.Setup) => Script}
 */
function* voidAsFarAsPossible(delivery, setup) {
    const partly = yield* voidRestOfLoad(delivery, delivery.outcome.kept_text ?? '0', resultOf(delivery, setup), setup);
    return partly ?? (yield* voidPayment(delivery, setup));
}

/**
 * Offers to void the rest of a load that has repaid a debt. Returns nothing if no repayment prevents the void of all that
 * is `left`, and `kept` if the cashier declines.
 * @type {(delivery: Delivery, left: string, kept: Counter.Message, setup: Counter.Setup)
 *     => Counter.Script<Counter.Message | undefined>}
 */
function* voidRestOfLoad(delivery, left, kept, setup) {
    const { order, outcome } = delivery;
    if (order.kind !== 'load') return undefined;

    const [card] = cardsOf(order);
    const obstacle = yield* repaymentObstacle(card, outcome.id, BigInt(left), BigInt(outcome.repaid_text ?? 0));
    if (!obstacle) return undefined;

    const { rest, text } = obstacle;
    if (!rest) return { kind: 'no', title: 'Not voided', text };

    const choices = { [`Void ${sum(rest, card)}`]: true, 'Keep it': false };
    const voids = yield* choose({ kind: 'question', title: 'Void only the rest?', text }, choices);
    return voids ? yield* voidPayment(delivery, setup, { amount: String(rest), whole: left }) : kept;
}

/**
 * Reads the refunds that any till has made of a paid order.
 * @type {(delivery: Delivery) => Counter.Script<History>}
 */
function historyOf({ order, outcome }) {
    return readHistory({ ...outcome, at: order.body.at, time_ms: outcome.time_ms ?? timeOf(outcome.id) }, cardsOf(order));
}

/** @type {(delivery: Delivery, history: History) => string} */
const leftOf = ({ outcome }, { refunded }) => String(BigInt(outcome.amount_text ?? 0) - refunded);

/** @type {(order: Counter.Order, history: History, setup: Counter.Setup) => Counter.Message} */
const alreadyRefunded = (order, history, setup) => ({
    kind: 'earlier',
    title: 'Already refunded',
    advice: 'No money was moved now.',
    cards: cardLines(cardsOf(order), setup),
    warning: refundsText(history, cardsOf(order)[0]),
    text: `${describe(order)} has already been refunded in full.`,
});

/**
 * Voids a payment by its id, which cannot match another customer's order.
 * @type {(delivery: Delivery, setup: Counter.Setup, part?: { amount: string, whole: string }) => Script}
 */
function* voidPayment(delivery, setup, part) {
    const { order, outcome: paid } = delivery;
    const { at = setup.site, from, reference, note } = order.body;
    const due = order.kind === 'sale' ? leftToPay(order, paid) : 0n;
    const rest = due > 0n ? String(due) : undefined;
    const original = { ...originalOf({ ...paid, reference, note }, order.kind === 'load'), isVoid: true, rest };
    const body = { id: yield* call('newId'), of: paid.id, from, amount: part?.amount, reference: `refund ${paid.id}`, at, to_at: at };

    const placed = yield* caught(place({ kind: 'refund', path: REFUND, body, original, price: part?.whole }, setup));
    const result = placed instanceof Failed ? placed.asResult() : placed;
    if (result.approval || (placed instanceof Failed && placed.code === 'unknown')) return result;

    const history = yield* historyOf(delivery);
    if (history.left === 0n) return alreadyRefunded(order, history, setup);

    const left = leftOf(delivery, history);
    const advice = history.refunded
        ? `${sum(left, paid.to)} stays booked. The rest was already refunded.`
        : `${describeBriefly(order, left)} was made, and stays booked.`;
    return { ...result, kind: 'no', title: 'Not voided', advice, order };
}
