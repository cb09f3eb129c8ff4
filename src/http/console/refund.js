// The refunds of a payment, and the form that gives it back, wholly or in part.

import { accountsOn } from './counter/receipt.js';
import { hasPrefix } from './counter/scanner.js';
import { otherDrawerReason } from './counter/takings.js';
import { CounterView } from './counter/view.js';
import { nowMs, when } from './days.js';
import { amountToEdit, el, isolated, sum, wholeOf } from './dom.js';
import { table } from './list.js';
import { withSuccessors } from './lookup.js';
import { readRefunds } from './payments.js';
import { mayDebit, nameAndHome } from './rights.js';
import { addressOf, metadataOf } from './rows.js';
import { till } from './till.js';
import { ACCOUNTS_MAX } from './uuid.js';

/** What is left to give back of a payment; 0 for anything else, such as a hold, a refusal or a refund. */
function refundable({ outcome = 'approved', amount_text: amount, refunded_text: back = '0', refund_of: refunds }) {
    return outcome === 'approved' && amount && !refunds ? BigInt(amount) - BigInt(back) : 0n;
}

/** Returns the filters that find the refunds of a payment, also those of another shop, and of a card's successors. */
async function refundFilters(payment, user) {
    const payers = accountsOn(payment, 'from');
    const cards = [payers, accountsOn(payment, 'to')].find((side) => side.every((account) => hasPrefix(account, till.prefixes())));
    const accounts = await Promise.all((cards ?? payers).map((account) => withSuccessors(account, user)));

    // Any other account may have more payments than one page.
    return { accounts: [...new Set(accounts.flat())].slice(0, ACCOUNTS_MAX).join(), ...!cards && { payer: wholeOf(payment.to) } };
}

/** Returns the refunds of a payment that the node lists or this view has `made`, and the answer of the node. */
export async function refundsOf(payment, made, user) {
    if (!refundable({ ...payment, refunded_text: '0' })) return { refunds: [] };
    const { refunds: listed, answer } = await readRefunds(payment, await refundFilters(payment, user))
        .catch((error) => ({ refunds: [], answer: `Refunds may be missing. ${error.message}` }));
    return { refunds: [...made.filter(({ id }) => !listed.some((one) => one.id === id)), ...listed], answer };
}

/** Returns the table of refunds. `rest` is the sum of others, such as those that the user may not read. */
export const refundList = (payment, refunds, rest) => table([
    { head: 'When', role: 'title', cell: (one) => (one.id ? el('a', { href: addressOf(one) }, `Refund, ${when(one.time_ms)}`) : 'Other refunds') },
    { head: 'Reason', cell: (one) => [isolated(one.note), ...metadataOf(one)] },
    { head: 'Amount', role: 'sum', cell: (one) => sum(`-${one.amount_text}`, payment) },
], rest ? [...refunds, { amount_text: String(rest) }] : refunds);

/**
 * Returns the row of a payment's actions. It begins with the refund and its form, if the reader may pay out of the
 * payee's account, or out of this shop's account of that name. `done` gets each refund that is made, and `said` its
 * result, which outlives the form.
 */
export function refundActions(payment, { rights, site: here }, said, done) {
    const row = (...children) => el('div', { class: 'drawer' }, el('p', { class: 'actions' }, children));
    const left = refundable(payment);
    const from = left > 0n && [payment.to, `${nameAndHome(payment.to)[0]}@${here}`].find((account) => mayDebit(rights, account));
    if (!from) return row();
    // A head office without a drawer corrects the books of any shop.
    const user = { site: here, rights, prefixes: till.prefixes() };
    const reason = till.hasDrawer() && otherDrawerReason(payment, user, till.account('cash'));
    if (reason) return row(el('span', { class: 'hint' }, reason));
    // A search by reference does not report the order of the payers. The payment's own page does.
    if (!payment.outcome) return row(el('a', { class: 'button', href: `#/payments/${payment.id}` }, 'Refund…'));

    const setup = { refund: { payment, from }, presets: { amount: amountToEdit(left, from) } };
    const view = new CounterView({ rights, site: here }, { 'Refund this payment': true }, setup);
    view.driver.onResult = ({ approval, order }) => {
        if (!approval) return;
        said.replaceChildren(view.output);
        done({ ...order.body, amount_text: approval.amount_text, time_ms: nowMs() });
    };
    view.element.querySelector('button').addEventListener('click', () => said.replaceChildren());
    return view.element;
}
