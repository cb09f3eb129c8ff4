// The page with the outcome of a payment, by its id or its reference, and its refund.

import { classify } from './answers.js';
import { ask, Failed, keepTrying } from './ask.js';
import { printSlip } from './counter/printer.js';
import { accountsOn, copyOf, isLoad } from './counter/receipt.js';
import { repaidIn } from './counter/repaid.js';
import { nowMs } from './days.js';
import { accountLink, count, el, isolated, lineUp, moment, put, released, sentence, sum, unbroken } from './dom.js';
import { isId, timeOf } from './ids.js';
import { ageLine, badge } from './list.js';
import { lookUpPayment, readBalance, readLastEntries } from './lookup.js';
import { wholePayments } from './payments.js';
import { refundActions, refundList, refundsOf } from './refund.js';
import { metadataOf, refundedOrder, rowOf } from './rows.js';
import { till } from './till.js';
import { notice } from './warnings.js';

/** Whoever sent a payment that is looked up may still have an attempt on its way. */
const readingOf = (outcome) => classify(200, outcome, true);

export function payment(root, visit) {
    const { rest: name, query, rights, site } = visit;
    const title = el('h1', {}, 'Payment');
    const found = el('div', { role: 'status' }, el('p', {}, 'Searching…'));
    put(root, title, found);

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
        if (readingOf(one).verdict === 'open' && readingOf(one).nextStep === 'repeat' && one.reason?.code !== 'not_seen') throw new Failed(504, remarkOn(one));
        return { payments: [one, ...(one.others ?? [])] };
    };

    keepTrying(found, async () => {
        const told = await search();
        const { length } = told.payments;
        const more = told.cut_short && 'There may be more payments with this order number. Use the list of payments to see them.';
        const articles = told.payments.map((one) => article(one, { rights, site }, length === 1 ? 1 : 2));
        put(found, notice(told, more), length ? articles : el('p', {}, 'No payment with the order number ', isolated(name), ' was found.'));

        // A single payment has the page's heading in its own header.
        put(root, length !== 1 && title, ageLine(`As of ${moment(nowMs())} `, () => payment(root, visit)), found);
        if (length > 1) put(title, count(length, 'payment'), ' ', el('small', {}, isolated(name)));
    });
}

/** Returns a payment with its actions, its refunds and its details. `level` is that of its heading. */
function article(one, user, level) {
    const subheading = (text) => el(`h${level + 1}`, {}, text);
    const head = el('div', {}, header(one, user.rights, level));
    const [actions, said, refundSection] = [el('div'), el('div'), el('section')];

    const showRefunds = async (known, made) => {
        const { refunds, answer } = await refundsOf(known, made, user);
        await released();
        const listed = refunds.reduce((all, refund) => all + BigInt(refund.amount_text), 0n);
        // The outcome counts only settled refunds.
        const back = listed > BigInt(known.refunded_text ?? 0) ? listed : BigInt(known.refunded_text ?? 0);
        const now = { ...known, refunded_text: back ? String(back) : undefined };

        const done = (refund) => {
            put(actions);
            showRefunds({ ...known, refunded_text: String(back + BigInt(refund.amount_text)) }, [refund, ...made]);
        };
        const drawer = refundActions(now, user, said, done);
        drawer.querySelector('.actions').append(copyButton(now, user) || '');
        put(head, header(now, user.rights, level), notice(answer));
        put(actions, drawer);
        put(refundSection, back > 0n && [subheading('Refunds'), refundList(one, refunds, back - listed)]);
    };
    showRefunds(one, []);

    return el('article', { class: 'payment' }, el('section', { class: 'summary' }, head, actions, said), refundSection,
        el('section', {}, subheading('Details'), details(one), successorRemarks(one, user)));
}

/** Returns the balances of the replaced cards to which a refund has gone, as far as they can be read. */
async function readReplacedPayees(one, user) {
    const payees = one.refund_of && verdictOf(one) === 'paid' ? accountsOn(one, 'to') : [];
    const balances = await Promise.all(payees.map((payee) => readBalance(payee, user).catch(() => ({}))));
    return balances.filter((balance) => balance.replaced_by);
}

/** Returns an element that will name the successor of each replaced card to which a refund has gone. */
function successorRemarks(one, user) {
    const element = el('div');
    readReplacedPayees(one, user).then((balances) => {
        for (const { account, replaced_by: successor } of balances) {
            const words = [accountLink(account), ' was replaced, so its money went to ', accountLink(successor), '.'];
            element.append(el('p', { class: 'remarks' }, words));
        }
    });
    return element;
}

/** Returns the part of a load that has repaid a debt, as far as the last entries of its card show that. */
async function readRepayment(one) {
    if (one.refund_of || !isLoad(one, till.prefixes(), till.account('cash'))) return undefined;
    const entries = await readLastEntries(accountsOn(one, 'to')[0]).catch(() => []);
    return String(repaidIn(one.id, entries));
}

/** Returns the button that prints the receipt of a payment again. */
function copyButton(one, user) {
    const click = async () => {
        // The receipt of a refund has the order number of its payment.
        const original = one.refund_of && await lookUpPayment({ id: one.refund_of }).catch(() => undefined);
        const accounts = await readReplacedPayees(one, user);
        const repaid_text = await readRepayment(one);
        printSlip(copyOf({ ...one, accounts, repaid_text }, original, till.prefixes(), till.account('cash')));
    };
    const hasMovedMoney = (one.outcome ?? 'approved') === 'approved' && BigInt(one.amount_text ?? 0) > 0n;
    return hasMovedMoney && el('button', { click }, 'Print a copy');
}

