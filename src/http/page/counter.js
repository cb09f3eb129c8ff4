// @ts-check
// The work at a shop's counter: a sale, its refund, a balance, a new card, a top-up, a pay-out, and a card that was lost.

import { Failed, newId, Question } from './ask.js';
import { startOf } from './days.js';
import { accountLink, el, list, moment, put, sleep, smallest, sum, typed, unitName, wholeOf } from './dom.js';
import { accountField, amountField, checkbox, drawer, field, namesIn, reasonField, taskForm } from './forms.js';
import { accountOf, readBalance } from './lookup.js';
import { isId, readPayments } from './payments.js';
import { payablePart } from './refusal.js';
import { Result } from './result.js';
import { nameAndHome } from './rights.js';
import { endText } from './schedule.js';
import { offlineWarnings, readOwnSite } from './sites.js';
import { REFUND, refundResult, standing } from './task.js';
import { till } from './till.js';
import { fundsAfter, isApproximate, notice, warn } from './warnings.js';
import { plainWords } from './wording.js';

const PAY = '/v1/transfers?within_ms=6000';

/** How often the counter checks whether its site is connected. */
const LOOK_MS = 2000;

/**
 * Returns the field for the shop's own account. If that account is known, the field is folded away.
 * @type {(label: string, role: 'sales' | 'cash', attributes?: object) => HTMLElement}
 */
function shopField(label, role, attributes) {
    const account = till.account(role);
    const input = accountField(label, 'shop', { value: account, 'data-keep': true, ...attributes });
    if (!account) return el('div', { class: 'own' }, input);
    const summary = el('summary', {}, `${label} ${account}`);
    const change = (/** @type {{ target: HTMLInputElement }} */ { target }) => put(summary, `${label} ${target.value}`);
    return el('details', { class: 'own', change }, summary, input);
}

/**
 * Returns the field for the shop's account, and one for an amount that follows the unit of that account.
 * @type {(label: string, role: 'sales' | 'cash', isRequired?: boolean) => HTMLElement[]}
 */
function moneyFields(label, role, isRequired = true) {
    const amount = amountField('', till.account(role));
    const input = /** @type {HTMLInputElement} */ (amount.control);
    input.required = isRequired;
    const change = (/** @type {{ target: HTMLInputElement }} */ { target }) => {
        const account = target.value.trim();
        amount.firstChild?.replaceWith(amountField('', account).firstChild ?? '');
        for (const [name, value] of Object.entries(typed(account))) input.setAttribute(name, value);
    };
    return [amount, shopField(label, role, { change, required: isRequired })];
}

/**
 * Returns a typed amount for a request. The node rejects it if the payer counts in another unit than the field named.
 * @type {(text: string, account: string) => { amount: string, unit: string }}
 */
function money(text, account) {
    const amount = smallest(text, account);
    if (amount === '0') throw new Failed(400, 'The amount must be more than 0.');
    return { amount, unit: unitName(account) };
}

/** @type {(text: string, site: string, shop: string) => Promise<string[]>} */
const cardsIn = (text, site, shop) => Promise.all(namesIn(text).map((name) => accountOf(name, site, { prefixes: till.prefixes(), unit: unitName(shop) })));

const orderField = () => field('Order number (optional)', 'order', { maxlength: 64 });

/** @param {Visit} visit */
const saleForm = ({ site }) => taskForm('Charge the card',
    [accountField('Card', 'card', { placeholder: '1004, 1005' }), moneyFields('Paid to', 'sales'), orderField(), checkbox('Take what is available', 'available')],
    async ({ card, amount, shop: payee, order: reference, available }, _, task) => {
        const to = await accountOf(payee, site);
        const from = await cardsIn(card, site, to);
        const order = { path: PAY, body: { id: newId(), from, to, ...money(amount, payee), at: site, alone: true, reference, up_to: Boolean(available) } };
        return sell(order, task);
    });

/**
 * Sends a sale. If the cards have only a part of the price, the refusal offers to take that part.
 * @type {(order: import('./orders.js').Order, task: import('./task.js').Task) => Promise<unknown>}
 */
async function sell(order, task) {
    const { from = [], to = '', amount = '0' } = order.body;

    /** @param {Reason} reason */
    const offers = (reason) => {
        const part = payablePart(amount, reason);
        // The amount on the button is the limit, even if the card has been topped up since.
        const take = () => task.submit(() => sell({ path: PAY, price: order.price ?? amount, body: { ...order.body, id: newId(), amount: part, up_to: true } }, task));
        return part ? { [`Take the available ${sum(part, to)}`]: take } : {};
    };
    const paid = await task.sendOrder(order, offers);
    till.remember('sales', to);

    return task.saleResult(order, paid, (paid.parts ?? [{ ...paid, from: from[0] }]).flatMap((part) => {
        const funds = fundsAfter(paid, wholeOf(part.from));
        return [accountLink(wholeOf(part.from)), ` has paid ${sum(part.amount_text, to)}${funds && `, and has ${funds}`}. `];
    }));
}

