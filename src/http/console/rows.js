// @ts-check
// The rows of all lists of payments and of statements, which say what happened in a shop's words.

import { ask, Failed } from './ask.js';
import { maskedCard, withoutNumbers } from './counter/cards.js';
import { activityOf, WITHDRAWAL } from './counter/takings.js';
import { when } from './days.js';
import { accountLink, accountText, el, isolated, put, sum, wholeOf } from './dom.js';
import { isGeneratedReference } from './ids.js';
import { badge, table } from './list.js';
import { mayRead, nameAndHome } from './rights.js';
import { salesName } from './sales.js';
import { till } from './till.js';
import { uuidIn } from './uuid.js';

/** @typedef {Omit<WholePayment, 'parts' | 'height'> & { parts: { from: string, to: string }[], debt?: string }} Listed */
/** @typedef {Listed & import('./counter/takings.js').Activity} Row */

/** A card's number of this length is a secret. A shorter one is easy to guess anyway, and half of it would say nothing. */
const LONG_NUMBER = 8;

/**
 * Returns the address of a payment's page. With payer and site, only that site is asked, which may be offline.
 * @param {{ id: string, from: string, at?: string }} payment
 */
export const addressOf = ({ id, from, at }) => `#/payments/${id}?${new URLSearchParams({ from, at: at ?? nameAndHome(from)[1] })}`;

/**
 * Returns the number that is printed on a card, or '' for any other account, such as one that is named after a person.
 * @param {string} account
 */
export function cardNumber(account) {
    const [name] = nameAndHome(account);
    const numbers = till.prefixes().filter((prefix) => name.startsWith(prefix)).map((prefix) => name.slice(prefix.length));
    return (!uuidIn(name) && numbers.find(till.isCode)) || '';
}

/** @param {string} account */
const hasLongNumber = (account) => cardNumber(account).replaceAll('-', '').length >= LONG_NUMBER;

/**
 * Returns the link to an account for a list, which others may see over the reader's shoulder.
 * @param {string} account
 */
export function listedLink(account) {
    const link = accountLink(account);
    if (!hasLongNumber(account)) return link;

    const text = accountText(account).replace(cardNumber(account), maskedCard(account, till.prefixes()));
    return Object.assign(link, { className: 'unbroken', textContent: text });
}

/**
 * Returns the link to an account of a payment, with only the ends of its UUID.
 * @param {string} account
 */
function shortLink(account) {
    const link = listedLink(account);
    const uuid = uuidIn(account);
    return uuid ? Object.assign(link, { title: account, textContent: account.replace(uuid, `${uuid.slice(0, 4)}…${uuid.slice(-6)}`) }) : link;
}

/** @param {string} card */
const cardLink = (card) => (hasLongNumber(card) ? Object.assign(listedLink(card), { textContent: maskedCard(card, till.prefixes()) }) : shortLink(card));

/** @type {(accounts: string[], link: (account: string) => HTMLElement) => unknown[]} */
const links = (accounts, link) => [...new Set(accounts.map(wholeOf))].flatMap((account) => [', ', link(account)]).slice(1);

/**
 * Adds to a payment what it means to the shops whose accounts the user may read.
 * @type {(payment: Listed, rights: Rights) => Row}
 */
export function rowOf(payment, rights) {
    const readable = payment.parts.flatMap(({ from, to }) => [wholeOf(from), wholeOf(to)]).filter((account) => mayRead(rights, account));
    const sales = readable.filter((account) => nameAndHome(account)[0] === salesName());
    const cash = readable.filter((account) => nameAndHome(account)[0] === 'cash' || account === till.account('cash'));
    return { ...payment, ...activityOf(payment, { sales, cash, prefixes: till.prefixes() }) };
}

/** @type {Map<string, Promise<string | undefined>>} The order number of each refunded payment that was looked up. */
const orderNumbers = new Map();

/**
 * Returns a link to the payment that a refund gives back. Its text becomes the order number once that is known.
 * @param {{ refund_of?: string, to: string }} refund
 * @param {(text: string) => unknown} [show]
 */
export function refundedOrder({ refund_of: id = '', to }, show = isolated) {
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
    orderNumbers.get(id)?.then((number) => number && !isGeneratedReference(number) && put(link, show(number)), () => orderNumbers.delete(id));
    return link;
}

/**
 * Returns an element for each pair of a payment's metadata.
 * @param {{ metadata?: Record<string, string> }} payment
 * @param {(text: string) => unknown} [show]
 */
export const metadataOf = ({ metadata = {} }, show = isolated) => Object.entries(metadata).map(([key, value]) => el('span', { class: 'pair' }, `${key}=`, show(value)));

/**
 * Returns the order number, the note, the metadata and the badges of a row.
 * @param {Row} row
 */
function detailsOf(row) {
    const { at, site, label, reference = '', note = '', refund_of: refunded, refunded_text: back } = row;

    // Programs often put the card's number into the order number.
    const secrets = row.parts.flatMap(({ from, to }) => [from, to]).filter(hasLongNumber);
    const show = (/** @type {string} */ text) => isolated(withoutNumbers(text, secrets, till.prefixes()));

    const texts = [
        at && at !== site && `at ${at}`,
        refunded && el('span', {}, 'refund of ', refundedOrder(row, show)),
        !isGeneratedReference(reference) && show(reference),
        note !== label.toLowerCase() && show(note),
        row.metadata && el('span', {}, metadataOf(row, show)),
    ];
    return [...texts.filter(Boolean).flatMap((text) => [' · ', text]).slice(1),
        back && badge(`${sum(back, row)} refunded`), row.unsettled && badge('unsettled', 'waits')];
}

/**
 * Returns the columns that say what happened.
 * @param {(row: Row) => string} address
 * @param {string} [account] The account of a statement, which its own rows need not name.
 * @returns {Column<Row>[]}
 */
export function activityColumns(address, account) {
    /** @param {Row} row */
    const accounts = ({ cards, parts }) => {
        if (cards.length) return links(cards.filter((card) => card !== account), cardLink);
        return parts.length > 0 && [...links(parts.map(({ from }) => from), shortLink), ' → ', ...links(parts.map(({ to }) => to), shortLink)];
    };
    /** @param {Row} row */
    const label = (row) => el(row.id ? 'a' : 'span', { class: 'activity', 'data-label': row.label, href: row.id && address(row) }, row.label);

    return [
        { head: 'Type', role: 'title', cell: label },
        { head: 'When', role: 'time', cell: ({ time_ms: time }) => Boolean(time) && when(time) },
        { head: 'Site', role: 'site', cell: ({ site }) => site || undefined },
        { head: 'Card or accounts', role: 'party', cell: accounts },
        { head: 'Details', role: 'details', cell: detailsOf },
    ];
}

/**
 * Returns true for a refund and for a withdrawal from a sales account, but not for the refund of a withdrawal.
 * @param {Row} row
 */
const isNegative = ({ refund_of: refunded, label }) => Boolean(refunded) !== label.startsWith(WITHDRAWAL);

/** @type {(payments: WholePayment[], rights: Rights) => HTMLElement} */
export const paymentTable = (payments, rights) => table([
    ...activityColumns(addressOf),
    { head: 'Amount', role: 'sum', cell: (row) => sum(`${isNegative(row) ? '-' : ''}${row.amount_text}`, row) },
], payments.map((payment) => rowOf(payment, rights)));
