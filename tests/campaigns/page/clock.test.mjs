// The web console in a demo whose clock has moved.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';

import { close, demo, get, open, post, says } from './bank.mjs';
import { chooseMore } from './clerk.mjs';

after(close);

test('holds, ids and Today follow the clock of the demo', async (test) => {
    const { at } = await demo(test);
    const { now_ms } = await post(at, '/v1/demo/advance', { by: '400d' });

    const page = await open(test, `${at}/#/accounts/A`, { timezoneId: 'UTC', locale: 'en-GB' });
    await chooseMore(page, 'Place a hold');
    await page.getByLabel('For', { exact: true }).fill('B');
    await page.locator('.panel').getByLabel('Amount').fill('5');
    await page.getByRole('button', { name: 'Hold', exact: true }).click();
    await page.getByText('5 is held for B.').waitFor();

    const { holds: [hold] } = await get(at, '/v1/accounts/A/holds');
    const idMs = [...hold.id.slice(0, 10)].reduce((ms, digit) => ms * 32 + '0123456789ABCDEFGHJKMNPQRSTVWXYZ'.indexOf(digit), 0);
    assert.ok(hold.until_ms > now_ms && Math.abs(idMs - now_ms) < 3_600_000, JSON.stringify(hold));

    await page.goto(`${at}/#/today`);
    await says(page.locator('main'), new RegExp(`\\d+ \\w+ ${new Date(now_ms).getUTCFullYear()} · console of site A`));
});
