// @ts-check
// Decides what a card is, and how the screen and the roll show one. Neither has more than half of its number, because
// the whole number is enough to pay.

import { list, sum, wholeOf } from '../format.js';
import { hasShopName, nameAndHome } from '../rights.js';
import { hasPrefix } from './scanner.js';

/** The most replacements of one card that the console follows. */
export const REPLACEMENTS_MAX = 8;

/** A shorter number is a part of many order numbers by chance, and is easy to guess anyway. */
const SECRET_LENGTH_MIN = 7;

/**
 * Returns true if an account is a customer's. Any account is, unless it lacks the cards' prefix and is a site's own, or
 * has the name of a shop's account at any site.
 * @param {string} account
 * @param {string[]} prefixes
 * @param {string[]} [shopAccounts] The shop's accounts, as far as they may have other names than the usual ones.
 */
export function isCard(account, prefixes, shopAccounts = []) {
    const [name, home] = nameAndHome(account);
    const isOfBusiness = name === home || hasShopName(account) || shopAccounts.some((one) => nameAndHome(one)[0] === name);
    return hasPrefix(account, prefixes) || !isOfBusiness;
}

/**
 * Returns the accounts of the shop that a counter knows.
 * @type {(setup: Counter.Setup & Partial<Counter.Form>) => string[]}
 */
export function shopAccountsOf({ shopAccounts = [], presets, draft }) {
    return [...shopAccounts, presets?.sales, presets?.cash, draft?.sales, draft?.cash].flatMap((one) => one || []);
}

/**
 * Returns the part of a card's name that differs between cards. Without a known prefix, it starts at the first digit.
 * @type {(card: string, prefixes: string[]) => string}
 */
function numberOf(card, prefixes) {
    const [name] = nameAndHome(card);
    const prefix = prefixes.find((one) => name.startsWith(one) && name !== one);
    return name.slice(prefix?.length).replace(prefix ? /^\D+(?=\d+$)/ : /^\D+(?=\d)/, '');
}

/** @param {string} number */
function masked(number) {
    const shown = Math.min(4, Math.floor(number.length / 2));
    return `•••• ${number.slice(number.length - shown)}`.trim();
}

/** @type {(card: string, prefixes: string[]) => string} */
export const maskedCard = (card, prefixes) => masked(numberOf(card, prefixes));

/** @type {(cards: string[], prefixes: string[]) => string} */
export const maskedCards = (cards, prefixes) => list(cards.map((card) => maskedCard(card, prefixes)));

/**
 * Returns a text for Card that has these cards, and waits for another.
 * @param {string[]} cards
 */
export const waitingAfter = (cards) => cards.map((card) => `${card}, `).join('');

/**
 * Masks the long numbers of some cards in a reference, even if they are written in groups. The rest stays for a refund.
 * @type {(reference: string, cards: string[], prefixes: string[]) => string}
 */
export function withoutNumbers(reference, cards, prefixes) {
    const numbers = cards.map((card) => numberOf(card, prefixes).replace(/[\W_]/g, ''))
        .filter(({ length }) => length >= SECRET_LENGTH_MIN);

    // One number may contain another.
    return numbers.sort((one, other) => other.length - one.length).reduce((text, number) => {
        return text && text.replace(new RegExp([...number].join('[\\W_]?'), 'gi'), masked(number));
    }, reference);
}

/** @type {(outcome: Partial<Outcome>, card: string) => ReceiptAccount | undefined} */
export const rowOf = ({ accounts }, card) => accounts?.find(({ account }) => account === wholeOf(card));

/**
 * Returns true if an account cannot pay. The node then reports nothing as available, whatever funds it has.
 * @param {AccountCondition} account
 */
export const isBlocked = ({ state = 'open', expired }) => state !== 'open' || Boolean(expired);

/**
 * Returns the balance of a card after an order, such as "about 5.00 EUR", or '' if the answer does not show it.
 * @type {(outcome: Partial<Outcome>, card: string) => string}
 */
export function balanceOn(outcome, card) {
    const row = rowOf(outcome, card);
    if (!row || isBlocked(row)) return '';
    return `${row.incomplete ? 'about ' : ''}${sum(row.available_text, card)}`;
}

/**
 * Returns the debt of a card after an order, or '' if its funds cover it, or if the answer does not show it.
 * @type {(outcome: Partial<Outcome>, card: string) => string}
 */
export function debtOn(outcome, card) {
    const row = rowOf(outcome, card);
    return row?.owed_text ? sum(row.owed_text, card) : '';
}

/**
 * Returns the word and the name by which a result or a receipt calls an account. Only a card's name is a secret.
 * @type {(account: string, prefixes: string[], shopAccounts?: string[]) => [string, string]}
 */
export function captionOf(account, prefixes, shopAccounts) {
    return isCard(account, prefixes, shopAccounts) ? ['Card', maskedCard(account, prefixes)] : ['Account', wholeOf(account)];
}

/** @type {(cards: string[], setup: Counter.Setup, outcome?: Partial<Outcome>) => Counter.CardLine[]} */
export const cardLines = (cards, setup, outcome = {}) => cards.map((card) => ({
    caption: captionOf(card, setup.prefixes, shopAccountsOf(setup)).join(' '),
    balance: balanceOn(outcome, card),
}));
