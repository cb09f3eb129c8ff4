// A shop's whole day at the counter, in a browser and against real nodes.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { after, test } from 'node:test';

import { close, demo, directory, get, newId, open, paxbank, post, says, shoot } from './bank.mjs';
import { invitedShops, readyNode, signIn } from './chain.mjs';
import {
    attention, audit, chooseMore, fill, look, PHONE, press, storedOrders, TABLET, timezoneId, until, visit,
} from './clerk.mjs';
import { runShift } from './counter/browser.mjs';
import { cardsFrom, Cashier, euros } from './counter/cashier.mjs';

after(close);

const TRANSFERS = '**/v1/transfers?*';

/** The length of each shift in the browser. */
const GESTURES = Number(process.env.GESTURES ?? 35);

async function submit(page, tab, values) {
    await press(page, tab);
    await fill(page.locator('.panel'), values);
    await page.locator('.panel button.main').first().click();
}

const shows = (page, text) => says(page.locator('.said:not(.past)'), text);

/** Presses a button, and returns the lines that it prints. */
async function printed(page, button) {
    await press(page, button);
    await page.locator('.receipt').waitFor({ state: 'attached' });
    const lines = await page.locator('.receipt > *').allTextContents();
    return lines.map((line) => line.replace(/\u202f|\u00a0EUR/g, '').trim());
}

/** Types a number with the times of a fast scanner, however slow the machine is. */
async function scan(page, number) {
    const keyboard = await page.context().newCDPSession(page);
    const start = Date.now() / 1000;
    await Promise.all([...number].map((text, index) => {
        return keyboard.send('Input.dispatchKeyEvent', { type: 'keyDown', key: text, text, timestamp: start + index / 500 });
    }));
    await page.keyboard.press('Enter');
}

async function tap(page, ...names) {
    for (const name of names) await page.getByRole('button', { name, exact: true }).tap();
}

function assertHas(lines, ...wanted) {
    assert.deepEqual(wanted.filter((line) => !lines.includes(line)), [], lines.join('\n'));
}

async function rememberedTill(test, { at, token }, options) {
    const page = await open(test, `${at}/#/counter`, { timezoneId, ...options });
    await fill(page, { 'Your token': token });
    await page.getByLabel('Remember this device').check();
    await press(page, 'Sign in');
    await page.getByRole('heading', { name: 'Counter' }).waitFor();
    return page;
}

async function newTab(page) {
    const tab = await page.context().newPage();
    await tab.goto(page.url());
    return tab;
}

