// A form for a payment, which shows its way from the click to the block.

import { ask, newId, storageKey } from './ask.js';
import { sendOrder } from './counter/driver.js';
import { count, el, pause, put, smallest, sum, unitName } from './dom.js';
import { amountField } from './forms.js';
import { resultArea } from './result.js';
import { notice } from './warnings.js';

const KEPT = storageKey('approved-payment');

/** How often a payment is looked at until a block has it. */
const LOOK_MS = 500;

/**
 * A form to pay. `names` are accounts to choose from, and `sites` where they can be spent. The last approved payment is shown again
 * after a reload. One click pays in a demo; where money is real, somebody says how much.
 */
export function payForm(names, sites, { demo, ...user }) {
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
    const form = el('form', { class: 'pay', keydown, submit: async (event) => {
        event.preventDefault();
        const { from, to, amount, at } = Object.fromEntries(new FormData(form));
        // A second click finds no amount, and makes no payment.
        form.elements.amount.value = '';
        const paid = await send({ id: newId(), from: from.trim(), to: to.trim(), amount: smallest(amount, from.trim()), unit: unitName(from.trim()), ...(at && { at, alone: true }) }, way, user);
        if (!paid && !form.elements.amount.value) form.elements.amount.value = amount;
    } },
    field('from', 'From', { list: 'accounts', value: names[0], input: countForPayer }),
    field('to', 'To', { list: 'accounts', value: names[1] }),
    amountField(demo ? '10' : '', names[0]),
    sites.length > 1 && el('label', {}, 'At', el('select', { name: 'at' }, el('option', { value: '' }, 'its home site'), sites.map((value) => el('option', { value }, `site ${value}`)))),
    el('datalist', { id: 'accounts' }, names.map((value) => el('option', { value }))), el('button', {}, 'Pay'));
    const kept = JSON.parse(sessionStorage.getItem(KEPT));
    if (kept) follow(kept.payment, way, kept.told);
    return el('section', { class: 'try' }, el('h2', {}, 'Pay'), form, el('div', { class: 'progress' }, way));
}

const tell = ({ from, to, amount, at }, way, ...lines) => put(way, el('li', {}, `${from} → ${to} ${sum(amount, from)}${at ? ` at ${at}` : ''}`), lines);

/** Sends a payment until its result is certain, and returns false if it is not paid. The form stays free for others. */
async function send(payment, way, user) {
    const order = { kind: 'other', path: '/v1/transfers?within_ms=4000', body: payment };
    const area = resultArea();
    const began = performance.now();
    sessionStorage.removeItem(KEPT);
    put(way);
    way.after(area);

    const { kind, text, approval: told, answers = [], order: sent } = await sendOrder(order, user, area);
    area.remove();
    sessionStorage.removeItem(KEPT);
    if (!told) {
        tell(payment, way, el('li', { class: kind === 'no' ? 'no' : 'now' }, text, notice(...answers)));
        return kind !== 'no';
    }

    // The node may have asked for a new id.
    sessionStorage.setItem(KEPT, JSON.stringify({ payment: sent.body, told }));
    const took = count(Math.max(1, Math.round(performance.now() - began)), 'ms', 'ms');
    follow(sent.body, way, told, sent.isGivenUp ? ' before it could be cancelled' : ` in ${took}`);
    return true;
}

/** Where the site that decides about a payment tells its outcome. The other sites are not needed for that. */
const outcomeOf = ({ id, from, at }) => `/v1/transfers/${id}?from=${encodeURIComponent(from)}&at=${encodeURIComponent(at ?? from.split('@').pop())}`;

/** Shows an approval, and waits for its block. */
async function follow(payment, way, told, took = '') {
    const { id, to } = payment;
    const approved = el('li', { class: 'yes' }, `Site ${told.origin} approved it${took}, as entry ${told.seq} of its log. `, el('strong', {}, 'It is paid.'), notice(told));
    tell(payment, way, approved, el('li', { class: 'now' }, 'It waits for the next block.'));
    const isLast = () => way.isConnected && sessionStorage.getItem(KEPT)?.includes(id);
    while (told.height == null) {
        await pause(LOOK_MS);
        if (!isLast()) return;
        told = await ask(outcomeOf(payment)).catch(() => told);
        // A newer payment may have been made during that request, and its result must stay visible.
        if (!isLast()) return;
    }
    tell(payment, way, approved, el('li', { class: 'yes' }, `It is settled in block ${told.height}. ${to} can spend the money as soon as its home site has that block. `,
        el('a', { href: `#/payments/${id}` }, 'Details')));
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
