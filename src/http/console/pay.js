// A form for a payment, which shows its way from the click to the block.

import { ask, attempt, newId, storageKey } from './ask.js';
import { sendOrder } from './counter/driver.js';
import { count, el, pause, put, smallest, sum, unitName } from './dom.js';
import { amountField } from './forms.js';
import { accountsNamed } from './lookup.js';
import { notPaid, refusal } from './refusal.js';
import { resultArea } from './result.js';
import { mayRead, nameAndHome } from './rights.js';
import { notice } from './warnings.js';

const KEPT = storageKey('approved-payment');

/** How often a payment is looked at until a block has it. */
const LOOK_MS = 500;

/**
 * A form to pay. `names` are accounts to choose from, and `sites` where they can be spent. The last approved payment is shown again
 * after a reload. One click pays in a demo; where money is real, somebody says how much.
 *
 * Returns the form's element, and `pay`, which makes a payment as the form does.
 */
export function payForm(names, sites, { demo, absenceOf, lacksMajority, onPay, onApproval, onRefusal, ...user }) {
    const way = el('ol', { class: 'way', 'aria-live': 'polite', 'aria-label': 'Progress of the payment' });
    const field = (name, label, attributes) => el('label', {}, label, el('input', { name, required: true, autocomplete: 'off', ...attributes }));
    // The amount is typed in the unit of the payer.
    const countForPayer = () => {
        const { from, amount } = form.elements;
        amount.closest('label').replaceWith(amountField(amount.value, from.value.trim()));
    };
    // A scanner ends an account with Enter, which must not pay.
    const keydown = (event) => {
        if (event.key !== 'Enter' || !event.target.list) return;
        event.preventDefault();
        event.target.select();
    };

    // Only the newest payment owns the progress. An earlier one that ends later gets a line below it.
    const earlier = el('p', { class: 'hint', role: 'status' });
    let newest;
    /** Returns true if the newest payment is not made. */
    const pay = async (payment, remark) => {
        newest = payment;
        sessionStorage.removeItem(KEPT);
        put(way);
        put(earlier);
        onPay();

        const site = payment.at ?? payment.from.split('@').pop();
        const absence = await absenceOf(site);
        const began = performance.now();
        const result = absence ? { kind: 'no', text: `Not paid, because the node ${absence}.` } : await send(payment, way, user);
        const took_ms = performance.now() - began;

        if (result.approval) onApproval(result.approval);

        const needsOthers = ['cut_off', 'too_late', 'insufficient_funds'].includes(result.answers?.[0].reason?.code);
        // A payment without an order number cannot have been made earlier, so a denial is final too.
        const kind = result.isDenied ? 'no' : result.kind;
        const cause = needsOthers && await lacksMajority(site) ? await withoutMajority(payment, site, result.text, { ...user, sites }) : result.text;
        const text = kind === 'no' ? notPaid(cause) : cause;
        if (payment !== newest) {
            put(earlier, `The earlier payment ${paymentText(payment)}: `, result.approval ? 'It is paid.' : text);
            return false;
        }

        show(payment, { ...result, kind, text }, way, remark, took_ms);
        if (result.approval) return false;
        onRefusal();
        way.scrollIntoView({ block: 'nearest' });
        return kind === 'no';
    };

    const form = el('form', { class: 'pay', keydown, submit: async (event) => {
        event.preventDefault();
        const { from, to, amount, at } = Object.fromEntries(new FormData(form));
        // A second click finds no amount, and makes no payment.
        form.elements.amount.value = '';
        const isRefused = await pay({ id: newId(), from: from.trim(), to: to.trim(), amount: smallest(amount, from.trim()), unit: unitName(from.trim()), ...(at && { at, alone: true }) });
        if (isRefused && !form.elements.amount.value) form.elements.amount.value = amount;
    } },
    field('from', 'From', { list: 'accounts', value: names[0], input: countForPayer }),
    field('to', 'To', { list: 'accounts', value: names[1] }),
    amountField(demo ? '10' : '', names[0]),
    sites.length > 1 && el('label', {}, 'At', el('select', { name: 'at' }, el('option', { value: '' }, 'its home site'), sites.map((value) => el('option', { value }, `site ${value}`)))),
    el('datalist', { id: 'accounts' }, names.map((value) => el('option', { value }))), el('button', {}, 'Pay'));
    const kept = JSON.parse(sessionStorage.getItem(KEPT));
    if (kept) follow(kept.payment, way, kept.told);
    const element = el('section', { class: 'try' }, el('h2', {}, 'Pay'), form, el('div', { class: 'progress' }, way, earlier));
    return { element, pay };
}

/** Returns the reason for the refusal of a site that has no majority. Only that of a lack of funds mentions funds. */
async function withoutMajority({ to }, site, text, { rights, sites }) {
    const alone = `${site} reaches no majority of the nodes`;
    if (/^(Only|Insufficient) /.test(text)) return `${text} ${alone}, so Paxos cannot fetch funds from other sites.`;

    const [name, home] = nameAndHome(to);
    if (!sites.includes(home) && !to.includes('@')) return `Unknown account: ${to}. An account is written NAME@SITE.`;

    const named = home !== site && mayRead(rights, to) && await accountsNamed(name).catch(() => undefined);
    if (!named || named.accounts.some((account) => nameAndHome(account)[1] === home)) return `${text} ${alone}.`;
    if (!sites.includes(home)) return `Unknown account: ${to}. No site has the name ${home}.`;
    return `${to} is an unknown account. ${alone}, so it cannot find out whether ${home} has just opened it.`;
}

