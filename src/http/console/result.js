// @ts-check
// Shows the result of a form, where the cashier cannot miss it.

import { el, onSingleClick, put, unbroken } from './dom.js';

/**
 * Each kind has its own colour and symbol. At the counter, `yes` is a paid sale and nothing else. `loaded` has put
 * money onto a card, `cash-out` takes cash out of the drawer, `earlier` was made by another order, `done` has moved no
 * money, `no` is refused or failed, `inquiry` has changed nothing, and `question` needs an answer.
 * @typedef {'yes' | 'partial' | 'loaded' | 'cash-out' | 'voided' | 'earlier' | 'done' | 'no' | 'inquiry' | 'unknown'
 *     | 'question'} Kind
 */

export class Result {
    /**
     * @param {Kind} kind
     * @param {string} title A few words that can be read from a distance, or ''.
     * @param {unknown} text
     * @param {Record<string, () => void>} [actions] The buttons below the text, by their labels.
     */
    constructor(kind, title, text, actions = {}) {
        this.kind = kind;
        this.title = title;
        this.text = text;
        this.actions = actions;
    }
}

/** Returns the element that shows the results of a form. */
export const resultArea = () => el('div', { class: 'said', role: 'status' });

/**
 * Greys out a final result, so that it cannot pass for that of the next customer. Withdraws a question.
 * @param {Element} area
 */
export function markAsPast(area) {
    if (area.matches('.yes, .no')) area.classList.add('past');
    if (area.matches('.question')) area.replaceChildren();
}

/** @param {HTMLElement} area */
export function showProgress(area) {
    area.className = 'said';
    put(area, 'One moment…');
    area.scrollIntoView({ block: 'nearest' });
}

/** @type {(area: HTMLElement, result: Result, warnings?: HTMLElement) => void} */
export function showResult(area, { kind, title, text, actions }, warnings) {
    const buttons = Object.entries(actions).map(([label, click]) => el('button', { click: onSingleClick(click) }, label));
    area.className = `said ${kind}`;
    put(area, title && el('h2', {}, title), el('p', {}, [text].flat().flatMap(unbroken)), warnings, buttons.length > 0 && el('p', { class: 'actions' }, buttons));
    reveal(area);
}

/** @param {HTMLElement} area */
export const reveal = (area) => area.scrollIntoView({ block: area.offsetHeight > innerHeight ? 'start' : 'nearest' });
