// @ts-check
// Turns typed texts into amounts and accounts. Where a text has two meanings, the cashier is asked.

import { Failed, Question } from '../failure.js';
import { namesIn, smallest, sum, unitName } from '../format.js';
import { nameAndHome } from '../rights.js';
import { isCard, shopAccountsOf } from './cards.js';
import { describe } from './results.js';
import { hasPrefix, isCardLike } from './scanner.js';
import { call, caught, confirm, pick } from './script.js';

/**
 * Returns the typed amount in the unit of an account. The node rejects it if the payer counts in another unit.
 * @type {(form: Counter.Form, verb: string, account: string) => Counter.Script<{ amount: string, unit: string }>}
 */
export function* checkAmount({ draft, prefixes, sentFrom }, verb, account) {
    const amount = smallest(draft.amount, account);
    if (amount === '0') throw new Failed(400, 'The amount must be more than 0.');

    const action = `${verb} ${sum(amount, account)}`;
    if (isCardLike(draft.amount, prefixes)) {
        yield* confirm(`${action}?`, 'This amount could be the number of a scanned card.', action);
    } else if (sentFrom === 'order' && isCardLike(draft.order, prefixes)) {
        yield* confirm(`${action}?`, `The order number ${draft.order} could be a scanned card.`, action);
    }
    return { amount, unit: unitName(account) };
}

/**
 * Returns the account that a look-up finds, or the one that the cashier chooses among its matches.
 * @type {(lookUp: Counter.Script<string>) => Counter.Script<string>}
 */
export function* oneAccount(lookUp) {
    const found = yield* caught(lookUp);
    if (typeof found === 'string') return found;
    if (!(found instanceof Question)) throw found;

    return yield* pick(found.message, found.choices);
}

/**
 * Fails for an account of the business, which would otherwise pay or be paid out like a customer's.
 * @type {(form: Counter.Form, account: string, shop?: string) => void}
 */
export function checkIsCard(form, account, shop = '') {
    if (isCard(account, form.prefixes, [shop, ...shopAccountsOf(form)])) return;

    const [name, home] = nameAndHome(account);
    const what = name === home ? `${name} is a site’s own account` : `${account} is a shop’s account`;
    throw new Failed(400, `${what}, and no card.`);
}

/**
 * Returns the card that a name or a number means. One in the unit of the shop's account is preferred.
 * @type {(form: Counter.Form, name: string, shop?: string) => Counter.Script<string>}
 */
export function* findCard(form, name, shop) {
    // Each site has its `cash`, so the look-up would first ask which one is meant.
    checkIsCard(form, name.includes('@') ? name : `${name}@${form.site}`, shop);
    const card = yield* oneAccount(call('account', name, { prefixes: form.prefixes, unit: shop && unitName(shop) }));
    checkIsCard(form, card, shop);
    return card;
}

/**
 * Returns the cards in the field Card.
 * @type {(form: Counter.Form, shop?: string) => Counter.Script<string[]>}
 */
export function* checkCards(form, shop) {
    const cards = [];
    for (const name of namesIn(form.draft.card)) cards.push(yield* findCard(form, name, shop));
    return cards;
}

/** @type {(form: Counter.Form, shop?: string) => Counter.Script<string>} */
export function* checkCard(form, shop) {
    if (form.account) return form.account;
    if (namesIn(form.draft.card).length !== 1) throw new Failed(400, 'Enter one card.');

    const [card] = yield* checkCards(form, shop);
    return card;
}

/** @type {(form: Counter.Form, field: 'sales' | 'cash' | 'to') => Counter.Script<string>} */
export function* checkShopAccount({ draft, prefixes }, field) {
    if (!draft[field]) throw new Failed(400, 'Enter the account that the money is paid from.');

    const account = yield* oneAccount(call('account', draft[field]));
    if (hasPrefix(account, prefixes)) {
        yield* confirm('', `${account} is a card. Use it in place of the shop’s account?`, `Use ${account}`);
    }
    return account;
}

/**
 * Asks before a new order for a card that has an unresolved one, because the cashier may be entering that one again.
 * @type {(cards: string[]) => Counter.Script<void>}
 */
export function* checkUnresolved(cards) {
    for (const order of yield* call('storedOrders')) {
        const accounts = [order.body.from, order.body.to, order.original?.cards].flat();
        if (!cards.some((card) => accounts.includes(card))) continue;

        const text = `${describe(order)} may have been made. Go on only if this is a different order.`;
        yield* confirm('This card has an unresolved order', text, 'This is a different order');
    }
}
