// @ts-check
// "Close the day": reads a day's payments from this site's node, and shows them as a report. It changes nothing.

import { isApproximate } from '../answers.js';
import { Failed, keepTrying, storageKey } from '../ask.js';
import { businessDay, businessDayOf, LOCAL_ZONE, nowMs } from '../days.js';
import { el, put } from '../dom.js';
import { isAmount, list, moment, smallest, sum, typed } from '../format.js';
import { field, valuesOf } from '../forms.js';
import { readPage } from '../list.js';
import { lookUpPayment, readBalance } from '../lookup.js';
import { wholePayments } from '../payments.js';
import { mayRead } from '../rights.js';
import { till } from '../till.js';
import { warningsOf } from '../warnings.js';
import { amountInputMode, keypad } from './keypad.js';
import { printSlip, slipLines } from './printer.js';
import { slip } from './receipt.js';
import { storedOrders } from './storage.js';
import { takingsOf } from './takings.js';

/** @typedef {import('./receipt.js').Line} Line */
/** @typedef {import('./takings.js').Movement} Movement */
/** @typedef {import('./takings.js').Role} Role */
/** @typedef {Awaited<ReturnType<typeof readDay>>} Day */

const PAGE_ROWS = 1000;

/** @type {Role[]} */
const ROLES = ['sales', 'cash'];

const DAY_BEGINS = storageKey('day-begins');

const dayBegins = () => localStorage.getItem(DAY_BEGINS) || '00:00';

/** @type {(visit: Visit, opening: string) => HTMLElement} */
export function closingPanel(visit, opening) {
    const output = el('div', { class: 'slip' });
    /** @type {Day | undefined} */
    let shown;

    const report = () => shown && reportOf(shown, valuesOf(form).opening);
    const read = async () => {
        const area = el('div', {}, 'One moment…');
        shown = undefined;
        put(output, area);

        const day = await keepTrying(area, () => readDay(valuesOf(form).day, visit));
        // Another day may have been chosen meanwhile.
        if (!area.isConnected) return undefined;
        shown = day;
        return draw();
    };
    const draw = () => {
        const current = report();
        if (current) put(output, el('h2', {}, current.title), slipLines(current));
        return current;
    };
    // Another till may have sold something since the report was opened.
    const print = () => form.reportValidity() && read().then((current) => current && printSlip(current));

    const setBeginning = () => {
        localStorage.setItem(DAY_BEGINS, form.begins.value);
        form.day.value = businessDayOf(nowMs(), dayBegins());
        read();
    };

    const cash = till.account('cash');
    const amount = { ...typed(cash), inputmode: amountInputMode(cash) };
    /** @type {HTMLFormElement} */
    const form = el('form', { class: 'task' },
        field('Opening cash', 'opening', { ...amount, value: opening, input: draw }),
        field('Day', 'day', { type: 'date', required: true, value: businessDayOf(nowMs(), dayBegins()), change: read }),
        field('Begins at', 'begins', { type: 'time', value: dayBegins(), change: setBeginning }),
        keypad(() => form.opening),
        el('button', { type: 'button', class: 'main', click: print }, 'Print the report'),
        el('p', { class: 'hint' }, 'The report covers all tills of this site, but no goods that were sold for cash.'));
    read();
    return el('div', {}, form, output);
}

/**
 * @param {string} day
 * @param {Visit} visit
 */
async function readDay(day, visit) {
    // The list of an account that the user may not read would lack payments without saying so.
    const [sales, cash] = ROLES.map(till.account).map((one) => (one && mayRead(visit.rights, one) ? one : ''));
    const shop = { site: visit.site, sales, cash, prefixes: till.prefixes(), floats: till.floats() };
    const accounts = [...new Set([sales, cash])].filter(Boolean).join();
    if (!accounts) throw new Failed(400, 'This device has no readable sales or cash account. Take a payment first.');
    if (!day) throw new Failed(400, 'Choose a day.');

    const period = businessDay(day, dayBegins());
    const [from_ms, to_ms] = period.map((ms) => String(Math.max(0, ms)));
    const { payments, warnings } = await readAll({ accounts, unsettled: 'true', from_ms, to_ms });

    let lacksOriginal = false;
    /** @type {Map<string, { note?: string, due?: string }>} */
    const originals = new Map(payments.map((payment) => [payment.id, payment]));
    for (const { refund_of: id, from, to } of payments) {
        if (!id || originals.has(id) || ![from, to].includes(shop.cash)) continue;

        const original = await lookUpPayment({ id, from: to }).catch((error) => {
            if (error.isTemporary) throw error;
        });
        if (original?.outcome === 'approved') originals.set(id, original);
        else lacksOriginal = true;
    }
    if (lacksOriginal) warnings.push('A reversed payment was not found, so the drawer may differ.');

    const balance = shop.cash ? await readBalance(shop.cash, visit).catch(() => undefined) : undefined;
    const takings = takingsOf(payments, originals, shop);
    const unresolved = await storedOrders();
    return { period, shop, takings, balance, lacksOriginal, warnings, unresolved, read_ms: nowMs() };
}

