// @ts-check
// Puts the node's answers into a cashier's words. A result has an `approval` only if the order has really taken effect.
//
// A cashier may act on the colour, the title and the advice alone. Only a sale that is paid now and in full is green.

import { isApproximate } from '../answers.js';
import { packValidity, validityText } from '../expiry.js';
import { list, moment, sentence, sum } from '../format.js';
import { timeOf } from '../ids.js';
import { refusal } from '../refusal.js';
import { cardLines, debtOn, isBlocked, isCard, maskedCard, maskedCards, rowOf, shopAccountsOf } from './cards.js';
import { accountsOn, isLoad, isPaidInCash, isPartlyPaidOut, shareOf, toSuccessors } from './receipt.js';

/** @typedef {(order: Counter.Order, outcome: Outcome, setup: Counter.Setup) => Counter.Message} Wording */

/** @type {Partial<Record<Counter.Order['kind'], string>>} */
const NOUNS = { load: 'load', payOut: 'pay-out', refund: 'refund', hold: 'hold', charge: 'charge of a hold' };

/** The number of packs that fit below the headline of a balance. "Details" has the later ones. */
const FIRST_PACKS = 3;

const FROM_DRAWER = 'In cash, from the drawer.';

/**
 * Returns an order without its accounts, such as "The payment of 4.00 EUR".
 * @param {Counter.Order} order
 */
export function describeBriefly({ kind, body, original }, amount = body.amount) {
    const [payer] = [body.from ?? original?.cards ?? []].flat();
    return `The ${NOUNS[kind] ?? 'payment'}${amount && payer ? ` of ${sum(amount, payer)}` : ''}`;
}

/**
 * Returns an order as the subject of a sentence, such as "The payment of 4.00 EUR from card-7@A to sales@A".
 * @param {Counter.Order} order
 */
export function describe(order, amount = order.body.amount) {
    const { body, original } = order;
    const payers = [body.from ?? original?.cards ?? []].flat();
    return [
        describeBriefly(order, amount),
        body.of && `for order ${original?.reference || body.of}`,
        body.to && `from ${list(payers)} to ${list([body.to].flat())}`,
    ].filter(Boolean).join(' ');
}

/** @param {Counter.Order} order */
export function cardsOf({ kind, body, original }) {
    return original?.cards ?? [(kind === 'load' ? body.to : body.from) ?? []].flat();
}

/**
 * Returns true if another request has paid the order number, and none of this order's attempts.
 * @type {(order: Counter.Order, paid: Outcome) => boolean}
 */
export const isEarlier = ({ body }, { paid_before: id = body.id }) => id !== body.id;

/**
 * Returns the part of a sale's price that its cards have not paid. A later refund does not add to it.
 * @type {(order: Counter.Order, approval: Outcome) => bigint}
 */
export function leftToPay({ price, body }, approval) {
    return BigInt(price ?? body.amount ?? 0) - BigInt(approval.amount_text ?? 0);
}

// Refusals

/** @type {Wording} */
export function refusedResult(order, outcome, setup) {
    const { prefixes, refund } = setup;
    if (order.isGivenUp) {
        const text = `${describe(order)} was not made, and never will be.`;
        const warning = `${describeBriefly(order)} was not made.`;
        return { kind: 'no', title: 'Cancelled', cards: cardLines(cardsOf(order), setup), warning, text };
    }

    const { reason = {} } = outcome;
    const { from, of } = order.body;
    const text = from && !of ? refusal({ ...order.body, from }, reason) : sentence(reason.message);
    // These forms are not on the counter, and their users want the whole reason.
    if (refund || ['hold', 'charge', 'other'].includes(order.kind)) return { kind: 'no', title: 'Refused', text };

    // Nothing but a lack of funds makes the balance a part of the reason.
    const cards = cardsOf(order);
    const hasBalances = order.kind === 'sale' && cards.every((card) => rowOf(outcome, card));
    const lacksFunds = hasBalances && text.startsWith('Insufficient funds');
    const cause = lacksFunds ? 'Insufficient funds.' : briefly(text, cards, prefixes);

    return {
        kind: 'no',
        title: 'Refused',
        cards: cardLines(cards, setup, lacksFunds ? outcome : {}),
        warning: conditionOf(outcome, cards, prefixes) ?? cause,
        text,
    };
}

