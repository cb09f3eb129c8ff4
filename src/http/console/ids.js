// @ts-check
// The ids of payments, which are ULIDs: ten letters for the time, and sixteen random ones.

const LETTERS = '0123456789ABCDEFGHJKMNPQRSTVWXYZ';

/** @param {string} text */
export const isId = (text) => /^[0-7][0-9A-HJKMNP-TV-Z]{25}$/i.test(text);

/** @type {(time_ms: number, random: Iterable<number>) => string} */
export function idOf(time_ms, random) {
    const time = [...time_ms.toString(32).padStart(10, '0')].map((digit) => parseInt(digit, 32));
    return [...time, ...random].map((number) => LETTERS[number % 32]).join('');
}

/**
 * Returns the time at which an id was drawn, in milliseconds since 1970.
 * @param {string} id
 */
export const timeOf = (id) => [...id.slice(0, 10)].reduce((time, letter) => time * 32 + LETTERS.indexOf(letter), 0);

/** Returns true for the reference that the console makes up for a refund, or for a card without an order number. */
export const isGeneratedReference = (reference = '') => isId(/^(?:refund|card) (.+)/.exec(reference)?.[1] ?? '');
