// @ts-check
// The first page of a real bank: today's sales, the work at the counter, and the state of the sites.

import { findFloats, openAdvances } from './advances.js';
import { ask, Failed, learnClock } from './ask.js';
import { newCardForm, orderRefundForm, saleForm, shop, shopForm } from './counter.js';
import { dayOf, monthOf, period } from './days.js';
import { el, put, released, sleep } from './dom.js';
import { drawer } from './forms.js';
import { tile } from './list.js';
import { paymentTable, readPayments } from './payments.js';
import { readsAll } from './rights.js';
import { isCutOff, sites, sitesTile } from './sites.js';
import { charts, daysOf, hoursOf, readTurnover, turnoverTiles } from './turnover.js';

const LOOK_MS = 2000;

/** Number of the latest payments that are shown. */
const LATEST = 8;

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function today(root, visit) {
    const { rights, site } = visit;
    const [notice, tiles, latest, nodes] = [el('p', { class: 'notice', role: 'status', hidden: true }), el('div', { class: 'tiles' }), el('div'), el('div')];
    const [pictures, date, all] = [el('div', { class: 'charts' }), el('small'), el('a', {}, 'All payments of today')];
    let [chosen, seen, turn] = [shop.get('sales'), '', Promise.resolve()];
    const floats = findFloats(site).then(({ own }) => own, () => []);
    const whose = shopForm(site, () => refresh());

    const look = async () => {
        const now = await ask('/page/now.json');
        learnClock(now.nodes);
        const [name, account] = [dayOf(Date.now()), shop.get('sales')];
        // Payments are read again only after something has changed.
        const state = JSON.stringify([name, account, Object.values(now.nodes).map((node) => [node.state, node.height, node.log, node.peers_up, node.reason])]);
        if (state === seen) return;
        put(nodes, sites(now.nodes, site));
        // A sale chooses the account, too.
        if (account !== chosen) whose.shop.value = chosen = account;
        const [maySum, month] = [Boolean(account) || readsAll(rights), monthOf(name)];
        const [advances, { rows }, byHour, byDay] = await Promise.all([floats.then(openAdvances),
            readPayments({ ...period(name, name), ...(account && { account }), unsettled: 'true' }, {}, LATEST),
            maySum ? readTurnover(name, name, 'hour', { account }) : null, maySum ? readTurnover(...month, 'day', { account }) : null]);
        await released();
        seen = state;
        put(date, new Date().toLocaleDateString(undefined, { dateStyle: 'full' }), ` · site ${site}`);
        put(tiles, byHour ? turnoverTiles(byHour.totals, account) : tile('Sales', '–', 'Name your shop’s account above.'), advances, sitesTile(now.nodes));
        put(pictures, byHour && charts('Today by hour', hoursOf(name), byHour), byDay && charts('This month by day', daysOf(...month), byDay));
        put(latest, rows.length ? paymentTable(rows) : el('p', { class: 'empty' }, 'No payments yet today.'));
        all.href = `#/payments?${new URLSearchParams({ first: name, last: name, ...(account && { account }) })}`;
        const cutOff = isCutOff(site, now.nodes) && 'This site is cut off. It goes on selling, and its sales are settled when the line is back. Newer payments of other sites are missing here.';
        say(cutOff || byHour?.incomplete?.message || '');
    };
    const say = (/** @type {string} */ text) => Object.assign(notice, { textContent: text, hidden: !text });
    const refresh = () => (turn = turn.then(look).catch((error) => {
        if (!(error instanceof Failed)) throw error;
        seen = '';
        say(`These figures are not up to date: ${error.message}`);
    }));

    root.append(el('div', { class: 'heading' }, el('h1', {}, 'Today ', date), whose), notice, tiles,
        drawer({ 'Take a payment': rights.debit.length > 0 && (() => saleForm(visit)), 'Refund an order': rights.debit.length > 0 && (() => orderRefundForm(visit)),
            'New card': rights.open.length > 0 && (() => newCardForm(visit)) }),
        pictures, el('div', { class: 'columns' }, el('section', {}, el('h2', {}, 'Latest payments'), latest, el('p', {}, all)), nodes));
    (async () => {
        while (root.isConnected) {
            if (!document.hidden) await refresh();
            await sleep(LOOK_MS);
        }
    })();
}
