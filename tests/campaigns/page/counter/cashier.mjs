// A seeded cashier, who serves customers with unreliable scanners, and keeps her own books of what she means to pay.
//
// She yields gestures, such as `['click', 'Top up']`, and gets the screen back. A desk performs them: model.mjs
// without a browser, and browser.mjs in Chromium. She knows nothing about the counter's code.

import assert from 'node:assert/strict';

const SALE = 'Take a payment';

/** The pauses between two keys, in milliseconds. */
const FAST = 3;
const SLOW = 70;
const STALL = 250;

export const euros = (cents) => (cents / 100).toFixed(2);

/** Returns the cards of a shift with their funds. Three are rich, and one number is the end of another. */
export const cardsFrom = (first, rich) => ({
    [first]: rich, [`1${first}`]: rich, [first + 1]: rich, [first + 2]: 900, [first + 3]: 500,
});

export class Cashier {
    /** Each movement that she has meant to make, as `payer payee cents`. */
    intended = [];
    drawer = 0;
    gestures = 0;

    #sales = [];
    #orders = 0;
    #checked = 0;

    /** With `isModel`, she also meets the accidents that only the model can stage. */
    constructor({ seed, site, cards, isModel }) {
        Object.assign(this, { seed, site, isModel, funds: { ...cards }, state: seed });
        // With an even seed, no scan is fast enough to be detected.
        this.speeds = seed % 2 ? [FAST, FAST, FAST, SLOW] : [SLOW];
    }

    * shift(gestures) {
        const tasks = [this.sell, this.sell, this.sell, this.sellToTwoCards, this.topUp, this.payOut, this.refund,
            this.issueCard, ...this.isModel ? [this.changeHerMind, this.sellWithFullStorage] : []];

        while (this.gestures < gestures) {
            yield* this.pick(tasks).call(this);
            yield* this.checkBooks();
        }
    }

    // Tasks

    * sell() {
        const card = this.anyCard();
        const cents = this.anyAmount();
        const order = this.pick(['', `S${this.seed % 100}-${this.#orders += 1}`]);
        yield* this.open(SALE);
        yield* this.leaveACustomerBehind();
        yield* this.enterCard(card);
        yield* this.type(order ? `${euros(cents)}\t${order}` : euros(cents));

        if (cents > this.funds[card]) return yield* this.handleRefusal(card, cents);
        if (!(yield* this.send(['keys', this.keys('\n')], [card, 'sales', cents]))) return;
        assert.equal(this.screen.title, `Paid ${euros(cents)} EUR`);
        yield* this.checkReceipt(card, cents);

        if (this.below(5) === 0) yield* this.voidSale(card, cents);
        else if (order) this.#sales.push({ order, card, cents });
    }

    * handleRefusal(card, cents) {
        yield* this.type('\n');
        assert.equal(this.screen.title, 'Refused');

        const part = this.funds[card];
        const takesPart = part > 0 && this.pick([true, false]);
        if (takesPart) {
            yield* this.do('click', `Take the available ${euros(part)} EUR`);
            this.intend(card, 'sales', part);
        }

        const other = this.anyCard();
        const rest = takesPart ? cents - part : cents;
        if (this.funds[other] < rest || this.pick([true, false])) return;
        yield* this.do('click', 'Try another card');
        yield* this.scan(other, { isGerman: false });
        yield* this.checkBooks();
        yield* this.send(['click', 'Charge the card'], [other, 'sales', rest]);
    }

    * voidSale(card, cents) {
        yield* this.do('click', 'Void this sale');
        if (this.pick([true, false])) return yield* this.scanAndClear();

        yield* this.do('click', 'Void it');
        this.intend('sales', card, cents);
    }

    * sellToTwoCards() {
        const first = Object.keys(this.funds).find((card) => this.funds[card] > 0 && this.funds[card] < 5000);
        const second = this.anyCard();
        if (!first || this.funds[second] < 5000) return;

        yield* this.open(SALE);
        yield* this.enterCard(first);
        yield* this.type('+');
        yield* this.scan(second, { isGerman: false });
        yield* this.type(`${euros(this.funds[first] + 150)}\n`);
        this.intend(first, 'sales', this.funds[first]);
        this.intend(second, 'sales', 150);
    }

