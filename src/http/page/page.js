// Selects the page to show. The part of the address after # names it, so that a reload or a link leads to the same
// place.

import { account } from './account.js';
import { accounts } from './accounts.js';
import { advances } from './advances.js';
import { ask, learnClock, token } from './ask.js';
import { customer } from './customer.js';
import { countIn, el, put } from './dom.js';
import { payment } from './payment.js';
import { payments } from './payments.js';
import { report } from './report.js';
import { shops } from './shops.js';
import { today } from './today.js';
import { tour } from './tour.js';
import { isUuid } from './uuid.js';
import { watch } from './watch.js';

const PAGES = new Map(Object.entries({ today, accounts, payments, shops, report, advances, watch, tour }));

/** The pages of one row of a list. */
const DETAILS = new Map(Object.entries({ accounts: account, payments: payment }));

const [demo, { site }] = ['demo' in document.body.dataset, document.body.dataset];
let close = () => {};

async function show() {
    close();
    close = () => {};
    const [, wanted, rest, query] = /^#?\/?([^/?]*)\/?([^?]*)(.*)$/.exec(location.hash);
    const name = PAGES.has(wanted) ? wanted : demo ? 'watch' : 'today';
    for (const link of document.querySelectorAll('nav a')) {
        const isThis = link.getAttribute('href').replace(/^#\/?/, '') === name;
        if (isThis) link.setAttribute('aria-current', 'page');
        else link.removeAttribute('aria-current');
    }
    const root = el('div');
    put(document.getElementById('main'), root);
    document.getElementById('trouble').hidden = true;
    const page = (name === 'accounts' && isUuid(rest) && customer) || (rest && DETAILS.get(name)) || PAGES.get(name);
    // The tour needs no rights, and its own bank counts in whole numbers.
    if (page === tour) countIn(null);
    const rights = page === tour ? null : await signedIn(root);
    if (!root.isConnected || (page !== tour && !rights)) return;
    document.title = `${document.querySelector('nav [aria-current]')?.textContent ?? 'Bank'} · PAXOS-Banking`;
    close = page(root, { rights, demo, site, rest: decoded(rest), query: new URLSearchParams(query) }) ?? close;
}

/** What somebody typed behind # need not be the address of anything. */
function decoded(text) {
    try {
        return decodeURIComponent(text);
    } catch {
        return text;
    }
}

/** What the reader may do; nothing where a token is needed first. */
async function signedIn(root) {
    const who = document.getElementById('who');
    try {
        const rights = await ask('/v1/rights');
        countIn(rights);
        ask('/page/now.json').then(({ nodes }) => learnClock(nodes), () => {});
        put(who, rights.client && [`${rights.client} `, el('button', { click: () => { sessionStorage.clear(); show(); } }, 'Sign out')]);
        return rights;
    } catch (error) {
        put(who);
        if (error.status === 401) put(root, signIn(token.get() && error.message));
        else put(root, el('p', { role: 'alert' }, error.message, ' ', el('button', { click: show }, 'Try again')));
        return null;
    }
}

function signIn(wrong) {
    const form = el('form', { class: 'ask', submit: (event) => {
        event.preventDefault();
        const said = new FormData(form).get('token').trim();
        // A header can only contain these characters.
        token.set(/^[!-~]+$/.test(said) ? said : 'none');
        show();
    } },
    el('label', {}, 'Your token for this bank', el('input', { name: 'token', type: 'password', autocomplete: 'current-password', required: true, placeholder: 'pxb_…' })),
    el('button', {}, 'Sign in'));
    return el('section', {}, el('h1', {}, 'Sign in'), form, wrong && el('p', { role: 'alert' }, wrong),
        el('p', { class: 'hint' }, 'An operator of the bank gives you one. It stays in this tab until you close it.'));
}

addEventListener('hashchange', async () => {
    await show();
    // Users of a keyboard or a screen reader continue at the heading.
    const title = document.querySelector('main h1');
    scrollTo(0, 0);
    if (title) title.tabIndex = -1;
    title?.focus({ preventScroll: true });
});
show();