test('the day of an invited shop', async (test) => {
    const { hq, north, admin } = await invitedShops(test);
    const { request } = await open(test, north.at);
    const asTill = async (path, data) => {
        const headers = { Authorization: `Bearer ${north.token}` };
        return (await request.fetch(north.at + path, { method: data ? 'POST' : 'GET', data, headers })).json();
    };
    const movements = async () => {
        const { payments } = await asTill('/v1/payments?accounts=sales,cash&unsettled=true&count=1000');
        return payments.reverse().map(({ from, to, amount }) => `${from} ${to} ${amount}`);
    };

    await test.test('only a till is remembered, for 30 days, and signing out reaches all tabs', async (test) => {
        await (await newTab(await rememberedTill(test, hq))).getByLabel('Your token').waitFor();
        await (await newTab(await signIn(test, north))).getByLabel('Your token').waitFor();

        const page = await rememberedTill(test, north);
        const tab = await newTab(page);
        await press(tab, 'Menu');
        await press(tab, 'Sign out');
        await page.getByLabel('Your token').waitFor();

        const old = await rememberedTill(test, north);
        await old.clock.setFixedTime(Date.now() + 31 * 86_400_000);
        await old.reload();
        await old.getByLabel('Your token').waitFor();
        assert.deepEqual(await old.evaluate(() => Object.keys(localStorage)), []);
    });

    await test.test('an unknown order has one tab, and is never sent for another client or ledger', async (test) => {
        const page = await rememberedTill(test, north);
        await page.route(TRANSFERS, (route) => route.abort());
        await submit(page, 'Take a payment', { Card: 'card-1001@north', Amount: '3' });
        await shows(page, 'Result unknown');

        const tab = await newTab(page);
        const sent = [];
        tab.on('request', (one) => one.url().includes('/v1/transfers?') && sent.push(one.url()));
        await press(tab, 'Close the day');
        await says(tab.locator('.slip'), 'Unknown order 3.00');
        assert.equal(await tab.locator('#unresolved .said').count(), 0);
        await page.close();
        await shows(tab, /earlier order.*Send again/);
        await audit(tab);

        assert.match((await asTill('/page/site.json')).ledger, /^[0-9a-f]{64}$/);
        let disguise = { ledger: 'another' };
        for (const path of ['/page/site.json', '/v1/rights']) {
            const real = await asTill(path);
            await tab.route(`**${path}`, (route) => {
                return disguise ? route.fulfill({ json: { ...real, ...disguise } }) : route.continue();
            });
        }
        await press(tab, 'Send again');
        await shows(tab, 'another ledger, site or user');

        disguise = { client: 'another' };
        await tab.reload();
        await shows(tab, 'another ledger, site or user');
        assert.deepEqual(sent, []);

        disguise = undefined;
        await press(tab, 'Menu');
        await press(tab, 'Sign out');
        await fill(tab, { 'Your token': north.token });
        await press(tab, 'Sign in');
        await press(tab, 'Cancel the order');
        await shows(tab, /^Cancelled/);
    });

    await admin('transfer hq cash@north 8000.00 --wait settled');
    const frozen = { stolen: '7001', lost: '7002', successor: '700388' };
    for (const number of [frozen.stolen, frozen.lost]) {
        await asTill('/v1/transfers', { id: newId(), from: 'cash', to: `card-${number}`, amount: 5000, open: true });
        await asTill(`/v1/accounts/card-${number}/state`, { state: 'frozen' });
    }
    await asTill('/v1/accounts', { account: `card-${frozen.successor}` });
    assert.equal((await asTill(`/v1/accounts/card-${frozen.lost}/replace`, { to: `card-${frozen.successor}` })).outcome, 'approved');

    let drawer = 0;
    let report;

    for (const [seed, device, habits, options] of [
        [1, 'a desktop', ['forgetTheTab', 'scanTwice', 'loseARefusedCustomer', 'typeAShopsAccount']],
        [2, 'a tablet', ['loadSeveralCards', 'mistypeTheSecondCard'], TABLET],
        [3, 'an offline till', ['takeAFrozenCard', 'takeAFrozenCard', 'refundOneOfTwoCards']],
    ]) {
        await test.test(`a seeded cashier works at ${device}`, async (test) => {
            const cards = cardsFrom(3001 + 10 * seed, 50_000);
            for (const [number, amount] of Object.entries(cards)) {
                await asTill('/v1/transfers', { id: newId(), from: 'cash', to: `card-${number}`, amount, open: true });
            }
            await admin('settle');

            const first = await rememberedTill(test, north, options);
            if (device.includes('offline')) {
                north.link.set({ isCut: true });
                await first.getByText('This site is offline.').waitFor();
            }
            const before = (await movements()).length;
            const cashier = new Cashier({ seed, site: 'north', cards, frozen });
            const page = await runShift(first, cashier, cashier.shift(GESTURES, habits), async () => (await movements()).slice(before));

            for (const [card, funds] of Object.entries(cashier.funds)) {
                assert.equal((await asTill(`/v1/accounts/card-${card}`)).total, funds, card);
            }
            drawer += cashier.drawer;
            await press(page, 'Close the day');
            await fill(page, { 'Opening cash': '500' });
            report = await printed(page, 'Print the report');
            assertHas(report, `In the drawer ${euros(50_000 + drawer)}`);
        });
    }

    await test.test('the report of a till with few permissions has no figure that it cannot know', async (test) => {
        const page = await signIn(test, north);
        const rights = { ...await asTill('/v1/rights'), read: [], debit: ['card-*@*', 'cash@north'], open: [] };
        await page.route('**/v1/rights', (route) => route.fulfill({ json: rights }));
        await page.reload();

        await press(page, 'Close the day');
        await says(page.locator('.slip'), /no sales account that it may read.*Cash added/);
        assert.doesNotMatch(await page.locator('.slip').textContent(), /Net sales/);
        assert.equal(await page.getByRole('button', { name: /Refund an order|New card/ }).count(), 0);
        await press(page, 'Menu');
        assert.equal(await page.getByRole('link', { name: /Advances|Payments/ }).count(), 1);
    });

    await test.test('an offline pay-out borrows nothing from the float', async (test) => {
        const page = await signIn(test, north);
        await submit(page, 'Pay out', { Card: 'card-2001@south' });
        await shows(page, /^Hand out nothing.*keeps the card.*50\.00\sEUR could not be used/);
        assert.equal((await asTill('/v1/accounts/card-2001@south')).owed, 0);
    });

    await test.test('the offline closing report agrees with the command line', async () => {
        assert.match(report.at(-1), /This site is offline/);
        north.link.set({ isCut: false });
        await until(async () => (await asTill('/page/site.json')).status.log === 0);

        const day = new Date().toLocaleDateString('sv', { timeZone: timezoneId });
        const period = `--from ${day} --to ${day} --zone ${timezoneId}`;
        const { lines } = JSON.parse(await admin(`report ${period} --output json`));
        const books = (name) => lines.find(({ account }) => account === `${name}@north`);
        const figure = (label) => Math.round(100 * report.find((line) => line.startsWith(label)).split(' ').pop());

        const nonCash = report.filter((line) => line.startsWith('Non-cash')).reduce((all, line) => all + figure(line), 0);

        assert.equal(figure('Sales'), books('sales').credits);
        assert.equal(figure('Refunds') + books('sales').debits, 0);
        assert.equal(figure('Left to load'), books('cash').after);
        assert.equal(figure('Funding') - figure('Unmarked loads') - nonCash - drawer, books('cash').after);
    });
});

