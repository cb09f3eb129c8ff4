// @ts-check
// The report of a day, or of several: the balance of each account before and after, and its turnover.

import { ask, download, keepTrying } from './ask.js';
import { hasPrefix } from './counter/scanner.js';
import { dayOf, monthOf, nowMs, period, periodName, when } from './days.js';
import { count, digitsOf, el, list, put, sum, unitName } from './dom.js';
import { choice, field, taskForm, valuesOf } from './forms.js';
import { csvDialect, pagedList, periodButtons, slice, table, tile } from './list.js';
import { nameAndHome, readsAll } from './rights.js';
import { listedLink } from './rows.js';
import { SalesChoice, salesName } from './sales.js';
import { till } from './till.js';
import { charts, daysOf, hoursOf, readTurnover, turnoverTiles } from './turnover.js';
import { warningsOf } from './warnings.js';

/** @type {(values: Record<string, string>) => Record<string, string>} */
const parameters = ({ first, last, by, site, search }) => ({
    ...period(first, last || first), ...(by ? { by } : { moved: 'true' }), ...(site && { site }), ...(search && { contains: search }), unsettled: 'true',
});

/** @param {ReportLine} line */
const hasMoved = (line) => [line.credits_text, line.debits_text, line.advances_text, line.refills_text, line.breakage_text, line.new_money_text].some((figure = '0') => figure !== '0');

/**
 * Returns the role of an account in a shop, or '' for any other account.
 * @param {string} account
 */
function roleOf(account) {
    const [name] = nameAndHome(account);
    if ([salesName(), 'sales', 'cash', nameAndHome(till.account('cash'))[0], 'float'].includes(name)) return name;
    return hasPrefix(account, till.prefixes()) ? 'card' : '';
}

/**
 * Returns the sums of each unit whose rows have one role, because a sum of cards, cash and sales answers no question.
 * @type {(report: PeriodReport, search: string) => HTMLElement[]}
 */
const totalTiles = ({ lines: all, totals }, search) => totals.flatMap((total) => {
    const lines = all.filter((line) => line.unit?.name === total.unit?.name);
    // The row of a site sums its accounts of all roles, and the rows of points include the business's own pool.
    const mayBeMixed = lines.some((line) => !line.account) || (unitName(total) !== unitName() && !search);
    if (mayBeMixed || new Set(lines.map(({ account = '' }) => roleOf(account))).size !== 1) return [];

    return [tile('All credits', sum(total.credits_text, total), count(lines.filter(hasMoved).length, 'account')),
        tile('Balances', sum(total.after_text, total), 'of these rows, at the end of the period')];
});

/** @param {ReportLine[]} lines */
function lineTable(lines) {
    /** @type {(head: string, name: 'before' | 'credits' | 'debits' | 'advances' | 'refills' | 'breakage' | 'new_money') => Column<ReportLine>} */
    const figure = (head, name) => ({ head, role: 'figure', cell: (line) => {
        const digits = line[`${name}_text`] ?? '0';
        return (digits !== '0' || name === 'before') && digitsOf(digits, line);
    } });
    return table([
        // The line of new money is in brackets, and is no account.
        { head: lines[0].site ? 'Site' : 'Account', role: 'title', cell: ({ account, site }) => site ?? (account?.startsWith('(') ? account : listedLink(account ?? '')) },
        figure('Before', 'before'), figure('In', 'credits'), figure('Out', 'debits'),
        ...(lines.some((line) => line.advances_text) ? [figure('Advances', 'advances')] : []),
        ...(lines[0].refills_text ? [figure('Refills', 'refills')] : []),
        ...(lines[0].breakage_text ? [figure('Breakage', 'breakage')] : []),
        ...(lines[0].new_money_text ? [figure('New money', 'new_money')] : []),
        { head: 'After', role: 'sum', cell: (line) => sum(line.after_text, line) },
    ], lines);
}

/**
 * Returns the sales of the period as figures, and as charts of a day and its month, or of several days.
 * @type {(values: Record<string, string>, sales: import('./sales.js').Sales) => Promise<HTMLElement[]>}
 */
async function picturesOf({ first, last }, sales) {
    const what = sales.name ? 'Net sales' : 'Net payments';
    const isOneDay = !last || last === first;
    const [from, to] = isOneDay ? monthOf(first) : [first, last];
    const [byHour, byDay] = await Promise.all([isOneDay && readTurnover(period(first, first), 'hour', sales.whose), readTurnover(period(from, to), 'day', sales.whose)]);

    return [el('div', { class: 'tiles' }, turnoverTiles((byHour || byDay).totals, sales)), el('div', { class: 'charts' },
        byHour && charts(`${what} by hour`, hoursOf(first), byHour, sales), charts(isOneDay ? 'The whole month' : `${what} by day`, daysOf(from, to), byDay, sales))];
}

