// Single situations at the counter that the seeded cashier does not meet, without a browser or a node.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { receiptOf } from '../../../src/http/console/counter/receipt.js';
import { approvedResult } from '../../../src/http/console/counter/results.js';
import { takingsOf } from '../../../src/http/console/counter/takings.js';
import { businessDay, businessDayOf } from '../../../src/http/console/days.js';
import { isAmount, smallest, ungrouped } from '../../../src/http/console/format.js';
import { SOURCE } from './checkout.mjs';
import { Desk, FOREIGN, loadCore } from './counter/model.mjs';

const core = await loadCore(SOURCE);
const [ANN, BEN] = ['160047150931', '600471509302'];

/** Returns a desk with two cards of 50.00, and its gestures. Each returns the screen. */
function counter(setup) {
    const desk = new Desk(core, { [ANN]: 5000, [BEN]: 5000 }, setup);
    const keys = (pause, meant, typed = meant) => {
        desk.perform('pause', 2000);
        return desk.perform('keys', [...meant].map((one, index) => ({ meant: one, text: typed[index], pause })));
    };
    return {
        desk,
        movements: desk.ledger.movements,
        type: (...text) => keys(200, ...text),
        scan: (...text) => keys(3, ...text),
        click: (label) => desk.perform('click', label),
    };
}

test('on a Czech layout, a scanned 1 is a digit, and a typed + adds a card', () => {
    const { type, scan, movements } = counter();
    const czech = (number) => [`${number}\n`, `${[...number].map((digit) => 'é+ěščřžýáí'[digit]).join('')}\n`];

    scan(...czech(BEN));
    type('1', '+');
    assert.equal(scan(...czech(ANN)).card, `${BEN}, ${ANN}`);
    type('60\n');
    assert.deepEqual(movements, [`card-${BEN}@A sales@A 5000`, `card-${ANN}@A sales@A 1000`]);

    scan(...czech(BEN));
    assert.equal(scan(...czech(ANN)).card, ANN, 'a number that begins with 1 is another customer');
});

test('a card may be typed in groups and an amount without its 0, but an amount has no blanks', () => {
    const { type, movements } = counter();
    type('6004 7150 9302\n.50\n');
    assert.deepEqual(movements, [`card-${BEN}@A sales@A 50`]);

    assert.equal(ungrouped(`12 34, card-56 78@A ${ANN} ${BEN}`), `1234, card-5678@A ${ANN} ${BEN}`);
    assert.equal(smallest(',5', ''), '50');
    for (const text of ['12 50', '. 50', '.', ',', '', '.505']) assert.ok(!isAmount(text, ''), text);
});

test('a number that only ends like the card of the form is another customer', () => {
    const { desk, type } = counter();
    type('9302\n4.50');
    desk.perform('select', 'card');
    type('6004 7150 ');

    const { card, amount } = type('9302\n');
    assert.deepEqual([card, amount], ['6004 7150 9302', '']);
});

test('a scan leaves the opening cash as it was, and starts a sale', () => {
    const { desk, type, scan, click } = counter();
    click('Close the day');
    desk.perform('select', 'opening');
    type('100');

    const { tab, card, opening } = scan(`${BEN}\n`);
    assert.deepEqual({ tab, card, opening }, { tab: 'Take a payment', card: BEN, opening: '100' });
});

test('after a pay-out, an amount asks for its task, and the answer can lead to another pay-out', () => {
    const { desk, type, scan, click, movements } = counter();
    click('Pay out');
    scan(`${ANN}\n`);
    click('Pay out everything');

    scan(`${BEN}\n`);
    assert.deepEqual(type('4.50\n').buttons, ['Charge 4.50 EUR', 'Pay out the card', 'Cancel']);
    assert.equal(desk.perform('functionKey', 'F4').title, '50.00 EUR available');
    assert.deepEqual(movements, [`card-${ANN}@A cash@A 5000`]);
});

test('"Sell another" skips the question', () => {
    const { type, click, movements } = counter();
    click('New card');
    type('8001\n25\n');
    click('Sell another');
    type('8002\n25\n');
    assert.deepEqual(movements, ['cash@A card-8001@A 2500', 'cash@A card-8002@A 2500']);
});

