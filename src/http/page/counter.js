// @ts-check
// The work at a shop's counter: a sale, its refund, a new card, a top-up, a pay-out, and a card that was lost.

import { Failed, newId } from './ask.js';
import { startOf } from './days.js';
import { accountLink, el, list, put, smallest, sum, typed, unitName, wholeOf } from './dom.js';
import { accountField, accountOf, amountField, field, reasonField, taskForm, valuesOf } from './forms.js';
import { nameAndHome } from './rights.js';

/** @typedef {import('./forms.js').Step} Step */

const PAY = '/v1/transfers?within_ms=6000';

/** The accounts of the shop, which this browser remembers: `sales` takes payments, and `cash` loads and pays out cards. */
export const shop = {
    /** @param {'sales' | 'cash'} role */
    get: (role) => localStorage.getItem(`paxbank-${role}`) ?? '',
    /** @type {(role: 'sales' | 'cash', account: string) => void} */
    set: (role, account) => localStorage.setItem(`paxbank-${role}`, account),
};

/**
 * Returns the form that chooses whose sales are shown.
 * @type {(site: string, changed: () => void) => HTMLFormElement}
 */
export function shopForm(site, changed) {
    const failure = el('span', { role: 'alert' });
    const choose = async (/** @type {Event} */ event) => {
        event.preventDefault();
        const { shop: text } = valuesOf(form);
        await Promise.resolve(text && accountOf(text, site)).then((account) => {
            shop.set('sales', account);
            put(failure);
            changed();
        }, (error) => put(failure, error.message));
    };
    const form = el('form', { class: 'whose', submit: choose, change: choose },
        accountField('Sales of', 'shop', { required: false, value: shop.get('sales'), placeholder: 'your shop’s account' }), failure);
    return form;
}

/** @type {(label: string, role: 'sales' | 'cash', attributes?: object) => HTMLElement[]} */
const shopField = (label, role, attributes) => accountField(label, 'shop', { value: shop.get(role), 'data-keep': true, ...attributes });

/**
 * Returns the field for the shop's account, and one for an amount that follows the unit of that account.
 * @type {(label: string, role: 'sales' | 'cash', isRequired?: boolean) => HTMLElement[]}
 */
function moneyFields(label, role, isRequired = true) {
    const amount = amountField('', shop.get(role));
    const input = /** @type {HTMLInputElement} */ (amount.control);
    input.required = isRequired;
    const change = (/** @type {{ target: HTMLInputElement }} */ { target }) => {
        const account = target.value.trim();
        amount.firstChild?.replaceWith(amountField('', account).firstChild ?? '');
        for (const [name, value] of Object.entries(typed(account))) input.setAttribute(name, value);
    };
    return [amount, ...shopField(label, role, { change, required: isRequired })];
}

/**
 * Returns a typed amount for a request. The node rejects it if the payer counts in another unit than the field named.
 * @type {(text: string, account: string) => { amount: string, unit: string }}
 */
const money = (text, account) => ({ amount: smallest(text, account), unit: unitName(account) });

/**
 * Returns what a card of an order has now, as the end of a sentence. That is empty if the answer lacks the card.
 * @type {(outcome: Outcome, card: string, words: (money: string) => string) => string}
 */
function standing({ accounts = [] }, card, words) {
    const row = accounts.find(({ account }) => account === card);
    return row ? `${words(sum(row.available_text, card))}${row.valid_through ? `, valid through ${row.valid_through}` : ''}` : '';
}

