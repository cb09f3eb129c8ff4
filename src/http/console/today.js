// @ts-check
// A manager's first view: today's sales against last week's, what needs attention, and the balance of all cards. It polls
// only its own node, because it may be open all day.

import { BlockedDebtors, OpenAdvances } from './advances.js';
import { Failed } from './ask.js';
import { attentionList } from './attention.js';
import { LastWeek } from './comparison.js';
import { dayOf, monthsUpTo, nowMs, period, startOf } from './days.js';
import { el, put, released, sleep } from './dom.js';
import { badge, downloadButton, tile } from './list.js';
import { outstandingTile } from './outstanding.js';
import { paymentsCsv, readPayments } from './payments.js';
import { isCashier, nameAndHome } from './rights.js';
import { paymentTable } from './rows.js';
import { isCounted, kindOf, SalesChoice } from './sales.js';
import { offlineWarnings, readOwnSite, sites } from './sites.js';
import { charts, daysOf, hoursOf, readTurnover, turnoverTiles } from './turnover.js';
import { ACCOUNTS_MAX } from './uuid.js';
import { notice, warn, warningsOf } from './warnings.js';

/** @typedef {import('./sales.js').Sales} Sales */

const LOOK_MS = 2000;

/** Number of the latest payments that are shown. */
const LATEST = 8;

/** Number of days in the second chart. */
const DAYS = 30;

/**
 * Decides when to read incomplete figures again. The caveats of an answer can lag behind the status, but a site can also
 * stay away for days, so the pause doubles until the status changes.
 */
class Retries {
    #state = '';
    #sinceMs = 0;
    #lastMs = 0;

