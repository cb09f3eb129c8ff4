// @ts-check
// The lines of a receipt. None shows more than half of a card's number, because the whole number is enough to pay.

import { moment, sum, wholeOf } from '../format.js';
import { isGeneratedReference, timeOf } from '../ids.js';
import { nameAndHome } from '../rights.js';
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
 * Returns true if the customer's card is the payee of a payment.
 * @type {(payment: Pick<Payment, 'from' | 'to'>, prefixes: string[], cash: string) => boolean}
 */
export function isLoad({ from = '', to = '' }, prefixes, cash) {
    const isFromCash = nameAndHome(from)[0] === nameAndHome(cash || 'cash')[0];
    return isFromCash || (hasPrefix(to, prefixes) && !hasPrefix(from, prefixes));
}

/**
 * Returns true if a pay-out may have left funds on its card. An outcome that was looked up cannot exclude that.
 * @type {(approval: Outcome, card: string) => boolean}
 */
export function isPartlyPaidOut({ accounts, out_of_reach_text: away, held_text: held, not_heard: absent }, card) {
    const row = accounts?.find(({ account }) => account === card);
    return Boolean(away || held || absent?.length || row?.incomplete || row?.available_text !== '0');
}

/** @type {(order: Counter.Order, approval: Outcome, prefixes: string[]) => Counter.Slip} */
export function receiptOf({ kind, body, original }, approval, prefixes) {
    const [title, total] = HEADINGS[kind] ?? ['Receipt', 'Paid'];
    const id = approval.paid_before ?? approval.id;
    const side = kind === 'load' || (kind === 'refund' && !original?.isLoad) ? 'to' : 'from';
    const cards = accountsOn(approval, side);
    const money = (/** @type {string | undefined} */ amount) => amount && sum(amount, cards[0]);

    const { reference = '' } = original ?? body;
    const named = [body.from ?? [], body.to ?? []].flat().filter((account) => hasPrefix(account, prefixes));
    const secret = [...cards, ...named, ...original?.cards ?? []];
    const keepsCard = kind === 'payOut' && approval.accounts && isPartlyPaidOut(approval, cards[0]);

    return slip(id === body.id ? title : `${title} (Copy)`, [
        ['Site', approval.origin],
        ['Date', moment(approval.time_ms ?? timeOf(id))],
        ['Order', !isGeneratedReference(reference) && withoutNumbers(reference, secret, prefixes)],
        ...cards.flatMap((card) => cardLines(approval, side, card, prefixes)),
        ['Refunded since', approval.refunded_text !== '0' && money(approval.refunded_text)],
        [total, money(approval.kept_text ?? approval.amount_text), 'total'],
        ['Left at other sites', money(approval.out_of_reach_text)],
        ['', keepsCard && 'Keep your card for the rest.'],
        ['Id', id],
    ]);
}

/**
 * Returns the copy of a receipt, from a payment that was looked up. A refund needs its `original` payment.
 * @type {(payment: Outcome, original: Outcome | undefined, prefixes: string[], cash: string) => Counter.Slip}
 */
export function copyOf(payment, original, prefixes, cash) {
    const { from, to, reference, note, refund_of: refunded } = payment;
    const loads = isLoad(refunded ? { from: to, to: from } : payment, prefixes, cash);
    const kind = refunded ? 'refund' : loads ? 'load' : note === 'pay-out' ? 'payOut' : 'sale';
    const cards = original && accountsOn(original, loads ? 'to' : 'from');
    const kept = BigInt(payment.amount_text ?? 0) - BigInt(payment.refunded_text ?? 0);

    /** @type {Counter.Order} */
    const order = { kind, path: '', body: { id: '', from, to, reference } };
    if (refunded) order.original = { reference: original?.reference, isLoad: loads, cards };
    return receiptOf(order, { ...payment, kept_text: String(kept), accounts: undefined }, prefixes);
}

/**
 * @param {{ moved: Outcome, lost: string, card: string, balance?: string }} replacement
 * @param {string[]} prefixes
 */
export const replacementReceipt = ({ moved, lost, card, balance }, prefixes) => slip('Card replaced', [
    ['Site', moved.origin],
    ['Date', moment(timeOf(moved.id))],
    ['Old card', masked(numberOf(lost, prefixes)), 'first'],
    ['New card', masked(numberOf(card, prefixes))],
    ['Balance', balance, 'total'],
    ['Id', moved.id],
]);

/** @typedef {[label: string, value: string | false | undefined, style?: string]} Line */

/**
 * Returns a slip with those lines that have a value.
 * @type {(title: string, lines: Line[]) => Counter.Slip}
 */
export function slip(title, lines) {
    return { title, lines: lines.flatMap(([label, value, style = '']) => (value ? [[label, value, style]] : [])) };
}

/** @type {(approval: Outcome, side: Side, card: string, prefixes: string[]) => Line[]} */
function cardLines(approval, side, card, prefixes) {
    const row = approval.accounts?.find(({ account }) => account === card);
    return [
        ['Card', masked(numberOf(card, prefixes)), 'first'],
        ['Amount', accountsOn(approval, side).length > 1 && sum(shareOf(approval, side, card), card)],
        ['Balance', row && `${row.incomplete ? 'about ' : ''}${sum(row.available_text, card)}`],
        ['Valid through', row?.valid_through],
    ];
}

/**
 * Returns the part of a card's name that differs between cards. Without a known prefix, it starts at the first digit.
 * @type {(card: string, prefixes: string[]) => string}
 */
function numberOf(card, prefixes) {
    const [name] = nameAndHome(card);
    const prefix = prefixes.find((one) => name.startsWith(one) && name !== one);
    return name.slice(prefix?.length).replace(prefix ? /^\D+(?=\d+$)/ : /^\D+(?=\d)/, '');
}

/** @param {string} number */
function masked(number) {
    const shown = Math.min(4, Math.floor(number.length / 2));
    return `•••• ${number.slice(number.length - shown)}`.trim();
}

/**
 * Masks the numbers of some cards in a reference, even if they are written in groups. The rest stays for a refund.
 * @type {(reference: string, cards: string[], prefixes: string[]) => string}
 */
function withoutNumbers(reference, cards, prefixes) {
    const numbers = cards.map((card) => numberOf(card, prefixes).replace(/[\W_]/g, '')).filter(Boolean);

    // One number may contain another.
    return numbers.sort((one, other) => other.length - one.length).reduce((text, number) => {
        // A very short number is a part of many order numbers by chance.
        const pattern = number.length < 4 ? `(?<!\\d)${number}(?!\\d)` : [...number].join('[\\W_]?');
        return text && text.replace(new RegExp(pattern, 'gi'), masked(number));
    }, reference);
}
