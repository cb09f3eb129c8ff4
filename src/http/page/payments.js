// @ts-check
// The list of payments.

import { period, when } from './days.js';
import { accountLink, el, isolated, smallest, sum, typed } from './dom.js';
import { Failed } from './ask.js';
import { accountField, accountOf, field, valuesOf } from './forms.js';
import { badge, pagedList, readPage, table } from './list.js';
import { nameAndHome } from './rights.js';

/**
 * Returns the address of a payment's page. With payer and site, only that site is asked, which may be cut off.
 * @param {{ id: string, from: string, at?: string }} payment
 */
export const addressOf = ({ id, from, at }) => `#/payments/${id}?${new URLSearchParams({ from, at: at ?? nameAndHome(from)[1] })}`;

/** @type {Column<ListedPayment>[]} */
const COLUMNS = [
    { head: 'When', cell: (one) => el('a', { href: addressOf(one) }, when(one.time_ms)) },
    { head: 'From and to', role: 'title', cell: ({ from, to }) => [accountLink(from), ' → ', accountLink(to)] },
    { head: 'What for', cell: (one) => [
        ...[one.at && `at ${one.at}`, isolated(one.reference), isolated(one.note)].filter(Boolean).flatMap((part) => [' · ', part]).slice(1),
        one.refund_of && badge('refund'), one.refunded_text && badge(`${sum(one.refunded_text, one)} refunded`), one.unsettled && badge('unsettled', 'waits')] },
    { head: 'Amount', role: 'sum', cell: (one) => el('a', { href: addressOf(one) }, sum(one.amount_text, one)) },
];

/** @param {ListedPayment[]} rows */
export const paymentTable = (rows) => table(COLUMNS, rows);

/** @param {string} text */
export const isId = (text) => /^[0-7][0-9A-HJKMNP-TV-Z]{25}$/i.test(text);

/** @type {(values: Record<string, string>, site: string) => Promise<Record<string, string>>} */
async function parameters({ reference, account, note, first, last, min, max }, site) {
    const whose = account && await accountOf(account, site);
    const amount = (/** @type {string} */ text) => {
        if (text && !new RegExp(`^(?:${typed(whose).pattern})$`, 'u').test(text)) throw new Failed(400, `An amount is ${typed(whose).title}.`);
        return text && smallest(text, whose);
    };
    const all = { reference, account: whose, note, min_amount: amount(min), max_amount: amount(max), ...period(first, last), unsettled: 'true' };
    return Object.fromEntries(Object.entries(all).filter(([, value]) => value));
}

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function payments(root, { query, site }) {
    const more = el('details', { open: matchMedia('(min-width: 48rem)').matches }, el('summary', {}, 'More filters'), el('div', {},
        accountField('Account', 'account', { required: false }), field('Note contains', 'note'),
        field('First day', 'first', { type: 'date' }), field('Last day', 'last', { type: 'date' }),
        field('At least', 'min', { inputmode: 'decimal' }), field('At most', 'max', { inputmode: 'decimal' })));
    const { form, element } = pagedList({
        query,
        filters: [field('Order number or id', 'reference', { type: 'search', maxlength: 64 }), more],
        read: async (values, position) => readPage('payments', await parameters(values, site), position),
        show: paymentTable,
        empty: ({ reference }) => ['No payment was found.', reference && [' ', el('a', { href: `#/payments/${encodeURIComponent(reference)}` }, 'Ask all sites')]].flat(),
        csv: { name: 'payments', parameters: async (values) => ({ ...await parameters(values, site), zone: new Intl.DateTimeFormat().resolvedOptions().timeZone }) },
    });
    form.addEventListener('submit', () => {
        const { reference } = valuesOf(form);
        if (isId(reference)) location.hash = `#/payments/${reference}`;
    });
    root.append(el('h1', {}, 'Payments'), element);
}
