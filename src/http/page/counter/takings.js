// @ts-check
// Adds up a day's payments for the closing report.

import { wholeOf } from '../format.js';
import { nameAndHome } from '../rights.js';
import { isPaidInCash } from './receipt.js';
import { hasPrefix } from './scanner.js';

/** @typedef {{ site: string, sales: string, cash: string, prefixes: string[] }} Shop */
/** @typedef {'sale' | 'cashLoad' | 'nonCashLoad' | 'unmarkedLoad' | 'payOut' | 'otherIn' | 'otherOut'} Movement */
/** @typedef {'sales' | 'cash'} Role */
/** @typedef {{ count: number, amount: bigint }} Total */
/** @typedef {{ from: string, to: string, note?: string, due?: string }} Entry */

/** @type {(payment: Entry, shop: Shop) => Movement} */
function movementOf({ note = '', due, ...payment }, { sales, cash, prefixes }) {
    const from = wholeOf(payment.from);
    const to = wholeOf(payment.to);
    const other = from === cash || from === sales ? 'otherOut' : 'otherIn';
    // No cashier takes part in a sweep or a refill.
    if (due) return other;

    if (from === cash && isPaidInCash({ note }) && isCustomer(to, [sales])) return 'cashLoad';
    if (from === cash && isPaidInCash({ note }) === false) return 'nonCashLoad';
    if (from === cash && hasPrefix(to, prefixes)) return 'unmarkedLoad';
    if (to === cash && note === 'pay-out') return 'payOut';
    if (to === sales && isCustomer(from, [sales, cash])) return 'sale';
    return to === cash && hasPrefix(from, prefixes) ? 'payOut' : other;
}

/**
 * Returns false for the account of a site, a float, and any site's account with a name that this shop uses.
 * @type {(account: string, own: string[]) => boolean}
 */
function isCustomer(account, own) {
    const [name, home] = nameAndHome(account);
    return ![home, 'float', ...own.map((one) => nameAndHome(one)[0])].includes(name);
}

/**
 * Returns the site at which a payment was made. The home of an account decides its loads, so these name their site.
 * @param {WholePayment} payment
 */
function siteOf({ at, from, note = '' }) {
    return /^(?:non-)?cash: at site ([\w-]+)/.exec(note)?.[1] ?? at ?? nameAndHome(from)[1];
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
    const rows = payments.map((payment) => {
        const { from, to, refund_of: reversed, amount_text: amount } = payment;
        const movement = movementOf(reversed ? { ...originals.get(reversed), from: to, to: from } : payment, shop);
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
