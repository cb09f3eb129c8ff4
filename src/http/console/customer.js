// @ts-check
// The page of a customer: all accounts whose names contain one UUID, their totals, and their payments.

import { accountTable, availableOf } from './accounts.js';
import { Failed, keepTrying, newId } from './ask.js';
import { count, el, list, placeInHistory, put, sum, unitName } from './dom.js';
import { taskForm } from './forms.js';
import { pagedList, tile } from './list.js';
import { unfreezeWarning, withUnsettled } from './lookup.js';
import { paymentsCsv, readPayments } from './payments.js';
import { resultArea } from './result.js';
import { mayFreeze } from './rights.js';
import { paymentTable } from './rows.js';
import { accountsOfCustomer } from './uuid.js';

/**
 * Returns a tile for each unit.
 * @param {ListedAccount[]} accounts
 */
const totals = (accounts) => [...new Set(accounts.map(({ account }) => unitName(account)))].map((unit) => {
    const some = accounts.filter(({ account }) => unitName(account) === unit);
    /** @param {'held_text' | 'owed_text'} name */
    const all = (name) => some.reduce((total, one) => total + BigInt(one[name]), 0n);
    const [{ account }] = some;
    const details = [count(some.length, 'account'), all('held_text') && `${sum(all('held_text'), account)} held`, all('owed_text') && `owes ${sum(all('owed_text'), account)}`];
    return tile('Available', sum(some.reduce((total, one) => total + availableOf(one), 0n), account), details.filter(Boolean).join(', '));
});

/**
 * Changes the state of all accounts at once, so that a slow home leaves no other account paying. Throws unless all have
 * changed. Returns a sentence.
 * @type {(accounts: ListedAccount[], state: string, visit: Visit, task: import('./task.js').Task) => Promise<string>}
 */
async function setAll(accounts, state, visit, task) {
    // Unfreezing asks too, because one of the accounts may be a card that was lost.
    const verb = state === 'open' ? 'Unfreeze' : 'Freeze';
    const names = accounts.map(({ account }) => account);
    const warning = state === 'open' ? await unfreezeWarning(names, visit) : '';
    await task.confirm(`${warning} ${verb} ${list(names)}?`.trim(), verb);
    const results = await Promise.allSettled(accounts.map(async (one) => {
        // A state may be set twice. An id from an earlier try would be answered without changing the account again.
        await task.step(`/v1/accounts/${encodeURIComponent(one.account)}/state?within_ms=8000`, { state, id: newId() });
        one.state = state;
    }));
    const failures = results.flatMap((result, number) => (result.status === 'rejected' ? `${accounts[number].account}: ${result.reason.message}` : []));
    const done = `${count(accounts.length - failures.length, 'account is', 'accounts are')} ${state}.`;
    const isOpen = results.some((result) => result.status === 'rejected' && result.reason.code === 'unknown');
    if (isOpen) throw new Failed(504, `${done} Not confirmed: ${failures.join(' ')}`, 'unknown');
    if (failures.length) throw new Failed(409, `${done} Not changed: ${failures.join(' ')}`);
    return done;
}

/** @type {(accounts: ListedAccount[], visit: Visit, refresh: () => void) => unknown[]} */
function overview(accounts, visit, refresh) {
    const { rights, query } = visit;
    const [rows, said] = [el('div'), resultArea()];
    const tiles = el('div', { class: 'tiles' });
    const changes = [['Freeze all accounts', 'open', 'frozen'], ['Unfreeze all', 'frozen', 'open']].map(([text, from, to]) => ({
        from,
        form: taskForm(text, [], (_values, _step, task) => setAll(accounts.filter(({ state }) => state === from), to, visit, task).finally(draw), said),
    }));
    const draw = () => {
        put(tiles, totals(accounts));
        put(rows, accountTable(accounts));
        // Each button keeps its place, so that a second click cannot undo the first.
        for (const { from, form } of changes) form.querySelector('button').disabled = !accounts.some(({ state }) => state === from);
    };
    draw();
    const parameters = { accounts: accounts.map(({ account }) => account).join(), unsettled: 'true' };
    const { age, element } = pagedList({
        query,
        refresh: () => {
            placeInHistory().page = 0;
            refresh();
        },
        filters: [],
        read: (_, position) => readPayments(parameters, position),
        show: (payments) => paymentTable(payments, rights),
        empty: () => 'No payments yet.',
        csv: { ...paymentsCsv(async () => parameters), name: `payments-${visit.rest}` },
    });
    // The totals are as old as the payments and lack the same sites, so the remarks of that list go to the top.
    return [age, element.querySelector('.notice'), tiles,
        accounts.some(({ account }) => mayFreeze(rights, account)) && el('div', { class: 'actions' }, changes.map(({ form }) => form)),
        said, rows, el('h2', {}, 'Payments'), element];
}

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function customer(root, visit) {
    const found = el('div', { class: 'customer' }, el('p', {}, 'Searching…'));
    root.append(el('h1', {}, 'Customer ', el('small', {}, visit.rest)), found);
    const load = () => {
        keepTrying(found, async () => {
            const accounts = await withUnsettled(await accountsOfCustomer(visit.rest), visit);
            put(found, overview(accounts, visit, load));
        });
    };
    load();
}
