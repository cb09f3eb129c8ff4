// @ts-check
// Runs the requests of a form, and turns their answers into a result.

import { attempt, Failed, newId } from './ask.js';
import { list, sentence, sum, wholeOf } from './dom.js';
import { describe, isOrder, resolveOrder, unresolvedOrders } from './orders.js';
import { receiptAction, refundReceiptAction } from './receipt.js';
import { refusal } from './refusal.js';
import { Result, resultArea, showProgress, showResult } from './result.js';
import { fundsAfter, notice } from './warnings.js';

/** @typedef {import('./orders.js').Order} Order */
/** @typedef {(path: string, body: Record<string, unknown>) => Promise<Outcome>} Step */

export const REFUND = '/v1/refunds?within_ms=8000';

/** Ends a task with a result before its last step. */
class Ended extends Error {
    /** @param {Result} result */
    constructor(result) {
        super(result.title);
        this.result = result;
    }
}

/**
 * Returns a sentence with the funds of a card after an order, or '' if the answer lacks the card.
 * @type {(outcome: Outcome, card: string) => string}
 */
export const standing = (outcome, card) => fundsAfter(outcome, card) && ` ${card} has ${fundsAfter(outcome, card)}.`;

/** @type {(title: string, refund: Outcome, reference?: string) => Result} */
export function refundResult(title, refund, reference) {
    const payers = (refund.parts ?? [refund]).map((part) => wholeOf(part.to ?? ''));
    const funds = payers.map((payer) => standing(refund, payer)).join('');
    return new Result('voided', title, `${sum(refund.amount_text, payers[0])} was refunded to ${list(payers)}.${funds}`, refundReceiptAction(refund, reference));
}

/**
 * The work of one form, such as opening a card and loading it. If the work fails midway and is repeated, each request
 * keeps its id unless it was refused, so nothing is done twice.
 */
export class Task {
    /** @type {Map<string, string>} */
    #ids = new Map();

    /** @type {Set<string>} The changes of accounts that an earlier attempt may have made. */
    #inDoubt = new Set();

    /** @type {Outcome[]} The answers of the current run, whose warnings are shown with its result. */
    #answers = [];

    #area;
    #form;
    #finished;

    /**
     * @param {HTMLElement} area
     * @param {HTMLFormElement} [form] Is locked during a run, so that nobody enters an order again while it is unknown.
     * @param {(result: Result) => void} [finished] Prepares the form for what follows a result of `submit`.
     */
    constructor(area, form, finished) {
        this.#area = area;
        this.#form = form;
        this.#finished = finished;
    }

