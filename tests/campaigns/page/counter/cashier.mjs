// A seeded cashier, who serves customers with unreliable scanners, and keeps her own books of what she means to pay.
// She hands over goods and cash only by the colour and the headline of a result, and both must match the ledger.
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

const masked = (card) => `•••• ${card.slice(-Math.min(4, Math.floor(card.length / 2)))}`;

/** Returns the cards of a shift with their funds. Three are rich, and one number is the end of another. */
export const cardsFrom = (first, rich) => ({
    [first]: rich, [`1${first}`]: rich, [first + 1]: rich, [first + 2]: 900, [first + 3]: 500,
});

/** Ends a task at whichever step it has reached. */
class WalkedAway extends Error {}

export class Cashier {
    /** Each movement that she has meant to make, as `payer payee cents`. */
    intended = [];
    gestures = 0;

    /** The goods that she has handed over, and the cash that she has put into the drawer, in cents. */
    goods = 0;
    drawer = 0;

    /** What the movements of the ledger are worth in goods and in cash. */
    #due = { goods: 0, drawer: 0 };
    /** True while an order is unknown, for which she has handed nothing over. */
    #isWaiting = false;
    /** True if the last gesture has brought a result or a question, or has pressed a button of a result. */
    #mayWalkAway = false;
    #isPatient = true;
    #network = 'up';

    #sales = [];
    #orders = 0;
    #checked = 0;

    /**
     * `frozen` has the numbers of a `stolen` card, a `lost` one and its `successor`. With `isModel`, she also meets the
     * accidents that only the model can stage, and `foreign`, which is the number of a card of site B.
     */
    constructor({ seed, site, cards, frozen, foreign, isModel }) {
        Object.assign(this, { seed, site, frozen, foreign, isModel, funds: { ...cards }, state: seed });
        // With an even seed, no scan is fast enough to be detected.
        this.speeds = seed % 2 ? [FAST, FAST, FAST, SLOW] : [SLOW];
    }

    /** Begins with the tasks in `first`, by their names, and then serves whoever comes. */
    * shift(gestures, first = []) {
        const tasks = [this.sell, this.sell, this.sell, this.sellToTwoCards, this.topUp, this.payOut, this.refund,
            this.issueCard, this.forgetTheTab, this.loadSeveralCards, this.scanTwice, this.repeatAnOrderNumber,
            this.takeAFrozenCard, this.loseARefusedCustomer, this.loseACustomerMidway, this.correctANonCashLoad,
            this.typeAShopsAccount, this.mistypeTheSecondCard, this.refundOneOfTwoCards,
            this.refundTwice, this.refundAnUnusedCard,
            ...this.isModel ? [this.changeHerMind, this.sellWithFullStorage, this.offerATopUp] : [],
            ...this.isModel ? [this.correctTheSecondCard, this.refundAtTheWrongShop] : [],
            ...this.isModel ? [this.refundAReplacedCard, this.voidAfterAnotherTill, this.topUpAReplacedCard] : []];

        for (const name of first) {
            yield* this[name]();
            yield* this.checkBooks();
        }
        while (this.gestures < gestures) {
            yield* this.serve(this.pick(tasks));
            yield* this.checkBooks();
        }
    }

    /** Does a task for a customer who may walk away during it or after it. */
    * serve(task) {
        this.#isPatient = false;
        try {
            yield* task.call(this);
            this.letHerWalkAway();
        } catch (error) {
            if (!(error instanceof WalkedAway)) throw error;
            this.#isPatient = true;
            yield* this.serveWithoutLooking();
        }
    }

    letHerWalkAway() {
        const mayLeave = this.#mayWalkAway && !this.#isPatient && !this.#isWaiting;
        this.#mayWalkAway = false;
        if (mayLeave && this.below(6) === 0) throw new WalkedAway();
    }

