// @ts-check
// The scripts of the tabs that work with existing cards. Each checks its draft, and then places one order.

import { startOf } from '../days.js';
import { Failed } from '../failure.js';
import { list, moment, namesIn, smallest, sum, wholeOf } from '../format.js';
import { isId } from '../ids.js';
import { mayRead, nameAndHome } from '../rights.js';
import { maskedCard } from './cards.js';
import { checkAmount, checkCard, checkCards, checkShopAccount, checkUnresolved } from './checks.js';
import { PAY, place, REFUND } from './orders.js';
import { accountsOn, balanceSlip, isLoad, originalOf } from './receipt.js';
import { balanceResult, frozenResult } from './results.js';
import { call, caught, choose, confirm } from './script.js';

/** @typedef {Counter.Tab['run']} Task */

/** @type {Task} */
export function* sell(form) {
    const { draft, site } = form;
    if (draft.refusedSale?.isRetyped) yield* askWhichCardsPay(form, draft.refusedSale);

    const money = yield* checkAmount(form, 'Charge', draft.sales);
    const to = yield* checkShopAccount(form, 'sales');
    const from = yield* checkCards(form, to);
    yield* checkUnresolved(from);

    const id = yield* call('newId');
    const terms = { at: site, alone: true, reference: draft.order, up_to: Boolean(draft.available) };
    return yield* place({ kind: 'sale', path: PAY, body: { id, from, to, ...money, ...terms } }, form);
}

/**
 * Asks before the cards of a refused sale pay a newly typed amount, because their holder may have left. An answer
 * starts the sale anew. No answer is a "yes", so Ctrl+Enter gives none.
 * @type {(form: Counter.Form, refused: NonNullable<Counter.Draft['refusedSale']>) => Counter.Script<void>}
 */
function* askWhichCardsPay({ draft, prefixes }, refused) {
    const cards = namesIn(draft.card);
    const earlier = cards.filter((card) => refused.cards.includes(card));
    const added = cards.filter((card) => !refused.cards.includes(card));
    if (!earlier.length) return;

    /** @param {string[]} some */
    const named = (some) => list(some.map((card) => maskedCard(card, prefixes)));
    /** @type {(some: string[], order: string, key: string) => Counter.Action} */
    const charge = (some, order, key) => {
        return { draft: { card: some.join(', '), order, refusedSale: undefined }, submits: true, key };
    };

    /** @type {Record<string, Counter.Action>} */
    const actions = {
        ...added.length > 0 && { [`Only ${named(added)}`]: { ...charge(added, draft.order, 'F2'), tone: 'question' } },
        [named(cards)]: { ...charge(cards, draft.order || refused.order, 'F4'), tone: 'question' },
        Cancel: { answer: false },
    };
    const amount = sum(smallest(draft.amount, draft.sales), draft.sales);
    const text = `${named(earlier)} ${earlier.length > 1 ? 'are' : 'is'} from the refused sale.`;
    yield { prompt: { kind: 'question', title: `Which cards pay ${amount}?`, text, actions } };
    throw new Failed(400, 'Nothing was paid or changed.');
}

/** @type {Task} */
export function* topUp(form) {
    const load = yield* checkLoad(form);
    const to = yield* checkCard(form, load.from);
    if (yield* call('isFrozen', to)) return frozenResult(to, form);
    yield* checkUnresolved([to]);

    const id = yield* call('newId');
    return yield* place({ kind: 'load', path: PAY, body: { id, to, ...load } }, form);
}

/**
 * Returns the fields of a payment that loads a card.
 * @param {Counter.Form} form
 */
export function* checkLoad(form) {
    const { draft, site } = form;
    const money = yield* checkAmount(form, 'Load', draft.cash);
    const from = yield* checkShopAccount(form, 'cash');

    // Out of an account of this site, a load works offline, and the card can pay here at once.
    const locally = nameAndHome(from)[1] === site && { at: site, to_at: site, alone: true };
    // The closing report reads the note, because a limited shop may reject metadata.
    const marks = [draft.inCash ? 'cash' : 'non-cash', !locally && `at site ${site}`];
    const note = [...marks, draft.reason].filter(Boolean).join(': ');
    return { from, ...money, note, ...locally };
}

/**
 * Returns the label of a button that continues with a load.
 * @type {(label: string, isInCash: boolean) => string}
 */
export const cashLabel = (label, isInCash) => (isInCash ? label : `${label}, not in cash`);

/** @type {Task} */
export function* payOut(form) {
    const to = yield* checkShopAccount(form, 'cash');
    const from = yield* checkCard(form, to);
    if (yield* call('isFrozen', from)) return frozenResult(from, form);
    yield* checkUnresolved([from]);

    // An offline site would borrow a stated amount from its float, but never does that for `all`.
    const body = { id: yield* call('newId'), from, to, all: true, at: form.site, alone: true, note: 'pay-out' };
    const result = yield* place({ kind: 'payOut', path: PAY, body }, form);

    // A second click pays nothing, and must not hide what the first one has paid.
    const earlier = form.previous?.isPast ? undefined : form.previous?.approval;
    if (!earlier || result.approval) return result;
    return { ...result, advice: `${sum(earlier.amount_text, from)} was paid out earlier.` };
}

/** @type {Task} */
export function* previewPayOut(form) {
    const card = yield* checkCard(form, form.draft.cash);
    const result = balanceResult(card, yield* call('balance', card), form);
    return result.kind === 'no' ? result : { ...result, draft: { ...form.draft, card } };
}

