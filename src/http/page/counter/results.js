// @ts-check
// Puts the node's answers into a cashier's words. A result has an `approval` only if the order has really taken effect.

import { isApproximate } from '../answers.js';
import { validityText } from '../expiry.js';
import { list, sentence, sum, wholeOf } from '../format.js';
import { refusal } from '../refusal.js';
import { accountsOn, isPartlyPaidOut, shareOf } from './receipt.js';

/** @typedef {(order: Counter.Order, outcome: Outcome) => Counter.Message} Wording */

/** @type {Partial<Record<Counter.Order['kind'], string>>} */
const NOUNS = { payOut: 'pay-out', refund: 'refund', hold: 'hold', charge: 'charge of a hold' };

/**
 * Returns an order as the subject of a sentence, such as "The payment of 4.00 EUR from card-7@A to sales@A".
 * @param {Counter.Order} order
 */
export function describe({ kind, body, original }, amount = body.amount) {
    const payers = [body.from ?? original?.cards ?? []].flat();
    return [
        `The ${NOUNS[kind] ?? 'payment'}`,
        amount && payers.length && `of ${sum(amount, payers[0])}`,
        body.of && `for order ${original?.reference || body.of}`,
        body.to && `from ${list(payers)} to ${list([body.to].flat())}`,
    ].filter(Boolean).join(' ');
}

/**
 * Returns true if another request has paid the order number, and none of this order's attempts.
 * @type {(order: Counter.Order, paid: Outcome) => boolean}
 */
export const isEarlier = ({ body }, { paid_before: id = body.id }) => id !== body.id;

/** @type {(order: Counter.Order, outcome: Outcome) => bigint} */
export const unpaidOf = ({ price, body }, { kept_text: kept }) => BigInt(price ?? body.amount ?? 0) - BigInt(kept ?? 0);

/** @type {Wording} */
export function refusedResult(order, { reason = {} }) {
    if (order.isGivenUp) {
        return { kind: 'no', title: 'Cancelled', text: `${describe(order)} was not made, and never will be.` };
    }

    const { from, of } = order.body;
    const text = from && !of ? refusal({ ...order.body, from }, reason) : sentence(reason.message);
    return { kind: 'no', title: 'Refused', text };
}

/** @type {Wording} */
export function approvedResult(order, approval) {
    const { amount, from = approval.from ?? approval.to, to } = order.body;
    /** @type {(text: string) => Counter.Message} */
    const done = (text) => ({ kind: 'yes', title: '', text, approval });

    switch (order.kind) {
        case 'sale':
        case 'load': return paidResult(order, approval);
        case 'payOut': return paidOutResult(order, approval);
        case 'refund': return refundedResult(order, approval);
        case 'hold': return done(`${sum(amount, String(from))} is held for ${to}.`);
        case 'charge': return done(`${sum(amount, String(from))} was charged, and the rest of the hold was released.`);
        case 'other': return done(`${describe(order)} was made${order.isGivenUp ? ' before it was cancelled' : ''}.`);
    }
}

/**
 * The amount that the payee has kept decides, because a voided order and a partial payment are approved, too.
 * @type {Wording}
 */
function paidResult(order, approval) {
    const kept = approval.kept_text;
    if (kept === '0') {
        const text = 'This order was refunded, and nothing was charged now. Use a new order number.';
        return { kind: 'voided', title: 'Voided earlier', text };
    }
    if (!kept) {
        const text = 'This order was paid, but may have been refunded since. Look it up before you hand anything over.';
        return { kind: 'unknown', title: 'Result unknown', text };
    }

    const payee = String(order.body.to);
    const text = paidText(order, approval);
    const due = unpaidOf(order, approval);
    if (due > 0n) return { kind: 'partial', title: `Partly paid: ${sum(due, payee)} left to pay`, text, approval };

    const verb = order.kind === 'sale' ? 'Paid' : 'open' in order.body ? 'Card sold for' : 'Loaded';
    const title = `${isEarlier(order, approval) ? 'Already paid' : verb} ${sum(kept, payee)}`;
    return { kind: 'yes', title, text, approval };
}

/** @type {(order: Counter.Order, paid: Outcome) => Counter.Message['text']} */
function paidText(order, paid) {
    const cards = accountsOn(paid, order.kind === 'load' ? 'to' : 'from');
    if (isEarlier(order, paid)) return `This order was paid earlier, so nothing was charged now.${funds(paid, cards)}`;

    if (order.kind === 'sale') {
        return cards.flatMap((card) => {
            const left = fundsOf(paid, card);
            const share = sum(shareOf(paid, 'from', card), card);
            return [{ account: card }, ` has paid ${share}${left && `, and has ${left}`}. `];
        });
    }

    const [card] = cards;
    const loaded = sum(paid.amount_text, card);
    if ('open' in order.body) return [{ account: card }, ` is open, and has ${fundsOf(paid, card) || loaded}.`];
    return `${loaded} was loaded.${funds(paid, cards)}`;
}

/** @type {Wording} */
function paidOutResult({ body }, approval) {
    const card = String(body.from);
    const amount = approval.kept_text ?? approval.amount_text;
    const isPart = isPartlyPaidOut(approval, card);
    const rest = `${funds(approval, [card])}${isPart ? ' The customer keeps the card for the rest.' : ''}`;

    if (amount === '0') return { kind: 'no', title: 'Hand out nothing', text: `Nothing was paid out now.${rest}` };
    const title = `Hand out ${sum(amount, card)}`;
    return { kind: isPart ? 'partial' : 'yes', title, text: `This amount was paid out.${rest}`, approval };
}

/** @type {Wording} */
function refundedResult({ body, original }, approval) {
    const payees = accountsOn(approval, 'to');
    const cards = original?.isLoad ? accountsOn(approval, 'from') : payees;
    const text = `${sum(approval.amount_text, payees[0])} was refunded to ${list(payees)}.${funds(approval, cards)}`;
    return { kind: 'voided', title: body.amount ? 'Refunded' : 'Voided', text, approval };
}

/** @type {(card: string, balance: Balance) => Counter.Message} */
export function balanceResult(card, balance) {
    const { available_text: available, total_text: total } = balance;
    const inTotal = total === available ? '' : ` It has ${sum(total, card)} in total.`;
    return {
        kind: 'inquiry',
        title: `${isApproximate(balance) ? 'About ' : ''}${sum(available, card)} available`,
        text: ['This is the balance of ', { account: card }, `.${inTotal}${validityText(balance)}`],
        answers: [balance],
    };
}

/**
 * Returns the funds of a card after an order, such as "about 5.00 EUR available", or '' if the answer lacks the card.
 * @type {(outcome: Outcome, card: string) => string}
 */
function fundsOf({ accounts = [] }, card) {
    const row = accounts.find(({ account }) => account === wholeOf(card));
    if (!row) return '';

    const validity = row.valid_through && !row.expired ? `, valid through ${row.valid_through}` : '';
    return `${row.incomplete ? 'about ' : ''}${sum(row.available_text, card)} available${validity}`;
}

/**
 * Returns a sentence with the funds of each card that the answer has.
 * @type {(outcome: Outcome, cards: string[]) => string}
 */
function funds(outcome, cards) {
    return cards.map((card) => fundsOf(outcome, card) && ` ${card} has ${fundsOf(outcome, card)}.`).join('');
}
