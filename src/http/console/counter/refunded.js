// @ts-check
// The refunds that a payment has had, which a cashier sees before each further refund and before a void.

import { Failed } from '../failure.js';
import { list, moment, sum } from '../format.js';
import { accountsOn } from './receipt.js';
import { call, caught } from './script.js';

/**
 * @typedef {object} History
 * @property {WholePayment[]} refunds The refunds that this site can list, the newest first.
 * @property {bigint} refunded The sum of all known refunds, including those that are not listed.
 * @property {bigint} [left] The refundable amount. Is absent if the payment's site has not answered.
 * @property {string[]} [payers] The payers in their order, which a search does not report. Is absent as `left` is.
 * @property {boolean} isUnread True if no source has answered, so that the payment may have any refunds.
 */

/** The number of refunds that a question lists with their times. */
const SHOWN_MAX = 3;

/**
 * Reads the refunds of a payment that this site knows. No other site is asked.
 * @type {(payment: Payment, cards: string[]) => Counter.Script<History>}
 */
export function* readListedHistory(payment, cards) {
    const listed = yield* caught(call('refunds', payment, [...new Set(cards)]));
    const refunds = listed instanceof Failed ? [] : listed;
    return { refunds, refunded: atLeast(totalOf(refunds), payment), isUnread: listed instanceof Failed };
}

/**
 * Also asks the payment's own site, which has its latest refunds, but not their times.
 * @type {typeof readListedHistory}
 */
export function* readHistory(payment, cards) {
    const listed = yield* readListedHistory(payment, cards);
    const latest = yield* caught(call('lookUp', { id: payment.id, from: accountsOn(payment, 'from'), at: payment.at }));
    if (latest instanceof Failed || latest.outcome !== 'approved') return listed;

    const refunded = atLeast(listed.refunded, latest);
    return { ...listed, refunded, left: BigInt(latest.amount_text ?? 0) - refunded, payers: accountsOn(latest, 'from'), isUnread: false };
}

/** @type {(refunded: bigint, payment: Payment) => bigint} */
const atLeast = (refunded, { refunded_text: reported = '0' }) => (BigInt(reported) > refunded ? BigInt(reported) : refunded);

/** @param {WholePayment[]} refunds */
const totalOf = (refunds) => refunds.reduce((all, refund) => all + BigInt(refund.amount_text), 0n);

/**
 * Returns a sentence about what was refunded and when, or '' if nothing was.
 * @type {(history: History, account: string) => string}
 */
export function refundsText({ refunds, refunded, isUnread }, account) {
    if (!refunded) return isUnread ? 'Earlier refunds of this order could not be read.' : '';

    const shown = refunds.slice(0, SHOWN_MAX);
    const rest = refunded - totalOf(shown);
    const amounts = shown.map(({ amount_text: amount, time_ms }) => `${sum(amount, account)} on ${moment(time_ms)}`);
    if (rest) amounts.push(`${sum(rest, account)}${shown.length ? ' in other refunds' : ''}`);
    return `Already refunded: ${list(amounts)}.`;
}
