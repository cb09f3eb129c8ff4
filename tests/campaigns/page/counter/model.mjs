// A desk without a browser: the real machine, between a model of text fields and a model of the ledger.

import assert from 'node:assert/strict';

import { cardsFrom, Cashier, explained, positionOf } from './cashier.mjs';

const OWNER = { ledger: 'ours', site: 'A', client: 'till' };
const SETUP = {
    site: 'A',
    rights: { read: [], debit: ['*@*'], except: [] },
    prefixes: ['card-'],
    shopAccounts: ['reserve@A'],
    tabs: ['Take a payment', 'Refund an order', 'New card', 'Top up', 'Pay out', 'Check a balance', 'Close the day'],
    presets: { sales: 'sales@A', cash: 'cash@A', inCash: 'on' },
};
const TEXT_FIELDS = ['card', 'amount', 'order', 'of', 'reason'];

/** The second card was replaced. */
const FROZEN = { stolen: '7001', lost: '7002', successor: '700388' };

/** The number of a card of site B. */
export const FOREIGN = '777000111222';

/** Imports the counter's core from a directory with the console's files. */
export async function loadCore(directory) {
    const files = ['counter/machine', 'counter/tabs', 'counter/orders', 'failure', 'format', 'ids'];
    const core = Object.assign({}, ...await Promise.all(files.map((file) => import(`${directory}/${file}.js`))));
    core.countIn({ unit: { name: 'EUR', decimals: 2 } });
    return core;
}

export function runShift(core, seed, gestures) {
    // A rich card can pay a card's number as an amount.
    const cards = cardsFrom(1001, 300_000);
    const desk = new Desk(core, cards);
    const cashier = new Cashier({ seed, site: 'A', cards, frozen: FROZEN, foreign: FOREIGN, isModel: true });
    const shift = cashier.shift(gestures);
    const trace = [];

    try {
        for (let next = shift.next(); !next.done;) {
            trace.push(next.value);
            next = shift.next(desk.perform(...next.value));
        }
        assert.equal(desk.storage.size, 0, 'no resolved order stays stored');
    } catch (error) {
        throw explained(error, cashier, trace);
    }
}

/** Decides each id once, as a site does. */
class Ledger {
    movements = [];
    outcomes = new Map();
    packs = new Map();
    successors = new Map();
    frozen = new Set([FROZEN.stolen, FROZEN.lost].map(fullName));

    constructor(cards) {
        const funds = Object.entries(cards).map(([number, cents]) => [`card-${number}@A`, cents]);
        this.funds = new Map([['sales@A', 0], ['cash@A', 1e12], ...[...this.frozen].map((card) => [card, 5000]), ...funds]);
        this.funds.set(`card-${FOREIGN}@B`, 5000).set('cash@B', 1e12).set('sales@B', 0);
        this.funds.set('float@A', 9000).set('reserve@A', 9000).set('A', 9000).set('B', 9000);
        this.funds.set(fullName(FROZEN.successor), 0);
        this.successors.set(fullName(FROZEN.lost), fullName(FROZEN.successor));
    }

    decide({ body, isGivenUp }) {
        const { id } = body;
        if (!this.outcomes.has(id)) this.outcomes.set(id, { id, time_ms: Date.UTC(2030, 0, 1), ...isGivenUp ? refused('cancelled') : this.pay(body) });

        const outcome = structuredClone(this.outcomes.get(id));
        return outcome.kept_text ? { ...outcome, kept_text: String(keptOf(outcome)) } : outcome;
    }

    pay(body) {
        if (body.of || body.refund_of) return this.refund(body);
        const { to, reference, note, at } = body;
        const payers = [body.from].flat();
        if (body.open && !this.funds.has(to)) this.funds.set(to, 0);
        assert.ok(to !== 'cash@A' || body.all, 'a pay-out of a stated amount could borrow from the float');

        const unknown = payers.find((payer) => !this.funds.has(payer));
        if (unknown) return { outcome: 'refused', reason: { code: 'unknown_account', account: unknown } };

        const earlier = reference && [...this.outcomes.values()].find((one) => one.reference === reference && one.from === payers[0]);
        if (earlier) return { ...earlier, paid_before: earlier.id };
        // Like a node, the model lets a till empty a frozen card.
        if (!body.all && payers.some((payer) => this.frozen.has(payer))) return refused('frozen');

        const available = payers.reduce((all, payer) => all + this.funds.get(payer), 0);
        let left = body.all ? available : Number(body.amount);
        if (left > available && !body.up_to) return refused('insufficient_funds', String(available));

        const approval = this.move(payers.map((from) => {
            const cents = Math.min(left, this.funds.get(from));
            left -= cents;
            return [from, to, cents];
        }));
        this.forward(to);
        return { ...approval, kept_text: approval.amount_text, reference, note, at, listed: payers };
    }

