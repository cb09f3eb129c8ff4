// The page with the outcome of a payment, by its id or its reference, and its refund.

import { classify } from './answers.js';
import { ask, Failed, keepTrying } from './ask.js';
import { printSlip } from './counter/printer.js';
import { copyOf } from './counter/receipt.js';
import { accountLink, accountText, count, el, isolated, lineUp, moment, put, released, sentence, sum, unbroken } from './dom.js';
import { isId, timeOf } from './ids.js';
import { lookUpPayment } from './lookup.js';
import { wholePayments } from './payments.js';
import { refundForm, refundList, refundsOf } from './refund.js';
import { metadataOf, refundedOrder, rowOf } from './rows.js';
import { till } from './till.js';
import { notice } from './warnings.js';

/** Whoever sent a payment that is looked up may still have an attempt on its way. */
const readingOf = (outcome) => classify(200, outcome, true);

export function payment(root, { rest: name, query, rights, site }) {
    const [found, said] = [el('div', { role: 'status' }, el('p', {}, 'Searching…')), el('div')];
    root.append(el('h1', {}, 'Payment'), found, said);
    const search = async () => {
        if (!isId(name)) {
            const told = await ask(`/v1/transfers?reference=${encodeURIComponent(name)}`);
            return { ...told, payments: await Promise.all([
                ...wholePayments(told.payments).map(lookUp),
                ...(told.requests ?? []).slice(0, 20).map(({ id, account }) => ask(`/v1/transfers/${id}?${new URLSearchParams({ from: account })}`)),
            ]) };
        }
        const one = await ask(`/v1/transfers/${name}?${query}`);
        // The site that knows the outcome may come back.
        if (readingOf(one).verdict === 'open' && readingOf(one).nextStep === 'repeat' && one.reason?.code !== 'not_seen') throw new Failed(504, outcome(one));
        return { payments: [one, ...(one.others ?? [])] };
    };
    const withRefund = (one, made = []) => {
        const shown = card(one, rights);
        refundsOf(one, made).then(async ({ refunds, answer }) => {
            await released();
            const listed = refunds.reduce((all, refund) => all + BigInt(refund.amount_text), 0n);
            // The outcome counts only settled refunds.
            const back = listed > BigInt(one.refunded_text ?? 0) ? listed : BigInt(one.refunded_text ?? 0);
            const now = { ...one, refunded_text: back ? String(back) : undefined };
            const done = (refund) => shown.replaceWith(withRefund({ ...one, refunded_text: String(back + BigInt(refund.amount_text)) }, [refund, ...made]));
            put(shown, [...card(now, rights).children], back > 0n && refundList(one, refunds, back - listed), notice(answer),
                copyButton(now), refundForm(now, { rights, site }, said, done));
        });
        return shown;
    };
    keepTrying(found, async () => {
        const told = await search();
        const more = told.cut_short && 'There may be more payments with this order number. Use the list of payments to see them.';
        put(found, notice(told, more), told.payments.length ? told.payments.map((one) => withRefund(one)) : el('p', {}, 'No payment with the order number ', isolated(name), ' was found.'));
    });
}

/** Returns the button that prints the receipt of a payment again. */
function copyButton(one) {
    const click = async () => {
        // The receipt of a refund has the order number of its payment.
        const original = one.refund_of && await lookUpPayment({ id: one.refund_of }).catch(() => undefined);
        printSlip(copyOf(one, original, till.prefixes(), till.account('cash')));
    };
    const hasMovedMoney = (one.outcome ?? 'approved') === 'approved' && BigInt(one.amount_text ?? 0) > 0n;
    return hasMovedMoney && el('p', {}, el('button', { click }, 'Print a copy'));
}

/** Returns the outcome of a payment that was found by its reference. Only that has its payers in their order. */
async function lookUp(found) {
    const [from, at] = [found.from_account ?? found.from, found.at ?? found.from.split('@').pop()];
    const told = await ask(`/v1/transfers/${found.id}?${new URLSearchParams({ from, at, within_ms: 4000 })}`).catch(() => null);
    return told?.outcome === 'approved' ? { ...told, duplicate_of: found.duplicate_of } : found;
}