test('cards, receipts and settings', async (test) => {
    test.env = { TZ: timezoneId };
    const { at, nodes } = await demo(test, '--retail');
    const page = await open(test, `${at}/#/counter`, { timezoneId, locale: 'en-US', ...TABLET });
    const run = (command) => paxbank(...command.split(' '), '--nodes', nodes);
    const account = (name) => get(at, `/v1/accounts/${name}?read=fresh`);
    const pay = (body) => post(at, '/v1/transfers?wait=settled', body);
    const show = async (path, heading) => {
        await page.goto(`${at}/#/${path}`);
        await page.getByRole('heading', { name: heading, level: 1 }).waitFor();
    };

    await test.test('the number of another site’s card is topped up, but never issued again', async () => {
        await run('transfer cash@B card-7777@B 30.00 --open --wait settled');
        await until(async () => (await get(at, '/v1/accounts?prefix=card-7777')).accounts.length);
        await submit(page, 'New card', { 'Number or name': '7777', 'Amount': '20' });
        await press(page, 'Top up card-7777@B');
        assert.ok((await page.getByLabel('Paid in cash').boundingBox()).width >= 20);
        await press(page, 'Load the card');
        await shows(page, /^Loaded 20\.00.*card-7777@B has 50\.00/);

        await show('accounts/card-1001@A', 'card-1001@A');
        await press(page, 'More');
        await submit(page, 'Replace a lost card', { 'new card': '7777' });
        await shows(page, 'Number in use');
        await page.keyboard.type('7778\n');
        await says(page.getByRole('alert'), 'Nothing was sent yet');
        assert.equal((await account('card-1001@A')).state, undefined);
        assert.ok((await account('card-7777@A')).error);
    });

    await test.test('a scan on the page of another card is ignored aloud', async () => {
        await submit(page, 'Top up', { Amount: '10' });
        await shows(page, /^Loaded 10\.00/);
        await page.keyboard.type('1005\n5.00\n');
        await says(page.getByRole('alert'), 'Scan ignored');
        assert.equal((await account('card-1001@A')).total, 6000);
    });

    await test.test('a receipt has the shop, the order and each card, and its copy has no balance', async () => {
        await visit(page, 'Counter');
        await page.getByText('Name on receipts').click();
        await page.getByLabel('Shop name').pressSequentially('<b>Ann’s</b>\n');
        await submit(page, 'Take a payment', { 'Card': '7777, 1001', 'Amount': '62', 'Order number': 'W-7777' });
        const common = ['<b>Ann’s</b>', 'Order W-7777', 'Card •••• 01'];
        const sale = await printed(page, 'Print receipt');
        assertHas(sale, ...common, 'Amount 50.00', 'Balance 0.00', 'Amount 12.00', 'Balance 48.00', 'Paid 62.00');

        await submit(page, 'Refund an order', { 'Order number': sale.at(-1).slice(3), 'Amount': '2' });
        const refund = await printed(page, 'Print receipt');
        assertHas(refund, ...common, 'Balance 50.00', 'Refunded 2.00');

        await show(`payments/${refund.at(-1).slice(3)}`, 'Refund 2.00');
        const copy = await printed(page, 'Print a copy');
        assertHas(copy, ...common, 'Refund (Copy)', 'Refunded 2.00');
        assert.doesNotMatch(copy.join(), /Balance/);
    });

    await test.test('the keypad types the amount, and leaves the system’s keyboard closed', async () => {
        await visit(page, 'Counter');
        await page.getByLabel('Card').and(page.locator('input:focus')).waitFor();
        await page.keyboard.type('1002\n');
        await tap(page, '9', 'Clear');
        await page.getByPlaceholder('Scan a card').and(page.locator(':placeholder-shown:focus')).waitFor();
        await page.locator('.has-keypad').getByPlaceholder('0.00').and(page.locator(':placeholder-shown')).waitFor();

        await page.getByLabel('Card', { exact: true }).tap();
        await says(page.locator('.has-keypad'), 'Card');
        await tap(page, ...'1003', 'Enter', '4', '7', 'Delete', 'Decimal point', '5');
        assert.equal(await page.getByLabel('Amount').getAttribute('inputmode'), 'none');
        assert.equal(await page.locator('.panel button.main').textContent(), 'Charge 4.50');
        await tap(page, 'Enter');
        await shows(page, /^Paid 4\.50/);

        const fit = await page.evaluate(() => [document.documentElement.scrollHeight, document.body.offsetHeight]);
        assert.deepEqual(fit, Array(2).fill(TABLET.viewport.height), 'the counter fills the screen');
    });

    await test.test('a second scan keeps a top-up, and another card closes it', async () => {
        await press(page, 'Top up');
        await page.getByLabel('Paid in cash').uncheck();
        await page.keyboard.type('1002\n20');
        await page.locator('.panel [name=card]').selectText();
        await page.keyboard.type('1002\n');
        assert.equal(await page.getByLabel('Amount').inputValue(), '20');
        assert.equal(await page.getByLabel('Paid in cash').isChecked(), false);

        await page.locator('.panel [name=card]').selectText();
        await page.keyboard.type('1003\n3.80\n');
        await shows(page, /^Which task.*Load 3\.80\sEUR, not in cash/);
        await page.keyboard.press('Escape');
    });

    await test.test('on a phone, a result moves neither the fields nor the keypad, and its headline is in sight', async (test) => {
        const phone = await open(test, `${at}/#/counter`, { ...TABLET, viewport: { ...PHONE, height: 640 }, colorScheme: 'dark' });
        const tops = (selector) => phone.locator(selector).evaluateAll((all) => all.map((one) => Math.round(one.getBoundingClientRect().y)));
        const places = () => tops('.panel :is([name=card], [name=amount], .keypad, button.main)');
        await phone.locator('.panel [name=card]:focus').waitFor();
        const before = await places();
        assert.equal(new Set(await tops('.drawer > .actions button')).size, 1, 'the tabs take one row');

        for (const [button, keys, headline] of [
            ['Take a payment', '1004\n999\n', 'Refused'],
            ['Add another card', '1005\n1\n', 'Which cards pay'],
            ['Top up', '1004\n1\n', 'Loaded'],
        ]) {
            await tap(phone, button);
            await phone.keyboard.type(keys);
            await shows(phone, headline);

            assert.deepEqual(await places(), before, headline);
            const { y, height } = await phone.locator('.said h2').boundingBox();
            assert.ok(y >= (await tops('.output'))[0] && y + height < before[0], headline);
        }
        await audit(phone);
    });

    await test.test('a code with letters is one card, and is not opened with Caps Lock on', async () => {
        await run('transfer cash@A card-GC3H@A 5.00 --open');
        await run('transfer cash@B card-WXYZ@B 5.00 --open --wait settled');
        await until(async () => (await get(at, '/v1/accounts?prefix=card-WXYZ')).accounts.length);
        for (const card of ['card-GC3H@A', 'card-WXYZ@B']) {
            await submit(page, 'New card', { 'Number or name': card.slice(5, -2), 'Amount': '20' });
            await shows(page, `Top up ${card}`);
        }

        // No test can press the real key.
        await page.evaluate(() => { KeyboardEvent.prototype.getModifierState = (key) => key === 'CapsLock'; });
        await press(page, 'Sell another');
        await page.keyboard.type('gc4k\n20\n');
        await shows(page, 'Turn off Caps Lock and scan again');

        await show('accounts/card-1004@A', 'card-1004@A');
        await chooseMore(page, 'Replace a lost card');
        await page.keyboard.type('gc4k\n');
        await press(page, 'Freeze and replace');
        await shows(page, 'Turn off Caps Lock and scan again');
        for (const name of ['GC3H@A', 'WXYZ@A', 'gc4k@A']) assert.ok((await account(name)).error, name);
        await page.reload();
    });

    await test.test('a balance is printed, and links to the statement', async () => {
        await visit(page, 'Counter');
        await submit(page, 'Check a balance', { Card: 'GC3H' });
        assertHas(await printed(page, 'Print the balance'), 'Card balance', 'Card •••• 3H', 'Balance 5.00');
        await page.getByRole('link', { name: 'Show the statement' }).click();
        await says(page.locator('.statement'), '5.00');

        // Without access control the user may do everything, but has come as a cashier.
        await scan(page, '1003');
        await page.getByRole('heading', { name: 'Card 1003' }).waitFor();
        await page.getByRole('button', { name: 'Freeze' }).waitFor();
        assert.equal(await page.getByRole('button', { name: /Top up|Pay out/ }).count(), 0);
        await page.getByRole('link', { name: 'Back to the counter' }).click();
    });

    await test.test('a new code of capitals with a digit gets the prefix, unless its bare account exists', async () => {
        await run('transfer cash@A OLD7@A 5.00 --open');
        for (const [typed, result] of [
            ['KX7Q2M9W5R', 'card-KX7Q2M9W5R@A is open'],
            ['KX7Q-2M', 'card-KX7Q-2M@A is open'],
            ['OLD7', 'The account OLD7@A already exists'],
            ['ANN', 'DetailsANN@A is open'],
            ['gift7', 'Detailsgift7@A is open'],
            ['VAN2@A', 'DetailsVAN2@A is open'],
        ]) {
            await submit(page, 'New card', { 'Number or name': typed, 'Amount': '2' });
            await shows(page, result);
        }
        await submit(page, 'Take a payment', { Card: 'KX7Q2M9W5R', Amount: '2' });
        await shows(page, 'card-KX7Q2M9W5R@A has paid');
    });

    await test.test('a tone resumes the audio that the system has suspended', async () => {
        await page.evaluate(() => {
            Object.defineProperty(BaseAudioContext.prototype, 'state', { value: 'interrupted' });
            AudioContext.prototype.resume = async () => { window.isResumed = true; };
        });
        await press(page, 'Charge the card');
        await page.waitForFunction(() => window.isResumed);
    });

    await test.test('an order of 0.13.0 is taken over once its tab has closed, and leaves the old storage after that', async () => {
        const { id } = await pay({ from: 'card-1002@A', to: 'sales@A', amount: 70 });
        const owner = { ledger: (await get(at, '/page/site.json')).ledger, site: 'A', client: '' };
        const order = { kind: 'sale', path: '/v1/transfers?within_ms=6000', body: { id, from: 'card-1002@A', to: 'sales@A', amount: '70' }, owner };
        const key = `paxbank-order-${id}`;

        const older = await page.context().newPage();
        await older.goto(`${at}/page/tour.json`);
        await older.evaluate(([name, text]) => new Promise((locked) => {
            navigator.locks.request(name, () => new Promise(() => locked(localStorage.setItem(name, text))));
        }), [key, JSON.stringify(order)]);
        await page.reload();
        await submit(page, 'Take a payment', { Card: '1002', Amount: '0.70' });
        await shows(page, 'This card has an unresolved order');
        assert.deepEqual(await storedOrders(page), []);

        await older.close();
        await shows(page, /^An earlier order was paid.*0\.70/);
        assert.deepEqual([await storedOrders(page), await page.evaluate((name) => name in localStorage, key)], [[id], false]);
        await press(page, 'Keep it');
        await until(async () => (await storedOrders(page)).length === 0);
        await page.reload();
    });

    await test.test('a full storage sends nothing, and an order of the console of 0.12.0 is recovered', async () => {
        const body = { from: 'card-1002@A', to: 'sales@A', amount: '100' };
        const order = { path: '/v1/transfers?within_ms=6000', body: { ...body, id: (await pay(body)).id } };
        const { total } = await account(body.from);

        await visit(page, 'Counter');
        await page.evaluate((stored) => {
            sessionStorage.setItem(`paxbank-order-${stored.body.id}`, JSON.stringify(stored));
            IDBObjectStore.prototype.put = () => { throw new DOMException('', 'QuotaExceededError'); };
        }, order);
        await submit(page, 'Take a payment', { Card: '1002', Amount: '3' });
        await shows(page, 'Nothing was sent');

        await page.reload();
        await press(page, 'Keep it');
        assert.equal((await account(body.from)).total, total);
        await page.reload();
    });

    await test.test('the closing report reads all pages, and counts a reversal as its original', async () => {
        const load = (amount, note) => pay({ from: 'cash@A', to: 'card-1001@A', amount, note });
        const yesterday = [await load(700, 'cash: a gift'), await load(900, 'non-cash')];
        await post(at, '/v1/demo/advance', { by: '1d' });
        for (const { id } of yesterday) await post(at, '/v1/refunds?wait=settled', { of: id, reference: `r${id}` });
        const transfers = Array(501).fill({ from: 'card-1001@A', to: 'sales@A', amount: 1 });
        for (let batch = 0; batch < 2; batch += 1) await post(at, '/v1/batches?wait=settled', { transfers });
        await load(2, 'cashback');

        await submit(page, 'Pay out', { Card: '1001' });
        assertHas(await printed(page, 'Print receipt'), 'Pay-out', 'Paid out 40.00', 'Balance 0.00');
        await press(page, 'Void this pay-out');
        await press(page, 'Void it');
        await shows(page, /^Voided 40\.00\sEURTake back the cash/);

        await press(page, 'Close the day');
        assertHas(await printed(page, 'Print the report'), 'Sales (1002) 10.02', 'Cash loads reversed (1) -7.00',
            'Pay-outs (1) -40.00', 'Pay-outs reversed (1) 40.00', 'Cash added -7.00',
            'Non-cash loads reversed (1) -9.00', 'Unmarked loads (1) 0.02');
        await shoot(page, 'closing');
        await audit(page);

        // It is about noon, so a day that begins in the evening has begun yesterday.
        await fill(page, { 'Begins at': '20:00' });
        await page.reload();
        await press(page, 'Close the day');
        await says(page.locator('.slip'), /From .*8:00:00\sPMUntil .*8:00:00\sPM.*Sales \(1002\)/);

        await fill(page, { 'Opening cash': '100' });
        await page.keyboard.press('End');
        await scan(page, '600471509301');
        assert.equal(await page.getByLabel('Card', { exact: true }).inputValue(), '600471509301');
        await press(page, 'Close the day');
        assert.equal(await page.getByLabel('Opening cash').inputValue(), '100');
    });

    await test.test('a typed date is the date on the receipt, whatever the zone of the rule', async () => {
        for (const [card, zone] of [['8001', 'Pacific/Kiritimati'], ['8002', 'Pacific/Pago_Pago']]) {
            await run(`expiry --for card-* --after 3y --grace 30d --zone ${zone} --rest-to cash@B`);
            await submit(page, 'New card', { 'Number or name': card, 'Amount': '5', 'Valid through': '2099-03-31' });
            assertHas(await printed(page, 'Print receipt'), 'Valid through 2099-03-31');
        }

        await show('accounts/card-8002@A', 'card-8002@A');
        await chooseMore(page, 'Expiry');
        assert.equal(await page.getByLabel('Valid through').inputValue(), '2099-03-31');
        for (const [day, answer] of [['2098-01-31', 'Expire sooner'], ['', 'Never expires']]) {
            await page.getByLabel('Valid through').fill(day);
            await press(page, 'Set the expiry date');
            await press(page, answer);
            await shows(page, /^It (is valid through Jan 31|never expires)/);
            assert.equal((await account('card-8002@A')).valid_through ?? '', day);
        }
    });

    await test.test('a changed refill or rule keeps what was not touched, and an earlier sweep asks', async () => {
        await run('refill card-8002@A --to 9.00 --from cash@A --every year --zone Asia/Tokyo --up-to');
        const { refill } = await account('card-8002@A');
        await press(page, 'More');
        await submit(page, 'Refill', { Amount: '12' });
        await shows(page, 'The refill is set.');
        assert.deepEqual((await account('card-8002@A')).refill, { ...refill, total: 1200, total_text: '1200' });

        const { rules: [rule] } = await get(at, '/v1/expiry');
        await show('accounts', 'Accounts');
        await press(page, 'Expiry rules');
        await page.getByLabel('Each top-up renews').check();
        await page.getByLabel('Accounts').pressSequentially('card-*\n');
        await shows(page, 'Funds are swept 30 days after');

        await fill(page, { 'Accounts': 'card-8*', 'Grace period': '1' });
        await press(page, 'Set the rule');
        await shows(page, 'from 30 days to 1 day');
        await page.keyboard.type('1005\n');
        await audit(page);
        await press(page, 'Cancel');
        assert.deepEqual((await get(at, '/v1/expiry')).rules, [{ ...rule, renew: true }]);
    });

    await test.test('a renewing rule offers no date, and neither does a rule with packs', async () => {
        await run('expiry --for packs-* --after 1y --packs --rest-to cash@B');
        await until(async () => (await get(at, '/v1/expiry')).rules.some((rule) => rule.packs));
        await press(page, 'New card');
        for (const [name, state] of [['gift-1', 'visible'], ['8003', 'hidden'], ['gift-2', 'visible'], ['packs-1', 'hidden'], ['gift-3', 'visible'], ['KX7', 'hidden']]) {
            await fill(page, { 'Number or name': name });
            await page.getByLabel('Valid through').waitFor({ state });
        }
    });
});

