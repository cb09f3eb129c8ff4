// The page as head office and a service desk use it: customers, shops and turnover.

import assert from 'node:assert/strict';
import { appendFileSync, writeFileSync } from 'node:fs';
import { after, test } from 'node:test';

import { close, directory, enterDirectory, get, node, open, paxbank, post, says } from './bank.mjs';
import { chain } from './chain.mjs';
import { attention, csv, fill, hasRows, look, press, rows, tile, timezoneId, visit } from './clerk.mjs';

after(close);

const ANN = '7c9e6679-7425-40de-944b-e07fc1f90ae7';
const [PROMO, CARD, LINE, POINTS] = ['promo:', 'card:', 'line:', 'pts-'].map((kind) => `${kind}${ANN}@hq`);
const ACCOUNTS = [`"${PROMO}" = 5.00`, `"${CARD}" = 40.00`, `"${LINE}" = 100.00`, '"bob@hq" = 50.00', '"cash@hq" = 1000.00'];

test('head office of a chain', async (test) => {
    const { hq: { at, clients }, north, south } = await chain(test, { north: 500, south: 500 }, ACCOUNTS);
    await paxbank('unit', 'PTS:0', '--for', 'pts-*', '--yes', '--nodes', clients);
    await post(at, '/v1/accounts', { account: POINTS });
    await paxbank('supply', '1200', '--at', POINTS, '--nodes', clients);
    const pay = (body) => post(at, '/v1/transfers?wait=settled&within_ms=30000', body);
    await pay({ from: [PROMO, CARD, LINE], to: 'sales@north', amount: 1250, reference: 'order 1' });
    await post(at, '/v1/batches?wait=settled', { transfers: Array(24).fill({ from: 'bob@hq', to: 'sales@south', amount: 100 }) });
    const page = await open(test, `${at}/#/payments`, { timezoneId });

    await test.test('several payers are one row and one card, with refunds and their reasons', async () => {
        await hasRows(page, 25);
        await says(rows(page).last(), /promo:.*, card:.*12\.50/);
        assert.ok(await page.getByRole('button', { name: 'Next' }).isHidden());
        await page.goto(`${at}/#/payments/order 1`);
        await page.getByText('Refund this payment').click();
        await says(page.locator('.payment'), /^Payment 12\.50\sEUR.*Frompromo:.*5\.00\sEURcard:.*7\.50\sEUR/);
        await fill(page, { Amount: '9', Reason: '<b>stale</b> bread' });
        await press(page, 'Refund');
        await says(rows(page), /<b>stale<\/b> bread-9\.00/);
        await post(at, '/v1/settlements', {});
        await page.reload();
        await page.getByText('Refund this payment').click();
        await says(rows(page), /bread-9\.00/);
        assert.deepEqual([await page.locator('.payment').count(), await rows(page).count(), await page.getByLabel('Amount').inputValue()], [1, 1, '3.50']);
        await look(page, 'payment');
    });

    await test.test('a UUID leads to all accounts of a customer, and one step freezes them', async () => {
        await page.goto(`${at}/#/accounts/${CARD}`);
        await press(page, 'Top up');
        await fill(page, { Amount: '10', Reason: 'goodwill' });
        await press(page, 'Load the card');
        await says(page.locator('.said'), 'was loaded');
        await post(at, '/v1/settlements', {});
        await visit(page, 'Accounts');
        await fill(page, { Search: ANN.toUpperCase() });
        await says(tile(page, 'Available'), /151\.50\sEUR3 accounts/);
        await says(tile(page, 'Available'), /1\s200\sPTS1 account/);
        await hasRows(page, 3);
        await says(rows(page), 'goodwill');
        const points = await page.locator('.list').first().locator('.sum .decimals').evaluateAll((all) => all.map((one) => one.getBoundingClientRect().left));
        assert.deepEqual(points, Array(4).fill(points[0]), 'amounts of different units line up');
        await press(page, 'Freeze all accounts');
        await press(page, 'Freeze');
        await says(page.locator('.said'), /^4 accounts are frozen\.$/);
        assert.equal((await pay({ from: LINE, to: 'sales@north', amount: 1 })).outcome, 'refused');
        await look(page, 'customer');
        await press(page, 'Unfreeze all');
        await press(page, 'Unfreeze');
        await says(page.locator('.said'), '4 accounts are open.');
        assert.equal((await get(at, '/v1/accounts?state=frozen')).accounts.length, 0);
    });

    await test.test('the filters of payments find a UUID, also for the download', async () => {
        for (const filter of ['account', 'reference']) {
            await page.goto(`${at}/#/payments?${filter}=${ANN}`);
            await page.reload();
            await hasRows(page, 3);
            assert.deepEqual((await csv(page)).slice(1).map((row) => row.includes(ANN)), Array(5).fill(true));
        }
    });

    await test.test('a bar of the month leads to the report of its day', async () => {
        await visit(page, 'Today');
        await says(page.locator('.chart'), /Today by hour, at all sites27\.50\sEUR net, 25 payments/);
        await page.getByRole('link', { name: /27\.50\sEUR net, 25 payments/ }).click();
        await says(page.locator('.chart'), /Net sales by hour, at all sites27\.50/);
    });

    await test.test('a shop that has gone silent comes before one that has closed', async () => {
        await north.stop('SIGTERM');
        await south.stop('SIGKILL');
        await visit(page, 'Today');
        await says(attention(page), /^Needs attentionsouth is unreachableLast seen/);
        await visit(page, 'Shops');
        await says(rows(page).first(), /^southoffline.*\d:\d\d.*24\.00\sEUR500\.00/);
        await says(rows(page).last(), /^northclosedeverything settled\d+:\d\d.*3\.50\sEUR500\.00/);
        await look(page, 'shops');
        await page.getByRole('link', { name: 'north' }).click();
        await hasRows(page, 1);
        await page.getByText(/Last seen: south .*Closed with everything settled: north/).waitFor();
    });

    await test.test('the report of a shop is shown as text, and a box that waits is named', async () => {
        const { nodes } = await get(at, '/v1/status');
        Object.assign(nodes.south.report, { state: 'stopped', program: '<img src=x>', certificate_end_s: 2 ** 64, clock_ms: 0 });
        const concerns = [{ site: 'south', is_problem: true, text: `reports: "<b>full</b>"${'x'.repeat(600)}` }, { site: 'east', is_problem: false, text: 'a new box waits' }];
        await page.route('**/v1/status', (route) => route.fulfill({ json: { nodes, concerns } }));
        await visit(page, 'Shops');
        await says(rows(page).first(), /^southstoppedreports: "<b>full<\/b>".*<img src=x>, .* days behind/);
        await says(rows(page).nth(1), /^eastnewa new box waits/);
        await says(rows(page).last(), /^northclosed.*\d+\.\d+\.\d+\S*, [\d.]+ GiB free$/);
        await look(page, 'boxes');
        await page.unroute('**/v1/status');
        await visit(page, 'Today');
    });

    await test.test('among 250 sites, those that need a person come first', async () => {
        // The further sites are copies of the real ones.
        const { nodes } = await get(at, '/v1/status');
        for (let number = 1; number <= 247; number += 1) nodes[`shop-${number}`] = number === 200 ? nodes.south : nodes.north;
        await page.route('**/v1/status', (route) => route.fulfill({ json: { nodes } }));
        await visit(page, 'Shops');
        await says(tile(page, 'Need attention'), '2 of 250');
        assert.deepEqual((await page.locator('td.title a').allTextContents()).slice(0, 5), ['shop-200', 'south', 'hq', 'north', 'shop-1']);
        await look(page, 'shops-250');
        await fill(page, { Search: 'shop-247' });
        await says(rows(page).first(), 'shop-247');
    });
});