/**
 * Returns sentences about the sites that are off, or had to guess the time.
 * @param {PeriodReport} report
 */
function sitesOff({ node, sites_off: off = {}, guessed_time: guessed = [] }) {
    /** @type {(title: string, isSettled: boolean) => string | false} */
    const sentence = (title, isSettled) => {
        const sites = Object.entries(off).filter(([, { settled }]) => settled === isSettled);
        return sites.length > 0 && `${title}: ${list(sites.map(([name, { last_heard_ms: ms }]) => `${name} (${ms ? when(ms) : 'unknown'})`))}. `;
    };
    const guesses = guessed.length > 0 && `Sales of ${list(guessed)} may be dated into another period, because the time had to be guessed. `;
    const viewer = node && node !== document.body.dataset.site ? ` by ${node}` : '';
    return [sentence(`Last seen${viewer}`, false), sentence('Closed with everything settled', true), guesses];
}

/**
 * Returns the form that downloads the journal of the days that are chosen in `filters`.
 * @param {HTMLFormElement} filters
 */
function journalForm(filters) {
    const fields = [choice('Format', 'format', { csv: 'CSV', hledger: 'hledger', beancount: 'Beancount' }),
        choice('Detail', 'summary', { false: 'every entry', true: 'daily summary' })];
    return taskForm('Download journal', fields, async ({ format, summary }) => {
        const { first, last } = valuesOf(filters);
        if (!filters.reportValidity()) return 'Choose the days first.';
        const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
        const query = new URLSearchParams({ ...period(first, last || first), format, summary, zone, for: csvDialect(), within_ms: '60000' });
        const warning = await download(`/v1/journal?${query}`, `journal-${summary === 'true' ? 'summary-' : ''}${periodName(first, last || first)}.${format}`);
        return `Saved the journal of all accounts. ${warning}`;
    });
}

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function report(root, visit) {
    const { query, rights } = visit;
    const whose = new SalesChoice(visit);
    // The address may name a site that the selector does not offer to this user.
    whose.site = query.get('site') ?? whose.site;
    query.delete('site');

    const [totals, pictures, off] = [el('div', { class: 'tiles' }), el('div'), el('p', { class: 'hint' })];
    /** @type {Promise<PeriodReport> | undefined} All pages of the list use one answer. */
    let last;
    /** The pictures do not wait for the lines. They are left out where they would have other accounts than these. */
    const draw = (/** @type {Record<string, string>} */ values) => {
        const sales = whose.sales(values.site);
        const drawn = el('div');
        put(pictures, drawn);
        if (sales.canSum && !values.search) keepTrying(drawn, async () => put(drawn, await picturesOf(values, sales)));
    };
    const { form, age, element } = pagedList({
        query,
        filters: [field('Day', 'first', { type: 'date', required: true, value: dayOf(nowMs()) }), field('Until (optional)', 'last', { type: 'date' }), periodButtons(),
            choice('Rows', 'by', { '': 'with turnover', account: 'all accounts', site: 'by site' }), whose.siteField(),
            field('Search', 'search', { type: 'search' })],
        read: async (values, position, isPaging) => {
            if (!last || !isPaging) {
                last = ask(`/v1/report?${new URLSearchParams({ ...parameters(values), within_ms: '60000' })}`, undefined, 120_000);
                draw(values);
            }
            const answer = last;
            const told = await answer.catch((error) => {
                if (answer !== last) throw error;
                last = undefined;
                for (const part of [totals, pictures, off]) put(part);
                throw error;
            });
            if (answer === last) {
                put(off, sitesOff(told));
                put(totals, totalTiles(told, values.search));
            }
            return { ...slice(told.lines, position), warnings: warningsOf(told) };
        },
        show: lineTable,
        empty: ({ search }) => (search ? 'No row was found.' : 'No money moved in this period.'),
        csv: { list: 'report', parameters: async (values) => parameters(values) },
    });
    age.after(element.querySelector('.notice'), pictures, totals, off);
    root.append(el('h1', {}, 'Report'), element);
    if (readsAll(rights)) root.append(el('h2', {}, 'Journal ', el('small', {}, 'of all sites')), journalForm(form));
}
