// Selects the page to show. The part of the address after # names it, so that a reload or a link leads to the same
// place.

import { account } from './account.js';
import { accounts } from './accounts.js';
import { advances } from './advances.js';
import { ask, keepTrying, storageKey, token } from './ask.js';
import { counter } from './counter.js';
import { showRecoveredOrders } from './counter/recovery.js';
import { customer } from './customer.js';
import { consoleLinks } from './demo.js';
import { countIn, el, forgetPlaces, isCharacter, put, sleep } from './dom.js';
import { checkbox } from './forms.js';
import './menu.js';
import { payment } from './payment.js';
import { payments } from './payments.js';
import { report } from './report.js';
import { isCashier, mayRead, readsAny, worksAtCounter } from './rights.js';
import { openScannedCards, search } from './search.js';
import { shops } from './shops.js';
import { readOwnSite } from './sites.js';
import { configureTill, till } from './till.js';
import { today } from './today.js';
import { tour } from './tour.js';
import { isUuid } from './uuid.js';
import { watch } from './watch.js';

const PAGES = new Map(Object.entries({ counter, today, accounts, payments, shops, report, advances, watch, tour, search }));

/** The pages of one row of a list. */
const DETAILS = new Map(Object.entries({ accounts: account, payments: payment }));

/** How long a demo may take to show that it has a shop, before the console opens on Watch. */
const DEMO_PATIENCE_MS = 3000;

const [demo, { site }] = ['demo' in document.body.dataset, document.body.dataset];
const searchForm = document.getElementById('search');
const menu = document.getElementById('menu');
let close = () => {};

/** The names of all sites. */
let sites = [site];

async function show() {
    close();
    close = () => {};
    token.load();
    const [, wanted, rest, query] = /^#?\/?([^/?]*)\/?([^?]*)(.*)$/.exec(location.hash);
    const named = PAGES.has(wanted) && (wanted !== 'search' || rest) ? wanted : '';
    const root = el('div');
    put(document.getElementById('main'), root);
    put(document.getElementById('unresolved'));
    document.getElementById('trouble').hidden = true;
    if (demo) put(document.getElementById('who'), consoleLinks(site, named));

    // The tour needs no rights, and its own bank counts in whole numbers.
    if (named === 'tour') countIn(null);
    const user = named === 'tour' ? {} : await keepTrying(root, () => signedIn(root, named));
    if (!root.isConnected || !user) return;

    const { rights } = user;
    if (rights) showRecoveredOrders(document.getElementById('unresolved'), { rights, site });

    const name = named || (rights ? firstPage(rights) : 'watch');
    for (const link of document.querySelectorAll('nav a')) link.ariaCurrent = link.hash === `#/${name}` ? 'page' : null;
    const page = (name === 'accounts' && isUuid(rest) && customer) || (rest && DETAILS.get(name)) || PAGES.get(name);
    document.title = `${document.querySelector('nav [aria-current]')?.textContent ?? 'Search'} · PAXOS-Banking`;

    const visit = { rights, demo, site, sites, rest: decoded(rest), query: new URLSearchParams(query) };
    if (rest && rights && worksAtCounter(visit)) {
        root.before(el('a', { class: 'button back', href: '#/counter' }, 'Back to the counter'));
    }
    close = page(root, visit, () => rightsOfOpenView(root)) ?? close;
}

/** Asks again for the permissions that were missing when a view opened. Returns nothing while no node can report them. */
async function rightsOfOpenView(root) {
    const rights = await ask('/v1/rights').catch(() => undefined);
    if (!rights || !root.isConnected) return undefined;

    applyRights(rights);
    showRecoveredOrders(document.getElementById('unresolved'), { rights, site });
    return rights;
}

/** Returns the view for an address that names none. A demo without a shop has nothing to show on Today. */
function firstPage(rights) {
    if (demo && !till.account('sales')) return 'watch';
    return [isCashier(rights) && 'counter', 'today', 'shops'].find((view) => view && mayUse(rights, view));
}

/** Returns false for a view that would have nothing to show or to do with these permissions. */
function mayUse(rights, view) {
    if (view === 'counter') return rights.debit.length > 0;
    if (view === 'advances' && isCashier(rights)) return mayRead(rights, `float@${site}`);
    if (view === 'accounts' && (rights.open.length > 0 || rights.members)) return true;
    return ['shops', 'watch', 'tour'].includes(view) || readsAny(rights);
}

/** What somebody typed behind # need not be the address of anything. */
function decoded(text) {
    try {
        return decodeURIComponent(text);
    } catch {
        return text;
    }
}

let isOriginChecked = false;

/** True if "Remember this device" was ticked for a token that the node has not accepted yet. */
let wantsRemembering = false;

