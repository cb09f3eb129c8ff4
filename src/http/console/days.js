// @ts-check
// Days in the reader's time zone, written as in a field for dates: 2026-11-30.

export const LOCAL_ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

/** The site's time when this page was loaded. Until the node has answered, that of this device. */
let origin_ms = Date.now() - performance.now();

/** @param {Headers} headers */
export function learnTime(headers) {
    const time_ms = Number(headers.get('Paxbank-Time'));
    if (time_ms) origin_ms = time_ms - performance.now();
}

/** Returns the site's time. The clock of this device is not used, because it may be wrong, or be corrected at any moment. */
export const nowMs = () => Math.floor(origin_ms + performance.now());

/** @param {number} ms */
export const dayOf = (ms) => new Date(ms).toLocaleDateString('sv');

/**
 * Returns the first millisecond of a day, or of the day that comes `later` days after it. Not every day has 24 hours.
 * @param {string} day
 */
export function startOf(day, later = 0) {
    const [year, month, date] = day.split('-').map(Number);
    return new Date(year, month - 1, date + later).getTime();
}

/**
 * Returns the parameters of a period that includes both days. An empty day leaves that end open.
 * @type {(first?: string, last?: string) => Record<string, string>}
 */
export const period = (first, last) => ({
    ...(first && { from_ms: String(Math.max(0, startOf(first))) }),
    ...(last && { to_ms: String(Math.max(0, startOf(last, 1))) }),
});

/**
 * Returns the first millisecond of a business day that begins at a time such as 05:00, and that of the next one.
 * @type {(day: string, begins: string) => [number, number]}
 */
export function businessDay(day, begins) {
    const [year, month, date] = day.split('-').map(Number);
    const [hours, minutes] = begins.split(':').map(Number);
    const start = (/** @type {number} */ later) => new Date(year, month - 1, date + later, hours, minutes).getTime();
    return [start(0), start(1)];
}

/** @type {(ms: number, begins: string) => string} */
export const businessDayOf = (ms, begins) => dayOf(startOf(dayOf(ms), ms < businessDay(dayOf(ms), begins)[0] ? -1 : 0));

/**
 * Returns the first and the last day of a day's month.
 * @type {(day: string) => [string, string]}
 */
export function monthOf(day) {
    const [year, month] = day.split('-').map(Number);
    return [dayOf(new Date(year, month - 1, 1).getTime()), dayOf(new Date(year, month, 0).getTime())];
}

/**
 * Returns the first and the last day of a day's month and of the month before.
 * @param {string} day
 */
export const monthsUpTo = (day) => ({ 'This month': monthOf(day), 'Last month': monthOf(dayOf(startOf(monthOf(day)[0], -1))) });

/**
 * Returns a period as a part of a file name, such as `2026-11` for a whole month. An empty day leaves that end open.
 * @type {(first?: string, last?: string) => string}
 */
export function periodName(first, last) {
    const end = last || dayOf(nowMs());
    if (!first) return `as-of-${end}`;
    if (first === end) return first;
    return monthOf(first).join() === [first, end].join() ? first.slice(0, 7) : `${first}-to-${end}`;
}

/**
 * Returns a short text for a moment: only the time if it is today.
 * @param {number} ms
 */
export const when = (ms) => new Date(ms).toLocaleString(undefined, { timeStyle: 'short', ...(dayOf(ms) !== dayOf(nowMs()) && { dateStyle: 'medium' }) });
