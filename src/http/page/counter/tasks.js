// @ts-check
// The scripts of the tabs that work with existing cards. Each checks its draft, and then places one order.

import { startOf } from '../days.js';
import { Failed } from '../failure.js';
import { moment, namesIn, smallest, sum, wholeOf } from '../format.js';
import { isId } from '../ids.js';
import { mayRead, nameAndHome } from '../rights.js';
import { maskedCards, waitingAfter } from './cards.js';
import { checkAmount, checkCard, checkCards, checkShopAccount, checkUnresolved, findCard } from './checks.js';
import { PAY, place, REFUND } from './orders.js';
import { accountsOn, balanceSlip, isLoad, keptOf, originalOf } from './receipt.js';
import { balanceResult, frozenResult } from './results.js';
import { hasPrefix } from './scanner.js';
import { call, caught, choose, confirm } from './script.js';
import { otherDrawerReason } from './takings.js';

/** @typedef {Counter.Tab['run']} Task */

/** The route of a refund that names its accounts. */
const REFUND_TO = '/v1/transfers?within_ms=8000';

/** @type {Task} */
export function* sell(form) {
    const { draft, site } = form;
    if (draft.refusedSale?.isRetyped) yield* askWhichCardsPay(form, draft.refusedSale);

    const money = yield* checkAmount(form, 'Charge', draft.sales);
    const to = yield* checkShopAccount(form, 'sales');
    const from = [];
    for (const name of namesIn(draft.card)) {
        const card = yield* caught(findCard(form, name, to));
        if (card instanceof Failed) return withoutMistypedCard(card.asResult(), draft, from.length);
        from.push(card);
    }
    yield* checkUnresolved(from);

    const id = yield* call('newId');
    const terms = { at: site, alone: true, reference: draft.order, up_to: Boolean(draft.available) };
    const result = yield* place({ kind: 'sale', path: PAY, body: { id, from, to, ...money, ...terms } }, form);

    // Only the node checks a full name.
    const [outcome] = /** @type {Outcome[]} */ (result.answers ?? []);
    const { code, account = '' } = outcome?.reason ?? {};
    const isMistyped = code === 'unknown_account' && from.includes(account);
    return isMistyped ? withoutMistypedCard(result, draft, from.indexOf(account)) : result;
}

/**
 * Returns a failure that keeps the form of a sale with several cards, except for the card at one position.
 * @type {(failure: Counter.Message, draft: Counter.Draft, position: number) => Counter.Message}
 */
function withoutMistypedCard(failure, draft, position) {
    const cards = namesIn(draft.card).filter((_, index) => index !== position);
    if (!cards.length) return failure;

    const kept = { ...draft, card: waitingAfter(cards), refusedSale: { cards, order: draft.order } };
    return { ...failure, actions: {}, draft: kept };
}

/**
 * Asks before the cards of an earlier try pay a newly typed amount, because their holder may have left. An answer
 * starts the sale anew. No answer is a "yes", so Ctrl+Enter gives none.
 * @type {(form: Counter.Form, refused: NonNullable<Counter.Draft['refusedSale']>) => Counter.Script<void>}
 */
function* askWhichCardsPay({ draft, prefixes }, refused) {
    const cards = namesIn(draft.card);
    const earlier = cards.filter((card) => refused.cards.includes(card));
    const added = cards.filter((card) => !refused.cards.includes(card));
    if (!earlier.length) return;

    /** @param {string[]} some */
    const named = (some) => maskedCards(some, prefixes);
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
    const text = `${named(earlier)} ${earlier.length > 1 ? 'are' : 'is'} from the unfinished sale.`;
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
    const listed = (yield* call('payments', draft.of)).filter((one) => !one.refund_of);
    const payment = yield* findPayment(form, listed, cards);

    const reason = payment && otherDrawerReason(payment, form, draft.cash);
    if (reason) throw new Failed(409, reason);
    const original = payment ? originalIn(form, payment) : { reference: draft.of, cards };
    yield* checkUnresolved(original.cards ?? []);
    if (!money) yield* confirmWholeRefund(payment);

    // The node refunds the last payer first. It takes another order only with the refunding account, which the
    // counter knows for its own site's sales.
    const mayMissCard = money && cards.length > 0 && (payment ? [payment] : listed).some((one) => isShared(one, cards));
    const isOwn = payment && nameAndHome(String(payment.to))[1] === site;
    if (mayMissCard && !isOwn) yield* confirmLastPayerFirst(sum(money.amount, draft.sales));

    const id = yield* call('newId');
    const terms = { id, ...money, reference: `refund ${id}`, note: draft.reason, at: site, to_at: site };
    const payers = payment ? accountsOn(payment, 'from') : cards;
    if (mayMissCard && isOwn) {
        const to = payers.sort((one, other) => Number(cards.includes(one)) - Number(cards.includes(other)));
        const body = { ...terms, from: wholeOf(String(payment.to)), to, refund_of: payment.id, alone: true };
        return yield* place({ kind: 'refund', path: REFUND_TO, body, original }, form);
    }
    const body = { ...terms, of: payment?.id ?? draft.of, ...cards.length > 0 && { from: payers } };
    return yield* place({ kind: 'refund', path: REFUND, body, original }, form);
}

/**
 * Returns true if a payment has several payers, and one of them is not among these cards.
 * @type {(payment: Payment, cards: string[]) => boolean}
 */
function isShared(payment, cards) {
    const payers = accountsOn(payment, 'from');
    return payers.length > 1 && payers.some((payer) => !cards.includes(payer));
}

/** @type {(amount: string) => Counter.Script<void>} */
function confirmLastPayerFirst(amount) {
    const text = 'Several cards have paid this order. The last one is refunded first, and may not be the scanned card.';
    return confirm('Refund the last card?', text, `Refund ${amount}`);
}

/**
 * Returns the payment with an order number or id, or nothing if the node must search for it. A number alone is not
 * enough, because it may also be on another customer's receipt.
 * @type {(form: Counter.Form, listed: WholePayment[], cards: string[]) => Counter.Script<Payment | undefined>}
 */
function* findPayment(form, listed, cards) {
    const { of } = form.draft;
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

    const choices = Object.fromEntries(listed.map((one) => [labelOf(form, one), one]));
    const text = 'Choose the payment that is on the customer’s receipt.';
    return yield* choose({ kind: 'question', title: '', text }, choices);
}

/**
 * Describes a payment with masked cards. The end of its id tells it from one that looks the same.
 * @type {(form: Counter.Form, payment: WholePayment) => string}
 */
function labelOf(form, payment) {
    const { id, from, to, amount_text: amount, time_ms } = payment;
    const { isLoad: loads, cards = [] } = originalIn(form, payment);
    const other = wholeOf(loads ? from : to);

    const masked = maskedCards(cards, form.prefixes);
    const shop = hasPrefix(other, form.prefixes) ? maskedCards([other], form.prefixes) : other;
    const accounts = loads ? `from ${shop} to ${masked}` : `from ${masked} to ${shop}`;
    return `${sum(amount, to)} ${accounts}, ${moment(time_ms)}, id …${id.slice(-4)}`;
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
    const left = latest && keptOf(latest);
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
    return yield* place({ kind: 'refund', path: REFUND_TO, body, original }, form);
}

/** @type {(form: Counter.Form, payment: Payment) => Counter.Original} */
const originalIn = ({ prefixes, draft }, payment) => originalOf(payment, isLoad(payment, prefixes, draft.cash));
