// @ts-check
// The scripts that refund a payment. They ask first if the payment has a refund already, if the money may go to another
// card than the scanned one, if the order number has another spelling, or if no amount was entered.

import { Failed } from '../failure.js';
import { letterCasesOf, list, moment, sum, unitName, wholeOf } from '../format.js';
import { isId } from '../ids.js';
import { hasShopName, mayDebit, nameAndHome } from '../rights.js';
import { NO_ANSWER } from '../wording.js';
import { maskedCard, maskedCards, REPLACEMENTS_MAX } from './cards.js';
import { checkAmount, checkCard, checkCards, checkUnresolved } from './checks.js';
import { place, REFUND } from './orders.js';
import { accountsOn, isLoad, originalOf, shareOf } from './receipt.js';
import { readHistory, readListedHistory, refundsText } from './refunded.js';
import { repaymentObstacle } from './repaid.js';
import { hasPrefix } from './scanner.js';
import { call, caught, confirm, pick } from './script.js';
import { otherDrawerReason } from './takings.js';

/** @typedef {import('./refunded.js').History} History */

/** The route of a refund that names its accounts. */
const REFUND_TO = '/v1/transfers?within_ms=8000';

/** The most payments of other sites that the counter checks, each of which can take two requests. */
const SEARCHED_MAX = 25;

/**
 * Refunds a payment by its order number. This site decides, and the card can pay here again at once.
 * @type {Counter.Tab['run']}
 */
export function* refundOrder(form) {
    const { draft, site } = form;
    const typed = draft.amount ? yield* checkAmount(form, 'Refund', draft.sales) : undefined;
    const cards = yield* checkCards(form, draft.sales);
    const { payment, isRespelled } = yield* findPayment(form, cards);

    const reason = otherDrawerReason(payment, form, draft.cash);
    if (reason) throw new Failed(409, reason);
    const original = originalIn(form, payment);
    yield* checkUnresolved(original.cards);

    const history = yield* readHistory(payment, [...original.cards, ...cards]);
    const { money = typed, price } = original.isLoad ? yield* restOfLoad(payment, typed?.amount, history) : {};

    const holders = yield* scannedCardsFor(original.cards, cards);
    const payers = history.payers ?? accountsOn(payment, 'from');
    const scanned = payers.filter((card) => holders.has(card));
    const others = cards.length && !original.isLoad ? payers.filter((card) => !holders.has(card)) : [];

    // The node refunds the last payee first. It takes another order than the payers' only with the refunding account.
    const from = money && others.length > 0 && refundingAccount(payment, form);
    const payees = from ? [...others, ...scanned] : payers;
    const amount = money?.amount ?? String(leftOf(payment, history));
    const shares = sharesOf(BigInt(amount), payees, payment, history);
    const reachesOther = others.some((card) => !shares || shares.has(card));

    yield* confirmRefund(payment, money?.amount, history, {
        spelling: isRespelled && `No order has the number ${draft.of}, but one has ${payment.reference}.`,
        cards: (reachesOther || payers.length > 1) && sharesText(form, shares, payees, scanned),
        reachesOther,
    });

    const id = yield* call('newId');
    const terms = { id, ...money, reference: `refund ${id}`, note: draft.reason, at: site, to_at: site };
    const named = { ...terms, amount, refund_of: payment.id, alone: true };
    if (from) return yield* place({ kind: 'refund', path: REFUND_TO, body: { ...named, from, to: payees }, original }, form);

    // Only a request that names the new card takes a load back out of it.
    const holder = original.isLoad && holders.get(original.cards[0]);
    if (holder && holder !== original.cards[0]) {
        const body = { ...named, from: holder, to: payers };
        return yield* place({ kind: 'refund', path: REFUND_TO, body, original: { ...original, cards: [holder] }, price }, form);
    }

    const body = { ...terms, of: payment.id, ...cards.length > 0 && { from: accountsOn(payment, 'from') } };
    return yield* place({ kind: 'refund', path: REFUND, body, original, price }, form);
}

/**
 * Returns the account out of which this site refunds a sale, or nothing if the node must choose it. The node also waits
 * for another site's sale that is not settled yet.
 * @type {(payment: Payment, form: Counter.Form) => string | undefined}
 */
function refundingAccount({ to = '', height }, { site, rights, prefixes }) {
    const payee = wholeOf(to);
    if (nameAndHome(payee)[1] === site) return payee;
    if (!height || hasPrefix(payee, prefixes)) return undefined;

    // A till leaves another shop's account alone, even if it has the permission to debit it.
    const namesake = `${nameAndHome(payee)[0]}@${site}`;
    return (rights.till ? [namesake] : [payee, namesake]).find((account) => mayDebit(rights, account));
}

/**
 * Refunds the payment whose page is open. The site of the refunding account decides, even while it is offline.
 * @type {Counter.Tab['run']}
 */