test('refunds and second cards', async (test) => {
    const { at, consoles } = await demo(test, '--retail');
    const [atA, atB] = [await open(test, `${at}/#/counter`), await open(test, `${consoles.B}/#/counter`)];
    const total = async (number) => (await get(at, `/v1/accounts/card-${number}@A?read=fresh`)).total;
    const pay = (body) => post(at, '/v1/transfers?wait=settled', body);
    const knownAtB = (reference) => until(async () => {
        return (await get(consoles.B, `/v1/payments?reference=${reference}`)).payments?.length;
    });
    const [ANN, BEN, NEW] = ['600471500931', '600471509302', '600471507744'];
    await pay({ from: 'cash@A', to: `card-${ANN}@A`, amount: 500, open: true });
    await pay({ from: 'cash@A', to: `card-${BEN}@A`, amount: 5000, open: true });

    await test.test('another site’s top-up is refunded neither at the counter nor on its page', async () => {
        const { id } = await pay({ from: 'cash@A', to: `card-${BEN}@A`, amount: 2000, note: 'cash', reference: 'L-1' });
        await knownAtB('L-1');
        await submit(atB, 'Refund an order', { 'Order number': id, 'Amount': '20' });
        await shows(atB, /^Not doneOnly A can refund this/);
        await atB.goto(`${consoles.B}/#/payments/${id}`);
        await atB.getByText('Only A can refund this').waitFor();

        await submit(atA, 'Refund an order', { 'Order number': id, 'Amount': '20' });
        await shows(atA, /^Hand back 20\.00/);
    });

    await test.test('on a phone, the next card has an empty field, also after a wrong number', async (test) => {
        const phone = await open(test, `${at}/#/counter`, { ...TABLET, viewport: { ...PHONE, height: 640 } });
        const card = phone.getByLabel('Card', { exact: true });
        await submit(phone, 'Take a payment', { Card: ANN, Amount: '15' });
        await tap(phone, 'Add another card');
        await says(phone.getByRole('status'), 'Added •••• 0931. Scan the next card.');
        await shoot(phone, 'next-card', false);
        await audit(phone);

        await card.tap();
        await tap(phone, ...'6004', 'Enter', 'Charge 15.00');
        await shows(phone, 'Unknown account: 6004');
        await shoot(phone, 'next-card-mistyped', false);

        await card.tap();
        await phone.keyboard.type(`${BEN}7\n`);

        // On a fast machine, a second tap at the same spot would be a double tap, after which Chromium sets no caret.
        const { width, height } = await card.boundingBox();
        await card.tap({ position: { x: width - 10, y: height / 2 } });
        await phone.keyboard.press('End');
        await tap(phone, 'Delete', 'Enter');
        await says(phone.getByRole('status'), 'Added •••• 0931 and •••• 9302.');
        await look(phone, 'two-cards');
        await tap(phone, 'More');
        await fill(phone, { 'Order number': 'Z-1' });
        await tap(phone, 'Charge 15.00');
        await shows(phone, /^Paid 15\.00/);
    });

    await test.test('the scanned card is refunded first, also at another shop', async () => {
        await submit(atA, 'Refund an order', { 'Order number': 'Z-1', 'Amount': '1' });
        await shows(atA, /15\.00\sEUR from •••• \d{4} and •••• \d{4} to sales@A/);
        await look(atA, 'choice');
        await submit(atA, 'Refund an order', { 'Order number': 'Z-1', 'Card': ANN, 'Amount': '2' });
        await shows(atA, /^Refunded 2\.00.*Card •••• 0931 Balance 2\.00/);

        // The sale may have been settled in an earlier block than its refund.
        await until(async () => (await get(consoles.B, '/v1/payments?reference=Z-1')).payments?.some((row) => row.refunded_text));
        await atB.goto(`${consoles.B}/#/counter`);
        await submit(atB, 'Refund an order', { 'Order number': 'Z-1', 'Card': ANN, 'Amount': '4' });
        await shows(atB, /^Refund another card\?Already refunded: 2\.00.*0931 \(scanned\) gets 3\.00\sEUR and •••• 9302 gets 1\.00/);
        await look(atB, 'last-card');
        await press(atB, 'Refund 4.00 EUR');
        await shows(atB, /^Refunded 4\.00/);
        assert.deepEqual([await total(ANN), await total(BEN)], [500, 4100]);
    });

    await test.test('a card that an order has listed, but not needed, gets no refund without a question', async () => {
        await submit(atA, 'Take a payment', { 'Card': '1010, 1020', 'Amount': '3', 'Order number': 'Z-4' });
        await shows(atA, /^Paid 3\.00/);
        await submit(atA, 'Refund an order', { 'Order number': 'Z-4', 'Card': '1009', 'Amount': '1' });
        await shows(atA, 'No payment with this order number was found.');
        await submit(atA, 'Refund an order', { 'Order number': 'Z-4', 'Card': '1020', 'Amount': '1' });
        await shows(atA, /The scanned card gets nothing\. •••• 10 gets 1\.00/);
        await press(atA, 'Refund 1.00 EUR');
        await shows(atA, /^Refunded 1\.00.*Card •••• 10/);
    });

    await test.test('the card finds its order among many with the same number', async () => {
        const cards = Array.from({ length: 30 }, (_, number) => `card-${1001 + number}@${'ABC'[Math.floor(number / 10)]}`);
        for (const from of cards) await post(at, '/v1/transfers', { from, to: 'sales@A', amount: 10, reference: '17' });
        await post(at, '/v1/settlements', {});
        await submit(atA, 'Refund an order', { 'Order number': '17', 'Card': '1001', 'Amount': '0.10' });
        await shows(atA, /^Refunded 0\.10.*Card •••• 01/);
    });

    await test.test('a second refund of a load asks', async () => {
        const { id } = await pay({ from: 'cash@A', to: 'card-1009@A', amount: 2000, note: 'cash' });
        await submit(atA, 'Refund an order', { 'Order number': id, 'Amount': '5' });
        await shows(atA, /^Hand back 5\.00/);
        await submit(atA, 'Refund an order', { 'Order number': id, 'Amount': '5' });
        await shows(atA, /^Refund this order again\?Already refunded: 5\.00\sEUR on /);
        await press(atA, 'Cancel');
    });

    await test.test('the account of a site is no card, at the counter or for cash on its page', async (test) => {
        for (const [tab, values] of [['Pay out', { Card: 'A' }], ['Top up', { Card: 'B', Amount: '5' }], ['Take a payment', { Card: 'B@B', Amount: '5' }]]) {
            await submit(atA, tab, values);
            await shows(atA, 'is a site’s own account, and no card.');
        }
        const page = await open(test, `${at}/#/accounts/B`);
        await press(page, 'Top up');
        await page.getByLabel('Paid in cash').check();
        await fill(page, { Amount: '5' });
        await press(page, 'Load the card');
        await shows(page, 'B is a site’s own account, and no card.');
    });

    await test.test('a void leaves out what another site has refunded', async () => {
        await submit(atA, 'Take a payment', { 'Card': BEN, 'Amount': '9', 'Order number': 'Z-2' });
        await knownAtB('Z-2');
        await submit(atB, 'Refund an order', { 'Order number': 'Z-2', 'Card': BEN, 'Amount': '2' });
        await shows(atB, /^Refunded 2\.00/);

        await press(atA, 'Void this sale');
        await shows(atA, /Already refunded: 2\.00\sEUR.*The other 7\.00\sEUR will be reversed/);
        await look(atA, 'void');
        await press(atA, 'Void it');
        await shows(atA, /^Voided 7\.00\sEURIt is back on the card\. Hand out no cash/);
    });

    await test.test('the refund of a replaced card names its successor', async () => {
        const { id } = await pay({ from: `card-${ANN}@A`, to: 'sales@A', amount: 200, reference: 'Z-3' });
        await post(at, `/v1/accounts/card-${ANN}@A/state`, { state: 'frozen' });
        await post(at, '/v1/accounts', { account: `card-${NEW}@A` });
        await post(at, `/v1/accounts/card-${ANN}@A/replace?wait=settled`, { to: `card-${NEW}@A` });

        await submit(atA, 'Refund an order', { 'Order number': 'Z-3', 'Card': ANN, 'Amount': '0.50' });
        await shows(atA, /^Refunded 0\.50.*Card •••• 7744.*•••• 0931 was replaced.*refunded to •••• 7744\./);
        await look(atA, 'replaced');

        await atB.goto(`${consoles.B}/#/payments/${id}`);
        await submit(atB, 'Refund this payment', { Amount: '0.50' });
        await press(atB, 'Refund 0.50 EUR');
        await shows(atB, `was refunded to card-${NEW}@A`);
        await atB.getByRole('link', { name: 'Refund, ' }).first().click();
        await atB.getByText(`so its money went to card-${NEW}@A`).waitFor();
        await look(atB, 'replaced-page');
        await audit(atB);

        const copy = await printed(atB, 'Print a copy');
        assertHas(copy, 'Refund (Copy)', 'Card •••• 7744', 'Refunded 0.50');
        assert.doesNotMatch(copy.join(), /•••• 0931|Balance/);
    });

    await test.test('the top-up of a replaced card reaches its successor', async () => {
        const before = await total(NEW);
        await submit(atA, 'Top up', { Card: ANN, Amount: '7' });
        await shows(atA, /^This card was replaced.*goes to the new card •••• 7744/);
        await press(atA, 'Load 7.00 EUR onto the new card');
        await shows(atA, /^Loaded 7\.00.*Card •••• 7744.*The new card has it/);
        assert.doesNotMatch(await atA.locator('.said').textContent(), new RegExp(`${NEW}|Void this load`));
        await look(atA, 'replaced-top-up');
        await until(async () => await total(NEW) === before + 700);
    });

    await test.test('a recovered pay-out of everything leaves no rest', async () => {
        await atA.route(TRANSFERS, (route) => route.fetch().then(() => route.abort()));
        await submit(atA, 'Pay out', { Card: BEN });
        await shows(atA, 'Result unknown');
        await atA.unroute(TRANSFERS);
        await atA.reload();
        await press(atA, 'Keep it');
        await shows(atA, /^Hand out 41\.00.*Balance 0\.00\sEURPrint receipt/);
    });
});

