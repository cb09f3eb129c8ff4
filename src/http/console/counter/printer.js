// @ts-check
// Prints receipts and reports on a roll of 80 mm.

import { storageKey } from '../ask.js';
import { el, isolated } from '../dom.js';
import { field } from '../forms.js';

const SHOP_NAME = storageKey('shop-name');

/** The address of the page before a slip was printed, and its replacement. */
let address = { whole: '', shortened: '' };

function discard() {
    const slip = document.querySelector('.receipt');
    slip?.remove();
    if (slip && location.href === address.shortened) history.replaceState(history.state, '', address.whole);
}

// On a tablet, `print` returns before the page is rendered, so the slip stays until the user goes on.
for (const event of ['pointerdown', 'keydown', 'hashchange']) addEventListener(event, discard);

/** @param {Counter.Slip} slip */
export function printSlip(slip) {
    const shop = localStorage.getItem(SHOP_NAME) || `Shop ${document.body.dataset.site}`;
    const headings = [el('h1', {}, isolated(shop)), el('h2', {}, slip.title)];

    discard();
    document.body.append(el('article', { class: 'slip receipt' }, headings, slipLines(slip)));

    // Some browsers print the address even without a margin, and that of a card or a payment has the card's number.
    const whole = location.href;
    history.replaceState(history.state, '', /^#\/\w*/.exec(location.hash)?.[0] ?? location.pathname);
    address = { whole, shortened: location.href };
    print();
}

/** @param {Counter.Slip} slip */
export const slipLines = ({ lines }) => lines.map(([label, value, style]) => {
    return el('p', { class: style }, label && el('span', {}, label), ' ', isolated(value));
});

/** Returns the setting for the name at the top of this device's receipts. */
export function shopNameSetting() {
    const save = (/** @type {{ target: HTMLInputElement }} */ { target }) => {
        localStorage.setItem(SHOP_NAME, target.value.trim());
        // The next scan must not become a part of the name.
        setting.open = false;
        target.blur();
    };

    const name = field('Shop name', 'title', { value: localStorage.getItem(SHOP_NAME), maxlength: 80, change: save });
    const setting = el('details', { class: 'own' }, el('summary', {}, 'Name on receipts'), name);
    return setting;
}
