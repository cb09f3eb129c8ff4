// The retail demo, as a new manager and a new cashier use it.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';

import { close, demo, get, open, paxbank, paxbankWithStatus, post, says, shoot } from './bank.mjs';
import { attention, audit, csv, fill, look, PHONE, press, rows, tile, timezoneId, until, visit, WIDE } from './clerk.mjs';

after(close);

const SITES = ['A', 'B', 'C'];
const DAY_MS = 86_400_000;

const dayAgo = (days) => new Date(Date.now() - days * DAY_MS).toLocaleDateString('sv', { timeZone: timezoneId });
const euros = (cents) => `${(cents / 100).toFixed(2).replace(/\B(?=(\d{3})+\.)/g, ' ')} EUR`;

test('the retail demo', async (test) => {
    test.env = { TZ: timezoneId };
    const { at, nodes, consoles } = await demo(test, '--retail');
    const page = await open(test, at, { timezoneId, locale: 'en-GB' }, Object.values(consoles));
    const said = page.locator('.said:not(.past)');
    const selector = page.getByLabel('Site', { exact: true });

    /** Returns the net sales of some sites according to the command line. */
    const reported = async (sites, from, to) => {
        const { lines } = JSON.parse(await paxbank('report', '--from', from, '--to', to, '--zone', timezoneId, '--nodes', nodes, '--output', 'json'));
        const total = (name) => lines.filter(({ account }) => sites.some((site) => account === `sales@${site}`)).reduce((all, line) => all + line[name], 0);
        return { net: euros(total('credits') - total('debits')) };
    };
    const outstanding = async (status = 0) => {
        const filter = ['--by', 'site', '--contains', 'card-'];
        const { totals } = JSON.parse(await paxbankWithStatus(status, 'report', '--from', dayAgo(0), '--to', dayAgo(0), '--zone', timezoneId, ...filter, '--nodes', nodes, '--output', 'json'));
        return euros(totals[0].after);
    };
    const submit = async (form, values) => {
        await press(page, form);
        await fill(page.locator('.panel'), values);
        await page.locator('.panel button.main').click();
    };
    const charge = (card, amount, order = '') => submit('Take a payment', { 'Card': card, 'Amount': amount, 'Order number': order });

    /** Returns all text that a printer with a roll of 80 mm gets. */
    const printed = async (name) => {
        await press(page, 'Print receipt');
        await page.emulateMedia({ media: 'print' });
        await page.setViewportSize({ width: 302, height: 400 });
        const [text, width] = await page.evaluate(() => [document.body.innerText, document.documentElement.scrollWidth]);
        const tops = await page.locator('.receipt .section > *').evaluateAll((parts) => parts.map((part) => part.offsetTop));
        assert.deepEqual(tops, [tops[0], tops[0]], 'the number is beside its label');
        await shoot(page, `receipt-${name}`);
        await page.emulateMedia({ media: null });
        await page.setViewportSize(WIDE);
        assert.equal(width, 302);
        return text.replace(/\s+/g, ' ');
    };

    await test.test('the figures of Today and Report follow the selector, and agree with the command line', async () => {
        assert.equal(await selector.inputValue(), '');
        for (const [site, sites, where] of [['', SITES, 'at all sites'], ['B', ['B'], 'at B']]) {
            const [today, month] = [await reported(sites, dayAgo(0), dayAgo(0)), await reported(sites, dayAgo(29), dayAgo(0))];
            const sellers = (lines) => [...new Set(lines.join().match(/(?<=sales@)\w/g))].sort();

            // A chart shows the figures of the bar below the pointer.
            await page.mouse.move(0, 0);
            await page.goto(`${at}/#/today`);
            await page.getByRole('heading', { name: 'Today', level: 1 }).waitFor();
            await selector.selectOption(site);
            await says(tile(page, 'Net sales'), `sales${today.net}${where}`);
            await says(tile(page, 'Outstanding'), `${await outstanding()}on all cards`);
            await says(page.locator('.chart'), `Today by hour, ${where}${today.net} net`);
            await says(page.locator('.chart'), `Last 30 days, ${where}${month.net} net`);
            assert.equal(await page.locator('.chart').last().locator('li').count(), 30);
            const listed = await rows(page).locator('.site').allTextContents();
            assert.ok(listed.length > 0 && listed.every((one) => sites.includes(one)));
            assert.deepEqual(sellers(await csv(page)), sites);

            await page.goto(`${at}/#/report?first=${dayAgo(29)}&last=${dayAgo(0)}`);
            await says(tile(page, 'Net sales'), `sales${month.net}${where}`);
            await says(page.locator('.chart'), `by day, ${where}${month.net} net`);
            assert.deepEqual([await selector.inputValue(), sellers(await csv(page))], [site, sites]);
        }
    });

    await test.test('Watch and Tour are one click away, also on a phone', async () => {
        for (const viewport of [PHONE, WIDE]) {
            await page.setViewportSize(viewport);
            assert.deepEqual(await page.getByRole('navigation', { name: 'Cluster' }).getByRole('link').allTextContents(), ['Watch', 'Tour']);
        }
    });

    await test.test('Shops and the counter ignore the selector', async () => {
        await visit(page, 'Shops');
        await says(tile(page, 'Net sales'), `sales${(await reported(SITES, dayAgo(0), dayAgo(0))).net}at all sites`);
        for (const [row, site] of SITES.entries()) await says(rows(page).nth(row), `now${(await reported([site], dayAgo(0), dayAgo(0))).net}`);
        await visit(page, 'Counter');
        await says(page.locator('summary'), 'Paid to sales@A');
    });

    await test.test('a sale needs no mouse, and leaves the focus on the card', async () => {
        for (const [text, key] of [['1004', 'Tab'], ['4.50', 'Tab'], ['N-77', 'Enter']]) {
            await page.keyboard.type(text);
            await page.keyboard.press(key);
        }
        await says(said, 'Paid 4.50');
        assert.equal((await get(at, '/v1/transfers?reference=N-77')).payments.length, 1);

        for (const expected of ['card', 'amount', 'order', 'available', 'Charge the card', 'Paid to sales@A', 'Print receipt', 'Void this sale', 'Details']) {
            assert.equal(await page.evaluate(() => document.activeElement.name || document.activeElement.textContent), expected);
            await page.keyboard.press('Tab');
        }
        await look(page, 'retail-sale');
        await audit(page);
    });

    await test.test('a receipt has the amount that was paid, and only the end of the card', async () => {
        await submit('New card', { 'Number or name': '6004711234', 'Amount': '5' });
        assert.match(await printed('load'), /^Shop A Card loaded Site A Date [^@]+ Card •••• 1234 Balance 5\.00 EUR Paid 5\.00 EUR Id \w{26}$/);

        await submit('Check a balance', { Card: '6004711234' });
        await says(said, /^5\.00\sEUR available/);
        await look(page, 'retail-balance');

        const order = 'W'.repeat(64);
        await charge('6004711234', '12', order);
        await says(said, 'Refused');
        assert.equal(await page.getByRole('button', { name: 'Print receipt' }).count(), 0);
        await page.getByRole('button', { name: 'Take the available' }).click();
        assert.match(await printed('sale'), /^Shop A Receipt Site A Date [^@]+ Order W{64} Card •••• 1234 Balance 0\.00 EUR Paid 5\.00 EUR Id \w{26}$/);

        await submit('Refund an order', { 'Order number': order, 'Card': '6004711234', 'Amount': '2' });
        assert.match(await printed('refund'), /^Shop A Refund Site A [^@]+ Card •••• 1234 Balance 2\.00 EUR Refunded 2\.00 EUR Id \w{26}$/);
    });

    await test.test('mistakes are explained in the words of a cashier', async () => {
        for (const [card, amount, order, words] of [
            ['1004', '0', '', 'The amount must be more than 0.'],
            ['1004', '9'.repeat(30), '', 'The amount is too large.'],
            ['1004', '1', 'N-77', 'This order number was already used for a different order. Check it, or use a new number.'],
            ['1004', '1', 'ü'.repeat(40), 'The order number is too long.'],
            ['1004, 1004', '1', '', 'The card card-1004@A was entered twice.'],
            [',', '1', '', 'Enter 1 to 8 cards.'],
            ['a/b@A', '1', '', '"a/b" is not a valid number or name. Check it.'],
        ]) {
            await charge(card, amount, order);
            if (amount.length > 3) await page.keyboard.press('Control+Enter');
            assert.equal((await page.locator('.said.no:not(.past) p:not([class])').textContent()).replace('Not paid. ', ''), words);
        }
    });

    await test.test('axe-core finds nothing in any view, on a desktop by day and on a phone at night', async () => {
        const views = {
            'counter': 'form.task', 'today': '.chart', 'accounts': '.list', 'accounts/card-1004@A': '.statement', 'payments': '.list', 'payments/N-77': '.payment .drawer',
            'search/none': '.empty', 'shops': '.list', 'report': '.list', 'advances': '.tile', 'watch': '.home', 'tour': '.home',
        };
        // A text that is just fading out has too little contrast.
        await page.emulateMedia({ reducedMotion: 'reduce' });
        for (const [view, content] of Object.entries(views)) {
            await page.goto(`${at}/#/${view}`);
            await page.reload();
            await page.locator(content).first().waitFor();
            for (const [viewport, colorScheme] of [[PHONE, 'dark'], [WIDE, 'light']]) {
                await page.setViewportSize(viewport);
                await page.emulateMedia({ colorScheme });
                await audit(page);
            }
            await look(page, `retail-${view.replace(/\/.*/, '-one')}`);
        }
        await page.emulateMedia({ reducedMotion: null });
    });

    await test.test('the offline site has a console of its own, without the orders and accounts of the first', async () => {
        for (const other of ['A', 'B']) await post(at, `/demo/links/${other}/C/cut`);
        await visit(page, 'Today');
        await says(attention(page), 'C is unreachable');
        await says(page.locator('.headline'), /after refundsincomplete$/);
        await says(tile(page, 'Outstanding'), `${await outstanding(4)}incomplete`);
        await page.goto(`${at}/#/counter`);
        await page.reload();
        await page.route('**/v1/transfers?*', (route) => route.abort(), { times: 3 });
        await charge('1004', '1');
        await says(said, 'Result unknown');

        await page.getByRole('link', { name: 'Console of site C' }).click();
        await says(page.locator('.counter > .notice'), 'This site is offline.');
        assert.equal(await page.locator('.said.unknown').count(), 0);
        await charge('card-1001@A', '5', 'C-1');
        await says(said, /^Paid 5\.00/);
        assert.equal((await get(consoles.C, '/v1/payments?unsettled=true')).payments[0].to, 'sales@C');

        const office = await open(test, `${at}/#/today`);
        await says(attention(office), '5.00 EUR in open advances1 customer at C');
        await office.close();

        // In a demo, the server of C can still read the longer chain of the others.
        await post(at, '/v1/transfers?wait=settled', { from: 'A', to: 'B', amount: 1 });
        await get(consoles.C, '/v1/status');
        assert.equal((await get(consoles.C, '/v1/accounts/float@C/debts')).owed, 500);
        await submit('Check a balance', { Card: 'card-1001@A' });
        await says(said, /^About 45\.00/);
        await visit(page, 'Today');
        await says(attention(page), /This site has no connection.*5\.00\sEUR in open advances1 customer at C/);
        await says(tile(page, 'Outstanding'), 'EURincomplete');
        await look(page, 'retail-offline');

        for (const other of ['A', 'B']) await post(at, `/demo/links/${other}/C/heal`);
        await visit(page, 'Watch');
        await press(page, 'Kill C');
        await press(page, 'Bring C back');
        await press(page, 'Cancel the order');
        await says(said, 'Cancelled');
        await until(async () => (await get(consoles.C, '/page/site.json')).status?.state === 'ready');
    });

    await test.test('last week counts up to the same time, and a day of refunds has a negative bar', async () => {
        const advance = async (by) => (await post(at, '/v1/demo/advance', { by })).now_ms;
        const sell = (amount) => post(at, '/v1/transfers?wait=settled', { from: 'cash@A', to: 'sales@A', amount });

        // One sale is in an earlier quarter of an hour, and the others are at the minutes 0 and 12 of one quarter.
        const now = await advance('1d');
        const { id } = await sell(700);
        await advance(`${Math.ceil((900_000 - now % 900_000) / 1000)}s`);
        await sell(100);
        await advance('12m');
        await sell(50);
        await advance(`${7 * 24 * 60 - 11}m`);
        await post(at, '/v1/refunds?wait=settled', { of: id, amount: 200, reference: 'R-1' });

        await visit(page, 'Today');
        await selector.selectOption('A');
        await says(tile(page, /^Last \w+day/), /day8\.00 EURnet, until /);
        await says(page.locator('.headline'), /125\s% down on last \w+day/);
        await says(page.locator('.chart'), 'Today by hour, at A-2.00 EUR net');
        assert.equal(await page.locator('.chart i.negative').count(), 2);
        await look(page, 'retail-negative');
    });

    await test.test('a top-up shows the new expiry date, also at an offline site', async () => {
        await visit(page, 'Accounts');
        await press(page, 'Expiry rules');
        await fill(page, { 'Accounts': 'card-*', 'Expire after': '5y', 'Unspent funds go to': 'cash@A' });
        await page.getByLabel('Each top-up renews').check();
        await press(page, 'Set the rule');
        await says(page.locator('.panel'), 'card-* expire 5 years after their last top-up');
        await post(at, '/v1/accounts?wait=settled', { account: 'card-7@A' });
        await post(at, '/v1/transfers?wait=settled', { from: 'cash@C', to: 'card-7@A', to_at: 'C', amount: 100 });

        for (const site of ['A', 'C']) {
            const { now_ms: now } = await post(at, '/v1/demo/advance', { by: '1y' });
            if (site === 'C') for (const other of ['A', 'B']) await post(at, `/demo/links/${other}/C/cut`);
            await page.goto(`${consoles[site]}/#/accounts/card-7@A`);
            await submit('Top up', { Amount: '5' });
            await says(said, 'was loaded');

            const [, day, year] = /valid through ((\d+)-\d+-\d+)/.exec(await page.locator('.said.loaded').textContent());
            assert.ok(Math.abs(Date.parse(day) - now - 5 * 365.25 * DAY_MS) < 3 * DAY_MS, `${day} at ${site}`);
            assert.ok((await printed('renewal')).includes(`Valid through ${day}`));

            // The card's page has the date of its home, which learns of the load when it is settled.
            for (const other of ['A', 'B']) await post(at, `/demo/links/${other}/C/heal`);
            await says(page.locator('.balance'), new RegExp(`Valid through\\d+ \\w+ ${year}`));
        }
    });
});
