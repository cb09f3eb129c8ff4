// @ts-check
// Draws the machine's state, including the focus, and turns keys and clicks into its events. It decides nothing.

import { el, isCharacter } from '../dom.js';
import { resultArea } from '../result.js';
import { till } from '../till.js';
import { Driver } from './driver.js';
import { setText, TabForm } from './form.js';
import { isLocked } from './machine.js';
import { addedLine, SALE, TABS } from './tabs.js';

/**
 * The tabs by their titles: true for a row of `TABS`, a function that draws any other panel, or false to omit the tab.
 * @typedef {Record<string, boolean | ((draft: Counter.Draft) => HTMLElement)>} Tabs
 */

/** @type {CounterView | undefined} The counter that was used last, which gets the keys. */
let active;

addEventListener('keydown', (event) => active?.onKey(event));

/** @param {EventTarget | null} target */
const takesText = (target) => target instanceof Element && target.matches('input:not([type=checkbox]), select');

export class CounterView {
    /** @type {Map<string, TabForm>} */
    #forms = new Map();

    /** @type {KeyboardEvent | undefined} */
    #lastKey;

    #tabs;
    #buttons;
    #alert = el('p', { class: 'input-alert', role: 'alert', hidden: true });
    #added = el('p', { class: 'added-cards', role: 'status' });

