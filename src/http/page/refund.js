// A form that gives back a payment, wholly or in part.

import { order } from './ask.js';
import { certain, digitsOf, el, smallest, sum, unitName } from './dom.js';
import { amountField, field, once } from './forms.js';
import { mayDebit, nameAndHome } from './rights.js';

/** What is left to give back of a payment; 0 for anything else, such as a hold, a refusal or a refund. */
function refundable({ outcome = 'approved', amount_text: amount, refunded_text: back = '0', refund_of: refunds }) {
    return outcome === 'approved' && amount && !refunds ? BigInt(amount) - BigInt(back) : 0n;
}

/** The form for a payment, if the reader may pay out of its payee's account. `said` gets the outcome, and `done` the sum of all refunds after another one. */
export function refundForm(payment, rights, said, done) {
    const left = refundable(payment);
    if (left <= 0n || !mayDebit(rights, payment.to)) return null;
    // A search by reference does not report earlier refunds. The payment's own page does.
    if (!payment.outcome) return el('p', {}, el('a', { class: 'button', href: `#/payments/${payment.id}` }, 'Refund…'));
    // The payee's own site decides, also while it is cut off. The money returns to the site that paid it.
    const site = payment.to.includes('..') ? {} : { at: nameAndHome(payment.to)[1], alone: true };
    const payers = payment.parts?.map((part) => part.from) ?? payment.from;
    const send = once();
    const form = el('form', { class: 'pay', 'aria-label': 'Refund', submit: async (event) => {
        event.preventDefault();
        const { amount, card } = Object.fromEntries(new FormData(form));
        // A second click finds no amount, and gives nothing back.
        form.elements.amount.value = '';
        const refund = { from: payment.to, to: card.trim() || payers, amount: smallest(amount, payment.to), unit: unitName(payment.to), refund_of: payment.id, ...site };
        const outcome = await send(refund, (one) => order(said, '/v1/transfers?within_ms=8000', one, `${sum(refund.amount, payment.to)} is given back.`));
        if (outcome === 'approved') done(BigInt(payment.refunded_text ?? 0) + BigInt(refund.amount));
        else form.elements.amount.value = amount;
    } }, amountField(certain(digitsOf(left, payment.to)), payment.to),
    field('To a replacement card', 'card', { placeholder: 'optional', pattern: '.+@.+', title: 'such as card-1002@A' }), el('button', {}, 'Refund'));
    return el('details', {}, el('summary', {}, 'Give money back'), form);
}
