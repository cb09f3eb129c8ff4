// @ts-check
// Draws a result or a question of the counter: first what the cashier acts on, and the rest behind "Details".

import { accountLink, el, onSingleClick, put, unbroken } from '../dom.js';
import { reveal } from '../result.js';
import { notice } from '../warnings.js';

/** @type {(area: HTMLElement, message: Counter.Message, press: (label: string) => void) => void} */
export function showMessage(area, message, press) {
    const { kind, title, advice, cards, warning, text, actions = {}, answers = [], isPast } = message;
    const parts = [text].flat().flatMap((one) => (typeof one === 'string' ? unbroken(one) : cardLink(one.account)));
    const explanation = [el('p', {}, parts), notice(...answers.map(withoutSuccessors))];
    const buttons = Object.entries(actions).map(([label, action]) => {
        if ('statementOf' in action) {
            return el('a', { class: 'button', href: cardLink(action.statementOf).hash }, label);
        }

        const click = onSingleClick(() => press(label));
        return el('button', { click, 'aria-keyshortcuts': action.key, 'data-tone': action.tone }, label);
    });

    area.className = `said ${kind}${isPast ? ' past' : ''}`;
    put(area,
        title && el('h2', {}, title),
        advice && el('p', { class: 'advice' }, advice),
        cards ? cards.map(cardLine) : explanation,
        warning && el('p', { class: 'warning' }, warning),
        buttons.length > 0 && el('p', { class: 'actions' }, buttons),
        cards && el('details', {}, el('summary', {}, 'Details'), explanation));
    if (!isPast) reveal(area);
}

/**
 * Returns the link to a card's page. From the counter, it leads to the cashier's version, whatever the user's token.
 * @param {string} card
 */
function cardLink(card) {
    const link = accountLink(card);
    if (document.querySelector('.counter')) link.hash += '?counter';
    return link;
}

/** @param {Counter.CardLine} card */
const cardLine = ({ caption, balance }) => el('p', { class: 'card' },
    el('span', {}, caption),
    balance && [' ', el('span', {}, el('small', {}, 'Balance'), ' ', el('strong', {}, balance))]);

/**
 * The holder of a replaced card may be a thief, who could pay with the number of its successor.
 * @param {Answer | Outcome} answer
 */
function withoutSuccessors(answer) {
    const rows = 'accounts' in answer ? answer.accounts : undefined;
    const successors = rows?.map((row) => row.replaced_by) ?? [];

    /** @type {<Row extends object>(row: Row) => Row} */
    const unnamed = (row) => ('replaced_by' in row && row.replaced_by ? { ...row, replaced_by: 'a new card' } : row);
    return { ...unnamed(answer), accounts: rows?.filter(({ account }) => !successors.includes(account)).map(unnamed) };
}
