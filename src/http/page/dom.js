// Creates elements, and formats numbers and times. Texts are inserted as text, never as markup.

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
addEventListener('pointerdown', () => {
    pressed = new Promise((done) => {
        for (const end of ['pointerup', 'pointercancel']) addEventListener(end, () => setTimeout(done), { once: true });
    });
});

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

/** Digits in groups of three, however many there are. */
export const grouped = (digits) => String(digits).replace(/\B(?=(\d{3})+$)/g, '\u202f');

const NO_UNIT = { name: '', decimals: 0 };
let [own, further] = [NO_UNIT, []];

/** Sets the units in which people count, from the answer about the reader's rights. */
export const countIn = (rights) => {
    [own, further] = [rights?.unit ?? NO_UNIT, rights?.further_units ?? []];
};

/** The unit of an account, by its name, or of an entry, which names a further unit itself. */
const unitOf = (of = '') => of.unit ?? further.find(({ accounts }) => of.startsWith?.(accounts.slice(0, -1))) ?? own;

export const unitName = (account) => unitOf(account).name;

/** The decimals that a unit shows even if they are zeros: with more than two, those of its currency. */
function decimalsShown({ name, decimals }) {
    if (decimals <= 2 || !/^[A-Z]{3}$/.test(name)) return Math.min(decimals, 2);
    return new Intl.NumberFormat('en', { style: 'currency', currency: name }).resolvedOptions().maximumFractionDigits;
}

/** An amount of an account, out of the digits of its smallest part: `12.50`. */
export function digitsOf(amount, account) {
    const unit = unitOf(account);
    const [sign, digits] = /^(-?)(.*)$/.exec(amount).slice(1);
    const all = digits.padStart(unit.decimals + 1, '0');
    const at = all.length - unit.decimals;
    const decimals = all.slice(at).replace(/0+$/, '').padEnd(Math.min(decimalsShown(unit), unit.decimals), '0');
    return `${sign}${grouped(all.slice(0, at))}${decimals && `.${decimals}`}`;
}

/** With three or more decimals, `1.000` and `1,000` could be one or a thousand. */
const DOUBTFUL = ' *[1-9][0-9]{0,2}[.,][0-9]{3} *$';

/** Digits as a field for an amount accepts them: `1.2500` for `1.250`. */
export const certain = (digits) => (new RegExp(`^${DOUBTFUL}`).test(digits) ? `${digits}0` : digits);

/** The same with its unit: `12.50 EUR`. */
export const sum = (amount, account) => `${digitsOf(amount, account)}${unitName(account) && `\u00a0${unitName(account)}`}`;

/** Puts the decimal points of each column of a table below each other, whatever decimals and units follow them. */
export function lineUp(table) {
    const columns = [];
    for (const holder of table.querySelectorAll('td:is(.sum, .figure), td:is(.sum, .figure) :is(a, div)')) {
        const [, whole, rest] = /^(-?[\d\u202f]+)((?:\.\d+)?(?:\u00a0.+)?)$/.exec(holder.textContent) ?? [];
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

/** What can be typed beside the name of the unit: there `50` is 50.00. */
export const typed = (account) => {
    const unit = unitOf(account);
    // `12 50` is rejected: it has no thousands, and could mean 12.50.
    const whole = '[0-9]+|[0-9]{1,3}([ \\u202f][0-9]{3})+';
    if (!unit.decimals) return { inputmode: 'numeric', pattern: ` *(${whole}) *`, title: 'a whole number' };
    const number = (zeros) => ` *(${whole}|[0-9]{1,3}([.,'’][0-9]{3})+(?=[.,]))([.,][0-9]{1,${unit.decimals}}${zeros})? *`;
    if (unit.decimals <= 2) return { inputmode: 'decimal', pattern: number(''), title: 'such as 12.50' };
    // The last point of `1.000.000` stands before no decimals.
    const repeated = '.*(?<mark>[.,]).*\\k<mark>[0-9]* *$';
    const title = 'such as 12.50. 1.250 could mean two sums: write 1250 or 1.2500';
    return { inputmode: 'decimal', pattern: `(?!${DOUBTFUL}|${repeated})${number('0*')}`, title };
};

/** The digits of the smallest part that was typed so. */
export function smallest(text, account) {
    // In `1.000,00`, the decimals follow the last separator. The field rejects what would be ambiguous.
    const [, whole, parts = ''] = /^(.*?)(?:[.,](\d+))?$/.exec(text.replace(/\s/g, ''));
    const { decimals } = unitOf(account);
    return `${whole.replace(/\D/g, '')}${parts.padEnd(decimals, '0').slice(0, decimals)}`.replace(/^0+(?=\d)/, '');
}

/** `1 payment`, `2 payments`. */
export const count = (number, one, many = `${one}s`) => `${grouped(number)} ${Number(number) === 1 ? one : many}`;

/** A moment, in the reader's own time zone. */
export const moment = (ms) => new Date(ms).toLocaleString(undefined, { dateStyle: 'medium', timeStyle: 'medium' });

/** `A`, `A and B`, `A, B and C`. Of more than eight names, most are only counted. */
export function list(names) {
    const shown = names.length > 8 ? [...names.slice(0, 5), `${names.length - 5} more`] : names;
    return [shown.slice(0, -1).join(', '), ...shown.slice(-1)].filter(Boolean).join(' and ');
}

/** Ends a message of the node with a full stop, unless it has one. */
export const sentence = (text = '') => (/[.?!]$/.test(text) ? text : `${text}.`);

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

/** The account of which `alice..A@B` is a remote part. */
export const wholeOf = (account) => account.replace(/^(.+)\.\.([^@]+)@.+$/, (_, name, home) => (name === home ? home : `${name}@${home}`));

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