/** @type {Task} */
export function* checkBalance(form) {
    const card = yield* checkCard(form);
    const balance = yield* call('balance', card);
    const result = balanceResult(card, balance, form);
    if (result.kind === 'no') return result;

    const actions = {
        'Print the balance': { isOffer: true, slip: balanceSlip(card, balance, yield* call('now'), form) },
        ...mayRead(form.rights, card) && { 'Show the statement': { isOffer: true, statementOf: card } },
    };
    return { ...result, actions };
}

/** @type {Task} */
export function* hold(form) {
    const from = yield* checkCard(form);
    const money = yield* checkAmount(form, 'Hold', from);
    const to = yield* checkShopAccount(form, 'to');
    yield* checkUnresolved([from]);

    // This counts back from the next day, because 23:59:59 comes twice if the clocks go back at midnight.
    const until_ms = startOf(form.draft.until, 1) - 1000;
    const body = { id: yield* call('newId'), from, to, ...money, until_ms };
    return yield* place({ kind: 'hold', path: '/v1/holds?within_ms=10000', body }, form);
}

/**
 * Refunds a payment by its order number. This site decides, and the card can pay here again at once.
 * @type {Task}
 */
export function* refundOrder(form) {
    const { draft, site } = form;
    const money = draft.amount ? yield* checkAmount(form, 'Refund', draft.sales) : undefined;
    const cards = yield* checkCards(form, draft.sales);
    const payment = yield* findPayment(draft.of, cards);

    const original = payment ? originalIn(form, payment) : { reference: draft.of, cards };
    yield* checkUnresolved(original.cards ?? []);
    if (!money) yield* confirmWholeRefund(payment);

    const id = yield* call('newId');
    const payers = cards.length > 0 && { from: payment ? accountsOn(payment, 'from') : cards };
    const terms = { reference: `refund ${id}`, note: draft.reason, at: site, to_at: site };
    const body = { id, of: payment?.id ?? draft.of, ...payers, ...money, ...terms };
    return yield* place({ kind: 'refund', path: REFUND, body, original }, form);
}

/**
 * Returns the payment with an order number or id, or nothing if the node must search for it. A number alone is not
 * enough, because it may also be on another customer's receipt.
 * @type {(of: string, cards: string[]) => Counter.Script<Payment | undefined>}
 */
function* findPayment(of, cards) {
    const listed = (yield* call('payments', of)).filter((payment) => !payment.refund_of);
    /** @type {Payment[]} */
    const payments = !listed.length && isId(of) ? yield* ifApproved({ id: of }) : listed;

    if (cards.length) {
        // In the order that has sold or topped up a card, the card is the payee.
        const own = payments.filter((payment) => [...accountsOn(payment, 'from'), ...accountsOn(payment, 'to')]
            .some((account) => cards.includes(account)));
        return own.length === 1 ? own[0] : undefined;
    }
    if (isId(of) && payments.every(({ id }) => id === of.toUpperCase())) return payments[0];
    if (!listed.length) {
        throw new Failed(404, `This site knows no order ${of}. Check the number, or enter the card that paid.`);
    }

    const choices = Object.fromEntries(listed.map((one) => {
        const accounts = `from ${list(accountsOn(one, 'from'))} to ${wholeOf(one.to)}`;
        return [`${sum(one.amount_text, one.to)} ${accounts}, ${moment(one.time_ms)}`, one];
    }));
    const text = 'Choose the payment that is on the customer’s receipt.';
    return yield* choose({ kind: 'question', title: '', text }, choices);
}

/** @type {(payment: Parameters<Counter.Ports['lookUp']>[0]) => Counter.Script<Outcome[]>} */
function* ifApproved(payment) {
    const found = yield* caught(call('lookUp', payment));
    return found instanceof Failed || found.outcome !== 'approved' ? [] : [found];
}

/** @type {(payment?: Payment) => Counter.Script<void>} */
function* confirmWholeRefund(payment) {
    // A list may lack the latest refunds of a payment.
    const [latest] = payment ? yield* ifApproved({ ...payment, from: accountsOn(payment, 'from') }) : [];
    const left = latest && BigInt(latest.amount_text ?? 0) - BigInt(latest.refunded_text ?? 0);
    if (left === 0n) throw new Failed(409, 'This order has already been refunded in full.');

    const action = `Refund all ${latest ? sum(left, latest.to) : 'that is left'}`;
    yield* confirm(`${action}?`, 'To refund only a part, enter its amount.', action);
}

/**
 * Refunds the payment whose page is open. The site of the refunding account decides, even while it is offline.
 * @type {Task}
 */
export function* refundPayment(form) {
    const { payment, from } = /** @type {NonNullable<Counter.Setup['refund']>} */ (form.refund);
    const money = yield* checkAmount(form, 'Refund', from);
    const payers = payment.parts?.map((part) => part.from) ?? payment.from;
    const to = form.draft.card ? yield* checkCard(form, from) : payers;

    const original = originalIn(form, payment);
    yield* checkUnresolved(original.cards ?? []);

    const id = yield* call('newId');
    const locally = !from.includes('..') && { at: nameAndHome(from)[1], alone: true };
    const body = { id, from, to, ...money, refund_of: payment.id, note: form.draft.reason, ...locally };
    return yield* place({ kind: 'refund', path: '/v1/transfers?within_ms=8000', body, original }, form);
}

/** @type {(form: Counter.Form, payment: Payment) => Counter.Original} */
const originalIn = ({ prefixes, draft }, payment) => originalOf(payment, isLoad(payment, prefixes, draft.cash));
