// @ts-check
// The list of payments.

import { ask, Failed } from './ask.js';
import { LOCAL_ZONE, period, when } from './days.js';
import { accountLink, el, isAmount, isolated, put, smallest, sum, typed, wholeOf } from './dom.js';
import { accountField, field, valuesOf } from './forms.js';
import { isGeneratedReference, isId } from './ids.js';
import { badge, pagedList, periodButtons, readPage, ROWS, table } from './list.js';
import { findAccounts } from './lookup.js';
import { nameAndHome } from './rights.js';
import { till } from './till.js';
import { ACCOUNTS_MAX, accountsOfCustomer, isUuid, uuidIn } from './uuid.js';

/**
 * Returns the address of a payment's page. With payer and site, only that site is asked, which may be offline.
 * @param {{ id: string, from: string, at?: string }} payment
 */
export const addressOf = ({ id, from, at }) => `#/payments/${id}?${new URLSearchParams({ from, at: at ?? nameAndHome(from)[1] })}`;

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
 * @returns {Promise<Page<WholePayment>>}
 */
export async function readPayments(parameters, { ahead = '{ "rows": [], "next": {} }' }, count = ROWS) {
    /** @type {Page<ListedPayment>} */
    let read = JSON.parse(ahead);
    // Only the beginning of the next payment shows that the last one is whole.
    while (read.next && wholePayments(read.rows).length <= count) {
        /** @type {Page<ListedPayment>} */
        const more = await readPage('payments', parameters, read.next, count + 1);
        read = { ...more, rows: [...read.rows, ...more.rows] };
    }
    const rows = wholePayments(read.rows).slice(0, count);
    const rest = read.rows.filter((row) => !rows.some(({ parts }) => parts.includes(row)));
    return { rows, next: rest.length ? { ahead: JSON.stringify({ ...read, rows: rest }) } : null, warnings: read.warnings };
}

/** @param {(values: Record<string, string>) => Promise<Record<string, string>>} parameters */
export const paymentsCsv = (parameters) => ({
    list: 'payments',
    parameters: async (/** @type {Record<string, string>} */ values) => ({ ...await parameters(values), zone: LOCAL_ZONE }),
});

/** @type {(payment: WholePayment, side: 'from' | 'to') => unknown[]} */
const links = ({ parts }, side) => [...new Set(parts.map((part) => part[side]))].flatMap((account) => [', ', shortLink(account)]).slice(1);

/**
 * Returns the link to an account, with only the ends of its UUID.
 * @param {string} account
 */
function shortLink(account) {
    const [link, uuid] = [accountLink(account), uuidIn(account)];
    return uuid ? Object.assign(link, { title: account, textContent: account.replace(uuid, `${uuid.slice(0, 4)}…${uuid.slice(-6)}`) }) : link;
}

/** @type {Map<string, Promise<string | undefined>>} The order number of each refunded payment that was looked up. */
const orderNumbers = new Map();

/**
 * Returns a link to the payment that a refund gives back. Its text becomes the order number once that is known.
 * @param {{ refund_of?: string, to: string }} refund
 */
export function refundedOrder({ refund_of: id = '', to }) {
    const link = el('a', { href: `#/payments/${id}` }, 'a payment');
    // A refund may go to a replacement card, which has not made the payment.
    const lookUp = (/** @type {Record<string, string>} */ payer) => ask(`/v1/transfers/${id}?${new URLSearchParams({ ...payer, within_ms: '1500' })}`);
    const read = async () => {
        const first = await lookUp({ from: wholeOf(to) });
        const found = first.outcome === 'approved' ? first : await lookUp({});
        if (found.outcome !== 'approved') throw new Failed(404, 'The payment was not found.');
        return found.reference;
    };
    if (!orderNumbers.has(id)) orderNumbers.set(id, read());
    orderNumbers.get(id)?.then((number) => number && put(link, isolated(number)), () => orderNumbers.delete(id));
    return link;
}

