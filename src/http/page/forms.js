// @ts-check
// Fields, and forms that change the bank.

import { ask, newId, Question } from './ask.js';
import { el, put, typed, unitName } from './dom.js';
import { markAsPast, Result, resultArea } from './result.js';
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

/** Returns the field for the note of a top-up or a refund. */
export const reasonField = () => field('Reason (optional)', 'reason', { maxlength: 140 });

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

/** @param {string} text */
export const namesIn = (text) => text.split(/[\s,]+/).filter(Boolean);

/**
 * Returns a question with a button for each answer, which replaces the ambiguous text in the form and submits it.
 * @type {(form: HTMLFormElement, question: Question) => Result}
 */
function questionResult(form, { message, text, answers, fields }) {
    /** @param {string} answer */
    const choose = (answer) => {
        for (const input of /** @type {NodeListOf<HTMLInputElement>} */ (form.querySelectorAll(fields))) {
            const names = input.value.trim() === text ? [text] : namesIn(input.value);
            if (!names.includes(text)) continue;
            names[names.indexOf(text)] = answer;
            input.value = names.join(', ');
            form.requestSubmit();
            return;
        }
    };
    return new Result('question', '', message, Object.fromEntries(answers.map(([label, answer]) => [label, () => choose(answer)])));
}

/**
 * Prepares a form for the next customer. After a failure, the typed values stay, so that they can be corrected.
 * @type {(form: HTMLFormElement, said: HTMLElement, result: Result) => void}
 */
function reset(form, said, { kind }) {
    if (kind === 'question') return;
    const isOver = kind !== 'no' && kind !== 'unknown';
    for (const input of form.querySelectorAll('input')) {
        if (input.type === 'checkbox') input.checked = input.defaultChecked;
        else if (isOver && !('keep' in input.dataset)) input.value = '';
    }

    // A barcode scanner types into the field that has the focus.
    if (isOver && [form, said].some((part) => part.contains(document.activeElement))) form.querySelector('input')?.focus({ preventScroll: true });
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
        // On a phone, the counter shows its result above the form. Tab would not follow if only the style did that.
        if (form.closest('.counter')) form.insertAdjacentElement(matchMedia('(max-width: 40rem)').matches ? 'beforebegin' : 'afterend', said);
        task.submit(() => run(valuesOf(form), task.step, task).catch((error) => (error instanceof Question ? questionResult(form, error) : Promise.reject(error))));
    };

    /** @type {HTMLFormElement} */
    const form = el('form', { class: 'task', submit, input: () => markAsPast(said) }, fields.flat(), el('button', { class: 'main' }, button));
    // Folded fields are rarely needed, so they follow the button.
    form.append(...form.querySelectorAll('details'));
    const task = new Task(said, form, (result) => reset(form, said, result));
    return el('div', {}, form, !shared && said);
}

/** @type {(form: HTMLFormElement) => Record<string, string>} */
export const valuesOf = (form) => Object.fromEntries([...new FormData(form)].map(([name, value]) => [name, String(value).trim()]));

/**
 * Returns a row of buttons, each of which shows its form below. A form keeps its state while another one is shown.
 * @param {Record<string, false | (() => HTMLElement)>} forms
 * @param {boolean} [staysOpen] If true, the first form is shown at once, and a second click does not close a form.
 */
export function drawer(forms, staysOpen = false) {
    const panel = el('div', { class: 'panel', hidden: true });
    const buttons = Object.entries(forms).flatMap(([text, make]) => {
        /** @type {HTMLElement | undefined} */
        let form;
        return !make ? [] : el('button', { 'aria-expanded': 'false', click: (/** @type {{ target: HTMLElement }} */ { target }) => {
            panel.hidden = !staysOpen && target.ariaExpanded === 'true';
            for (const button of buttons) button.ariaExpanded = String(button === target && !panel.hidden);
            panel.querySelectorAll('.said').forEach(markAsPast);
            panel.replaceChildren(form ??= make());
            panel.querySelector('input')?.focus();
        } }, text);
    });
    if (staysOpen) buttons[0]?.click();
    return el('div', { class: 'drawer', hidden: !buttons.length }, el('p', { class: 'actions' }, buttons), panel);
}