/**
 * Returns the reason of a refusal with masked cards. Of one about funds, only the first sentence is left.
 * @type {(text: string, cards: string[], prefixes: string[]) => string}
 */
function briefly(text, cards, prefixes) {
    const reason = /^(Only|Insufficient) /.test(text) ? text.split(/(?<=\.) /)[0] : text.replace(/^Not paid\. /, '');
    return reason.replace(/[\w.:-]+@[\w-]+/g, (name) => (cards.includes(name) ? maskedCard(name, prefixes) : name));
}

/**
 * Returns the result for a frozen or replaced card, which offers nothing for that card, because its holder may be a thief.
 * @type {(card: string, condition: Partial<AccountCondition>, setup: Counter.Setup) => Counter.Message}
 */
export function frozenResult(card, { replaced_by: successor }, setup) {
    const cards = cardLines([card], setup);
    if (successor) {
        const text = `${card} was replaced, so it cannot pay, and its money is on the new card.`;
        return { kind: 'no', title: 'This card was replaced', advice: 'Ask for the new card.', cards, text };
    }

    const text = `${card} is frozen, so it cannot pay, and the counter neither loads it nor pays it out.`;
    return { kind: 'no', title: 'This card is frozen', advice: 'Ask a manager.', cards, text };
}

// Approvals

/** @type {Wording} */
export function approvedResult(order, approval, setup) {
    const { amount, from = approval.from ?? approval.to, to } = order.body;
    /** @type {(kind: 'yes' | 'done', text: string) => Counter.Message} */
    const plain = (kind, text) => ({ kind, title: '', text, approval });

    switch (order.kind) {
        case 'sale': return doubtfulResult(order, approval, setup) ?? soldResult(order, approval, setup);
        case 'load': return doubtfulResult(order, approval, setup) ?? loadedResult(order, approval, setup);
        case 'payOut': return paidOutResult(order, approval, setup);
        case 'refund': return (isEarlier(order, approval) ? earlierResult : refundedResult)(order, approval, setup);
        case 'hold': return plain('done', `${sum(amount, String(from))} is held for ${to}.`);
        case 'charge':
            return plain('yes', `${sum(amount, String(from))} was charged, and the rest of the hold was released.`);
        case 'other':
            return plain('done', `${describe(order)} was made${order.isGivenUp ? ' before it was cancelled' : ''}.`);
    }
}

/**
 * Returns the result of an approval that may have moved no money now. A voided or repeated order is approved, too.
 * @type {(...args: Parameters<Wording>) => Counter.Message | undefined}
 */
function doubtfulResult(order, approval, setup) {
    if (approval.kept_text === '0') {
        const text = 'This order was refunded, and nothing was charged now. Use a new order number.';
        return { kind: 'earlier', title: 'Voided earlier', text };
    }
    if (!approval.kept_text) {
        const text = 'This order was paid, but may have been refunded since. Look it up before you hand anything over.';
        return { kind: 'unknown', title: 'Result unknown', text };
    }
    return isEarlier(order, approval) ? earlierResult(order, approval, setup) : undefined;
}

/** @type {Wording} */
function earlierResult(order, approval, setup) {
    const cards = cardsOf(order);
    const verb = order.kind === 'refund' ? 'refunded' : 'paid';
    const amount = sum(approval.kept_text ?? approval.amount_text, approval.to);
    const time = moment(approval.time_ms ?? timeOf(approval.paid_before ?? approval.id));

    return {
        kind: 'earlier',
        title: order.kind === 'sale' ? 'Nothing charged now' : `Already ${verb}`,
        advice: order.kind === 'sale' ? 'A new purchase needs a new order number.' : 'No money was moved now.',
        cards: cardLines(cards, setup, approval),
        warning: `This order was ${verb} earlier: ${amount} on ${time}.`,
        text: `The earlier id is ${approval.paid_before}.${funds(approval, cards)}`,
        approval,
    };
}

