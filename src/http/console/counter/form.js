// @ts-check
// The inputs of one tab. They are created once and only updated, so that no keystroke is lost.

import { ask } from '../ask.js';
import { dayOf, nowMs } from '../days.js';
import { el, onSingleClick } from '../dom.js';
import { ruleFor } from '../expiry.js';
import { digitsOf, unitName } from '../format.js';
import { accountField, checkbox, field } from '../forms.js';
import { till } from '../till.js';
import { amountInputMode, keypad } from './keypad.js';
import { isLocked } from './machine.js';
import { addedText, buttonOf, fieldsOf, labelOf, TABS, unitAccount } from './tabs.js';

/** @param {HTMLInputElement} input */
const valueOf = (input) => (input.type === 'checkbox' && !input.checked ? '' : input.value);

/** @param {HTMLInputElement} input */
const labelAround = (input) => /** @type {HTMLLabelElement} */ (input.parentElement);

/** @type {Counter.Field[]} The fields that a small phone folds away while they are empty, to make room for the result. */
const EXTRAS = ['order', 'available'];

export class TabForm {
    /** @type {Map<Counter.Field, HTMLInputElement>} */
    #inputs = new Map();

    /** @type {ExpiryRule[] | undefined} */
    #rules;

    /** @type {HTMLElement | false} */
    #keypad;

    #button;
    #wasLocked = false;

    /** The beginning of the draft's Card, which the field does not show. */
    #added = '';