    /** Refunds the last of `to` first, which are the payers unless the request names them. */
    refund({ of, refund_of: id = of, amount, from, to }) {
        const payment = this.outcomes.get(id) ?? [...this.outcomes.values()].find((one) => one.reference === of);
        const parts = to?.map((payer) => payment.parts.find((part) => part.from === payer)) ?? [...payment.parts];
        const source = of ? payment.to : from;
        if (this.successors.has(source)) return refused('replaced');

        const available = this.funds.get(source);
        let left = Number(amount ?? keptOf(payment));
        if (!left || left > keptOf(payment)) return refused('refund_too_large');
        if (left > available) return { ...refused('insufficient_funds', String(available)), amount_text: String(left) };

        const movements = parts.reverse().map((part) => {
            const cents = Math.min(left, keptOf(part));
            left -= cents;
            for (const one of [part, payment]) one.refunded_text = String(Number(one.refunded_text ?? 0) + cents);
            return [source, part.from, cents];
        });
        const approval = this.move(movements.filter(([, , cents]) => cents));
        for (const { to: payee } of approval.parts) this.forward(payee);
        return { ...approval, refund_of: payment.id };
    }

    replace(lost, successor) {
        this.frozen.add(lost);
        this.funds.set(successor, 0);
        this.successors.set(lost, successor);
        this.forward(lost);
    }

    /** Passes the funds of a replaced card on. */
    forward(card) {
        const successor = this.successors.get(card);
        if (successor) this.funds.set(successor, this.funds.get(successor) + this.funds.get(card)).set(card, 0);
    }

    /** Returns an outcome as a look-up has it, which lacks the balances. */
    lookUp(id, from = []) {
        const isOfOthers = [from].flat().some((payer) => this.outcomes.get(id)?.listed?.includes(payer) === false);
        if (!this.outcomes.has(id) || isOfOthers) return { id, outcome: 'unknown', next_step: 'repeat' };
        const found = structuredClone(this.outcomes.get(id));
        delete found.accounts;
        delete found.kept_text;
        return found;
    }

    move(movements) {
        for (const [from, to, cents] of movements) {
            this.funds.set(from, this.funds.get(from) - cents).set(to, this.funds.get(to) + cents);
            if (cents) this.movements.push(`${from} ${to} ${cents}`);
        }

        // Like a node, the model has no part for a payer that was not needed.
        const parts = movements.filter(([, , cents], at) => cents || (!at && !movements.some((other) => other[2])))
            .map(([from, to, cents]) => ({ from, to, amount_text: String(cents) }));
        const accounts = [...new Set(movements.flatMap(([from, to]) => [from, to]))].map((account) => this.balance(account));
        const total = movements.reduce((all, [, , cents]) => all + cents, 0);
        return { outcome: 'approved', ...parts[0], parts, accounts, amount_text: String(total) };
    }

    balance(account) {
        const funds = String(this.funds.get(account));
        const replaced_by = this.successors.get(account);
        const frozen = this.frozen.has(account) && { state: 'frozen', available_text: '0', replaced_by };
        return { account, available_text: funds, total_text: funds, packs: this.packs.get(account), ...frozen };
    }
}

const keptOf = (payment) => Number(payment.amount_text) - Number(payment.refunded_text ?? 0);

const refused = (code, spendable_text) => ({ outcome: 'refused', reason: { code, spendable_text } });

export class Desk {
    storage = new Map();
    rules = [];

    #setup;
    #now = Date.UTC(2030, 0, 1);
    #owner = OWNER;
    #network = 'up';
    #isStorageFull = false;
    #lostRequests = [];
    #receipt = '';
    #results = [];

    /** The counter, followed by one machine for each recovered order. */
    #machines = [];
    #calls = [];
    #silenceAt = Infinity;

    /** A field, `message`, or `button` for the main button. */
    #focus = '';
    #isSelected = false;

    constructor(core, cards, setup) {
        this.core = core;
        this.#setup = { ...SETUP, ...setup };
        this.ledger = new Ledger(cards);
        this.reopen();
    }

