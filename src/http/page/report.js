// @ts-check
// The report of a day, or of several: the balance of each account before and after, and its turnover.

import { ask } from './ask.js';
import { dayOf, period } from './days.js';
import { accountLink, count, digitsOf, el, put, sum } from './dom.js';
import { choice, field } from './forms.js';
import { pagedList, slice, table, tile } from './list.js';

/** @type {(values: Record<string, string>) => Record<string, string>} */
const parameters = ({ first, last, by }) => ({ ...period(first, last || first), by: by || 'account', unsettled: 'true' });

/** @param {ReportLine} line */
const hasMoved = (line) => [line.credits_text, line.debits_text, line.advances_text ?? '0'].some((figure) => figure !== '0');

/** @param {ReportLine[]} lines */
function lineTable(lines) {
    /** @type {(head: string, name: 'before' | 'credits' | 'debits' | 'advances') => Column<ReportLine>} */
    const figure = (head, name) => ({ head, role: 'figure', cell: (line) => {
        const digits = line[`${name}_text`] ?? '0';
        return (digits !== '0' || name === 'before') && digitsOf(digits, line);
    } });
    return table([
        // The line of new money is in brackets, and is no account.
        { head: lines[0].site ? 'Site' : 'Account', role: 'title', cell: ({ account, site }) => site ?? (account?.startsWith('(') ? account : accountLink(account)) },
        figure('Before', 'before'), figure('In', 'credits'), figure('Out', 'debits'),
        ...(lines.some((line) => line.advances_text) ? [figure('Advances', 'advances')] : []),
        { head: 'After', role: 'sum', cell: (line) => sum(line.after_text, line) },
    ], lines);
}

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function report(root, { query }) {
    const totals = el('div', { class: 'tiles' });
    /** The node reads its whole chain for a report, so the pages and the search use the last one. */
    let last = { path: '', answer: Promise.resolve({ lines: /** @type {ReportLine[]} */ ([]), totals: /** @type {ReportLine[]} */ ([]), incomplete: { message: '' } }) };
    const { form, element } = pagedList({
        query,
        filters: [field('Day', 'first', { type: 'date', required: true, value: dayOf(Date.now()) }), field('Until (optional)', 'last', { type: 'date' }),
            choice('Lines', 'by', { '': 'with turnover', account: 'all accounts', site: 'by site' }), field('Search', 'search', { type: 'search' })],
        read: async (values, position) => {
            const path = `/v1/report?${new URLSearchParams({ ...parameters(values), within_ms: '60000' })}`;
            if (path !== last.path) last = { path, answer: ask(path, undefined, 120_000) };
            const told = await last.answer.catch((error) => {
                last.path = '';
                put(totals);
                throw error;
            });
            if (path === last.path) {
                put(totals, told.totals.flatMap((total) => [
                    tile('Turnover', sum(total.credits_text, total), count(told.lines.filter((line) => line.unit?.name === total.unit?.name && hasMoved(line)).length, values.by === 'site' ? 'site' : 'account')),
                    tile('All balances', sum(total.after_text, total), 'at the end')]));
            }
            const isShown = (/** @type {ReportLine} */ line) => (values.by || hasMoved(line)) && (line.account ?? line.site ?? '').toLowerCase().includes(values.search.toLowerCase());
            return { ...slice(told.lines.filter(isShown), position), warning: told.incomplete?.message };
        },
        show: lineTable,
        empty: ({ search }) => (search ? 'No line was found.' : 'No money moved in this period.'),
        csv: { name: 'report', parameters: async (values) => parameters(values) },
    });
    form.after(totals);
    root.append(el('h1', {}, 'Report'), element);
}