export function* refundPayment(form) {
    const { payment, from: account } = /** @type {NonNullable<Counter.Setup['refund']>} */ (form.refund);
    const typed = yield* checkAmount(form, 'Refund', account);
    const payers = payment.parts?.map((part) => part.from) ?? payment.from;
    const successor = form.draft.card ? yield* checkCard(form, account) : undefined;

    const original = originalIn(form, payment);
    const [from, to] = original.isLoad ? [successor ?? account, payers] : [account, successor ?? payers];
    yield* checkUnresolved(original.cards);

    const history = yield* readHistory(payment, original.cards);
    const { money = typed, price } = original.isLoad && !successor ? yield* restOfLoad(payment, typed.amount, history) : {};
    yield* confirmRefund(payment, money.amount, history);

    const id = yield* call('newId');
    const locally = !from.includes('..') && { at: nameAndHome(from)[1], alone: true };
    const body = { id, from, to, ...money, refund_of: payment.id, note: form.draft.reason, ...locally };
    return yield* place({ kind: 'refund', path: REFUND_TO, body, original, price }, form);
}

/** @type {(form: Counter.Form, payment: Payment) => ReturnType<typeof originalOf>} */
const originalIn = ({ prefixes, draft }, payment) => originalOf(payment, isLoad(payment, prefixes, draft.cash));

// The question

/**
 * Returns the most that a payment can still get back.
 * @type {(payment: Payment, history: History) => bigint}
 */
const leftOf = (payment, { left, refunded }) => left ?? BigInt(payment.amount_text ?? 0) - refunded;

/**
 * Offers the rest of a load that cannot be refunded as wanted, because it has repaid a debt. Returns that rest with the
 * wanted amount as its `price`, or neither if no repayment is in the way.
 * @type {(load: Payment, amount: string | undefined, history: History)
 *     => Counter.Script<{ money?: { amount: string, unit: string }, price?: string }>}
 */
function* restOfLoad(load, amount, history) {
    const left = leftOf(load, history);
    const wanted = BigInt(amount ?? left);
    const [card] = accountsOn(load, 'to');
    const obstacle = wanted <= left && (yield* repaymentObstacle(card, load.id, wanted));
    if (!obstacle) return {};

    const { rest, text } = obstacle;
    if (!rest) throw new Failed(409, text);
    yield* confirm('Refund only the rest?', text, `Refund ${sum(rest, card)}`);
    return { money: { amount: String(rest), unit: unitName(card) }, price: String(wanted) };
}

/**
 * Asks one question with everything that speaks against a refund, unless the refund is impossible. Without an amount,
 * all that is left is refunded. The text about the `cards` is a reason to ask only if money `reachesOther` ones.
 * @param {Payment} payment
 * @param {string | undefined} amount
 * @param {History} history
 * @param {{ spelling?: string | false, cards?: string | false, reachesOther?: boolean }} [remarks]
 * @returns {Counter.Script<void>}
 */
function* confirmRefund(payment, amount, history, { spelling, cards, reachesOther } = {}) {
    const earlier = refundsText(history, String(payment.to));
    const left = leftOf(payment, history);
    if (left === 0n) throw new Failed(409, `This order has already been refunded in full. ${earlier}`);
    if (amount && BigInt(amount) > left) {
        throw new Failed(409, `At most ${sum(left, payment.to)} of this order can be refunded. ${earlier}`.trim());
    }
    if (amount && !spelling && !earlier && !reachesOther) return;

    const doubts = [spelling, earlier, cards, !amount && 'To refund only a part, enter its amount.'].filter(Boolean);
    const all = `all ${history.left ? sum(history.left, payment.to) : 'that is left'}`;
    const action = `Refund ${amount ? sum(amount, payment.to) : all}`;
    const titles = [
        reachesOther && 'Refund another card?',
        history.refunded > 0n && 'Refund this order again?',
        spelling && `Refund order ${payment.reference}?`,
    ];
    yield* confirm(titles.find(Boolean) || `${action}?`, doubts.join(' '), action);
}

/**
 * Divides a refund as the node does, starting with the last card. Returns nothing if that is in doubt, because it is
 * unknown which card has got an earlier refund.
 * @type {(amount: bigint, cards: string[], payment: Payment, history: History) => Map<string, bigint> | undefined}
 */
function sharesOf(amount, cards, payment, history) {
    const shares = new Map();
    let rest = amount;
    for (const card of [...cards].reverse()) {
        const left = leftFor(card, payment, history);
        const share = left < rest ? left : rest;
        if (share) shares.set(card, share);
        rest -= share;

        // A card that may have more left than is certain would get the rest first.
        if (rest && left !== shareOf(payment, 'from', card) - refundedTo(card, payment, history)) return undefined;
    }
    return rest ? undefined : shares;
}

/**
 * Returns the refunds that are known to have returned a card's share. A listed payment has the sum of the settled ones.
 * @type {(card: string, payment: Payment, history: History) => bigint}
 */
function refundedTo(card, payment, { refunds }) {
    const listed = refunds.reduce((all, refund) => all + shareOf(refund, 'to', card), 0n);
    const settled = BigInt(payment.parts?.find(({ from }) => wholeOf(from) === card)?.refunded_text ?? 0);
    return listed > settled ? listed : settled;
}

