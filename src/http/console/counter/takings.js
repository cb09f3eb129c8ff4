// @ts-check
// Decides what a payment means to a shop, and adds up a day's payments for the closing report.

import { wholeOf } from '../format.js';
import { mayDebit, nameAndHome } from '../rights.js';
import { isCard } from './cards.js';
import { isLoad, isPaidInCash } from './receipt.js';
import { hasPrefix } from './scanner.js';

/** @typedef {{ site: string, sales: string, cash: string, prefixes: string[], floats?: string[] }} Shop */
/** @typedef {{ sales: string[], cash: string[], prefixes: string[], floats?: string[] }} Books The accounts of some shops. */
/** @typedef {'sale' | 'cashLoad' | 'nonCashLoad' | 'unmarkedLoad' | 'payOut' | 'otherIn' | 'otherOut'} Movement */
/** @typedef {'sales' | 'cash'} Role */
/** @typedef {{ count: number, amount: bigint }} Total */
/** @typedef {{ from: string, to: string, note?: string, due?: string }} Entry */

/** @type {(payment: Entry, books: Books) => Movement} */
function movementOf({ note = '', due, ...payment }, { sales, cash, prefixes, floats = [] }) {
    const own = [...sales, ...cash, ...floats];
    const from = wholeOf(payment.from);
    const to = wholeOf(payment.to);
    const other = [...cash, ...sales].includes(from) ? 'otherOut' : 'otherIn';
    // No cashier takes part in a sweep or a refill.
    if (due) return other;

    if (cash.includes(from) && isPaidInCash({ note }) && isCard(to, prefixes, own)) return 'cashLoad';
    if (cash.includes(from) && isPaidInCash({ note }) === false) return 'nonCashLoad';
    if (cash.includes(from) && hasPrefix(to, prefixes)) return 'unmarkedLoad';
    if (cash.includes(to) && note === 'pay-out') return 'payOut';
    if (sales.includes(to) && isCard(from, prefixes, own)) return 'sale';
    return cash.includes(to) && hasPrefix(from, prefixes) ? 'payOut' : other;
}

/** The home of an account decides its loads, so these name their site in the note. */
const siteInNote = (note = '') => /^(?:non-)?cash: at site ([\w-]+)/.exec(note)?.[1];

/**
 * Returns the site at which a payment was made.
 * @param {Payment} payment
 */
const siteOf = ({ at, from = '', note }) => siteInNote(note) ?? at ?? nameAndHome(from)[1];

/**
 * Returns why this site must not refund a load or a pay-out of another site, or nothing if it may. The cash would move
 * through this site's drawer, while the books show it in the other one.
 * @param {Payment} payment
 * @param {Pick<Counter.Setup, 'site' | 'rights' | 'prefixes'>} user
 * @param {string} cash
 */
export function otherDrawerReason(payment, { site, rights, prefixes }, cash) {
    const { from = '', to = '', note } = payment;
    const other = siteOf(payment);
    /** @param {string} account */
    const isElsewhere = (account) => other !== site && nameAndHome(account)[1] !== site;

    if (isLoad(payment, prefixes, cash) && isElsewhere(from)) {
        return `Only ${other} can refund this, because that site took the money.`;
    }
    // Without the permission for the other site's account, this site's own one refunds a pay-out.
    if (note === 'pay-out' && isElsewhere(to) && mayDebit(rights, to)) {
        return `Only ${other} can refund this, because that site paid it out.`;
    }
    return undefined;
}

/**
 * @typedef {object} Activity
 * @property {string} label
 * @property {string} site The shop whose account took part, or '' if none did.
 * @property {string[]} cards The customers' accounts. Is empty for a plain payment, which only its two sides describe.
 */

const LOAD = { label: 'Load', reversed: 'Load reversed', isToCard: true };

/** @type {Record<string, typeof LOAD | undefined>} The words for movements, and for the ledger's own marks. */
const ACTIVITIES = {
    sale: { label: 'Sale', reversed: 'Refund', isToCard: false },
    cashLoad: LOAD,
    nonCashLoad: LOAD,
    unmarkedLoad: LOAD,
    payOut: { label: 'Pay-out', reversed: 'Pay-out reversed', isToCard: false },
    expired: { label: 'Expired', reversed: 'Expiry reversed', isToCard: false },
    refill: { label: 'Refill', reversed: 'Refill reversed', isToCard: true },
    advance: { label: 'Advance', reversed: 'Advance reversed', isToCard: true },
    repayment: { label: 'Repayment', reversed: 'Repayment reversed', isToCard: false },
};