    /** Does scan, amount, Enter on whatever the last customer has left. Only this card may pay, and only this price. */
    * serveWithoutLooking() {
        const card = this.richCard();
        const { amount: left } = this.screen;
        const price = this.pick([/^\d\d?\.\d\d$/.test(left) ? left : '3.80', '3.80']);
        yield* this.checkBooks();
        yield* this.scan(card, { isGerman: false });
        yield* this.type(`${price}\n`);

        if (/^Which (task|cards)/.test(this.screen.title)) {
            yield* this.type('\n');
            yield* this.checkBooks();
            yield* this.do('functionKey', 'F2');
        }
        if (this.screen.kind === 'yes' && !this.screen.isPast) this.intend(card, 'sales', Math.round(100 * price));
        else yield* this.do('escape');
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

        if (this.below(5) === 0) yield* this.voidSale([card, cents]);
        else if (order) this.#sales.push({ order, card, cents });
    }

    * handleRefusal(card, cents) {
        yield* this.type('\n');
        assert.equal(this.screen.title, 'Refused');

        const part = this.funds[card];
        if (part > 0 && this.pick([true, false])) {
            yield* this.do('click', `Take the available ${euros(part)} EUR`);
            this.intend(card, 'sales', part);
            assert.ok(!this.screen.buttons.some((label) => label.includes('another card')), 'one purchase is one order');
            return;
        }

        const other = this.anyCard();
        if (this.funds[other] < cents) return;
        yield* this.do('click', part > 0 ? 'Add another card' : 'Try another card');
        yield* this.scan(other, { isGerman: false });
        yield* this.checkBooks();
        yield* this.do('click', `Charge ${euros(cents)}`);

        const shares = [[card, part], [other, cents - part]].filter(([, share]) => share > 0);
        for (const [payer, share] of shares) this.intend(payer, 'sales', share);
        if (this.pick([true, false])) yield* this.voidSale(...shares);
    }

