// @ts-check
// The forms for an account's expiry date and refill, and for the expiry rules. Each starts from the stored values, and
// reads them again before it saves, so that an untouched field never changes a setting.

import { ask, Failed, keepTrying } from './ask.js';
import { hasPrefix } from './counter/scanner.js';
import { LOCAL_ZONE, nowMs } from './days.js';
import { accountLink, el, put } from './dom.js';
import { DAY_MS, dayText, endOfDay, graceDays, graceText, newlyDatedNames, ruleFor, shortenings, validityText } from './expiry.js';
import { amountToEdit, list, moment, smallest, sum, unitName } from './format.js';
import { accountField, amountField, checkbox, choice, field, taskForm } from './forms.js';
import { readPage } from './list.js';
import { accountOf, readBalance } from './lookup.js';
import { resultArea } from './result.js';
import { mayRead, nameAndHome, readsAll } from './rights.js';
import { till } from './till.js';
import { uuidIn } from './uuid.js';
import { notice, warn } from './warnings.js';

/** @typedef {Record<string, string>} Values */

/** A weekly or longer period that begins this close to an account's expiry date may get no refill. */
const LAST_PERIOD_MS = 2 * DAY_MS;

/** @type {(balance: Balance, isBlocked: boolean) => unknown[] | undefined} */
export function refillText({ account, refill, expires_ms: end = Infinity }, isBlocked) {
    if (!refill) return undefined;
    const { every, next_ms: next } = refill;
    const terms = [`${sum(refill.total_text, account)} from `, accountLink(refill.from)];
    if (isBlocked) return ['Its refill to ', ...terms, ` each ${every} is not being paid.`];

    const isLast = next >= end || (every !== 'day' && next > end - LAST_PERIOD_MS);
    return [`Each ${every} it is refilled to `, ...terms,
        isLast ? `. To get the refill on ${moment(next)}, it needs a later expiry date.` : `, next on ${moment(next)}.`];
}

/**
 * Returns why the refill of an account is not being paid and what to do about it, or '' if nothing is in its way.
 * @type {(balance: Balance, visit: Visit) => Promise<string>}
 */
export async function refillObstacle(balance, visit) {
    const { account, refill, replaced_by: successor } = balance;
    if (!refill) return '';
    if (successor) return `Its refill has not moved to ${successor}, so neither card is refilled by it. Stop this refill, and set one for the new card.`;

    const own = hindranceOf(balance);
    if (own) return `It gets no refill while it is ${own.state}. ${own.remedy} it to resume the refills.`;

    // Without the payer's balance, only the date can show that the refill is blocked.
    const payer = mayRead(visit.rights, refill.from) ? await readBalance(refill.from, visit).catch(() => undefined) : undefined;
    const ofPayer = payer && hindranceOf(payer);
    if (ofPayer) return `The refill is blocked, because ${refill.from} is ${ofPayer.state}. ${ofPayer.remedy} that account, or choose another payer.`;
    if (refill.next_ms > nowMs()) return '';

    const needed = refill.up_to ? 1n : BigInt(refill.total_text) - BigInt(balance.available_text) - BigInt(balance.held_text);
    return payer && BigInt(payer.available_text) < needed
        ? `The refill is blocked, because ${refill.from} has only ${sum(payer.available_text, account)} available. Top up that account, or choose another payer.`
        : `The refill is overdue. Check that ${refill.from} can pay, that site ${nameAndHome(account)[1]} is online, and that this account does not expire within two days.`;
}

/**
 * Returns the state that keeps an account from paying or getting a refill, with the verb that ends that state.
 * @param {AccountCondition} account
 */
function hindranceOf({ state, expired }) {
    if (state === 'frozen') return { state, remedy: 'Unfreeze' };
    if (state === 'closed') return { state, remedy: 'Reopen' };
    return expired ? { state: 'expired', remedy: 'Extend' } : undefined;
}

/** @type {(account: string, change?: string) => string} */
const pathOf = (account, change = '') => `/v1/accounts/${encodeURIComponent(account)}${change}?within_ms=4000`;

/** @type {(account: string) => Promise<Balance>} */
const readSchedule = (account) => ask(pathOf(account));

/** @type {() => Promise<Answer & { rules: ExpiryRule[] }>} */
const readRules = () => ask('/v1/expiry');

/**
 * Returns an element that gets its content once the stored values have been read.
 * @param {() => Promise<unknown[]>} draw
 */
function whenRead(draw) {
    const panel = el('div', {}, 'One moment…');
    keepTrying(panel, async () => put(panel, await draw()));
    return panel;
}

