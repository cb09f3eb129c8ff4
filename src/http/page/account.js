// The page of an account: its balance and its settled entries.

import { isApproximate } from './answers.js';
import { ask, Failed, failure, newId } from './ask.js';
import { CounterView } from './counter/view.js';
import { dayOf, nowMs } from './days.js';
import { accountLink, count, digitsOf, el, lineUp, list, moment, put, released, sleep, sum, unbroken } from './dom.js';
import { taskForm } from './forms.js';
import { holdsOf } from './holds.js';
import { badge, downloadButton } from './list.js';
import { readBalance } from './lookup.js';
import { addressOf, paymentsCsv, purposeOf } from './payments.js';
import { resultArea } from './result.js';
import { isCashier, mayDebit, mayFreeze, maySchedule } from './rights.js';
import { endForm, refillForm, scheduleText } from './schedule.js';
import { till } from './till.js';
import { uuidIn } from './uuid.js';
import { notice, warn } from './warnings.js';

/** How often the newest entries are read again. */
const LOOK_MS = 2000;

const PAGE = 25;

/** How long money is held unless the reader chooses another day. */
const HOLD_MS = 7 * 24 * 3600 * 1000;

export function account(root, visit) {
    const { rest: name, rights } = visit;
    const [balance, unsettled, entries] = [el('div', { role: 'status' }), el('tbody'), el('tbody')];
    const older = el('button', { hidden: true }, 'Older entries');
    const heads = ['When', 'Other account', 'Out', 'In', 'Balance', 'Details'];
    const table = el('table', { class: 'statement', hidden: true }, el('caption', {}, 'Statement, last recorded first'),
        el('thead', {}, el('tr', {}, heads.map((head) => el('th', { scope: 'col' }, head)))), unsettled, entries);
    const [holds, state, said, warning] = [holdsOf(name, visit), el('div'), resultArea(), notice()];
    const { element: actions } = new CounterView(visit, {
        'Top up': till.mayPayFrom('cash'),
        'Pay out': mayDebit(rights, name),
        'Replace a lost card': mayDebit(rights, name) && mayFreeze(rights, name) && rights.open.length > 0,
        'Place a hold': mayDebit(rights, name),
        'Expiry': maySchedule(rights, name) && (() => endForm(name)),
        'Refill': maySchedule(rights, name) && rights.debit.length > 0 && (() => refillForm(name, visit)),
    }, { account: name, presets: { to: till.account('sales'), until: dayOf(nowMs() + HOLD_MS) } });
    const history = downloadButton({ ...paymentsCsv(async () => ({ account: name, unsettled: 'true' })), name }, () => ({}), 'Download history');
    const rest = el('div', { hidden: true }, warning, actions, state, said, holds.element, el('div', { class: 'wide' }, table), el('p', { class: 'pager' }, older, history));
    root.append(el('h1', {}, unbroken(`Account ${name}`)), balance, rest);
    const uuid = uuidIn(name);
    if (uuid) balance.before(el('p', {}, el('a', { href: `#/accounts/${uuid}` }, 'All accounts of this customer')));

    const path = `/v1/accounts/${encodeURIComponent(name)}`;
    let known;
    /** Shows the button that freezes or unfreezes the account, if the user may do that. */
    const showState = ({ state: is = 'open' }) => {
        if (is === known || !mayFreeze(rights, name)) return;
        known = is;
        const [next, text] = is === 'open' ? ['frozen', 'Freeze this account'] : ['open', is === 'frozen' ? 'Unfreeze' : 'Reopen'];
        const form = taskForm(text, [], async (_, step, task) => {
            if (next === 'frozen') await task.confirm(`Freeze ${name}? It cannot pay at any site until it is unfrozen.`, 'Freeze');
            // Only a request that waits for settlement learns which sites were not reached.
            const told = await step(`${path}/state?within_ms=8000`, { state: next, id: newId() });
            await look().catch(() => {});
            return `${name} is ${told.still_frozen ? 'unfrozen at this site' : next}.`;
        }, said);
        Object.assign(form.querySelector('button'), { id: 'state', className: '' });
        put(state, form);
    };
    /**
     * Returns the rows of some entries. A cashier sees a sale without the advance that has paid for it, and then no
     * running balance, which would include that advance.
     */
    const rowsOf = (all, site) => {
        const shown = all.filter((entry) => !(isCashier(rights) && isOwnDebt(entry)));
        if (shown.length < all.length) table.classList.add('no-balance');
        return shown.map((entry) => row(entry, name, site));
    };
    let statement;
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
            entries.append(...rowsOf(told.entries));
            turn(told);
            lineUp(table);
        } catch (error) {
            put(balance, el('p', { role: 'alert' }, error.message));
        }
        older.disabled = false;
        older.focus();
    });
    const look = async () => {
        const told = await readBalance(name, visit);
        // The balance and the warning are above the forms, so a change in their height moves each button.
        await released();
        put(balance, summary(told));
        showState(told);
        rest.hidden = false;
        const held = await holds.look().catch((error) => `The holds may be outdated. ${error.message}`);
        const isChanged = JSON.stringify(told) !== seen || Boolean(statement?.incomplete);
        if (isChanged) statement = await page();
        const omitted = (statement.unsettled_count ?? 0) - PAGE;
        await released();
        warn(warning, told, statement, held, omitted > 0 && `${count(omitted, 'older unsettled entry is', 'older unsettled entries are')} not shown.`);
        if (isChanged) showEntries(statement, told);
    };
    let shown;
    const showEntries = (first, told) => {
        // The statement may come from a shorter chain than the balance.
        if (first.height >= told.height) seen = JSON.stringify(told);
        if (JSON.stringify(first) === shown) return;
        shown = JSON.stringify(first);
        put(unsettled, rowsOf((first.unsettled ?? []).slice(0, PAGE), first.node));
        const news = first.entries.filter((entry) => entry.number > newest);
        // Keep older entries that are shown, unless there is a gap between them and the new ones.
        if (news.length < first.entries.length) entries.prepend(...rowsOf(news));
        else {
            put(entries, rowsOf(first.entries));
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
                    if (!(error instanceof Failed)) throw error;
                    await released();
                    put(balance, failure(error));
                    if (!error.isTemporary) return;
                }
            }
            await sleep(LOOK_MS);
        }
    })();
    return () => { open = false; };
}

