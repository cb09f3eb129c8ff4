// The page of an account: its balance and its settled entries.

import { ask, order } from './ask.js';
import { payOutForm, replaceForm, topUpForm } from './counter.js';
import { accountLink, digitsOf, el, isolated, lineUp, list, moment, put, sleep, sum } from './dom.js';
import { drawer } from './forms.js';
import { holdsOf } from './holds.js';
import { badge } from './list.js';
import { addressOf } from './payments.js';
import { mayDebit, mayFreeze, maySchedule } from './rights.js';
import { endForm, refillForm, scheduleText } from './schedule.js';
import { uuidIn } from './uuid.js';

/** How often the newest entries are read again. */
const LOOK_MS = 2000;

const PAGE = 25;

const STATES = { frozen: 'It is frozen: nothing is paid out of it.', closed: 'It is closed: nothing is paid out of it or into it.' };

export function account(root, visit) {
    const { rest: name, rights } = visit;
    const [balance, unsettled, entries] = [el('div', { role: 'status' }), el('tbody'), el('tbody')];
    const older = el('button', { hidden: true }, 'Older entries');
    const heads = ['When', 'With', 'Out', 'In', 'Balance', 'What for'];
    const table = el('table', { class: 'statement', hidden: true }, el('caption', {}, 'Entries, the newest first'),
        el('thead', {}, el('tr', {}, heads.map((head) => el('th', { scope: 'col' }, head)))), unsettled, entries);
    const [holds, state, said, warning] = [holdsOf(name, rights), el('p'), el('p', { role: 'status' }), el('p', { class: 'notice', hidden: true })];
    const actions = drawer({
        'Top up': rights.debit.length > 0 && (() => topUpForm(name, visit)),
        'Pay out': mayDebit(rights, name) && (() => payOutForm(name, visit)),
        'Replace a lost card': mayDebit(rights, name) && mayFreeze(rights, name) && rights.open.length > 0 && (() => replaceForm(name, visit)),
        'Hold money for somebody': holds.form && (() => holds.form),
        'Expiry': maySchedule(rights, name) && (() => endForm(name)),
        'Refill': maySchedule(rights, name) && rights.debit.length > 0 && (() => refillForm(name, visit)),
    });
    const rest = el('div', { hidden: true }, state, said, actions, holds.element, warning, el('div', { class: 'wide' }, table), older);
    root.append(el('h1', {}, `Account ${name}`), balance, rest);
    const uuid = uuidIn(name);
    if (uuid) balance.before(el('p', {}, el('a', { href: `#/accounts/${uuid}` }, 'All accounts of this customer')));

    const path = `/v1/accounts/${encodeURIComponent(name)}`;
    let known;
    /** Says what can be done with the account, and lets those change it who may. */
    const showState = ({ state: is = 'open' }) => {
        if (is === known) return;
        known = is;
        const [next, text] = is === 'open' ? ['frozen', 'Freeze this account'] : ['open', 'Open it again'];
        const set = () => order(said, `${path}/state?wait=local&within_ms=4000`, { state: next }, '').then(look).catch(() => {});
        put(state, is !== 'open' && el('strong', {}, `${STATES[is]} `), mayFreeze(rights, name) && el('button', { id: 'state', click: set }, text));
    };
    let [open, seen, next, newest] = [true, null, null, 0];
    const page = (before) => ask(`${path}/statement?count=${PAGE}${before ? `&before=${before}` : '&unsettled=true'}`);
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
            lineUp(table);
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
        rest.hidden = false;
        await holds.look().catch(() => {});
        if (JSON.stringify(told) === seen) return;
        const first = await page();
        // The statement may come from a shorter chain than the balance.
        if (first.height >= told.height) seen = JSON.stringify(told);
        put(unsettled, (first.unsettled ?? []).slice(0, PAGE).map((entry) => row(entry, name, first.node)));
        Object.assign(warning, { textContent: first.incomplete?.message ?? '', hidden: !first.incomplete });
        const news = first.entries.filter((entry) => entry.number > newest);
        // Keep older entries that are shown, unless there is a gap between them and the new ones.
        if (news.length < first.entries.length) entries.prepend(...news.map((entry) => row(entry, name)));
        else {
            put(entries, first.entries.map((entry) => row(entry, name)));
            turn(first);
        }
        newest = first.entries[0]?.number ?? 0;
        lineUp(table).hidden = false;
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

/** The total of an account, what of it is held, owed and free to spend, and the money at each site. */
function summary({ account: name, total_text: total, held_text: held, owed_text: owed = '0', can_spend_text: free, state, sites, ...schedule }) {
    const site = (one) => `${sum(one.amount_text, name)} at ${one.site}${'as_of' in one ? ` as of block ${one.as_of}` : ''}`;
    const silent = sites.filter((one) => 'as_of' in one).map((one) => one.site);
    return el('p', { class: 'balance' }, el('strong', {}, sum(total, name)), ' in all.',
        held !== '0' && ` ${sum(held, name)} of it is held.`,
        owed !== '0' && [' ', badge(`owes ${sum(owed, name)}`, 'waits'), ' for an advance, which is collected automatically.'],
        // While a site is silent, the amount that can be spent says nothing about what the customer has.
        !state && !silent.length && ` ${sum(free, name)} can be spent now.`,
        (sites.length > 1 || silent.length > 0) && ` It has ${list(sites.map(site))}.`,
        silent.length > 0 && ` ${list(silent)} did not answer.`,
        scheduleText(name, schedule));
}

function row(entry, name, site) {
    const some = (text) => (text === '0' ? '' : digitsOf(text, name));
    const alone = entry.height === 0 ? '' : entry.credit_text === '0' ? 'opened' : 'new money';
    const said = [entry.other ? '' : alone, entry.at && `at ${entry.at}`, isolated(entry.reference), isolated(entry.note)]
        .filter(Boolean).flatMap((part) => [' · ', part]).slice(1);
    const address = entry.unsettled && entry.other ? addressOf({ id: entry.id, from: entry.debit_text === '0' ? entry.other : name, at: site }) : `#/payments/${entry.id}`;
    const when = entry.time_ms ? moment(entry.time_ms) : entry.height === 0 ? 'the beginning' : '';
    return el('tr', {},
        el('td', {}, entry.id ? el('a', { href: address }, when || entry.id) : when),
        el('td', {}, entry.other && accountLink(entry.other)),
        el('td', { class: 'sum' }, some(entry.debit_text)), el('td', { class: 'sum' }, some(entry.credit_text)),
        el('td', { class: 'sum' }, entry.balance_text && digitsOf(entry.balance_text, name)),
        el('td', {}, said, (entry.debt ?? entry.due) && badge(entry.debt ?? entry.due), entry.unsettled && badge('unsettled', 'waits')));
}