    /**
     * @param {import('./driver.js').User} user
     * @param {Tabs} tabs
     * @param {Partial<Counter.Setup> & { staysOpen?: boolean }} [setup] With `staysOpen`, no click closes a tab.
     */
    constructor(user, tabs, { staysOpen, ...setup } = {}) {
        const titles = Object.keys(tabs).filter((title) => tabs[title]);
        const presets = { sales: till.account('sales'), cash: till.account('cash'), ...setup.presets };
        this.driver = new Driver(user, resultArea(), { ...setup, tabs: titles, presets, omitted: forbidden(user) });
        this.driver.render = (state, before) => this.#render(state, before);
        this.driver.readInputs = () => this.#form?.values();
        this.driver.area.tabIndex = -1;

        this.#tabs = tabs;
        this.#buttons = titles.map((title) => {
            const click = () => {
                const isOpen = title === this.driver.state.tab;
                this.open(isOpen && !staysOpen ? '' : title);
                // A report is read again.
                if (isOpen && staysOpen && !TABS[title]) this.#showTab(this.driver.state);
            };
            return el('button', { 'aria-expanded': 'false', 'data-tone': TABS[title]?.tone, click }, title);
        });

        this.output = el('div', { class: 'output' }, this.#alert, this.#added, this.driver.area);
        this.panel = el('div', {
            class: 'panel',
            hidden: true,
            input: (/** @type {InputEvent} */ event) => this.#onInput(event),
            pointerdown: (/** @type {{ target: Element }} */ { target }) => {
                if (!target.closest('.keypad')) this.driver.dispatch({ type: 'touch' });
            },
            focusin: () => activate(this),
        });
        const row = el('p', { class: 'actions' }, this.#buttons);
        this.element = el('div', { class: 'drawer', hidden: !titles.length }, row, this.panel);
        if (titles.includes(SALE)) activate(this);
    }

    /** @param {string} tab A title, or '' to close the panel. */
    open(tab) {
        this.driver.dispatch({ type: 'open', tab });
    }

    get #form() {
        return this.#forms.get(this.driver.state.tab);
    }

    /**
     * The closing report is no form of the machine, but a scan must not stay in its amount either.
     * @type {(target: EventTarget | null) => Counter.Field | undefined}
     */
    #fieldOf(target) {
        const isOpeningCash = target instanceof Element && target.matches('.panel [name=opening]');
        return isOpeningCash ? 'opening' : this.#form?.fieldOf(target);
    }

    /** @param {KeyboardEvent} event */
    onKey(event) {
        const { driver } = this;
        const field = this.#fieldOf(event.target);
        const isListening = this.panel.isConnected && (this.#form || driver.state.setup.tabs.includes(SALE));
        if (!isListening || (takesText(event.target) && !field)) return;
        this.#lastKey = event;

        // Autofill sends a `keydown` that is no keyboard event.
        const isOn = event instanceof KeyboardEvent && event.getModifierState('CapsLock');
        if (isOn !== driver.state.isCapsLockOn) driver.dispatch({ type: 'capsLock', isOn });

        const { focus } = driver.state;
        if (event.key === 'Enter') {
            const confirms = event.ctrlKey || event.metaKey;
            if (field || confirms) event.preventDefault();
            if (event.repeat || ((field || confirms) && this.#form?.element.reportValidity() === false)) return;
            driver.dispatch(confirms ? { type: 'confirm' } : { type: 'enter', field });
        } else if (event.key === 'Tab') {
            driver.dispatch(event.shiftKey ? { type: 'touch' } : { type: 'tab', field });
        } else if (event.key === 'Escape' && this.#form) {
            driver.dispatch({ type: 'escape' });
        } else if (/^F\d$/.test(event.key) && !event.altKey && !event.ctrlKey) {
            driver.dispatch({ type: 'shortcut', key: event.key });
        } else if (isCharacter(event) && !takesText(event.target)) {
            event.preventDefault();
            driver.dispatch({ type: 'stray', stroke: this.#strokeOf(event.key, event) });
        }

        if (driver.state.focus !== focus) event.preventDefault();
    }

    /**
     * Reads text from `input` events, because Android can hide the keys.
     * @param {InputEvent} event
     */
    #onInput(event) {
        const field = this.#fieldOf(event.target);
        if (!field) return;

        const all = this.#form?.values() ?? { [field]: /** @type {HTMLInputElement} */ (event.target).value };
        const { [field]: value = '', ...values } = /** @type {Partial<Counter.Draft>} */ (all);
        const stroke = event.data?.length === 1 ? this.#strokeOf(event.data, event) : undefined;
        this.driver.dispatch({ type: 'input', field, value, stroke, values });
    }

    /** @type {(text: string, event: Event) => Counter.Keystroke} */
    #strokeOf(text, event) {
        const key = this.#lastKey?.key === text ? this.#lastKey : undefined;
        this.#lastKey = undefined;
        return { text, at: (key ?? event).timeStamp, code: key?.code, isShifted: key?.shiftKey };
    }

    /** @type {Driver['render']} */
    #render(state, before) {
        for (const button of this.#buttons) {
            button.ariaExpanded = String(button.textContent === state.tab);
            button.disabled = isLocked(state);
        }
        if (state.tab !== before.tab) this.#showTab(state);
        this.#form?.render(state);

        setText(this.#added, addedLine(state));
        this.#alert.hidden = !state.alert;
        setText(this.#alert, state.alert);
        if (state.alert !== before.alert) this.#alert.scrollIntoView({ block: 'nearest' });

        // A late answer must not interrupt somebody who is typing elsewhere on the page.
        const isElsewhere = takesText(document.activeElement) && !this.panel.contains(document.activeElement);
        if (!state.focus || state.focus === before.focus || (isElsewhere && isLocked(before))) return;
        if (state.focus.on === 'message') this.driver.area.focus({ preventScroll: true });
        else this.#form?.focus(state.focus.on, state.focus.appends);
    }

    /** @param {Counter.State} state */
    #showTab({ tab, draft }) {
        const draw = this.#tabs[tab];
        this.panel.hidden = !tab;

        if (typeof draw === 'function') {
            this.panel.replaceChildren(draw(draft));
        } else if (TABS[tab]) {
            if (!this.#form) this.#forms.set(tab, new TabForm(this.driver));
            this.panel.replaceChildren(el('div', {}, this.#form?.element, this.output));
        }
    }
}

/** @param {CounterView} view */
function activate(view) {
    active = view;
}

/**
 * Returns the optional fields of a new card that a user has no permission for.
 * @type {(user: import('./driver.js').User) => Counter.Field[]}
 */
function forbidden({ rights }) {
    /** @type {Counter.Field[]} */
    const fields = till.mayPayFrom('cash') ? [] : ['amount', 'inCash', 'cash'];
    return rights.schedule.length ? fields : [...fields, 'day'];
}
