// @ts-check
// Menus: a button that shows a few more buttons or links. The navigation has one in its markup.

import { el } from './dom.js';

/** @type {(label: string, items: Element[]) => HTMLElement} */
export const menu = (label, items) => el('span', { class: 'menu' },
    el('button', { 'aria-expanded': 'false' }, label), el('span', { class: 'items' }, items));

const openButton = () => /** @type {HTMLElement | null} */ (document.querySelector('.menu > [aria-expanded=true]'));

/** @param {HTMLElement} button */
function close(button) {
    // The focus would get lost in a hidden item.
    if (button.nextElementSibling?.contains(document.activeElement)) button.focus();
    button.ariaExpanded = 'false';
}

addEventListener('click', ({ target }) => {
    const open = openButton();
    if (open) close(open);
    if (target !== open && target instanceof Element && target.matches('.menu > button')) target.ariaExpanded = 'true';
});

addEventListener('focusin', ({ target }) => {
    const open = openButton();
    if (open && target instanceof Node && !open.parentElement?.contains(target)) close(open);
});

// This runs before the counter's listener, for which Escape would clear the form.
addEventListener('keydown', (event) => {
    const open = openButton();
    if (!open || event.key !== 'Escape') return;
    event.stopImmediatePropagation();
    close(open);
}, { capture: true });
