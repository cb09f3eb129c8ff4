// Each kind of result on the smallest phones, at a shop whose offline notice takes room too.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';

import { close, demo, open, paxbank, post, says, shoot } from './bank.mjs';
import { audit, timezoneId } from './clerk.mjs';

after(close);

const SCREENS = [{ width: 360, height: 640 }, { width: 375, height: 553 }];

/** Runs in the browser. Returns the elements of which any part is off the screen, cut off or covered. */
function outOfSight(selector) {
    const isInSight = (element) => {
        const { left, top, width, height } = element.getBoundingClientRect();
        // The advice overlaps the padding of the headline.
        const inset = element.matches('h2') ? 8 : 2;
        return height > 4 && [top + inset, top + height - inset].every((y) => element.contains(document.elementFromPoint(left + width / 2, y)));
    };
    return [...document.querySelectorAll(selector)].filter((element) => !isInSight(element)).map((element) => element.name || element.textContent);
}

test('the counter on a small phone', async (test) => {
    const { at, nodes, consoles } = await demo(test, '--retail');
    const pay = (body) => post(at, '/v1/transfers?wait=settled', body);
    await paxbank('expiry', '--for', 'card-9*', '--after', '1y', '--packs', '--rest-to', 'cash@C', '--nodes', nodes);
    for (const amount of [100, 200, 300, 400]) {
        await pay({ from: 'cash@C', to: 'card-9001@C', amount, open: amount === 100 });
        await post(at, '/v1/demo/advance', { by: '2d' });
    }
    await pay({ from: 'cash@C', to: 'card-8001@C', amount: 500, open: true });
    await post(at, '/v1/accounts/card-8001@C/state?wait=settled', { state: 'frozen' });
    for (const other of ['A', 'B']) await post(at, `/demo/links/${other}/C/cut`);

    const page = await open(test, `${consoles.C}/#/counter`, { timezoneId, hasTouch: true, isMobile: true, viewport: SCREENS[0] });
    await says(page.locator('.counter > .notice'), 'This site is offline.');
    // The browser would join two quick taps at one place into a double tap, whose second half the counter ignores.
    const tap = (name) => page.getByRole('button', { name }).first().click();
    const type = (keys) => page.keyboard.type(keys);
    const chargeOrder = async (amount, order) => {
        await type(`7001\n${amount}`);
        await page.keyboard.press('Tab');
        await type(`${order}\n`);
    };
    const hidden = (selector) => page.evaluate(outOfSight, selector);
    const keypadTop = async () => (await page.locator('.keypad').boundingBox()).y;

    const keypadTops = [];
    for (const screen of SCREENS) {
        await page.setViewportSize(screen);
        keypadTops.push(await keypadTop());
    }

    let shown = 0;
    const shows = async (kind, text) => {
        await says(page.locator(`.said.${kind}:not(.past)`), text);
        shown += 1;
        for (const [number, screen] of SCREENS.entries()) {
            await page.setViewportSize(screen);
            await shoot(page, `small-${screen.height}-${shown}-${kind}`, false);

            const where = `${text} at ${screen.height}`;
            assert.equal(await page.evaluate(() => scrollY + document.querySelector('.output').scrollTop), 0, where);
            assert.deepEqual(await hidden('.said > :is(h2, p:not(.actions, [hidden])), .said .actions > *'), [], where);
            assert.equal(await keypadTop(), keypadTops[number], where);
            if (kind !== 'unknown') assert.deepEqual(await hidden('.keypad, button.main, .drawer > .actions'), [], where);
        }
    };

    await test.test('at 320 px all tabs are on the screen, and the badge of the keypad covers no label', async () => {
        await page.setViewportSize({ width: 320, height: 568 });
        for (const tab of ['New card', 'Refund an order', 'Take a payment']) {
            await tap(tab);
            await shoot(page, `small-320-${tab}`, false);
            const { tabsEnd, badgeTop, fieldTop } = await page.evaluate(() => {
                const label = document.querySelector('.has-keypad');
                const tabsEnd = document.querySelector('.drawer > .actions > :last-child').getBoundingClientRect().right;
                return { tabsEnd, badgeTop: Number.parseFloat(getComputedStyle(label, '::after').top), fieldTop: label.querySelector('input').offsetTop };
            });
            assert.ok(tabsEnd <= 320 && badgeTop >= fieldTop, JSON.stringify({ tab, tabsEnd, badgeTop, fieldTop }));
        }
        await page.setViewportSize(SCREENS[1]);
    });

    await test.test('loads, pay-outs and their voids', async () => {
        await tap('Top up');
        await type('card-1002@A\n10\n');
        await shows('loaded', 'Take 10.00');
        await type('card-1002@A\n3\n');
        await shows('question', 'Which task?');
        await tap('Pay out');
        await shows('inquiry', 'available');
        await tap('Pay out everything');
        await shows('cash-out', 'keeps the card');
        await audit(page);

        await tap('Void this pay-out');
        await shows('question', 'will be reversed');
        await tap('Void it');
        await shows('loaded', 'Take back the cash');

        await tap('Pay out');
        await type('card-1004@A\n');
        await shows('inquiry', 'available');
        await tap('Pay out everything');
        await shows('no', 'Hand out nothing');

        await tap('New card');
        await type('7001\n5\n');
        await shows('loaded', 'Card sold');
        await tap('Sell another');
        await type('7001\n5\n');
        await shows('no', 'already exists');
        await tap('Top up');
        await type('8001\n5\n');
        await shows('no', 'Ask a manager');
    });

    await test.test('sales, refusals and refunds', async () => {
        await tap('Take a payment');
        await chargeOrder('1', 'S-1');
        await shows('yes', 'Paid 1.00');
        await chargeOrder('1', 'S-1');
        await shows('earlier', 'needs a new order number');

        await type('7001\n12\n');
        await shows('no', 'Add another card');
        await tap('Take the available');
        await shows('partial', 'Collect the rest');
        await tap('Void this sale');
        await tap('Void it');
        await shows('voided', 'Return the other 8.00');

        await tap('Refund an order');
        await type('S-1\n7001\n1\n');
        await shows('voided', 'Hand out no cash');

        await tap('Take a payment');
        await type('card-1001@A\n30\n');
        await shows('no', 'Add another card');
        await tap('Take the available');
        await shows('partial', 'left to pay');
        await tap('Top up');
        await type('card-1001@A\n200\n');
        await tap('Void this load');
        await shows('question', 'Void only the rest?');
        await tap('Void 180');
        await shows('cash-out', 'stays booked as a load');
    });

    await test.test('a balance with packs, and an unknown result', async () => {
        await tap('Check a balance');
        await type('9001\n');
        await shows('inquiry', 'has the later packs');

        await page.route('**/v1/transfers?*', (route) => route.abort());
        await tap('Take a payment');
        await type('7001\n1\n');
        await shows('unknown', 'Hand nothing over');
        await page.unroute('**/v1/transfers?*');
        await tap('Cancel the order');
        await shows('no', 'Cancelled');
    });

    await test.test('the order number and its option are folded away only while they are empty', async () => {
        const folded = () => hidden('.task :is([name=order], [name=available])');
        assert.deepEqual(await folded(), ['order', 'available']);

        await tap('More');
        await page.getByLabel('Take what is available').tap();
        await tap('More');
        assert.deepEqual(await folded(), []);
        await page.getByLabel('Take what is available').tap();
        await page.getByLabel('Card', { exact: true }).tap();
        await chargeOrder('99', 'S-2');
        await shows('no', 'Add another card');
        assert.deepEqual(await folded(), ['order', 'available']);

        await tap('Add another card');
        assert.deepEqual([await page.getByLabel('Order number').inputValue(), await folded()], ['S-2', []]);
        await shoot(page, 'small-unfolded', false);
        await audit(page);
    });
});
