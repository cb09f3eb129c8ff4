// @ts-check
// The results of the search box in the header, which takes a card, an order number, an id or a customer's UUID.
// It also takes the scans on pages that have no field for them.

import { keepTrying } from './ask.js';
import { scanIn } from './counter/scanner.js';
import { accountLink, el, isCharacter, isolated, letterCasesOf, put } from './dom.js';
import { isId } from './ids.js';
import { searchAccounts } from './lookup.js';
import { readPayments } from './payments.js';
import { nameAndHome } from './rights.js';
import { addressOf, paymentTable } from './rows.js';
import { till } from './till.js';
import { isUuid } from './uuid.js';
import { notice } from './warnings.js';

/** The addresses of an account, a payment and the results of a search. */
const TAKES_SCANS = /^#\/(accounts|payments|search)\/./;

/**
 * Sends a scan that no form has taken to the search box, where its Enter or Tab opens the card and can press nothing.
 * @param {HTMLFormElement} form
 */
export function openScannedCards(form) {
    const input = /** @type {HTMLInputElement} */ (form.querySelector('input'));

    /** @type {Counter.Key[]} */
    let keys = [];
    input.addEventListener('blur', () => { keys = []; });

    addEventListener('keydown', (event) => {
        const { key, code, shiftKey: isShifted, timeStamp: at, target } = event;
        const isInField = target instanceof Element && target.matches('input:not([type=checkbox]), select');
        const starts = isCharacter(event) && !isInField && !event.defaultPrevented && !form.hidden && TAKES_SCANS.test(location.hash);
        if (starts) {
            form.reset();
            input.focus();
        } else if (!keys.length) {
            return;
        }

        if (isCharacter(event)) keys.push(/** @type {Counter.Key} */ ({ stroke: { text: key, at, code, isShifted }, startsEdit: starts }));
        if (!['Enter', 'Tab'].includes(key) || !input.value.trim()) return;
        event.preventDefault();

        // A scanner may assume another keyboard layout.
        const text = scanIn(keys, 'card', till.prefixes())?.text ?? input.value.trim();
        const isFromCounter = /[?&]counter\b/.test(location.hash);
        form.reset();
        input.blur();
        location.hash = `#/search/${encodeURIComponent(text)}?scan${isFromCounter ? '&counter' : ''}`;
    });
}

/**
 * Returns the payments with an order number in any usual letter case. The index finds a UUID in all of them.
 * @param {string} text
 */
async function findOrders(text) {
    const spellings = isUuid(text) ? [text] : letterCasesOf(text);
    const pages = await Promise.all(spellings.map((reference) => readPayments({ reference, unsettled: 'true' }, {})));
    return { rows: pages.flatMap(({ rows }) => rows), warnings: pages.flatMap(({ warnings = [] }) => warnings) };
}

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function search(root, { rest: text, query, rights, site }) {
    const results = el('div', { class: 'results' }, el('p', {}, 'Searching…'));
    root.append(el('h1', {}, 'Search for ', isolated(text)), results);
    const encoded = encodeURIComponent(text);
    keepTrying(results, async () => {
        const [{ accounts, warnings }, orders] = await Promise.all([searchAccounts(text, site, till.prefixes()), findOrders(text)]);
        const links = accounts.map(accountLink);
        if (query.has('counter')) for (const link of links) link.hash += '?counter';

        // An order may have the same number as a scanned card.
        const targets = [...links.map(({ hash }) => hash), ...query.has('scan') && links.length ? [] : orders.rows.map(addressOf)];
        if (!targets.length && isId(text)) targets.push(`#/payments/${text}`);
        if (!targets.length && isUuid(text)) targets.push(`#/accounts/${text}`);
        // While a site is unreachable, another site's card may not be the only one with its number.
        const isCertain = !warnings.length || accounts.every((account) => nameAndHome(account)[1] === site);
        if (targets.length === 1 && isCertain && results.isConnected) return location.replace(targets[0]);
        return put(results, notice(...warnings, ...orders.warnings),
            accounts.length > 0 && [el('h2', {}, 'Accounts'), el('ul', { class: 'entries' }, links.map((link) => el('li', {}, link)))],
            orders.rows.length > 0 && [el('h2', {}, 'Payments'), paymentTable(orders.rows, rights)],
            !targets.length && el('p', { class: 'empty' }, 'No card or order with this number was found.'),
            el('p', { class: 'actions' }, el('a', { href: `#/accounts?search=${encoded}` }, 'Find accounts that contain this text'),
                el('a', { href: `#/payments/${encoded}` }, 'Ask all sites for this order')));
    });
}