/** The available funds of an account, followed by its total, holds and debts, and the money at each site. */
function summary(balance) {
    const { account: name, total_text: total, held_text: held, owed_text: owed = '0', available_text: available, state, sites, replaced_by: successor } = balance;
    const site = (one) => `${sum(one.amount_text, name)} at ${one.site}`;
    const isPartial = sites.some((one) => 'as_of' in one);
    return el('p', { class: 'balance' }, isApproximate(balance) && 'About ', el('strong', {}, sum(available, name)), ' available.',
        state && [' ', badge(state, 'bad')],
        successor && [' Its replacement is ', accountLink(successor), '.'],
        total !== available && ` It has ${sum(total, name)} in total.`,
        held !== '0' && ` ${sum(held, name)} of it is held.`,
        owed !== '0' && [' ', badge(`owes ${sum(owed, name)}`, 'waits'), ' for an advance, which is collected automatically.'],
        (sites.length > 1 || isPartial) && ` It has ${list(sites.map(site))}.`,
        scheduleText(name, balance));
}

/** Returns true for an advance that the account has got or repaid, and false for one that it has made as a float. */
const isOwnDebt = ({ debt, debit_text: debit }) => Boolean(debt) && (debt === 'advance') === (debit === '0');

function row(entry, name, site) {
    const some = (text) => (text === '0' ? '' : digitsOf(text, name));
    const alone = entry.height === 0 ? '' : entry.credit_text === '0' ? 'opened' : 'new money';
    const [from, to] = entry.debit_text === '0' ? [entry.other, name] : [name, entry.other];
    const said = entry.other ? purposeOf({ ...entry, from, to }) : purposeOf({ ...entry, note: entry.note ?? alone });
    const address = entry.unsettled && entry.other ? addressOf({ id: entry.id, from, at: site }) : `#/payments/${entry.id}`;
    const when = entry.time_ms ? moment(entry.time_ms) : entry.height === 0 ? 'the beginning' : '';
    return el('tr', {},
        el('td', {}, entry.id ? el('a', { href: address }, when || entry.id) : when),
        el('td', {}, entry.other && accountLink(entry.other)),
        el('td', { class: 'sum' }, some(entry.debit_text)), el('td', { class: 'sum' }, some(entry.credit_text)),
        el('td', { class: 'sum' }, entry.balance_text && digitsOf(entry.balance_text, name)),
        el('td', {}, said, (entry.debt ?? entry.due) && badge(entry.debt ?? entry.due), entry.unsettled && badge('unsettled', 'waits')));
}
