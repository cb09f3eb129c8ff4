// @ts-check
// Keeps unresolved orders in IndexedDB, where they survive a closed tab, signing out and a killed browser. Chromium
// writes `localStorage` up to a minute late. A Web Lock gives each order one owning tab, until that tab closes.

import { Failed, storageKey } from '../ask.js';

const DATABASE = storageKey('orders');
const STORE = 'orders';

/** Earlier releases use the same names for their locks, and as the keys of their stored orders. */
const PREFIX = storageKey('order-');

/** @param {Counter.Order} order */
const keyOf = (order) => PREFIX + order.body.id;

/**
 * Runs one request, and returns its result once that is on disk. Browsers close idle connections, so each has its own.
 * @type {<Value>(mode: IDBTransactionMode, request: (store: IDBObjectStore) => IDBRequest<Value>) => Promise<Value>}
 */
async function transact(mode, request) {
    /** @type {IDBDatabase} */
    const database = await new Promise((resolve, reject) => {
        const opening = indexedDB.open(DATABASE, 1);
        opening.onupgradeneeded = () => opening.result.createObjectStore(STORE);
        opening.onsuccess = () => resolve(opening.result);
        opening.onerror = () => reject(opening.error);
    });

    try {
        const transaction = database.transaction(STORE, mode, { durability: 'strict' });
        const pending = request(transaction.objectStore(STORE));
        transaction.commit();
        await new Promise((resolve, reject) => {
            transaction.oncomplete = resolve;
            transaction.onabort = () => reject(transaction.error);
        });
        return pending.result;
    } finally {
        database.close();
    }
}

/** @param {Counter.Order} order */
const write = (order) => transact('readwrite', (store) => store.put(order, keyOf(order))).catch(() => {
    throw new Failed(507, 'Nothing was sent, because this browser cannot store the order. Ask your manager.');
});

/** Returns the unresolved orders of all tabs, the oldest first. */
export async function storedOrders() {
    /** @type {Counter.Order[]} */
    const current = await transact('readonly', (store) => store.getAll()).catch(() => []);
    const byKey = new Map([...olderOrders(localStorage), ...current].map((order) => [keyOf(order), order]));
    return [...byKey.values()].sort((one, other) => (keyOf(one) < keyOf(other) ? -1 : 1));
}

/**
 * Returns the orders that 0.13.0 has left in `localStorage`, or 0.12.0 in `sessionStorage`.
 * @type {(storage: Storage) => Counter.Order[]}
 */
function olderOrders(storage) {
    return Object.keys(storage).filter((key) => key.startsWith(PREFIX)).flatMap((key) => {
        try {
            const order = JSON.parse(storage[key]);
            return keyOf(order) === key ? [order] : [];
        } catch {
            // A damaged entry must not stop the counter.
            return [];
        }
    });
}

/** @type {(order: Counter.Order, storage: Storage) => Promise<void>} */
async function takeOver(order, storage) {
    await write(order);
    storage.removeItem(keyOf(order));
}

/**
 * Takes over the orders that the console of 0.12.0 has left in this tab.
 * @param {() => Promise<Counter.Owner>} readOwner
 */
export async function adoptOlderOrders(readOwner) {
    for (const order of olderOrders(sessionStorage)) {
        const kind = order.body.of || order.body.refund_of ? 'refund' : 'other';
        await takeOver({ ...order, kind, owner: await readOwner() }, sessionStorage);
    }
}

/** @type {Set<string>} The locks of this tab, in a browser without Web Locks. */
const ownLocks = new Set();

/** @param {string} name */
function tryOwnLock(name) {
    if (ownLocks.has(name)) return undefined;
    ownLocks.add(name);
    return () => ownLocks.delete(name);
}

/**
 * Takes a lock, and returns the function that releases it, or nothing if the lock is taken.
 * @type {(name: string) => Promise<(() => unknown) | undefined>}
 */
const tryLock = (name) => new Promise((resolve, reject) => {
    // Browsers have no locks over plain HTTP. Two tabs may then show one order, which its id still pays only once.
    if (!navigator.locks) return resolve(tryOwnLock(name));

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
     * Takes a stored order, and returns its latest state. Returns nothing if another counter has or had it.
     * @param {Counter.Order} listed
     */
    async claim(listed) {
        const key = keyOf(listed);
        const unlock = await tryLock(key);
        const order = unlock && (await storedOrders()).find((one) => keyOf(one) === key);
        if (!order) {
            await unlock?.();
            return undefined;
        }

        this.#hold(key, unlock);
        // Only the lock proves that no tab of an earlier release is working on it. After a failure, the old copy stays.
        if (key in localStorage) await takeOver(order, localStorage).catch(() => {});
        return order;
    }

    /**
     * Stores an order in place of the present one.
     * @param {Counter.Order} order
     */
    async store(order) {
        const key = keyOf(order);
        if (key !== this.#key) {
            // The lock comes first, so that no other tab recovers the order.
            const unlock = await tryLock(key);
            this.clear();
            this.#hold(key, unlock);
        }
        await write(order);
    }

    /** @type {(key: string, unlock: Awaited<ReturnType<typeof tryLock>>) => void} */
    #hold(key, unlock) {
        this.#key = key;
        this.#unlock = unlock;
        Slot.#locked.add(this);
    }

    /** Deletes the order. If that fails, the order is recovered later, which pays nothing. */
    async clear() {
        const key = this.#key;
        const unlock = this.#unlock;
        if (!key) return;

        this.#key = '';
        this.#unlock = undefined;
        Slot.#locked.delete(this);

        localStorage.removeItem(key);
        await transact('readwrite', (store) => store.delete(key)).catch(() => {});
        await unlock?.();
    }

    /** Lets other tabs recover the order. */
    release() {
        const unlock = this.#unlock;
        this.#unlock = undefined;
        Slot.#locked.delete(this);
        return unlock?.();
    }
}
