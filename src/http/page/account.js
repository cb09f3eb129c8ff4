// The page of an account: its balance and its settled entries.

import { ask, order } from './ask.js';
import { accountLink, digitsOf, el, isolated, list, moment, put, sleep, sum } from './dom.js';
import { has, holdsOf } from './holds.js';

/** How often the newest entries are read again. */
const LOOK_MS = 2000;

const PAGE = 25;

const STATES = { frozen: 'It is frozen: nothing is paid out of it.', closed: 'It is closed: nothing is paid out of it or into it.' };

export function account(root, { rest: name, rights }) {
    const form = el('form', { class: 'ask', role: 'search', submit: (event) => {
        event.preventDefault();
        location.hash = `#/accounts/${encodeURIComponent(new FormData(form).get('account').trim())}`;
    } },
    el('label', {}, 'Account', el('input', { name: 'account', value: name, required: true, autocomplete: 'off', autocapitalize: 'none' })),
    el('button', {}, 'Show'));
    const [balance, entries, older] = [el('div', { role: 'status' }), el('tbody'), el('button', { hidden: true }, 'Older entries')];
    root.append(el('h1', {}, name ? `Account ${name}` : 'Accounts'), form);
    if (!name) {
        const own = el('p');
        root.append(el('p', { class: 'hint' }, 'An account is NAME@NODE, such as alice@A. A is short for A@A, the account of node A itself.'), own);
        ask('/page/now.json').then(({ nodes }) => put(own, 'The nodes have accounts, too: ', Object.keys(nodes).flatMap((node) => [accountLink(node), ' '])), () => {});
        return undefined;
    }
    const heads = ['When', 'With', 'Out', 'In', 'Balance', 'What for'];
    const table = el('table', { hidden: true }, el('caption', {}, 'Settled entries, the newest first'),
        el('thead', {}, el('tr', {}, heads.map((head) => el('th', { scope: 'col' }, head)))), entries);
    const [holds, state, said] = [holdsOf(name, rights), el('p'), el('p', { role: 'status' })];
    root.append(balance, state, said, holds.element, el('div', { class: 'wide' }, table), older);

    const path = `/v1/accounts/${encodeURIComponent(name)}`;
    const mayFreeze = rights.freeze || (has(rights.freeze_accounts, name) && !has(rights.except, name));
    let known;
    /** Says what can be done with the account, and lets those change it who may. */
    const showState = ({ state: is = 'open' }) => {
        if (is === known) return;
        known = is;
        const [next, text] = is === 'open' ? ['frozen', 'Freeze this account'] : ['open', 'Open it again'];
        const set = () => order(said, `${path}/state?wait=local&within_ms=4000`, { state: next }, '').then(look).catch(() => {});
        put(state, is !== 'open' && el('strong', {}, `${STATES[is]} `), mayFreeze && el('button', { id: 'state', click: set }, text));
    };
    let [open, height, next, newest] = [true, null, null, 0];
    const page = (before) => ask(`${path}/statement?count=${PAGE}${before ? `&before=${before}` : ''}`);
    const turn = (told) => {
        next = told.next;
        older.hidden = next === null;
    };
    older.addEventListener('click', async () => {
        older.disabled = true;
        try {
            const told = await page(next);
            entries.append(...told.entries.map((entry) => row(entry, name)));
            turn(told);
        } catch (error) {
            put(balance, el('p', { role: 'alert' }, error.message));
        }
        older.disabled = false;
        older.focus();
    });
    const look = async () => {
        const told = await ask(`${path}?within_ms=4000`);
        put(balance, summary(told));
        showState(told);
        await holds.look().catch(() => {});
        if (told.height === height) return;
        const first = await page();
        height = first.height;
        const news = first.entries.filter((entry) => entry.number > newest);
        // Keep older entries that are shown, unless there is a gap between them and the new ones.
        if (news.length < first.entries.length) entries.prepend(...news.map((entry) => row(entry, name)));
        else {
            put(entries, first.entries.map((entry) => row(entry, name)));
            turn(first);
        }
        newest = first.entries[0]?.number ?? 0;
        table.hidden = false;
    };
    (async () => {
        while (open) {
            if (!document.hidden) {
                try {
                    await look();
                } catch (error) {
                    put(balance, el('p', { role: 'alert' }, error.message));
                    if (error.status && error.status !== 503) return;
                }
            }
            await sleep(LOOK_MS);
        }
    })();
    return () => { open = false; };
}

/** The total of an account, what of it is held and can be spent, and the money at each site. */
function summary({ account: name, total_text: total, held_text: held, can_spend_text: free, state, sites }) {
    const site = (one) => `${sum(one.amount_text, name)} at ${one.site}${'as_of' in one ? ` as of block ${one.as_of}` : ''}`;
    const silent = sites.filter((one) => 'as_of' in one).map((one) => one.site);
    return el('p', { class: 'balance' }, el('strong', {}, sum(total, name)), ' in all.',
        held !== '0' && ` ${sum(held, name)} of it is held.`,
        !state && ` ${sum(free, name)} can be spent now.`,
        (sites.length > 1 || silent.length > 0) && ` It has ${list(sites.map(site))}.`,
        silent.length > 0 && ` ${list(silent)} did not answer.`);
}

function row(entry, name) {
    const some = (text) => (text === '0' ? '' : digitsOf(text, name));
    const alone = entry.height === 0 ? '' : entry.credit_text === '0' ? 'opened' : 'new money';
    const said = [entry.other ? '' : alone, entry.at && `at ${entry.at}`, isolated(entry.reference), isolated(entry.note)]
        .filter(Boolean).flatMap((part) => [' · ', part]).slice(1);
    const when = entry.time_ms ? moment(entry.time_ms) : entry.height === 0 ? 'the beginning' : '';
    return el('tr', {},
        el('td', {}, entry.id ? el('a', { href: `#/payments/${entry.id}` }, when || entry.id) : when),
        el('td', {}, entry.other && accountLink(entry.other)),
        el('td', { class: 'sum' }, some(entry.debit_text)), el('td', { class: 'sum' }, some(entry.credit_text)),
        el('td', { class: 'sum' }, digitsOf(entry.balance_text, name)), el('td', {}, said));
}