/**
 * Returns the fields with which a refund names its payment. An order number alone is not enough, because it may also be
 * on another customer's receipt.
 * @type {(of: string, cards: string[]) => Promise<{ of: string, from?: string[] }>}
 */
async function paymentToRefund(of, cards) {
    const { rows } = await readPayments({ reference: of, unsettled: 'true' }, {});
    const payments = rows.filter((row) => !row.refund_of);
    /** @param {WholePayment} payment */
    const payersOf = ({ parts }) => parts.map((part) => wholeOf(part.from));

    if (cards.length) {
        // In the order that has sold or topped up a card, the card is the payee.
        const own = payments.filter((payment) => [wholeOf(payment.to), ...payersOf(payment)].some((account) => cards.includes(account)));
        return own.length === 1 ? { of: own[0].id, from: payersOf(own[0]) } : { of, from: cards };
    }
    if (isId(of) && payments.every(({ id }) => id === of)) return { of };
    if (!payments.length) throw new Failed(404, `This site knows no order ${of}. Check the number, or enter the card that paid.`);

    const answers = payments.map((one) => [`${sum(one.amount_text, one.to)} from ${list(payersOf(one))} to ${wholeOf(one.to)}, ${moment(one.time_ms)}`, one.id]);
    throw new Question('Choose the payment that is on the customer’s receipt.', of, answers, '[name=of]');
}

/**
 * Returns the form that refunds a sale by its order number. This site decides, and the card can pay here again at once.
 * @param {Visit} visit
 */
function orderRefundForm({ site }) {
    const account = till.account('sales');
    const amount = amountField('', account);
    Object.assign(amount.control ?? {}, { required: false, placeholder: 'all that is left' });
    const fields = [field('Order number or id', 'of', { required: true, maxlength: 64 }), accountField('Card (optional)', 'card', { required: false }), amount, reasonField()];
    return taskForm('Refund', fields, async ({ of, card, amount: text, reason }, step) => {
        const payment = await paymentToRefund(of, await cardsIn(card, site, account));
        const refund = { ...payment, reference: `refund ${newId()}`, note: reason, at: site, to_at: site, ...(text && money(text, account)) };
        return refundResult(text ? 'Refunded' : 'Voided', await step(REFUND, refund), of);
    });
}

/** @param {Visit} visit */
const balanceForm = (visit) => taskForm('Show the balance', [accountField('Card', 'card', { placeholder: '1004' })], async (values) => {
    const card = await accountOf(values.card, visit.site, { prefixes: till.prefixes() });
    const balance = await readBalance(card, visit).catch((error) => {
        throw error.status === 400 ? new Failed(400, plainWords(error)) : error;
    });

    const { available_text: available, total_text: total, expires_ms: end, expired } = balance;
    return new Result('inquiry', `${isApproximate(balance) ? 'About ' : ''}${sum(available, card)} available`, [
        'This is the balance of ', accountLink(card), '.', total !== available && ` It has ${sum(total, card)} in total.`,
        end !== undefined && ` It ${expired ? 'was' : 'is'} valid through ${endText(end)}.`, notice(balance)]);
});

/**
 * Returns the payment that loads a card. Out of an account of this site, that works while the site is offline, and the
 * card can pay here at once.
 * @param {string} card
 * @param {Record<string, string>} values
 * @param {string} site
 */
async function topUp(card, { amount, shop: payer, reason }, site) {
    const from = await accountOf(payer, site);
    const locally = nameAndHome(from)[1] === site && { at: site, to_at: site, alone: true };
    return { id: newId(), from, to: card, ...money(amount, payer), note: reason || 'top-up', ...locally };
}

/** Waits for no block, because an offline site gets none. */
const OPEN = '/v1/accounts?wait=local&within_ms=6000';

/**
 * Returns a function that puts the steps which are done before the message of a failure, and throws it on.
 * @param {string} done
 */
const after = (done) => (/** @type {Failed} */ error) => {
    throw error instanceof Failed ? Object.assign(error, { message: `${done} ${error.message}` }) : error;
};

