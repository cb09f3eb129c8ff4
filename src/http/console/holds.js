// The holds of an account, and forms that charge and release them.

import { ask, newId } from './ask.js';
import { sendOrder } from './counter/driver.js';
import { accountLink, amountToEdit, el, isolated, moment, released, smallest, sum, unitName } from './dom.js';
import { amountField, taskForm } from './forms.js';
import { resultArea } from './result.js';
import { mayDebit } from './rights.js';

/** Returns the list of an account's holds, and `look`, which reads the list again. */
export function holdsOf(account, { rights, site }) {
    const maySpend = (one) => mayDebit(rights, one);
    const [list, said] = [el('ul', { class: 'entries' }), resultArea()];
    const title = el('h2', { hidden: true }, 'Holds');
    const rows = new Map();
    const look = async () => {
        const told = await ask(`/v1/accounts/${encodeURIComponent(account)}/holds?within_ms=1500`);
        await released();

        const { holds } = told;
        title.textContent = told.next ? `The first ${holds.length} holds` : 'Holds';
        const [gone, news] = [new Set(rows.keys()), holds.filter((hold) => !rows.has(hold.id))];
        holds.forEach((hold) => gone.delete(hold.id));
        if (!gone.size && !news.length) return told;

        // Do not replace the other rows, because somebody may be typing there.
        gone.forEach((id) => {
            rows.get(id).remove();
            rows.delete(id);
        });
        news.forEach((hold) => rows.set(hold.id, row(hold)));
        list.append(...news.map((hold) => rows.get(hold.id)));
        title.hidden = !holds.length;
        return told;
    };
    /** Returns a form for a change of holds, after which the list is read again. */
    const holdForm = (button, fields, run) => taskForm(button, fields, (...input) => run(...input).finally(() => look().catch(() => {})), said);

    const row = ({ id, from, to, amount_text: amount, until_ms: until, note, reference }) => {
        // The site of the hold ends it for all its payers.
        const at = from.split('@').pop();
        const charge = holdForm('Charge', [amountField(amountToEdit(amount, from), from)], async (values, _, task) => {
            const charged = smallest(values.amount, from);
            await task.confirmIfCardLike(values.amount, `Charge ${sum(charged, from)}`);

            // Each charge has its own area, so that another form cannot hide an unknown result.
            const area = resultArea();
            said.replaceChildren();
            said.after(area);

            const path = `/v1/holds/${id}/charge?within_ms=4000`;
            const body = { id: newId(), amount: charged, unit: unitName(from), at };
            const original = { reference, cards: [account] };
            await sendOrder({ kind: 'charge', path, body, original }, { rights, site }, area);
            addEventListener('input', () => area.remove(), { once: true });
        });
        const release = holdForm('Release', [], async (_, step) => {
            // A release takes no id, so its reference makes a retry safe.
            await step(`/v1/holds/${id}/release`, { id: undefined, reference: `release ${id}`, from, to, at });
            return 'The hold was released, and nothing was charged.';
        });
        release.querySelector('button').className = '';
        return el('li', {}, el('a', { href: `#/payments/${id}` }, sum(amount, from)), ' of ', accountLink(from), ' for ', accountLink(to), `, until ${moment(until)}`, note && [' (', isolated(note), ')'],
            el('div', { class: 'actions' }, (maySpend(from) || maySpend(to)) && charge, maySpend(to) && release));
    };

    return { look, element: el('section', {}, title, list, said) };
}
