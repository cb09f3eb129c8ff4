// @ts-check
// Plays replays one after the other, and lets the reader pause them, go step by step, and see them again.

import { count, el, released } from './dom.js';

/** Maximum number of replays that wait. Older ones are skipped, so that the view does not fall behind for good. */
const WAITING_MAX = 6;

/** @typedef {(player: Player) => Promise<void>} Show Plays one replay. */

export class Player {
    /** @type {Show[]} */
    #waiting = [];

    /** @type {Show[]} The replays since the player was last idle. */
    #played = [];

    #skipped = 0;
    #hasGap = false;
    #isPlaying = false;
    #isPaused = false;

    /** @type {{ end: () => void, isShown: boolean } | undefined} The step on the screen. */
    #step;

    #pause = el('button', { click: () => this.#togglePause() }, 'Pause');
    #next = el('button', { hidden: true, click: () => this.#step?.end() }, 'Next step');
    #again = el('button', { hidden: true, click: () => this.#isPlaying || this.add(...this.#played) }, 'Play it again');

    buttons = el('p', { class: 'actions' }, this.#pause, this.#next, this.#again);
    backlog = el('p', { class: 'hint backlog', role: 'status' });

    get isPaused() {
        return this.#isPaused;
    }

    /** @param {Show[]} shows */
    add(...shows) {
        this.#waiting.push(...shows);
        this.#skipped += this.#waiting.splice(0, this.#waiting.length - WAITING_MAX).length;
        if (!this.#isPlaying && this.#waiting.length) this.#playAll();
        this.#draw();
    }

    /** Says that rounds may be missing, until the next replays have ended. */
    reportGap() {
        this.#hasGap = true;
        this.#draw();
    }

    /**
     * Waits until a step is `shown`. While the player is paused, only a click during this step ends it.
     * @param {Promise<unknown>} shown
     */
    async hold(shown) {
        await new Promise((resolve) => {
            const step = { end: () => resolve(undefined), isShown: false };
            this.#step = step;
            shown.then(() => {
                step.isShown = true;
                if (!this.#isPaused) step.end();
            });
        });
        this.#step = undefined;
    }

    async #playAll() {
        this.#isPlaying = true;
        this.#played = [];
        for (let show = this.#waiting.shift(); show; show = this.#waiting.shift()) {
            this.#played = [...this.#played, show].slice(-WAITING_MAX);
            await released();
            this.#draw();
            await show(this);
        }

        this.#isPlaying = false;
        this.#skipped = 0;
        this.#hasGap = false;
        this.#draw();
    }

    #togglePause() {
        this.#isPaused = !this.#isPaused;
        if (!this.#isPaused && this.#step?.isShown) this.#step.end();
        this.#draw();
    }

    #draw() {
        this.#pause.textContent = this.#isPaused ? 'Go on' : 'Pause';
        this.#next.hidden = !this.#isPaused;
        this.#again.hidden = !this.#played.length;

        // A button that is really disabled would lose the focus.
        this.#next.ariaDisabled = String(!this.#isPlaying);
        this.#again.ariaDisabled = String(this.#isPlaying);

        const text = [
            this.#waiting.length > 0 && `${count(this.#waiting.length, 'more replay is', 'more replays are')} waiting.`,
            this.#skipped > 0 && `${count(this.#skipped, 'replay was', 'replays were')} skipped, because there were too many.`,
            this.#hasGap && 'Rounds may have been skipped, because this tab was hidden or could not keep up.',
        ].filter(Boolean).join(' ');
        if (this.backlog.textContent !== text) this.backlog.textContent = text;
    }
}
