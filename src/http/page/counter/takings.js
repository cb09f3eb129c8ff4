// @ts-check
// Adds up a day's payments for the closing report.

import { wholeOf } from '../format.js';
import { nameAndHome } from '../rights.js';
import { hasPrefix } from './scanner.js';

/** @typedef {{ sales: string, cash: string, prefixes: string[] }} Shop */
/** @typedef {'sale' | 'cashLoad' | 'nonCashLoad' | 'unmarkedLoad' | 'payOut' | 'otherIn' | 'otherOut'} Movement */
/** @typedef {{ count: number, amount: bigint }} Total */
/** @typedef {{ from: string, to: string, note?: string, due?: string }} Entry */

/** @type {(payment: Entry, shop: Shop) => Movement} */
function movementOf({ note = '', due, ...payment }, { sales, cash, prefixes }) {
    const from = wholeOf(payment.from);
    const to = wholeOf(payment.to);
    const other = from === cash || from === sales ? 'otherOut' : 'otherIn';
    // No cashier takes part in a sweep or a refill.
    if (due) return other;

    if (from === cash && /^cash(:|$)/.test(note) && isCustomer(to, [sales])) return 'cashLoad';
    if (from === cash && /^non-cash(:|$)/.test(note)) return 'nonCashLoad';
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
 * Returns the totals of each kind of movement, and of its reversals. A reversal counts as its original did.
 * @param {WholePayment[]} payments
 * @param {Map<string, Pick<Entry, 'note' | 'due'>>} originals The reversed payments by id, even of earlier days.
 * @param {Shop} shop
 */
export function takingsOf(payments, originals, shop) {
    const rows = payments.map((payment) => {
        const { from, to, refund_of: reversed, amount_text: amount } = payment;
        const original = reversed ? { ...originals.get(reversed), from: to, to: from } : payment;
        return { movement: movementOf(original, shop), isReversal: Boolean(reversed), amount: BigInt(amount) };
    });

    /** @type {(movement: Movement, isReversal?: boolean) => Total} */
    const total = (movement, isReversal = false) => {
        const some = rows.filter((row) => row.movement === movement && row.isReversal === isReversal);
        return { count: some.length, amount: some.reduce((all, row) => all + row.amount, 0n) };
    };
    /** @param {Movement} movement */
    const net = (movement) => total(movement).amount - total(movement, true).amount;

    return { total, net, drawer: net('cashLoad') - net('payOut') };
}
