// A desk with the real console in Chromium, in front of a real node.

import { setTimeout as sleep } from 'node:timers/promises';

import { explained, positionOf } from './cashier.mjs';

/** Two taps at one place are a double tap for Chromium, unless they are this far apart. */
const BETWEEN_TAPS_MS = 500;

/** Lets a cashier work on a page that shows the counter. Returns the page that she has open at the end. */
export async function runShift(page, cashier, shift, readMovements) {
    const desk = new Desk(page);
    await desk.connect();
    const trace = [];

    try {
        for (let next = shift.next(); !next.done;) {
            trace.push(next.value);
            next = shift.next(await (next.value[0] === 'movements' ? readMovements() : desk.perform(...next.value)));
        }
    } catch (error) {
        throw explained(error, cashier, trace);
    }
    return desk.page;
}

class Desk {
    #network = 'up';
    #slowRoutes = [];
    #lostRequests = [];
    #keyboard;
    #nextTapMs = 0;

    constructor(page) {
        this.page = page;
    }

    async connect() {
        this.#keyboard = await this.page.context().newCDPSession(this.page);
        await this.page.route('**/v1/transfers?*', async (route) => {
            if (this.#network === 'up') return route.continue();
            if (this.#network === 'slow') return this.#slowRoutes.push(route);

            if (this.#network === 'loses answers') await route.fetch();
            else this.#lostRequests.push({ url: route.request().url(), ...optionsOf(route.request()) });
            return route.abort();
        });
    }

    async perform(gesture, detail) {
        await this[gesture](detail);
        if (this.#network !== 'slow') await this.page.getByText('One moment…').first().waitFor({ state: 'detached' });
        return this.page.evaluate(readScreen);
    }

    /** Sends keys without waiting for the page, as a scanner does. */
    async keys(keys) {
        const sent = [];
        for (const { text, meant, pause } of keys) {
            const { code, isShifted } = positionOf(meant);
            const key = NAMED_KEYS[text] ?? { key: text, text, code, modifiers: isShifted ? 8 : 0 };
            await sleep(pause);
            for (const type of ['keyDown', 'keyUp']) {
                sent.push(this.#keyboard.send('Input.dispatchKeyEvent', { type, ...key }));
            }
        }
        await Promise.all(sent);
    }

    paste(text) {
        return this.page.keyboard.insertText(text);
    }

    escape() {
        return this.page.keyboard.press('Escape');
    }

    functionKey(key) {
        return this.page.keyboard.press(key);
    }

    untick(field) {
        return this.page.locator(`.panel [name=${field}]`).uncheck();
    }

    select(field) {
        return this.page.locator(`.panel [name=${field}]`).click({ clickCount: 3 });
    }

    tap(field) {
        return this.page.locator(`.panel [name=${field}]`).click();
    }

    async click(name) {
        const button = this.page.getByRole('button', { name, exact: true }).last();
        if (!await this.page.evaluate(() => navigator.maxTouchPoints)) return button.click();

        // The counter ignores the second half of a double tap, which the cashier never means to make.
        await sleep(Math.max(0, this.#nextTapMs - performance.now()));
        await button.tap();
        this.#nextTapMs = performance.now() + BETWEEN_TAPS_MS;
    }

    async reopen() {
        const closed = this.page;
        this.page = await closed.context().newPage();
        await closed.close();

        await this.connect();
        await this.page.goto(closed.url());
        await this.page.locator('#unresolved button').first().waitFor();
    }

    async network(condition) {
        this.#network = condition;
        for (const route of this.#slowRoutes.splice(0)) await route.continue();
    }

    async deliverLostRequests() {
        for (const { url, ...options } of this.#lostRequests.splice(0)) await this.page.request.post(url, options);
    }
}

const NAMED_KEYS = {
    '\n': { key: 'Enter', code: 'Enter', text: '\r', windowsVirtualKeyCode: 13 },
    '\t': { key: 'Tab', code: 'Tab', windowsVirtualKeyCode: 9 },
};

const optionsOf = (request) => ({ headers: request.headers(), data: request.postData() });

/** Runs in the browser. */
function readScreen() {
    const all = (selector) => [...document.querySelectorAll(selector)];
    const text = (selector) => all(selector).map((one) => one.textContent.replaceAll('\u00a0', ' ')).join(' ');
    const value = (selector) => all(`.panel ${selector}`).map((input) => input.value).join();
    const { classList } = document.querySelector('.panel .said');

    // Each result has a new heading, so she reads it once.
    const results = all('.said:not(.past, .question) h2:not([data-read])').map((title) => {
        title.dataset.read = '';
        const headline = `${title.textContent} ${title.parentElement.querySelector('.advice')?.textContent ?? ''}`;
        // An offline site cannot rule out that a card has funds elsewhere.
        const warning = text('.counter > .notice') ? '' : title.parentElement.querySelector('.warning')?.textContent;
        return { kind: title.parentElement.classList[1], warning, headline: headline.replaceAll('\u00a0', ' ') };
    });

    return {
        tab: text('.drawer [aria-expanded=true]'),
        alert: text('.input-alert'),
        kind: classList[1],
        isPast: classList.contains('past'),
        title: text('.panel .said h2'),
        text: text('.panel .said p'),
        results,
        card: value('[name=card]'),
        cardField: value('[name=card]'),
        added: text('.added-cards'),
        cards: text('.panel .said .card > :first-child'),
        amount: value('[name=amount]'),
        texts: value('input'),
        buttons: all('.panel .said button').map((button) => button.textContent.replaceAll('\u00a0', ' ')),
        focus: document.activeElement.name,
        receipt: text('.receipt p'),
    };
}
