// What the console concludes from the answers to an order, and which time it puts into ids.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, test } from 'node:test';

import { withoutRawErrors } from '../../../src/http/console/wording.js';
import { close, demo, get, open, says } from './bank.mjs';
import { fill, freeze, press, storedOrders, until } from './clerk.mjs';

after(close);

/** The card that the demo opens with. */
const CARD = 'card:ann@A';

const TABLE = JSON.parse(readFileSync(new URL('answers.json', import.meta.url)));
const TRANSFERS = '**/v1/transfers?*';

const play = ({ status, body }) => (route) => (status ? route.fulfill({ status, body: typeof body === 'string' ? body : JSON.stringify(body) }) : route.abort());
const answer = (name) => play(TABLE.answers.find((one) => one.name === name));
const afterPaying = (respond) => (route) => route.fetch().then(() => respond(route));

test('answers to orders', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, `${at}/#/counter`);
    const funds = async (account = CARD) => (await get(at, `/v1/accounts/${account}`)).spendable;

    /** Gives the next attempts these answers, and later ones those of the node. Returns the ids that are sent. */
    const script = async (...responses) => {
        const ids = [];
        await page.unroute(TRANSFERS);
        await page.route(TRANSFERS, (route) => {
            ids.push(route.request().postDataJSON().id);
            return responses.length ? responses.shift()(route) : route.continue();
        });
        return ids;
    };
    const sell = async (kind, text) => {
        await fill(page.locator('.panel'), { 'Card': CARD, 'Amount': '1', 'Paid to': 'B@B' });
        await press(page, /^Charge \d/);
        await says(page.locator(`.said.${kind}:not(.past)`), text);
    };

    await test.test('the console reads the table of answers as the packages do', async () => {
        const readings = await page.evaluate(async (answers) => {
            const { classify } = await import('./page/answers.js');
            return answers.map(({ name, status, body }) => [name, ...[false, true].map((isInDoubt) => {
                const { verdict, nextStep } = classify(status, body, isInDoubt);
                return { verdict, next_step: nextStep };
            })]);
        }, TABLE.answers);
        assert.deepEqual(readings, TABLE.answers.map(({ name, first, in_doubt }) => [name, first, in_doubt]));
    });

    await test.test('an error of a gateway is repeated with the same id', async () => {
        const before = await funds();
        const ids = await script(afterPaying(answer("a gateway's error as a string")), answer("a gateway's null"));
        await sell('yes', /^Paid 1/);
        assert.deepEqual([ids, await funds()], [Array(3).fill(ids[0]), before - 1]);
    });

    await test.test('a rejection is final only if no earlier attempt is in doubt', async () => {
        await script(answer('an invalid request'));
        await sell('no', 'Not paid');

        for (const name of ['an invalid request', 'a missing permission', 'a conflict with a paid order', "a gateway's rejection as JSON"]) {
            const ids = await script(afterPaying(answer('a broken connection')), answer(name));
            await sell('unknown', /may have been made.*Ask your manager.*Stop checking/);
            assert.equal(ids.length, 2, 'an order that needs a person is not repeated');
            assert.equal(await page.getByRole('button', { name: 'Print receipt' }).count(), 0);
            await press(page, 'Check again');
            await says(page.locator('.said.yes'), /^Paid 1/);
        }
    });

    await test.test('an id is replaced only if it cannot have paid', async () => {
        const before = await funds();
        const renewed = await script(answer('a refusal after a stall'), answer('an order with an id from the future'));
        await sell('yes', /^Paid 1/);
        const kept = await script(afterPaying(answer('a broken connection')), answer('an order with an id from the future'));
        await sell('yes', /^Paid 1/);

        assert.deepEqual([new Set(renewed).size, new Set(kept).size, await funds()], [3, 1, before - 2]);
        assert.deepEqual(await page.evaluate(() => Object.keys(localStorage)), ['paxbank-sales']);
        await until(async () => (await storedOrders(page)).length === 0);
    });

    await test.test('ids keep the time of the site when the clock of the tablet jumps', async () => {
        for (const hours of [30, -60]) {
            await page.evaluate((ms) => {
                const { now } = Date;
                Date.now = () => now() + ms;
            }, hours * 3_600_000);
            const ids = await script();
            await sell('yes', /^Paid 1/);
            const time = await page.evaluate(async (id) => (await import('./page/ids.js')).timeOf(id), ids[0]);
            assert.ok(Math.abs(time - Date.now()) < 3_600_000, new Date(time).toISOString());
        }
    });

    await test.test('the Pay form does not deny a payment whose answer was lost', async () => {
        const before = await funds('A');
        await page.goto(`${at}/#/watch`);
        await script(afterPaying(answer('a broken connection')), answer('a node that is not ready'), answer('an invalid request'));
        await press(page, 'Pay');
        await says(page.locator('.try .unknown'), 'may have been made');
        await press(page, 'Check again');
        await page.getByText('It is paid.').waitFor();
        assert.equal(await funds('A'), before - 10);
    });

    await test.test('a freeze whose answer was lost stays unknown after a rejection', async () => {
        await page.goto(`${at}/#/accounts/A`);
        for (const [name, advice] of [['a broken connection', 'Press the button again'], ['an invalid request', 'Ask your manager']]) {
            await page.route('**/state?*', answer(name), { times: 1 });
            await freeze(page);
            await says(page.locator('.said.unknown'), advice);
        }
    });
});

test('no message has the words of the operating system', () => {
    const refused = '127.0.0.1:4 cannot be reached: Connection refused (os error 111)';
    for (const [raw, shown] of [
        [refused, 'A site is unreachable.'],
        [`Node C, the home site of c@C, is unreachable, so nothing was sent: ${refused}`, 'Node C, the home site of c@C, is unreachable, so nothing was sent.'],
        [`No decision arrived within 4.0s. Last error: ${refused}`, 'No decision arrived within 4.0s.'],
        ['the store has failed: No space left on device (os error 28)', 'the store has failed: No space left on device'],
    ]) assert.equal(withoutRawErrors(raw), shown);
});