/**
 * Returns the part of a card's share in a payment that is not refunded. A refund whose card is unknown may be its own.
 * @type {(card: string, payment: Payment, history: History) => bigint}
 */
function leftFor(card, payment, history) {
    const others = accountsOn(payment, 'from').filter((payer) => payer !== card);
    const own = others.reduce((rest, other) => rest - refundedTo(other, payment, history), history.refunded);
    const left = shareOf(payment, 'from', card) - own;
    return left > 0n ? left : 0n;
}

/** @type {(form: Counter.Form, shares: Map<string, bigint> | undefined, payees: string[], scanned: string[]) => string} */
function sharesText({ prefixes, draft }, shares, payees, scanned) {
    if (!shares) return `It is unknown which card has got the earlier refunds, so ${maskedCards(payees, prefixes)} may each get money.`;

    const texts = [...shares].map(([card, share]) => {
        return `${maskedCard(card, prefixes)}${scanned.includes(card) ? ' (scanned)' : ''} gets ${sum(share, card)}`;
    });
    const missesScanned = draft.card && !scanned.some((card) => shares.has(card));
    return `${missesScanned ? 'The scanned card gets nothing. ' : ''}${list(texts)}.`;
}

// Finding the payment

/**
 * Returns the payment with an order number or id. A number alone is not enough, because it may also be on another
 * customer's receipt.
 * @type {(form: Counter.Form, cards: string[]) => Counter.Script<{ payment: Payment, isRespelled?: boolean }>}
 */
function* findPayment(form, cards) {
    const { of } = form.draft;
    const { payments, isRespelled } = yield* candidatesFor(of, cards, form.site);
    if (payments.length === 1 && (cards.length || payments[0].id === of.toUpperCase())) return { payment: payments[0], isRespelled };

    /** @type {Record<string, Payment>} */
    const choices = {};
    for (const payment of payments) choices[yield* labelOf(form, payment)] = payment;
    return { payment: yield* pick('Choose the payment that is on the customer’s receipt.', choices), isRespelled };
}

/**
 * Returns the payments that an order number and some cards can mean, or fails. Each source is slower than the one before.
 * @type {(of: string, cards: string[], site: string) => Counter.Script<{ payments: Payment[], isRespelled?: boolean }>}
 */
function* candidatesFor(of, cards, site) {
    // Shops that count their orders from 1 each day have used a number more often than one page can list.
    const ofCards = cards.length ? yield* paidWith(cards, yield* call('payments', of, cards)) : [];
    if (ofCards.length) return { payments: ofCards };

    /** @type {Payment[]} */
    let known = yield* call('payments', of, []);
    if (!known.length && isId(of)) known = yield* ifApproved({ id: of });
    const local = yield* paidWith(cards, known);
    if (local.length) return { payments: local };

    const { rows, absent } = yield* call('search', of);
    const news = rows.filter(({ id }) => !known.some((one) => one.id === id));
    const elsewhere = yield* paidWith(cards, news.slice(0, SEARCHED_MAX));
    if (elsewhere.length) return { payments: elsewhere };

    const respelled = known.length || rows.length ? [] : yield* inOtherLetterCases(of, cards);
    if (respelled.length !== 1) throw new Failed(404, absent.includes(site) ? NO_ANSWER : notFoundText(absent));
    return { payments: respelled, isRespelled: true };
}

/**
 * Returns the payments that this site knows under the other usual spellings of an order number.
 * @type {(of: string, cards: string[]) => Counter.Script<Payment[]>}
 */
function* inOtherLetterCases(of, cards) {
    const payments = [];
    for (const spelling of letterCasesOf(of).filter((one) => one !== of)) payments.push(...yield* call('payments', spelling, []));
    return yield* paidWith(cards, payments);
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
        const accounts = [...payers, ...accountsOn(payment, 'to')].filter((account) => !hasShopName(account));
        const hasReplacedCard = (yield* scannedCardsFor(accounts, cards)).size > 0;
        // Only a look-up finds a card that an order has listed, but has not needed.
        const at = payment.at ?? nameAndHome(payers[0])[1];
        if (hasReplacedCard || (yield* ifApproved({ id: payment.id, from: cards[0], at })).length) indirect.push(payment);
    }
    return indirect;
}

/**
 * Returns the scanned card for each account that is such a card, or was replaced by one.
 * @type {(accounts: string[], cards: string[]) => Counter.Script<Map<string, string>>}
 */
function* scannedCardsFor(accounts, cards) {
    const hasOtherCard = cards.some((card) => !accounts.includes(card));
    const held = new Map();
    for (const account of accounts) {
        let card = account;
        for (let left = hasOtherCard ? REPLACEMENTS_MAX : 0; left > 0 && card && !cards.includes(card); left -= 1) {
            card = (yield* call('condition', card)).replaced_by ?? '';
        }
        if (cards.includes(card)) held.set(account, card);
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