/** Returns the words that lists have for a payment. An outcome does not say if a refund returns a sweep, so a refund gets none. */
function typeOf(one, rights) {
    if (!one.amount_text || one.refund_of || (one.outcome ?? 'approved') !== 'approved') return null;
    const { label, site } = rowOf({ ...one, parts: one.parts ?? [one] }, rights);
    return site ? `${label} at ${site}` : null;
}

function card(one, rights) {
    const fact = (name, value) => value != null && [el('dt', {}, name), el('dd', {}, value)];
    return el('article', { class: 'payment' }, el('h2', {}, unbroken(what(one))), el('p', {}, el('strong', {}, outcome(one))), one.outcome && notice({ ...one, hold_state: undefined }),
        el('dl', {},
            fact('Type', typeOf(one, rights)), fact('From', accountsOf(one, 'from')), fact('To', accountsOf(one, 'to')),
            fact('Time', (one.amount_text || one.hold_text || one.state) && moment(one.time_ms ?? timeOf(one.id))), fact('Held until', one.until_ms && moment(one.until_ms)),
            fact('Out of the hold', one.from_hold && el('a', { href: `#/payments/${one.from_hold}` }, one.from_hold)),
            fact('Made together with', one.parts ? null : one.together && count(one.together - 1, 'more payment')), fact(one.refund_of ? 'Reference' : 'Order number', isolated(one.reference)), fact('Note', isolated(one.note)),
            fact('Metadata', one.metadata && metadataOf(one)),
            fact('Refund of', one.refund_of && refundedOrder(one)), fact('Id', el('code', {}, one.id)),
            fact('Paid twice', one.duplicate_of && el('a', { href: `#/payments/${one.duplicate_of}` }, 'Another site was first'))));
}

/** Returns the different accounts on one side of a payment. */
const namesOf = (one, side) => [...new Set((one.parts ?? [one]).map((part) => part[side]))];

/** Returns links to the accounts on one side of a payment. Each of several has its amount. */
function accountsOf(one, side) {
    if (namesOf(one, side).length < 2) return one[side] && accountLink(one[side]);
    return lineUp(el('table', { class: 'parts' }, one.parts.map((part) => el('tr', {}, el('td', {}, accountLink(part[side])), el('td', { class: 'sum' }, sum(part.amount_text, one))))));
}

function what(one) {
    const [payers, payees] = ['from', 'to'].map((side) => one[side] && (namesOf(one, side).length > 1 ? count(namesOf(one, side).length, 'account') : accountText(one[side])));
    if (one.open) return `Opening of ${one.open}`;
    if (one.state) return `${one.account} is to be ${one.state}`;
    if (one.hold === 0) return `End of a hold of ${one.from} for ${one.to}`;
    if (one.hold) return `${sum(one.hold_text, one)} of ${namesOf(one, 'from').join(', ')} held for ${one.to}`;
    return one.amount_text ? `${sum(one.amount_text, one)} from ${payers} to ${payees}` : `Payment ${one.id}`;
}

function outcome({ from, outcome: told, height, origin, reason, open, hold, state, refunded_text: back, hold_state, charged_text }) {
    const verb = open ? 'opened' : hold ? 'held' : hold === 0 || state ? 'done' : 'paid';
    const held = { open: 'The money is held', charged: `${charged_text && sum(charged_text, from)} of it was paid`, ended: 'The hold has ended' };
    const done = open ? 'It is open' : hold ? held[hold_state] ?? 'The hold was made' : `It is ${verb}`;
    // A row of a list has no outcome, because only approved payments are listed.
    const { verdict } = readingOf({ outcome: told ?? 'approved' });
    if (verdict === 'not_paid') return `Not ${verb}. ${sentence(reason?.message)}`;
    if (reason?.code === 'not_seen') return 'No payment with this id has arrived so far.';
    if (verdict === 'open') return `The outcome is not known yet. ${sentence(reason?.message)}`;
    const where = height ? `, and settled in block ${height}.` : `. It was approved by ${origin ?? 'its home site'}, and is not settled yet.`;
    return `${done}${where}${back ? ` ${sum(back, from)} of it was refunded.` : ''}`;
}
