// @ts-check
// The page of an account: its balance and state, the actions on it, and its statement.

import { debtText, uncollectedDebt } from './advances.js';
import { hasGaps, isApproximate } from './answers.js';
import { ask, Failed, failure, newId } from './ask.js';
import { isCard } from './counter/cards.js';
import { CounterView } from './counter/view.js';
import { dayOf, LOCAL_ZONE, nowMs } from './days.js';
import { accountLink, count, el, lineUp, list, placeInHistory, put, released, sleep, sum, unbroken } from './dom.js';
import { expiryDate, packDate } from './expiry.js';
import { taskForm } from './forms.js';
import { holdsOf } from './holds.js';
import { badge, downloadButton, table } from './list.js';
import { readBalance, unfreezeWarning } from './lookup.js';
import { menu } from './menu.js';
import { resultArea } from './result.js';
import { isCashier, mayDebit, mayFreeze, maySchedule, nameAndHome, worksAtCounter } from './rights.js';
import { cardNumber } from './rows.js';
import { endForm, refillForm, refillObstacle, refillText } from './schedule.js';
import { isOwnDebt, statementTable } from './statement.js';
import { till } from './till.js';
import { uuidIn } from './uuid.js';
import { notice, warn } from './warnings.js';

/**
 * @typedef {object} StatementPage
 * @property {number} height
 * @property {string} settled_text
 * @property {(StatementEntry & { number: number })[]} entries
 * @property {StatementEntry[]} [unsettled]
 * @property {number} [unsettled_count]
 * @property {number | null} next
 */

/** How often the newest entries are read again. */
const LOOK_MS = 2000;

const PAGE = 25;

/** How long money is held unless the reader chooses another day. */
const HOLD_MS = 7 * 24 * 3600 * 1000;

/** The actions that have a button of their own. The others are in the menu. */
const COMMON = ['Top up', 'Pay out'];

/** @param {string} account */
function heading(account) {
    const number = cardNumber(account);
    const name = unbroken(`Account ${account}`);
    const printed = /^\d{8,}$/.test(number) ? number.replace(/\d{4}(?=\d)/g, '$& ') : number;
    return number ? el('h1', {}, `Card ${printed} `, el('small', {}, name)) : el('h1', {}, name);
}

/**
 * Returns the row of actions with their forms, and a function that removes those which a pack account does not have.
 * @param {string} name
 * @param {Visit} visit
 * @param {HTMLElement} freeze
 */
function actionsOf(name, visit, freeze) {
    const { rights } = visit;
    const tabs = {
        'Top up': !worksAtCounter(visit) && till.mayPayFrom('cash'),
        'Pay out': !worksAtCounter(visit) && mayDebit(rights, name),
        'Replace a lost card': isCard(name, till.prefixes(), till.floats()) && mayDebit(rights, name) && mayFreeze(rights, name) && rights.open.length > 0,
        'Place a hold': mayDebit(rights, name),
        'Expiry': maySchedule(rights, name) && (() => endForm(name)),
        'Refill': maySchedule(rights, name) && rights.debit.length > 0 && (() => refillForm(name, visit)),
    };
    const { element, driver } = new CounterView(visit, tabs, { account: name, presets: { to: till.account('sales'), until: dayOf(nowMs() + HOLD_MS) } });

    const row = element.querySelector('.actions');
    const buttons = new Map(driver.state.setup.tabs.map((title, number) => [title, row.children[number]]));
    const more = menu('More', [...buttons].filter(([title]) => !COMMON.includes(title)).map(([, button]) => button));
    row.append(freeze, more);
    element.hidden = false;

    const removeSchedules = () => ['Expiry', 'Refill'].forEach((title) => buttons.get(title)?.remove());
    return { element, removeSchedules };
}

/**
 * Returns the button that freezes or unfreezes an account.
 * @type {(name: string, state: string, visit: Visit, said: HTMLElement, changed: () => Promise<void>) => HTMLElement}
 */
function stateForm(name, state, visit, said, changed) {
    const [next, text] = state === 'open' ? ['frozen', 'Freeze'] : ['open', state === 'frozen' ? 'Unfreeze' : 'Reopen'];
    const form = taskForm(text, [], async (_, step, task) => {
        if (next === 'frozen') await task.confirm(`Freeze ${name}? It cannot pay at any site until it is unfrozen.`, 'Freeze it');
        const warning = next === 'open' && await unfreezeWarning([name], visit);
        if (warning) await task.confirm(`${warning} Unfreeze it anyway?`, 'Undo the replacement');

        // Only a request that waits for settlement learns which sites were not reached.
        const told = await step(`/v1/accounts/${encodeURIComponent(name)}/state?within_ms=8000`, { state: next, id: newId() });
        await changed().catch(() => {});
        return `${name} is ${told.still_frozen ? 'unfrozen at this site' : next}.`;
    }, said);
    Object.assign(form.querySelector('button'), { id: 'state', className: '' });
    return form;
}

