// What a person does with the back office.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

import axe from 'axe-core';

import { shoot } from './bank.mjs';

export const [WIDE, PHONE] = [{ width: 1280, height: 900 }, { width: 360, height: 740 }];

export const TABLET = { viewport: { width: 820, height: 1180 }, hasTouch: true, isMobile: true };

/** A zone in which it is about noon, so that no test runs into the next day. */
const hours = new Date().getUTCHours() - 12;
// The browser would rename Etc/GMT+0 to UTC, for which a CSV file has other titles.
export const timezoneId = hours === 0 ? 'UTC' : `Etc/GMT${hours < 0 ? '' : '+'}${hours}`;

export async function until(holds) {
    for (const end = Date.now() + 60_000; !await holds(); await sleep(200)) assert.ok(Date.now() < end, `never: ${holds}`);
}

export const press = (page, name) => page.getByRole('button', { name, exact: true }).click();
export const tile = (page, title) => page.locator('.tile', { has: page.getByRole('heading', { name: title }) });
export const attention = (page) => page.locator('.attention');
export const rows = (page) => page.locator('.list tbody tr');
export const hasRows = (page, count) => page.waitForFunction((wanted) => document.querySelectorAll('.rows[aria-busy=false] tbody tr').length === wanted, count);

/** Ends the step of a paused replay. It stays on the screen for a moment, so a test that read it again would skip the next one. */
export async function nextStep(page) {
    const shown = await page.locator('.round .now').elementHandle();
    await press(page, 'Next step');
    await page.waitForFunction((line) => !line.matches('.round .now'), shown);
}

export async function visit(page, name) {
    const menu = page.getByRole('button', { name: 'Menu', expanded: false });
    if (await menu.isVisible()) await menu.click();
    const link = page.locator('nav a', { hasText: name });
    const cluster = page.getByRole('button', { name: 'Cluster' });
    if (['Watch', 'Tour'].includes(name) && await link.isHidden()) await cluster.click();
    await link.click();
    // The link is marked when its view is drawn. Until then, the page has the old view or none.
    await page.locator('nav [aria-current=page]', { hasText: name }).waitFor({ state: 'attached' });
}

/** Chooses one of the rarer actions on the page of an account. */
export async function chooseMore(page, name) {
    await press(page, 'More');
    await press(page, name);
}

export async function freeze(page) {
    await press(page, 'Freeze');
    await press(page, 'Freeze it');
}

export async function fill(page, values) {
    for (const [label, value] of Object.entries(values)) await page.getByLabel(label).fill(value);
}

/** Returns the ids of the orders that the browser has in IndexedDB. */
export const storedOrders = (page) => page.evaluate(() => new Promise((resolve) => {
    indexedDB.open('paxbank-orders').onsuccess = ({ target: { result: database } }) => {
        const orders = database.transaction('orders').objectStore('orders').getAll();
        orders.onsuccess = () => resolve(orders.result.map(({ body }) => body.id));
    };
}));

export async function csv(page) {
    const saved = page.waitForEvent('download');
    await press(page, 'Download CSV');
    return readFileSync(await (await saved).path(), 'utf8').trim().split(/\r?\n/);
}

/** Checks that the page fits a phone, and keeps pictures of both sizes. */
export async function look(page, name) {
    const before = page.viewportSize();
    for (const [size, viewport] of Object.entries({ wide: WIDE, phone: PHONE })) {
        await page.setViewportSize(viewport);
        assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), viewport.width, `${name} is not scrolled sideways`);
        await shoot(page, `office-${name}-${size}`);
    }
    await page.setViewportSize(before);
}

/** Checks the accessibility of the page as it is now. */
export async function audit(page) {
    if (!await page.evaluate(() => 'axe' in window)) await page.evaluate(axe.source);
    const violations = await page.evaluate(async () => (await window.axe.run({ resultTypes: ['violations'], preload: false })).violations);
    assert.deepEqual(violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${page.url()} ${id}: ${html}`)), []);
}