/** @param {Visit} visit */
export const saleForm = ({ site }) => taskForm('Charge the card',
    [accountField('Card', 'card', { placeholder: 'card-1, card-2' }), moneyFields('Paid to', 'sales'), field('Order number (optional)', 'order', { maxlength: 64 }),
        el('label', { class: 'check' }, el('input', { name: 'available', type: 'checkbox', 'data-keep': true }), 'Take what is available')],
    async ({ card, amount, shop: payee, order, available }, step) => {
        const [to, ...from] = await Promise.all([payee, ...card.split(/[\s,]+/).filter(Boolean)].map((name) => accountOf(name, site)));
        const paid = await step(PAY, { from, to, ...money(amount, payee), at: site, alone: true, reference: order, up_to: Boolean(available) });
        shop.set('sales', to);
        const { paid_before: before, refunded_text: back, rest_text: rest = '0' } = paid;
        const toPay = rest !== '0' && el('strong', {}, ` ${sum(rest, to)} is left to pay.`);
        if (before) return [`This order was paid before, and nothing was charged now.${back ? ` ${sum(back, to)} of it was given back.` : ''}`, toPay];
        const lines = (paid.parts ?? [{ ...paid, from: from[0] }]).flatMap((part) => [accountLink(wholeOf(part.from)),
            ` has paid ${sum(part.amount_text, to)}${standing(paid, wholeOf(part.from), (left) => `, and has ${left} left`)}. `]);
        return [...lines, toPay];
    });

/**
 * Returns the form that refunds a sale by its order number. This site decides, and the card can pay here again at once.
 * @param {Visit} visit
 */
export function orderRefundForm({ site }) {
    /** The references of refunds that may have been made, by order. A second click repeats such a refund. */
    const references = new Map();
    const account = shop.get('sales');
    const amount = amountField('', account);
    Object.assign(amount.control ?? {}, { required: false, placeholder: 'all that is left' });
    return taskForm('Give it back', [field('Order number or id', 'of', { required: true, maxlength: 64 }), amount, reasonField()],
        async ({ of, amount: text, reason }, step) => {
            if (!references.has(of)) references.set(of, `refund ${newId()}`);
            const refund = { of, reference: references.get(of), note: reason, at: site, to_at: site, ...(text && money(text, account)) };
            const made = await step('/v1/refunds?within_ms=8000', refund);
            references.delete(of);
            const cards = (made.parts ?? [made]).map((part) => wholeOf(part.to ?? ''));
            return [`${sum(made.amount_text, made.to ?? made.from)} is given back to ${list(cards)}`, ...cards.map((card) => standing(made, card, (has) => `. ${card} has ${has}`)), '.',
                made.other_payments && el('strong', {}, ` Not given back: ${list(made.other_payments)}, with the same order number.`)];
        });
}

/**
 * Loads a card. Out of an account of this site, that works while the site is cut off, and the card can pay here at once.
 * Returns the amount in words, and the answer.
 * @type {(card: string, values: Record<string, string>, site: string, step: Step) => Promise<[string, Outcome]>}
 */
async function load(card, { amount, shop: payer, reason }, site, step) {
    const from = await accountOf(payer, site);
    const topUp = { from, to: card, ...money(amount, payer), note: reason || 'top-up', ...(nameAndHome(from)[1] === site && { at: site, to_at: site, alone: true }) };
    const made = await step(PAY, topUp);
    shop.set('cash', from);
    return [sum(topUp.amount, card), made];
}

/**
 * Returns the account of a new card: one of this site, unless the name has another one.
 * @type {(name: string, site: string) => string}
 */
const newAccount = (name, site) => (name.includes('@') ? name : `${name}@${site}`);

/** Waits for no block, because a site that is cut off gets none. */
const OPEN = '/v1/accounts?wait=local&within_ms=6000';

/**
 * Returns a function that puts the steps which are done before the message of a failure, and throws it on.
 * @param {string} done
 */
const after = (done) => (/** @type {Failed} */ error) => {
    throw error instanceof Failed ? new Failed(error.status, `${done} ${error.message}`) : error;
};

