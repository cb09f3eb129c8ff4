// The refunds of a payment, and the form that gives it back, wholly or in part.

import { ask } from './ask.js';
import { nowMs, when } from './days.js';
import { certain, digitsOf, el, isolated, smallest, sum, unitName, wholeOf } from './dom.js';
import { amountField, field, reasonField, taskForm } from './forms.js';
import { table } from './list.js';
import { addressOf, metadataOf, wholePayments } from './payments.js';
import { refundReceiptAction } from './receipt.js';
import { Result } from './result.js';
import { mayDebit, nameAndHome } from './rights.js';
import { till } from './till.js';

/** What is left to give back of a payment; 0 for anything else, such as a hold, a refusal or a refund. */
function refundable({ outcome = 'approved', amount_text: amount, refunded_text: back = '0', refund_of: refunds }) {
    return outcome === 'approved' && amount && !refunds ? BigInt(amount) - BigInt(back) : 0n;
}

/** Returns the refunds of a payment that the node lists or this view has `made`, and the answer of the node. */
export async function refundsOf(payment, made) {
    if (!refundable({ ...payment, refunded_text: '0' })) return { refunds: [] };
    const accounts = (payment.parts ?? [payment]).map((part) => wholeOf(part.from)).join();
    // The clock of the refunding site may be behind.
    const conditions = { payer: wholeOf(payment.to), accounts, from_ms: Math.max(0, (payment.time_ms ?? 0) - 3_600_000), unsettled: true, within_ms: 2000 };
    const answer = await ask(`/v1/payments?${new URLSearchParams({ ...conditions, count: 1000 })}`).catch((error) => `Refunds may be missing. ${error.message}`);
    const listed = wholePayments((answer.payments ?? []).filter((row) => row.refund_of === payment.id));
    return { refunds: [...made.filter(({ id }) => !listed.some((one) => one.id === id)), ...listed], answer };
}

/** Returns the table of refunds. `rest` is the sum of others, such as those to a replacement card. */
export const refundList = (payment, refunds, rest) => table([
    { head: 'When', role: 'title', cell: (one) => (one.id ? el('a', { href: addressOf(one) }, `Refund, ${when(one.time_ms)}`) : 'Other refunds') },
    { head: 'Reason', cell: (one) => [isolated(one.note), ...metadataOf(one)] },
    { head: 'Amount', role: 'sum', cell: (one) => sum(`-${one.amount_text}`, payment) },
], rest ? [...refunds, { amount_text: String(rest) }] : refunds);

/**
 * The form for a payment, if the reader may pay out of its payee's account, or out of this shop's account of that name.
 * `said` gets the outcome, and `done` each refund that is made.
 */
export function refundForm(payment, { rights, site: here }, said, done) {
    const left = refundable(payment);
    const from = left > 0n && [payment.to, `${nameAndHome(payment.to)[0]}@${here}`].find((account) => mayDebit(rights, account));
    if (!from) return null;
    if (till.isLoadedElsewhere(payment)) return el('p', { class: 'hint' }, `Only ${nameAndHome(payment.from)[1]} can refund this, because that site took the money.`);
    // A search by reference does not report the order of the payers. The payment's own page does.
    if (!payment.outcome) return el('p', {}, el('a', { class: 'button', href: `#/payments/${payment.id}` }, 'Refund…'));
    // The site of that account decides, also while it is offline. The money returns to the site that paid it.
    const site = from.includes('..') ? {} : { at: nameAndHome(from)[1], alone: true };
    const payers = payment.parts?.map((part) => part.from) ?? payment.from;
    const fields = [amountField(certain(digitsOf(left, payment.to)), payment.to), reasonField(),
        field('To a replacement card', 'card', { placeholder: 'optional', pattern: '.+@.+', title: 'such as card-1002@A' })];
    return el('details', {}, el('summary', {}, 'Refund this payment'), taskForm('Refund', fields, async ({ amount, card, reason }, step) => {
        const refund = { from, to: card || payers, amount: smallest(amount, payment.to), unit: unitName(payment.to), refund_of: payment.id, note: reason, ...site };
        const made = await step('/v1/transfers?within_ms=8000', refund);
        done({ ...refund, id: made.id, amount_text: refund.amount, time_ms: nowMs() });
        return new Result('voided', 'Refunded', `${sum(refund.amount, payment.to)} was refunded.`, refundReceiptAction(made, payment.reference));
    }, said));
}
