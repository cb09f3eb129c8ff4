// @ts-check
// The tabs of the counter: their fields, and the scripts that their buttons run.

import { Failed } from '../failure.js';
import { digitsOf, isAmount, namesIn, smallest, sum, typed, ungrouped } from '../format.js';
import { maskedCards } from './cards.js';
import { issueCard, replaceCard } from './issuing.js';
import { refundOrder, refundPayment } from './refunds.js';
import { cashLabel, checkBalance, hold, payOut, previewPayOut, sell, topUp } from './tasks.js';

export const SALE = 'Take a payment';

/** The form that is open while no task is chosen. It has no button among the tabs. */
export const UNDECIDED = 'Next customer';

/** @type {Record<string, Counter.Tab>} */
export const TABS = {
    [SALE]: {
        button: 'Charge the card',
        fields: ['card', 'amount', 'order', 'available', 'sales'],
        required: ['card', 'amount', 'sales'],
        run: sell,
    },
    [UNDECIDED]: {
        button: 'Continue',
        fields: ['card', 'amount', 'order'],
        required: ['card', 'amount'],
        tone: 'question',
        run: askForTask,
    },
    'Refund an order': {
        button: 'Refund',
        fields: ['of', 'card', 'amount', 'reason'],
        required: ['of'],
        labels: { card: 'Card (optional)' },
        tone: 'voided',
        choice: (amount) => `Refund ${amount}`,
        run: refundOrder,
    },
    'New card': {
        button: 'Open the card',
        fields: ['card', 'amount', 'day', 'inCash', 'cash'],
        required: ['card'],
        labels: { card: 'Number or name' },
        tone: 'loaded',
        choice: (amount) => `Load ${amount} onto a new card`,
        again: 'Sell another',
        run: issueCard,
    },
    'Top up': {
        button: 'Load the card',
        fields: ['card', 'amount', 'reason', 'inCash', 'cash'],
        required: ['card', 'amount', 'cash'],
        tone: 'loaded',
        choice: (amount) => `Load ${amount}`,
        again: 'Top up another',
        usesAccount: true,
        run: topUp,
    },
    'Pay out': {
        button: 'Pay out everything',
        fields: ['card', 'cash'],
        required: ['card', 'cash'],
        labels: { cash: 'Paid to' },
        hint: 'You hand out all available funds in cash.',
        tone: 'cash-out',
        choice: () => 'Pay out the card',
        usesAccount: true,
        run: payOut,
        preview: previewPayOut,
    },
    'Check a balance': {
        button: 'Show the balance',
        fields: ['card'],
        required: ['card'],
        run: checkBalance,
        preview: checkBalance,
    },
    'Replace a lost card': {
        button: 'Freeze and replace',
        fields: ['card'],
        required: ['card'],
        labels: { card: 'Number or name of the new card' },
        hint: 'This freezes the card, opens a new one, repays any debts, and moves the remaining funds to the new '
            + 'card. Funds at an unreachable site follow when it is back, and so do later top-ups and refunds.',
        run: replaceCard,
    },
    'Place a hold': {
        button: 'Hold',
        fields: ['to', 'amount', 'until'],
        required: ['to', 'amount', 'until'],
        run: hold,
    },
    'Refund this payment': {
        button: 'Refund',
        fields: ['amount', 'reason', 'card'],
        required: ['amount'],
        labels: { card: 'Replacement card (optional)' },
        tone: 'voided',
        run: refundPayment,
    },
};

/**
 * Asks whether an amount is a sale, or one more of the last task. A till without sales asks whether the load is paid
 * in cash. Scanners send no function keys.
 * @type {Counter.Tab['run']}
 */
function* askForTask({ draft, tabs, lastTask = { tab: SALE } }) {
    const { amount } = draft;
    const { choice, tone, fields } = TABS[lastTask.tab];
    /** @param {string} account */
    const amountIn = (account) => (isAmount(amount, account) ? sum(smallest(amount, account), account) : amount);
    const other = choice?.(amountIn(fields.includes('cash') ? draft.cash : draft.sales)) ?? lastTask.tab;
    const [tab, usual] = tabs.includes(SALE)
        ? [SALE, `Charge ${amountIn(draft.sales)}`]
        : [lastTask.tab, `${other}, in cash`];

    /** @type {Record<string, Counter.Action>} */
    const actions = {
        [usual]: { tab, submits: true, key: 'F2', tone: 'question' },
        ...repetitionOf(lastTask, other, { submits: fields.includes('amount'), key: 'F4', tone }),
        Cancel: { answer: false },
    };
    yield { prompt: { kind: 'question', title: 'Which task?', text: 'Nothing was sent yet.', actions } };
    throw new Failed(400, 'Nothing was paid or changed.');
}

