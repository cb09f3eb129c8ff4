// @ts-check
// Follows an order to its result, and offers what can come next: a receipt, a void, a part, or another card.

import { Failed } from '../failure.js';
import { amountToEdit, moment, sum } from '../format.js';
import { timeOf } from '../ids.js';
import { payablePart } from '../refusal.js';
import { deliver, resolveRecovered } from './delivery.js';
import { accountsOn, receiptOf } from './receipt.js';
import { approvedResult, describe, isEarlier, refusedResult, unpaidOf } from './results.js';
import { call, caught, choose } from './script.js';

/** @typedef {import('./delivery.js').Delivery} Delivery */
/** @typedef {Counter.Script<Counter.Message>} Script */

/** On a slow connection, a site may wait eight seconds for a visitor's funds. */
export const PAY = '/v1/transfers?within_ms=10000';
export const REFUND = '/v1/refunds?within_ms=8000';

/** @type {(order: Counter.Order, setup: Counter.Setup) => Script} */
export function* place(order, setup) {
    const delivery = yield* deliver(order);
    if (delivery.verdict === 'paid') yield* rememberShopAccount(order);
    return yield* conclude(delivery, setup);
}

/** @type {(delivery: Delivery, setup: Counter.Setup) => Script} */
function* conclude(delivery, setup) {
    // The cashier has cancelled an order that was paid meanwhile.
    if (delivery.order.isGivenUp && canVoid(delivery)) return yield* voidPayment(delivery, setup);
    return resultOf(delivery, setup);
}

/**
 * Resolves a stored order. If it was paid, it stays stored until the cashier has seen that.
 * @type {(order: Counter.Order, setup: Counter.Setup) => Script}
 */
export function* recover(order, setup) {
    const delivery = yield* resolveRecovered(order);
    if (!delivery.isLookedUp) return yield* conclude(delivery, setup);

    const result = resultOf(delivery, setup);
    if (!result.approval) return result;

    const made = describe(order, delivery.outcome.amount_text);
    const text = `${made} was made on ${moment(timeOf(order.body.id))}, but its result was never shown.`;
    const choices = { 'Keep it': false, ...(canVoid(delivery) && { 'Void it': true }) };
    const voids = yield* choose({ kind: 'question', title: 'An earlier order was paid', text }, choices);
    return voids ? yield* voidPayment(delivery, setup) : result;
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
    const result = verdict === 'paid' ? approvedResult(order, outcome) : refusedResult(order, outcome);

    /** @type {Record<string, Counter.Action>} */
    const actions = {};
    if (result.approval && order.kind !== 'hold') {
        actions['Print receipt'] = { slip: receiptOf(order, outcome, setup.prefixes) };
    }
    if (result.approval && canVoid(delivery)) {
        const label = order.kind === 'payOut' ? 'Void this pay-out' : 'Void this sale';
        actions[label] = { script: () => confirmVoid(delivery, setup) };
    }

    // A recovered order has no tabs, and its customer has left.
    const isCustomerWaiting = order.kind === 'sale' && !order.isGivenUp && setup.tabs.length > 0;
    const hasOffers = isCustomerWaiting && (result.kind === 'no' || result.kind === 'partial');
    if (hasOffers) Object.assign(actions, offersAfter(delivery, setup));

    return { ...result, order, actions, answers: [outcome] };
}

/**
 * Returns the ways to collect what a sale has left unpaid.
 * @type {(delivery: Delivery, setup: Counter.Setup) => Record<string, Counter.Action>}
 */
function offersAfter({ order, outcome }, setup) {
    const { amount = '0', reference = '' } = order.body;
    const shop = String(order.body.to);
    const part = payablePart(amount, outcome.reason ?? {});
    const draft = { amount: amountToEdit(unpaidOf(order, outcome), shop), order: reference };

    const script = () => takePart(order, part, setup);
    return {
        ...(part && { [`Take the available ${sum(part, shop)}`]: { isOffer: true, script } }),
        'Try another card': { isOffer: true, draft },
    };
}

/**
 * Pays a part of a refused sale. The amount on the button is the limit, even if the card has been topped up since.
 * @type {(order: Counter.Order, amount: string, setup: Counter.Setup) => Script}
 */
function* takePart(order, amount, setup) {
    const body = { ...order.body, id: yield* call('newId'), amount, up_to: true };
    return yield* place({ ...order, body, price: order.price ?? order.body.amount }, setup);
}

/**
 * Returns true if an order has moved money that this counter may move back. A payment under another id is not its own.
 * @param {Delivery} delivery
 */
function canVoid({ order, verdict, outcome }) {
    const hasPaid = verdict === 'paid' && !isEarlier(order, outcome) && outcome.kept_text !== '0';
    return hasPaid && ['sale', 'load', 'payOut'].includes(order.kind);
}

/** @type {(delivery: Delivery, setup: Counter.Setup) => Script} */
function* confirmVoid(delivery, setup) {
    const text = `${describe(delivery.order, delivery.outcome.kept_text)} will be reversed.`;
    const choices = { 'Void it': true, 'Keep it': false };
    const voids = yield* choose({ kind: 'question', title: 'Void this payment?', text }, choices);
    if (voids) return yield* voidPayment(delivery, setup);

    return { ...resultOf(delivery, { ...setup, tabs: [] }), isPast: true };
}

/**
 * Voids a payment by its id, which cannot match another customer's order.
 * @type {(delivery: Delivery, setup: Counter.Setup) => Script}
 */
function* voidPayment({ order, outcome: paid }, setup) {
    const { at = setup.site, from, reference } = order.body;
    const isLoad = order.kind === 'load';
    const original = { reference, isLoad, cards: accountsOn(paid, isLoad ? 'to' : 'from') };
    const body = { id: yield* call('newId'), of: paid.id, from, reference: `refund ${paid.id}`, at, to_at: at };

    const result = yield* caught(place({ kind: 'refund', path: REFUND, body, original }, setup));
    if (result instanceof Failed) return result.code === 'unknown' ? result.asResult() : notVoided(result.message);
    return result.approval ? result : notVoided(String(result.text));
}

/** @type {(reason: string) => Counter.Message} */
function notVoided(reason) {
    return { kind: 'no', title: 'Not voided', text: `The payment was made, and could not be voided. ${reason}` };
}
