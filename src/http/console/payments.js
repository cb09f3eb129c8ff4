// @ts-check
// The list of payments.

import { ask, Failed } from './ask.js';
import { LOCAL_ZONE, period } from './days.js';
import { el, isAmount, letterCasesOf, smallest, typed } from './dom.js';
import { accountField, choice, field, valuesOf } from './forms.js';
import { isId } from './ids.js';
import { pagedList, periodButtons, readPage, ROWS } from './list.js';
import { searchAccounts, spellingsOf } from './lookup.js';
import { nameAndHome } from './rights.js';
import { paymentTable } from './rows.js';
import { isCounted, kindOf } from './sales.js';
import { till } from './till.js';
import { ACCOUNTS_MAX, accountsOfCustomer, isUuid } from './uuid.js';

/**
 * Puts the rows of each payment with several payers together, and those of each refund to them.
 * @type {(rows: ListedPayment[]) => WholePayment[]}
 */
export function wholePayments(rows) {
    /** @type {Map<string, ListedPayment[]>} */
    const byPayment = new Map();
    for (const row of rows) {
        const key = [row.id, row.time_ms, row.at ?? nameAndHome(row.from)[1], row.refund_of ? row.from : row.to].join();
        byPayment.set(key, [row, ...byPayment.get(key) ?? []]);
    }
    return [...byPayment.values()].map((parts) => {
        /** @param {'amount_text' | 'refunded_text'} name */
        const total = (name) => parts.reduce((all, part) => all + BigInt(part[name] ?? 0), 0n);
        return { ...parts[0], parts, amount_text: String(total('amount_text')), refunded_text: total('refunded_text') ? String(total('refunded_text')) : undefined };
    });
}

/**
 * Reads a page of whole payments. The rows that were read beyond it are a part of the next position.
 * @param {Record<string, string>} parameters
 * @param {Record<string, string>} position
 * @param {(row: ListedPayment) => boolean} isWanted
 * @returns {Promise<Page<WholePayment>>}
 */
export async function readPayments(parameters, { ahead = '{ "rows": [], "next": {} }' }, count = ROWS, isWanted = () => true) {
    /** @type {Page<ListedPayment>} */
    let read = JSON.parse(ahead);
    // Only the beginning of the next payment shows that the last one is whole.
    while (read.next && wholePayments(read.rows).length <= count) {
        /** @type {Page<ListedPayment>} */
        const more = await readPage('payments', parameters, read.next, count + 1);
        read = { ...more, rows: [...read.rows, ...more.rows.filter(isWanted)] };
    }
    const rows = wholePayments(read.rows).slice(0, count);
    const rest = read.rows.filter((row) => !rows.some(({ parts }) => parts.includes(row)));
    return { rows, next: rest.length ? { ahead: JSON.stringify({ ...read, rows: rest }) } : null, warnings: read.warnings };
}

/**
 * Returns the refunds of a payment that this site knows, the newest first, and the node's answer.
 * @type {(payment: Payment, filters: Record<string, string>) => Promise<{ refunds: WholePayment[], answer: Answer }>}
 */
export async function readRefunds({ id, time_ms = 0 }, filters) {
    // The clock of the refunding site may be behind.
    const from_ms = String(Math.max(0, time_ms - 3_600_000));
    /** @type {Answer & { payments: ListedPayment[] }} */
    const answer = await ask(`/v1/payments?${new URLSearchParams({ ...filters, from_ms, unsettled: 'true', within_ms: '2000', count: '1000' })}`);
    return { refunds: wholePayments(answer.payments.filter((row) => row.refund_of === id)), answer };
}

/**
 * Returns the first spelling of an order number that a payment has, or else the number as it is.
 * @param {string} reference
 */
async function usedSpelling(reference) {
    const spellings = letterCasesOf(reference);
    for (const spelling of spellings.length > 1 ? spellings : []) {
        if ((await readPage('payments', { reference: spelling, unsettled: 'true' }, {}, 1)).rows.length) return spelling;
    }
    return reference;
}

