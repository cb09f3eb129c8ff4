// @ts-check
// The expiry date and the refill of an account, and the expiry rules.

import { ask, Failed, keepTrying } from './ask.js';
import { dayOf, startOf } from './days.js';
import { accountLink, el, moment, put, smallest, sum } from './dom.js';
import { accountField, amountField, checkbox, choice, field, taskForm } from './forms.js';
import { badge } from './list.js';
import { accountOf } from './lookup.js';
import { notice } from './warnings.js';

const ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

/**
 * Returns the last day of an account that expires at midnight, and otherwise the time.
 * @param {number} ms
 */
export const endText = (ms) => (startOf(dayOf(ms)) === ms ? new Date(ms - 1).toLocaleDateString(undefined, { dateStyle: 'medium' }) : moment(ms));

/** @type {(account: string, schedule: AccountSchedule) => unknown[]} */
export const scheduleText = (account, { expires_ms: end, expired, refill }) => [
    expired && [' ', badge('expired', 'bad')],
    end !== undefined && ` It ${expired ? 'was' : 'is'} valid through ${endText(end)}.`,
    refill && [` Each ${refill.every} it is refilled to ${sum(refill.total_text, account)} from `, accountLink(refill.from), `, next on ${moment(refill.next_ms)}.`],
].flat();

/** @type {(account: string, change: string) => string} */
const pathOf = (account, change) => `/v1/accounts/${encodeURIComponent(account)}/${change}?within_ms=4000`;

/** @param {string} account */
export const endForm = (account) => taskForm('Set the expiry date', [field('Valid through (empty for never)', 'day', { type: 'date', 'data-keep': true })], async ({ day }, step) => {
    const { swept = [] } = await step(pathOf(account, 'expiry'), day ? { expires_ms: startOf(day, 1) } : { never_expires: true });
    return [day ? `It is valid through ${endText(startOf(day, 1))}.` : 'It never expires.', swept.map(({ id, amount_text: amount }) => [
        ` ${sum(amount, account)} was swept when it expired. To give it back, `, el('a', { href: `#/payments/${id}` }, 'refund that payment'), '.'])].flat(2);
});

/** @type {(account: string, visit: Visit) => HTMLElement} */
export const refillForm = (account, { site }) => el('div', {},
    el('p', { class: 'hint' }, 'The account is refilled to this amount now, and once in each period. A change applies from the next period.'),
    taskForm('Set the refill', [amountField('', account), choice('Every', 'every', { month: 'month', week: 'week', day: 'day', year: 'year' }),
        accountField('Paid from', 'payer')], async ({ amount, every, payer }, step) => {
        const { refill } = await ask(`/v1/accounts/${encodeURIComponent(account)}?within_ms=4000`);
        await step(pathOf(account, 'refill'), { total: smallest(amount, account), from: await accountOf(payer, site), every, zone: refill?.zone ?? ZONE, up_to: refill?.up_to });
        return 'The refill is set.';
    }),
    taskForm('Stop refilling', [], (_, step) => step(pathOf(account, 'refill'), { stop: true }).then(() => 'The refills are stopped.')));

/** @param {Visit} visit */
export function rulesPanel({ rights, site }) {
    const rules = el('div');
    const show = async () => {
        /** @type {Answer & { rules: { accounts: string, rest_to: string, after?: string, renew?: boolean }[] }} */
        const told = await ask('/v1/expiry');
        put(rules, notice(told), told.rules.map(({ accounts, rest_to: to, after, renew }) => el('p', {}, `${accounts} ${renew ? `expire ${after} after their last top-up` : after ? `expire after ${after}` : 'can expire'}, and unspent funds go to `, accountLink(to), '.')),
            !told.rules.length && el('p', {}, 'No account can expire, because there is no rule.'));
    };
    keepTrying(rules, show);
    return el('div', {}, rules, rights.members && taskForm('Set the rule', [field('Accounts', 'accounts', { required: true, placeholder: 'gift-*' }),
        field('Expire after (optional)', 'after', { placeholder: '3 years' }), accountField('Unspent funds go to', 'rest'),
        checkbox('Each top-up renews the card', 'renew')], async ({ accounts, after, rest, renew }) => {
        if (renew && !after) throw new Failed(400, 'Enter the time after which a card expires.');
        await ask('/v1/expiry', { accounts, after: after || null, renew: Boolean(renew), rest_to: await accountOf(rest, site), zone: ZONE });
        await show();
        return 'The rule is set. Funds are swept one day after an account expires.';
    }));
}
