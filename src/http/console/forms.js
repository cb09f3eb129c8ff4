// @ts-check
// Fields, and forms that change the bank.

import { ask, newId } from './ask.js';
import { el, put, typed, unitName } from './dom.js';
import { markAsPast, resultArea } from './result.js';
import { Task } from './task.js';

/** @type {(label: string, name: string, attributes?: object) => HTMLLabelElement} */
export const field = (label, name, attributes = {}) => el('label', {}, label,
    el('input', { name, autocomplete: 'off', autocapitalize: 'none', spellcheck: 'false', ...attributes }));

/** @type {(label: string, name: string, options: Record<string, string>) => HTMLLabelElement} */
export const choice = (label, name, options) => el('label', {}, label,
    el('select', { name }, Object.entries(options).map(([value, text]) => el('option', { value }, text))));

/** @type {(label: string, name: string) => HTMLLabelElement} */
export const checkbox = (label, name) => el('label', { class: 'check' }, el('input', { name, type: 'checkbox' }), label);

/**
 * Returns a field for an amount in the unit of an account.
 * @type {(value: string, account: string) => HTMLLabelElement}
 */
export const amountField = (value, account) => field(`Amount${unitName(account) && ` (${unitName(account)})`}`, 'amount', { required: true, value, ...typed(account) });

/** @type {(prefix: string, count: number) => Promise<string[]>} */
async function accountsWith(prefix, count) {
    const { accounts } = await ask(`/v1/accounts?${new URLSearchParams({ prefix, count: String(count), within_ms: '4000' })}`);
    return accounts.map((/** @type {ListedAccount} */ one) => one.account);
}

/**
 * Returns a field for an account, which suggests names while the reader types.
 * @type {(label: string, name: string, attributes?: object) => HTMLElement[]}
 */
export function accountField(label, name, attributes = {}) {
    const suggestions = el('datalist', { id: `accounts-${newId()}` });
    let timer = 0;
    const input = (/** @type {{ target: HTMLInputElement }} */ { target }) => {
        clearTimeout(timer);
        timer = setTimeout(async () => {
            const names = await accountsWith(target.value.trim().split('@')[0], 8).catch(() => []);
            put(suggestions, names.map((value) => el('option', { value })));
        }, 200);
    };
    return [field(label, name, { list: suggestions.id, required: true, input, ...attributes }), suggestions];
}

/**
 * Returns a form that runs a task, one at a time, and shows its result.
 * @param {string} button
 * @param {unknown[]} fields
 * @param {(values: Record<string, string>, step: import('./task.js').Step, task: Task) => Promise<unknown>} run
 * @param {HTMLElement} [shared] A result area that the caller places, so that it can outlive the form.
 */
export function taskForm(button, fields, run, shared) {
    const said = shared ?? resultArea();
    const submit = (/** @type {Event} */ event) => {
        event.preventDefault();
        task.run(() => run(valuesOf(form), task.step, task));
    };

    /** @type {HTMLFormElement} */
    const form = el('form', { class: 'task', submit, input: () => markAsPast(said) }, fields.flat(), el('button', { class: 'main' }, button));
    const task = new Task(said, form);
    return el('div', {}, form, !shared && said);
}

/** @type {(form: HTMLFormElement) => Record<string, string>} */
export const valuesOf = (form) => Object.fromEntries([...new FormData(form)].map(([name, value]) => [name, String(value).trim()]));