/**
 * Returns the reason why a statement adds up to `excess` more than the balance, or '' if it does not.
 * @type {(excess: bigint, page: StatementPage, account: string) => string}
 */
function differenceText(excess, { unsettled = [] }, account) {
    if (!excess) return '';
    const isOnItsWay = excess > 0n && unsettled.some(({ credit_text: credit }) => credit !== '0');
    return isOnItsWay ? `The balance does not include ${sum(excess, account)} that arrives when its payment is settled.`
        : `The statement differs from the balance by ${sum(excess < 0n ? -excess : excess, account)}, because it lacks recent entries of another site.`;
}

/**
 * Returns an account's statement, and `look`, which reads its newest entries if the balance has changed.
 * @type {(name: string, visit: Visit) => { element: HTMLElement, look: (balance: Balance) => Promise<(Answer | string | false)[]> }}
 */
function statementOf(name, visit) {
    const { element: statement, rowsOf } = statementTable(name, visit);
    const unsettled = /** @type {HTMLElement} */ (statement.querySelector('tbody'));
    const settled = statement.appendChild(el('tbody'));
    const older = el('button', { hidden: true }, 'Older entries');
    const problem = el('span', { role: 'alert' });
    const csv = { list: `accounts/${encodeURIComponent(name)}/statement`, name, parameters: async () => ({ unsettled: 'true', zone: LOCAL_ZONE }) };
    const history = downloadButton(csv, () => ({}), 'Download history');
    const element = el('section', { hidden: true }, el('h2', {}, 'Statement ', el('small', {}, 'last recorded first')),
        statement, el('p', { class: 'pager' }, older, problem, history));

    /**
     * A cashier sees a sale without the advance that has paid for it, and then no running balance, which would include
     * that advance.
     * @param {StatementEntry[]} all
     */
    const draw = (all) => {
        const shown = all.filter((entry) => !(isCashier(visit.rights) && isOwnDebt(entry)));
        if (shown.length < all.length) statement.classList.add('no-balance');
        return rowsOf(shown);
    };

    /** @type {(before?: number | null) => Promise<StatementPage & Answer>} */
    const read = (before) => ask(`/v1/accounts/${encodeURIComponent(name)}/statement?count=${PAGE}${before ? `&before=${before}` : '&unsettled=true'}`);

    /** @type {number | null} */
    let next = null;
    const turn = (/** @type {StatementPage} */ page) => {
        next = page.next;
        older.hidden = next === null;
    };
    const place = placeInHistory();
    let olderPages = 0;
    const readOlder = async () => {
        older.disabled = true;
        put(problem);
        try {
            const page = await read(next);
            settled.append(...draw(page.entries));
            turn(page);
            lineUp(statement);
            olderPages += 1;
        } catch (error) {
            if (!(error instanceof Failed)) throw error;
            put(problem, error.message);
        }
        older.disabled = false;
    };
    older.addEventListener('click', async () => {
        await readOlder();
        place.olderPages = olderPages;
        older.focus();
    });

    let newest = 0;
    /** @type {(page: StatementPage, hasTotal: boolean) => void} Without `hasTotal`, the unsettled rows get no balance. */
    const show = (page, hasTotal) => {
        const rows = (page.unsettled ?? []).slice(0, PAGE);
        put(unsettled, draw(hasTotal ? rows : rows.map((entry) => ({ ...entry, balance_text: undefined }))));

        // Keep older entries that are shown, unless there is a gap between them and the new ones.
        const news = page.entries.filter((entry) => entry.number > newest);
        if (news.length < page.entries.length) settled.prepend(...draw(news));
        else {
            put(settled, draw(page.entries));
            turn(page);
        }
        newest = page.entries[0]?.number ?? 0;
        lineUp(statement);
        element.hidden = false;
    };

    /** @type {(StatementPage & Answer) | undefined} */
    let first;
    let seenBalance = '';
    let excess = 0n;
    const look = async (/** @type {Balance} */ balance) => {
        if (!first || first.incomplete || JSON.stringify(balance) !== seenBalance) {
            const page = await read();
            await released();
            const before = JSON.stringify([first, String(excess)]);
            excess = BigInt(page.unsettled?.[0]?.balance_text ?? page.settled_text) - BigInt(balance.total_text);
            if (JSON.stringify([page, String(excess)]) !== before) show(page, !excess);
            for (let left = first ? 0 : place.olderPages ?? 0; left > 0 && next !== null; left -= 1) await readOlder();
            first = page;
            // The statement may come from a shorter chain than the balance.
            if (page.height >= balance.height) seenBalance = JSON.stringify(balance);
        }

        const omitted = (first.unsettled_count ?? 0) - PAGE;
        // While all sites are connected, the next block ends a difference.
        return [first, hasGaps(first.incomplete) && differenceText(excess, first, name), omitted > 0 && `${count(omitted, 'older unsettled entry is', 'older unsettled entries are')} not shown.`];
    };
    return { element, look };
}

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function account(root, visit) {
    const { rest: name, rights } = visit;
    const balance = el('div', { role: 'status' });
    const warning = notice();
    const freeze = el('span', { class: 'contents' });
    const actions = actionsOf(name, visit, freeze);
    const said = resultArea();
    const controls = el('div', { hidden: true }, warning, actions.element, said);
    const packs = el('section', { class: 'packs' });
    const holds = holdsOf(name, visit);
    const statement = statementOf(name, visit);

    const uuid = uuidIn(name);
    const customer = uuid && el('p', {}, el('a', { href: `#/accounts/${uuid}` }, 'All accounts of this customer'));
    root.classList.add('account');
    put(root, el('section', { class: 'summary' }, heading(name), customer, balance, controls), packs, holds.element, statement.element);

    let shownState = '';
    const look = async () => {
        const told = await readBalance(name, visit);
        const { state = 'open' } = told;
        const obstacle = await refillObstacle(told, visit);

        // The balance and the warning are above the forms, so a change in their height moves each button.
        await released();
        put(balance, summary(told, Boolean(obstacle)));
        put(packs, packList(told));
        if (told.packs) actions.removeSchedules();
        if (state !== shownState && mayFreeze(rights, name)) put(freeze, stateForm(name, state, visit, said, look));
        shownState = state;
        controls.hidden = false;

        const held = await holds.look().catch((error) => `The holds may be outdated. ${error.message}`);
        const answers = await statement.look(told);
        await released();
        warn(warning, told, uncollectedDebt(told), obstacle, ...answers, held);
    };

    (async () => {
        for (; root.isConnected; await sleep(LOOK_MS)) {
            if (document.hidden) continue;
            try {
                await look();
            } catch (error) {
                if (!(error instanceof Failed)) throw error;
                await released();
                put(balance, failure(error));
                if (!error.isTemporary) return;
            }
        }
    })();
}