/** Fails if a proxy changes the headers so that the node would allow reads, but no payment. The error names the setting. */
async function checkOrigin() {
    if (isOriginChecked) return;
    await ask('/page/origin', {}).catch((error) => {
        for (const control of [searchForm, ...document.querySelectorAll('nav')]) control.hidden = true;
        throw error;
    });
    isOriginChecked = true;
}

/**
 * Returns the user, or null if a token is needed first. The user's `rights` have the units, without which no amount can be
 * read or typed. Only Watch opens without them, because it shows why no node is ready, and restarts those of a demo.
 */
async function signedIn(root, named) {
    await checkOrigin();

    let rights;
    try {
        rights = await ask('/v1/rights');
    } catch (error) {
        if (error.status === 503 && (named === 'watch' || (demo && !named))) {
            put(root);
            return {};
        }
        if (error.status !== 401) throw error;

        put(root, signIn(token.get() && error.message));
        applyRights(null);
        return null;
    }
    applyRights(rights);

    const learn = async () => {
        // Only the views with sales figures need the names.
        if (!named || ['today', 'shops', 'report'].includes(named)) sites = Object.keys(await readOwnSite());
        await configureTill(rights, site);
    };
    // The nodes of a demo may just have been killed, and Watch needs none of this.
    if (demo && !named) await Promise.race([learn().catch(() => {}), sleep(DEMO_PATIENCE_MS)]);
    else if (named !== 'watch') await learn();
    put(root);
    return { rights };
}

/** Fits the header and the units to the permissions of the user, which are null until she has signed in. */
function applyRights(rights) {
    if (!demo) put(document.getElementById('who'), rights?.client && [`${rights.client} `, el('button', { click: signOut }, 'Sign out')]);
    for (const control of [searchForm, ...document.querySelectorAll('nav')]) control.hidden = !rights;
    document.body.toggleAttribute('data-cashier', Boolean(rights && isCashier(rights)));
    if (!rights) return;

    // Any other token can do too much to be left on a device.
    if (wantsRemembering && rights.till) token.remember();
    wantsRemembering = false;

    for (const link of document.querySelectorAll('nav a')) link.hidden = !mayUse(rights, link.hash.slice(2));
    searchForm.hidden = !readsAny(rights);
    countIn(rights);
}

const signOuts = new BroadcastChannel(storageKey('sign-out'));
signOuts.addEventListener('message', endSession);

function signOut() {
    signOuts.postMessage(null);
    endSession();
}

function endSession() {
    token.forget();
    forgetPlaces();
    for (const key of Object.keys(sessionStorage)) if (key.startsWith(storageKey(''))) sessionStorage.removeItem(key);
    show();
}

function signIn(wrong) {
    const form = el('form', { class: 'ask', submit: (event) => {
        event.preventDefault();
        const said = new FormData(form).get('token').trim();
        // A header can only contain these characters.
        token.set(/^[!-~]+$/.test(said) ? said : 'none');
        wantsRemembering = form.elements.remember.checked;
        show();
    } },
    el('label', {}, 'Your token', el('input', { name: 'token', type: 'password', autocomplete: 'current-password', required: true, placeholder: 'pxb_…' })),
    checkbox('Remember this device', 'remember'), el('button', {}, 'Sign in'));
    return el('section', {}, el('h1', {}, 'Sign in'), form, wrong && el('p', { role: 'alert' }, wrong),
        el('p', { class: 'hint' }, 'Ask your operator for a token. The browser keeps it until you close this tab.'),
        el('p', { class: 'hint' }, 'Only a till can be remembered, for 30 days. ',
            'Whoever holds the device can then charge every card, so give it a screen lock.'));
}

// The Enter at the end of a scan must not press a button or submit a checkbox, even in a view without a counter.
addEventListener('keydown', (event) => {
    if (isCharacter(event) && document.activeElement.matches('button, [type=checkbox]')) document.activeElement.blur();
});

openScannedCards(searchForm);

addEventListener('click', ({ target }) => {
    menu.ariaExpanded = String(target === menu && menu.ariaExpanded === 'false');
});

searchForm.addEventListener('submit', (event) => {
    event.preventDefault();
    const text = searchForm.elements.text.value.trim();
    const address = `#/search/${encodeURIComponent(text)}`;
    searchForm.reset();
    if (location.hash === address) show();
    else if (text) location.hash = address;
});

addEventListener('hashchange', async () => {
    await show();
    // Users of a keyboard or a screen reader continue at the heading, and at the counter in its first field.
    const title = document.querySelector('main h1');
    scrollTo(0, 0);
    if (document.activeElement.matches('.counter input, #search input:not(:placeholder-shown)')) return;
    if (title) title.tabIndex = -1;
    title?.focus({ preventScroll: true });
});
show();
