// What a manager reads: the words of each row, the three answers of Today, the page of a card, and the navigation.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { after, test } from 'node:test';

import { activityOf } from '../../../src/http/console/counter/takings.js';
import { close, directory, get, open, paxbank, post, says } from './bank.mjs';
import { readyNode } from './chain.mjs';
import { attention, audit, chooseMore, csv, fill, hasRows, look, PHONE, press, rows, tile, timezoneId, until, visit, WIDE } from './clerk.mjs';

after(close);

const CARD = 'card-600471569954@hq';
const SECOND_CARD = 'card-600471561234@hq';

/** Starts a site that is the only one of its ledger. */
async function site(test, name, accounts) {
    const genesis = `${directory(test)}/genesis.toml`;
    const lines = Object.entries(accounts).map(([account, amount]) => `"${account}" = ${amount}.00`);
    writeFileSync(genesis, `nodes = ["${name}"]\nunit = "EUR:2"\n[accounts]\n${lines.join('\n')}\n`);

    const { at, clients } = await readyNode(test, '--id', name, '--store', `redb:${genesis}.store`, '--genesis', genesis);
    const run = (command) => paxbank(...command.split(' '), '--nodes', clients);
    const pay = async (from, to, amount, more) => {
        const { id, outcome } = await post(at, '/v1/transfers?wait=settled', { from, to, amount, ...more });
        assert.equal(outcome, 'approved');
        return id;
    };
    return { at, run, pay };
}

/** Returns the rows of a list as lines, without their times. */
const linesOf = (page) => rows(page).evaluateAll((all) => all.map((row) => [...row.cells]
    .filter((cell) => !cell.matches('.time')).map((cell) => cell.textContent.replaceAll('\u00a0', ' ')).filter(Boolean).join(' | ')));

test('a label is never a guess', () => {
    const books = { sales: ['sales@A'], cash: ['cash@A', 'cash@B'], prefixes: ['card-'] };
    const words = (from, to, more) => {
        const { label, site, cards } = activityOf({ parts: from.split(' ').map((payer) => ({ from: payer, to })), ...more }, books);
        return [label, site, ...cards].filter(Boolean).join(' ');
    };

    for (const [expected, ...payment] of [
        ['Sale A card-1@B', 'card-1..B@A', 'sales@A'],
        ['Sale A card-1@A card-2@A', 'card-1@A card-2@A', 'sales@A'],
        ['Load B card-1@A', 'cash@B', 'card-1@A'],
        ['Load C card-1@A', 'cash@A', 'card-1@A', { note: 'cash: at site C' }],
        ['Expired A card-1@B', 'card-1@B', 'sales@A', { due: 'expired' }],
        ['Expiry reversed A card-1@B', 'cash@A', 'card-1@B', { refund_of: '1', returns_sweep: true }],
        ['Withdrawal A', 'sales@A', 'cash@A', { note: 'pay-out' }],
        ['Withdrawal A', 'sales@A', 'card-1@A'],
        ['Withdrawal reversed A', 'card-1@A', 'sales@A', { refund_of: '1' }],
        ['Refill A plan-ann@B', 'treasury@A', 'plan-ann@B', { due: 'refill' }],

        // The user may not read the accounts of C.
        ['Payment', 'cash@C', 'card-1@A', { note: 'cash' }],
        ['Payment', 'cash@C', 'sales@A'],
        ['Payment', 'card-1@A cash@A', 'sales@A'],
        ['Payment', 'cash@A', 'float@A', { note: 'non-cash' }],
        ['Payment', 'treasury@A', 'sales@A'],
        ['Payment', 'sales@A', 'treasury@A', { refund_of: '1' }],
        ['Payment', 'cash@A', 'bank@A', { note: 'cash: deposit' }],
        ['Payment', 'bank@A', 'cash@A', { note: 'pay-out' }],
        ['Payment', 'A', 'B'],
        ['Payment', 'plan-ann@A', 'used@A'],
    ]) assert.equal(words(...payment), expected, JSON.stringify(payment));
});