test('the counter shows an overdraft until a top-up repays it, and Today does not warn of it', async (test) => {
    const genesis = `${directory(test)}/genesis.toml`;
    const accounts = ['"sales@A" = 0.00', '"cash@A" = 100.00', '"float@A" = 500.00', '"card-1001@A" = 4.00'];
    writeFileSync(genesis, ['nodes = ["A"]', 'unit = "EUR:2"', '[accounts]', ...accounts].join('\n'));
    const { at } = await readyNode(test, '--id', 'A', '--store', `redb:${directory(test)}/A`, '--genesis', genesis,
        '--advance', 'float@A=20.00', '--overdraft', 'card-*@*=10.00');
    const page = await open(test, `${at}/#/counter`, { timezoneId });

    await submit(page, 'Take a payment', { Card: 'card-1001', Amount: '9' });
    await shows(page, /^Paid 9\.00.*Balance 0\.00\sEURThe card owes 5\.00\sEUR, which a top-up repays\./);
    await look(page, 'overdraft-sale');
    assertHas(await printed(page, 'Print receipt'), 'Paid 9.00', 'Balance 0.00', 'Owed 5.00');

    await submit(page, 'Check a balance', { Card: 'card-1001' });
    await shows(page, /^0\.00\sEUR available.*The card owes 5\.00\sEUR for an earlier sale\. A top-up repays that first\./);
    await look(page, 'overdraft-balance');
    assertHas(await printed(page, 'Print the balance'), 'Balance 0.00', 'Owed 5.00');

    await visit(page, 'Today');
    await says(attention(page), /Nothing right now.*No open advances at A, besides overdrafts\./);
    await look(page, 'overdraft-today');

    await visit(page, 'Counter');
    await submit(page, 'Top up', { Card: 'card-1001', Amount: '20' });
    await shows(page, /^Loaded 20\.00.*Balance 15\.00\sEURThe card has repaid 5\.00\sEUR for an earlier sale\.(?! It still)/);
    await look(page, 'overdraft-top-up');
    const receipt = await printed(page, 'Print receipt');
    assert.doesNotMatch(receipt.join(), /Owed/);
    assertHas(receipt, 'Paid 20.00', 'Of that, debt repaid 5.00', 'Balance 15.00');

    const obstacle = /5\.00\sEUR of this load has repaid a debt\..*take back all 20\.00\sEUR.*account for corrections/;
    await press(page, 'Void this load');
    await shows(page, obstacle);
    await look(page, 'overdraft-void');
    await press(page, 'Keep it');
    assertHas(await printed(page, 'Print receipt'), 'Of that, debt repaid 5.00');

    const id = receipt.find((line) => line.startsWith('Id ')).slice(3);
    await page.goto(`${at}/#/payments/${id}`);
    assertHas(await printed(page, 'Print a copy'), 'Of that, debt repaid 5.00');
    await submit(page, 'Refund this payment', {});
    await shows(page, obstacle);

    await visit(page, 'Counter');
    await submit(page, 'Refund an order', { 'Order number': id });
    await shows(page, obstacle);
    await look(page, 'overdraft-refund');
    await press(page, 'Refund 15.00 EUR');
    await shows(page, /^Hand back 15\.00.*5\.00\sEUR stays booked as a load/);

    await submit(page, 'Top up', { Card: 'card-1001', Amount: '1' });
    await shows(page, 'Loaded 1.00');
    await submit(page, 'Take a payment', { Card: 'card-1001', Amount: '6' });
    await shows(page, 'The card owes 5.00');
    await submit(page, 'Top up', { Card: 'card-1001', Amount: '2' });
    await press(page, 'Void this load');
    await shows(page, /^Not voided2\.00\sEUR of this load has repaid a debt\. To take back all 2\.00/);
});