    /**
     * Returns true if the caller should read now.
     * @type {(state: string, isComplete: boolean) => boolean}
     */
    isDue(state, isComplete) {
        const now = performance.now();
        if (state !== this.#state) this.#sinceMs = now;
        else if (isComplete || now - this.#lastMs < this.#lastMs - this.#sinceMs) return false;

        this.#state = state;
        this.#lastMs = now;
        return true;
    }
}

/** @type {(day: string, accounts: string[]) => Record<string, string>} */
const paymentsOf = (day, accounts) => ({ ...period(day, day), ...(accounts.length > 0 && { accounts: accounts.join() }), unsettled: 'true' });

/**
 * Returns the sales and refunds of a day that were recorded last. A large chain takes several requests.
 * @type {(day: string, sales: Sales) => Promise<{ rows: WholePayment[], warnings?: string[] }>}
 */
async function readLatest(day, { accounts }) {
    const groups = Array.from({ length: Math.ceil(accounts.length / ACCOUNTS_MAX) || 1 }, (_, number) => accounts.slice(number * ACCOUNTS_MAX, (number + 1) * ACCOUNTS_MAX));
    const pages = await Promise.all(groups.map((group) => readPayments(paymentsOf(day, group), {}, LATEST, (row) => isCounted({ ...row, kind: kindOf(row) }, group))));

    const place = (/** @type {WholePayment} */ row) => (row.unsettled ? Number.MAX_SAFE_INTEGER : row.height);
    return { ...pages[0], rows: pages.flatMap(({ rows }) => rows).sort((one, other) => place(other) - place(one)).slice(0, LATEST) };
}

/** @type {(day: string, sales: Sales, rows: WholePayment[], rights: Rights) => unknown[]} */
function latestList(day, { accounts, site, whose, where }, rows, rights) {
    const fitsOneList = accounts.length <= ACCOUNTS_MAX;
    const filters = { first: day, last: day, ...(fitsOneList && whose && { account: whose }), type: 'sales' };
    /** @type {Csv} */
    const csv = { ...paymentsCsv(async () => paymentsOf(day, accounts)), name: 'sales', rowFilter: () => (row) => isCounted(row, accounts) };
    const [download, problem] = downloadButton(csv, () => ({ first: day, last: day, site }));
    download.id = 'download-today';

    return [el('h2', {}, accounts.length ? 'Latest sales ' : 'Latest payments ', el('small', {}, `${where}, last recorded first`)),
        rows.length ? paymentTable(rows, rights) : el('p', { class: 'empty' }, 'No payments yet today.'),
        el('p', { class: 'pager' },
            el('a', { href: `#/payments?${new URLSearchParams(filters)}` }, `All ${accounts.length ? 'sales' : 'payments'} of today`),
            fitsOneList && [download, problem])];
}

/**
 * Reads the sales of a day, and returns the parts of the view that show them.
 * @param {string} day
 * @param {Sales} sales
 * @param {Rights} rights
 */
async function readFigures(day, sales, rights) {
    if (!sales.canSum) return { tiles: [tile('Sales', '–', 'Enter your sales account above.')], answers: [] };

    const first = dayOf(startOf(day, 1 - DAYS));
    const [{ rows, warnings = [] }, byHour, byDay] = await Promise.all([readLatest(day, sales),
        readTurnover(period(day, day), 'hour', sales.whose), readTurnover(period(first, day), 'day', sales.whose)]);
    return {
        turnover: byHour,
        tiles: turnoverTiles(byHour.totals, sales),
        hours: charts('Today by hour', hoursOf(day), byHour, sales),
        days: charts(`Last ${DAYS} days`, daysOf(first, day), byDay, sales),
        list: latestList(day, sales, rows, rights),
        answers: [...warnings, byHour, byDay],
    };
}

/** Returns links to the reports of this month and the last. */
const monthLinks = () => el('p', { class: 'actions' }, Object.entries(monthsUpTo(dayOf(nowMs())))
    .map(([text, [first, last]]) => el('a', { href: `#/report?${new URLSearchParams({ first, last })}` }, text)));

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function today(root, visit) {
    const { rights, site } = visit;
    const choice = new SalesChoice(visit);
    const lastWeek = new LastWeek();
    const openAdvances = new OpenAdvances(site);
    const debtors = new BlockedDebtors();
    const outstanding = isCashier(rights) ? undefined : outstandingTile(visit);

    const date = el('small');
    const whose = choice.form(() => refresh(), choice.siteField());
    const warning = notice();
    const headline = el('div', { class: 'headline' });
    const change = el('span');
    const comparison = el('div', { class: 'contents' });
    const details = el('div', { class: 'figures' });
    const hours = el('div', { class: 'hours' });
    const attention = el('div');
    const days = el('div', { class: 'days' });
    const latest = el('section');
    const states = el('div', { class: 'states' });
    const definition = el('span');

    /** @type {Turnover | undefined} */
    let turnover;

    /** @type {(Debts | string)[]} */
    let floats = [];

    /** @param {Record<string, NodeStatus>} nodes */
    const showAttention = async (nodes) => {
        const blockedDebtors = await debtors.read(floats.filter((answer) => typeof answer !== 'string'), nodes[site].height ?? 0);
        await released();
        const list = attentionList(visit, { nodes, floats, blockedDebtors, limited: turnover?.incomplete?.waiting ?? [] });
        if (list.outerHTML !== attention.innerHTML) put(attention, list);
    };

    /** @param {Awaited<ReturnType<LastWeek['compare']>> | undefined} compared */
    const showComparison = (compared) => {
        put(comparison, compared?.tile);
        put(change, compared?.change);
    };

    /**
     * Returns true if all figures are complete.
     * @type {(day: string, sales: Sales, nodes: Record<string, NodeStatus>) => Promise<boolean>}
     */
    const draw = async (day, sales, nodes) => {
        put(states, sites(nodes, site));
        // The first sale names the account, too.
        if (document.activeElement !== whose.shop) whose.shop.value = sales.name;
        whose.site.value = sales.site;

        const [debts, figures] = await Promise.all([openAdvances.read(nodes), readFigures(day, sales, rights)]);
        floats = debts;
        const offline = offlineWarnings(site, nodes);
        turnover = figures.turnover && { ...figures.turnover, is_outdated: figures.turnover.is_outdated || offline.length > 0 };
        lastWeek.retryIfIncomplete();
        const compared = turnover && await lastWeek.compare(sales, turnover);

        await released();
        const [net, ...others] = figures.tiles;
        put(date, new Date(nowMs()).toLocaleDateString(undefined, { dateStyle: 'full' }), ` · console of site ${site}`);
        put(headline, net, warningsOf(turnover).length > 0 && badge('incomplete', 'waits'), change);
        showComparison(compared);
        put(details, comparison, others);
        put(hours, figures.hours);
        put(days, el('h2', {}, 'Trend'), figures.days, monthLinks());
        put(latest, figures.list);
        put(definition, sales.name && `Sales are the payments to each site’s account “${sales.name}”. `);

        // A site that has closed with everything settled has no further advances.
        const ofOpenSites = floats.filter((answer) => typeof answer === 'string' || !nodes[nameAndHome(answer.float)[1]]?.off?.settled);
        warn(warning, ...offline, ...figures.answers, ...ofOpenSites.filter((answer) => typeof answer !== 'string'));
        return warning.hidden && !warningsOf(...ofOpenSites).length;
    };

    let figureReads = new Retries();
    const cardReads = new Retries();
    let isComplete = false;
    let seenChanges = 0;
    const look = async () => {
        const nodes = await readOwnSite();
        const day = dayOf(nowMs());
        const sales = choice.sales();

        // Payments are read again only after something has changed.
        const state = JSON.stringify([day, sales, Object.values(nodes).map((node) => [node.state, node.height, node.log, node.peers_up, node.reason])]);
        if (figureReads.isDue(state, isComplete)) isComplete = await draw(day, sales, nodes);
        else {
            if (openAdvances.canChangeUnseen) floats = await openAdvances.read(nodes);
            const compared = turnover && await lastWeek.compare(sales, turnover);
            if (compared?.tile.textContent !== comparison.textContent) showComparison(compared);
        }

        // A warning about a shop or a refill comes and goes without any payment.
        await showAttention(nodes);

        // A repayment lowers the cards' balance, and can come some blocks after the end of an outage.
        if (openAdvances.changes !== seenChanges) outstanding?.markOutdated();
        seenChanges = openAdvances.changes;

        // The scan of all cards starts after the other figures are drawn, and nothing waits for it.
        const links = JSON.stringify([nodes[site].state, nodes[site].peers_up, isComplete, seenChanges]);
        if (root.isConnected && outstanding?.needsReading() && cardReads.isDue(links, false)) outstanding.read();
    };

    let turn = Promise.resolve();
    const refresh = () => (turn = turn.then(look).catch((error) => {
        if (!(error instanceof Failed)) throw error;
        figureReads = new Retries();
        put(attention, el('ul', {}, el('li', { class: 'bad' }, 'The state of the sites is unknown')));
        warn(warning, `These figures are not up to date. ${error.message}`);
    }));

    root.append(el('div', { class: 'heading' }, el('h1', {}, 'Today ', date), whose),
        el('div', { class: 'overview' },
            el('section', { class: 'takings' }, headline, details, warning),
            el('div', { class: 'aside' }, el('section', { class: 'attention' }, el('h2', {}, 'Needs attention'), attention), outstanding?.element),
            hours),
        el('div', { class: 'columns' }, latest, el('div', {}, days, states)),
        el('p', { class: 'footnote' }, definition, choice.changeButton));
    (async () => {
        while (root.isConnected) {
            if (!document.hidden) await refresh();
            await sleep(LOOK_MS);
        }
    })();
}