/**
 * Returns an element for each pair of a payment's metadata.
 * @param {{ metadata?: Record<string, string> }} payment
 */
export const metadataOf = ({ metadata = {} }) => Object.entries(metadata).map(([key, value]) => el('span', { class: 'pair' }, `${key}=`, isolated(value)));

/**
 * Returns the site, the order number, the note and the metadata of a payment, for a row of a list.
 * @param {{ at?: string, reference?: string, note?: string, metadata?: Record<string, string>, refund_of?: string, to: string }} payment
 */
export function purposeOf(payment) {
    const { at, reference, note, refund_of: refunded } = payment;
    const parts = [at && `at ${at}`, refunded && el('span', {}, 'refund of ', refundedOrder(payment)), !isGeneratedReference(reference) && isolated(reference), isolated(note), payment.metadata && el('span', {}, metadataOf(payment))];
    return parts.filter(Boolean).flatMap((part) => [' · ', part]).slice(1);
}

/** @type {Column<WholePayment>[]} */
const COLUMNS = [
    { head: 'When', cell: (one) => el('a', { class: 'time', href: addressOf(one) }, when(one.time_ms)) },
    { head: 'From and to', role: 'title', cell: (one) => [...links(one, 'from'), ' → ', ...links(one, 'to')] },
    { head: 'Details', cell: (one) => [...purposeOf(one),
        one.due && badge(one.due), one.refunded_text && badge(`${sum(one.refunded_text, one)} refunded`), one.unsettled && badge('unsettled', 'waits')] },
    { head: 'Amount', role: 'sum', cell: (one) => el('a', { href: addressOf(one) }, sum(`${one.refund_of ? '-' : ''}${one.amount_text}`, one)) },
];

/** @param {WholePayment[]} rows */
export const paymentTable = (rows) => table(COLUMNS, rows);

/**
 * Returns all accounts that a text can mean, such as the `sales` of each site. A list shows them together.
 * @type {(text: string, site: string) => Promise<string[]>}
 */
async function accountsMeant(text, site) {
    if (/^\D.*@/.test(text)) return [text];
    const { accounts } = await findAccounts(text, site, till.prefixes());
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
    const all = { reference: isCustomer && found.length ? '' : reference, [names.length > 1 ? 'accounts' : 'account']: names.join(), note, min_amount: amount(min), max_amount: amount(max), ...period(first, last), unsettled: 'true' };
    return Object.fromEntries(Object.entries(all).filter(([, value]) => value));
}

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function payments(root, { query, site }) {
    const more = el('details', { open: matchMedia('(min-width: 48rem)').matches }, el('summary', {}, 'More filters'), el('div', {},
        accountField('Account or UUID', 'account', { required: false }), field('Note contains', 'note'),
        field('First day', 'first', { type: 'date' }), field('Last day', 'last', { type: 'date' }),
        field('At least', 'min', { inputmode: 'decimal' }), field('At most', 'max', { inputmode: 'decimal' })));
    const { form, element } = pagedList({
        query,
        filters: [field('Order number, id or UUID', 'reference', { type: 'search', maxlength: 64 }), periodButtons(), more],
        read: async (values, position) => readPayments(await parameters(values, site), position),
        show: paymentTable,
        empty: ({ reference }) => ['No payment was found.', reference && [' ', el('a', { href: `#/payments/${encodeURIComponent(reference)}` }, 'Ask all sites')]].flat(),
        csv: paymentsCsv((values) => parameters(values, site)),
    });
    form.addEventListener('submit', () => {
        const { reference } = valuesOf(form);
        if (isId(reference)) location.hash = `#/payments/${reference}`;
    });
    form.after(el('p', { class: 'hint' }, 'Unsettled payments come first, and then those that were settled last. A site that was offline settles late, so times can be out of order.'));
    root.append(el('h1', {}, 'Payments'), element);
}
