// @ts-check
// "Close the day": reads a day's payments from this site's node, and shows them as a report. It changes nothing.

import { Failed, keepTrying } from '../ask.js';
import { dayOf, LOCAL_ZONE, nowMs, period } from '../days.js';
import { el, put } from '../dom.js';
import { isAmount, moment, smallest, sum, typed } from '../format.js';
import { field, valuesOf } from '../forms.js';
import { readPage } from '../list.js';
import { lookUpPayment, readBalance } from '../lookup.js';
import { wholePayments } from '../payments.js';
import { till } from '../till.js';
import { warningsOf } from '../warnings.js';
import { printSlip, slipLines } from './printer.js';
import { slip } from './receipt.js';
import { storedOrders } from './storage.js';
import { takingsOf } from './takings.js';

/** @typedef {import('./receipt.js').Line} Line */
/** @typedef {import('./takings.js').Movement} Movement */
/** @typedef {Awaited<ReturnType<typeof readDay>>} Day */

const PAGE_ROWS = 1000;

/** @param {Visit} visit */
export function closingPanel(visit) {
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

    /** @type {HTMLFormElement} */
    const form = el('form', { class: 'task' },
        field('Opening cash', 'opening', { ...typed(till.account('cash')), input: draw }),
        field('Day', 'day', { type: 'date', required: true, value: dayOf(nowMs()), change: read }),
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
    const shop = { sales: till.account('sales'), cash: till.account('cash'), prefixes: till.prefixes() };
    const accounts = [...new Set([shop.sales, shop.cash])].filter(Boolean).join();
    if (!accounts) throw new Failed(400, 'This device has no sales or cash account yet. Take a payment first.');
    if (!day) throw new Failed(400, 'Choose a day.');

    const { payments, warnings } = await readAll({ accounts, unsettled: 'true', ...period(day, day) });

    /** @type {Map<string, { note?: string, due?: string }>} */
    const originals = new Map(payments.map((payment) => [payment.id, payment]));
    for (const { refund_of: id, from, to } of payments) {
        if (!id || originals.has(id) || ![from, to].includes(shop.cash)) continue;

        const original = await lookUpPayment({ id, from: to });
        if (original.outcome === 'approved') originals.set(id, original);
        else warnings.push(`The reversed payment ${id} was not found, so the drawer may differ.`);
    }

    const balance = shop.cash ? await readBalance(shop.cash, visit).catch(() => undefined) : undefined;
    const takings = takingsOf(payments, originals, shop);
    return { day, site: visit.site, shop, takings, loadable: balance?.available_text, warnings, read_ms: nowMs() };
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
function reportOf({ day, site, shop: { sales, cash }, takings, loadable, warnings, read_ms }, opening) {
    const { total, net, drawer } = takings;
    const start = isAmount(opening, cash) ? BigInt(smallest(opening, cash)) : undefined;

    /** @type {(label: string, of: import('./takings.js').Total, sign: bigint, account?: string) => Line} */
    const counted = (label, of, sign, account = cash) => [`${label} (${of.count})`, sum(sign * of.amount, account)];
    /** @type {(label: string, movement: Movement, sign: bigint) => Line[]} */
    const withReversals = (label, movement, sign) => [
        counted(label, total(movement), sign),
        ...total(movement, true).count ? [counted(`${label} reversed`, total(movement, true), -sign)] : [],
    ];
    /** @type {typeof withReversals} */
    const ifAny = (label, movement, sign) => {
        return total(movement).count + total(movement, true).count ? withReversals(label, movement, sign) : [];
    };

    return slip('Closing report', [
        ['Site', site],
        ['Day', `${day} (${LOCAL_ZONE})`],
        ['As of', moment(read_ms)],

        ['Paid with cards', sales, 'first'],
        counted('Sales', total('sale'), 1n, sales),
        counted('Refunds', total('sale', true), -1n, sales),
        ['Net sales', sum(net('sale'), sales), 'total'],

        ['Drawer', cash, 'first'],
        ['Opening cash', start === undefined ? 'not entered' : sum(start, cash)],
        ...withReversals('Cash loads', 'cashLoad', 1n),
        ...withReversals('Pay-outs', 'payOut', -1n),
        [start === undefined ? 'Cash added' : 'In the drawer', sum((start ?? 0n) + drawer, cash), 'total'],

        ['Not in the drawer', ' ', 'first'],
        ...withReversals('Non-cash loads', 'nonCashLoad', 1n),
        ...ifAny('Unmarked loads', 'unmarkedLoad', 1n),
        ...ifAny('Funding and other credits', 'otherIn', 1n),
        ...ifAny('Other debits', 'otherOut', -1n),
        ['Left to load cards', loadable && sum(loadable, cash)],

        ...storedOrders().map(unresolvedLine),
        ['', warnings.join(' '), 'first'],
    ]);
}

/** @type {(order: Counter.Order) => Line} */
function unresolvedLine({ body: { id, amount, from = [] } }) {
    return ['Unknown order', amount ? `${sum(amount, [from].flat()[0])}, ${id}` : id, 'first'];
}
