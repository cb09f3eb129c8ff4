// @ts-check
// Turnover from the sums of the node: as figures, and as a picture by hour or by day.

import { ask } from './ask.js';
import { dayOf, startOf } from './days.js';
import { count, el, sum } from './dom.js';
import { tile } from './list.js';

/** @typedef {import('./sales.js').Sales} Sales */
/** @typedef {{ amount: bigint, unit?: Unit }} Figure */

const HOUR_MS = 3_600_000;

/**
 * Reads the turnover of a period, with the unsettled sales of this site. `whose` is an account,
 * a name that stands for that account at each site, or '' for all payments.
 * @type {(period: Record<string, string>, by: 'hour' | 'day' | 'site', whose: string) => Promise<Turnover>}
 */
export function readTurnover(period, by, whose) {
    const zone = new Intl.DateTimeFormat().resolvedOptions().timeZone;
    const chosen = { ...(whose && { [whose.includes('@') ? 'account' : 'name']: whose }), ...(by === 'day' && { zone }) };
    return ask(`/v1/turnover?${new URLSearchParams({ ...period, by, ...chosen, unsettled: 'true' })}`);
}

/** @type {(line: TurnoverLine) => Figure} */
export const netOf = (line) => ({ amount: BigInt(line.amount_text) - BigInt(line.refunded_text), unit: line.unit });

/**
 * Returns a sum such as `4.00 EUR + 20 PTS`. A sum of nothing is in the unit of `account`.
 * @type {(figures: Figure[], account: string) => string}
 */
export function sumByUnit(figures, account) {
    /** @type {Map<string | undefined, Figure>} */
    const totals = new Map();
    for (const { amount, unit } of figures) totals.set(unit?.name, { amount: amount + (totals.get(unit?.name)?.amount ?? 0n), unit });
    return [...totals.values()].filter(({ amount }) => amount !== 0n).map((total) => sum(total.amount, total)).join(' + ') || sum(0, account);
}

/**
 * Returns the sums. A bank cannot tell shops from customers, so only the payments to a named account are sales.
 * @type {(totals: TurnoverLine[], sales: Sales) => HTMLElement[]}
 */
export function turnoverTiles(totals, { name: account, where }) {
    /** @param {'payments' | 'refunds' | 'unsettled'} name */
    const number = (name) => totals.reduce((all, line) => all + line[name], 0);
    /** @param {(line: TurnoverLine) => bigint} amount */
    const money = (amount) => sumByUnit(totals.map((line) => ({ amount: amount(line), unit: line.unit })), account);
    const waiting = number('unsettled') ? `, ${number('unsettled')} unsettled` : '';
    return [
        tile(account ? 'Net sales' : 'Net payments', sumByUnit(totals.map(netOf), account), `${where}, after refunds`),
        tile(account ? 'Sales' : 'All payments', money((line) => BigInt(line.amount_text)), `${count(number('payments'), 'payment')}${waiting}`),
        tile('Refunds', money((line) => -BigInt(line.refunded_text)), count(number('refunds'), 'refund')),
    ];
}

/** @typedef {{ from_ms: number, name: string, tick: string, href?: string }} Bar */

/**
 * Returns the hours of a day, of which there may be 23 or 25.
 * @type {(day: string) => Bar[]}
 */
export const hoursOf = (day) => Array.from({ length: Math.ceil((startOf(day, 1) - startOf(day)) / HOUR_MS) }, (_, number) => {
    const start = new Date(startOf(day) + number * HOUR_MS);
    return { from_ms: start.getTime(), name: start.toLocaleTimeString(undefined, { timeStyle: 'short' }), tick: String(start.getHours()) };
});

/**
 * Returns the days from the first to the last, each with the address of its report.
 * @type {(first: string, last: string) => Bar[]}
 */
export const daysOf = (first, last) => Array.from({ length: Math.round((startOf(last, 1) - startOf(first)) / HOUR_MS / 24) }, (_, number) => {
    const start = new Date(startOf(first, number));
    const name = start.toLocaleDateString(undefined, { dateStyle: 'medium' });
    return { from_ms: start.getTime(), name, tick: String(start.getDate()), href: `#/report?first=${dayOf(start.getTime())}` };
});

/**
 * Returns a bar chart of the net sales in each unit that has payments or refunds.
 * @type {(title: string, bars: Bar[], turnover: Turnover, sales: Sales) => HTMLElement[]}
 */
export const charts = (title, bars, { lines, totals }, { where }) => totals
    .map((total) => chart(`${title}, ${where}`, bars, lines.filter((line) => line.unit?.name === total.unit?.name), total));

/** @param {TurnoverLine} line */
const figuresOf = (line) => `${sum(netOf(line).amount, line)} net, ${count(line.payments, 'payment')}${line.refunds ? `, ${count(line.refunds, 'refund')}` : ''}`;

/** @type {(title: string, bars: Bar[], lines: TurnoverLine[], total: TurnoverLine) => HTMLElement} */
function chart(title, bars, lines, total) {
    const amounts = lines.map((line) => netOf(line).amount);
    const highest = amounts.reduce((most, amount) => (amount > most ? amount : most), 0n);
    const lowest = amounts.reduce((least, amount) => (amount < least ? amount : least), 0n);
    const share = (/** @type {bigint} */ amount) => `${100 * Math.abs(Number(amount)) / (Number(highest - lowest) || 1)}%`;

    const reading = el('small', {}, figuresOf(total));
    const read = (/** @type {string} */ text) => () => { reading.textContent = text; };
    const columns = el('ol', {}, bars.map(({ from_ms: start, name, tick, href }, number) => {
        const line = lines.find((one) => one.from_ms === start);
        const label = number % Math.ceil(bars.length / 8) === 0 && el('small', { 'aria-hidden': 'true' }, tick);
        if (!line) return el('li', { 'aria-hidden': 'true' }, label);

        const { amount } = netOf(line);
        const bar = el('i', { class: amount < 0n && 'negative' });
        bar.style.height = share(amount);
        const text = `${name}: ${figuresOf(line)}`;
        const kind = href ? { href } : { role: 'img', tabindex: 0 };
        return el('li', {}, el('a', { ...kind, id: `bar-${bars.length}-${start}-${total.unit?.name ?? ''}`, 'aria-label': text, pointerenter: read(text), focus: read(text) }, bar), label);
    }));
    columns.style.setProperty('--zero', share(lowest));

    const scale = `${lowest < 0n ? `${sum(lowest, total)} to ` : ''}${sum(highest, total)}`;
    return el('figure', { class: 'chart', mouseleave: read(figuresOf(total)) }, el('figcaption', {}, el('strong', {}, title), reading),
        el('small', { 'aria-hidden': 'true' }, scale), columns);
}
