// @ts-check
// Rewrites the node's messages, which are written for programmers and operators, for the people at a form.

import { sentence, wholeOf } from './format.js';

export const NO_ANSWER = 'The node is not responding.';

/** @type {Record<string, string>} The messages that are replaced as a whole, by their codes. */
const BY_CODE = {
    conflict: 'This order number was already used for a different order. Check it, or use a new number.',
    several: 'Several payments have this order number. Enter only the number, and choose the payment.',
    hidden_payers: 'This order was partly paid with a card that this till may not see. Enter the amount to refund.',
    other_unit: 'These accounts count in different units, so one cannot pay the other.',
    replaced: 'This card was replaced. Use the new card.',
    expired: 'The site no longer remembers orders of that time.',
    unauthorized: 'You are no longer signed in. Reload the page, and sign in again.',
};

/** @type {[RegExp, string][]} Messages that have no code of their own. */
const BY_TEXT = [
    [/^the amount must be at least.*/i, 'The amount must be more than 0.'],
    [/^the amount .* is larger than.*/i, 'The amount is too large.'],
    [/^the reference is \d+ bytes.*/i, 'The order number is too long.'],
    [/^the note is \d+ bytes.*/i, 'The reason is too long.'],
    [/^the reference has .*/i, 'The order number has a character that cannot be read. Type it again.'],
    [/^the note has .*/i, 'The reason has a character that cannot be read. Type it again.'],
    [/^the list has (\S+) twice.*/i, 'The card $1 was entered twice.'],
    [/^a list has 1 to (\d+) accounts.*/i, 'Enter 1 to $1 cards.'],
    [/^the name (".*?") .*/i, '$1 is not a valid number or name. Check it.'],
    [/^no payment with this reference.* no answer from (.+)\.$/i, 'This order may be from $1, which this site cannot reach.'],
    [/^no payment with this reference.*/i, 'No payment with this order number was found. Check the number and the card.'],
    [/.*Permission denied: \S+ may not debit (\S+?)\. .*/, 'You may not take money from $1.'],
    [/.*Permission denied: \S+ (.*?)(\.( .*)?)?$/, 'You $1.'],
];

/** @type {[RegExp, string][]} Messages that start or end with a field of the API. */
const BY_FIELD = [
    [/^from_ms is after to_ms.*/, 'The last day is before the first day.'],
    [/.*\(in `grace_ms`\)$/, 'The grace period is not valid.'],
    [/.*\(in `\w+_ms`\)$|^\w+_ms: .*/, 'The date is not valid.'],
    [/^invalid query string: (?!the ).*/, 'A filter is not valid. Check the dates and amounts.'],
    [/ \(in `[^`]+`\)$|^(invalid query string|accounts|after|before|every|name|prefix|zone): /, ''],
];

/** @type {[RegExp, string][]} The words of the operating system and of the network, with the addresses that they name. */
const RAW_ERRORS = [
    [/ Last error: .*/s, ''],
    [/(, so nothing was sent): .*/s, '$1.'],
    [/\S+:\d+ cannot be reached: .*|cannot communicate with \S+:\d+: .*/s, 'A site is unreachable.'],
    [/(the connection to node \S+ was lost): .*/s, '$1.'],
    [/ \(os error -?\d+\)/g, ''],
];

/** @param {string} text */
export const withoutRawErrors = (text) => RAW_ERRORS.reduce((rest, rule) => rest.replace(...rule), text);

const COMMAND = /\bpaxbank [a-z]|(^|[ `(])--[a-z]/;

/** A field of the API or a key of the access file, as the node's messages write them. */
const FIELD = /`[a-z_]+`|\[site\.NAME]|(^| )([a-z]+_ms|up_to|to_at|rest_to|never_expires)[.;]?( |$)|idempotency.key|omit the id/i;

/** @param {string} text */
const clausesOf = (text) => text.split(/(?<=[.;]) /);

/** @param {string[]} clauses */
const joined = (clauses) => clauses.filter(Boolean).join(' ').replace(/;$/, '') || 'Ask your manager for help';

/** @param {string} text */
export const withoutCommands = (text) => joined(clausesOf(text.replace(/ \(--[a-z-]+\)/g, '')).filter((clause) => !COMMAND.test(clause)));

/**
 * Returns a sentence without its clause about a field, or '' if that is its main clause.
 * @param {string} text
 */
function withoutField(text) {
    const [main, ...rest] = text.replace(/`([a-z]+)` permission/, '$1 permission').split(', ');
    if (FIELD.test(main)) return '';
    const kept = rest.filter((clause) => !FIELD.test(clause));
    return kept.length === rest.length ? [main, ...rest].join(', ') : sentence([main, ...kept].join(', '));
}

/** @param {string} text */
export const withoutFields = (text) => joined(clausesOf(text).map(withoutField));

/** @type {(text: string, rules: [RegExp, string][]) => string} */
function rewritten(text, rules) {
    const rule = rules.find(([pattern]) => pattern.test(text));
    return rule ? text.replace(...rule) : text;
}

/**
 * Returns a message as a sentence that names no field of the API.
 * @param {string} message
 */
export const formWords = (message) => sentence(withoutFields(rewritten(message, BY_FIELD)))
    .replace(/^(the|there|this|an?|write|unknown) /, (word) => word[0].toUpperCase() + word.slice(1));

/**
 * Returns the reason of a refusal or an error in a cashier's words.
 * @param {Reason} reason
 */
export function plainWords({ code = '', message = '' }) {
    if (Object.hasOwn(BY_CODE, code)) return BY_CODE[code];
    return formWords(rewritten(message, BY_TEXT).replace(/[\w:-]+\.\.[\w-]+@[\w-]+/g, wholeOf));
}

/**
 * Returns the reason why a result is still open.
 * @type {(reason: Reason, nextStep: string) => string}
 */
export function openWords({ code = '', message = '' }, nextStep) {
    const [, home] = /^Node (\S+), the home site of/.exec(message) ?? [];
    if (code === 'no_node' && nextStep !== 'person') return home ? `Site ${home} is unreachable.` : 'The site that decides is unreachable.';
    if (code === 'unknown_node') return `${message} This site is offline or behind, so it cannot rule out a new site.`;
    if (nextStep !== 'person') return 'The site has not decided yet.';
    return ['unauthorized', 'expired'].includes(code) ? BY_CODE[code] : 'The site cannot tell this till the result.';
}
