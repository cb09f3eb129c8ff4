// @ts-check
// The lines of a receipt, and what they need to know about a payment.

import { isApproximate } from '../answers.js';
import { endText, packValidity } from '../expiry.js';
import { moment, sum, wholeOf } from '../format.js';
import { isGeneratedReference, timeOf } from '../ids.js';
import { nameAndHome } from '../rights.js';
import { balanceOn, captionOf, debtOn, isBlocked, maskedCard, rowOf, withoutNumbers } from './cards.js';
import { hasPrefix } from './scanner.js';

/** @typedef {'from' | 'to'} Side */

/** @type {Partial<Record<Counter.Order['kind'], string[]>>} The title of a receipt, and the label of its total. */
const HEADINGS = { load: ['Card loaded', 'Paid'], payOut: ['Pay-out', 'Paid out'], refund: ['Refund', 'Refunded'] };

/**
 * Returns the different accounts on one side of a payment.
 * @type {(payment: Payment, side: Side) => string[]}
 */
export function accountsOn(payment, side) {
    return [...new Set((payment.parts ?? [payment]).map((part) => wholeOf(part[side] ?? '')))];
}

/** @type {(payment: Payment, side: Side, card: string) => bigint} */
export function shareOf(payment, side, card) {
    const own = (payment.parts ?? [payment]).filter((part) => wholeOf(part[side] ?? '') === card);
    return own.reduce((total, part) => total + BigInt(part.amount_text ?? 0), 0n);
}

/**
 * Returns the part of a looked-up payment that is not refunded.
 * @param {Outcome} payment
 */
export const keptOf = (payment) => BigInt(payment.amount_text ?? 0) - BigInt(payment.refunded_text ?? 0);

/**
 * Returns an approval in which each replaced payee has given way to its successor, which gets the money.
 * @type {(approval: Outcome) => Outcome}
 */
export function toSuccessors(approval) {
    const current = (to = '') => rowOf(approval, to)?.replaced_by ?? to;
    const parts = approval.parts?.map((part) => ({ ...part, to: current(part.to) }));
    return { ...approval, to: current(approval.to), parts };
}

/**
 * Returns true if the customer's card is the payee of a payment.
 * @type {(payment: Pick<Payment, 'from' | 'to'>, prefixes: string[], cash: string) => boolean}
 */
export function isLoad({ from = '', to = '' }, prefixes, cash) {
    const isFromCash = nameAndHome(from)[0] === nameAndHome(cash || 'cash')[0];
    return isFromCash || (hasPrefix(to, prefixes) && !hasPrefix(from, prefixes));
}

/**
 * Returns whether a load was paid in cash, or nothing if another program has made it without saying so.
 * @param {{ note?: string }} load
 */
export function isPaidInCash({ note = '' }) {
    const [mark] = note.split(':');
    return ['cash', 'non-cash'].includes(mark) ? mark === 'cash' : undefined;
}

/**
 * Returns what a refund must know about its payment.
 * @type {(payment: Payment, loads: boolean) => Counter.Original & { cards: string[] }}
 */
export const originalOf = (payment, loads) => ({
    reference: payment.reference,
    isLoad: loads,
    cards: accountsOn(payment, loads ? 'to' : 'from'),
    isCash: loads ? isPaidInCash(payment) : payment.note === 'pay-out',
});

/**
 * Returns true if a pay-out has left funds on its card, or an unreachable site may have some.
 * @type {(approval: Outcome, card: string) => boolean}
 */
export function isPartlyPaidOut(approval, card) {
    const { out_of_reach_text: away, held_text: held, not_heard: absent } = approval;
    const row = rowOf(approval, card);
    const left = row?.total_text ?? row?.available_text ?? '0';
    return Boolean(away || held || absent?.length || row?.incomplete || left !== '0');
}

