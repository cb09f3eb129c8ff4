// @ts-check
// The results of the search box in the header, which takes a card, an order number, an id or a customer's UUID.

import { keepTrying } from './ask.js';
import { accountLink, el, isolated, put } from './dom.js';
import { isId } from './ids.js';
import { findAccounts } from './lookup.js';
import { readPayments } from './payments.js';
import { nameAndHome } from './rights.js';
import { addressOf, paymentTable } from './rows.js';
import { till } from './till.js';
import { isUuid } from './uuid.js';
import { notice } from './warnings.js';

/** The longest order number, in bytes. */
const REFERENCE_MAX = 64;

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function search(root, { rest: text, rights, site }) {
    const results = el('div', { class: 'results' }, el('p', {}, 'Searching…'));
    root.append(el('h1', {}, 'Search for ', isolated(text)), results);
    const encoded = encodeURIComponent(text);
    keepTrying(results, async () => {
        const [{ accounts, warnings }, orders] = await Promise.all([findAccounts(text, site, till.prefixes()),
            new Blob([text]).size <= REFERENCE_MAX ? readPayments({ reference: text, unsettled: 'true' }, {}) : { rows: [], warnings: [] }]);
        const targets = [...accounts.map((account) => `#/accounts/${encodeURIComponent(account)}`), ...orders.rows.map(addressOf)];
        if (!targets.length && isId(text)) targets.push(`#/payments/${text}`);
        if (!targets.length && isUuid(text)) targets.push(`#/accounts/${text}`);
        // While a site is unreachable, another site's card may not be the only one with its number.
        const isCertain = !warnings.length || accounts.every((account) => nameAndHome(account)[1] === site);
        if (targets.length === 1 && isCertain && results.isConnected) return location.replace(targets[0]);
        return put(results, notice(...warnings, ...orders.warnings ?? []),
            accounts.length > 0 && [el('h2', {}, 'Accounts'), el('ul', { class: 'entries' }, accounts.map((account) => el('li', {}, accountLink(account))))],
            orders.rows.length > 0 && [el('h2', {}, 'Payments'), paymentTable(orders.rows, rights)],
            !targets.length && el('p', { class: 'empty' }, 'No card or order with this number was found.'),
            el('p', { class: 'actions' }, el('a', { href: `#/accounts?search=${encoded}` }, 'Find accounts that contain this text'),
                el('a', { href: `#/payments/${encoded}` }, 'Ask all sites for this order')));
    });
}