test('a refused load closes its tab, and its button and its key stay non-cash', () => {
    const { desk, type, click, movements } = counter();
    desk.ledger.funds.set('cash@A', 1000);
    click('New card');
    desk.perform('untick', 'inCash');
    assert.deepEqual(type('8001\n25\n').buttons, ['Sell another, not in cash']);

    const choices = ['Charge 4.00 EUR', 'Load 4.00 EUR onto a new card, not in cash', 'Cancel'];
    assert.deepEqual(type('8002\n4\n').buttons, choices);
    assert.deepEqual(movements, []);
    assert.match(desk.perform('functionKey', 'F4').text, /^Take no cash/);

    click('Sell another, not in cash');
    assert.match(type('8003\n5\n').text, /^Take no cash/);
});

test('a load whose question is dropped closes its tab', () => {
    for (const drop of [['escape'], ['keys', []]]) {
        const { desk, type, click, movements } = counter();
        click('Top up');
        assert.equal(type(`${ANN}\n1000\n`).kind, 'question');
        desk.perform(...drop);

        assert.equal(type(`${ANN}\n3.80\n`).title, 'Which task?');
        assert.deepEqual(movements, []);
    }
});

test('after an abandoned load or refund, the next amount asks for its task', () => {
    for (const [tab, keys, gesture] of [
        ['New card', `${FOREIGN}\n25\n`, ['click', `Top up card-${FOREIGN}@B`]],
        ['New card', '8001\n'],
        ['Top up', `${ANN}\n20`],
        ['Top up', `${ANN}\n20`, ['escape']],
        ['Top up', `${ANN}\n20.000\n`],
        ['Top up', `${ANN}\n4.50${BEN}\n`],
        ['Top up', `${ANN}\n1000\n`, ['select', 'amount']],
        ['Refund an order', `N-1\n${ANN}\n5`],
    ]) {
        const { desk, type, scan, click, movements } = counter();
        click(tab);
        type(keys);
        if (gesture) desk.perform(...gesture);

        scan(`${BEN}\n`);
        assert.equal(type('3.80\n').title, 'Which task?', `${tab} ${keys}`);
        desk.perform('functionKey', 'F2');
        assert.deepEqual(movements, [`card-${BEN}@A sales@A 380`]);
    }
});

test('a corrected amount, a corrected number and a second preview keep their task', () => {
    const { desk, type, scan, click } = counter();
    click('Top up');
    type('99');
    desk.perform('fill', ['card', ANN]);
    type('\n1000\n');
    desk.perform('select', 'amount');
    assert.equal(type('10\n').title, 'Loaded 10.00 EUR');

    click('Pay out');
    scan(`${ANN}\n`);
    assert.equal(scan(`${BEN}\n`).tab, 'Pay out');
    assert.equal(desk.perform('escape').tab, 'Pay out');
});

test('another tab starts in cash', () => {
    const { desk, type, click } = counter();
    click('Top up');
    desk.perform('untick', 'inCash');
    click('New card');
    assert.match(type('8001\n25\n').text, /^Take 25\.00 EUR in cash/);
});

test('a till without sales asks only after a non-cash load, and offers no charge', () => {
    const { desk, type, click } = counter({ tabs: ['New card', 'Top up'] });
    desk.perform('untick', 'inCash');
    assert.ok(type('8001\n25\n').buttons.includes('Sell another, not in cash'));
    click('Sell another, not in cash');
    assert.match(type('8002\n25\n').text, /^Take no cash/);

    const load = 'Load 25.00 EUR onto a new card';
    assert.deepEqual(type('8003\n25\n').buttons, [`${load}, in cash`, `${load}, not in cash`, 'Cancel']);
    assert.match(desk.perform('functionKey', 'F4').text, /^Take no cash/);

    type('8004\n25\n');
    assert.match(desk.perform('functionKey', 'F2').text, /^Take 25\.00 EUR in cash/);
    assert.match(type('8005\n25\n').text, /^Take 25\.00 EUR in cash/);
});

test('outside the counter, a load keeps its tab, and a corrected card keeps "Paid in cash"', () => {
    const { desk, type, scan } = counter({ tabs: ['Top up'], presets: { cash: 'cash@A' } });
    assert.equal(type(`${ANN}\n5\n`).tab, 'Top up');

    desk.perform('fill', ['inCash', 'on']);
    scan(`${ANN}\n`);
    scan(`${BEN}\n`);
    assert.match(type('5\n').text, /^Take 5\.00 EUR in cash/);
});

