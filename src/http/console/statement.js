// @ts-check
// The rows of an account's statement.

import { digitsOf, wholeOf } from './dom.js';
import { table, tableRow } from './list.js';
import { nameAndHome } from './rights.js';
import { activityColumns, addressOf, rowOf } from './rows.js';

/** @typedef {import('./rows.js').Row & { balance_text?: string }} Row Its amount is negative for a debit. */

/**
 * Returns true for an advance that the account has got or repaid, and false for one that it has made as a float.
 * @param {StatementEntry} entry
 */
export const isOwnDebt = ({ debt, debit_text: debit }) => Boolean(debt) && (debt === 'advance') === (debit === '0');

/** @type {(entry: StatementEntry, account: string, rights: Rights) => Row} */
function statementRow(entry, account, rights) {
    const { other, height, credit_text: credit, debit_text: debit } = entry;
    const amount_text = String(BigInt(credit) - BigInt(debit));
    if (!other) {
        const label = credit === '0' ? 'Opened' : height === 0 ? 'Opening balance' : 'New money';
        return { ...entry, amount_text, from: account, to: account, parts: [], label, site: '', cards: [] };
    }

    // In a list of payments, `at` is the site that has paid. In a statement, it is that of the account's own side.
    const payment = debit === '0' ? { from: wholeOf(other), to: account, at: entry.other_at } : { from: account, to: wholeOf(other), at: entry.at };
    return rowOf({ ...entry, ...payment, amount_text, parts: [payment] }, rights);
}

/**
 * Returns an empty statement, and a function that draws the rows of some entries.
 * @type {(account: string, visit: Visit) => { element: HTMLElement, rowsOf: (entries: StatementEntry[]) => HTMLElement[] }}
 */
export function statementTable(account, { rights, site }) {
    /** @param {import('./rows.js').Row} row */
    const address = ({ id, from, unsettled, parts }) => (unsettled && parts.length ? addressOf({ id, from, at: site }) : `#/payments/${id}`);

    // The address may name a site's own account with or without its home.
    const [name, home] = nameAndHome(account);
    const whole = name === home ? name : `${name}@${home}`;

    /** @type {Column<Row>[]} */
    const columns = [
        ...activityColumns(address, whole),
        { head: 'Amount', role: 'sum', cell: ({ amount_text: amount }) => amount !== '0' && `${amount.startsWith('-') ? '' : '+'}${digitsOf(amount, account)}` },
        { head: 'Balance', role: 'figure', cell: ({ balance_text: balance }) => balance && digitsOf(balance, account) },
    ];

    const element = table(columns, []);
    element.classList.add('statement');
    return { element, rowsOf: (entries) => entries.map((entry) => tableRow(columns, statementRow(entry, whole, rights))) };
}