test('a till sees its own sales and report, and is told what it could not freeze', async (test) => {
    const keys = `${directory(test)}/keys`;
    await paxbank('certs', 'new', keys, 'hq=127.0.0.1');
    const { token, fingerprint } = JSON.parse(await paxbank('certs', 'token', '--output', 'json'));
    appendFileSync(`${keys}/access.toml`, `\n[client.till]\ntokens = ["${fingerprint}"]\ndebit = ["card:*@*", "line:*@*", "sales@hq"]\nfreeze = ["card:*@*"]\n`);
    writeFileSync(`${keys}/genesis.toml`, `nodes = ["hq"]\nunit = "EUR:2"\n[accounts]\n"sales@hq" = 0.00\n${ACCOUNTS.join('\n')}\n`);
    const { at } = await node(test, '--id', 'hq', '--store', `redb:${keys}/store`, '--genesis', `${keys}/genesis.toml`, '--identity', `${keys}/hq.pem`, '--access', `${keys}/access.toml`);
    const page = await open(test, at, { timezoneId });
    await fill(page, { 'Your token': token });
    await press(page, 'Sign in');
    await page.getByRole('heading', { name: 'Counter' }).waitFor();
    await visit(page, 'Today');
    await says(tile(page, 'Sales'), '0 payments');
    await visit(page, 'Counter');
    await fill(page.locator('.panel'), { Card: CARD, Amount: '3' });
    await press(page, /^Charge \d/);
    await says(page.locator('.said.yes'), 'Paid 3.00');
    await visit(page, 'Today');
    await says(page.locator('.chart'), /by hour, at hq3\.00\sEUR net, 1 payment/);
    await visit(page, 'Shops');
    await says(rows(page), /^hqonlinenow3\.00/);
    await visit(page, 'Report');
    await page.getByLabel('Rows').selectOption('account');
    await hasRows(page, 3);
    assert.doesNotMatch((await csv(page)).join(), /bob|cash|promo/);
    await page.goto(`${at}/#/accounts/${ANN}`);
    await press(page, 'Freeze all accounts');
    await press(page, 'Freeze');
    await says(page.locator('.said.no'), `1 account is frozen. Not changed: ${LINE}`);
    await look(page, 'till');
});

