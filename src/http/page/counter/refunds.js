// @ts-check
// The scripts that refund a payment. They ask first if the payment has a refund already, if the money may go to another
// card than the scanned one, or if no amount was entered.

import { Failed } from '../failure.js';
import { list, moment, sum, wholeOf } from '../format.js';
import { isId } from '../ids.js';
import { nameAndHome } from '../rights.js';
import { maskedCards } from './cards.js';
import { checkAmount, checkCard, checkCards, checkUnresolved } from './checks.js';
import { place, REFUND } from './orders.js';
import { accountsOn, isLoad, originalOf, shareOf } from './receipt.js';
import { readHistory, readListedHistory, refundsText } from './refunded.js';
import { hasPrefix } from './scanner.js';
import { call, caught, choose, confirm } from './script.js';
import { otherDrawerReason } from './takings.js';

/** @typedef {import('./refunded.js').History} History */

/** The route of a refund that names its accounts. */
const REFUND_TO = '/v1/transfers?within_ms=8000';

/** The most replacements of one card that the counter follows. */
const REPLACEMENTS_MAX = 8;

/** The most payments of other sites that the counter checks, each of which can take two requests. */
const SEARCHED_MAX = 25;

/**
 * Refunds a payment by its order number. This site decides, and the card can pay here again at once.
 * @type {Counter.Tab['run']}
 */
export function* refundOrder(form) {
    const { draft, site } = form;
    const money = draft.amount ? yield* checkAmount(form, 'Refund', draft.sales) : undefined;
    const cards = yield* checkCards(form, draft.sales);
    const payment = yield* findPayment(form, cards);

    const reason = otherDrawerReason(payment, form, draft.cash);
    if (reason) throw new Failed(409, reason);
    const original = originalIn(form, payment);
    yield* checkUnresolved(original.cards);

    const history = yield* readHistory(payment, [...original.cards, ...cards]);
    const scanned = yield* heldByCustomer(original.cards, cards);
    const others = cards.length ? original.cards.filter((card) => !scanned.includes(card)) : [];

    // The node refunds the last payer first. It takes another order only with the refunding account, which the
    // counter knows for its own site's sales.
    const isOrdered = money && others.length > 0 && nameAndHome(String(payment.to))[1] === site;
    const ofScanned = scanned.reduce((all, card) => all + leftFor(card, payment, history), 0n);
    const mayMissCard = !isOrdered || BigInt(money.amount) > ofScanned;
    const receivers = mayMissCard ? others.filter((card) => leftFor(card, payment, history) > 0n) : [];
    const warning = receivers.length ? otherCardsText(form, receivers, ofScanned) : '';
    yield* confirmRefund(payment, money?.amount, history, warning);

    const id = yield* call('newId');
    const terms = { id, ...money, reference: `refund ${id}`, note: draft.reason, at: site, to_at: site };
    if (isOrdered) {
        const from = wholeOf(String(payment.to));
        const body = { ...terms, from, to: [...others, ...scanned], refund_of: payment.id, alone: true };
        return yield* place({ kind: 'refund', path: REFUND_TO, body, original }, form);
    }
    const body = { ...terms, of: payment.id, ...cards.length > 0 && { from: accountsOn(payment, 'from') } };
    return yield* place({ kind: 'refund', path: REFUND, body, original }, form);
}

/**
 * Refunds the payment whose page is open. The site of the refunding account decides, even while it is offline.
 * @type {Counter.Tab['run']}
 */
export function* refundPayment(form) {
    const { payment, from } = /** @type {NonNullable<Counter.Setup['refund']>} */ (form.refund);
    const money = yield* checkAmount(form, 'Refund', from);
    const payers = payment.parts?.map((part) => part.from) ?? payment.from;
    const to = form.draft.card ? yield* checkCard(form, from) : payers;

    const original = originalIn(form, payment);
    yield* checkUnresolved(original.cards);
    yield* confirmRefund(payment, money.amount, yield* readHistory(payment, original.cards));

    const id = yield* call('newId');
    const locally = !from.includes('..') && { at: nameAndHome(from)[1], alone: true };
    const body = { id, from, to, ...money, refund_of: payment.id, note: form.draft.reason, ...locally };
    return yield* place({ kind: 'refund', path: REFUND_TO, body, original }, form);
}

/** @type {(form: Counter.Form, payment: Payment) => ReturnType<typeof originalOf>} */
const originalIn = ({ prefixes, draft }, payment) => originalOf(payment, isLoad(payment, prefixes, draft.cash));

// The question

/**
 * Asks one question with everything that speaks against a refund. Without an amount, all that is left is refunded.
 * @type {(payment: Payment, amount: string | undefined, history: History, warning?: string) => Counter.Script<void>}
 */
function* confirmRefund(payment, amount, history, warning) {
    const earlier = refundsText(history, String(payment.to));
    if (history.left === 0n) throw new Failed(409, `This order has already been refunded in full. ${earlier}`);

    const doubts = [earlier, warning, !amount && 'To refund only a part, enter its amount.'].filter(Boolean);
    if (!doubts.length) return;

    const all = `all ${history.left ? sum(history.left, payment.to) : 'that is left'}`;
    const action = `Refund ${amount ? sum(amount, payment.to) : all}`;
    const title = warning ? 'Refund another card?' : history.refunded ? 'Refund this order again?' : `${action}?`;
    yield* confirm(title, doubts.join(' '), action);
}

/**
 * Returns the part of a card's share in a payment that is not refunded. A refund whose card is unknown may be its own.
 * @type {(card: string, payment: Payment, history: History) => bigint}
 */
