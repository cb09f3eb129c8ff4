// @ts-check
// A keypad for amounts on a touch screen, where a paired scanner can hide the system's keyboard.

import { el } from '../dom.js';
import { typed } from '../format.js';

const DELETE = '⌫';
const KEYS = [...'123456789.0', DELETE];

/** @type {Record<string, string>} */
const NAMES = { '.': 'Decimal point', [DELETE]: 'Delete' };

const hasKeypad = matchMedia('(pointer: coarse)').matches;

/**
 * Returns the keyboard that the system opens for an amount. It would cover the keypad.
 * @param {string} account
 */
export const amountInputMode = (account) => (hasKeypad ? 'none' : typed(account).inputmode);

/**
 * Returns the keypad, or nothing on a device with a mouse.
 * @param {() => HTMLInputElement} target Returns the field that gets the next key.
 * @param {{ clear: () => void, enter: () => void }} [commands] The work of the keys Clear and Enter, if it has them.
 */
export function keypad(target, commands) {
    /** @type {(label: string, click: () => void, style?: string) => HTMLElement} */
    const button = (label, click, style) => {
        return el('button', { type: 'button', class: style, tabindex: -1, 'aria-label': NAMES[label], click }, label);
    };
    const keys = KEYS.map((key) => button(key, () => type(target(), key)));
    if (commands) keys.push(button('Clear', commands.clear, 'clear'), button('Enter', commands.enter, 'enter'));

    // The focus stays in its field, so that the Enter of a scan presses no key.
    const mousedown = (/** @type {Event} */ event) => event.preventDefault();
    return hasKeypad && el('div', { class: 'keypad', role: 'group', 'aria-label': 'Keypad', mousedown }, keys);
}

/** @type {(input: HTMLInputElement, key: string) => void} */
function type(input, key) {
    if (input !== document.activeElement) {
        input.focus({ preventScroll: true });
        input.setSelectionRange(key === DELETE ? input.value.length : 0, input.value.length);
    }

    const end = input.selectionEnd ?? 0;
    const start = input.selectionStart ?? 0;
    if (key === DELETE) input.setRangeText('', start < end ? start : Math.max(0, end - 1), end, 'end');
    else input.setRangeText(key, start, end, 'end');
    input.dispatchEvent(new Event('input', { bubbles: true }));
}
