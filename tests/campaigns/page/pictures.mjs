// Makes the pictures of the manual and the README.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';

import { close, demo, open, post, says, shoot } from './bank.mjs';
import { chain } from './chain.mjs';
import { press, rows, timezoneId } from './clerk.mjs';

after(close);

const FAKETIME = { LD_PRELOAD: '/usr/$LIB/faketime/libfaketimeMT.so.1', FAKETIME_DONT_FAKE_MONOTONIC: '1' };
const TOUCH = { hasTouch: true, isMobile: true };
const FLOATS = { harbour: 500, north: 500, station: 12, west: 500 };

test('two sites settle a block while the third is offline', async (test) => {
    const { at } = await demo(test, '--retail');
    for (const other of ['A', 'B']) await fetch(`${at}/demo/links/${other}/C/cut`, { method: 'POST' });
    const page = await open(test, `${at}/#/watch`, { timezoneId: 'UTC', locale: 'en-GB', viewport: { width: 1200, height: 708 } });
    await page.getByRole('button', { name: 'Pause' }).waitFor();
    // B takes the lead.
    await post(at, '/v1/transfers?wait=settled', { from: 'B', to: 'A', amount: 1 });
    await post(at, '/v1/transfers', { from: 'card-1001@A', to: 'sales@C', amount: 500, at: 'C', alone: true, reference: 'order-1' });
    await says(page.locator('.round .now'), 'COMMIT');
    for (const [label, value] of Object.entries({ From: 'card-1002@A', To: 'sales@A', Amount: '3.80' })) await page.getByLabel(label).fill(value);
    await press(page, 'Pay');
    const [, height] = /settled in block (\d+)/.exec(await page.getByText('It is settled in block').textContent());
    await says(page.locator('.talk'), new RegExp(`block ${height} was made.*ACCEPTED`));

    await says(page.locator('.round .now'), 'COMMIT');
    await press(page, 'Pause');
    await page.evaluate(() => Promise.all(document.getAnimations().map(({ finished }) => finished)));
    await page.mouse.move(0, 0);
    await shoot(page, 'watch', false);
});

test('the retail demo opens on the sales of the day, and a card has its statement', async (test) => {
    const evening = Date.UTC(new Date().getUTCFullYear() + 1, 2, 15, 18, 40);
    test.env = { ...FAKETIME, TZ: 'UTC', FAKETIME: `+${Math.round((evening - Date.now()) / 1000)}` };
    const { at } = await demo(test, '--retail');
    const page = await open(test, at, { timezoneId: 'UTC', locale: 'en-GB', viewport: { width: 1200, height: 843 } });
    await says(page.locator('.outstanding'), 'on all cards');
    await shoot(page, 'today', false);

    const card = 'card-600471569954@A';
    const pay = (body) => post(at, '/v1/transfers?wait=settled', body);
    const laterBy = (by) => post(at, '/v1/demo/advance', { by });
    await post(at, '/v1/expiry', { accounts: 'card-*', after: '3y', rest_to: 'cash@A' });
    await pay({ from: 'cash@A', to: card, amount: 5000, open: true, note: 'cash' });
    await laterBy('42h');
    await pay({ from: card, to: 'sales@C', at: 'C', amount: 1390, reference: 'C-2041', note: 'Lunch' });
    await laterBy('51h');
    const { id } = await pay({ from: card, to: 'sales@B', at: 'B', amount: 690, reference: 'B-2187', note: 'Tea and cake' });
    await laterBy('9m');
    await pay({ from: 'sales@B', to: card, amount: 240, refund_of: id, note: 'The tea was cold' });
    await laterBy('1d');

    await page.setViewportSize({ width: 1200, height: 666 });
    await page.goto(`${at}/#/accounts/${card}`);
    await page.reload();
    await says(rows(page), 'refund of B-2187');
    await shoot(page, 'account', false);
});

test('a cashier has scanned a card and charged it', async (test) => {
    const { at } = await demo(test, '--retail');
    const page = await open(test, `${at}/#/counter`, { ...TOUCH, viewport: { width: 1200, height: 760 } });
    await page.getByLabel('Card', { exact: true }).pressSequentially('1001\n4.50\n');
    await says(page.locator('.said'), 'Paid 4.50');
    await shoot(page, 'counter', false);
});

test('a cashier with a phone tops up a card, is asked for the next task, and pays out a card', async (test) => {
    const { at } = await demo(test, '--retail');
    const page = await open(test, `${at}/#/counter`, { ...TOUCH, viewport: { width: 375, height: 680 } });
    const screens = [];
    const keep = async (text) => {
        await says(page.locator('.said'), text);
        screens.push(`<img src="data:image/png;base64,${(await page.screenshot()).toString('base64')}">`);
    };

    await press(page, 'Top up');
    await page.keyboard.type('1001\n20\n', { delay: 80 });
    await keep('Loaded 20.00');
    await page.keyboard.type('1002\n4.50\n', { delay: 80 });
    await keep('Which task?');
    await press(page, 'Pay out');
    await says(page.locator('.said'), 'available');
    await press(page, 'Pay out everything');
    await keep('Hand out');

    const sheet = await open(test, 'about:blank', { viewport: { width: 1189, height: 712 } });
    await sheet.setContent(`<body style="display: flex; gap: 16px; margin: 16px; background: #868e98">${screens.join('')}`);
    await shoot(sheet, 'counter-phone', false);
});

test('head office sees which shops need attention', async (test) => {
    const cards = Object.keys(FLOATS).map((shop) => `"card-1001@${shop}" = 9000.00`);
    const nodes = await chain(test, FLOATS, cards);
    for (const [shop, length] of Object.entries({ harbour: 41, north: 105, station: 212, west: 77 })) {
        const transfers = Array.from({ length }, (_, order) => ({ from: `card-1001@${shop}`, to: `sales@${shop}`, amount: 240 + (order * 370) % 900 }));
        assert.doesNotMatch(JSON.stringify(await post(nodes[shop].at, '/v1/batches?wait=settled&within_ms=30000', { transfers })), /refused|unknown|error/);
    }
    await nodes.west.stop('SIGTERM');
    await nodes.harbour.stop('SIGKILL');

    const page = await open(test, `${nodes.hq.at}/#/shops`, { timezoneId, locale: 'en-GB', viewport: { width: 1140, height: 690 } });
    await says(rows(page), /float@station.*12\.00\sEUR/);
    await says(rows(page), /^harbour.*500\.00/);
    await says(page.locator('.notice'), /^harbour is unreachable/);
    await shoot(page, 'page', false);
});
