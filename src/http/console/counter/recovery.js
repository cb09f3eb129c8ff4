// @ts-check
// Shows the stored orders that no tab is working on, above every view. They never block a sale.

import { Failed } from '../ask.js';
import { el, pause, released } from '../dom.js';
import { resultArea } from '../result.js';
import { belongsTo } from './delivery.js';
import { Driver, readOwner } from './driver.js';
import { recover } from './orders.js';
import { adoptOlderOrders, Slot, storedOrders } from './storage.js';

/** How often a visible tab looks for the orders of tabs that were closed. */
const LOOK_MS = 2000;

/**
 * Fills an element with the recovered orders, until the view changes.
 * @type {(parent: HTMLElement, user: import('./driver.js').User) => Promise<void>}
 */
export async function showRecoveredOrders(parent, user) {
    const list = parent.appendChild(el('div'));
    const shown = new Set();

    /** @param {Counter.Order} listed */
    const show = async (listed) => {
        const driver = new Driver(user, resultArea());
        const order = await driver.slot.claim(listed);
        if (!order) return;

        shown.add(order.body.id);
        await released();
        list.append(driver.area);
        // The result of an earlier order must not pass for that of the next one.
        driver.onResult = () => addEventListener('input', () => {
            if (driver.state.phase === 'result') driver.area.remove();
        }, { once: true });
        driver.dispatch({ type: 'run', script: () => recover(order, driver.state.setup) });

        // Only a tab of the order's own user can resolve it.
        if (!belongsTo(order, await readOwner(user))) await driver.slot.release();
    };

    for (; list.isConnected; await pause(LOOK_MS)) {
        try {
            await Slot.releaseAbandoned();
            await adoptOlderOrders(() => readOwner(user));
            await Promise.all((await storedOrders()).filter(({ body }) => !shown.has(body.id)).map(show));
        } catch (error) {
            if (!(error instanceof Failed)) throw error;
        }
    }
}