    get #state() {
        return this.#machines[0].state;
    }

    perform(gesture, detail) {
        if (gesture === 'movements') return this.ledger.movements;
        this[gesture](detail);
        this.#answerCalls();

        const { tab, draft, alert, message = {} } = this.#state;
        const { kind, title = '', advice = '', warning = '', isPast, cards = [], actions = {} } = message;
        return {
            tab, alert, kind, isPast,
            title: plain(title),
            text: plain([advice, warning, message.text].join(' ')),
            results: this.#results.splice(0),
            opening: draft.opening,
            card: draft.card,
            cardField: this.#textIn('card'),
            added: this.core.addedLine(this.#state),
            cards: cards.map(({ caption }) => caption).join(' '),
            amount: draft.amount,
            texts: TEXT_FIELDS.map((field) => draft[field]).join(),
            buttons: Object.keys(actions).map(plain),
            focus: this.#focus,
            receipt: this.#receipt,
        };
    }

    // Gestures

    keys(keys) {
        for (const { text, meant, pause } of keys) {
            this.pause(pause);
            const field = this.#focus in this.#state.draft ? this.#focus : undefined;

            if (text === '\n') this.#dispatch(this.#focus === 'button' ? { type: 'submit' } : { type: 'enter', field });
            else if (text === '\t') this.#tab(field);
            else this.#insert(text, { text, at: this.#now, ...positionOf(meant) });
        }
    }

    paste(text) {
        this.#insert(text);
    }

    escape() {
        this.#dispatch({ type: 'escape' });
    }

    confirm() {
        this.#dispatch({ type: 'confirm' });
    }

    capsLock(isOn) {
        this.#dispatch({ type: 'capsLock', isOn });
    }

    functionKey(key) {
        this.#dispatch({ type: 'shortcut', key });
    }

    untick(field) {
        this.#dispatch({ type: 'input', field, value: '' });
    }

    fill([field, value]) {
        this.#dispatch({ type: 'input', field, value });
    }

    select(field) {
        this.#dispatch({ type: 'touch' });
        this.#focus = field;
        this.#isSelected = true;
    }

    /** Taps a field behind its text. */
    tap(field) {
        this.select(field);
        this.#isSelected = false;
    }

    backspace() {
        this.#dispatch({ type: 'input', field: this.#focus, value: this.#state.draft[this.#focus].slice(0, -1) });
    }

    /** Makes a payment or a refund at another till. */
    elsewhere(body) {
        const outcome = this.ledger.decide({ body: { id: this.#ports.newId(), ...body } });
        assert.equal(outcome.outcome, 'approved');
    }

    replaceCard([lost, successor]) {
        this.ledger.replace(fullName(lost), fullName(successor));
    }

    click(text) {
        if (SETUP.tabs.includes(text)) return this.#dispatch({ type: 'open', tab: text });
        if (text === this.core.buttonOf(this.#state)) return this.#dispatch({ type: 'submit' });

        for (const machine of this.#machines) {
            const label = Object.keys(machine.state.message?.actions ?? {}).find((one) => plain(one) === text);
            if (label) return this.#dispatch({ type: 'press', label }, machine);
        }
        assert.fail(`there is no button "${text}"`);
    }

    pause(ms) {
        this.#now += ms;
        if (this.#now < this.#silenceAt) return;
        this.#silenceAt = Infinity;
        this.#dispatch({ type: 'silence' });
    }

    reopen() {
        const { initialState, recover } = this.core;
        this.#calls = [];
        this.#machines = [{ state: initialState(this.#setup) }];
        this.click(this.#setup.tabs[0]);

        for (const [id, text] of this.storage) {
            const setup = { ...SETUP, tabs: [] };
            const machine = { state: initialState(setup), id };
            this.#machines.push(machine);
            this.#dispatch({ type: 'run', script: () => recover(JSON.parse(text), setup) }, machine);
        }
    }

    network(condition) {
        this.#network = condition;
    }

    deliverLostRequests() {
        for (const order of this.#lostRequests.splice(0)) this.ledger.decide(order);
    }

    fillStorage(isFull) {
        this.#isStorageFull = isFull;
    }

    changeOwner(part) {
        this.#owner = part ? { ...OWNER, [part]: 'another' } : OWNER;
    }

    // The browser

    /** Returns the text that a field shows. */
    #textIn(field) {
        return this.#state.draft[field].slice(field === 'card' ? this.core.addedText(this.#state).length : 0);
    }

    #insert(text, stroke) {
        const field = this.#focus;
        if (![...TEXT_FIELDS, 'opening'].includes(field)) return this.#dispatch({ type: 'stray', stroke });

        const whole = this.#state.draft[field];
        const value = whole.slice(0, whole.length - (this.#isSelected ? this.#textIn(field).length : 0)) + text;
        this.#isSelected = false;
        this.#dispatch({ type: 'input', field, value, stroke });
    }

    #tab(field) {
        const { focus } = this.#state;
        this.#dispatch({ type: 'tab', field });
        if (this.#state.focus !== focus || !field) return;

        const order = this.core.fieldsOf(this.#state).filter((name) => name !== 'sales' && name !== 'cash');
        this.#focus = order[order.indexOf(field) + 1] ?? 'button';
        this.#isSelected = true;
    }

    #dispatch(event, machine = this.#machines[0]) {
        const before = machine.state;
        const state = this.core.step(before, event);
        machine.state = state;
        this.#checkInvariants(before, event, state);

        if (machine === this.#machines[0] && state.focus && state.focus !== before.focus) {
            this.#focus = state.focus.on;
            this.#isSelected = !state.focus.appends;
        }
        for (const effect of state.effects) {
            if (effect.type === 'call') this.#calls.push({ machine, ticket: effect.ticket, ...effect.call });
            if (effect.type === 'finish') this.storage.delete(machine.id);
            if (effect.type === 'finish' && !effect.result.isPast) this.#results.push(headlineOf(effect.result));
            if (effect.type === 'timer') this.#silenceAt = this.#now + effect.ms;
            if (effect.type === 'print') this.#receipt = textOf(effect.slip);
        }
    }

    #checkInvariants(before, event, state) {
        const has = (type) => state.effects.some((effect) => effect.type === type);
        if (event.stroke) assert.ok(!has('call'), 'a character starts nothing');
        if (state.isRejecting && !before.isRejecting) assert.ok(has('beep'), 'an ignored scan can be heard');
        if (state.phase === 'result') assert.ok(TEXT_FIELDS.every((field) => !state.draft[field]), 'a draft is left');
        if (has('finish')) assert.ok(state.message && !state.job, 'an order is stored until its result is shown');
    }

    // The ports

    #answerCalls() {
        const slowPort = { 'slow': 'send', 'slow reads': 'account' }[this.#network];
        while (this.#calls.length && this.#calls[0].port !== slowPort) {
            const { machine, ticket, port, args } = this.#calls.shift();
            const value = this.#ports[port](args[0], machine);
            const reply = value instanceof Error ? { failure: value } : { value };
            this.#dispatch({ type: 'reply', ticket, reply }, machine);
        }
    }

    #ports = {
        account: (text) => {
            if (/^card-\d+@A$/.test(text)) return text;
            const names = [fullName(text), `${text}@A`, text.replace(/^(\w)@\1$/, '$1')];
            return names.find((name) => this.ledger.funds.has(name)) ?? new this.core.Failed(404);
        },
        newAccount: (text) => (/[ß"]/.test(text) ? new this.core.Failed(400) : fullName(text)),
        accountsNamed: (name) => [...this.ledger.funds.keys()].filter((account) => account.startsWith(`${name}@`)),
        rules: () => this.rules,
        balance: (account) => this.ledger.balance(account),
        condition: (account) => this.ledger.balance(account),
        entries: () => [],
        payments: (reference) => structuredClone([...this.ledger.outcomes.values()].filter((one) => one.reference === reference && !one.paid_before)),
        search: () => ({ rows: [], absent: [] }),
        refunds: ({ id }) => [...this.ledger.outcomes.values()].filter((one) => one.refund_of === id).reverse(),
        lookUp: ({ id, from }) => this.ledger.lookUp(id, from),
        owner: () => this.#owner,
        storedOrders: () => [...this.storage.values()].map((text) => JSON.parse(text)),
        now: () => this.#now,
        newId: () => this.core.idOf(this.#now += 1, Array(16).fill(0)),
        pause: (ms) => this.pause(ms),
        remember: () => {},
        store: (order, machine) => this.#store(order, machine),
        send: (order) => this.#send(order),
        change: () => assert.fail('the cashier never means to open an empty card'),
    };

    #store(order, machine) {
        if (this.#isStorageFull) return new this.core.Failed(507);
        this.storage.delete(machine.id);
        machine.id = order.body.id;
        this.storage.set(machine.id, JSON.stringify(order));
    }

    #send(order) {
        assert.equal(this.storage.get(order.body.id), JSON.stringify(order), 'an order is stored before it is sent');
        assert.equal(this.#owner, OWNER, 'an order is sent only by its owner');

        if (this.#network === 'wants a new id') {
            this.#network = 'up';
            const outcome = this.ledger.decide({ ...order, isGivenUp: true });
            return { verdict: 'not_paid', nextStep: 'new_id', outcome };
        }
        if (this.#network === 'loses requests') this.#lostRequests.push(order);
        if (this.#network === 'loses answers') this.ledger.decide(order);
        if (this.#network !== 'up') return { verdict: 'open', nextStep: 'repeat', outcome: {} };

        const outcome = this.ledger.decide(order);
        return { verdict: outcome.outcome === 'approved' ? 'paid' : 'not_paid', nextStep: 'final', outcome };
    }
}

const fullName = (text) => (text.includes('@') ? text : `card-${text}@A`);

function headlineOf({ kind, title, advice = '', warning }) {
    return { kind, warning, headline: plain(`${title} ${advice}`) };
}

const textOf = ({ lines }) => lines.map(([label, value]) => `${label} ${value}`).join(' ');

const plain = (text) => text.replaceAll('\u00a0', ' ');