/** @param {(values: Record<string, string>) => Promise<Record<string, string>>} parameters */
export const paymentsCsv = (parameters) => ({
    list: 'payments',
    parameters: async (/** @type {Record<string, string>} */ values) => ({ ...await parameters(values), zone: LOCAL_ZONE }),
});

/**
 * Returns all accounts that a text can mean, such as the `sales` of each site. A list shows them together.
 * @type {(text: string, site: string) => Promise<string[]>}
 */
async function accountsMeant(text, site) {
    if (/^\D.*@/.test(text)) return spellingsOf(text, till.prefixes());
    const { accounts } = await searchAccounts(text, site, till.prefixes());
    if (!accounts.length) throw new Failed(404, `Unknown account: ${text}.`);
    return accounts;
}

/** @type {(values: Record<string, string>, site: string) => Promise<Record<string, string>>} */
async function parameters({ reference, account, note, first, last, min, max }, site) {
    // A UUID that is no order number names a customer.
    const isCustomer = !account && isUuid(reference) && !(await readPage('payments', { reference, unsettled: 'true' }, {}, 1)).rows.length;
    const found = isCustomer ? await accountsOfCustomer(reference).catch((error) => (error.status === 404 ? [] : Promise.reject(error)))
        : isUuid(account) ? await accountsOfCustomer(account) : [];
    const names = found.length || !account ? found.map((one) => one.account) : await accountsMeant(account, site);
    if (names.length > ACCOUNTS_MAX) throw new Failed(400, `More than ${ACCOUNTS_MAX} sites have an account ${account}. Add the site, as in ${names[0]}.`);
    const whose = found.length ? '' : names[0] ?? '';
    const amount = (/** @type {string} */ text) => {
        if (text && !isAmount(text, whose)) throw new Failed(400, `An amount is ${typed(whose).title}.`);
        return text && smallest(text, whose);
    };
    const all = { reference: isCustomer && found.length ? '' : await usedSpelling(reference), [names.length > 1 ? 'accounts' : 'account']: names.join(), note, min_amount: amount(min), max_amount: amount(max), ...period(first, last), unsettled: 'true' };
    return Object.fromEntries(Object.entries(all).filter(([, value]) => value));
}

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function payments(root, { query, rights, site }) {
    const more = el('details', {}, el('summary', {}, 'More filters'), el('div', {},
        accountField('Account or UUID', 'account', { required: false }), field('Note contains', 'note'),
        choice('Type', 'type', { '': 'All', 'sales': 'Sales, refunds' }),
        field('First day', 'first', { type: 'date' }), field('Last day', 'last', { type: 'date' }),
        field('At least', 'min', { inputmode: 'decimal' }), field('At most', 'max', { inputmode: 'decimal' })));
    const { form, element } = pagedList({
        query,
        filters: [field('Order number, id or UUID', 'reference', { type: 'search', maxlength: 64 }), periodButtons(), more],
        read: async (values, position) => {
            const isWanted = (/** @type {ListedPayment} */ row) => !values.type || isCounted({ ...row, kind: kindOf(row) });
            return readPayments(await parameters(values, site), position, ROWS, isWanted);
        },
        show: (rows) => paymentTable(rows, rights),
        empty: ({ reference }) => ['No payment was found.', reference && [' ', el('a', { href: `#/payments/${encodeURIComponent(reference)}` }, 'Ask all sites')]].flat(),
        csv: { ...paymentsCsv((values) => parameters(values, site)), rowFilter: ({ type }) => (type ? isCounted : undefined) },
    });
    form.addEventListener('submit', () => {
        const { reference } = valuesOf(form);
        if (isId(reference)) location.hash = `#/payments/${reference}`;
    });

    const hint = 'Unsettled payments come first, and then those that were settled last. A site that was offline settles late, so times can be out of order.';
    root.append(el('h1', {}, 'Payments'), element, el('p', { class: 'footnote' }, hint));
}
