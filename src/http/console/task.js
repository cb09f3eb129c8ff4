// @ts-check
// Runs the work of a form that changes a setting, and shows its result. Orders go through the counter instead.

import { isUnsent } from './answers.js';
import { attempt, newId } from './ask.js';
import { isCardLike } from './counter/scanner.js';
import { Failed, Question } from './failure.js';
import { Result, showProgress, showResult } from './result.js';
import { nameAndHome } from './rights.js';
import { readOwnSite } from './sites.js';
import { notice } from './warnings.js';

/** @typedef {(path: string, body: Record<string, unknown>) => Promise<Outcome>} Step */

/**
 * Sends changes of accounts. If some work fails midway and is repeated, each request keeps its id unless it was
 * refused, so nothing is done twice.
 */
export class Changes {
    /** @type {Map<string, string>} */
    #ids = new Map();

    /** @type {Set<string>} The changes that an earlier attempt may have made. */
    #inDoubt = new Set();

    /**
     * Sends a change. A freeze that has not reached the console's own site is made there too, because that site would
     * keep selling. If that fails, the first answer's warning about the site remains true.
     * @type {(path: string, body: Record<string, unknown>) => Promise<Counter.Attempt>}
     */
    async send(path, body) {
        const { site = '' } = document.body.dataset;
        const first = await this.#attempt(path, body);
        const { not_heard: absent = [], can_still_pay_text: exposure } = first.outcome;
        if (body.state !== 'frozen' || first.verdict !== 'paid' || !absent.includes(site)) return first;

        const second = await this.#attempt(path, { ...body, at: site, id: newId() }).catch(() => undefined);
        if (second?.verdict !== 'paid') return first;

        // A site that has got either freeze refuses the card.
        const { height, not_heard: absentHere = [] } = second.outcome;
        const others = absent.filter((other) => other !== site && (!height || absentHere.includes(other)));
        const { outcome } = height ? second : first;
        return { ...first, outcome: { ...outcome, not_heard: others, can_still_pay_text: others.length ? exposure : undefined } };
    }

    /** @type {(path: string, body: Record<string, unknown>) => Promise<Counter.Attempt>} */
    async #attempt(path, body) {
        const key = JSON.stringify([path, { ...body, id: undefined }]);
        const id = this.#ids.get(key) ?? newId();
        this.#ids.set(key, id);

        const answer = await attempt(path, { id, ...body }, this.#inDoubt.has(key));
        const site = siteOf(path, body);
        if (isUnsent(answer.outcome.reason, this.#inDoubt.has(key))) {
            const message = `Site ${site} is unreachable, so this change was not made. Try again when the site is back.`;
            return reworded({ ...answer, verdict: 'not_paid' }, message);
        }

        if (answer.verdict === 'not_paid' || answer.nextStep === 'new_id') this.#ids.delete(key);
        if (answer.verdict !== 'open') this.#inDoubt.delete(key);
        else if (answer.nextStep !== 'new_id') this.#inDoubt.add(key);
        if (answer.verdict !== 'open' || answer.nextStep !== 'repeat') return answer;

        const isAway = await readOwnSite().then((nodes) => nodes[site]?.state === 'unreachable', () => false);
        return isAway ? reworded(answer, `Site ${site} is unreachable.`) : answer;
    }

    /**
     * Forgets the ids once the work has succeeded, because the same request is then a new one.
     * @param {{ kind: string }} result
     */
    finish({ kind }) {
        if (kind !== 'no' && kind !== 'unknown') this.#ids.clear();
    }
}

/**
 * Returns the site that decides a change.
 * @type {(path: string, body: Record<string, unknown>) => string}
 */
function siteOf(path, body) {
    const account = body.account ?? decodeURIComponent(/^\/v1\/accounts\/([^/?]+)/.exec(path)?.[1] ?? '');
    return String(body.at ?? nameAndHome(String(account))[1]);
}

/** @type {(answer: Counter.Attempt, message: string) => Counter.Attempt} */
const reworded = (answer, message) => ({ ...answer, outcome: { ...answer.outcome, reason: { ...answer.outcome.reason, message } } });

export class Task {
    #changes = new Changes();