test('a manager of a gift card business', async (test) => {
    const { at, run, pay } = await site(test, 'hq', { 'sales@hq': 0, 'cash@hq': 1000, 'card-1001@hq': 20, 'member-123456789012@hq': 5 });
    await run('expiry --for card-6* --rest-to cash@hq');
    await post(at, '/v1/accounts', { account: CARD, expires_ms: Date.UTC(2099, 0, 16) });

    const load = await pay('cash@hq', CARD, 5000, { note: 'cash' });
    const sale = await pay(CARD, 'sales@hq', 1390, { reference: '600471569954/1', note: 'Lunch' });
    await pay('sales@hq', CARD, 390, { refund_of: sale });
    await pay(CARD, 'cash@hq', 100, { refund_of: load });
    await pay('cash@hq', 'card-1001@hq', 200, { refund_of: await pay('card-1001@hq', 'cash@hq', 500, { note: 'pay-out' }) });
    await pay(CARD, SECOND_CARD, 900, { open: true });
    await pay('member-123456789012@hq', 'sales@hq', 100);

    const page = await open(test, `${at}/#/payments`, { timezoneId, locale: 'en-GB' });
    const outstanding = tile(page, 'Outstanding');

    await test.test('each row says what happened, and only lists mask the number of a card', async () => {
        await says(rows(page), 'refund of •••• 9954/1');
        assert.deepEqual(await linesOf(page), [
            'Payment | member-123456789012@hq → sales@hq | 1.00 EUR',
            'Payment | card-•••• 9954@hq → card-•••• 1234@hq | 9.00 EUR',
            'Pay-out reversed | hq | card-1001@hq | refund of a payment | -2.00 EUR',
            'Pay-out | hq | card-1001@hq | 2.00 EUR refunded | 5.00 EUR',
            'Load reversed | hq | •••• 9954 | refund of a payment | -1.00 EUR',
            'Refund | hq | •••• 9954 | refund of •••• 9954/1 | -3.90 EUR',
            'Sale | hq | •••• 9954 | •••• 9954/1 · Lunch3.90 EUR refunded | 13.90 EUR',
            'Load | hq | •••• 9954 | cash1.00 EUR refunded | 50.00 EUR',
        ]);
        assert.equal((await csv(page)).filter((line) => line.includes(CARD)).length, 5);

        for (const view of ['Today', 'Accounts', 'Report']) {
            await visit(page, view);
            await says(rows(page), '•••• 9954');
            assert.doesNotMatch(await page.locator('main').innerText(), /6004/, view);
        }
    });

    await test.test('the page of a card leads with its number, balance, state and date, and a row opens its payment', async () => {
        await rows(page).filter({ hasText: '•••• 9954' }).click();
        await says(page.locator('.summary'), /^Card 6004 7156 9954 Account card-600471569954@hq30\.00\sEUR availableStateActiveValid through\d+ Jan 2099/);
        await says(rows(page), 'refund of •••• 9954/1');
        assert.deepEqual((await linesOf(page)).map((line) => line.replace(/ \| .*(?= \| [-+])/, '')), [
            'Payment | -9.00 | 30.00', 'Load reversed | -1.00 | 39.00', 'Refund | +3.90 | 40.00', 'Sale | -13.90 | 36.10', 'Load | +50.00 | 50.00', 'Opened | 0.00',
        ]);

        await rows(page).filter({ hasText: 'Lunch' }).locator('.time').click();
        await says(page.locator('.payment'), `From${CARD}`);
        await page.goBack();
    });

    await test.test('the page of a payment leads with its kind, amount, state and refund, and folds its block and id', async (test) => {
        const other = await open(test, `${at}/#/payments/${sale}`, { timezoneId, locale: 'en-GB' });
        await says(other.locator('.summary'), /^Sale 13\.90\sEURStatePartly refundedSitehqTime.*3\.90\sEUR of it was refunded\.Refund this paymentPrint a copy$/);
        assert.deepEqual(await other.locator('h1').allTextContents(), ['Sale 13.90\u00a0EUR']);
        assert.doesNotMatch(await other.locator('main').innerText(), new RegExp(`block \\d|${sale}`));
        await look(other, 'sale');

        await other.getByText('Block and id').click();
        await press(other, 'Refund this payment');
        assert.match(await other.locator('main').innerText(), new RegExp(`Settled in block \\d+\\s+Id\\s+${sale}`));
        await audit(other);

        await other.goto(`${at}/#/payments/${load}`);
        await says(other.locator('h1'), 'Load 50.00');
        await rows(other).getByRole('link').click();
        await says(other.locator('.summary'), /^Load reversed 1\.00\sEURStateCompleted/);

        const { id } = await post(at, '/v1/transfers', { from: CARD, to: 'sales@hq', amount: 99_900 });
        await other.goto(`${at}/#/payments/${id}?from=${CARD}`);
        await says(other.locator('.summary'), /^Payment.*StateRefused.*Not paid\. Insufficient funds/);
        assert.equal(await other.locator('.summary button').count(), 0);
        await look(other, 'refused');
    });

    await test.test('the rarer actions are in one menu, which works with a keyboard and fits a phone', async () => {
        const buttons = () => page.locator('.summary').getByRole('button').allTextContents();
        await page.setViewportSize(PHONE);
        await page.getByRole('button', { name: 'Freeze' }).waitFor();
        assert.deepEqual(await buttons(), ['Top up', 'Pay out', 'Freeze', 'More']);

        await page.getByRole('button', { name: 'More' }).press('Enter');
        assert.deepEqual((await buttons()).slice(4), ['Replace a lost card', 'Place a hold', 'Expiry', 'Refill']);
        const { x, width } = await page.locator('.summary .items').boundingBox();
        assert.ok(x >= 0 && x + width <= PHONE.width);
        await audit(page);

        await page.keyboard.press('Tab');
        await page.keyboard.press('Escape');
        assert.deepEqual([(await buttons()).length, await page.evaluate(() => document.activeElement.textContent)], [4, 'More']);

        await chooseMore(page, 'Replace a lost card');
        assert.equal(await page.evaluate(() => document.activeElement.name), 'card');
        await page.setViewportSize(WIDE);
    });

    await test.test('Watch and Tour are apart from the daily views', async () => {
        const links = () => page.getByRole('navigation').getByRole('link').allTextContents();
        assert.deepEqual(await links(), ['Counter', 'Today', 'Payments', 'Accounts', 'Shops', 'Report', 'Advances']);
        await press(page, 'Cluster');
        assert.deepEqual((await links()).slice(7), ['Watch', 'Tour']);
        await audit(page);
    });

    await test.test('the outstanding balance is read once and on request, and delays no other figure', async () => {
        const reports = [];
        await page.route('**/v1/report?*', (route) => reports.push(route));
        await visit(page, 'Today');
        await says(tile(page, 'Net sales'), '11.00 EUR');
        assert.deepEqual((await page.locator('.overview h2').allTextContents()).filter((title) => /Net|Needs|Out/.test(title)), ['Net sales', 'Needs attention', 'Outstanding on cards']);
        await says(attention(page), 'Nothing right now');

        await until(() => reports.length > 0);
        await pay(CARD, 'sales@hq', 100);
        await says(tile(page, 'Net sales'), '12.00 EUR');
        await reports[0].continue();
        await says(outstanding, /55\.00 EURon all cards, as of \d+ \w+ \d+, \d\d:\d\d$/);

        await pay(CARD, 'sales@hq', 100);
        await says(tile(page, 'Net sales'), '13.00 EUR');
        assert.deepEqual(reports.map((route) => new URL(route.request().url()).searchParams.get('by')), ['site']);

        // A failed refresh leaves no figure that could pass for the new one.
        await press(page, 'Refresh');
        await until(() => reports.length > 1);
        await reports[1].abort();
        await says(outstanding, /RefreshThe cards could not be added up\. The node is not responding\.$/);
        await page.unroute('**/v1/report?*');
        await press(page, 'Refresh');
        await says(outstanding, '54.00 EUR');
    });

    await test.test('it leaves out points and their pool, counts each card once, and leaves out accounts that only contain a prefix', async () => {
        for (const command of ['unit PTS:0 --for pts-* --yes', 'open pts-pool@hq', 'supply 1000000 --at pts-pool@hq']) await run(command);
        await pay('cash@hq', 'ecard-1@hq', 1000, { open: true });

        // An access file with these patterns for its tills would give the same answer.
        const rights = { ...await get(at, '/v1/rights'), cards: ['card-*@*', 'ecard-*@*', 'pts-*@*'] };
        await page.route('**/v1/rights', (route) => route.fulfill({ json: rights }));
        await page.reload();
        await says(outstanding, /Refresh64\.00 EURon all/);

        await pay('cash@hq', 'discard-bin@hq', 700, { open: true });
        await pay(CARD, 'sales@hq', 100);
        await press(page, 'Refresh');
        await says(outstanding, /Refresh63\.00 EURon all/);

        const today = new Date().toLocaleDateString('sv', { timeZone: timezoneId });
        const { lines } = JSON.parse(await run(`report --from ${today} --to ${today} --zone ${timezoneId} --output json`));
        const cards = lines.filter(({ account }) => /^e?card-/.test(account));
        assert.equal(cards.reduce((total, line) => total + line.after, 0), 6300);
        await look(page, 'two-units');
    });

    await test.test('the field for the sales account is shown only until its name works', async () => {
        const field = page.getByLabel('Sales account');
        const rename = async (name) => {
            await field.fill(name);
            await field.press('Enter');
        };
        assert.ok(await field.isHidden());

        await press(page, 'Change');
        await rename('slaes');
        await says(page.getByRole('alert'), 'No account has this name.');
        await rename('sales');
        await field.waitFor({ state: 'hidden' });
        await says(tile(page, 'Net sales'), '14.00 EUR');
    });
});