/** The label of money that leaves a sales account without being a refund. */
export const WITHDRAWAL = 'Withdrawal';

/** @type {Activity} */
const PLAIN = { label: 'Payment', site: '', cards: [] };

/**
 * Returns what happened in a payment, for a row of any list. Whatever would be a guess is a plain "Payment".
 * @param {{ parts: Entry[], note?: string, due?: string, debt?: string, refund_of?: string, returns_sweep?: boolean }} payment
 * @param {Books} books
 * @returns {Activity}
 */
export function activityOf({ parts, note, due, debt, refund_of: isReversal, returns_sweep: returnsSweep }, books) {
    const mark = returnsSweep ? 'expired' : due ?? debt;
    const originals = parts.map(({ from, to }) => (isReversal ? { from: to, to: from } : { from, to, note }));
    const leavesSales = originals.every(({ from }) => books.sales.includes(wholeOf(from)));
    if (leavesSales && !mark) {
        return { label: isReversal ? `${WITHDRAWAL} reversed` : WITHDRAWAL, site: nameAndHome(originals[0].from)[1], cards: [] };
    }

    const [activity, ...others] = originals.map((original) => ACTIVITIES[mark ?? movementOf(original, books)]);
    if (!activity || others.some((other) => other !== activity)) return PLAIN;

    const cards = originals.map(({ from, to }) => wholeOf(activity.isToCard ? to : from));
    // Only the prefix tells a card from an account of the business, such as its treasury or its bank.
    if (!mark && !cards.every((card) => hasPrefix(card, books.prefixes))) return PLAIN;

    const [, home] = nameAndHome(activity.isToCard ? originals[0].from : originals[0].to);
    const site = (activity === LOAD && siteInNote(note)) || home;
    return { label: isReversal ? activity.reversed : activity.label, site, cards };
}

/** @type {Partial<Record<Movement, Role>>} The account of each movement that involves a cashier. */
const ROLES = { sale: 'sales', cashLoad: 'cash', nonCashLoad: 'cash', payOut: 'cash' };

/**
 * Returns the totals of each kind of movement, and of its reversals. A reversal counts as its original did. Of an
 * account that other sites share, only this site's movements count.
 * @param {WholePayment[]} payments
 * @param {Map<string, Pick<Entry, 'note' | 'due'>>} originals The reversed payments by id, even of earlier days.
 * @param {Shop} shop
 */
export function takingsOf(payments, originals, shop) {
    const books = { sales: [shop.sales], cash: [shop.cash], prefixes: shop.prefixes, floats: shop.floats };
    const rows = payments.map((payment) => {
        const { from, to, refund_of: reversed, amount_text: amount } = payment;
        const movement = movementOf(reversed ? { ...originals.get(reversed), from: to, to: from } : payment, books);
        const isElsewhere = siteOf(payment) !== shop.site;
        return { movement, role: ROLES[movement], isReversal: Boolean(reversed), isElsewhere, amount: BigInt(amount) };
    });

    // A refund that head office makes out of a shop's account does not make that account a shared one.
    const served = new Set(rows.filter((row) => row.isElsewhere && !row.isReversal).map((row) => row.role));
    /** @param {Role} role */
    const isShared = (role) => served.has(role) || nameAndHome(shop[role])[1] !== shop.site;
    const own = rows.filter(({ role, isElsewhere }) => !(role && isElsewhere && isShared(role)));

    /** @type {(movement: Movement, isReversal?: boolean) => Total} */
    const total = (movement, isReversal = false) => {
        const some = own.filter((row) => row.movement === movement && row.isReversal === isReversal);
        return { count: some.length, amount: some.reduce((all, row) => all + row.amount, 0n) };
    };
    /** @param {Movement} movement */
    const net = (movement) => total(movement).amount - total(movement, true).amount;

    return { total, net, isShared, drawer: net('cashLoad') - net('payOut') };
}
