// @ts-check
// The scripts of the tabs that work with existing cards. Each checks its draft, and then places one order.

import { startOf } from '../days.js';
import { Failed } from '../failure.js';
import { namesIn, smallest, sum } from '../format.js';
import { mayRead, nameAndHome } from '../rights.js';
import { isCard, maskedCard, maskedCards, shopAccountsOf, waitingAfter } from './cards.js';
import { checkAmount, checkCard, checkIsCard, checkShopAccount, checkUnresolved, findCard } from './checks.js';
import { PAY, place } from './orders.js';
import { balanceSlip } from './receipt.js';
import { debtBeforeLoad } from './repaid.js';
import { balanceResult, debtText, frozenResult } from './results.js';
import { call, cancelled, caught, confirm } from './script.js';

/** @typedef {Counter.Tab['run']} Task */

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
    throw cancelled();
}

/** @type {Task} */
export function* topUp(form) {
    const load = yield* checkLoad(form);
    const to = yield* checkCard(form, load.from);
    // An account's page also funds the accounts of the business, but no customer pays cash for those.
    if (form.draft.inCash) checkIsCard(form, to, load.from);

    const condition = yield* call('condition', to);
    const { state, replaced_by: successor } = condition;
    if (successor) yield* confirmForwarding(form, successor, sum(load.amount, to));
    else if (state === 'frozen') return frozenResult(to, condition, form);
    yield* checkUnresolved([to]);

    const debt = yield* debtBeforeLoad(to, condition);
    const id = yield* call('newId');
    return yield* place({ kind: 'load', path: PAY, body: { id, to, ...load }, debt }, form);
}

/**
 * Asks before a replaced card is loaded, because its holder may not have the new card.
 * @type {(form: Counter.Form, successor: string, amount: string) => Counter.Script<void>}
 */
function confirmForwarding({ prefixes }, successor, amount) {
    const text = `The money goes to the new card ${maskedCard(successor, prefixes)}. This one cannot pay any more.`;
    return confirm('This card was replaced', text, `Load ${amount} onto the new card`);
}

/** @type {(result: Counter.Message, warning?: string) => Counter.Message} */
const withWarning = (result, warning) => ({ ...result, warning: [result.warning, warning].filter(Boolean).join(' ') });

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
    const balance = yield* call('condition', from);
    if (balance.state === 'frozen') return frozenResult(from, balance, form);
    // Only an account's page gets this far with an account that is no card.
    if (!isCard(from, form.prefixes, shopAccountsOf(form))) {
        const action = `Pay out ${balance.available_text ? sum(balance.available_text, from) : 'everything'}`;
        const text = `${from} is an account of the business, and no card. All its funds go to ${to}, as cash to hand out.`;
        yield* confirm(`${action}?`, text, action);
    }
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
    return { ...withWarning(result, yield* lastRepayment(card)), actions };
}

/**
 * Returns a sentence about a card's last movement if that has repaid a debt, which its holder has not seen happen.
 * @type {(card: string) => Counter.Script<string | undefined>}
 */
function* lastRepayment(card) {
    const entries = yield* caught(call('entries', card, 1));
    if (entries instanceof Failed || entries[0]?.debt !== 'repayment') return undefined;
    return debtText(card, BigInt(entries[0].debit_text), 0n);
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
