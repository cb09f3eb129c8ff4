// The holds of an account, and forms that create, charge and release them.

import { ask, learnClock, newId, order } from './ask.js';
import { accountLink, certain, digitsOf, el, isolated, moment, released, smallest, sum, typed, unitName } from './dom.js';

/** How long money is held unless the reader chooses another day. */
const USUAL_MS = 7 * 24 * 3600 * 1000;

/** The day after so many milliseconds, as a field for days has it. */
const day = (ms) => new Date(Date.now() + ms).toLocaleDateString('sv');

/** The last second of a day. It is counted from the next day, because 23:59:59 comes twice if the clocks go back at midnight. */
function lastSecondOf(day) {
    const [year, month, date] = day.split('-').map(Number);
    return new Date(year, month - 1, date + 1).getTime() - 1000;
}

/** `alice@A`, as grants name it: of what a site can spend, the account; of a node's own, both names. */
const parts = (account) => account.replace(/^(.+)\.\.([^@]+)@.+$/, '$1@$2').replace(/^[^@]+$/, '$&@$&').split('@');

/** Whether one of these grants covers the account. */
export function has(grants, account) {
    const [name, home] = parts(account);
    return grants.some((grant) => {
        const [granted, at] = parts(grant);
        return (at === '*' || at === home) && (granted.endsWith('*') ? name.startsWith(granted.slice(0, -1)) : name === granted);
    });
}

/** Whether the reader may pay out of an account. */
export const mayDebit = (rights, account) => has(rights.debit, account) && !has(rights.except, account);

/** A field for an amount in the unit of an account. */
export const amountField = (value, account) => el('label', {}, `Amount${unitName(account) && ` (${unitName(account)})`}`,
    el('input', { name: 'amount', required: true, autocomplete: 'off', value, ...typed(account) }));

/** Gives each request an id, which it keeps until it is decided: so it is done once, however often it is sent. */
export function once() {
    let sent = {};
    return async (body, send) => {
        const what = JSON.stringify(body);
        if (sent.what !== what) sent = { what, id: newId() };
        const outcome = await send({ id: sent.id, ...body });
        if (outcome === 'approved' || outcome === 'refused') sent = {};
        return outcome;
    };
}

/** The holds of an account, and what looks at them again. */
export function holdsOf(account, rights) {
    const maySpend = (one) => mayDebit(rights, one);
    const [list, said] = [el('ul', { class: 'entries' }), el('p', { role: 'status' })];
    const title = el('h2', { hidden: true }, 'Held money');
    const rows = new Map();
    const look = async () => {
        const { holds } = await ask(`/v1/accounts/${encodeURIComponent(account)}/holds?within_ms=1500`);
        const [gone, news] = [new Set(rows.keys()), holds.filter((hold) => !rows.has(hold.id))];
        holds.forEach((hold) => gone.delete(hold.id));
        if (!gone.size && !news.length) return;
        await released();
        // Do not replace the other rows, because somebody may be typing there.
        gone.forEach((id) => {
            rows.get(id).remove();
            rows.delete(id);
        });
        news.forEach((hold) => rows.set(hold.id, row(hold)));
        list.append(...news.map((hold) => rows.get(hold.id)));
        title.hidden = !holds.length;
    };
    const act = async (path, body, done) => {
        const outcome = await order(said, path, body, done);
        await look().catch(() => {});
        return outcome;
    };

    const row = ({ id, from, to, amount_text: amount, until_ms: until, note }) => {
        const pay = once();
        const charge = el('form', { submit: (event) => {
            event.preventDefault();
            const charged = smallest(new FormData(charge).get('amount'), from);
            pay({ from, to, amount: charged, unit: unitName(from), from_hold: id },
                (payment) => act('/v1/transfers?within_ms=4000', payment, `${sum(charged, from)} is paid. The rest is free.`));
        } }, amountField(certain(digitsOf(amount, from)), from), el('button', {}, 'Charge'),
        maySpend(to) && el('button', { type: 'button', click: () => act(`/v1/holds/${id}/release`, { from, to }, 'The hold has ended. Nothing is paid.') }, 'Release'));
        return el('li', {}, el('a', { href: `#/payments/${id}` }, sum(amount, from)), ' of ', accountLink(from), ' for ', accountLink(to), `, until ${moment(until)}`, note && [' (', isolated(note), ')'],
            (maySpend(from) || maySpend(to)) && charge);
    };

    const keep = once();
    const form = maySpend(account) && el('form', { class: 'pay', submit: async (event) => {
        event.preventDefault();
        const { to, amount, until } = Object.fromEntries(new FormData(form));
        // A second click finds no amount, and creates no hold.
        form.elements.amount.value = '';
        const hold = { from: account, to: to.trim(), amount: smallest(amount, account), unit: unitName(account), until_ms: lastSecondOf(until) };
        const outcome = await keep(hold, (one) => act('/v1/holds?within_ms=4000', one, `${sum(hold.amount, account)} is held for ${hold.to}.`));
        if (outcome !== 'approved') form.elements.amount.value = amount;
    } },
    el('label', {}, 'For', el('input', { name: 'to', required: true, autocomplete: 'off', autocapitalize: 'none' })), amountField('', account),
    el('label', {}, 'Until the end of', el('input', { name: 'until', type: 'date', required: true, min: day(0), value: day(USUAL_MS) })),
    el('button', {}, 'Hold'));
    if (form) ask('/page/now.json').then(({ nodes }) => learnClock(nodes), () => {});
    return { look, element: el('section', {}, title, list, form && el('details', {}, el('summary', {}, 'Hold money for somebody'), form), said) };
}
