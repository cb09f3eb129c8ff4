// @ts-check
// The first page of a real bank: today's sales, and the state of the sites. It polls only its own node,
// because it may be open all day.

import { OpenAdvances } from './advances.js';
import { Failed } from './ask.js';
import { LastWeek } from './comparison.js';
import { dayOf, monthsUpTo, nowMs, period, startOf } from './days.js';
import { el, put, released, sleep } from './dom.js';
import { downloadButton, tile } from './list.js';
import { paymentsCsv, paymentTable, readPayments } from './payments.js';
import { SalesChoice } from './sales.js';
import { offlineWarnings, readOwnSite, sites, sitesTile } from './sites.js';
import { charts, daysOf, hoursOf, readTurnover, turnoverTiles } from './turnover.js';
import { ACCOUNTS_MAX } from './uuid.js';
import { notice, warn } from './warnings.js';

/** @typedef {import('./sales.js').Sales} Sales */

const LOOK_MS = 2000;

/** Number of the latest payments that are shown. */
const LATEST = 8;

/** Number of days in the second chart. */
const DAYS = 30;

/** @type {(day: string, accounts: string[]) => Record<string, string>} */
const paymentsOf = (day, accounts) => ({ ...period(day, day), ...(accounts.length > 0 && { accounts: accounts.join() }), unsettled: 'true' });

/**
 * Returns the payments of a day that were recorded last. A large chain takes several requests.
 * @type {(day: string, sales: Sales) => Promise<{ rows: WholePayment[], warnings?: string[] }>}
 */
async function readLatest(day, { accounts }) {
    const groups = Array.from({ length: Math.ceil(accounts.length / ACCOUNTS_MAX) || 1 }, (_, number) => accounts.slice(number * ACCOUNTS_MAX, (number + 1) * ACCOUNTS_MAX));
    const pages = await Promise.all(groups.map((group) => readPayments(paymentsOf(day, group), {}, LATEST)));

    const place = (/** @type {WholePayment} */ row) => (row.unsettled ? Number.MAX_SAFE_INTEGER : row.height);
    return { ...pages[0], rows: pages.flatMap(({ rows }) => rows).sort((one, other) => place(other) - place(one)).slice(0, LATEST) };
}

/** @type {(day: string, sales: Sales, rows: WholePayment[]) => unknown[]} */
function latestList(day, { accounts, whose, where }, rows) {
    const fitsOneList = accounts.length <= ACCOUNTS_MAX;
    const address = `#/payments?${new URLSearchParams({ first: day, last: day, ...(fitsOneList && whose && { account: whose }) })}`;
    const [download, problem] = downloadButton(paymentsCsv(async () => paymentsOf(day, accounts)), () => ({ first: day, last: day }));
    download.id = 'download-today';

    return [el('h2', {}, 'Latest payments ', el('small', {}, `${where}, last recorded first`)),
        rows.length ? paymentTable(rows) : el('p', { class: 'empty' }, 'No payments yet today.'),
        el('p', { class: 'pager' }, el('a', { href: address }, 'All payments of today'), fitsOneList && [download, problem])];
}

/**
 * Reads the sales of a day, and returns the parts of the view that show them.
 * @param {string} day
 * @param {Sales} sales
 */
async function readFigures(day, sales) {
    if (!sales.canSum) return { tiles: tile('Sales', '–', 'Enter your sales account above.'), answers: [] };

    const first = dayOf(startOf(day, 1 - DAYS));
    const [{ rows, warnings = [] }, byHour, byDay] = await Promise.all([readLatest(day, sales),
        readTurnover(period(day, day), 'hour', sales.whose), readTurnover(period(first, day), 'day', sales.whose)]);
    return {
        totals: byHour.totals,
        tiles: turnoverTiles(byHour.totals, sales),
        charts: [...charts('Today by hour', hoursOf(day), byHour, sales), ...charts(`Last ${DAYS} days`, daysOf(first, day), byDay, sales)],
        list: latestList(day, sales, rows),
        answers: [...warnings, byHour, byDay],
    };
}

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function today(root, visit) {
    const { site } = visit;
    const choice = new SalesChoice(visit);
    const lastWeek = new LastWeek();
    const openAdvances = new OpenAdvances(site);

    const date = el('small');
    const whose = choice.form(() => refresh(), choice.siteField());
    const warning = notice();
    const tiles = el('div', { class: 'tiles many' });
    const comparison = el('div', { class: 'contents' });
    const pictures = el('div', { class: 'charts' });
    const latest = el('section');
    const states = el('div');
    const months = el('p', { class: 'actions' }, Object.entries(monthsUpTo(dayOf(nowMs())))
        .map(([text, [first, last]]) => el('a', { href: `#/report?${new URLSearchParams({ first, last })}` }, text)));

    /** @type {TurnoverLine[] | undefined} */
    let totals;

    /** @type {(day: string, sales: Sales, nodes: Record<string, NodeStatus>) => Promise<void>} */
    const draw = async (day, sales, nodes) => {
        put(states, sites(nodes, site));
        // The first sale names the account, too.
        if (document.activeElement !== whose.shop) whose.shop.value = sales.name;
        whose.site.value = sales.site;

        const [advances, figures] = await Promise.all([openAdvances.read(sales.site, nodes), readFigures(day, sales)]);
        totals = figures.totals;
        const compared = totals && await lastWeek.tile(sales, totals);

        await released();
        put(date, new Date(nowMs()).toLocaleDateString(undefined, { dateStyle: 'full' }), ` · site ${site}`);
        put(comparison, compared);
        put(tiles, figures.tiles, comparison, advances.tiles, sitesTile(nodes, site));
        put(pictures, figures.charts);
        put(latest, figures.list);
        warn(warning, ...offlineWarnings(site, nodes), ...figures.answers, ...advances.answers);
    };

    let shownState = '';
    let readState = '';
    const look = async () => {
        const nodes = await readOwnSite();
        const day = dayOf(nowMs());
        const sales = choice.sales();

        // Payments are read again only after something has changed.
        const state = JSON.stringify([day, sales, Object.values(nodes).map((node) => [node.state, node.height, node.log, node.peers_up, node.reason])]);
        if (state === shownState) {
            const compared = totals && await lastWeek.tile(sales, totals);
            if (compared?.textContent !== comparison.textContent) put(comparison, compared);
            return;
        }
        await draw(day, sales, nodes);

        // The caveats of an answer can lag behind the state by a moment, so a warning stays only after a second read.
        shownState = warning.hidden || state === readState ? state : '';
        readState = state;
    };

    let turn = Promise.resolve();
    const refresh = () => (turn = turn.then(look).catch((error) => {
        if (!(error instanceof Failed)) throw error;
        shownState = '';
        warn(warning, `These figures are not up to date. ${error.message}`);
    }));

    root.append(el('div', { class: 'heading' }, el('h1', {}, 'Today ', date), whose), warning, tiles,
        pictures, months, el('div', { class: 'columns' }, latest, states));
    (async () => {
        while (root.isConnected) {
            if (!document.hidden) await refresh();
            await sleep(LOOK_MS);
        }
    })();
}