test('the outstanding balance is right if a site has the prefix in its name, and absent without cards', async (test) => {
    const { at, pay } = await site(test, 'card-shop', { 'sales@card-shop': 0, 'cash@card-shop': 1000 });
    const page = await open(test, at, { timezoneId });
    await says(tile(page, 'Net sales'), '0.00 EUR');
    await tile(page, 'Outstanding').waitFor({ state: 'hidden' });

    await pay('cash@card-shop', 'card-1@card-shop', 500, { open: true });
    await page.reload();
    await says(tile(page, 'Outstanding'), /Refresh5\.00 EUR/);
});

test('a rule with packs keeps them, and their dates are not those of the account', async (test) => {
    const { at, pay } = await site(test, 'hq', { 'treasury@hq': 1000, 'breakage@hq': 0 });
    const page = await open(test, `${at}/#/accounts`, { timezoneId, locale: 'en-GB' });
    const said = page.locator('.said');
    const setRule = async (values, result) => {
        await fill(page.locator('.panel'), values);
        await press(page, 'Set the rule');
        await says(said, result);
    };

    await press(page, 'Expiry rules');
    await page.getByLabel('is a pack').check();
    await setRule({ 'Accounts': 'packs-*', 'Unspent funds go to': 'breakage@hq' }, 'Enter the time after which a pack expires.');
    await page.getByLabel('renews').check();
    await setRule({ 'Expire after': '1y' }, 'but not both');
    await page.getByLabel('renews').uncheck();
    await setRule({}, '1 day after a pack expires');
    await pay('treasury@hq', 'packs-ann@hq', 500, { open: true });

    await page.reload();
    await press(page, 'Expiry rules');
    await press(page, 'Edit packs-*');
    await setRule({ 'Expire after': '2y' }, 'The rule is set.');
    await says(page.locator('.panel'), 'packs-* have packs that each expire after 2 years');
    await pay('treasury@hq', 'packs-ann@hq', 300);
    await pay('packs-ann@hq', 'treasury@hq', 100);

    const { packs } = await get(at, '/v1/accounts/packs-ann@hq');
    const [first, second] = packs.map(({ valid_through: day }) => new Date(day).toLocaleDateString('en-GB', { dateStyle: 'medium', timeZone: 'UTC' }));
    await fill(page, { 'Expires before': packs[1].valid_through });
    await hasRows(page, 1);
    assert.deepEqual(await linesOf(page), [`packs-ann@hq | ${first} for a pack of 4.00 EUR | 7.00 EUR`]);

    await rows(page).getByRole('link').click();
    await says(page.locator('.balance'), '7.00 EUR availableStateActiveExpiryPack by pack');
    assert.deepEqual(await linesOf(page.locator('.packs')), [`Valid through ${first} | 4.00 EUR`, `Valid through ${second} | 3.00 EUR`]);
    await press(page, 'More');
    assert.deepEqual(await page.locator('.summary .items button').allTextContents(), ['Replace a lost card', 'Place a hold']);
    await look(page, 'packs');
});