/** Tells the fields of a form that the user has changed from those that show a stored value. */
class Edits {
    /** @type {Values} */
    #shown = {};
    #form;

    /** @param {HTMLElement} parent */
    constructor(parent) {
        this.#form = /** @type {HTMLFormElement} */ (parent.querySelector('form'));
    }

    /** @returns {Values} */
    get changed() {
        const data = new FormData(this.#form);
        const values = Object.keys(this.#shown).map((name) => [name, String(data.get(name) ?? '').trim()]);
        return Object.fromEntries(values.filter(([name, value]) => value !== this.#shown[name]));
    }

    /** @type {(stored: Values, kept?: Values) => void} */
    show(stored, kept = {}) {
        this.#shown = stored;
        for (const [name, value] of Object.entries({ ...stored, ...kept })) {
            const input = /** @type {HTMLInputElement} */ (this.#form.elements.namedItem(name));
            if (input.type === 'checkbox') input.checked = Boolean(value);
            else input.value = value;
        }
    }
}

/** @param {string} account */
export const endForm = (account) => whenRead(async () => {
    const [stored, { rules }] = await Promise.all([readSchedule(account), readRules()]);
    const rule = ruleFor(rules, account);
    const toRules = el('a', { href: '#/accounts?rules' }, 'Expiry rules');
    if (!rule) return [el('p', {}, 'This account cannot expire, because no expiry rule covers it. ', toRules)];

    const date = field('Valid through (empty for never)', 'day', { type: 'date', max: '9999-12-31' });
    const form = taskForm('Set the expiry date', [date], async ({ day }, step, task) => {
        if (!('day' in edits.changed)) return 'Nothing was changed.';

        const current = await readSchedule(account);
        const end = day ? endOfDay(day, rule.zone) : Infinity;
        if (!day) await task.confirm(`Remove the expiry date?${validityText(current)}`, 'Never expires');
        const isPast = end <= nowMs();
        if (end < (current.expires_ms ?? Infinity)) {
            const present = validityText(current) || ' It has no expiry date now.';
            const effect = isPast ? ` That day has passed, so it stops paying at once, and its funds are swept after ${graceText(rule)}.` : '';
            await task.confirm(`Let ${account} expire after ${dayText(day)}?${effect}${present}`, isPast ? 'Expire it now' : 'Expire sooner');
        }

        const change = day ? { expires_ms: end } : { never_expires: true };
        const { swept = [] } = await step(pathOf(account, '/expiry'), change);
        edits.show({ day });
        const validity = isPast ? `It was valid through ${dayText(day)}, so it cannot pay.` : day && `It is valid through ${dayText(day)}.`;
        return [validity || 'It never expires.', ...swept.flatMap((sweep) => [
            ` ${sum(sweep.amount_text, account)} was swept when it expired. To give it back, `,
            el('a', { href: `#/payments/${sweep.id}` }, 'refund that payment'),
            '.',
        ])];
    });
    const edits = new Edits(form);
    edits.show({ day: stored.valid_through ?? '' });

    const renewal = rule.renew && ` Each top-up extends it to at least ${rule.after} from that day.`;
    return [el('p', { class: 'hint' }, `The date is in the time zone ${rule.zone}.`, renewal, ' ', toRules), form];
});

/** @type {(account: string, visit: Visit) => HTMLElement} */
export const refillForm = (account, visit) => whenRead(async () => {
    /** @type {(schedule: AccountSchedule) => Values} */
    const valuesOf = ({ refill }) => ({
        amount: refill ? amountToEdit(refill.total_text, account) : '',
        every: refill?.every ?? 'month',
        payer: refill?.from ?? '',
    });
    const periods = { day: 'day', week: 'week', month: 'month', year: 'year' };
    const fields = [amountField('', account), choice('Every', 'every', periods), accountField('Paid from', 'payer')];

    // Only the result of the last button is true.
    const said = resultArea();
    const form = taskForm('Set the refill', fields, async (typed, step, task) => {
        const stored = await readSchedule(account);
        const values = stored.refill ? { ...valuesOf(stored), ...edits.changed } : typed;
        const { zone = LOCAL_ZONE, up_to, from: payer } = stored.refill ?? {};

        const total = smallest(values.amount, account);
        await task.confirmIfCardLike(edits.changed.amount ?? '', `Refill to ${sum(total, account)}`);
        const from = values.payer === payer ? payer : await task.oneAccount(accountOf(values.payer, visit.site));
        if (from !== payer && hasPrefix(from, till.prefixes())) await task.confirm(`${from} is a card. Let it pay?`, `Use ${from}`);

        await step(pathOf(account, '/refill'), { total, unit: unitName(account), from, every: values.every, zone, up_to });
        edits.show(values);

        const balance = await readSchedule(account).catch(() => undefined);
        const obstacle = balance ? await refillObstacle(balance, visit) : '';
        task.warn(obstacle);
        if (obstacle) return 'The refill is saved, but it is not being paid.';
        if (!balance?.refill) return 'The refill is set.';
        return `The refill is set. The account has ${sum(balance.total_text, account)} now, and its next refill is on ${moment(balance.refill.next_ms)}.`;
    }, said);
    const edits = new Edits(form);
    edits.show(valuesOf(await readSchedule(account)));

    const stop = taskForm('Stop refilling', [], async (_, step) => {
        await step(pathOf(account, '/refill'), { stop: true });
        return 'The refills are stopped.';
    }, said);
    const hint = 'The account is refilled to this amount once in each period. Its first refill is made at once, '
        + 'but a refill that you change, or stop and set again, waits for the next period.';
    return [el('p', { class: 'hint' }, hint), form, said, stop];
});

/** @type {ExpiryRule} */
const NEW_RULE = { accounts: '', rest_to: '', after: null, zone: LOCAL_ZONE, grace_ms: 30 * DAY_MS };

/**
 * The default for packs is short, because expired credits can be spent until they are swept.
 * @type {ExpiryRule}
 */
const NEW_PACKS_RULE = { ...NEW_RULE, grace_ms: DAY_MS };

/**
 * Returns the rule that a pattern starts from: its own, or else the one that covers its accounts so far.
 * @type {(rules: ExpiryRule[], pattern: string) => ExpiryRule}
 */
function storedRule(rules, pattern) {
    const prefix = pattern.trim().replace(/\*(@\*)?$/, '');
    return rules.find(({ accounts }) => accounts === `${prefix}*`) ?? ruleFor(rules, prefix) ?? NEW_RULE;
}

/**
 * Returns true if a stored rule gets packs. Its grace period must then be stated, because expired packs can pay during it.
 * @type {(old: ExpiryRule, packs?: string) => boolean}
 */
const getsPacks = (old, packs) => Boolean(packs) && old !== NEW_RULE && !old.packs;

const PERMANENT = 'Rules are permanent: a rule can be changed, but not removed.';

/** @type {(rule: ExpiryRule) => Values} */
const ruleValues = (rule) => ({
    after: rule.after ?? '',
    rest: rule.rest_to,
    grace: graceDays(rule),
    zone: rule.zone,
    renew: rule.renew ? 'on' : '',
    packs: rule.packs ? 'on' : '',
});

/** @param {ExpiryRule} rule */
function ruleText(rule) {
    const { accounts, after, renew, packs } = rule;
    const usualTerm = renew ? `expire ${after} after their last top-up` : after ? `expire after ${after}` : 'can expire';
    const term = packs ? `have packs that each expire after ${after}` : usualTerm;
    const details = `. The grace period is ${graceText(rule)}, and the time zone is ${rule.zone}. `;
    return [`${accounts} ${term}, and unspent funds go to `, accountLink(rule.rest_to), details];
}

/**
 * Returns true for an account that looks like a customer's. The accounts of the business have no expiry rule.
 * @type {(account: string, rules: ExpiryRule[]) => boolean}
 */
const isOfCustomer = (account, rules) => hasPrefix(account, till.prefixes()) || Boolean(uuidIn(account) || ruleFor(rules, account));

/** @param {ExpiryRule} rule */
function effectOnExisting({ packs, renew }) {
    if (packs) return 'Only accounts that are opened under such a rule have packs.';
    return `Existing cards keep their dates${renew ? ' until their next top-up' : ''}, and those without one never expire until you set it on their page.`;
}

/**
 * Saves the changed fields of a rule. Asks first if cards would lose their money sooner, a customer would get it, or
 * the sites' own accounts would expire.
 * @type {(accounts: string, changed: Values, site: string, task: import('./task.js').Task) => Promise<ExpiryRule>}
 */
async function saveRule(accounts, changed, site, task) {
    const { rules } = await readRules();
    const old = storedRule(rules, accounts);
    const { after, zone, renew, packs } = { ...ruleValues(old), ...changed };
    if (renew && packs) throw new Failed(400, 'A top-up can renew the card or expire on its own date, but not both.');
    if ((renew || packs) && !after) throw new Failed(400, `Enter the time after which a ${packs ? 'pack' : 'card'} expires.`);
    if (getsPacks(old, packs) && !changed.grace) throw new Failed(400, 'Enter the grace period. Expired packs can pay until it ends.');

    const rest_to = changed.rest ? await task.oneAccount(accountOf(changed.rest, site)) : old.rest_to;
    const { grace_ms: unchanged_ms } = old === NEW_RULE && packs ? NEW_PACKS_RULE : old;
    const grace_ms = changed.grace ? Math.round(Number(changed.grace) * DAY_MS) : unchanged_ms;
    const rule = { accounts, after: after || null, zone, renew: Boolean(renew), packs: Boolean(packs), rest_to, grace_ms };

    const asStored = { ...rule, accounts: accounts.replace(/@\*$/, '') };
    const names = asStored.accounts.endsWith('*') ? newlyDatedNames(asStored, rules) : [];
    if (names.length) {
        await task.confirm(`This rule also covers ${list(names)}, so the money in each such account that a site opens would expire. `
            + `${PERMANENT} Give card accounts a prefix of their own, such as gift-*.`, 'Set the rule anyway');
    }
    if (rest_to !== old.rest_to && isOfCustomer(rest_to, [...rules, asStored])) {
        const question = `${rest_to} looks like a customer’s card. Let its holder spend the funds of all expired ${accounts} accounts?`;
        await task.confirm(question, `Use ${rest_to}`);
    }
    const risks = old === NEW_RULE ? [] : shortenings(old, rule);
    if (risks.length) await task.confirm(risks.join(' '), 'Change the rule');
    await ask('/v1/expiry', old.packs ? { ...rule, shorten: true } : rule);
    return rule;
}

/**
 * Returns a note if a pattern covers no account so far, which may be a typing error.
 * @param {string} pattern
 */
async function noteIfUnused(pattern) {
    const prefix = pattern.replace(/\*(@\*)?$/, '');
    const page = prefix && await readPage('accounts', { prefix }, {}, 1).catch(() => undefined);
    return page && !page.rows.length ? `No account begins with ${prefix} so far.` : '';
}

/** @param {Visit} visit */
export const rulesPanel = ({ rights, site }) => whenRead(async () => {
    const ruleList = el('div');
    const aboutGrace = notice();
    let stored = await readRules();

    const load = () => {
        const rule = storedRule(stored.rules, pattern.value);
        const { changed } = edits;
        const needsGrace = getsPacks(rule, changed.packs);
        edits.show({ ...ruleValues(rule === NEW_RULE && changed.packs ? NEW_PACKS_RULE : rule), ...needsGrace && { grace: '' } }, changed);
        warn(aboutGrace, needsGrace && 'Enter the grace period. Expired packs can pay until it ends, so 1 day is usual. '
            + `This rule has ${graceText(rule)}, and a shorter period also sweeps its existing cards sooner.`);
    };
    const form = taskForm('Set the rule', [
        field('Accounts', 'accounts', { required: true, placeholder: 'gift-*', input: load }),
        field('Expire after (optional)', 'after', { placeholder: '3 years' }),
        accountField('Unspent funds go to', 'rest'),
        field('Grace period (days)', 'grace', { required: true, type: 'number', min: 0, step: 'any' }),
        field('Time zone', 'zone', { required: true }),
        checkbox('Each top-up renews the card', 'renew'),
        checkbox('Each top-up is a pack with its own date', 'packs'),
    ], async ({ accounts }, _, task) => {
        const rule = await saveRule(accounts, edits.changed, site, task);
        edits.show(ruleValues(rule));
        warn(aboutGrace);
        if (readsAll(rights)) task.warn(await noteIfUnused(accounts));
        stored = await readRules().catch(() => stored);
        drawList();

        const sweep = `The rule is set. Funds are swept ${graceText(rule)} after ${rule.packs ? 'a pack' : 'an account'} expires.`;
        return `${sweep} ${effectOnExisting(rule)}`;
    });
    const pattern = form.querySelector('input');
    const edits = new Edits(form);
    form.lastChild.before(aboutGrace);
    form.querySelector('[name=packs]').addEventListener('change', load);

    /** @param {ExpiryRule} rule */
    const editButton = (rule) => el('button', { click: () => {
        pattern.value = rule.accounts;
        edits.show(ruleValues(rule));
        warn(aboutGrace);
    } }, `Edit ${rule.accounts}`);
    const drawList = () => put(ruleList, notice(stored),
        stored.rules.map((rule) => el('p', {}, ruleText(rule), rights.members && editButton(rule))),
        !stored.rules.length && el('p', {}, 'No account can expire, because there is no rule.'));

    edits.show(ruleValues(NEW_RULE));
    drawList();
    const hint = el('p', { class: 'hint' }, `A rule gives dates to new cards, and leaves the dates of existing cards alone. ${PERMANENT}`);
    return [ruleList, rights.members && hint, rights.members && form];
});
