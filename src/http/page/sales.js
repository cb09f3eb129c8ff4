// @ts-check
// Chooses whose sales the figures count: the accounts with one name, at all sites or at one. The counter ignores this.

import { storageKey } from './ask.js';
import { el, list, put } from './dom.js';
import { accountField } from './forms.js';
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

export class SalesChoice {
    #visit;

    /** @param {Visit} visit */
    constructor(visit) {
        this.#visit = visit;
    }

    get #name() {
        return nameAndHome(localStorage.getItem(ACCOUNT) || till.account('sales') || till.usualSalesAccounts()[0] || '')[0];
    }

    /** Includes sites that have left the cluster, whose sales still count. */
    get #allSites() {
        return [...new Set([...this.#visit.sites, ...till.usualSalesAccounts().map((account) => nameAndHome(account)[1])])].sort(byNumber);
    }

    /** The sites whose sales the user may read. */
    get sites() {
        const name = this.#name;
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
        const name = this.#name;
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
     * Returns the form with the name of the sales accounts. A whole account, such as `shop@north`, also chooses its site.
     * @param {() => void} changed
     * @param {HTMLElement} [siteField]
     */
    form(changed, siteField) {
        const rename = () => {
            const text = form.shop.value.trim();
            localStorage.setItem(ACCOUNT, text);
            if (text.includes('@')) this.site = nameAndHome(text)[1];
            form.shop.value = this.#name;
            if (siteField) put(form.site, this.#options());
        };
        const name = accountField('Sales account', 'shop', { required: false, value: this.#name, change: rename });
        name[0].hidden = isCashier(this.#visit.rights) && this.#name === 'sales';

        const form = el('form', { class: 'whose', change: changed, submit: (/** @type {Event} */ event) => event.preventDefault() }, siteField, name);
        return form;
    }
}
