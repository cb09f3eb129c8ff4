// @ts-check
// Compares today's net sales with those of the same weekday last week, up to the same time.
//
// The node keeps sums for whole quarters of an hour, so the payments of the quarter that has begun are added one by one.

import { dayOf, nowMs, startOf } from './days.js';
import { el } from './dom.js';
import { badge, readPage, tile } from './list.js';
import { isSale } from './sales.js';
import { netOf, readTurnover, sumByUnit } from './turnover.js';
import { ACCOUNTS_MAX } from './uuid.js';
import { warningsOf } from './warnings.js';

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

    return rows.filter((row) => isSale(row, Boolean(row.refund_of), accounts))
        .map(({ unit, time_ms, amount_text: amount, refund_of: refunded }) => ({ unit, time_ms, amount: refunded ? -BigInt(amount) : BigInt(amount) }));
}

/**
 * Returns the change in percent, unless that has no meaning.
 * @type {(now: Figure[], then: Figure[], weekday: string) => HTMLElement | false}
 */
function changeOf(now, then, weekday) {
    const total = (/** @type {Figure[]} */ figures) => Number(figures.reduce((all, { amount }) => all + amount, 0n));
    if (new Set([...now, ...then].map(({ unit }) => unit?.name)).size > 1 || total(then) <= 0) return false;

    const percent = Math.round(100 * (total(now) / total(then) - 1));
    const direction = percent > 0 ? 'up' : percent < 0 ? 'down' : 'level';
    const text = percent ? `${Math.abs(percent)}\u00a0% ${direction} on last ${weekday}` : `Level with last ${weekday}`;
    return el('span', { class: `change ${direction}` }, text);
}

export class LastWeek {
    #key = '';
    #isIncomplete = false;

    /** @type {Figure[]} */
    #wholeQuarters = [];

    /** @type {Awaited<ReturnType<typeof readQuarter>>} */
    #begunQuarter = [];

    /** Makes the next comparison read the sales again if some may have been missing. */
    retryIfIncomplete() {
        if (this.#isIncomplete) this.#key = '';
    }

    /**
     * Returns the tile with last week's sales, and the change since. The node is asked once in each quarter of an hour.
     * @param {Sales} sales
     * @param {Turnover} today
     */
    async compare(sales, today) {
        const time = weekAgoMs();
        const start = time - time % QUARTER_MS;
        const key = `${sales.whose} ${start}`;
        if (key !== this.#key) {
            const before = { from_ms: String(startOf(dayOf(time))), to_ms: String(start) };
            const [turnover, quarter] = await Promise.all([readTurnover(before, 'day', sales.whose), readQuarter(sales, start)]);
            this.#wholeQuarters = turnover.totals.map(netOf);
            this.#isIncomplete = warningsOf(turnover).length > 0;
            this.#begunQuarter = quarter;
            this.#key = key;
        }

        const figures = [...this.#wholeQuarters, ...this.#begunQuarter?.filter((one) => one.time_ms <= time) ?? []];
        const end = new Date(this.#begunQuarter ? time : start);
        const weekday = end.toLocaleDateString('en', { weekday: 'long' });
        const detail = [`net, until ${end.toLocaleTimeString(undefined, { timeStyle: 'short' })} `, this.#isIncomplete && badge('incomplete', 'waits')];

        // A site that is offline would look like a bad day.
        const isComparable = !this.#isIncomplete && !warningsOf(today).length;
        return {
            tile: tile(`Last ${weekday}`, sumByUnit(figures, sales.name), detail),
            change: isComparable && changeOf(today.totals.map(netOf), figures, weekday),
        };
    }
}
