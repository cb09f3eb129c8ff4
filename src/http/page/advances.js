// @ts-check
// Open advances: who owes the float of a site what.

import { ask, keepTrying } from './ask.js';
import { accountLink, count, el, put, sum } from './dom.js';
import { choice } from './forms.js';
import { pagedList, readPage, ROWS, table, tile } from './list.js';
import { nameAndHome } from './rights.js';
import { warningsOf } from './warnings.js';

/** @type {(float: string, parameters: Record<string, string>) => Promise<Debts>} */
export const debtsTo = (float, parameters) => ask(`/v1/accounts/${encodeURIComponent(float)}/debts?${new URLSearchParams({ ...parameters, within_ms: '4000' })}`);

/**
 * Returns the floats that the reader may read, first those of this site. A site that does not answer cannot name its
 * floats, so accounts with the usual name count, too.
 * @param {string} site
 * @param {Record<string, NodeStatus>} nodes
 */
export async function findFloats(site, nodes) {
    /** @type {Page<ListedAccount>} */
    const { rows } = await readPage('accounts', { prefix: 'float' }, {}, 1000);
    const all = [...Object.values(nodes).flatMap((node) => node.floats ?? []).map((one) => one.float),
        ...rows.map((one) => one.account).filter((account) => account.startsWith('float@'))];
    const own = all.filter((float) => float.endsWith(`@${site}`));
    return { own: [...new Set(own)], all: [...new Set([...own, ...all])] };
}

/**
 * Returns a tile for each float whose debts can be read now, and the answers for their warnings.
 * @param {string[]} floats
 */
export async function openAdvances(floats) {
    const results = await Promise.allSettled(floats.map((float) => debtsTo(float, { count: '1' })));
    const answers = results.filter((result) => result.status === 'fulfilled').map(({ value }) => value);
    const tiles = answers.map(({ float, owed_text: owed, debtors }) => tile('Open advances', sum(owed, float),
        el('a', { href: `#/advances?${new URLSearchParams({ float })}` }, `${count(debtors, 'customer')} at ${nameAndHome(float)[1]}`)));
    return { tiles, answers };
}

/** @type {Column<Debts['debts'][number]>[]} */
const COLUMNS = [
    { head: 'Customer', role: 'title', cell: ({ account }) => accountLink(account) },
    { head: 'Owes', role: 'sum', cell: ({ account, amount_text: amount }) => sum(amount, account) },
];

/** @type {(floats: string[], query: URLSearchParams) => HTMLElement} */
function debtList(floats, query) {
    const totals = el('div', { class: 'tiles' });
    const { form, element } = pagedList({
        query,
        filters: [choice('Float', 'float', Object.fromEntries(floats.map((float) => [float, float])))],
        read: async ({ float }, position) => {
            put(totals);
            const told = await debtsTo(float, { ...position, count: String(ROWS) });
            put(totals, tile('Open advances', sum(told.owed_text, float), count(told.debtors, 'customer')),
                tile('Left in the float', sum(told.balance_text, float), told.limit_text && `up to ${sum(told.limit_text, float)} for each customer`));
            return { rows: told.debts, next: told.next ? { after: told.next } : null, warnings: warningsOf(told) };
        },
        show: (rows) => table(COLUMNS, rows),
        empty: ({ float }) => `Nobody owes ${float} anything.`,
    });
    form.after(totals);
    return element;
}

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function advances(root, { query, site }) {
    const content = el('div');
    root.append(el('h1', {}, 'Advances'), el('p', { class: 'hint' },
        'An offline site can lend a customer what she has at other sites, out of its float. It collects the debt automatically when it reconnects.'), content);
    keepTrying(content, async () => {
        const { all: floats } = await findFloats(site, (await ask('/v1/status')).nodes);
        put(content, floats.length ? debtList(floats, query)
            : el('p', { class: 'empty' }, 'There is no float that you may read. An operator can set one up with ', el('code', {}, `--advance float@${site}=20.00`), '.'));
    });
}
