// The counter in a browser that is killed.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { demo, directory, openProfile, says } from './bank.mjs';
import { fill, press } from './clerk.mjs';

test('an order that was paid just before the browser was killed is shown again', async (test) => {
    const { at } = await demo(test);
    const profile = directory(test);
    const page = await openProfile(test, profile, `${at}/#/counter`);
    const session = await page.context().browser().newBrowserCDPSession();
    const { processInfo } = await session.send('SystemInfo.getProcessInfo');

    const paid = new Promise((resolve) => { page.route('**/v1/transfers?*', (route) => resolve(route.fetch())); });
    await fill(page.locator('.panel'), { 'Card': 'card:ann@A', 'Amount': '7', 'Paid to': 'B@B' });
    await press(page, /^Charge \d/);
    assert.ok((await paid).ok());

    // Playwright gives the browser a process group of its own, whose leader may be the script that has started it.
    const { id } = processInfo.find(({ type }) => type === 'browser');
    const group = Number(readFileSync(`/proc/${id}/stat`, 'utf8').split(') ').at(-1).split(' ')[2]);
    const closed = page.context().waitForEvent('close');
    process.kill(-group, 'SIGKILL');
    await closed;

    const next = await openProfile(test, profile, `${at}/#/counter`);
    await says(next.locator('#unresolved'), /An earlier order was paid.*The payment of 7 /);
});
