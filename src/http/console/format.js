// @ts-check
// Formats and parses amounts, names and times. It needs no browser, so the counter's core can use it.

/** @typedef {string | bigint | number | undefined} Digits An amount in the smallest part of its unit. */
/** @typedef {string | { unit?: Unit }} Counted An account, or an entry that names its own unit. */

const NO_UNIT = { name: '', decimals: 0 };
let mainUnit = NO_UNIT;

/** @type {NonNullable<Rights['further_units']>} */
let furtherUnits = [];

/**
 * Sets the units in which people count.
 * @param {Rights | null} rights
 */
export function countIn(rights) {
    mainUnit = rights?.unit ?? NO_UNIT;
    furtherUnits = rights?.further_units ?? [];
}

/** @type {(of?: Counted) => Unit} */
function unitOf(of = '') {
    if (typeof of !== 'string') return of.unit ?? mainUnit;
    return furtherUnits.find(({ accounts }) => of.startsWith(accounts.slice(0, -1))) ?? mainUnit;
}

/** @param {Counted} [account] */
export const unitName = (account) => unitOf(account).name;

/**
 * Returns the decimals that a unit shows even if they are zeros. With more than two, those of its currency count.
 * @param {Unit} unit
 */
function decimalsShown({ name, decimals }) {
    if (decimals <= 2 || !/^[A-Z]{3}$/.test(name)) return Math.min(decimals, 2);
    const currency = new Intl.NumberFormat('en', { style: 'currency', currency: name });
    return Math.min(decimals, currency.resolvedOptions().maximumFractionDigits ?? 2);
}

/**
 * Returns digits in groups of three.
 * @param {Digits} digits
 */
export const grouped = (digits) => String(digits).replace(/\B(?=(\d{3})+$)/g, '\u202f');

/**
 * Returns an amount without its unit, such as `12.50`.
 * @type {(amount: Digits, account?: Counted) => string}
 */
export function digitsOf(amount, account) {
    const unit = unitOf(account);
    const sign = String(amount).startsWith('-') ? '-' : '';
    const digits = String(amount).slice(sign.length).padStart(unit.decimals + 1, '0');

    const point = digits.length - unit.decimals;
    const decimals = digits.slice(point).replace(/0+$/, '').padEnd(decimalsShown(unit), '0');
    return `${sign}${grouped(digits.slice(0, point))}${decimals && `.${decimals}`}`;
}

/**
 * Returns an amount with its unit, such as `12.50 EUR`.
 * @type {typeof digitsOf}
 */
export const sum = (amount, account) => [digitsOf(amount, account), unitName(account)].filter(Boolean).join('\u00a0');

/** With three or more decimals, `1.000` and `1,000` could be one or a thousand. */
const DOUBTFUL = ' *[1-9][0-9]{0,2}[.,][0-9]{3} *$';

/**
 * Returns an amount as its field accepts it, such as `1.2500` for `1.250`.
 * @type {typeof digitsOf}
 */
export const amountToEdit = (amount, account) => digitsOf(amount, account).replace(new RegExp(`^${DOUBTFUL}`), '$&0');

/**
 * Returns the attributes of a field for an amount, in which `50` means 50.00.
 * @param {Counted} [account]
 */
export function typed(account) {
    const { decimals } = unitOf(account);
    // `12 50` is rejected: it has no thousands, and could mean 12.50.
    const whole = '[0-9]+|[0-9]{1,3}([ \\u202f][0-9]{3})+';
    if (!decimals) return { inputmode: 'numeric', pattern: ` *(${whole}) *`, title: 'a whole number' };

    const zeros = decimals > 2 ? '0*' : '';
    const number = ` *(${whole}|[0-9]{1,3}([.,'’][0-9]{3})+(?=[.,])|(?=[.,]))([.,][0-9]{1,${decimals}}${zeros})? *`;
    if (decimals <= 2) return { inputmode: 'decimal', pattern: number, title: 'such as 12.50' };

    // The last point of `1.000.000` stands before no decimals.
    const repeated = '.*(?<mark>[.,]).*\\k<mark>[0-9]* *$';
    const title = 'such as 12.50. 1.250 could mean two sums: write 1250 or 1.2500';
    return { inputmode: 'decimal', pattern: `(?!${DOUBTFUL}|${repeated})${number}`, title };
}

/** @type {(text: string, account: Counted) => boolean} */
export const isAmount = (text, account) => new RegExp(`^(?:${typed(account).pattern})$`, 'u').test(text);

/**
 * Returns a valid typed amount in the smallest part of its unit.
 * @type {(text: string, account: Counted) => string}
 */
export function smallest(text, account) {
    // In `1.000,00`, the decimals follow the last separator.
    const [, whole = '', parts = ''] = /^(.*?)(?:[.,](\d+))?$/.exec(text.replace(/\s/g, '')) ?? [];
    const { decimals } = unitOf(account);
    return `${whole.replace(/\D/g, '')}${parts.padEnd(decimals, '0').slice(0, decimals)}`.replace(/^0+(?=\d)/, '');
}

/**
 * Returns `1 payment` or `2 payments`.
 * @type {(number: Digits, one: string, many?: string) => string}
 */
export const count = (number, one, many = `${one}s`) => `${grouped(number)} ${Number(number) === 1 ? one : many}`;

const MOMENT = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'medium' });

/**
 * Returns a moment in the reader's time zone.
 * @param {number} ms
 */
export const moment = (ms) => (Number.isNaN(new Date(ms).getTime()) ? 'an invalid date' : MOMENT.format(ms));

/**
 * Returns `A`, `A and B` or `A, B and C`. Of more than eight names, most are only counted.
 * @param {string[]} names
 */
export function list(names) {
    const shown = names.length > 8 ? [...names.slice(0, 5), `${names.length - 5} more`] : names;
    return [shown.slice(0, -1).join(', '), ...shown.slice(-1)].filter(Boolean).join(' and ');
}

/**
 * Joins the digits of a number that is typed in groups, as it is printed on a card.
 * @param {string} text
 */
export const ungrouped = (text) => text.replace(/(?<!\d)\d{1,6}(\s+\d{1,6})+(?!\d)/g, (all) => all.replace(/\s/g, ''));

/** The longest order number, in bytes. */
const REFERENCE_MAX = 64;

/**
 * Returns the spellings of an order number that a search tries: as typed, in capitals, in small letters, and with only
 * its first letter or those of its words as capitals. The index has only hashes, so any other would need a scan.
 * @param {string} text
 */
export function letterCasesOf(text) {
    const small = text.toLowerCase();
    const capitalised = [/\p{L}/u, /(?<!\p{L})\p{L}/gu].map((letter) => small.replace(letter, (one) => one.toUpperCase()));
    const spellings = new Set([text, text.toUpperCase(), small, ...capitalised]);
    return [...spellings].filter((one) => new Blob([one]).size <= REFERENCE_MAX);
}

/** @param {string} text */
export const namesIn = (text) => text.split(/[\s,]+/).filter(Boolean);

/** Ends a message of the node with a full stop, unless it has one. */
export const sentence = (text = '') => (/[.?!]$/.test(text) ? text : `${text}.`);

/**
 * Returns the account of which `alice..A@B` is a remote part.
 * @param {string} account
 */
export function wholeOf(account) {
    return account.replace(/^(.+)\.\.([^@]+)@.+$/, (_, name, home) => (name === home ? home : `${name}@${home}`));
}