test('a top-up repays the debt at another site, although that site collects it later', async (test) => {
    const { at, consoles } = await demo(test, '--retail');
    const setLinks = (action) => Promise.all(['A', 'B'].map((other) => post(at, `/demo/links/${other}/C/${action}`)));
    const isOffline = async () => (await get(consoles.C, '/page/site.json')).status.peers_up.length === 0;
    const card = 'card-1001@A';

    // The card spends its money twice, and C is offline again before the top-up.
    await setLinks('cut');
    await until(isOffline);
    await post(at, '/v1/transfers?wait=settled', { from: card, to: 'sales@A', all: true, id: newId() });
    await post(consoles.C, '/v1/transfers', { from: card, to: 'sales@C', amount: 500, at: 'C', alone: true });
    await setLinks('heal');
    await until(async () => (await get(at, `/v1/accounts?prefix=card-1001`)).accounts[0].owed === 500);
    await setLinks('cut');

    const page = await open(test, `${at}/#/counter`, { timezoneId });
    await submit(page, 'Top up', { Card: card, Amount: '20' });
    await shows(page, /^Loaded 20\.00.*The card has repaid 5\.00/);
    assertHas(await printed(page, 'Print receipt'), 'Of that, debt repaid 5.00');
    await press(page, 'Void this load');
    await press(page, 'Void 15.00 EUR');
    await shows(page, /^Hand back 15\.00/);
});
