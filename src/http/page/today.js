// @ts-check
// The first page of a real bank: today's sales, the work at the counter, and the state of the sites.

import { findFloats, openAdvances } from './advances.js';
import { ask, Failed, learnClock } from './ask.js';
import { newCardForm, saleForm, shop } from './counter.js';
import { dayOf, period } from './days.js';
import { count, el, put, released, sleep, sum } from './dom.js';
import { accountField, accountOf, drawer, valuesOf } from './forms.js';
import { readPage, tile } from './list.js';
import { paymentTable } from './payments.js';
import { isCutOff, sites, sitesTile } from './sites.js';

const LOOK_MS = 2000;

/** Number of the latest payments that are shown. */
const LATEST = 8;

/** Maximum number of payments that the page adds up. The report has no limit. */
const PAYMENTS_MAX = 50_000;

/** The payments of a day, of one account or of all. Each settled one is read once. */
class Day {
    /** @type {ListedPayment[]} */
    #settled = [];
    /** @type {ListedPayment[]} The newest first. */
    payments = [];
    isWhole = true;
    /** @type {string | undefined} */
    warning;

    /** @param {string} day @param {string} account */
    constructor(day, account) {
        this.day = day;
        this.account = account;
    }

    async read() {
        const parameters = { ...period(this.day, this.day), ...(this.account && { account: this.account }), unsettled: 'true' };
        const known = this.#settled[0]?.height ?? 0;
        /** @type {ListedPayment[]} */
        const news = [];
        /** @type {Page<ListedPayment>} */
        let page = { rows: [], next: {} };
        for (let size = known ? 50 : 1000; page.next && news.length < PAYMENTS_MAX; size = 1000) {
            page = await readPage('payments', parameters, page.next, size);
            const fresh = page.rows.filter((one) => one.unsettled || one.height > known);
            news.push(...fresh);
            if (fresh.length < page.rows.length) page.next = null;
        }
        this.isWhole &&= !page.next;
        this.warning = page.warning;
        this.#settled = news.filter((one) => !one.unsettled).concat(this.#settled);
        this.payments = news.filter((one) => one.unsettled).concat(this.#settled);
    }

    /** Returns the sums. A bank cannot tell shops from customers, so only the payments to a named account are sales. */
    tiles() {
        const { account, payments } = this;
        /** @type {(title: string, noun: string, is: (one: ListedPayment) => unknown) => HTMLElement} */
        const total = (title, noun, is) => {
            const some = payments.filter(is);
            /** @type {Map<string | undefined, [bigint, ListedPayment]>} */
            const byUnit = new Map();
            for (const one of some) byUnit.set(one.unit?.name, [(byUnit.get(one.unit?.name)?.[0] ?? 0n) + BigInt(one.amount_text), one]);
            const waiting = some.filter((one) => one.unsettled).length;
            return tile(title, [...byUnit.values()].map(([amount, one]) => sum(amount, one)).join(' + ') || sum(0, account),
                `${count(some.length, noun)}${waiting ? `, ${waiting} unsettled` : ''}`);
        };
        if (!account) return [total('All payments', 'payment', (one) => !one.refund_of), total('Refunds', 'refund', (one) => one.refund_of)];
        return [total('Sales', 'payment', (one) => one.from !== account && !one.refund_of), total('Refunds', 'refund', (one) => one.from === account && one.refund_of)];
    }
}

/**
 * Returns the form that chooses whose sales are shown.
 * @type {(site: string, changed: () => void) => HTMLFormElement}
 */
function shopForm(site, changed) {
    const failure = el('span', { role: 'alert' });
    const choose = async (/** @type {Event} */ event) => {
        event.preventDefault();
        const { shop: text } = valuesOf(form);
        await Promise.resolve(text && accountOf(text, site)).then((account) => {
            shop.set('sales', account);
            put(failure);
            changed();
        }, (error) => put(failure, error.message));
    };
    const form = el('form', { class: 'whose', submit: choose, change: choose },
        accountField('Sales of', 'shop', { required: false, value: shop.get('sales'), placeholder: 'your shop’s account' }), failure);
    return form;
}

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function today(root, visit) {
    const { rights, site } = visit;
    const [notice, tiles, latest, nodes] = [el('p', { class: 'notice', role: 'status', hidden: true }), el('div', { class: 'tiles' }), el('div'), el('div')];
    const [date, all] = [el('small'), el('a', {}, 'All payments of today')];
    let [day, seen, turn] = [new Day(dayOf(Date.now()), shop.get('sales')), '', Promise.resolve()];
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
        if (day.day !== name || day.account !== account) {
            day = new Day(name, account);
            // A sale chooses the account, too.
            whose.shop.value = account;
        }
        const [advances] = await Promise.all([floats.then(openAdvances), day.read()]);
        await released();
        seen = state;
        put(date, new Date().toLocaleDateString(undefined, { dateStyle: 'full' }), ` · site ${site}`);
        put(tiles, day.tiles(), advances, sitesTile(now.nodes));
        put(latest, day.payments.length ? paymentTable(day.payments.slice(0, LATEST)) : el('p', { class: 'empty' }, 'No payments yet today.'));
        all.href = `#/payments?${new URLSearchParams({ first: name, last: name, ...(account && { account }) })}`;
        const cutOff = isCutOff(site, now.nodes) && 'This site is cut off. It goes on selling, and its sales are settled when the line is back. Newer payments of other sites are missing here.';
        say([cutOff || day.warning, !day.isWhole && `Only the newest ${count(day.payments.length, 'payment')} are counted. The report has all.`].filter(Boolean).join(' '));
    };
    const say = (/** @type {string} */ text) => Object.assign(notice, { textContent: text, hidden: !text });
    const refresh = () => (turn = turn.then(look).catch((error) => {
        if (!(error instanceof Failed)) throw error;
        seen = '';
        say(`These figures are not up to date: ${error.message}`);
    }));

    root.append(el('div', { class: 'heading' }, el('h1', {}, 'Today ', date), whose), notice, tiles,
        drawer({ 'Take a payment': rights.debit.length > 0 && (() => saleForm(visit)), 'New card': rights.open.length > 0 && (() => newCardForm(visit)) }),
        el('div', { class: 'columns' }, el('section', {}, el('h2', {}, 'Latest payments'), latest, el('p', {}, all)), nodes));
    (async () => {
        while (root.isConnected) {
            if (!document.hidden) await refresh();
            await sleep(LOOK_MS);
        }
    })();
}
