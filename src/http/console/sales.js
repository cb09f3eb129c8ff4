// @ts-check
// Chooses whose sales the figures count: the accounts with one name, at all sites or at one. The counter ignores this.

import { storageKey } from './ask.js';
import { el, list, put } from './dom.js';
import { accountField } from './forms.js';
import { accountsNamed } from './lookup.js';
import { isCashier, mayRead, nameAndHome, readsAll } from './rights.js';
import { byNumber } from './sites.js';
import { till } from './till.js';

/** The browser keeps the typed account. The site is kept only until the user signs out, so that a till starts at its own. */
const ACCOUNT = storageKey('shown');
const SITE = storageKey('shown-site');

/**
 * @typedef {object} Sales
 * @property {string} name The name of the sales accounts, or '' if it is unknown, so that all payments count.
 * @property {string} site Is '' for all sites.
 * @property {string} whose The account, or else `name`.
 * @property {string[]} accounts
 * @property {string} where The caption of the figures, such as "at all sites".
 * @property {boolean} canSum False if the node has no such sums for this user.
 */

/** Returns the name of each site's sales account, or '' if it is unknown. */
export const salesName = () => nameAndHome(localStorage.getItem(ACCOUNT) || till.account('sales') || till.usualSalesAccounts()[0] || '')[0];

/**
 * Returns true for a payment to one of some sales accounts, and for its refund. As in the node's turnover, a payment
 * between two accounts with the same name is no sale. Without accounts, every payment counts.
 * @type {(payment: { from: string, to: string }, isRefund: boolean, accounts: string[]) => boolean}
 */
export function isSale({ from, to }, isRefund, accounts) {
    const [own, other] = (isRefund ? [from, to] : [to, from]).map(nameAndHome);
    return !accounts.length || (accounts.includes(own.join('@')) && own[0] !== other[0]);
}

/**
 * Returns the kind of a payment as the CSV file has it, or '' for a sweep, its return, and a refill.
 * @param {ListedPayment} payment
 */
export const kindOf = ({ refund_of: refunded, due, returns_sweep: returnsSweep }) => (due || returnsSweep ? '' : refunded ? 'refund' : 'payment');

/**
 * Returns true for the rows that add up to the net sales: the payments to some sales accounts, and their refunds. By
 * default, those of all sites count.
 * @type {(row: { kind?: string, from?: string, to?: string }, accounts?: string[]) => boolean}
 */
export function isCounted({ kind, from = '', to = '' }, accounts = salesAccountsAt(from, to)) {
    return (kind === 'payment' || kind === 'refund') && isSale({ from, to }, kind === 'refund', accounts);
}

/**
 * Returns the sales account at the home site of each account, or none if its name is unknown.
 * @param {string[]} accounts
 */
const salesAccountsAt = (...accounts) => (salesName() ? accounts.map((account) => `${salesName()}@${nameAndHome(account)[1]}`) : []);

/**
 * Returns true if the user may read an account with this name. A node that does not respond is no reason to doubt it.
 * @param {string} name
 */
async function isKnown(name) {
    if (!name) return false;
    if (name === 'sales' && till.usualSalesAccounts().length) return true;
    return accountsNamed(name).then(({ accounts }) => accounts.length > 0, () => true);
}

export class SalesChoice {
    #visit;

    /** Shows the field for the name of the sales accounts again. */
    changeButton = el('button', { class: 'small', hidden: true }, 'Change');

    /** @param {Visit} visit */
    constructor(visit) {
        this.#visit = visit;
    }

    /** Includes sites that have left the cluster, whose sales still count. */
    get #allSites() {
        return [...new Set([...this.#visit.sites, ...till.usualSalesAccounts().map((account) => nameAndHome(account)[1])])].sort(byNumber);
    }

    /** The sites whose sales the user may read. */
    get sites() {
        const name = salesName();
        return this.#allSites.filter((site) => !name || mayRead(this.#visit.rights, `${name}@${site}`));
    }

    get site() {
        const { rights, site: own } = this.#visit;
        const first = isCashier(rights) ? own : localStorage.getItem(ACCOUNT)?.split('@')[1];
        const site = sessionStorage.getItem(SITE) ?? first ?? '';
        return this.sites.includes(site) ? site : '';
    }

    set site(site) {
        if (!site || this.sites.includes(site)) sessionStorage.setItem(SITE, site);
    }

    /** @returns {Sales} */
    sales(site = this.site) {
        const name = salesName();
        const sites = site ? [site] : this.sites;
        const isAll = !site && sites.length === this.#allSites.length;
        return {
            name,
            site,
            whose: name && site ? `${name}@${site}` : name,
            accounts: name ? sites.map((one) => `${name}@${one}`) : [],
            where: `at ${isAll ? 'all sites' : list(sites)}`,
            canSum: name ? sites.length > 0 : !site && readsAll(this.#visit.rights),
        };
    }

    #options() {
        const { site: chosen, sites } = this;
        const all = sites.length === this.#allSites.length ? 'All sites' : 'All permitted sites';
        return ['', ...sites].map((site) => el('option', { value: site, selected: site === chosen }, site || all));
    }

    /** Returns the selector for the site. */
    siteField() {
        const select = el('select', { name: 'site', 'aria-label': 'Site', input: () => { this.site = select.value; } }, this.#options());
        return el('label', {}, 'Site', select);
    }

    /**
     * Returns the form with the name of the sales accounts, whose field is shown only until it has a name that works. A
     * whole account, such as `shop@north`, also chooses its site.
     * @param {() => void} changed
     * @param {HTMLElement} [siteField]
     */
    form(changed, siteField) {
        const rename = () => {
            const text = form.shop.value.trim();
            localStorage.setItem(ACCOUNT, text);
            if (text.includes('@')) this.site = nameAndHome(text)[1];
            form.shop.value = salesName();
            if (siteField) put(form.site, this.#options());
            check();
        };
        const [label, suggestions] = accountField('Sales account', 'shop', { required: false, value: salesName(), change: rename });
        const problem = el('small', { role: 'alert', hidden: true }, 'No account has this name.');

        /** @param {boolean} isShown */
        const showField = (isShown) => {
            const isFixed = isCashier(this.#visit.rights) && salesName() === 'sales';
            const hadFocus = label.contains(document.activeElement);
            label.hidden = !isShown || isFixed;
            this.changeButton.hidden = isShown || isFixed;
            if (hadFocus && label.hidden) this.changeButton.focus({ preventScroll: true });
        };
        const check = async () => {
            const name = salesName();
            const works = await isKnown(name);
            if (name !== salesName()) return;
            showField(!works);
            problem.hidden = works || !name || label.hidden;
        };
        this.changeButton.addEventListener('click', () => {
            showField(true);
            form.shop.select();
            label.scrollIntoView({ block: 'nearest' });
        });
        showField(!salesName());
        check();

        const form = el('form', { class: 'whose', change: changed, submit: (/** @type {Event} */ event) => event.preventDefault() }, siteField, label, suggestions, problem);
        return form;
    }
}