test('after "Add another card", a typed amount asks which cards pay, and only a button or its key answers', () => {
    const paid = (card, cents) => `card-${card}@A sales@A ${cents}`;

    for (const [amount, answer, expected, order] of [
        ['3.80', 'Only •••• 9302', [paid(BEN, 380)], ''],
        ['70.00', '•••• 0931 and •••• 9302', [paid(ANN, 5000), paid(BEN, 2000)], 'N-1'],
        ['3.80', 'Cancel', [], undefined],
    ]) {
        const { desk, type, scan, click, movements } = counter();
        type(`${ANN}\n70\tN-1\n`);
        click('Add another card');
        scan(`${BEN}\n`);
        assert.match(type(`${amount}\n`).title, /^Which cards pay/);

        type('\n');
        desk.perform('confirm');
        scan(`${BEN}\n\n`);
        assert.match(desk.perform('confirm').title, /^Which cards pay/);
        assert.deepEqual(movements, []);

        click(answer);
        assert.deepEqual(movements, expected);
        assert.equal([...desk.ledger.outcomes.values()].at(-1).reference, order);
    }
});

test('after "Try another card", the next customer does not get the order number', () => {
    const { desk, type, click } = counter();
    type('7001\n9\tN-1\n');
    click('Try another card');

    assert.equal(type(`${BEN}\n3.80\n`).kind, 'yes');
    assert.equal([...desk.ledger.outcomes.values()].at(-1).reference, '');
});

test('Caps Lock during the scan or the sale opens no card with a letter', () => {
    for (const [code, duringScan, duringAmount, isSold] of [
        ['gc3h8', true, true, false],
        ['gc3h8', true, false, false],
        ['GC3H8', false, true, false],
        ['GC3H8', false, false, true],
        ['80010', true, true, true],
    ]) {
        for (const choosesFirst of [true, false]) {
            const { desk, type, scan, click, movements } = counter();
            click('New card');
            type('8001\n5\n');

            if (choosesFirst) click('Sell another');
            desk.perform('capsLock', duringScan);
            scan(`${code}\n`);
            desk.perform('capsLock', duringAmount);
            if (!choosesFirst) click('New card');
            assert.equal(type('25\n').title, isSold ? 'Card sold for 25.00 EUR' : 'Turn off Caps Lock and scan again');

            desk.perform('capsLock', false);
            click('Sell another');
            type('GC4\n25\n');
            assert.equal(movements.length, isSold ? 3 : 2);
        }
    }
});

test('the void of a partly paid sale names the rest, which may have been cash', () => {
    const { type, click } = counter();
    type(`${ANN}\n70\n`);
    click('Take the available 50.00 EUR');
    click('Void this sale');

    const { title, text } = click('Void it');
    assert.equal(title, 'Voided 50.00 EUR');
    assert.match(text, /^It is back on the card\. Return the other 20\.00 EUR/);
    assert.doesNotMatch(text, /no cash/);
});

test('the void of a recovered sale counts its refunds, and takes none of them for cash', () => {
    const { desk, type, click } = counter();
    desk.perform('network', 'loses answers');
    type(`${ANN}\n9\tN-1\n`);
    desk.perform('network', 'up');
    desk.perform('elsewhere', { of: 'N-1', amount: '200' });
    desk.perform('reopen');

    const [{ headline }] = click('Void it').results;
    assert.equal(headline, 'Voided 7.00 EUR It is back on the card. Hand out no cash.');
});

test('a refund leaves nothing to pay of a sale whose answer was lost', () => {
    for (const button of ['Keep it', 'Check again']) {
        const { desk, type, click } = counter();
        desk.perform('network', 'loses answers');
        type(`${ANN}\n9\tN-1\n`);
        desk.perform('network', 'up');
        desk.perform('elsewhere', { of: 'N-1', amount: '200' });
        if (button === 'Keep it') desk.perform('reopen');

        const [{ kind, headline, warning }] = click(button).results;
        assert.deepEqual([kind, headline.trim()], ['yes', 'Paid 7.00 EUR'], button);
        assert.match(warning, /^Another 2\.00\sEUR was paid, and has been refunded\.$/, button);
    }
});

test('a shop’s account is not sold as a card, but can be opened without cash', () => {
    const { desk, type, click } = counter({ shopAccounts: ['lend@A'] });
    click('New card');
    assert.match(type('lend@A\n25\n').text, /is a shop’s account/);

    click('New card');
    desk.perform('untick', 'inCash');
    type('lend@A\n25\n');
    assert.deepEqual(desk.ledger.movements, ['cash@A lend@A 2500']);
});