    * topUp() {
        const card = this.anyCard();
        const cents = this.anyAmount();
        yield* this.open('Top up');
        yield* this.leaveACustomerBehind();
        yield* this.enterCard(card);
        yield* this.type(euros(cents));
        if (yield* this.send(['keys', this.keys('\n')], ['cash', card, cents])) yield* this.checkReceipt(card, cents);
    }

    * payOut() {
        const card = this.anyCard();
        const cents = this.funds[card];
        if (cents >= 20_000) return;

        yield* this.open('Pay out');
        yield* this.scan(card, { isGerman: false });
        assert.ok(this.screen.title.endsWith(`${euros(cents)} EUR available`));
        yield* this.checkBooks();

        if (cents === 0) {
            yield* this.do('click', 'Pay out everything');
            assert.equal(this.screen.kind, 'no', 'zero is no success');
        } else if (yield* this.send(['click', 'Pay out everything'], [card, 'cash', cents])) {
            assert.equal(this.screen.title, `Hand out ${euros(cents)} EUR`);
            yield* this.checkReceipt(card, cents);
        }
    }

    * refund() {
        if (!this.#sales.length) return;
        const { order, card, cents } = this.#sales.pop();
        yield* this.open('Refund an order');
        yield* this.type(`${order}\n`);
        yield* this.scan(card, { isGerman: false });

        const part = this.pick([cents, 50]);
        if (part < cents) {
            yield* this.type(`${euros(part)}\n`);
        } else {
            yield* this.do('click', 'Refund');
            yield* this.checkBooks();
            yield* this.do('click', `Refund all ${euros(cents)} EUR`);
        }
        this.intend('sales', card, part);
        assert.ok((yield* this.checkReceipt(card, part)).includes(`Order ${order} `));
    }

    * issueCard() {
        const card = String(60_000_000 + this.seed * 1000 + this.gestures);
        yield* this.open('New card');
        yield* this.enterCard(card);

        if (this.pick([true, false])) {
            yield* this.do('click', 'Open the card');
            assert.equal(this.screen.title, 'Open without money?');
            return yield* this.scanAndClear();
        }
        yield* this.type('12.00\n');
        this.funds[card] = 0;
        this.intend('cash', card, 1200);
    }

    /** Clears a sale that is still being checked, and enters another before the first one's reads are answered. */
    * changeHerMind() {
        const card = this.anyCard();
        if (this.funds[card] < 200) return;

        yield* this.open(SALE);
        yield* this.do('network', 'slow reads');
        yield* this.type(`${this.anyCard()}\n7.00\n`);
        yield* this.scanWhileBusy();
        yield* this.do('escape');
        yield* this.type(`${card}\n2.00\n`);
        yield* this.do('network', 'up');
        this.intend(card, 'sales', 200);
    }

    * sellWithFullStorage() {
        yield* this.open(SALE);
        yield* this.do('fillStorage', true);
        yield* this.type(`${this.anyCard()}\n1.00\n`);
        yield* this.do('fillStorage', false);
        assert.equal(this.screen.title, 'Not done');
    }

    // Accidents

    /** Sometimes begins to serve a customer who walks away, and leaves the focus anywhere. */
    * leaveACustomerBehind() {
        if (this.pick([true, false])) return;

        yield* this.enterCard(this.anyCard());
        yield* this.type(this.pick(['', '4', '4.50', '4.50\t', '4.50\t\t', '4.50\t\t\t', '2000.00\n']));
        if (this.below(4) === 0) yield* this.do('select', 'card');
    }

    /** Sends an order over a network that may fail. Returns true if its result is in front of her, and it is paid. */
    * send(gesture, movement) {
        const faults = ['slow', 'loses answers', 'loses requests', ...this.isModel ? ['wants a new id'] : []];
        const network = this.pick(['up', this.pick(faults)]);
        yield* this.do('network', network);
        yield* this.do(...gesture);

        if (network.startsWith('loses')) return yield* this.resolveUnknown(movement, network === 'loses answers');
        if (network === 'slow') yield* this.scanAcrossTheAnswer();
        else yield* this.do('network', 'up');

        this.intend(...movement);
        assert.deepEqual([this.screen.focus, this.screen.card, this.screen.amount], ['card', '', '']);
        return true;
    }

    * scanWhileBusy() {
        yield* this.scan(this.anyCard());
        assert.match(this.screen.alert, /^Scan ignored/);
    }

    * scanAcrossTheAnswer() {
        const keys = this.keys(`${this.anyCard()}\n`, this.pick(this.speeds));
        const cut = 1 + this.below(keys.length);
        yield* this.do('keys', keys.slice(0, cut));
        yield* this.do('network', 'up');
        yield* this.do('keys', keys.slice(cut));
        assert.match(this.screen.alert, /^Scan ignored/);
    }

    * resolveUnknown(movement, isPaid) {
        assert.equal(this.screen.title, 'Result unknown');
        if (isPaid) this.intend(...movement);
        yield* this.do('network', 'up');
        yield* this.scanWhileBusy();
        yield* this.do('escape');
        if (this.isModel && this.below(4) === 0) yield* this.checkUnderAnotherOwner();

        const choice = this.pick(['Check again', 'Cancel the order', 'close the tab']);
        if (choice === 'close the tab') {
            yield* this.recover(movement, isPaid);
        } else {
            yield* this.do('click', choice);
            if (choice === 'Check again' && !isPaid) this.intend(...movement);
            if (choice === 'Cancel the order' && isPaid) this.reverse(...movement);
        }

        yield* this.do('deliverLostRequests');
        return choice === 'Check again';
    }

    * checkUnderAnotherOwner() {
        yield* this.do('changeOwner', this.pick(['ledger', 'site', 'client']));
        yield* this.do('click', 'Check again');
        yield* this.do('changeOwner');
    }

    * recover(movement, isPaid) {
        yield* this.do('reopen');
        yield* this.checkBooks();

        // She has forgotten the order, and enters one for its card again.
        yield* this.type(`${movement.find((account) => account in this.funds)}\n1.00\n`);
        assert.equal(this.screen.title, 'This card has an unresolved order');
        yield* this.do('escape');

        if (isPaid) {
            const choice = this.pick(['Keep it', 'Void it']);
            yield* this.do('click', choice);
            if (choice === 'Void it') this.reverse(...movement);
        } else if (this.pick([true, false])) {
            yield* this.do('click', 'Send again');
            this.intend(...movement);
        } else {
            yield* this.do('click', 'Check again');
            if (this.isModel) {
                yield* this.do('pause', 6 * 60_000);
                yield* this.do('click', 'Send again');
            }
            yield* this.do('click', 'Cancel the order');
        }
        yield* this.do('select', 'card');
    }

    // Scanning

    /** Scans a card wherever the focus is. If the counter has not taken it, she starts over. */
    * enterCard(card) {
        const before = this.screen;
        const { code, typed } = yield* this.scan(card);
        const { screen } = this;
        yield* this.checkBooks();

        if (screen.card === code && screen.focus === 'amount' && !screen.amount.includes(typed)) {
            assert.equal(screen.amount, '', 'no amount is left for the next customer');
            assert.ok(!screen.kind || screen.isPast, 'the last result is greyed out');
            assert.ok(!screen.buttons.includes('Try another card'), 'its offers are withdrawn');
            if (before.amount) assert.match(screen.alert, /^Not paid/);
            return;
        }

        const isGarbled = typed !== code && screen.card.startsWith('card');
        assert.ok(isGarbled || ['', before.card].includes(screen.card), `${screen.card} is a part of the scan`);
        assert.ok(isGarbled || screen.alert || screen.texts.includes(typed), 'the scan is not lost silently');

        // She may not have looked up yet.
        if (this.pick([true, false])) yield* this.type('3.00\n');
        yield* this.do('escape');
        yield* this.do('paste', card);
        yield* this.type('\n');
    }

    * scanAndClear() {
        yield* this.scan(this.anyCard());
        yield* this.do('escape');
    }

    * scan(card, { isGerman = this.below(6) === 0 } = {}) {
        const code = this.pick([card, this.account(card)]);
        const suffix = this.pick(['\n', '\n', '\n\n', '\t', '']);
        const keys = this.keys(code + suffix, this.pick(this.speeds), isGerman);
        if (this.below(4) === 0) keys[1 + this.below(code.length - 1)].pause = STALL;
        keys[0].pause = this.isModel ? this.pick([STALL, 2000]) : STALL;

        yield* this.do('keys', keys);
        if (!suffix) yield* this.do('keys', this.keys('\n', STALL));
        return { code, typed: keys.slice(0, code.length).map(({ text }) => text).join('') };
    }

    keys(text, pause = SLOW, isGerman = false) {
        const onGerman = { '-': 'ß', '@': '"' };
        return [...text].map((meant) => ({ meant, pause, text: (isGerman && onGerman[meant]) || meant }));
    }

    // Her books

    account(name) {
        return `${/^\d/.test(name) ? 'card-' : ''}${name}@${this.site}`;
    }

    intend(from, to, cents) {
        this.intended.push(`${this.account(from)} ${this.account(to)} ${cents}`);
        if (from in this.funds) this.funds[from] -= cents;
        if (to in this.funds) this.funds[to] += cents;
        if (from === 'cash') this.drawer += cents;
        if (to === 'cash') this.drawer -= cents;
    }

    reverse(from, to, cents) {
        this.intend(to, from, cents);
    }

    * checkBooks() {
        const made = yield ['movements'];
        const unchecked = (movements) => movements.slice(this.#checked).sort().join();
        assert.equal(unchecked(made), unchecked(this.intended));
        this.#checked = made.length;
    }

    * checkReceipt(card, cents) {
        yield* this.do('click', 'Print receipt');
        const receipt = this.screen.receipt.replace(/ Id \w+$/, '').replace(/\u202f|about /g, '').replace(/\s/g, ' ');
        const end = card.slice(-Math.floor(card.length / 2));

        assert.ok(receipt.includes(`Card •••• ${end} Balance ${euros(this.funds[card])} EUR`), receipt);
        assert.equal(/(?:Paid|Paid out|Refunded) ([\d.]+) EUR/.exec(receipt)[1], euros(cents));
        return receipt;
    }

    // Gestures and choices

    * do(...gesture) {
        this.gestures += 1;
        this.screen = yield gesture;
    }

    * open(tab) {
        if (this.screen?.tab !== tab) yield* this.do('click', tab);
    }

    * type(text) {
        yield* this.do('keys', this.keys(text));
    }

    anyCard() {
        return this.pick(Object.keys(this.funds));
    }

    anyAmount() {
        return 100 + this.below(1900);
    }

    pick(choices) {
        return choices[this.below(choices.length)];
    }

    /** Returns a number from the generator Mulberry32. */
    below(limit) {
        this.state = (this.state + 0x6d2b79f5) | 0;
        let bits = Math.imul(this.state ^ (this.state >>> 15), this.state | 1);
        bits ^= bits + Math.imul(bits ^ (bits >>> 7), bits | 61);
        return ((bits ^ (bits >>> 14)) >>> 0) % limit;
    }
}

/** Returns the key of a US keyboard that has a character. */
export function positionOf(meant) {
    const code = { '-': 'Minus', '@': 'Digit2', '.': 'Period', '+': 'Equal' }[meant]
        ?? (meant <= '9' ? `Digit${meant}` : `Key${meant.toUpperCase()}`);
    return { code, isShifted: /[@+A-Z]/.test(meant) };
}

/** Adds the seed, the last gestures and the screen to a failure. */
export function explained(error, { seed, screen }, trace) {
    const keysText = (keys) => JSON.stringify(keys.map((key) => (key.pause >= STALL ? '…' : '') + key.text).join(''));
    const lines = trace.filter(([name]) => name !== 'movements').slice(-12).map(([name, detail = '']) => {
        return name === 'keys' ? `keys ${keysText(detail)}, ${detail.at(-1)?.pause} ms` : `${name} ${detail}`;
    });
    return new Error(`SEED=${seed} failed after:\n  ${lines.join('\n  ')}\n${JSON.stringify(screen)}\n${error.stack}`);
}
