// @ts-check
// Expiry dates and rules. A date belongs to the time zone of its rule, wherever the browser is.

import { dayOf, startOf } from './days.js';
import { count, moment, unitName } from './format.js';

export const DAY_MS = 86_400_000;

/** @type {Record<string, number>} The average days of a period, by its first letter. */
const PERIOD_DAYS = { d: 1, w: 7, m: 365.25 / 12, y: 365.25 };

/**
 * Returns the rule that covers a name. The node lists longer prefixes later, and the longest one applies.
 * @type {(rules: ExpiryRule[], name: string) => ExpiryRule | undefined}
 */
export function ruleFor(rules, name) {
    const inUnit = rules.filter((rule) => unitName(rule.rest_to) === unitName(name));
    return inUnit.filter((rule) => name.startsWith(rule.accounts.slice(0, -1))).at(-1);
}

/**
 * Returns the first millisecond after a day in a time zone. It is searched, because clocks can change at midnight.
 * @type {(day: string, timeZone: string) => number}
 */
export function endOfDay(day, timeZone) {
    const calendar = new Intl.DateTimeFormat('sv', { timeZone });
    let within = Date.parse(day);
    let after = within + 2 * DAY_MS;

    while (after - within > 1) {
        const middle = Math.floor((within + after) / 2);
        if (calendar.format(middle) > day) after = middle;
        else within = middle;
    }
    return after;
}

/** @param {string} day */
export const dayText = (day) => new Date(startOf(day)).toLocaleDateString(undefined, { dateStyle: 'medium' });

/**
 * Returns the last day of an account that expires at the reader's midnight, and otherwise the time.
 * @param {number} ms
 */
export const endText = (ms) => (startOf(dayOf(ms)) === ms ? dayText(dayOf(ms - 1)) : moment(ms));

/**
 * Returns the date on an account's receipts, with the reader's time if that day ends in another zone.
 * @param {Pick<Pack, 'expires_ms' | 'valid_through'>} schedule
 */
export function expiryDate({ expires_ms: end, valid_through: day }) {
    if (end == null) return '';
    return day && startOf(day, 1) !== end ? `${dayText(day)} (until ${moment(end)} here)` : endText(end);
}

/** @param {Pack} pack */
export const packDate = (pack) => (pack.valid_through ? dayText(pack.valid_through) : expiryDate(pack));

/** @param {Pack} pack */
export function packValidity(pack) {
    if (pack.expires_ms == null) return 'Never expires';
    return `${pack.expired ? 'Expired after' : 'Valid through'} ${packDate(pack)}`;
}

/**
 * Returns a sentence with the expiry date of an account, or '' if the account never expires.
 * @param {AccountSchedule} schedule
 */
export const validityText = (schedule) => expiryDate(schedule) && ` It ${schedule.expired ? 'was' : 'is'} valid through ${expiryDate(schedule)}.`;

/** @param {string | null} term Such as `3y` or `18 months`. */
function daysOf(term) {
    const [, number, period] = /^(\d+) *([dwmy])/.exec(term?.toLowerCase() ?? '') ?? [];
    return number ? Number(number) * PERIOD_DAYS[period] : Infinity;
}

/**
 * Returns a sentence for each way in which a changed rule makes cards expire or be swept sooner, or packs never expire.
 * @type {(old: ExpiryRule, rule: ExpiryRule) => string[]}
 */
export function shortenings(old, rule) {
    const before = old.after ? `after ${old.after}` : 'never';
    const isShorter = daysOf(rule.after) < daysOf(old.after);
    return [
        isShorter && `New ${rule.packs ? 'packs' : 'cards'} will expire after ${rule.after} instead of ${before}.`,
        isShorter && old.packs && 'In an account that has older packs, new credits can last as long as those. '
            + 'For a promotion, set a rule for a second prefix instead.',
        old.packs && !rule.after && 'New loads will never expire, and new accounts will get no packs. A later rule cannot undo that.',
        old.renew && !rule.renew && 'Top-ups will no longer renew cards.',
        rule.zone !== old.zone && `Days will end in ${rule.zone} instead of ${old.zone}, which may be earlier.`,
        rule.grace_ms < old.grace_ms && `The grace period shrinks from ${graceText(old)} to ${graceText(rule)}, `
            + 'so expired cards may be swept at once.',
    ].filter((text) => typeof text === 'string');
}

/** @param {ExpiryRule} rule */
export const graceDays = (rule) => String(Number((rule.grace_ms / DAY_MS).toFixed(5)));

/**
 * Returns a grace period in days and smaller units, such as "1 day 12 hours".
 * @param {ExpiryRule} rule
 */
export function graceText({ grace_ms: ms }) {
    const seconds = Math.round(ms / 1000);
    const numbers = { day: seconds / 86_400, hour: seconds / 3600 % 24, minute: seconds / 60 % 60, second: seconds % 60 };
    return Object.entries(numbers).flatMap(([unit, number]) => (number >= 1 ? count(Math.floor(number), unit) : [])).join(' ') || '0 days';
}

/** The usual names of a site's own accounts, which must not expire. */
const SITE_ACCOUNTS = ['float', 'cash', 'sales'];

/**
 * Returns the names of the sites' own accounts that get a term from a rule, and have had none before.
 * @type {(rule: ExpiryRule, oldRules: ExpiryRule[]) => string[]}
 */
export const newlyDatedNames = (rule, oldRules) => SITE_ACCOUNTS.filter((name) => {
    const old = ruleFor(oldRules, name);
    const isUnaffected = old && (old.after || old.accounts.length > rule.accounts.length);
    return rule.after && ruleFor([rule], name) && !isUnaffected;
});
