// @ts-check
// A cashier's first view, which has nothing but the counter. counter/machine.js explains how the counter works.

import { closingPanel } from './counter/closing.js';
import { shopNameSetting } from './counter/printer.js';
import { CounterView } from './counter/view.js';
import { el, put, sleep } from './dom.js';
import { offlineWarnings, readOwnSite } from './sites.js';
import { till } from './till.js';
import { notice, warn } from './warnings.js';

/** How often the counter checks whether its site is connected. */
const LOOK_MS = 2000;

/**
 * Returns the counter with all tabs that the user may use.
 * @param {Visit} visit
 */
export function shopCounter(visit, staysOpen = false) {
    const mayCharge = visit.rights.debit.length > 0;
    return new CounterView(visit, {
        'Take a payment': mayCharge,
        'Refund an order': till.mayPayFrom('sales'),
        'New card': visit.rights.open.length > 0,
        'Top up': till.mayPayFrom('cash'),
        'Pay out': mayCharge,
        'Check a balance': mayCharge,
        'Close the day': mayCharge && (() => closingPanel(visit)),
    }, { staysOpen, presets: { inCash: 'on' } });
}

/** @type {(root: HTMLElement, visit: Visit) => void} */
export function counter(root, visit) {
    const warning = notice();
    const view = shopCounter(visit, true);
    const [first = ''] = view.driver.state.setup.tabs;

    root.classList.add('counter');
    put(root, el('h1', {}, 'Counter ', el('small', {}, `site ${visit.site}`)), warning, view.element,
        first ? shopNameSetting() : el('p', { class: 'empty' }, 'Your token does not allow payments.'));
    view.open(first);
    watchSite(warning, visit.site);
}

/**
 * Keeps a notice up to date that tells the cashier about an outage before a sale runs into it.
 * @type {(warning: HTMLElement, site: string) => Promise<void>}
 */
async function watchSite(warning, site) {
    for (; warning.isConnected; await sleep(LOOK_MS)) {
        if (document.hidden) continue;
        warn(warning, ...await readOwnSite().then((nodes) => offlineWarnings(site, nodes), (error) => [error.message]));
    }
}