    /** Shows the extra fields until the next order is sent. */
    #more = el('button', {
        type: 'button',
        class: 'more',
        tabindex: -1,
        'aria-expanded': 'false',
        // The focus stays in its field, so that the Enter of a scan presses no button.
        mousedown: (/** @type {Event} */ event) => event.preventDefault(),
        click: () => this.#showExtras(this.#more.ariaExpanded === 'false'),
    }, 'More');

    /** @param {import('./driver.js').Driver} driver */
    constructor(driver) {
        const { state } = driver;
        const { hint, tone } = TABS[state.tab];
        const click = onSingleClick(() => {
            if (this.element.reportValidity()) driver.dispatch({ type: 'submit', values: this.values() });
        });

        const submit = (/** @type {Event} */ event) => event.preventDefault();
        const fields = fieldsOf(state).flatMap((name) => this.#createField(state, name));

        // The button is no submit button, so that the browser never presses it for an Enter.
        this.#button = el('button', { type: 'button', class: 'main', click });
        this.#keypad = (this.#inputs.has('amount') || this.#inputs.has('card')) && keypad(() => this.#keypadTarget(), {
            clear: () => driver.dispatch({ type: 'escape' }),
            enter: () => {
                const name = this.fieldOf(document.activeElement) ?? this.fieldOf(this.#keypadTarget());
                if (this.element.reportValidity()) driver.dispatch({ type: 'enter', field: name });
            },
        });

        /** @type {HTMLFormElement} */
        this.element = el('form', { class: 'task', 'data-tone': tone, submit },
            hint && el('p', { class: 'hint' }, hint), fields, this.#keypad, this.#button);
        // Folded fields are rarely needed, so they follow the button.
        this.element.append(...this.element.querySelectorAll('details'));

        const extras = EXTRAS.flatMap((name) => this.#inputs.get(name) ?? []);
        if (extras.length) labelAround(extras[0]).before(this.#more);
        for (const input of extras) {
            labelAround(input).classList.add('extra');
            input.addEventListener('focus', () => this.#showExtras(true));
        }

        const card = this.#inputs.get('card');
        card?.addEventListener('pointerdown', () => card.removeAttribute('inputmode'));
        for (const type of ['pointerdown', 'focusin', 'focusout']) {
            this.element.addEventListener(type, () => this.#showKeypadTarget());
        }

        if (!this.#inputs.has('day')) return;
        ask('/v1/expiry').catch(() => ({ rules: [] })).then(({ rules }) => {
            this.#rules = rules;
            this.#showDate(driver.state);
        });
    }

    /** @type {(state: Counter.State, name: Counter.Field) => HTMLElement[]} */
    #createField({ tab, draft }, name) {
        const parts = controlFor(name, labelOf(tab, name));
        const input = /** @type {HTMLInputElement} */ (parts[0].querySelector('input'));
        input.ariaRequired = String(TABS[tab].required.includes(name));
        input.enterKeyHint = 'enter';
        this.#inputs.set(name, input);

        const isFolded = input.name === 'shop' && draft[name];
        return isFolded ? [el('details', { class: 'own' }, el('summary'), parts)] : parts;
    }

    /**
     * A value is never hidden, because it would be sent unseen.
     * @param {boolean} isWanted
     */
    #showExtras(isWanted) {
        const values = this.values();
        const isInUse = EXTRAS.some((name) => values[name] || this.#inputs.get(name) === document.activeElement);
        this.#more.ariaExpanded = String(isWanted || isInUse);
    }

    /** Returns Amount, unless the cashier is entering another number. Card only awaits a scan until it is tapped. */
    #keypadTarget() {
        const field = this.fieldOf(document.activeElement);
        const isTapped = field === 'card' && this.#inputs.get(field)?.inputMode !== 'none';
        const target = isTapped || field === 'order' || field === 'of' ? field : 'amount';
        return /** @type {HTMLInputElement} */ (this.#inputs.get(target) ?? this.#inputs.get('card'));
    }

    #showKeypadTarget() {
        if (!this.#keypad) return;

        const target = this.#keypadTarget();
        for (const input of this.#inputs.values()) labelAround(input).classList.toggle('has-keypad', input === target);
        this.#keypad.ariaDescription = `Types into ${labelAround(target).textContent}`;
    }

    /** @param {EventTarget | null} target */
    fieldOf(target) {
        return [...this.#inputs].find(([, input]) => input === target)?.[0];
    }

    /** @returns {Partial<Counter.Draft>} */
    values() {
        const values = Object.fromEntries([...this.#inputs].map(([name, input]) => [name, valueOf(input)]));
        return this.#added ? { ...values, card: this.#added + values.card } : values;
    }

    /** @param {Counter.State} state */
    render(state) {
        const { tab, draft } = state;
        this.element.inert = isLocked(state);

        this.#added = addedText(state);
        const shown = { ...draft, card: draft.card.slice(this.#added.length) };
        this.#inputs.get('card')?.setAttribute('placeholder', this.#added ? 'Next card' : 'Scan a card');

        for (const [name, input] of this.#inputs) {
            if (input.type === 'checkbox') input.checked = Boolean(draft[name]);
            else if (input.value !== shown[name]) input.value = shown[name];

            const summary = input.closest('.own')?.querySelector('summary');
            if (summary) setText(summary, `${labelOf(tab, name)} ${draft[name]}`);
        }

        setText(this.#button, buttonOf(state));
        this.#showExtras(this.#more.ariaExpanded === 'true' && !isLocked(state) && !this.#wasLocked);
        this.#wasLocked = isLocked(state);
        this.#showUnit(unitAccount(state));
        this.#showDate(state);
        this.#showKeypadTarget();
    }

    /** @param {string} account */
    #showUnit(account) {
        const amount = this.#inputs.get('amount');
        if (!amount) return;

        amount.inputMode = amountInputMode(account);
        amount.placeholder = digitsOf(0, account);
        setText(labelAround(amount).childNodes[0], unitName(account) ? `Amount (${unitName(account)})` : 'Amount');
    }

    /**
     * Offers no date if the card's rule sets one with each load, by renewing the card or as a pack.
     * @param {Counter.State} state
     */
    #showDate({ draft, setup }) {
        const day = this.#inputs.get('day');
        if (!day) return;

        const rules = this.#rules;
        const isName = /^\D/.test(draft.card) && !till.isCode(draft.card);
        const names = isName ? [draft.card] : setup.prefixes.map((prefix) => prefix + draft.card);
        const isNeedless = !rules || names.map((name) => ruleFor(rules, name)).every((one) => one?.renew || one?.packs);
        labelAround(day).hidden = !draft.day && isNeedless;
    }

    /** @type {(name: Counter.Field, appends?: boolean) => void} */
    focus(name, appends) {
        const input = this.#inputs.get(name);
        if (!input) return;

        // A tablet's keyboard would cover the result, so it opens only when the cashier taps the field.
        if (name === 'card') input.inputMode = 'none';
        input.closest('.own')?.setAttribute('open', '');
        input.focus({ preventScroll: true });
        if (input.type === 'text') input.setSelectionRange(appends ? input.value.length : 0, input.value.length);
        this.#showKeypadTarget();
    }
}

/**
 * No text field has a `maxlength`, because a full field would swallow a scan, but not its Enter.
 * @type {(name: Counter.Field, label: string) => HTMLElement[]}
 */
function controlFor(name, label) {
    switch (name) {
        case 'available':
        case 'inCash': return [checkbox(label, name)];
        case 'day':
        case 'until': return [field(label, name, { type: 'date', min: dayOf(nowMs()), max: '9999-12-31' })];
        case 'sales':
        case 'cash': return accountField(label, 'shop', { required: false });
        case 'to': return accountField(label, name, { required: false });
        // Card gets no suggestions, which would show the numbers of other customers.
        default: return [field(label, name)];
    }
}

/**
 * Changes a text only if it differs, because a click on a replaced text is lost, and a screen reader repeats it.
 * @type {(node: Node, text: string) => void}
 */
export function setText(node, text) {
    if (node.textContent !== text) node.textContent = text;
}