    * voidSale(...shares) {
        yield* this.do('click', 'Void this sale');
        if (this.pick([true, false])) return yield* this.scanAndClear();

        yield* this.do('click', 'Void it');
        for (const [card, cents] of shares) this.intend('sales', card, cents);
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
        if (this.below(4) === 0) return yield* this.refundWithoutTheCard(card);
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

    * refundWithoutTheCard(card) {
        yield* this.do('select', 'amount');
        yield* this.type('0.50\n');
        const [choice] = this.screen.buttons;
        assert.ok(choice.includes(` from ${masked(card)} to `) && !choice.includes('card-'), choice);

        yield* this.do('click', choice);
        this.intend('sales', card, 50);
    }

    /** Refunds a part of an order to the card that has paid first. Whatever exceeds its share goes to the other. */
    * refundOneOfTwoCards() {
        const [first, second] = [yield* this.sellACard(300), this.richCard()];
        const order = this.newOrderNumber();
        yield* this.open(SALE);
        yield* this.type(`${first}+${second}\n5.00\t${order}\n`);
        this.intend(first, 'sales', 300);
        this.intend(second, 'sales', 200);

        const cents = this.pick([100, 300, 400]);
        yield* this.open('Refund an order');
        yield* this.type(`${order}\n${first}\n${euros(cents)}\n`);
        if (cents > 300) yield* this.agreeToRefund('Refund another card?', `${masked(first)} (scanned) gets 3.00 EUR and ${masked(second)} gets 1.00 EUR`, cents);
        this.intend('sales', first, Math.min(cents, 300));
        if (cents > 300) this.intend('sales', second, cents - 300);
        if (cents !== 300) return;

        // The first card's share is used up.
        yield* this.open('Refund an order');
        yield* this.type(`${order}\n${first}\n1.00\n`);
        yield* this.agreeToRefund('Refund another card?', `The scanned card gets nothing. ${masked(second)} gets 1.00 EUR`, 100);
        this.intend('sales', second, 100);
    }

    /** Scans the second card of an order that the first has paid alone. */
    * refundAnUnusedCard() {
        const [first, second] = [this.richCard(), yield* this.sellACard(300)];
        const order = this.newOrderNumber();
        yield* this.open(SALE);
        yield* this.type(`${first}+${second}\n5.00\t${order}\n`);
        this.intend(first, 'sales', 500);

        yield* this.open('Refund an order');
        yield* this.type(`${order}\n${second}\n1.00\n`);
        yield* this.agreeToRefund('Refund another card?', `${masked(first)} gets 1.00 EUR`, 100);
        this.intend('sales', first, 100);
    }

    /** Has forgotten the first refund of an order, with or without the card. */
    * refundTwice() {
        const [card, order] = [this.richCard(), this.newOrderNumber()];
        yield* this.open(SALE);
        yield* this.type(`${card}\n20.00\t${order}\n`);
        this.intend(card, 'sales', 2000);
        yield* this.open('Refund an order');
        yield* this.type(`${order}\n${card}\n5.00\n`);
        this.intend('sales', card, 500);

        const hasCard = this.pick([true, false]);
        yield* this.open('Refund an order');
        yield* this.type(`${order}\n${hasCard ? card : ''}\n5.00\n`);
        if (!hasCard) {
            assert.match(this.screen.buttons[0], /5\.00 EUR already refunded$/);
            yield* this.do('click', this.screen.buttons[0]);
        }
        yield* this.agreeToRefund('Refund this order again?', 'Already refunded: 5.00 EUR on ', 500);
        this.intend('sales', card, 500);
    }

    /** Reads a question about a refund, before which no money has moved. */
    * agreeToRefund(title, words, cents) {
        yield* this.checkBooks();
        assert.equal(this.screen.title, title);
        assert.ok(this.screen.text.includes(words), this.screen.text);
        yield* this.do('click', `Refund ${euros(cents)} EUR`);
    }

    /** Returns the number of a new card. */
    * sellACard(cents) {
        const card = this.newCardNumber();
        yield* this.open('New card');
        yield* this.type(`${card}\n${euros(cents)}\n`);
        this.funds[card] = 0;
        this.intend('cash', card, cents);
        return card;
    }

    * issueCard() {
        const card = this.newCardNumber();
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

    // Habits

    /** Offers another card to a customer who then pays in another way. */
    * loseARefusedCustomer() {
        const card = Object.keys(this.funds).find((one) => this.funds[one] > 0 && this.funds[one] < 5000);
        if (!card) return;

        yield* this.open(SALE);
        yield* this.type(`${card}\n70.00\n`);
        yield* this.do('click', 'Add another card');
        yield* this.serveWithoutLooking();
    }

    /** Begins a load or a refund for a customer who leaves before it is sent. */
    * loseACustomerMidway() {
        const sale = this.#sales.at(-1);
        const tab = this.pick(['Top up', 'New card', ...sale ? ['Refund an order'] : []]);
        const isRefund = tab === 'Refund an order';
        yield* this.open(tab);
        if (isRefund) yield* this.type(`${sale.order}\n`);
        // The same card again would be the same customer, so this one is none of the rich cards.
        yield* this.scan(this.frozen.stolen, { isGerman: false });
        yield* this.type(this.pick(['', '20', '20.000\n', '1000\n']));

        const gesture = this.pick([undefined, ['escape'], ['select', 'amount'], ['select', 'card']]);
        if (gesture) yield* this.do(...gesture);
        yield* this.serveWithoutLooking();
        // She tries again if a slow scan has landed in Amount.
        yield* this.serveWithoutLooking();
    }

    /** Takes the offer to top up another site's card, for a customer who then leaves. */
    * offerATopUp() {
        yield* this.open('New card');
        yield* this.type(`${this.foreign}\n25\n`);
        yield* this.do('click', `Top up card-${this.foreign}@B`);
        yield* this.serveWithoutLooking();
    }

    /** Makes a slip during a non-cash load, which costs her at most one question. */
    * correctANonCashLoad() {
        const card = this.richCard();
        const slip = this.pick(['clear', 'wrong card', 'wrong amount', 'second scan']);
        yield* this.open('Top up');
        yield* this.do('untick', 'inCash');

        if (slip !== 'clear') yield* this.type(`${slip === 'wrong card' ? this.frozen.stolen : card}\n52`);
        if (slip === 'clear' || slip === 'wrong amount') yield* this.do('escape');
        else yield* this.do('select', 'card');
        yield* this.scan(card, { isGerman: false, code: card });
        yield* this.type('25\n');

        if (slip.startsWith('wrong')) yield* this.do('functionKey', 'F4');
        this.intend('cash', card, 2500, false);
    }

    /** Sells a coffee after another task, without looking at the tabs. */
    * forgetTheTab() {
        const card = this.richCard();
        const before = this.intended.length;
        yield* this.pick([this.loadOneCard, this.loadOneCard, this.refund, this.issueCard]).call(this);
        if (this.intended.length === before) return;

        const { code } = yield* this.scan(card, { isGerman: false });
        yield* this.type('4.50\n');
        yield* this.checkBooks();

        // Nothing that a scanner or her habit sends answers the question.
        yield* this.type('\n');
        if (this.pick([true, false])) {
            yield* this.scan(card, { isGerman: false, code });
            yield* this.checkBooks();
            yield* this.do('click', 'Continue');
        }
        yield* this.do(...this.pick([['click', 'Charge 4.50 EUR'], ['functionKey', 'F2']]));
        this.intend(card, 'sales', 450);

        yield* this.type(`${card}\n1.00\n`);
        this.intend(card, 'sales', 100);
    }

    * loadOneCard() {
        const card = this.anyCard();
        const isCash = this.below(3) > 0;
        yield* this.open('Top up');
        if (!isCash) yield* this.do('untick', 'inCash');
        yield* this.type(`${card}\n6.00\n`);
        this.intend('cash', card, 600, isCash);
        if (this.below(3) > 0) return;

        yield* this.do('click', 'Void this load');
        yield* this.do('click', 'Void it');
        this.intend(card, 'cash', 600, isCash);
    }

    * loadSeveralCards() {
        const isCash = this.pick([true, false]);
        const suffix = isCash ? '' : ', not in cash';
        yield* this.open('Top up');
        if (!isCash) yield* this.do('untick', 'inCash');

        for (const way of ['first', this.pick(['button', 'question']), this.pick(['button', 'tab'])]) {
            const card = this.anyCard();
            if (way === 'button') yield* this.do('click', `Top up another${suffix}`);
            yield* this.scan(card, { isGerman: false });
            if (way === 'tab') yield* this.do('click', 'Top up');

            yield* this.type('8.00\n');
            const answers = [['click', `Load 8.00 EUR${suffix}`], ['functionKey', 'F4']];
            if (way === 'question') yield* this.do(...this.pick(answers));
            // A tab starts a new purchase, which is in cash.
            this.intend('cash', card, 800, isCash || way === 'tab');
            yield* this.checkBooks();
        }
    }

    /** Is not sure that the scanner has beeped, and scans the card again, wherever the focus is. */
    * scanTwice() {
        const card = this.richCard();
        const order = `T${this.seed % 100}-${this.#orders += 1}`;
        yield* this.open(SALE);
        const { code } = yield* this.scan(card, { isGerman: false });
        yield* this.type(`2.50\t${order}`);
        const { texts } = this.screen;

        const field = this.pick(['card', 'amount', 'order']);
        yield* this.do('select', field);
        yield* this.scan(card, { isGerman: false, code });
        yield* this.checkBooks();
        assert.equal(this.screen.texts, texts, 'a second scan keeps all fields');
        assert.doesNotMatch(this.screen.alert, /Not paid/);

        yield* this.do('click', 'Charge 2.50');
        this.intend(card, 'sales', 250);
    }

    /** Serves a regular, whose usual purchase has an order number that she has had before. */
    * repeatAnOrderNumber() {
        if (!this.#sales.length) return;
        const { order, card, cents } = this.pick(this.#sales);
        yield* this.open(SALE);
        yield* this.type(`${card}\n${euros(cents)}\t${order}\n`);
        yield* this.checkBooks();
        assert.match(this.screen.text, /paid earlier: .* on .*20\d\d/);
    }

    * takeAFrozenCard() {
        const { stolen, lost, successor } = this.frozen;
        const tab = this.pick(['Pay out', 'Top up', 'New card']);
        const card = tab === 'Top up' ? stolen : this.pick([stolen, lost]);
        yield* this.open(tab);

        // She may press the button without waiting for the balance.
        const waits = this.pick([true, false]);
        yield* this.type(tab === 'Pay out' ? card + (waits ? '\n' : '') : `${card}\n9.00\n`);
        if (tab === 'Pay out' && !waits) yield* this.do('click', 'Pay out everything');

        const isPreview = tab === 'Pay out' && waits;
        assert.deepEqual([this.screen.kind, this.screen.tab === tab], ['no', isPreview]);
        assert.ok(this.screen.buttons.every((label) => label.endsWith(' another')), 'nothing is offered for this card');
        assert.ok(this.screen.text.includes(card === lost ? 'Ask for the new card' : 'Ask a manager') && !this.screen.text.includes(successor));
    }

    /** Types the name of one of the shop's own accounts where a card belongs. */
    * typeAShopsAccount() {
        const name = this.pick(['cash', 'sales', 'float', this.site, ...this.isModel ? ['reserve', 'B'] : []]);
        const tab = this.pick([SALE, 'Top up', 'Pay out']);
        yield* this.open(tab);
        yield* this.do('escape');
        yield* this.open(tab);
        yield* this.type(`${this.pick([name, name === 'B' ? 'B@B' : this.account(name)])}\n${tab === 'Pay out' ? '' : '2.00\n'}`);
        assert.match(this.screen.text, /is a (shop’s|site’s own) account, and no card/);
    }

    /** Adds a card to a refused sale by hand, and gets its number wrong at first. */
    * mistypeTheSecondCard() {
        const [first, second] = [yield* this.sellACard(300), this.richCard()];
        yield* this.open(SALE);
        yield* this.type(`${first}\n5.00\n`);
        yield* this.do('click', 'Add another card');

        for (const typed of [this.pick(['99099', this.account('99099')]), second]) {
            const { cardField, amount, added } = this.screen;
            assert.deepEqual([cardField, amount, added], ['', '5.00', `Added ${masked(first)}. Scan the next card.`]);
            yield* this.do('tap', 'card');
            yield* this.type(`${typed}\n`);
            yield* this.do('click', 'Charge 5.00');
        }
        this.intend(first, 'sales', 300);
        this.intend(second, 'sales', 200);
    }

    // Accidents

    /** Notices a digit too many in the second card. Its customer may leave, also while a question is open. */
    * correctTheSecondCard() {
        const [first, second] = [yield* this.sellACard(300), this.richCard()];
        yield* this.open(SALE);
        yield* this.type(`${first}+${second}7\n5.00`);

        const way = this.pick(['corrects', 'leaves', 'leaves during a question']);
        if (way === 'corrects') {
            yield* this.do('tap', 'card');
            yield* this.do('backspace');
            yield* this.do('click', 'Charge 5.00');
            this.intend(first, 'sales', 300);
            return this.intend(second, 'sales', 200);
        }
        yield* this.do('select', way === 'leaves' ? 'card' : 'amount');
        if (way !== 'leaves') yield* this.type('1000\n');
        yield* this.serveWithoutLooking();
    }

    /** Is asked to undo a top-up or a pay-out of site B, whose drawer has the cash. */
    * refundAtTheWrongShop() {
        const card = this.richCard();
        const reference = this.newOrderNumber();
        const note = this.pick(['cash', undefined, 'pay-out']);
        const [from, to] = note === 'pay-out' ? [this.account(card), 'cash@B'] : ['cash@B', this.account(card)];
        yield* this.do('elsewhere', { from, to, amount: '2000', at: 'B', reference, note });
        this.intended.push(`${from} ${to} 2000`);
        this.funds[card] += note === 'pay-out' ? -2000 : 2000;

        yield* this.open('Refund an order');
        yield* this.type(`${reference}\n${card}\n20\n`);
        assert.match(this.screen.text, /Only B can refund this/);
    }

    * refundAReplacedCard() {
        const lost = yield* this.sellACard(300);
        const [order, successor] = [this.newOrderNumber(), `9${lost}9`];
        yield* this.open(SALE);
        yield* this.type(`${lost}\n3.00\t${order}\n`);
        this.intend(lost, 'sales', 300);
        yield* this.do('replaceCard', [lost, successor]);
        delete this.funds[lost];

        const shown = this.pick([lost, successor]);
        yield* this.open('Refund an order');
        yield* this.type(`${order}\n${shown}\n1.00\n`);
        this.intend('sales', lost, 100);
        assert.equal(this.screen.cards, `Card ${masked(successor)}`);
        assert.ok(!this.screen.text.includes(successor), 'a thief learns no number');

        yield* this.do('click', 'Print receipt');
        assert.ok(this.screen.receipt.includes(`Card ${masked(successor)}`));
    }

    * topUpAReplacedCard() {
        const { lost, successor } = this.frozen;
        yield* this.open('Top up');
        yield* this.type(`${lost}\n9.00\n`);
        yield* this.checkBooks();
        yield* this.do('click', 'Load 9.00 EUR onto the new card');
        this.intend('cash', lost, 900);

        assert.equal(this.screen.cards, `Card ${masked(successor)}`);
        assert.ok(!this.screen.text.includes(successor), 'a thief learns no number');
        assert.ok(!this.screen.buttons.includes('Void this load'), 'the old card cannot pay it back');
    }

    /** Voids a sale of which another till refunds a part or all, before the question or while it is open. */
    * voidAfterAnotherTill() {
        const [card, order] = [this.richCard(), this.newOrderNumber()];
        const [cents, isBefore] = [this.pick([200, 900]), this.pick([true, false])];
        yield* this.open(SALE);
        yield* this.type(`${card}\n9.00\t${order}\n`);
        this.intend(card, 'sales', 900);

        if (!isBefore) yield* this.do('click', 'Void this sale');
        yield* this.do('elsewhere', { of: order, amount: String(cents) });
        this.intend('sales', card, cents);
        this.goods -= cents;
        if (isBefore) yield* this.do('click', 'Void this sale');

        if (isBefore && cents < 900) assert.match(this.screen.text, /^Already refunded: 2\.00 EUR on .*20\d\d.* The other 7\.00 EUR/);
        if (!isBefore || cents < 900) yield* this.do('click', 'Void it');
        if (cents < 900) this.intend('sales', card, 700);
        assert.equal(this.screen.title, cents < 900 ? 'Voided 7.00 EUR' : 'Already refunded');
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
        this.#isWaiting = true;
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
        this.#isWaiting = false;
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
            assert.ok(!this.screen.results.some(({ warning }) => /keep/.test(warning)), 'a pay-out has left no rest');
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

        // The card of the unsent form keeps its fields, which she then clears.
        const isRescan = before.card === code && screen.texts === before.texts;
        if (!isRescan && screen.card === code && screen.focus === 'amount' && !screen.amount.includes(typed)) {
            assert.equal(screen.amount, '', 'no amount is left for the next customer');
            assert.ok(!screen.kind || screen.isPast, 'the last result is greyed out');
            assert.ok(!screen.buttons.some((label) => label.includes('another')), 'its offers are withdrawn');
            if (before.amount) assert.match(screen.alert, /^Not paid/);
            // The card of another customer has closed the tab.
            return yield* this.open(before.tab);
        }

        const isGarbled = typed !== code && screen.card.startsWith('card');
        assert.ok(isGarbled || ['', before.card].includes(screen.card), `${screen.card} is a part of the scan`);
        assert.ok(isGarbled || isRescan || screen.alert || screen.texts.includes(typed), 'the scan is not lost silently');

        // She may not have looked up yet.
        if (!isRescan && this.pick([true, false])) yield* this.type('3.00\n');
        yield* this.do('escape');
        yield* this.open(before.tab);
        yield* this.do('paste', card);
        yield* this.type('\n');
    }

    * scanAndClear() {
        yield* this.scan(this.anyCard());
        yield* this.do('escape');
    }

    * scan(card, { isGerman = this.below(6) === 0, code = this.pick([card, this.account(card)]) } = {}) {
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

    intend(from, to, cents, isCash = true) {
        this.intended.push(`${this.account(from)} ${this.account(to)} ${cents}`);
        if (from in this.funds) this.funds[from] -= cents;
        if (to in this.funds) this.funds[to] += cents;
        if (from === 'cash' && isCash) this.#due.drawer += cents;
        if (to === 'cash' && isCash) this.#due.drawer -= cents;
        if (to === 'sales') this.#due.goods += cents;
        if (from === 'sales') this.#due.goods -= cents;
    }

    /** Does what a result says at a glance. */
    actOn({ kind, headline }) {
        const centsIn = (pattern) => Math.round(100 * (pattern.exec(headline)?.[1].replaceAll('\u202f', '') ?? 0));
        const cents = centsIn(/([\d\u202f]+\.\d\d) EUR/);
        // She reverses only what she has done.
        if (this.#isWaiting && (/^Voided|if you have/.test(headline))) return;

        if (kind === 'yes') this.goods += cents;
        if (kind === 'partial') this.goods += centsIn(/Partly paid: (\S+) EUR/);
        if (kind === 'voided' && headline.includes('back on the card')) this.goods -= cents;
        if (kind === 'loaded' && !headline.includes('no cash')) this.drawer += cents;
        if (kind === 'cash-out') this.drawer -= cents;
    }

    reverse(from, to, cents) {
        this.intend(to, from, cents);
    }

    * checkBooks() {
        const made = yield ['movements'];
        const unchecked = (movements) => movements.slice(this.#checked).sort().join();
        assert.equal(unchecked(made), unchecked(this.intended));
        this.#checked = made.length;
        if (!this.#isWaiting) assert.deepEqual({ goods: this.goods, drawer: this.drawer }, this.#due);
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
        const [name, detail] = gesture;
        const isHers = ['keys', 'click', 'functionKey'].includes(name);
        if (name === 'network') this.#network = detail;
        if (isHers) this.letHerWalkAway();

        const before = this.screen;
        this.gestures += 1;
        this.screen = yield gesture;
        for (const result of this.screen.results) this.actOn(result);

        // The next inputs after choosing another load equal those of a genuine one, as they do after `+`.
        const isButton = name === 'click' && before?.buttons.includes(detail) && !/^(Top up|Sell) another/.test(detail);
        const isNews = this.screen.results.length > 0 || this.screen.kind === 'question';
        this.#mayWalkAway = isHers && this.#network === 'up' && (isButton || isNews);
    }

    * open(tab) {
        if (this.screen?.tab !== tab) yield* this.do('click', tab);
    }

    * type(text) {
        yield* this.do('keys', this.keys(text));
    }

    newCardNumber() {
        return String(60_000_000 + this.seed * 1000 + this.gestures);
    }

    newOrderNumber() {
        return `U${this.seed % 100}-${this.#orders += 1}`;
    }

    anyCard() {
        return this.pick(Object.keys(this.funds));
    }

    /** Returns one of the cards that no pay-out empties. */
    richCard() {
        return this.pick(Object.keys(this.funds).filter((card) => this.funds[card] >= 20_000));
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