    /**
     * Runs work that was entered in the form, unless the form is locked.
     * @param {() => Promise<unknown>} work
     */
    async submit(work) {
        if (this.#form?.inert) return;
        const result = await this.run(work);
        this.#finished?.(result);
    }

    /**
     * Does some work, and shows its result. Work that returns anything but a `Result` has succeeded with that text.
     * @param {() => Promise<unknown>} work
     */
    async run(work) {
        const focused = document.activeElement;
        this.#answers = [];
        this.#form?.toggleAttribute('inert', true);
        showProgress(this.#area);

        const ended = await work().catch(failureResult).finally(() => this.#form?.toggleAttribute('inert', false));
        const result = ended instanceof Result ? ended : new Result('yes', '', ended);
        if (result.kind !== 'no' && result.kind !== 'unknown' && result.kind !== 'question') this.#ids.clear();

        if (focused instanceof HTMLElement && document.activeElement === document.body) focused.focus({ preventScroll: true });
        showResult(this.#area, result, notice(...this.#answers));
        return result;
    }

    /**
     * Sends a request, and throws unless it is approved.
     * @type {Step}
     */
    step = (path, body) => (isOrder(path) ? this.sendOrder({ path, body: { id: newId(), ...body } }) : this.#sendChange(path, body));

    /**
     * @param {Order} order
     * @param {(reason: Reason) => Result['actions']} [offers] Returns the buttons below a refusal.
     */
    async sendOrder(order, offers) {
        const { verdict, outcome: answer } = await resolveOrder(order, this.#area);
        this.#answers.push(answer);
        if (verdict === 'not_paid') throw new Ended(refusedResult(order, answer.reason ?? {}, offers));

        // The cashier has cancelled a sale that was paid meanwhile. A payment under another id is not hers to cancel.
        if (order.isGivenUp && isSale(order) && !isEarlier(order, answer) && answer.kept_text !== '0') throw new Ended(await this.#void(order, answer));
        return answer;
    }

    /**
     * Returns the result of an approved sale or top-up. The amount that the payee has kept decides, because a voided order
     * and a partial payment are approved, too.
     * @param {Order} order
     * @param {Outcome} paid
     * @param {unknown} text Describes a payment that was made now.
     */
    saleResult(order, paid, text) {
        const { amount = '0', to, open, reference } = order.body;
        const kept = paid.kept_text;
        if (kept === '0') return new Result('voided', 'Voided earlier', 'This order was refunded, and nothing was charged now. Use a new order number.');
        if (!kept) return new Result('unknown', 'Result unknown', 'This order was paid, but may have been refunded since. Look it up before you hand anything over.');

        const click = () => confirm(`Void the payment of ${sum(kept, to)}?`) && this.run(() => this.#void(order, paid));
        const title = `${order.isLoad ? 'Card loaded' : 'Receipt'}${isEarlier(order, paid) ? ' (copy)' : ''}`;
        /** @type {Result['actions']} */
        const actions = receiptAction({ title, approval: paid, side: order.isLoad ? 'to' : 'from', total: ['Paid', kept], reference });
        if (!isEarlier(order, paid)) actions['Void this sale'] = click;

        const cards = [(order.isLoad ? to : order.body.from) ?? []].flat();
        const details = isEarlier(order, paid) ? `This order was paid earlier, so nothing was charged now.${cards.map((card) => standing(paid, card)).join('')}` : text;

        const due = BigInt(order.price ?? amount) - BigInt(kept);
        if (due > 0n) return new Result('partial', `Partly paid: ${sum(due, to)} left to pay`, details, actions);
        return new Result('yes', `${isEarlier(order, paid) ? 'Already paid' : open ? 'Card sold for' : 'Paid'} ${sum(kept, to)}`, details, actions);
    }

    /**
     * Voids a payment by its id, which cannot match another customer's order.
     * @type {(order: Order, paid: Outcome) => Promise<Result>}
     */
    async #void({ body: { at = document.body.dataset.site, from, reference } }, paid) {
        this.#answers = [];
        try {
            return refundResult('Voided', await this.step(REFUND, { of: paid.id, from, reference: `refund ${paid.id}`, at, to_at: at }), reference);
        } catch (error) {
            const failure = failureResult(error);
            return failure.kind === 'no' || (error instanceof Failed && error.code === 'denied') ? new Result('no', 'Not voided', `The payment was made, and could not be voided. ${failure.text}`) : failure;
        }
    }

    /** @type {Step} */
    async #sendChange(path, body) {
        const key = JSON.stringify([path, { ...body, id: undefined }]);
        const id = this.#ids.get(key) ?? newId();
        this.#ids.set(key, id);

        const { verdict, nextStep, outcome } = await attempt(path, { id, ...body }, this.#inDoubt.has(key));
        this.#answers.push(outcome);
        if (verdict === 'not_paid' || nextStep === 'new_id') this.#ids.delete(key);
        if (verdict === 'open') {
            if (nextStep !== 'new_id') this.#inDoubt.add(key);
            const advice = nextStep === 'person' ? 'Ask your manager.' : 'Press the button again, which is safe because nothing is done twice.';
            throw new Failed(504, `${outcome.reason?.message} The request may have succeeded. ${advice}`, 'unknown');
        }

        this.#inDoubt.delete(key);
        if (verdict === 'not_paid') throw new Failed(409, outcome.reason?.message, outcome.reason?.code);
        return outcome;
    }
}

/** @param {Order} order */
const isSale = ({ path, body }) => path.startsWith('/v1/transfers') && Boolean(body.amount) && !body.refund_of;

/**
 * Returns true if another request has paid the order number, and none of this order's attempts.
 * @type {(order: Order, paid: Outcome) => boolean}
 */
const isEarlier = ({ body }, { paid_before: id = body.id }) => id !== body.id;

/** @type {(order: Order, reason: Reason, offers?: (reason: Reason) => Result['actions']) => Result} */
function refusedResult(order, reason, offers) {
    const { from, of } = order.body;
    if (order.isGivenUp) return new Result('no', 'Cancelled', `${describe(order)} was not made, and never will be.`);
    return new Result('no', 'Refused', from && !of ? refusal({ ...order.body, from }, reason) : sentence(reason.message), offers?.(reason));
}

/** @param {unknown} error */
function failureResult(error) {
    if (error instanceof Ended) return error.result;
    if (!(error instanceof Failed)) throw error;
    if (error.code === 'denied') return new Result('unknown', 'Ask your manager', error.message);
    return error.code === 'unknown' ? new Result('unknown', 'Result unknown', error.message) : new Result('no', 'Not done', error.message);
}

/** Returns a result area for each order that was still unknown when the cashier left its form. */
export const resumeOrders = () => unresolvedOrders().map((order) => {
    const area = resultArea();
    const task = new Task(area);
    task.run(async () => {
        const made = await task.sendOrder(order);
        if (order.body.of || order.body.refund_of) return refundResult('Refunded', made, order.body.of);

        const text = `${describe({ ...order, body: { ...order.body, amount: made.amount_text ?? order.body.amount } })} was made.${order.isLoad ? standing(made, order.body.to ?? '') : ''}`;
        return isSale(order) ? task.saleResult(order, made, text) : text;
    });
    return area;
});
