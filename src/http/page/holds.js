// The holds of an account, and forms that create, charge and release them.

import { ask, order } from './ask.js';
import { dayOf, startOf } from './days.js';
import { accountLink, certain, digitsOf, el, isolated, moment, released, smallest, sum, unitName } from './dom.js';
import { amountField, once } from './forms.js';
import { mayDebit } from './rights.js';

/** How long money is held unless the reader chooses another day. */
const USUAL_MS = 7 * 24 * 3600 * 1000;

/** The last second of a day. It is counted from the next day, because 23:59:59 comes twice if the clocks go back at midnight. */
const lastSecondOf = (day) => startOf(day, 1) - 1000;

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
        // The site of the hold ends it for all its payers.
        const at = from.split('@').pop();
        const charge = el('form', { submit: (event) => {
            event.preventDefault();
            const charged = smallest(new FormData(charge).get('amount'), from);
            pay({ amount: charged, unit: unitName(from), at },
                (payment) => act(`/v1/holds/${id}/charge?within_ms=4000`, payment, `${sum(charged, from)} is paid. The rest is free.`));
        } }, amountField(certain(digitsOf(amount, from)), from), el('button', {}, 'Charge'),
        maySpend(to) && el('button', { type: 'button', click: () => act(`/v1/holds/${id}/release`, { from, to, at }, 'The hold has ended. Nothing is paid.') }, 'Release'));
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
    el('label', {}, 'Until the end of', el('input', { name: 'until', type: 'date', required: true, min: dayOf(Date.now()), value: dayOf(Date.now() + USUAL_MS) })),
    el('button', {}, 'Hold'));
    return { look, form, element: el('section', {}, said, title, list) };
}
