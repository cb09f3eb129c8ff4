// @ts-check
// Keeps unresolved orders in `localStorage`, where they survive a closed tab and signing out. A Web Lock gives each
// order one owning tab, and the browser releases it when that tab closes.

import { Failed, storageKey } from '../ask.js';

const PREFIX = storageKey('order-');

/** Other tabs see a removal with a delay, and would recover a finished order if its lock were free at once. */
const LINGER_MS = 10_000;

/** @param {Counter.Order} order */
const keyOf = (order) => PREFIX + order.body.id;

/** Returns the unresolved orders of all tabs, the oldest first. */
export function storedOrders(storage = localStorage) {
    return Object.keys(storage).filter((key) => key.startsWith(PREFIX)).sort().flatMap((key) => {
        try {
            /** @type {Counter.Order} */
            const order = JSON.parse(storage[key]);
            return keyOf(order) === key ? [order] : [];
        } catch {
            // A damaged entry must not stop the counter.
            return [];
        }
    });
}

/**
 * Takes over the orders that the console of 0.12.0 has left in this tab.
 * @param {() => Promise<Counter.Owner>} readOwner
 */
export async function adoptOlderOrders(readOwner) {
    for (const order of storedOrders(sessionStorage)) {
        const kind = order.body.of || order.body.refund_of ? 'refund' : 'other';
        write({ ...order, kind, owner: await readOwner() });
        sessionStorage.removeItem(keyOf(order));
    }
}

/** @param {Counter.Order} order */
function write(order) {
    try {
        localStorage.setItem(keyOf(order), JSON.stringify(order));
    } catch {
        throw new Failed(507, 'Nothing was sent, because this browser cannot store the order. Ask your manager.');
    }
}

/**
 * Takes a lock, and returns the function that releases it, or nothing if the lock is taken.
 * @type {(name: string) => Promise<(() => Promise<unknown>) | undefined>}
 */
const tryLock = (name) => new Promise((resolve, reject) => {
    // Browsers have no locks over plain HTTP. Two tabs may then show one order, which its id still pays only once.
    if (!navigator.locks) return resolve(async () => {});

    /** @type {Promise<unknown>} */
    const released = navigator.locks.request(name, { ifAvailable: true }, (lock) => {
        if (!lock) return resolve(undefined);
        return new Promise((release) => resolve(() => {
            release(undefined);
            return released;
        }));
    }).catch(reject);
});

/** The place for the one order that a counter is working on. */
export class Slot {
    /** @type {Set<Slot>} */
    static #locked = new Set();

    #area;
    #key = '';
    /** @type {Awaited<ReturnType<typeof tryLock>>} */
    #unlock;

    /** @param {HTMLElement} area The element that shows the order. */
    constructor(area) {
        this.#area = area;
    }

    /** Frees the orders that are no longer on this tab's screen. */
    static releaseAbandoned() {
        return Promise.all([...Slot.#locked].filter((slot) => !slot.#area.isConnected).map((slot) => slot.release()));
    }

    /**
     * Takes an order in place of the present one. Returns false if another counter has it.
     * @param {Counter.Order} order
     */
    async claim(order) {
        if ([...Slot.#locked].some((slot) => slot.#key === keyOf(order))) return false;
        const unlock = await tryLock(keyOf(order));
        if (!unlock) return false;

        this.clear();
        this.#key = keyOf(order);
        this.#unlock = unlock;
        Slot.#locked.add(this);
        return true;
    }

    /** @param {Counter.Order} order */
    async store(order) {
        // The lock comes first, so that no other tab recovers the order.
        if (keyOf(order) !== this.#key) await this.claim(order);
        write(order);
    }

    /** Deletes the order. */
    clear() {
        if (this.#key) localStorage.removeItem(this.#key);
        if (this.#unlock) setTimeout(this.#unlock, LINGER_MS);

        this.#key = '';
        this.#unlock = undefined;
        Slot.#locked.delete(this);
    }

    /** Lets other tabs recover the order. */
    release() {
        Slot.#locked.delete(this);
        return this.#unlock?.();
    }
}