test('a balance can be printed until the next customer, unless its card is frozen', () => {
    const { type, scan, click } = counter();
    click('Check a balance');
    assert.deepEqual(scan(`${ANN}\n`).buttons, ['Print the balance', 'Show the statement']);
    assert.match(click('Print the balance').receipt, /Card •••• 0931 Balance 50\.00\sEUR$/);

    assert.deepEqual(type('7').buttons, []);
    assert.deepEqual(type('001\n').buttons, []);
});

test('a new card takes no date under a rule with packs', () => {
    const { desk, type, click, movements } = counter();
    desk.rules = [{ accounts: 'card-*', rest_to: 'cash@A', after: '1y', zone: 'UTC', packs: true }];
    click('New card');
    desk.perform('fill', ['day', '2099-03-31']);

    assert.match(type('8001\n25\n').text, /is a pack with its own date\. Leave the date empty/);
    assert.deepEqual(movements, []);
});

test('a balance and its slip list the packs, and call no expired one valid', () => {
    const { desk, scan, click } = counter();
    const pack = (year, more) => ({ expires_ms: Date.UTC(year, 5, 2), valid_through: `${year}-06-01`, left_text: '1000', ...more });
    const forever = { expires_ms: null, valid_through: null, left_text: '2000' };
    desk.ledger.packs.set(`card-${ANN}@A`, [pack(2029, { expired: true }), pack(2030), pack(2031), forever]);
    click('Check a balance');

    for (const text of [scan(`${ANN}\n`).text, click('Print the balance').receipt]) {
        assert.match(text, /Expired after .*2029:? 10\.00\sEUR\.? Valid through .*2030:? 10\.00.*2031.*Never expires:? 20\.00/);
    }
});

test('a second scan of the refused card does not add it to its own order', () => {
    const { type, scan, click } = counter();
    type(`${ANN}\n70\n`);
    click('Add another card');
    scan(`${ANN}\n`);

    const { card, amount } = scan(`${BEN}\n`);
    assert.deepEqual([card, amount], [`${ANN}, ${BEN}`, '70.00']);
});

test('a load that is no longer wholly on its card is voided in part, and the rest is named', () => {
    const { desk, type, click, movements } = counter();
    click('Top up');
    type(`${ANN}\n200\n`);
    desk.ledger.funds.set(`card-${ANN}@A`, 19_500);

    click('Void this load');
    assert.equal(click('Void it').title, 'Not voided');
    const { title, text } = click('Void 195.00 EUR');
    assert.equal(title, 'Hand back 195.00 EUR');
    assert.match(text, /5\.00 EUR stays booked/);
    assert.equal(movements.at(-1), `card-${ANN}@A cash@A 19500`);
});

test('the refund of a load says whether to hand back cash, or that this is unknown', () => {
    const refund = { id: '', from: 'card-1@A', to: 'cash@A', amount_text: '3000' };

    for (const [original, kind, advice] of [
        [{ isLoad: true, isCash: true }, 'cash-out', /^In cash/],
        [{ isLoad: true, isCash: false }, 'voided', /^Hand back no cash/],
        [{ isLoad: true }, 'voided', /unknown/],
        [{}, 'voided', /unknown/],
    ]) {
        const result = approvedResult({ kind: 'refund', body: { id: '' }, original }, refund, { prefixes: ['card-'] });
        assert.equal(result.kind, kind);
        assert.match(result.advice, advice);
    }
});

test('the balance on a receipt is right, approximate or absent', () => {
    const body = { id: '0'.repeat(26), from: 'cash@A', to: 'card-1@A' };
    const balance = (row, more) => {
        const approval = { ...body, amount_text: '1', accounts: [{ account: body.to, available_text: '0', ...row }], ...more };
        return Object.fromEntries(receiptOf({ kind: 'load', body }, approval, ['card-']).lines).Balance;
    };

    assert.deepEqual([balance(), balance({ incomplete: true })], ['0.00\u00a0EUR', 'about 0.00\u00a0EUR']);
    for (const row of [{ state: 'frozen' }, { expired: true }, { account: 'cash@A' }]) assert.equal(balance(row), undefined);
    assert.equal(balance({}, { paid_before: `${'0'.repeat(25)}1` }), undefined);
});