/** Returns the outcome of a payment that was found by its reference. Only that has its payers in their order. */
async function lookUp(found) {
    const [from, at] = [found.from_account ?? found.from, found.at ?? found.from.split('@').pop()];
    const told = await ask(`/v1/transfers/${found.id}?${new URLSearchParams({ from, at, within_ms: 4000 })}`).catch(() => null);
    return told?.outcome === 'approved' ? { ...told, duplicate_of: found.duplicate_of } : found;
}

/** A row of a list has no outcome, because only approved payments are listed. */
const verdictOf = ({ outcome = 'approved' }) => readingOf({ outcome }).verdict;

/** Returns the label and the site that lists have for a payment, or only a label for any other entry. */
function activityOf(one, rights) {
    if (one.open) return { label: `Opening of ${one.open}` };
    if (one.state) return { label: `${one.account} is to be ${one.state}` };
    if (one.hold !== undefined) return { label: one.hold ? 'Hold' : 'End of a hold' };
    if (!one.amount_text || verdictOf(one) !== 'paid') return { label: 'Payment' };

    const { label, site } = rowOf({ ...one, parts: one.parts ?? [one] }, rights);
    // An outcome does not say if a refund returns a sweep or a pay-out.
    return { label: one.refund_of && label !== 'Load reversed' ? 'Refund' : label, site };
}

function stateBadge(one, label) {
    if (verdictOf(one) === 'not_paid') return badge('Refused', 'bad');
    if (verdictOf(one) === 'open') return badge('Unknown', 'waits');
    if (one.hold) return { open: badge('Held', 'waits'), charged: badge('Charged', 'good'), ended: badge('Ended') }[one.hold_state] ?? badge('Placed');
    if (one.refunded_text) return badge(BigInt(one.refunded_text) < BigInt(one.amount_text) ? 'Partly refunded' : 'Refunded');
    return badge(['Sale', 'Payment'].includes(label) ? 'Paid' : 'Completed', 'good');
}

/** Returns a sentence about whatever is unusual about a payment. */
function remarkOn(one) {
    const { from, reason, refunded_text: back, charged_text: charged } = one;
    if (verdictOf(one) === 'not_paid') return `Not ${one.open || one.state || one.hold !== undefined ? 'made' : 'paid'}. ${sentence(reason?.message)}`;
    if (reason?.code === 'not_seen') return 'No payment with this id has arrived so far.';
    if (verdictOf(one) === 'open') return `The outcome is not known yet. ${sentence(reason?.message)}`;
    if (one.hold_state === 'charged' && charged) return `${sum(charged, from)} of it was paid.`;
    return back && `${sum(back, from)} of it was refunded.`;
}

/** Returns the kind, the amount and the state of a payment, in the layout of an account's page. */
function header(one, rights, level) {
    const { label, site } = activityOf(one, rights);
    const amount = one.hold ? one.hold_text : one.amount_text;
    const isUnsettled = verdictOf(one) === 'paid' && !one.height;
    const remark = remarkOn(one);

    const fact = (name, value) => value && el('div', {}, el('dt', {}, name), el('dd', {}, value));
    return el('div', { class: 'balance' },
        el(`h${level}`, {}, unbroken(label), amount && [' ', el('strong', {}, sum(amount, one))]),
        el('dl', {},
            fact('State', [stateBadge(one, label), isUnsettled && badge('unsettled', 'waits')]),
            fact('Site', site),
            fact('Time', (amount || one.state) && moment(one.time_ms ?? timeOf(one.id)))),
        remark && el('p', { class: 'remarks' }, unbroken(remark)),
        one.duplicate_of && el('p', { class: 'remarks' }, 'This order was paid twice. ', el('a', { href: `#/payments/${one.duplicate_of}` }, 'Another payment was first'), '.'),
        one.outcome && notice({ ...one, hold_state: undefined }));
}

function details(one) {
    const fact = (name, value) => value != null && [el('dt', {}, name), el('dd', {}, value)];
    const facts = el('dl', {},
        fact('From', accountsOf(one, 'from')), fact('To', accountsOf(one, 'to')),
        fact(one.refund_of ? 'Reference' : 'Order number', isolated(one.reference)), fact('Note', isolated(one.note)),
        fact('Metadata', one.metadata && metadataOf(one)), fact('Refund of', one.refund_of && refundedOrder(one)),
        fact('Held until', one.until_ms && moment(one.until_ms)),
        fact('Out of the hold', one.from_hold && el('a', { href: `#/payments/${one.from_hold}` }, 'Show the hold')),
        fact('Made together with', one.parts ? null : one.together && count(one.together - 1, 'more payment')));

    const settlement = one.height ? `Settled in block ${one.height}` : `Approved by ${one.origin ?? 'its home site'}, and not settled yet`;
    return el('div', { class: 'facts' }, facts.childElementCount > 0 && facts,
        el('details', {}, el('summary', {}, 'Block and id'),
            el('dl', {}, fact('Block', verdictOf(one) === 'paid' ? settlement : null), fact('Id', el('code', {}, one.id)))));
}

/** Returns the different accounts on one side of a payment. */
const namesOf = (one, side) => [...new Set((one.parts ?? [one]).map((part) => part[side]))];

/** Returns links to the accounts on one side of a payment. Each of several has its amount. */
function accountsOf(one, side) {
    if (namesOf(one, side).length < 2) return one[side] && accountLink(one[side]);
    return lineUp(el('table', { class: 'parts' }, one.parts.map((part) => el('tr', {}, el('td', {}, accountLink(part[side])), el('td', { class: 'sum' }, sum(part.amount_text, one))))));
}
