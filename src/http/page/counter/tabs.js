// @ts-check
// The tabs of the counter: their fields, and the scripts that their buttons run.

import { isAmount, typed } from '../format.js';
import { issueCard, replaceCard } from './issuing.js';
import { checkBalance, hold, payOut, previewPayOut, refundOrder, refundPayment, sell, topUp } from './tasks.js';

export const SALE = 'Take a payment';

/** @type {Record<string, Counter.Tab>} */
export const TABS = {
    [SALE]: {
        button: 'Charge the card',
        fields: ['card', 'amount', 'order', 'available', 'sales'],
        required: ['card', 'amount', 'sales'],
        run: sell,
    },
    'Refund an order': {
        button: 'Refund',
        fields: ['of', 'card', 'amount', 'reason'],
        required: ['of'],
        labels: { card: 'Card (optional)' },
        run: refundOrder,
    },
    'New card': {
        button: 'Open the card',
        fields: ['card', 'amount', 'order', 'day', 'inCash', 'cash'],
        required: ['card'],
        labels: { card: 'Number or name' },
        run: issueCard,
    },
    'Top up': {
        button: 'Load the card',
        fields: ['card', 'amount', 'reason', 'inCash', 'cash'],
        required: ['card', 'amount', 'cash'],
        usesAccount: true,
        run: topUp,
    },
    'Pay out': {
        button: 'Pay out everything',
        fields: ['card', 'cash'],
        required: ['card', 'cash'],
        labels: { cash: 'Paid to' },
        hint: 'This moves all funds of the card to the shop, and you hand them out in cash. '
            + 'Held funds stay on the card.',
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
            + 'card. Later top-ups and refunds go there too.',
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
        labels: { card: 'To a replacement card (optional)' },
        run: refundPayment,
    },
};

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
};

export const BLANK = /** @type {Counter.Draft} */ (Object.fromEntries(Object.keys(LABELS).map((field) => [field, ''])));

/** @type {(tab: string, field: Counter.Field) => string} */
export const labelOf = (tab, field) => TABS[tab].labels?.[field] ?? LABELS[field];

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
