// Creates elements. Texts are inserted as text, never as markup.

import { sum, wholeOf } from './format.js';

export * from './format.js';

/** An element with its attributes and children. A function among the attributes is a listener. */
export function el(tag, attributes = {}, ...children) {
    return fill(document.createElement(tag), attributes, children);
}

/** The same for drawings. */
export function svg(tag, attributes = {}, ...children) {
    return fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);
}

/**
 * A text that somebody wrote, such as a reference. Its writing direction has no effect on the text around it.
 * Characters that force a direction are left out, and so is the end of a paragraph: both can break out of the element.
 */
export const isolated = (text) => text && el('bdi', {}, text.replace(/[\u202a-\u202e\u2066-\u2069]/g, '').replace(/\u2029/g, ' '));

function fill(element, attributes, children) {
    for (const [name, value] of Object.entries(attributes)) {
        if (typeof value === 'function') element.addEventListener(name, value);
        else if (value === true) element.setAttribute(name, '');
        else if (value !== false && value != null) element.setAttribute(name, value);
    }
    element.append(...children.flat().filter((child) => child != null && child !== false));
    return element;
}

let pressed = Promise.resolve();
let release;
addEventListener('pointerdown', () => {
    if (!release) pressed = new Promise((done) => { release = done; });
});

// A menu of the browser can swallow `pointerup`, so a move without a button also ends the press.
for (const type of ['pointerup', 'pointercancel', 'pointermove']) {
    addEventListener(type, ({ buttons }) => {
        if (buttons || !release) return;
        setTimeout(release);
        release = undefined;
    });
}

/** Waits while somebody holds a button down: one that was drawn anew meanwhile would not be clicked. */
export const released = () => pressed;

/** Puts new children into an element. The focus stays on the button that had it, or goes to the element if that is gone. */
export function put(parent, ...children) {
    const had = parent !== document.activeElement && parent.contains(document.activeElement);
    const { id } = document.activeElement ?? {};
    parent.replaceChildren(...children.flat().filter((child) => child != null && child !== false));
    if (!had) return;
    const heir = (id && document.getElementById(id)) || parent;
    if (heir === parent) parent.tabIndex = -1;
    heir.focus({ preventScroll: true });
}

/** Returns a listener that ignores the second click of a double click, which may hit a button that is new. */
export const onSingleClick = (listener) => (event) => event.detail < 2 && listener();

/** The control that was clicked last, and its position at that time. */
let clicked;

// The first half of a double click can move or remove its button, and the second would then hit another control.
addEventListener('click', (event) => {
    const control = event.target.closest?.('a, button, summary, tr');
    if (event.detail === 1) clicked = control && { control, top: control.getBoundingClientRect().top };
    if (event.detail < 2 || !clicked || !control || control === clicked.control || (control.id && control.id === clicked.control.id)) return;
    if (clicked.control.isConnected && clicked.control.getBoundingClientRect().top === clicked.top) return;

    event.preventDefault();
    event.stopImmediatePropagation();
}, { capture: true });

/** What the reader had open at each entry of the browser's history. It may contain rows, so it stays in memory. */
const places = new Map();

/** Returns an object in which a view notes what the reader has opened, and which the view gets again after Back. */
export function placeInHistory() {
    if (!history.state?.place) history.replaceState({ place: Math.random() }, '');
    if (!places.has(history.state.place)) places.set(history.state.place, {});
    return places.get(history.state.place);
}

export const forgetPlaces = () => places.clear();

/** Returns true if a key types a character other than Space. AltGr is reported as Ctrl and Alt. */
export const isCharacter = (event) => /^\S$/u.test(event.key) && event.ctrlKey === event.altKey && !event.metaKey;

/** Puts the decimal points of each column of a table below each other, whatever decimals and units follow them. */
export function lineUp(table) {
    const columns = [];
    for (const holder of table.querySelectorAll('td:is(.sum, .figure), td:is(.sum, .figure) :is(a, div)')) {
        const [, whole, rest] = /^([-+]?[\d\u202f]+)((?:\.\d+)?(?:\u00a0.+)?)$/.exec(holder.textContent) ?? [];
        if (whole && !holder.querySelector('a, div')) (columns[holder.closest('td').cellIndex] ??= []).push({ holder, whole, rest });
    }
    // Capitals are wider than digits, and points and spaces are narrower.
    const width = ({ rest: text }) => text.length + text.replace(/[^A-Z]/g, '').length / 5 - text.replace(/[^.\u00a0]/g, '').length / 2;
    const shape = ({ rest }) => rest.replace(/\d/g, '0');
    for (const amounts of columns.filter((column) => new Set(column.map(shape)).size > 1)) {
        const widest = Math.max(...amounts.map(width));
        for (const { holder, whole, rest } of amounts) {
            holder.replaceChildren(whole, el('span', { class: 'decimals' }, rest));
            holder.lastChild.style.width = `${widest}ch`;
            // A screen reader would read two numbers.
            holder.ariaLabel = whole + rest;
        }
    }
    return table;
}

/** An account as people call it: `alice..A@B` is what site B can spend of alice@A. */
export function accountText(account) {
    const [, name, home, site] = /^(.+)\.\.([^@]+)@(.+)$/.exec(account) ?? [];
    return site ? `${name === home ? home : `${name}@${home}`} at ${site}` : account;
}

/** An entry of a log or a block in a few words. */
export function entryText(entry) {
    if (entry.open) return `opens ${accountText(entry.open)}`;
    if (entry.state) return `${accountText(entry.account)} is ${entry.state}`;
    const ends = `${accountText(entry.from)} → ${accountText(entry.to)}`;
    if (entry.hold === 0) return `${ends}: a hold ends`;
    return entry.hold ? `${ends}: ${sum(entry.hold_text, entry)} held` : `${ends} ${sum(entry.amount_text, entry)}${entry.debt || entry.due ? ` (${entry.debt ?? entry.due})` : ''}`;
}

/** The longest name that fits into one line on a phone. */
const UNBROKEN_MAX = 28;

/** Returns the parts of a text, in which a line does not break at the hyphen of an account's name. Elements stay as they are. */
export const unbroken = (text) => (typeof text !== 'string' ? [text] : text.split(/((?<![\w.:-])[\w.:-]+@[\w.-]*\w)/)
    .map((part, at) => (at % 2 && part.length <= UNBROKEN_MAX ? el('span', { class: 'unbroken' }, part) : part)));

/** The account's page. */
export const accountLink = (account) => el('a', {
    href: `#/accounts/${encodeURIComponent(wholeOf(account))}`,
    class: accountText(account).length <= UNBROKEN_MAX && 'unbroken',
}, accountText(account));

export const sleep = (ms) => new Promise((done) => setTimeout(done, ms));

/** Waits between two polls, and for as long as the tab is hidden. */
export async function pause(ms) {
    do await sleep(ms); while (document.hidden);
}
