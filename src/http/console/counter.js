// @ts-check
// A cashier's first view, which has nothing but the counter. counter/machine.js explains how the counter works.

import { closingPanel } from './counter/closing.js';
import { shopNameSetting } from './counter/printer.js';
import { CounterView } from './counter/view.js';
import { el, put, released, sleep } from './dom.js';
import { coverCards, mayRead } from './rights.js';
import { offlineWarnings, readOwnSite } from './sites.js';
import { till } from './till.js';
import { notice, warn } from './warnings.js';

/** How often the counter checks whether its site is connected. */
const LOOK_MS = 2000;

/**
 * Returns the tabs, with false for each that the user has no permission for.
 * @type {(visit: Visit) => import('./counter/view.js').Tabs}
 */
function tabsFor(visit) {
    const { rights, site } = visit;
    const mayCharge = coverCards(rights.debit);
    const accounts = [till.account('sales') || `sales@${site}`, till.account('cash')];
    const mayReport = accounts.some((account) => account && mayRead(rights, account));

    return {
        'Take a payment': mayCharge,
        'Refund an order': till.mayPayFrom('sales'),
        'New card': rights.open.length > 0,
        'Top up': till.mayPayFrom('cash'),
        'Pay out': mayCharge,
        'Check a balance': coverCards([...rights.read, ...rights.debit]),
        'Close the day': mayReport && (({ opening }) => closingPanel(visit, opening)),
    };
}

/** @type {(root: HTMLElement, visit: Visit) => void} */
export function counter(root, visit) {
    const warning = notice();
    const view = new CounterView(visit, tabsFor(visit), { staysOpen: true, presets: { inCash: 'on' } });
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
        const warnings = await readOwnSite().then((nodes) => offlineWarnings(site, nodes), (error) => [error.message]);
        // The notice moves the buttons below it.
        await released();
        warn(warning, ...warnings);
    }
}