/** @type {Wording} */
function soldResult(order, approval, setup) {
    const { body } = order;
    const cards = accountsOn(approval, 'from');
    const text = cards.flatMap((card) => {
        const left = fundsOf(approval, card);
        const share = sum(shareOf(approval, 'from', card), card);
        return [{ account: card }, ` has paid ${share}${left && `, and has ${left}`}. `];
    });

    const refunded = BigInt(approval.amount_text ?? 0) - BigInt(approval.kept_text ?? 0);
    const warning = [
        refunded > 0n && `Another ${sum(refunded, String(body.to))} was paid, and has been refunded.`,
        approval.kept_may_be_outdated && 'It may have been refunded at an unreachable site.',
        ...passedOver(order, approval, setup),
        ...debtsAfter(approval, cards, setup),
    ].filter(Boolean).join(' ');
    const common = { ...summaryOf(approval, cards, setup, warning || undefined), text };

    const paid = sum(approval.kept_text, String(body.to));
    const due = leftToPay(order, approval);
    if (due <= 0n) return { kind: 'yes', title: `Paid ${paid}`, ...common };

    const title = `${sum(due, String(body.to))} left to pay`;
    return { kind: 'partial', title, advice: `Partly paid: ${paid}. Collect the rest.`, ...common };
}

/**
 * Returns a sentence for each card of a sale that a later card has paid for, although it has funds or is blocked.
 * @type {(order: Counter.Order, approval: Outcome, setup: Counter.Setup) => string[]}
 */
function passedOver({ body }, approval, { prefixes }) {
    const listed = [body.from ?? []].flat();
    const last = listed.map((card) => shareOf(approval, 'from', card) > 0n).lastIndexOf(true);

    return listed.slice(0, Math.max(0, last)).flatMap((card) => {
        const row = rowOf(approval, card);
        const name = maskedCard(card, prefixes);
        const hasPaid = shareOf(approval, 'from', card) > 0n;
        if (row && isBlocked(row) && !hasPaid) return `${name} was skipped, because it ${blockOf(row)}`;
        if (!row || row.available_text === '0' || !approval.out_of_reach_text) return [];
        return hasPaid ? `${name} has paid only a part, because its other funds cannot be reached.`
            : `${name} was skipped, because its funds cannot be reached.`;
    });
}

/**
 * Returns a sentence for each card that is in debt after a sale. A bare figure would look like an amount to collect.
 * @type {(approval: Outcome, cards: string[], setup: Counter.Setup) => string[]}
 */
function debtsAfter(approval, cards, { prefixes }) {
    // A blocked card has a more urgent warning.
    if (conditionOf(approval, cards, prefixes)) return [];

    return cards.flatMap((card) => {
        const debt = debtOn(approval, card);
        const name = cards.length > 1 ? maskedCard(card, prefixes) : 'The card';
        return debt ? `${name} owes ${debt}, which a top-up repays.` : [];
    });
}

/** @type {Wording} */
function loadedResult({ body, debt }, approval, setup) {
    const [card] = accountsOn(approval, 'to');
    const payees = accountsOn(toSuccessors(approval), 'to');
    const amount = sum(approval.kept_text, card);
    const isNew = 'open' in body;

    const summary = summaryOf(approval, payees, setup, forwardingOf(approval, setup));
    const repaid = BigInt(approval.repaid_text ?? 0);
    const repayment = debt && debtText(card, repaid, BigInt(debt.owed) - repaid);

    return {
        kind: 'loaded',
        title: `${isNew ? 'Card sold for' : 'Loaded'} ${amount}`,
        advice: isPaidInCash(body) ? `Take ${amount} in cash.` : 'Take no cash.',
        ...summary,
        warning: [summary.warning, repayment].filter(Boolean).join(' ') || undefined,
        text: isNew
            ? [{ account: card }, ` is open, and has ${fundsOf(approval, card) || amount}.`]
            : `${sum(approval.amount_text, card)} was loaded.${funds(approval, [card].filter((one) => payees.includes(one)))}`,
    };
}

/**
 * Returns a sentence about the replaced cards among the payees of an approval, if there are any.
 * @type {(approval: Outcome, setup: Counter.Setup) => string | undefined}
 */
function forwardingOf(approval, { prefixes }) {
    const replaced = accountsOn(approval, 'to').filter((payee) => rowOf(approval, payee)?.replaced_by);
    return replaced.length ? `The new card has it, because ${maskedCards(replaced, prefixes)} was replaced.` : undefined;
}