test('head office sees how much of its allowance a shop has used, and what waits', async (test) => {
    const keys = enterDirectory(test);
    await paxbank('certs', 'new', keys, 'hq=127.0.0.1', '--client', 'admin');
    const { token, fingerprint } = JSON.parse(await paxbank('certs', 'token', '--output', 'json'));
    appendFileSync('access.toml', `tokens = ["${fingerprint}"]\ndebit = ["*@*"]\n`);
    const { at, clients } = await node(test, '--id', 'hq', '--store', 'redb:hq', '--opening', '1000', '--identity', 'hq.pem', '--access', 'access.toml');
    const admin = (command) => paxbank(...command.split(' '), '--nodes', clients, '--identity', 'admin.pem');
    await admin('members voters hq --deadline 60s');
    await admin('invite . north --daily 100');
    await node(test, '--config', 'north.toml');
    await admin('members add north --deadline 60s');
    await admin('open north --deadline 60s');
    await admin('transfer hq north 200 --wait settled');
    await admin('transfer north hq 85 --wait settled');
    const page = await open(test, at, { timezoneId });
    await fill(page, { 'Your token': token });
    await press(page, 'Sign in');
    await visit(page, 'Shops');
    await says(rows(page), /^northonlinenear its limit.*85 %/);
    await visit(page, 'Today');
    await says(attention(page), 'north is near the daily limit');
    await visit(page, 'Shops');
    await admin('transfer north hq 20');
    await says(rows(page).first(), /^northat its limit1 entry waiting/);
    await look(page, 'allowance');
    await visit(page, 'Today');
    await says(attention(page), 'north is at the daily limit');
});