function leftFor(card, payment, { refunds, refunded }) {
    const others = accountsOn(payment, 'from').filter((payer) => payer !== card);
    const toOthers = others.flatMap((other) => refunds.map((refund) => shareOf(refund, 'to', other)));
    const own = refunded - toOthers.reduce((all, amount) => all + amount, 0n);
    const left = shareOf(payment, 'from', card) - own;
    return left > 0n ? left : 0n;
}

/** @type {(form: Counter.Form, receivers: string[], ofScanned: bigint) => string} */
function otherCardsText({ prefixes }, receivers, ofScanned) {
    const named = maskedCards(receivers, prefixes);
    if (!ofScanned) return `The scanned card has no share left in this order, so the money goes to ${named}.`;
    return `The scanned card can get at most ${sum(ofScanned, receivers[0])}, and money may also go to ${named}.`;
}

// Finding the payment

/**
 * Returns the payment with an order number or id. A number alone is not enough, because it may also be on another
 * customer's receipt.
 * @type {(form: Counter.Form, cards: string[]) => Counter.Script<Payment>}
 */
function* findPayment(form, cards) {
    const { of } = form.draft;
    const payments = yield* candidatesFor(of, cards);
    if (payments.length === 1 && (cards.length || payments[0].id === of.toUpperCase())) return payments[0];

    /** @type {Record<string, Payment>} */
    const choices = {};
    for (const payment of payments) choices[yield* labelOf(form, payment)] = payment;
    const text = 'Choose the payment that is on the customer’s receipt.';
    return yield* choose({ kind: 'question', title: '', text }, choices);
}

/**
 * Returns the payments that an order number and some cards can mean, or fails. Each source is slower than the one before.
 * @type {(of: string, cards: string[]) => Counter.Script<Payment[]>}
 */
function* candidatesFor(of, cards) {
    // Shops that count their orders from 1 each day have used a number more often than one page can list.
    const ofCards = cards.length ? yield* paidWith(cards, yield* call('payments', of, cards)) : [];
    if (ofCards.length) return ofCards;

    /** @type {Payment[]} */
    let known = yield* call('payments', of, []);
    if (!known.length && isId(of)) known = yield* ifApproved({ id: of });
    const local = yield* paidWith(cards, known);
    if (local.length) return local;

    const { rows, absent } = yield* call('search', of);
    const news = rows.filter(({ id }) => !known.some((one) => one.id === id));
    const elsewhere = yield* paidWith(cards, news.slice(0, SEARCHED_MAX));
    if (!elsewhere.length) throw new Failed(404, notFoundText(absent));
    return elsewhere;
}

/** @param {string[]} absent */
function notFoundText(absent) {
    if (!absent.length) return 'No payment with this order number was found. Check the number and the card.';
    return `This order may be from ${list(absent)}, which this site cannot reach. `
        + 'Refund it there, or try again when the connection is back.';
}

/**
 * Returns those payments that are no refunds, and have one of the cards if any were scanned.
 * @type {(cards: string[], payments: Payment[]) => Counter.Script<Payment[]>}
 */
function* paidWith(cards, payments) {
    const refundable = payments.filter((payment) => payment.amount_text && !payment.refund_of);

    // In the order that has sold or topped up a card, the card is the payee.
    const direct = refundable.filter((payment) => [...accountsOn(payment, 'from'), ...accountsOn(payment, 'to')]
        .some((account) => !cards.length || cards.includes(account)));
    if (direct.length) return direct;

    const indirect = [];
    for (const payment of refundable) {
        const payers = accountsOn(payment, 'from');
        const hasReplacedPayer = (yield* heldByCustomer(payers, cards)).length > 0;
        // Only a look-up finds a card that an order has listed, but has not needed.
        const at = payment.at ?? nameAndHome(payers[0])[1];
        if (hasReplacedPayer || (yield* ifApproved({ id: payment.id, from: cards[0], at })).length) indirect.push(payment);
    }
    return indirect;
}

/**
 * Returns those accounts that were scanned, or whose money goes to a scanned card because it has replaced them.
 * @type {(accounts: string[], cards: string[]) => Counter.Script<string[]>}
 */
function* heldByCustomer(accounts, cards) {
    const hasOtherCard = cards.some((card) => !accounts.includes(card));
    const held = [];
    for (const account of accounts) {
        let card = account;
        for (let left = hasOtherCard ? REPLACEMENTS_MAX : 0; left > 0 && card && !cards.includes(card); left -= 1) {
            card = (yield* call('condition', card)).replaced_by ?? '';
        }
        if (cards.includes(card)) held.push(account);
    }
    return held;
}

/**
 * Describes a payment with masked cards. The end of its id tells it from one that looks the same.
 * @type {(form: Counter.Form, payment: Payment) => Counter.Script<string>}
 */
function* labelOf(form, payment) {
    const { id, from = '', to = '', amount_text: amount, time_ms = NaN } = payment;
    const { isLoad: loads, cards } = originalIn(form, payment);
    const other = wholeOf(loads ? from : to);

    const masked = maskedCards(cards, form.prefixes);
    const shop = hasPrefix(other, form.prefixes) ? maskedCards([other], form.prefixes) : other;
    const accounts = loads ? `from ${shop} to ${masked}` : `from ${masked} to ${shop}`;

    const { refunded } = yield* readListedHistory(payment, cards);
    const refunds = refunded ? `, ${sum(refunded, to)} already refunded` : '';
    return `${sum(amount, to)} ${accounts}, ${moment(time_ms)}, id …${id.slice(-4)}${refunds}`;
}

/** @type {(payment: Parameters<Counter.Ports['lookUp']>[0]) => Counter.Script<Outcome[]>} */
function* ifApproved(payment) {
    const found = yield* caught(call('lookUp', payment));
    return found instanceof Failed || found.outcome !== 'approved' ? [] : [found];
}