/** @type {Wording} */
function paidOutResult({ body }, approval, setup) {
    const card = String(body.from);
    const amount = approval.kept_text ?? approval.amount_text;
    const unread = rowOf(approval, card) ? undefined : 'Check the balance before you keep the card.';
    const warning = isPartlyPaidOut(approval, card) ? 'The customer keeps the card for the rest.' : unread;
    const isCustomers = isCard(card, setup.prefixes, shopAccountsOf(setup));
    const summary = summaryOf(approval, [card], setup, isCustomers ? warning : undefined);

    if (amount === '0') {
        const text = `Nothing was paid out now.${funds(approval, [card])}`;
        return { kind: 'no', title: 'Hand out nothing', ...summary, text, approval: undefined };
    }
    const text = `This amount was paid out.${funds(approval, [card])}`;
    return { kind: 'cash-out', title: `Hand out ${sum(amount, card)}`, advice: FROM_DRAWER, ...summary, text };
}

/** @type {Wording} */
function refundedResult(order, approval, setup) {
    const { original = {}, price } = order;
    const { prefixes, presets } = setup;
    const payees = accountsOn(toSuccessors(approval), 'to');
    const amount = sum(approval.amount_text, payees[0]);
    // If the node has searched for the payment, only the accounts of its refund show that it was a load.
    const wasLoad = original.isLoad ?? isLoad({ from: payees[0], to: approval.from }, prefixes, presets?.cash ?? '');
    const cards = wasLoad ? accountsOn(approval, 'from') : payees;

    const rest = price && sum(BigInt(price) - BigInt(approval.amount_text ?? 0), payees[0]);
    const others = approval.other_payments?.length ? 'This order number has other payments, too.' : undefined;
    const moved = forwardingOf(approval, setup);
    const summary = summaryOf(approval, cards, setup, rest ? `${rest} stays booked as a load.` : others ?? moved);
    const shown = wasLoad ? cards : accountsOn(approval, 'to').filter((payee) => payees.includes(payee));
    const text = `${amount} was refunded to ${payeesText(approval, setup)}.${funds(approval, shown)}`;

    return { ...cashAfterRefund({ ...original, isLoad: wasLoad }, amount, payees[0]), ...summary, text };
}

/**
 * Lists the accounts that get a refund. The holder of a replaced card may be a thief, so the counter masks a successor.
 * A payment's page masks no account.
 * @type {(approval: Outcome, setup: Counter.Setup) => string}
 */
function payeesText(approval, { prefixes, refund }) {
    const known = accountsOn(approval, 'to');
    /** @param {string} payee */
    const nameOf = (payee) => (known.includes(payee) || refund ? payee : maskedCard(payee, prefixes));
    return list(accountsOn(toSuccessors(approval), 'to').map(nameOf));
}

/**
 * Returns what the cashier does with the drawer. Before a void, she may not have touched any cash yet.
 * @type {(original: Counter.Original, amount: string, payee: string)
 *     => Pick<Counter.Message, 'kind' | 'title' | 'advice'>}
 */
function cashAfterRefund({ isLoad: wasLoad, isCash, isVoid, rest }, amount, payee) {
    const title = `${isVoid ? 'Voided' : 'Refunded'} ${amount}`;
    if (!wasLoad && isCash) return { kind: 'loaded', title, advice: 'Take back the cash, if you have handed it out.' };
    if (!wasLoad) {
        const cash = rest ? `Return the other ${sum(rest, payee)} too, if you have collected it.` : 'Hand out no cash.';
        return { kind: 'voided', title, advice: `It is back on the card. ${cash}` };
    }

    if (isCash) {
        const advice = isVoid ? 'In cash, if you have taken it.' : FROM_DRAWER;
        return { kind: 'cash-out', title: `Hand back ${amount}`, advice };
    }
    if (isCash === false) return { kind: 'voided', title, advice: 'Hand back no cash, because none was taken.' };
    return { kind: 'voided', title, advice: 'It is unknown whether cash was taken. Ask a manager.' };
}

