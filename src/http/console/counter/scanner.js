// @ts-check
// Recognises cards by their text, which the counter's safety relies on, and scanners by their speed, which only saves
// the cashier a second scan.

import { namesIn, ungrouped } from '../format.js';

/** A scanner needs less than this for a character, on average. */
const KEY_MS = 50;

/** A pause that ends a scan without a suffix. */
export const SILENCE_MS = 150;

/** The longest pause that is expected within one scan. */
const STALL_MS = 1000;

/** A number of this length is the end of no other card's number. */
const LONG_NUMBER = 8;

const NAME = /^[\w.:@-]+$/;

/** @type {Record<string, string>} The characters of a US keyboard without and with Shift, as far as names have them. */
const US_KEYS = { Minus: '-_', Period: '.>', Semicolon: ';:', Digit2: '2@' };

/**
 * Returns true if a text may contain a card. A German layout turns a scanner's `-` and `@` into `ß` and `"`.
 * @type {(text: string, prefixes: string[]) => boolean}
 */
export const isCardLike = (text, prefixes) => /[@ß"]|\d{4}/.test(text) || prefixes.some((one) => text.includes(one));

/** @type {(text: string, prefixes: string[]) => boolean} */
export const hasPrefix = (text, prefixes) => prefixes.some((prefix) => text.startsWith(prefix));

/**
 * Returns the card that a scanner has typed at the end of an edit, and its keys, if there is no doubt about it.
 * @param {Counter.Key[]} keys
 * @param {Counter.Field} field
 * @param {string[]} prefixes
 */
export function scanIn(keys, field, prefixes) {
    const strokes = keys.map(({ stroke }) => stroke);
    const pauseBefore = (/** @type {number} */ index) => strokes[index].at - strokes[index - 1].at;
    let start = strokes.length - 1;
    while (start > 0 && pauseBefore(start) < SILENCE_MS) start -= 1;

    const burst = strokes.slice(start);
    if (burst.length < 2 || !isFast(burst)) return undefined;

    const typed = burst.map(({ text }) => text).join('');
    const text = NAME.test(typed) ? typed : burst.map(onUsKeyboard).join('');
    if (!NAME.test(text) || !isCardIn(field, text, prefixes)) return undefined;

    // The second half of a stalled scan must not pass for a whole card. Only a prefix shows where a card begins.
    const mayContinue = field === 'card' ? !keys[start].startsEdit : start > 0 && pauseBefore(start) < STALL_MS;
    if (mayContinue && !hasPrefix(text, prefixes)) return undefined;
    return { text, keys: [{ ...keys[start], startsEdit: true }, ...keys.slice(start + 1)] };
}

/**
 * If an edit ends with a card that its form already had, at any speed, returns the first key of that second scan.
 * @type {(keys: Counter.Key[], field: Counter.Field | undefined, prefixes: string[]) => Counter.Key | undefined}
 */
export function firstKeyOfRescan(keys, field, prefixes) {
    const cards = namesIn(ungrouped(keys[0]?.draftBefore.card ?? '')).filter((card) => isCardLike(card, prefixes));

    for (const card of cards.filter(({ length }) => length <= keys.length)) {
        const start = keys.length - card.length;
        const strokes = keys.slice(start).map(({ stroke }) => stroke);
        const readings = [strokes.map(({ text }) => text).join(''), strokes.map(onUsKeyboard).join('')];

        // A short number may be the end of another card, whose scan has stalled. In Card, it may be typed in groups.
        const pause = card.length < LONG_NUMBER ? STALL_MS : SILENCE_MS;
        const isWhole = start === 0 || (field !== 'card' && strokes[0].at - keys[start - 1].stroke.at >= pause);
        if (readings.includes(card) && isWhole) return keys[start];
    }
    return undefined;
}

/**
 * Returns true for a `+` that a scanner may have meant as a digit. A Czech layout has `+` on the key 1.
 * @param {Counter.Keystroke} stroke
 */
export const isPlusOrDigit = (stroke) => stroke.text === '+' && /\d/.test(onUsKeyboard(stroke));

/**
 * Returns the last key if it is such a `+`, and has not come at the speed of a scanner.
 * @param {Counter.Key[]} keys
 */
export function typedPlusIn(keys) {
    const strokes = keys.slice(-2).map(({ stroke }) => stroke);
    const last = keys.at(-1);
    return last && isPlusOrDigit(last.stroke) && (strokes.length === 1 || !isFast(strokes)) ? last : undefined;
}

/** @param {Counter.Keystroke[]} strokes */
const isFast = (strokes) => strokes[strokes.length - 1].at - strokes[0].at <= KEY_MS * (strokes.length - 1);

/** @type {(field: Counter.Field, text: string, prefixes: string[]) => boolean} */
function isCardIn(field, text, prefixes) {
    // Order numbers have barcodes too.
    if (field === 'order' || field === 'of') return hasPrefix(text, prefixes) && text.includes('@');
    if (['sales', 'cash', 'to'].includes(field)) return hasPrefix(text, prefixes) || /^\d{4,}$/.test(text);
    return isCardLike(text, prefixes) && !/^\d+\.\d+$/.test(text);
}

/**
 * Returns the character that a scanner with a US layout has meant, or one that no name has.
 * @param {Counter.Keystroke} stroke
 */
function onUsKeyboard({ code = '', isShifted = false }) {
    if (code in US_KEYS) return US_KEYS[code][Number(isShifted)];
    if (code.startsWith('Key')) return isShifted ? code[3] : code[3].toLowerCase();
    return code.startsWith('Digit') && !isShifted ? code[5] : '?';
}