    /** @type {(Outcome | string)[]} The answers of the current run, whose warnings are shown with its result. */
    #answers = [];

    #area;
    #form;

    /**
     * @param {HTMLElement} area
     * @param {HTMLFormElement} form Is locked while a request is on its way.
     */
    constructor(area, form) {
        this.#area = area;
        this.#form = form;
    }

    /**
     * Does some work, and shows the text that it returns, or its failure. Work that returns nothing shows its own.
     * @param {() => Promise<unknown>} work
     */
    async run(work) {
        if (this.#form.inert) return;
        const focused = document.activeElement;
        this.#answers = [];
        this.#lock();

        const result = await work().then((text) => new Result('yes', '', text), failureResult)
            .finally(() => this.#form.removeAttribute('inert'));
        this.#changes.finish(result);

        const hasLostFocus = [document.body, this.#area].some((element) => element === document.activeElement);
        if (hasLostFocus && focused instanceof HTMLButtonElement) focused.focus({ preventScroll: true });
        if (result.text) showResult(this.#area, result, notice(...this.#answers));
        else this.#area.replaceChildren();
    }

    /** @param {string} text A warning to show with the result, or ''. */
    warn(text) {
        this.#answers.push(text);
    }

    #lock() {
        this.#form.inert = true;
        showProgress(this.#area);
    }

    /**
     * Sends a change, and throws unless it is approved.
     * @type {Step}
     */
    step = async (path, body) => {
        const { verdict, nextStep, outcome } = await this.#changes.send(path, body);
        this.#answers.push(outcome);
        if (verdict === 'paid') return outcome;
        if (verdict === 'not_paid') throw new Failed(409, outcome.reason?.message, outcome.reason?.code);

        const retry = 'Press the button again, which is safe because nothing is done twice.';
        const advice = nextStep === 'person' ? 'Ask your manager.' : retry;
        throw new Failed(504, `${outcome.reason?.message} The request may have succeeded. ${advice}`, 'unknown');
    };

    /**
     * Asks a question on the page, because a scanner's Enter would accept a dialog. Editing the form withdraws it,
     * and "Cancel" ends the work.
     * @type {<Value>(text: string, choices: Record<string, Value>) => Promise<Value>}
     */
    #choose(text, choices) {
        return new Promise((resolve, reject) => {
            const actions = Object.entries(choices).map(([label, value]) => [label, () => {
                this.#lock();
                resolve(value);
            }]);
            const cancel = () => reject(new Failed(400, 'Nothing was changed.'));

            this.#form.inert = false;
            showResult(this.#area, new Result('question', '', text, { ...Object.fromEntries(actions), Cancel: cancel }));
            this.#area.tabIndex = -1;
            this.#area.focus({ preventScroll: true });
        });
    }

    /**
     * Ends the work unless the user agrees.
     * @type {(text: string, yes: string) => Promise<void>}
     */
    async confirm(text, yes) {
        await this.#choose(text, { [yes]: true });
    }

    /** @type {(amount: string, action: string) => Promise<void>} */
    async confirmIfCardLike(amount, action) {
        if (isCardLike(amount, [])) await this.confirm(`${action}? This could be the number of a card.`, action);
    }

    /**
     * Returns the account that a look-up finds, or the one that the user chooses among its matches.
     * @param {Promise<string>} lookUp
     */
    oneAccount(lookUp) {
        return lookUp.catch((error) => {
            if (error instanceof Question) return this.#choose(error.message, error.choices);
            throw error;
        });
    }
}

/** @param {unknown} error */
function failureResult(error) {
    if (!(error instanceof Failed)) throw error;
    const { kind, title, text } = error.asResult();
    return new Result(kind, title, text);
}