/** @type {(card: string, balance: Balance, setup: Counter.Setup) => Counter.Message} */
export function balanceResult(card, balance, setup) {
    if (balance.state === 'frozen' || balance.replaced_by) return frozenResult(card, balance, setup);

    const { available_text: available, total_text: total } = balance;
    const inTotal = total === available ? '' : ` It has ${sum(total, card)} in total.`;
    const packs = (balance.packs ?? []).map((pack) => ` ${packValidity(pack)}: ${sum(pack.left_text, card)}.`);
    const later = packs.slice(FIRST_PACKS).join('');
    const firstPacks = packs.slice(0, FIRST_PACKS).join('') + (later && ' “Details” has the later packs.');

    return {
        kind: 'inquiry',
        title: `${isApproximate(balance) ? 'About ' : ''}${sum(available, card)} available`,
        advice: (validityText(balance) + firstPacks).trim(),
        cards: cardLines([card], setup),
        warning: isBlocked(balance) ? `This card ${blockOf(balance)}` : standingDebtText(card, balance),
        text: ['This is the balance of ', { account: card }, `.${inTotal}${later}`],
        answers: [balance],
    };
}

// Parts of results

/**
 * Returns the sentences about a card's debt, without which its balance looks wrong to its holder.
 * @type {(card: string, repaid: bigint, owed: bigint) => string | undefined}
 */
export function debtText(card, repaid, owed) {
    const rest = owed > 0n ? ` It still owes ${sum(owed, card)}.` : '';
    if (repaid > 0n) return `The card has repaid ${sum(repaid, card)} for an earlier sale.${rest}`;
    return owed > 0n ? `The card owes ${sum(owed, card)} for an earlier sale. The balance already allows for that.` : undefined;
}

/**
 * Returns the sentences about the debt in a balance, which needs a top-up if the card's funds do not cover it.
 * @type {(card: string, balance: Balance) => string | undefined}
 */
function standingDebtText(card, { owed_text: owed = '0', total_text: total }) {
    if (BigInt(owed) <= BigInt(total)) return debtText(card, 0n, BigInt(owed));
    return `The card owes ${sum(owed, card)} for an earlier sale. A top-up repays that first.`;
}

/**
 * Returns the cards of an approval with their balances, and its one warning.
 * @type {(approval: Outcome, cards: string[], setup: Counter.Setup, warning?: string)
 *     => Pick<Counter.Message, 'cards' | 'warning' | 'approval'>}
 */
function summaryOf(approval, cards, setup, warning = conditionOf(approval, cards, setup.prefixes)) {
    return { cards: cardLines(cards, setup, approval), warning, approval };
}

/**
 * Returns a warning about the first of some cards that cannot pay.
 * @type {(outcome: Outcome, cards: string[], prefixes: string[]) => string | undefined}
 */
function conditionOf(outcome, cards, prefixes) {
    const row = cards.map((card) => rowOf(outcome, card)).find((one) => one && isBlocked(one));
    return row && `${cards.length > 1 ? maskedCard(row.account, prefixes) : 'This card'} ${blockOf(row)}`;
}

/** @param {AccountCondition} account */
function blockOf({ state = 'open', replaced_by: successor }) {
    if (successor) return 'was replaced. Ask for the new card.';
    return state === 'open' ? 'has expired.' : `is ${state}. Ask a manager.`;
}

/**
 * Returns the funds of a card after an order, such as "about 5.00 EUR available", or '' if the answer lacks the card.
 * @type {(outcome: Outcome, card: string) => string}
 */
function fundsOf(outcome, card) {
    const row = rowOf(outcome, card);
    if (!row) return '';

    const validity = row.valid_through && !row.expired ? `, valid through ${row.valid_through}` : '';
    const debt = debtOn(outcome, card);
    return `${row.incomplete ? 'about ' : ''}${sum(row.available_text, card)} available${debt && ` (${debt} owed)`}${validity}`;
}

/**
 * Returns a sentence with the funds of each card that the answer has.
 * @type {(outcome: Outcome, cards: string[]) => string}
 */
function funds(outcome, cards) {
    return cards.map((card) => fundsOf(outcome, card) && ` ${card} has ${fundsOf(outcome, card)}.`).join('');
}