const paymentText = ({ from, to, amount, at }) => `${from} → ${to} ${sum(amount, from)}${at ? ` at ${at}` : ''}`;

const tell = (payment, way, remark, ...lines) => put(way, el('li', {}, paymentText(payment), remark), lines);

/** Sends a payment until its result is certain. The form stays free for others. */
async function send(payment, way, user) {
    const area = resultArea();
    way.after(area);
    const result = await sendOrder({ kind: 'other', path: '/v1/transfers?within_ms=4000', body: payment }, user, area);
    area.remove();
    return result;
}

function show(payment, { kind, text, approval: told, answers = [], order: sent }, way, remark, took_ms) {
    if (!told) return tell(payment, way, remark, el('li', { class: kind === 'no' ? 'no' : 'now' }, text, notice(...answers)));

    // The node may have asked for a new id.
    sessionStorage.setItem(KEPT, JSON.stringify({ payment: sent.body, told }));
    const took = count(Math.max(1, Math.round(took_ms)), 'ms', 'ms');
    follow(sent.body, way, told, remark, sent.isGivenUp ? ' before it could be cancelled' : ` in ${took}`);
}

/** Where the site that decides about a payment tells its outcome. The other sites are not needed for that. */
const outcomeOf = ({ id, from, at }) => `/v1/transfers/${id}?from=${encodeURIComponent(from)}&at=${encodeURIComponent(at ?? from.split('@').pop())}`;

/** Shows an approval, and waits for its block. */
async function follow(payment, way, told, remark, took = '') {
    const { id, to } = payment;
    const approved = el('li', { class: 'yes' }, `Site ${told.origin} approved it${took}, as entry ${told.seq} of its log. `, el('strong', {}, 'It is paid.'), notice(told));
    tell(payment, way, remark, approved, el('li', { class: 'now' }, 'It waits for the next block.'));
    const isLast = () => way.isConnected && sessionStorage.getItem(KEPT)?.includes(id);
    while (told.height == null) {
        await pause(LOOK_MS);
        if (!isLast()) return;
        told = await ask(outcomeOf(payment)).catch(() => told);
        // A newer payment may have been made during that request, and its result must stay visible.
        if (!isLast()) return;
    }
    tell(payment, way, remark, approved, el('li', { class: 'yes' }, `It is settled in block ${told.height}. ${to} can spend the money as soon as its home site has that block. `,
        el('a', { href: `#/payments/${id}` }, 'Details')));
}

/** The most that another node pays A, which then overspends by half of it. */
const CREDIT_MAX = 20n;

/**
 * A button for the central case: a credit for A is still in another node's log when A pays more than it can spend.
 * Nobody types both payments in the two seconds after which the credit is settled.
 */
export function overspendButton(bank, form) {
    const trouble = el('span', { role: 'status', class: 'hint' });
    const funds = (name) => BigInt(bank.balanceOf(name)?.can_spend_text ?? 0);

    const overspend = async () => {
        const [lender] = bank.names.filter((name) => name !== 'A' && funds(name) > 1n).sort((one, other) => Number(funds(other) - funds(one)));
        if (!bank.balanceOf('A') || !lender) return 'This needs A, and another running node that has money.';

        const { can_spend_text: has } = await ask('/v1/accounts/A');
        const credit = funds(lender) < CREDIT_MAX ? funds(lender) : CREDIT_MAX;
        const { verdict, outcome } = await attempt('/v1/transfers?within_ms=4000', { id: newId(), from: lender, to: 'A', amount: String(credit) }, false);
        if (verdict !== 'paid') return verdict === 'open' ? `${lender} has not answered. Try again.` : notPaid(refusal({ from: lender, amount: String(credit) }, outcome.reason));

        const remark = `, when A had ${sum(has, 'A')}, and ${sum(credit, 'A')} more in the log of ${lender}`;
        await form.pay({ id: newId(), from: 'A', to: lender, amount: String(BigInt(has) + credit / 2n) }, remark);
        return '';
    };
    const button = el('button', { click: async () => {
        if (button.ariaBusy === 'true') return;
        button.ariaBusy = 'true';
        trouble.textContent = await overspend().catch((error) => error.message);
        button.ariaBusy = 'false';
    } }, 'Let Paxos find funds for A');
    return [button, trouble];
}

/** A button by which the nodes of a demo pay each other all the time. */
export function letThemPay(bank, again) {
    let paying = false;
    const text = () => (paying ? 'Stop these payments' : 'Let the nodes pay each other');
    const button = el('button', { 'aria-pressed': 'false', click: () => {
        paying = !paying;
        button.setAttribute('aria-pressed', paying);
        button.textContent = text();
    } }, text());
    again(900, async () => {
        const { names } = bank;
        const any = (of) => of[Math.floor(Math.random() * of.length)];
        const [from, to] = [any(names.filter((name) => bank.nodes[name].state === 'ready')), any(names)];
        if (!paying || !from || from === to) return;
        // A refusal is not an error here, because the page shows it as well.
        ask('/v1/transfers?within_ms=2000', { id: newId(), from, to, amount: 1 + Math.floor(Math.random() * 30) }).catch(() => {});
    });
    return button;
}
