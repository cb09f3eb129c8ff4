// @ts-check
// The first page of a real bank: today's sales, the work at the counter, and the state of the sites.

import { findFloats, openAdvances } from './advances.js';
import { ask, Failed, learnClock } from './ask.js';
import { counterForms } from './counter.js';
import { dayOf, monthOf, monthsUpTo, nowMs, period } from './days.js';
import { el, put, released, sleep } from './dom.js';
import { drawer } from './forms.js';
import { tile } from './list.js';
import { accountsMeant, paymentTable, readPayments } from './payments.js';
import { readsAll } from './rights.js';
import { offlineWarnings, sites, sitesTile } from './sites.js';
import { salesForm, salesShown } from './till.js';
import { charts, daysOf, hoursOf, readTurnover, turnoverTiles } from './turnover.js';
import { ACCOUNTS_MAX } from './uuid.js';
import { notice, warn } from './warnings.js';

const LOOK_MS = 2000;

/** Number of the latest payments that are shown. */
const LATEST = 8;

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function today(root, visit) {
    const { rights, site } = visit;
    const [warning, tiles, latest, nodes] = [notice(), el('div', { class: 'tiles' }), el('div'), el('div')];
    const [pictures, date, all] = [el('div', { class: 'charts' }), el('small'), el('a', {}, 'All payments of today')];
    let [chosen, seen, lastRead, turn] = [salesShown(), '', '', Promise.resolve()];
    /** @type {string[] | undefined} */
    let floats;
    const whose = salesForm(() => refresh());
    const months = el('p', { class: 'actions' }, Object.entries(monthsUpTo(dayOf(nowMs())))
        .map(([text, [first, last]]) => el('a', { href: `#/report?${new URLSearchParams({ first, last })}` }, text)));

    const look = async () => {
        const now = await ask('/page/now.json');
        learnClock(now.nodes);
        const [name, account] = [dayOf(nowMs()), salesShown()];
        // Payments are read again only after something has changed.
        const state = JSON.stringify([name, account, Object.values(now.nodes).map((node) => [node.state, node.height, node.log, node.peers_up, node.reason])]);
        if (state === seen) return;
        put(nodes, sites(now.nodes, site));
        // A sale chooses the account, too.
        if (account !== chosen) whose.shop.value = chosen = account;
        const [maySum, month] = [Boolean(account) || readsAll(rights), monthOf(name)];
        floats ??= await findFloats(site).then(({ own }) => own, (error) => (error.isTemporary ? Promise.reject(error) : []));
        const accounts = account ? await accountsMeant(account, site) : [];
        const isListed = accounts.length > 0 && accounts.length <= ACCOUNTS_MAX;
        const [advances, { rows, warnings = [] }, byHour, byDay] = await Promise.all([openAdvances(floats ?? []),
            readPayments({ ...period(name, name), ...(isListed && { accounts: accounts.join() }), unsettled: 'true' }, {}, LATEST),
            maySum ? readTurnover(name, name, 'hour', account) : null, maySum ? readTurnover(...month, 'day', account) : null]);
        await released();
        put(date, new Date(nowMs()).toLocaleDateString(undefined, { dateStyle: 'full' }), ` · site ${site}`);
        put(tiles, byHour ? turnoverTiles(byHour.totals, account) : tile('Sales', '–', 'Enter your sales account above.'), advances.tiles, sitesTile(now.nodes));
        put(pictures, byHour && charts('Today by hour', hoursOf(name), byHour), byDay && charts('This month by day', daysOf(...month), byDay));
        put(latest, rows.length ? paymentTable(rows) : el('p', { class: 'empty' }, 'No payments yet today.'));
        all.href = `#/payments?${new URLSearchParams({ first: name, last: name, ...(isListed && { account }) })}`;
        warn(warning, ...offlineWarnings(site, now.nodes), ...warnings, byHour, byDay, ...advances.answers);

        // The caveats of an answer can lag behind the state by a moment, so a warning stays only after a second read.
        seen = warning.hidden || state === lastRead ? state : '';
        lastRead = state;
    };
    const refresh = () => (turn = turn.then(look).catch((error) => {
        if (!(error instanceof Failed)) throw error;
        seen = '';
        warn(warning, `These figures are not up to date. ${error.message}`);
    }));

    root.append(el('div', { class: 'heading' }, el('h1', {}, 'Today ', date), whose), warning, tiles,
        drawer(counterForms(visit)),
        pictures, months, el('div', { class: 'columns' }, el('section', {}, el('h2', {}, 'Latest payments'), latest, el('p', {}, all)), nodes));
    (async () => {
        while (root.isConnected) {
            if (!document.hidden) await refresh();
            await sleep(LOOK_MS);
        }
    })();
}
