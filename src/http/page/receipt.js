// @ts-check
// Prints the receipt of a payment or a refund, for a roll of 80 mm.

import { timeOf } from './ask.js';
import { el, isolated, moment, sum, wholeOf } from './dom.js';
import { isGeneratedReference } from './payments.js';
import { nameAndHome } from './rights.js';
import { till } from './till.js';

/**
 * @typedef {object} Receipt
 * @property {string} title
 * @property {Outcome} approval
 * @property {'from' | 'to'} side The side of the approval that has the customer's cards.
 * @property {[string, string]} total A label, and the amount that has really changed hands.
 * @property {string} [reference]
 */

/**
 * Returns only the end of a card's number, because the whole number is enough to pay.
 * @param {string} card
 */
function masked(card) {
    const [name] = nameAndHome(card);
    const prefix = till.prefixes().find((one) => name.startsWith(one)) ?? '';
    return `•••• ${name.slice(prefix.length).slice(-4)}`;
}

/** @type {(label: string, value: unknown, kind?: string) => unknown} */
const line = (label, value, kind) => Boolean(value) && el('p', { class: kind }, el('span', {}, label), ' ', el('span', {}, value));

/** @param {Receipt} receipt */
function layOut({ title, approval, side, total: [label, amount], reference = '' }) {
    const cards = [...new Set((approval.parts ?? [approval]).map((part) => wholeOf(part[side] ?? '')))];
    const validity = (/** @type {string} */ card) => approval.accounts?.find(({ account }) => account === card)?.valid_through;
    const id = approval.paid_before ?? approval.id;

    return el('article', { class: 'receipt' }, el('h1', {}, title),
        line('Site', approval.origin), line('Date', moment(approval.time_ms ?? timeOf(id))), line('Order', !isGeneratedReference(reference) && isolated(reference)),
        cards.flatMap((card) => [line('Card', masked(card)), line('Valid through', validity(card))]),
        line(label, sum(amount, cards[0]), 'total'), line('Id', id));
}

const discard = () => document.querySelector('.receipt')?.remove();

// On a tablet, `print` returns before the page is rendered, so the receipt stays until the user goes on.
for (const event of ['pointerdown', 'keydown', 'hashchange']) addEventListener(event, discard);

/**
 * Returns the button that prints a receipt, as an action of a result.
 * @param {Receipt} receipt
 */
export const receiptAction = (receipt) => ({
    'Print receipt': () => {
        discard();
        document.body.append(layOut(receipt));
        // A scanner ends the next card with Enter, which would press this button again.
        if (!matchMedia('(pointer: coarse)').matches) document.activeElement?.closest('.panel')?.querySelector('input')?.focus();
        print();
    },
});

/**
 * Like `receiptAction`, for a refund. The refund of a top-up takes money off its card.
 * @type {(approval: Outcome, reference?: string) => ReturnType<typeof receiptAction>}
 */
export function refundReceiptAction(approval, reference) {
    const { from = '', to = '', amount_text: amount = '0' } = approval;
    const isOfLoad = to === till.account('cash') || (till.isCard(from) && !till.isCard(to));
    return receiptAction({ title: 'Refund', approval, side: isOfLoad ? 'from' : 'to', total: ['Refunded', amount], reference });
}