/** @param {Visit} visit */
export const newCardForm = ({ site, rights }) => taskForm('Open the card',
    [field('Number or name', 'card', { required: true, placeholder: 'card-1001' }), rights.debit.length > 0 && moneyFields('Paid from', 'cash', false),
        field('Last day (optional)', 'day', { type: 'date' })],
    async (values, step) => {
        if (values.amount && !values.shop) throw new Failed(400, 'Please name the account that the money is paid from.');
        const card = newAccount(values.card, site);
        await step(OPEN, { account: card, ...(values.day && { expires_ms: startOf(values.day, 1) }) });
        const loaded = values.amount && await load(card, values, site, step).catch(after(`${card} is open.`));
        return [accountLink(card), loaded ? ` is open, and has ${standing(loaded[1], card, (has) => has) || loaded[0]}.` : ' is open.'];
    });

/** @type {(card: string, visit: Visit) => HTMLElement} */
export const topUpForm = (card, { site }) => taskForm('Load the card', [moneyFields('Paid from', 'cash'), reasonField()],
    async (values, step) => {
        const [amount, made] = await load(card, values, site, step);
        return `${amount} is loaded${standing(made, card, (has) => `, and the card has ${has}`)}.`;
    });

/**
 * Returns sentences about the money that stays on a card. `later` says how the money of silent sites is fetched.
 * @type {(outcome: Outcome, card: string, later?: string) => string}
 */
const leftBehind = ({ out_of_reach_text: left, out_of_reach_at: sites = [], not_heard: silent = [], held_text: held, owed_text: owed }, card, later = 'Repeat this later for the rest.') => [
    owed && ` ${sum(owed, card)} is owed for advances, which are paid first.`,
    held && ` ${sum(held, card)} is held.`,
    left ? ` ${sum(left, card)} stays on ${card}, because ${list(sites)} did not answer. ${later}`
        : silent.length > 0 && ` ${list(silent)} did not answer, and may have more. ${later}`,
].filter(Boolean).join('');

/** @type {(card: string, visit: Visit) => HTMLElement} */
export function payOutForm(card, { site }) {
    // A second click pays nothing, and must not hide what the first one has paid.
    let before = '';
    return el('div', {},
        el('p', { class: 'hint' }, 'All money of the card goes back to the shop, and you hand it out. Held money stays.'),
        taskForm('Pay out everything', shopField('Paid to', 'cash'), async ({ shop: payee }, step) => {
            const to = await accountOf(payee, site);
            const paid = await step(PAY, { from: card, to, all: true, at: site, alone: true, note: 'pay-out' });
            shop.set('cash', to);
            if (paid.amount_text === '0') return `${before ? `${before} was paid out before. ` : ''}Nothing was paid out now.${leftBehind(paid, card)}`;
            before = sum(paid.amount_text, card);
            return `Hand out ${before}.${leftBehind(paid, card)}`;
        }));
}

/** @type {(card: string, visit: Visit) => HTMLElement} */
export const replaceForm = (card, { site }) => el('div', {},
    el('p', { class: 'hint' }, 'This freezes the card, opens a new one, and moves the money there after its debts. Later top-ups and refunds follow.'),
    taskForm('Freeze and replace', [field('Number or name of the new card', 'card', { required: true })], async ({ card: name }, step) => {
        const to = newAccount(name, site);
        await step(`/v1/accounts/${encodeURIComponent(card)}/state?wait=local&within_ms=4000`, { state: 'frozen' });
        await step(OPEN, { account: to }).catch((error) => {
            // A typing error must not give the money to another customer.
            if (error.code !== 'account_exists' || !confirm(`${to} exists already. Move the money into it all the same?`)) after(`${card} is frozen.`)(error);
        });
        const moved = await step(`/v1/accounts/${encodeURIComponent(card)}/replace?within_ms=4000`, { to, at: site })
            .catch(after(`${card} is frozen, and ${to} is open.`));
        return [accountLink(to), ` replaces this card${moved.balance_text ? `, and has ${sum(moved.balance_text, card)}` : ''}.${leftBehind(moved, card, 'The rest follows by itself.')}`];
    }));
