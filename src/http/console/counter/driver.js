// @ts-check
// Runs the machine in a browser: shows its messages, performs its effects, and feeds the replies back.

import { ask, attempt, Failed, newId } from '../ask.js';
import { nowMs } from '../days.js';
import { put, sleep, wholeOf } from '../dom.js';
import { accountOf, accountsNamed, lookUpPayment, readBalance, readCondition, readLastEntries } from '../lookup.js';
import { readPayments, readRefunds, wholePayments } from '../payments.js';
import { showProgress } from '../result.js';
import { salesName } from '../sales.js';
import { readLedgerId } from '../sites.js';
import { Changes } from '../task.js';
import { till } from '../till.js';
import { plainWords } from '../wording.js';
import { beep } from './beep.js';
import { initialState, isLocked, step } from './machine.js';
import { showMessage } from './message.js';
import { place } from './orders.js';
import { printSlip } from './printer.js';
import { Slot, storedOrders } from './storage.js';

/** @typedef {Pick<Visit, 'rights' | 'site'>} User */

/**
 * @typedef {{ [Port in keyof Counter.Ports]: (...args: Parameters<Counter.Ports[Port]>)
 *     => ReturnType<Counter.Ports[Port]> | Promise<ReturnType<Counter.Ports[Port]>> }} AsyncPorts
 */

export class Driver {
    /** @type {(state: Counter.State, before: Counter.State) => void} Draws everything but the message. */
    render = () => {};

    /** @type {() => Partial<Counter.Draft> | undefined} */
    readInputs = () => undefined;

    /** @type {(result: Counter.Message) => void} */
    onResult = () => {};

    #changes = new Changes();
    #ports;
    #timer = 0;

    /**
     * @param {User} user
     * @param {HTMLElement} area Shows the messages.
     * @param {Partial<Counter.Setup>} [setup]
     */
    constructor(user, area, setup) {
        this.area = area;
        this.slot = new Slot(area);
        const { site, rights } = user;
        const accounts = { prefixes: till.prefixes(), shopAccounts: [...till.floats(), salesName()] };
        this.state = initialState({ site, rights, ...accounts, tabs: [], ...setup });
        this.#ports = portsOf(user, this.slot, this.#changes);
    }

    /** @param {Counter.Event} event */
    dispatch(event) {
        const before = this.state;
        const state = step(before, { values: this.readInputs(), ...event });
        this.state = state;

        this.render(state, before);
        if (state.message !== before.message || isLocked(state) !== isLocked(before)) this.#showMessage();
        for (const effect of state.effects) this.#perform(effect);
    }

    #showMessage() {
        const { area, state: { message } } = this;
        if (message) return showMessage(area, message, (label) => this.dispatch({ type: 'press', label }));

        area.className = 'said';
        return isLocked(this.state) ? showProgress(area) : put(area);
    }

    /** @param {Counter.Effect} effect */
    #perform(effect) {
        switch (effect.type) {
            case 'call': return this.#call(effect.ticket, effect.call);
            case 'finish': return this.#finish(effect.result);
            case 'print': return printSlip(effect.slip);
            case 'timer': return this.#restartTimer(effect.ms);
            case 'beep': return beep();
        }
    }

    /** @type {(ticket: number, call: Counter.Call) => Promise<void>} */
    async #call(ticket, { port, args }) {
        const run = async () => Reflect.apply(this.#ports[port], undefined, args);
        const reply = await run().then((value) => ({ value }), (failure) => ({ failure }));

        // Nobody would see the result in a view that was left, so the order stays stored, and is recovered.
        if (this.area.isConnected) this.dispatch({ type: 'reply', ticket, reply });
    }

    /** @param {Counter.Message} result */
    #finish(result) {
        this.slot.clear();
        this.#changes.finish(result);
        this.onResult(result);
    }

    /** @param {number} ms */
    #restartTimer(ms) {
        clearTimeout(this.#timer);
        this.#timer = setTimeout(() => this.dispatch({ type: 'silence' }), ms);
    }
}

/**
 * Sends the order of a form that is no counter, and returns its result once `area` shows it.
 * @type {(order: Counter.Order, user: User, area: HTMLElement) => Promise<Counter.Message>}
 */
export const sendOrder = (order, user, area) => new Promise((resolve) => {
    const driver = new Driver(user, area);
    driver.onResult = resolve;
    driver.dispatch({ type: 'run', script: () => place(order, driver.state.setup) });
});

/** @type {(user: User, isFresh?: boolean) => Promise<Counter.Owner>} */
export async function readOwner({ site, rights }, isFresh = false) {
    return { ledger: await readLedgerId(isFresh), site, client: rights.client ?? '' };
}

/** @param {WholePayment} payment */
async function withAllPayers(payment) {
    const { id, reference = '', to, time_ms } = payment;
    const filters = { reference, payee: wholeOf(to), from_ms: String(time_ms), to_ms: String(time_ms + 1), unsettled: 'true' };
    return (await readPayments(filters, {})).rows.find((whole) => whole.id === id) ?? payment;
}

/** @type {(user: User, slot: Slot, changes: Changes) => AsyncPorts} */
const portsOf = (user, slot, changes) => ({
    account: (text, options) => accountOf(text, user.site, options),
    newAccount: till.newAccount,
    accountsNamed: async (name) => (await accountsNamed(name)).accounts,
    balance: (account) => readBalance(account, user).catch((error) => {
        throw error.status === 400 ? new Failed(400, plainWords(error)) : error;
    }),
    condition: (account) => readCondition(account, user),
    entries: readLastEntries,
    payments: async (reference, cards) => {
        const { rows } = await readPayments({ reference, ...cards.length > 0 && { accounts: cards.join() }, unsettled: 'true' }, {});
        // A filter by cards leaves out the shares of an order's other payers.
        return cards.length ? Promise.all(rows.map(withAllPayers)) : rows;
    },
    search: async (reference) => {
        const { payments, not_heard: absent } = await ask(`/v1/transfers?${new URLSearchParams({ reference, within_ms: '4000' })}`);
        return { rows: wholePayments(payments), absent };
    },
    refunds: async (payment, cards) => (await readRefunds(payment, { accounts: cards.join() })).refunds,
    lookUp: lookUpPayment,
    rules: async () => (await ask('/v1/expiry')).rules,
    owner: (isFresh) => readOwner(user, isFresh),
    storedOrders,
    now: nowMs,
    newId,
    pause: sleep,
    // The order is paid by now, so a full storage must not keep its result from the screen.
    remember: (role, account) => Promise.resolve().then(() => till.remember(role, account)).catch(() => {}),
    store: (order) => slot.store(order),
    send: ({ path, body, isGivenUp }, isInDoubt) => {
        // As a till, the console cannot take back a card whose price is in the drawer of another site.
        const headers = body.of ? { 'Paxbank-Till': body.at } : {};
        return attempt(isGivenUp ? `${path}&give_up=true` : path, body, isInDoubt, headers);
    },
    change: (path, body) => changes.send(path, body),
});
