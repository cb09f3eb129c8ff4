// @ts-check
// Compares today's net sales with those of the same weekday last week, up to the same time.
//
// The node keeps sums for whole quarters of an hour, so the payments of the quarter that has begun are added one by one.

import { dayOf, nowMs, startOf } from './days.js';
import { wholeOf } from './dom.js';
import { readPage, tile } from './list.js';
import { nameAndHome } from './rights.js';
import { netOf, readTurnover, sumByUnit } from './turnover.js';
import { ACCOUNTS_MAX } from './uuid.js';

const QUARTER_MS = 900_000;

/** If a quarter has more payments, the comparison ends where that quarter begins. */
const PAYMENTS_MAX = 1000;

/** @typedef {import('./sales.js').Sales} Sales */
/** @typedef {import('./turnover.js').Figure} Figure */

/** Returns the same time of day a week ago, which is not always 168 hours ago. */
function weekAgoMs() {
    const time = new Date(nowMs());
    return time.setDate(time.getDate() - 7);
}

/**
 * Returns the sales and refunds of the quarter that begins at `start`, or null if there are too many.
 * @type {(sales: Sales, start: number) => Promise<(Figure & { time_ms: number })[] | null>}
 */
async function readQuarter({ name, accounts }, start) {
    const filter = name && accounts.length <= ACCOUNTS_MAX ? { accounts: accounts.join() } : undefined;
    /** @type {Page<ListedPayment>} */
    const { rows, next } = await readPage('payments', { from_ms: String(start), to_ms: String(start + QUARTER_MS), ...filter, unsettled: 'true' }, {}, PAYMENTS_MAX);
    if (next) return null;

    return rows.filter((row) => !name || accounts.includes(nameAndHome(wholeOf(row.refund_of ? row.from : row.to)).join('@')))
        .map(({ unit, time_ms, amount_text: amount, refund_of: refunded }) => ({ unit, time_ms, amount: refunded ? -BigInt(amount) : BigInt(amount) }));
}

/**
 * Returns the change in percent, or '' if that has no meaning.
 * @type {(now: Figure[], then: Figure[]) => string}
 */
function changeText(now, then) {
    const total = (/** @type {Figure[]} */ figures) => Number(figures.reduce((all, { amount }) => all + amount, 0n));
    if (new Set([...now, ...then].map(({ unit }) => unit?.name)).size > 1 || total(then) <= 0) return '';

    const percent = Math.round(100 * (total(now) / total(then) - 1));
    return percent ? `; today is ${Math.abs(percent)}\u00a0% ${percent > 0 ? 'up' : 'down'}` : '; today is level';
}

export class LastWeek {
    #key = '';

    /** @type {Figure[]} */
    #wholeQuarters = [];

    /** @type {Awaited<ReturnType<typeof readQuarter>>} */
    #begunQuarter = [];

    /**
     * Returns the tile with the comparison. The node is asked once in each quarter of an hour.
     * @param {Sales} sales
     * @param {TurnoverLine[]} today
     */
    async tile(sales, today) {
        const time = weekAgoMs();
        const start = time - time % QUARTER_MS;
        const key = `${sales.whose} ${start}`;
        if (key !== this.#key) {
            const before = { from_ms: String(startOf(dayOf(time))), to_ms: String(start) };
            const [{ totals }, quarter] = await Promise.all([readTurnover(before, 'day', sales.whose), readQuarter(sales, start)]);
            this.#wholeQuarters = totals.map(netOf);
            this.#begunQuarter = quarter;
            this.#key = key;
        }

        const figures = [...this.#wholeQuarters, ...this.#begunQuarter?.filter((one) => one.time_ms <= time) ?? []];
        const end = new Date(this.#begunQuarter ? time : start);
        return tile(`Last ${end.toLocaleDateString('en', { weekday: 'long' })}`, sumByUnit(figures, sales.name),
            `net, until ${end.toLocaleTimeString(undefined, { timeStyle: 'short' })}${changeText(today.map(netOf), figures)}`);
    }
}
