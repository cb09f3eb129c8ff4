// @ts-check
// The list of accounts.

import { CounterView } from './counter/view.js';
import { LOCAL_ZONE, nowMs, startOf } from './days.js';
import { el, sum } from './dom.js';
import { endText, packDate } from './expiry.js';
import { choice, field, valuesOf } from './forms.js';
import { badge, pagedList, readPage, table } from './list.js';
import { searchAccounts, withUnsettled } from './lookup.js';
import { worksAtCounter } from './rights.js';
import { listedLink } from './rows.js';
import { rulesPanel } from './schedule.js';
import { till } from './till.js';
import { isUuid } from './uuid.js';

/** @param {string} text */
const searchFor = (text) => `#/search/${encodeURIComponent(text)}`;

/**
 * Returns `available` as a balance has it: the funds less holds and debts, or 0 if the account cannot pay.
 * @param {ListedAccount} account
 */
export function availableOf({ state, expired, total_text: total, held_text: held, owed_text: owed }) {
    const free = BigInt(total) - BigInt(held) - BigInt(owed);
    return state === 'open' && !expired && free > 0n ? free : 0n;
}

/**
 * Returns the pack of an account that expires next. Its amount shows that the date is not that of the whole account.
 * @param {ListedAccount} account
 */
function nextPack({ account, packs = [] }) {
    const pack = packs.find(({ expires_ms: end }) => (end ?? 0) > nowMs());
    return pack && `${packDate(pack)} for a pack of ${sum(pack.left_text, account)}`;
}

/** @type {Column<ListedAccount>[]} */
const COLUMNS = [
    { head: 'Account', role: 'title', cell: ({ account, state, expired }) => [listedLink(account), state !== 'open' && badge(state, 'bad'), expired && badge('expired', 'bad')] },
    { head: 'Valid through', role: 'figure', cell: (row) => (row.expires_ms === undefined ? nextPack(row) : endText(row.expires_ms)) },
    { head: 'Held', role: 'figure', cell: ({ account, held_text: held }) => held !== '0' && sum(held, account) },
    { head: 'Owes', role: 'figure', cell: ({ account, owed_text: owed }) => owed !== '0' && sum(owed, account) },
    { head: 'In total', role: 'figure', cell: (row) => BigInt(row.total_text) !== availableOf(row) && sum(row.total_text, row.account) },
    { head: 'Available', role: 'sum', cell: (row) => sum(availableOf(row), row.account) },
];

/**
 * Returns a table without the columns that would be empty.
 * @param {ListedAccount[]} rows
 */
export const accountTable = (rows) => table(COLUMNS.filter(({ cell }) => rows.some(cell)), rows);

/** @type {(values: Record<string, string>) => Record<string, string>} */
const parameters = ({ search, state, before }) => ({
    ...(search && { contains: search }), ...(state && { state }), ...(before && { expires_before_ms: String(Math.max(0, startOf(before))) }),
});

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function accounts(root, visit) {
    const { rights, query, site } = visit;
    if (isUuid(query.get('search') ?? '')) return location.replace(`#/accounts/${query.get('search')}`);
    const { form, element } = pagedList({
        query,
        filters: [field('Search', 'search', { type: 'search', placeholder: 'Name or UUID' }),
            choice('State', 'state', { '': 'all', open: 'open', frozen: 'frozen', closed: 'closed' }), field('Expires before', 'before', { type: 'date' })],
        read: async (values, position) => {
            /** @type {Page<ListedAccount>} */
            const page = await readPage('accounts', parameters(values), position);
            // A site that is in touch settles within seconds, and each balance would cost it a request to another site.
            return page.warnings?.length ? { ...page, rows: await withUnsettled(page.rows, visit) } : page;
        },
        show: accountTable,
        empty: ({ search }) => ['No account was found.',
            search && [' A new account is listed once it is settled, but you can ', el('a', { href: searchFor(search) }, 'search for its exact name'), '.']].flat(),
        csv: { list: 'accounts', parameters: async (values) => ({ ...parameters(values), zone: LOCAL_ZONE }) },
    });
    form.addEventListener('input', () => {
        const { search } = valuesOf(form);
        if (isUuid(search)) location.hash = `#/accounts/${search}`;
    });
    // A scanner types a card's number and Enter.
    form.addEventListener('submit', async () => {
        const { search } = valuesOf(form);
        const found = search && await searchAccounts(search, site, till.prefixes()).catch(() => null);
        if (found && found.accounts.length > 0 && form.isConnected) location.hash = searchFor(search);
    });

    const counter = new CounterView(visit, {
        'New card': !worksAtCounter(visit) && rights.open.length > 0,
        'Top up': !worksAtCounter(visit) && till.mayPayFrom('cash'),
        'Expiry rules': () => rulesPanel(visit),
    });
    const hint = 'Balances are those of the last settlement. During an outage, the list adds this site’s unsettled payments, but the download does not.';
    root.append(el('h1', {}, 'Accounts'), counter.element, element, el('p', { class: 'footnote' }, hint));
    if (query.has('rules')) counter.open('Expiry rules');
}