/** @param {Visit} visit */
export const newCardForm = ({ site, rights }) => taskForm('Open the card',
    [field('Number or name', 'card', { required: true, placeholder: '1001' }), till.mayPayFrom('cash') && [...moneyFields('Paid from', 'cash', false), orderField()],
        rights.schedule.length > 0 && field('Valid through (optional)', 'day', { type: 'date' })],
    async (values, step, task) => {
        if (values.amount && !values.shop) throw new Failed(400, 'Enter the account that the money is paid from.');
        const card = await till.newAccount(values.card);
        const payment = values.amount && await topUp(card, values, site);

        // A payment that opens its card cannot set an expiry date.
        if (!payment || values.day) await step(OPEN, { account: card, ...(values.day && { expires_ms: startOf(values.day, 1) }) });
        if (!payment) return [accountLink(card), ' is open.'];

        const order = { path: PAY, isLoad: true, body: { ...payment, open: !values.day, reference: values.order || `card ${payment.id}` } };
        const paid = await task.sendOrder(order);
        till.remember('cash', payment.from);
        return task.saleResult(order, paid, [accountLink(card), ` is open, and has ${fundsAfter(paid, card) || sum(payment.amount, card)}.`]);
    });

/** @type {(card: string, visit: Visit) => HTMLElement} */
export const topUpForm = (card, { site }) => taskForm('Load the card', [moneyFields('Paid from', 'cash'), reasonField()],
    async (values, _, task) => {
        const order = { path: PAY, isLoad: true, body: await topUp(card, values, site) };
        const paid = await task.sendOrder(order);
        till.remember('cash', order.body.from);
        return task.saleResult(order, paid, `${sum(order.body.amount, card)} was loaded.${standing(paid, card)}`);
    });

/** @type {(card: string, visit: Visit) => HTMLElement} */
export function payOutForm(card, { site }) {
    // A second click pays nothing, and must not hide what the first one has paid.
    let before = '';
    return el('div', {},
        el('p', { class: 'hint' }, 'This moves all funds of the card to the shop, and you hand them out in cash. Held funds stay on the card.'),
        taskForm('Pay out everything', [shopField('Paid to', 'cash')], async ({ shop: payee }, step) => {
            const to = await accountOf(payee, site);
            const paid = await step(PAY, { from: card, to, all: true, at: site, alone: true, note: 'pay-out' });
            till.remember('cash', to);
            if (paid.amount_text === '0') return `${before ? `${before} was paid out earlier. ` : ''}Nothing was paid out now.`;
            before = sum(paid.amount_text, card);
            return `Hand out ${before}.`;
        }));
}

/** @type {(card: string, visit: Visit) => HTMLElement} */
export const replaceForm = (card, { site }) => el('div', {},
    el('p', { class: 'hint' }, 'This freezes the card, opens a new one, repays any debts, and moves the remaining funds to the new card. Later top-ups and refunds go there too.'),
    taskForm('Freeze and replace', [field('Number or name of the new card', 'card', { required: true })], async ({ card: name }, step) => {
        const to = await till.newAccount(name);
        await step(`/v1/accounts/${encodeURIComponent(card)}/state?within_ms=3000`, { state: 'frozen' });
        await step(OPEN, { account: to }).catch((error) => {
            // A typing error must not give the money to another customer.
            if (error.code !== 'account_exists' || !confirm(`${to} already exists. Move the funds into it anyway?`)) after(`${card} is frozen.`)(error);
        });
        const moved = await step(`/v1/accounts/${encodeURIComponent(card)}/replace?within_ms=4000`, { to, at: site })
            .catch(after(`${card} is frozen, and ${to} is open.`));
        return [accountLink(to), ` replaces this card${moved.balance_text ? `, and has ${moved.balance_incomplete ? 'about ' : ''}${sum(moved.balance_text, card)}` : ''}.`];
    }));

/**
 * Returns the forms of the counter that the user may use, by their titles.
 * @param {Visit} visit
 */
export const counterForms = (visit) => ({
    'Take a payment': visit.rights.debit.length > 0 && (() => saleForm(visit)),
    'Refund an order': till.mayPayFrom('sales') && (() => orderRefundForm(visit)),
    'New card': visit.rights.open.length > 0 && (() => newCardForm(visit)),
    'Check a balance': visit.rights.debit.length > 0 && (() => balanceForm(visit)),
});

/**
 * Keeps a notice up to date that tells the cashier about an outage before a sale runs into it.
 * @type {(warning: HTMLElement, site: string) => Promise<void>}
 */
async function watchSite(warning, site) {
    for (; warning.isConnected; await sleep(LOOK_MS)) {
        if (!document.hidden) warn(warning, ...await readOwnSite().then((nodes) => offlineWarnings(site, nodes), (error) => [error.message]));
    }
}

/**
 * Shows a cashier's first view, which has nothing but the forms and their results.
 * @type {(root: HTMLElement, visit: Visit) => void}
 */
export function counter(root, visit) {
    const warning = notice();
    const forms = counterForms(visit);
    const denial = !Object.values(forms).some(Boolean) && el('p', { class: 'empty' }, 'Your token does not allow payments.');

    root.classList.add('counter');
    put(root, el('h1', {}, 'Counter ', el('small', {}, `site ${visit.site}`)), warning, denial, drawer(forms, true));
    root.querySelector('input')?.focus({ preventScroll: true });
    watchSite(warning, visit.site);
}