test('of accounts that sites share, the closing report counts only its own site', () => {
    const payments = [
        { from: 'cash@A', to: 'card-1@A', note: 'cash', amount_text: '1' },
        { from: 'cash@A', to: 'card-1@A', note: 'cash: at site B: a gift', amount_text: '20' },
        { from: 'card-1@A', to: 'sales@A', amount_text: '300' },
        { from: 'card-1@A', to: 'sales@A', at: 'B', amount_text: '4000' },
    ];
    const figures = (site, some) => {
        const { drawer, net, isShared } = takingsOf(some, new Map(), { site, sales: 'sales@A', cash: 'cash@A', prefixes: ['card-'] });
        return [drawer, net('sale'), isShared('cash'), isShared('sales')];
    };

    assert.deepEqual(figures('A', payments), [1n, 300n, true, true]);
    assert.deepEqual(figures('B', payments), [20n, 4000n, true, true]);
    assert.deepEqual(figures('A', [payments[0], payments[2]]), [1n, 300n, false, false]);
});

test('a business day runs past midnight, also in the night in which the clocks change', () => {
    process.env.TZ = 'Europe/Berlin';

    assert.equal(businessDayOf(Date.parse('2030-03-31T02:59Z'), '05:00'), '2030-03-30');
    assert.equal(businessDayOf(Date.parse('2030-03-31T03:00Z'), '05:00'), '2030-03-31');
    assert.deepEqual(businessDay('2030-03-30', '05:00'), ['2030-03-30T04:00Z', '2030-03-31T03:00Z'].map(Date.parse));
});

test('a refund that is too large is refused before any question', () => {
    const { type, click, movements } = counter();
    type(`${ANN}+${BEN}\n70\tN-1\n`);
    click('Refund an order');

    const { kind, text } = type(`N-1\n${ANN}\n70.01\n`);
    assert.deepEqual([kind, text.trim(), movements.length], ['no', 'At most 70.00 EUR of this order can be refunded.', 2]);
});

test('a refund names no shares if it is unknown which card has got an earlier one', () => {
    const { desk, type, click } = counter();
    type(`${ANN}+${BEN}\n70\tN-1\n`);
    [...desk.ledger.outcomes.values()].at(-1).refunded_text = '1000';
    click('Refund an order');

    assert.match(type(`N-1\n${ANN}\n45\n`).text, /unknown which card has got the earlier refunds, so •••• 9302 and •••• 0931 may each get/);
});

test('an order number in another letter case counts only if it is the only match, and after a question', () => {
    const refund = (orders, typed) => {
        const { type, click } = counter();
        for (const [card, order] of orders) type(`${card}\n9\t${order}\n`);
        click('Refund an order');
        return type(`${typed}\n${ANN}\n1\n`);
    };

    const { title, text } = refund([[ANN, 'WEB-7']], 'web-7');
    assert.deepEqual([title, text.trim()], ['Refund order WEB-7?', 'No order has the number web-7, but one has WEB-7.']);
    assert.equal(refund([[ANN, 'WEB-7'], [ANN, 'web-7']], 'web-7').title, 'Refunded 1.00 EUR');
    assert.match(refund([[ANN, 'WEB-7'], [ANN, 'Web-7']], 'web-7').text, /No payment with this order number/);
    assert.match(refund([[ANN, 'WEB-7'], [BEN, 'web-7']], 'web-7').text, /No payment with this order number/);
});

test('an order that is too old to be sent again says that cancelling resolves it', () => {
    const { desk, type, click } = counter();
    desk.perform('network', 'loses requests');
    assert.doesNotMatch(type(`${ANN}\n9\n`).text, /resolves/);
    desk.perform('pause', 6 * 60_000);
    desk.perform('network', 'up');

    assert.match(click('Check again').text, /^Hand nothing over\. “Cancel the order” resolves it\./);
    assert.equal(click('Cancel the order').title, 'Cancelled');
});

test('a replaced card is called replaced, and its top-up is taken back only with the new card', () => {
    const { desk, type, scan, click, movements } = counter();
    desk.perform('replaceCard', [ANN, '555000111222']);
    for (const tab of ['Check a balance', 'Pay out']) {
        click(tab);
        assert.equal(scan(`${ANN}\n`).title, 'This card was replaced');
    }

    click('Top up');
    type(`${ANN}\n9\n`);
    assert.doesNotMatch(click('Load 9.00 EUR onto the new card').text, /555000111222/);
    assert.match(click('Print receipt').receipt, /Card •••• 1222 Balance 59\.00/);

    const { id } = [...desk.ledger.outcomes.values()].at(-1);
    click('Void with the new card');
    scan(`${ANN}\n`);
    assert.equal(type('9\n').title, 'Refused');

    click('Refund an order');
    assert.equal(type(`${id}\n555000111222\n9\n`).title, 'Hand back 9.00 EUR');
    assert.deepEqual(movements, [`cash@A card-${ANN}@A 900`, 'card-555000111222@A cash@A 900']);
});
