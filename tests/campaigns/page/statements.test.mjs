// The console says only what it knows: it asks what the commands ask, and names the site whose view it shows.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';

import { close, demo, get, open, post, says } from './bank.mjs';
import { attention, audit, chooseMore, fill, freeze, look, press, rows, tile, timezoneId, until } from './clerk.mjs';

after(close);

test('the retail demo', async (test) => {
    const { at } = await demo(test, '--retail');
    const page = await open(test, `${at}/#/accounts?rules`, { timezoneId, locale: 'en-GB' });
    const said = page.locator('.said:not(.past)');

    const check = async (name) => {
        await look(page, name);
        await audit(page);
    };
    const show = async (address, heading) => {
        await page.goto(`${at}/#/${address}`);
        await says(page.locator('h1'), heading);
    };
    const statusOf = async (site) => (await get(at, '/v1/status')).nodes[site];
    const setLinksOfC = async (action) => {
        await until(async () => action === 'heal' || (await statusOf('A')).height === (await statusOf('C')).height);
        for (const other of ['A', 'B']) await post(at, `/demo/links/${other}/C/${action}`);
        await until(async () => (await statusOf('C')).peers_up?.length === (action === 'cut' ? 0 : 2));
    };

    await test.test('a rule that covers the sites’ own accounts asks, and one that covers nothing gets a note', async () => {
        for (const [Accounts, names] of [['c*', 'cash'], ['*', 'float, cash and sales']]) {
            await fill(page.locator('.panel'), { Accounts, 'Expire after': '1y', 'Unspent funds go to': 'cash@A' });
            await press(page, 'Set the rule');
            await says(said, new RegExp(`^This rule also covers ${names}, so the money .* Rules are permanent`));
            await check('rule-question');
            await press(page, 'Cancel');
            await says(said, 'Nothing was changed.');
        }
        assert.deepEqual((await get(at, '/v1/expiry')).rules, []);

        await fill(page.locator('.panel'), { Accounts: 'gfit-*' });
        await press(page, 'Set the rule');
        await says(said, /^The rule is set\..*No account begins with gfit- so far\./);
    });

    await test.test('a rule that gets packs needs a stated grace period', async () => {
        const grace = page.getByLabel('Grace period');
        const packs = page.getByLabel('is a pack');
        await packs.check();
        await says(page.locator('.panel .notice'), /Expired packs can pay until it ends.*This rule has 30 days/);
        assert.equal(await grace.inputValue(), '');
        await check('rule-packs');
        await packs.uncheck();
        assert.equal(await grace.inputValue(), '30');

        await packs.check();
        await grace.fill('1.5');
        await press(page, 'Set the rule');
        await says(said, 'The grace period shrinks from 30 days to 1 day 12 hours');
        await press(page, 'Change the rule');
        await says(said, 'Funds are swept 1 day 12 hours after a pack expires.');
    });

    await test.test('Back returns to the same page of a list, and a file is named after its scope', async () => {
        await show('payments', 'Payments');
        await press(page, 'Next');
        await says(page.locator('.pager'), '26 to 50');
        const first = await rows(page).first().locator('.title a').getAttribute('href');
        await rows(page).first().locator('.title a').click();
        await page.locator('.payment').waitFor();
        await page.goBack();
        await says(page.locator('.pager'), '26 to 50');
        assert.equal(await rows(page).first().locator('.title a').getAttribute('href'), first);

        const names = new Set();
        const views = { 'today': 'Today', 'payments?account=sales@A': 'Payments', 'report': 'Report', 'payments?account=sales@B': 'Payments', 'report?site=B': 'Report' };
        for (const [address, heading] of Object.entries(views)) {
            await show(address, heading);
            const saved = page.waitForEvent('download');
            await press(page, 'Download CSV');
            names.add((await saved).suggestedFilename().replace(/(as-of-)?\d{4}-\d\d-\d\d/, 'DAY'));
        }
        const expected = ['sales', 'payments-account-sales@A', 'report', 'payments-account-sales@B', 'report-site-B'];
        assert.deepEqual([...names], expected.map((name) => `${name}-DAY.csv`));
        await page.locator('[name=site]').selectOption('');
    });

    await test.test('the second half of a double click hits nothing that has moved under the pointer', async () => {
        const hold = { from: 'card-1001@A', to: 'sales@A', until_ms: Date.now() + 86_400_000 };
        for (const amount of [100, 200]) await post(at, '/v1/holds', { ...hold, amount });
        await show('accounts/card-1001@A', 'card-1001@A');
        const charge = page.getByRole('button', { name: 'Charge' });
        await charge.first().hover();

        await page.mouse.down();
        await page.mouse.up();
        await says(said, 'was charged');
        await until(async () => await charge.count() === 1);
        await charge.hover();
        await page.mouse.down({ clickCount: 2 });
        await page.mouse.up({ clickCount: 2 });
        await check('hold-charged');
        assert.equal((await get(at, '/v1/accounts/card-1001@A/holds')).holds.length, 1);
    });

    await test.test('an open Today sees the advance of a partitioned site, and the total after its repayment', async () => {
        const outstanding = tile(page, 'Outstanding').locator('strong');
        const cents = async () => Number((await outstanding.textContent()).replace(/\D/g, ''));
        await post(at, '/v1/settlements', {});
        await show('today', 'Today');
        const before = await cents();
        await setLinksOfC('cut');
        await says(attention(page), 'C is unreachable');

        await post(at, '/v1/transfers', { from: 'card-1002@A', to: 'sales@C', amount: 500, at: 'C', alone: true });
        await says(attention(page), /5\.00\sEUR in open advances/);
        await setLinksOfC('heal');
        await says(attention(page), 'No open advances');
        await until(async () => await cents() === before - 500);
    });

    await test.test('the page of a partitioned site’s card names the site whose view it shows', async () => {
        await setLinksOfC('cut');
        await show('accounts/card-1025@C', 'card-1025@C');
        await says(page.locator('.summary > div > .notice'), /C is unreachable or slow.*C cannot reach A \(this site\) and B/);
        await freeze(page);
        await says(said, 'card-1025@C is frozen.');
        assert.doesNotMatch(await page.locator('main').innerText(), /is offline|still accept|B is unreachable/);
        await check('partitioned-card');
    });

    await test.test('a change that needs a killed site names that site, and shows no raw error', async () => {
        await post(at, '/demo/nodes/C/kill');
        await show('accounts/card-1026@C', 'card-1026@C');
        await chooseMore(page, 'Refill');
        await fill(page.locator('.panel'), { 'Amount': '5', 'Paid from': 'cash@C' });
        await press(page, 'Set the refill');
        await says(said, /^Not doneSite C is unreachable, so this change was not made\. Try again when the site is back\.$/);
        await check('home-killed');
    });

    await test.test('without a majority, an unknown payee is unknown, and a statement agrees with its balance', async () => {
        await post(at, '/demo/nodes/B/kill');
        await until(async () => (await statusOf('A')).peers_up?.length === 0);
        await show('watch', 'Paxos');
        await fill(page, { From: 'A', To: 'nobody@B', Amount: '1' });
        await press(page, 'Pay');
        await says(page.locator('.way .no'), /^Not paid\. nobody@B is an unknown account\. A reaches no majority(?!.*funds)/);

        await post(at, '/v1/transfers', { from: 'A', to: 'B', amount: 700 });
        await show('accounts/B', 'B');
        await says(page.locator('.summary .notice'), /The balance does not include 7\.00\sEUR that arrives when its payment is settled/);
        await says(page.locator('.available'), '100.00');
        assert.doesNotMatch(await page.locator('.statement').textContent(), /107\.00/);
        await check('unsettled-credit');
    });
});