/** @param {Record<string, string>} conditions */
async function readAll(conditions) {
    /** @type {Page<ListedPayment>[]} */
    const pages = [];
    do pages.push(await readPage('payments', conditions, pages.at(-1)?.next ?? {}, PAGE_ROWS));
    while (pages.at(-1)?.next);

    const warnings = warningsOf(...pages.flatMap((page) => page.warnings ?? []));
    return { payments: wholePayments(pages.flatMap(({ rows }) => rows)), warnings };
}

/** @type {(day: Day, opening: string) => Counter.Slip} */
function reportOf(day, opening) {
    const { period, shop, takings, warnings, unresolved, read_ms } = day;
    const shared = ROLES.filter((role) => shop[role] && takings.isShared(role)).map((role) => shop[role]);
    const sharing = `Other sites share ${list(shared)}. Payments that are known to be theirs are left out.`;

    return slip('Closing report', [
        ['Site', shop.site],
        ['From', moment(period[0])],
        ['Until', moment(period[1])],
        ['Time zone', LOCAL_ZONE],
        ['As of', moment(read_ms)],

        ...shop.sales ? salesLines(day) : [missingLine('sales')],
        ...shop.cash ? cashLines(day, opening) : [missingLine('cash')],
        ...unresolved.map(unresolvedLine),

        ['', shared.length > 0 && sharing, 'note'],
        ['', warnings.join(' '), 'note'],
    ]);
}

/** @type {(role: Role) => Line} */
const missingLine = (role) => ['', `This till has no ${role} account that it may read, so that is left out.`, 'note'];

/** @type {(label: string, total: import('./takings.js').Total, sign: bigint, account: string) => Line} */
const counted = (label, { count, amount }, sign, account) => [`${label} (${count})`, sum(sign * amount, account)];

/** @param {boolean} isInDoubt */
const about = (isInDoubt) => (isInDoubt ? 'about ' : '');

/** @type {(day: Day) => Line[]} */
const salesLines = ({ shop: { sales }, takings: { total, net, isShared } }) => [
    ['Paid with cards', sales, 'section'],
    counted('Sales', total('sale'), 1n, sales),
    counted('Refunds', total('sale', true), -1n, sales),
    ['Net sales', about(isShared('sales')) + sum(net('sale'), sales), 'total'],
];

/** @type {(day: Day, opening: string) => Line[]} */
function cashLines({ shop: { cash }, takings: { total, drawer, isShared }, balance, lacksOriginal }, opening) {
    const start = isAmount(opening, cash) ? BigInt(smallest(opening, cash)) : undefined;
    const inDrawer = about(lacksOriginal || isShared('cash')) + sum((start ?? 0n) + drawer, cash);

    /** @type {(label: string, movement: Movement, sign: bigint) => Line[]} */
    const withReversals = (label, movement, sign) => [
        counted(label, total(movement), sign, cash),
        ...total(movement, true).count ? [counted(`${label} reversed`, total(movement, true), -sign, cash)] : [],
    ];
    /** @type {typeof withReversals} */
    const ifAny = (label, movement, sign) => {
        return total(movement).count + total(movement, true).count ? withReversals(label, movement, sign) : [];
    };

    return [
        ['Drawer', cash, 'section'],
        ['Opening cash', start === undefined ? 'not entered' : sum(start, cash)],
        ...withReversals('Cash loads', 'cashLoad', 1n),
        ...withReversals('Pay-outs', 'payOut', -1n),
        [start === undefined ? 'Cash added' : 'In the drawer', inDrawer, 'total'],

        ['Not in the drawer', ' ', 'section'],
        ...withReversals('Non-cash loads', 'nonCashLoad', 1n),
        ...ifAny('Unmarked loads', 'unmarkedLoad', 1n),
        ...ifAny('Funding and other credits', 'otherIn', 1n),
        ...ifAny('Other debits', 'otherOut', -1n),
        ['Left to load cards now', balance && about(isApproximate(balance)) + sum(balance.available_text, cash)],
    ];
}

/** @type {(order: Counter.Order) => Line} */
function unresolvedLine({ body: { id, amount, from = [] } }) {
    return ['Unknown order', amount ? `${sum(amount, [from].flat()[0])}, ${id}` : id, 'section'];
}