/**
 * Returns a button that opens the last task again. After a non-cash load, it keeps that choice and says so.
 * @type {(task: Counter.LastTask, label: string, action: Counter.Action) => Record<string, Counter.Action>}
 */
export function repetitionOf({ tab, isNonCash }, label, action) {
    return { [cashLabel(label, !isNonCash)]: { ...action, tab, draft: isNonCash ? { inCash: '' } : {} } };
}

/** @type {Record<Counter.Field, string>} */
const LABELS = {
    card: 'Card',
    amount: 'Amount',
    order: 'Order number (optional)',
    of: 'Order number or id',
    reason: 'Reason (optional)',
    day: 'Valid through (optional)',
    available: 'Take what is available',
    inCash: 'Paid in cash',
    sales: 'Paid to',
    cash: 'Paid from',
    to: 'For',
    until: 'Until the end of',
    opening: 'Opening cash',
};

export const BLANK = /** @type {typeof LABELS} */ (Object.fromEntries(Object.keys(LABELS).map((field) => [field, ''])));

/** @type {(tab: string, field: Counter.Field) => string} */
export const labelOf = (tab, field) => TABS[tab].labels?.[field] ?? LABELS[field];

/**
 * Returns the label of the main button. That of a sale has the amount, as soon as one is typed.
 * @param {Counter.State} state
 */
export function buttonOf({ tab, draft }) {
    const shop = draft.sales.trim();
    if (tab !== SALE || !isAmount(draft.amount, shop)) return TABS[tab]?.button;
    return `Charge ${digitsOf(smallest(draft.amount, shop), shop)}`;
}

/**
 * Returns the fields of the open tab.
 * @type {(state: Counter.State) => Counter.Field[]}
 */
export function fieldsOf({ tab, setup: { account, omitted = [] } }) {
    if (!TABS[tab]) return [];

    const { fields, usesAccount, run } = TABS[tab];
    if (run === issueCard) return fields.filter((field) => !omitted.includes(field));
    return account && usesAccount ? fields.filter((field) => field !== 'card') : fields;
}

/** @param {string} tab */
export const takesSeveralCards = (tab) => tab === SALE || tab === UNDECIDED;

/**
 * Returns the text of Card up to its last comma. The field shows only the rest, so that no tap lands in an added card.
 * @param {Pick<Counter.State, 'tab' | 'draft'>} state
 */
export const addedText = ({ tab, draft }) => (takesSeveralCards(tab) && /^.*, */.exec(draft.card)?.[0]) || '';

/**
 * Returns the line that names the cards of a sale with several, or ''. A number is left out while it is being typed.
 * @param {Counter.State} state
 */
export function addedLine(state) {
    const { draft, edited, setup } = state;
    const added = addedText(state);
    const isWaiting = added === draft.card || edited === 'card';
    const cards = added ? namesIn(ungrouped(isWaiting ? added : draft.card)) : [];
    if (!cards.length) return '';

    return `Added ${maskedCards(cards, setup.prefixes)}.${isWaiting ? ' Scan the next card.' : ''}`;
}

/**
 * Returns the account in whose unit the amount is typed.
 * @param {Counter.State} state
 */
export function unitAccount({ tab, draft, setup }) {
    if (TABS[tab].fields.includes('cash')) return draft.cash.trim();
    return setup.refund?.from ?? setup.account ?? draft.sales.trim();
}

/**
 * Returns the first field that is invalid or missing, with advice.
 * @type {(state: Counter.State) => { field: Counter.Field, text: string } | undefined}
 */
export function mistakeIn(state) {
    const { tab, draft } = state;
    if (draft.amount.trim() && !isAmount(draft.amount, unitAccount(state))) {
        return { field: 'amount', text: `Enter an amount, ${typed(unitAccount(state)).title}.` };
    }

    const field = fieldsOf(state).find((one) => TABS[tab].required.includes(one) && !draft[one].trim());
    return field && { field, text: `Fill in “${labelOf(tab, field)}”.` };
}
