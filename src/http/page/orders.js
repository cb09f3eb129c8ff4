// @ts-check
// Sends an order, which is a request that moves money, until its result is certain.
//
// All attempts have the same body, and the same id unless the node asks for a new one. The tab stores the order until
// its result is certain, so that neither a reload nor another view loses it.

import { attempt, Failed, newId, storageKey } from './ask.js';
import { list, sleep, sum } from './dom.js';
import { Result, showProgress, showResult } from './result.js';

/**
 * An order has a `price` if it asks for only a part of the sale. `isLoad` marks a payment to a card.
 * @typedef {{ path: string, body: OrderBody, price?: string, isLoad?: boolean, isGivenUp?: boolean }} Order
 */

const STORED = storageKey('order-');

/** The pauses before the automatic retries. None begins after RETRY_WITHIN_MS, because a customer is waiting. */
const PAUSES_MS = [300, 1000];
const RETRY_WITHIN_MS = 8000;

/** @param {string} path */
export const isOrder = (path) => /^\/v1\/(transfers|refunds|holds|holds\/\w+\/charge)\?/.test(path);

/** @returns {Order[]} */
export const unresolvedOrders = () => Object.keys(sessionStorage).filter((key) => key.startsWith(STORED)).sort().map((key) => JSON.parse(sessionStorage[key]));

/** @typedef {Awaited<ReturnType<typeof attempt>>} Attempt */

/** @param {Order} order */
const keyOf = (order) => STORED + order.body.id;

/** @param {Order} order */
const store = (order) => sessionStorage.setItem(keyOf(order), JSON.stringify(order));

/**
 * Returns the attempt that proves an order paid or not paid. Until then, `area` asks the cashier how to go on.
 * @param {Order} order May get a new id, and gets `isGivenUp` if the cashier gives up.
 * @param {HTMLElement} area
 * @returns {Promise<Attempt>}
 */
export async function resolveOrder(order, area) {
    try {
        let last = keyOf(order) in sessionStorage ? undefined : await sendWithRetries(order, area, true);
        while (!last || last.verdict === 'open') {
            await askCashier(order, area, last);
            last = await sendWithRetries(order, area, false);
        }
        return last;
    } finally {
        sessionStorage.removeItem(keyOf(order));
    }
}

/** @type {(order: Order, area: HTMLElement, isNew: boolean) => Promise<Attempt>} */
async function sendWithRetries(order, area, isNew) {
    store(order);
    showProgress(area);

    const until = performance.now() + RETRY_WITHIN_MS;
    let last = await send(order, !isNew);
    for (const pause of PAUSES_MS) {
        // Another view or tab may show an older order too, and would call it refused although its new id has paid.
        const renews = last.nextStep === 'new_id' && isNew && area.isConnected;
        const repeats = last.nextStep === 'repeat' && last.verdict === 'open' && performance.now() < until;
        if (!renews && !repeats) break;

        if (renews) {
            sessionStorage.removeItem(keyOf(order));
            order.body.id = newId(last.outcome.reason?.ids_from_ms);
            store(order);
        }
        await sleep(pause);
        last = await send(order, repeats);
    }
    return last;
}

/** @type {(order: Order, isInDoubt: boolean) => Promise<Attempt>} */
function send({ path, body, isGivenUp }, isInDoubt) {
    // As a till, the console cannot take back a card whose price is in the drawer of another site.
    const headers = body.of ? { 'Paxbank-Till': body.at } : {};
    return attempt(isGivenUp ? `${path}&give_up=true` : path, body, isInDoubt, headers);
}

/**
 * Shows an unknown result, and waits until the cashier wants another attempt.
 * @type {(order: Order, area: HTMLElement, last?: Attempt) => Promise<void>}
 */
const askCashier = (order, area, last) => new Promise((resolve, reject) => {
    const doubt = `${describe(order)} may have been made.`;
    const giveUp = () => {
        order.isGivenUp = true;
        resolve();
    };
    const dismiss = () => {
        if (!confirm(`${doubt} Stop checking, and leave it to your manager?`)) return;
        reject(new Failed(504, `${doubt} Ask your manager to look up the id ${order.body.id}.`, 'unknown'));
    };

    const advice = order.isGivenUp ? 'It is not cancelled yet.' : 'Hand nothing over, and do not enter it again.';
    /** @type {Result['actions']} */
    const actions = order.isGivenUp ? { 'Try to cancel again': giveUp } : { 'Check again': () => resolve(), 'Cancel the order': giveUp };
    const needsPerson = last?.nextStep === 'person';
    if (order.isGivenUp || needsPerson) actions['Stop checking'] = dismiss;

    const sentences = [doubt, advice, last?.outcome.reason?.message, needsPerson && 'Ask your manager.'];
    showResult(area, new Result('unknown', 'Result unknown', sentences.filter(Boolean).join(' '), actions));
});

/**
 * Returns an order as the subject of a sentence, such as "The payment of 4.00 EUR from card-7@A to sales@A".
 * @param {Order} order
 */
export function describe({ body: { from = [], to, amount, of, refund_of: refunded, until_ms: until } }) {
    const payers = [from].flat();
    const kind = of || refunded ? 'refund' : until ? 'hold' : 'payment';
    const accounts = to && `from ${list(payers)} to ${list([to].flat())}`;
    return [`The ${kind}`, amount && payers.length && `of ${sum(amount, payers[0])}`, of && `for order ${of}`, accounts].filter(Boolean).join(' ');
}