/** @param {Balance} balance */
function stateBadges({ state = 'open', expired, replaced_by: successor }) {
    const obstacles = [successor && 'Replaced', state !== 'open' && state[0].toUpperCase() + state.slice(1), expired && 'Expired'];
    const badges = obstacles.filter((text) => typeof text === 'string').map((text) => badge(text, 'bad'));
    return badges.length ? badges : badge('Active', 'good');
}

/**
 * Returns the available funds, the state and the expiry date of an account, followed by whatever is unusual about it.
 * @param {Balance} balance
 * @param {boolean} isRefillBlocked
 */
function summary(balance, isRefillBlocked) {
    const { account: name, total_text: total, held_text: held, available_text: available, sites, replaced_by: successor } = balance;
    const isPartial = sites.some((one) => 'as_of' in one);
    const remarks = [
        successor && ['Its replacement is ', accountLink(successor), '. '],
        total !== available && `It has ${sum(total, name)} in total. `,
        held !== '0' && `${sum(held, name)} of it is held. `,
        debtText(balance),
        (sites.length > 1 || isPartial) && `It has ${list(sites.map((one) => `${sum(one.amount_text, name)} at ${one.site}`))}. `,
        refillText(balance, isRefillBlocked),
    ].filter(Boolean).flat();

    /** @type {(title: string, value: unknown) => HTMLElement} */
    const fact = (title, value) => el('div', {}, el('dt', {}, title), el('dd', {}, value));
    const expiry = balance.packs ? fact('Expiry', 'Pack by pack') : balance.expires_ms === undefined ? fact('Expiry', 'Never expires') : fact('Valid through', expiryDate(balance));

    return el('div', { class: 'balance' },
        el('p', { class: 'available' }, isApproximate(balance) && 'About ', el('strong', {}, sum(available, name)), ' available'),
        el('dl', {}, fact('State', stateBadges(balance)), expiry, fact('Home site', nameAndHome(name)[1])),
        remarks.length > 0 && el('p', { class: 'remarks' }, remarks));
}

/**
 * A pack whose date has passed is listed until it is swept.
 * @param {Pack} pack
 */
const packExpiry = (pack) => (pack.expires_ms == null ? 'Never expires' : [`Valid through ${packDate(pack)}`, pack.expires_ms <= nowMs() && badge('expired', 'bad')]);

/** @param {Balance} balance */
const packList = ({ account: name, packs = [] }) => packs.length > 0 && [
    el('h2', {}, 'Packs ', el('small', {}, 'the earliest is spent first')),
    table([
        { head: 'Expiry', role: 'title', cell: packExpiry },
        { head: 'Left', role: 'sum', cell: (pack) => sum(pack.left_text, name) },
    ], packs),
];