/** @type {(order: Counter.Order, outcome: Outcome, prefixes: string[], shopAccounts?: string[]) => Counter.Slip} */
export function receiptOf({ kind, body, original }, outcome, prefixes, shopAccounts) {
    const approval = kind === 'refund' || kind === 'load' ? toSuccessors(outcome) : outcome;
    const [title, total] = HEADINGS[kind] ?? ['Receipt', 'Paid'];
    const id = approval.paid_before ?? approval.id;
    const side = kind === 'load' || (kind === 'refund' && !original?.isLoad) ? 'to' : 'from';
    const cards = accountsOn(approval, side);
    const money = (/** @type {string | undefined} */ amount) => amount && sum(amount, cards[0]);

    const { reference = '' } = original ?? body;
    const named = [body.from ?? [], body.to ?? []].flat().filter((account) => hasPrefix(account, prefixes));
    const secret = [...cards, ...named, ...original?.cards ?? []];
    const keepsCard = kind === 'payOut' && approval.accounts && isPartlyPaidOut(approval, cards[0]);

    // The balances of a repeated order are those of now, but its date is that of the first.
    const shown = id === body.id ? approval : { ...approval, accounts: undefined };

    return slip(id === body.id ? title : `${title} (Copy)`, [
        ['Site', approval.origin],
        ['Date', moment(approval.time_ms ?? timeOf(id))],
        ['Order', !isGeneratedReference(reference) && withoutNumbers(reference, secret, prefixes)],
        ...cards.flatMap((card) => cardLines(shown, side, card, captionOf(card, prefixes, shopAccounts))),
        ['Refunded since', approval.refunded_text !== '0' && money(approval.refunded_text)],
        [total, money(approval.kept_text ?? approval.amount_text), 'total'],
        ['Of that, debt repaid', approval.repaid_text !== '0' && money(approval.repaid_text)],
        ['Held on the card', money(approval.held_text)],
        ['Left at other sites', money(approval.out_of_reach_text)],
        ['', keepsCard && 'Keep your card for the rest.'],
        ['Id', id],
    ]);
}

/**
 * Returns the copy of a receipt, from a payment that was looked up. A refund needs its `original` payment, and
 * its replaced payees in `accounts`.
 * @type {(payment: Outcome, original: Outcome | undefined, prefixes: string[], cash: string) => Counter.Slip}
 */
export function copyOf(payment, original, prefixes, cash) {
    const { from, to, reference, note, refund_of: refunded } = payment;
    const loads = isLoad(refunded ? { from: to, to: from } : payment, prefixes, cash);
    const kind = refunded ? 'refund' : loads ? 'load' : note === 'pay-out' ? 'payOut' : 'sale';
    const cards = original && accountsOn(original, loads ? 'to' : 'from');

    /** @type {Counter.Order} */
    const order = { kind, path: '', body: { id: '', from, to, reference } };
    if (refunded) order.original = { reference: original?.reference, isLoad: loads, cards };

    const accounts = refunded ? payment.accounts : undefined;
    return receiptOf(order, { ...payment, kept_text: String(keptOf(payment)), accounts }, prefixes);
}

/**
 * @param {{ moved: Outcome, lost: string, card: string, balance?: string }} replacement
 * @param {string[]} prefixes
 */
export const replacementReceipt = ({ moved, lost, card, balance }, prefixes) => slip('Card replaced', [
    ['Site', moved.origin],
    ['Date', moment(timeOf(moved.id))],
    ['Old card', maskedCard(lost, prefixes), 'section'],
    ['New card', maskedCard(card, prefixes)],
    ['Balance', balance, 'total'],
    ['Id', moved.id],
]);

/** @type {(card: string, balance: Balance, now_ms: number, setup: Counter.Setup) => Counter.Slip} */
export function balanceSlip(card, balance, now_ms, { site, prefixes }) {
    const { available_text: available, total_text: total, expires_ms: end, state = 'open', packs = [] } = balance;
    const { owed_text: owed = '0' } = balance;
    const canPay = !isBlocked(balance);
    const about = isApproximate(balance) ? 'about ' : '';

    /** @type {Line[]} */
    const packLines = packs.map((pack) => [packValidity(pack), sum(pack.left_text, card)]);

    return slip('Card balance', [
        ['Site', site],
        ['Date', moment(now_ms)],
        ['Card', maskedCard(card, prefixes), 'section'],
        ['Valid through', balance.valid_through ?? (end !== undefined && endText(end))],
        ['Balance', canPay && about + sum(available, card), 'total'],
        ['In total', canPay && total !== available && about + sum(total, card)],
        ['Owed', owed !== '0' && sum(owed, card)],
        ...packLines,
        ['', !canPay && `This card ${state === 'open' ? 'has expired' : `is ${state}`}.`, 'note'],
    ]);
}

/** @typedef {[label: string, value: string | false | undefined, style?: string]} Line */

/**
 * Returns a slip with those lines that have a value.
 * @type {(title: string, lines: Line[]) => Counter.Slip}
 */
export function slip(title, lines) {
    return { title, lines: lines.flatMap(([label, value, style = '']) => (value ? [[label, value, style]] : [])) };
}

/** @type {(approval: Outcome, side: Side, card: string, caption: [string, string]) => Line[]} */
function cardLines(approval, side, card, caption) {
    return [
        [...caption, 'section'],
        ['Amount', accountsOn(approval, side).length > 1 && sum(shareOf(approval, side, card), card)],
        ['Balance', balanceOn(approval, card)],
        ['Owed', debtOn(approval, card)],
        ['Valid through', rowOf(approval, card)?.valid_through],
    ];
}
