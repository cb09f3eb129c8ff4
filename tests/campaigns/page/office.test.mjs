// The back office of a real bank: three shops with 3,000 cards, seen at shop C.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { after, test } from 'node:test';

import { close, directory, get, line, node, open, post, says } from './bank.mjs';
import { readyNode } from './chain.mjs';
import { attention, chooseMore, csv, fill, hasRows, look, PHONE, press, rows, tile, timezoneId, until, visit } from './clerk.mjs';

after(close);

const NAMES = ['A', 'B', 'C'];

const card = (number) => `card-${String(number).padStart(4, '0')}@${NAMES[number % 3]}`;

/** Starts the bank. Each card has 50.00. `cut` takes the lines between C and the others away, or brings them back. */
async function shops(test, cards) {
    const folder = directory(test);
    const accounts = [...NAMES.flatMap((name) => [`"shop@${name}" = 0.00`, `"cash@${name}" = 1000.00`]), '"float@C" = 200.00',
        ...Array.from({ length: cards }, (_, number) => `"${card(number)}" = 50.00`)];
    writeFileSync(`${folder}/genesis.toml`, `nodes = ["A", "B", "C"]\nunit = "EUR:2"\n[accounts]\n${accounts.join('\n')}\n`);
    const pairs = NAMES.flatMap((from) => NAMES.filter((to) => to !== from).map((to) => ({ from, to })));
    const lines = await Promise.all(pairs.map(async (pair) => ({ ...pair, ...await line(test) })));
    const nodes = {};
    for (const name of NAMES) {
        const peers = lines.filter(({ from, to }) => from === name && to).flatMap(({ to, address }) => ['--peer', `${to}=${address}`]);
        const clients = await line(test);
        nodes[name] = await node(test, '--id', name, '--store', `redb:${folder}/${name}`, '--genesis', `${folder}/genesis.toml`, ...peers,
            '--client-advertise', clients.address, ...(name === 'C' ? ['--advance', 'float@C=20.00'] : []));
        clients.set({ to: Number(nodes[name].clients.split(':')[1]) });
        lines.filter(({ to }) => to === name).forEach(({ set }) => set({ to: Number(nodes[name].peers.split(':')[1]) }));
        // C cannot ask the others as a client either.
        if (name !== 'C') lines.push({ from: 'C', ...clients });
    }
    const { at } = nodes.C;
    const states = async () => Object.values((await get(at, '/v1/status')).nodes ?? { A: {} });
    await until(async () => (await states()).filter(({ state, level, peers_up: peers }) => state === 'ready' && level >= 5 && peers.length === 2).length === 3);
    const cut = async (isCut) => {
        lines.filter(({ from, to }) => from === 'C' || to === 'C').forEach(({ set }) => set({ isCut }));
        await until(async () => (await states())[2].peers_up.length === (isCut ? 0 : 2));
    };
    return { at, cut, total: async (account) => (await get(at, `/v1/accounts/${account}?read=fresh`)).total };
}

test('the lists and the report of a bank with 3,000 cards', async (test) => {
    const { at, cut } = await shops(test, 3000);
    const transfers = Array.from({ length: 60 }, (_, number) => ({
        from: card(number * 3 + 2), to: number < 40 ? 'shop@C' : 'shop@A', amount: 100 + number, reference: `order ${number}`, note: number % 10 ? 'coffee' : 'Cake',
    }));
    await post(at, '/v1/batches?wait=settled&within_ms=30000', { transfers });
    await post(at, `/v1/accounts/${card(1234)}/state?wait=settled&within_ms=30000`, { state: 'frozen' });
    await until(async () => (await get(at, '/v1/accounts?state=frozen&prefix=card-1234')).accounts.length === 1);
    const page = await open(test, at, { timezoneId });

    await test.test('it opens on the sales of today and the state of the sites', async () => {
        await says(tile(page, 'All payments'), /77\.70\sEUR60 payments/);
        await page.getByLabel('Sales account').fill('shop@C');
        await page.keyboard.press('Enter');
        await says(tile(page, 'Sales'), /47\.80\sEUR40 payments/);
        await post(at, '/v1/transfers?wait=settled', { from: card(5), to: 'shop@C', amount: 220 });
        await says(tile(page, 'Sales'), /50\.00\sEUR41 payments$/);
        await press(page, 'Refresh');
        await says(tile(page, 'Outstanding'), /149\s920\.10\sEURon all cards/);
        await says(page.locator('.sites'), 'AconnectedBconnectedC this siteready');
        await look(page, 'today');
    });

    await test.test('accounts are paged, searched, filtered and downloaded', async () => {
        await visit(page, 'Accounts');
        await says(rows(page).first(), card(0));
        await look(page, 'accounts');
        await press(page, 'Next');
        await says(rows(page).first(), card(75));
        await press(page, 'Previous');
        await says(rows(page).first(), card(0));
        assert.equal((await csv(page)).length, 1 + 3007);
        await page.getByLabel('Search').fill('-299');
        await hasRows(page, 10);
        await page.reload();
        await hasRows(page, 10);
        assert.equal((await csv(page)).length, 1 + 10);
        await page.getByLabel('Search').fill('');
        await page.getByLabel('State').selectOption('frozen');
        await hasRows(page, 1);
        await says(rows(page), `${card(1234)}frozen`);
        await page.getByLabel('Search').fill('card-0005');
        await page.keyboard.press('Enter');
        await says(page.locator('.balance'), /46\.79\sEUR available/);
    });

    await test.test('payments are paged, searched, filtered and downloaded', async () => {
        await visit(page, 'Payments');
        await hasRows(page, 25);
        await look(page, 'payments');
        await press(page, 'Next');
        await page.getByText('26 to 50').waitFor();
        await press(page, 'Next');
        await hasRows(page, 11);
        assert.ok(await page.getByRole('button', { name: 'Next' }).isDisabled());
        await page.getByText('More filters').click();
        await fill(page, { 'Note contains': 'cake' });
        await hasRows(page, 6);
        await fill(page, { Account: 'shop', 'At least': '1,20' });
        await hasRows(page, 4);
        await fill(page, { Account: 'shop@C', 'At least': '1,10' });
        await hasRows(page, 3);
        assert.equal((await csv(page)).length, 1 + 3);
        await fill(page, { 'At most': 'much' });
        await says(page.getByRole('alert'), 'An amount is such as 12.50');
        await fill(page, { 'At most': '', 'Last day': '2020-01-01' });
        await page.getByText('No payment was found.').waitFor();
        await fill(page, { 'Last day': '', 'Order number, id': 'order 20' });
        await hasRows(page, 1);
        await rows(page).getByRole('link', { name: 'Sale' }).click();
        await says(page.locator('.payment'), /^Sale 1\.20\sEURStatePaid.*Settled in block \d+/);
        await page.goBack();
        await hasRows(page, 1);
    });

    await test.test('the report of a day has the accounts that moved', async () => {
        await visit(page, 'Report');
        await says(tile(page, 'Net sales'), '50.00 EURat C');
        await page.getByLabel('Site', { exact: true }).selectOption('');
        await says(tile(page, 'Net sales'), '79.90 EURat all sites');
        await hasRows(page, 25);
        const sums = tile(page, /All credits|Balances/);
        assert.equal(await sums.count(), 0, 'cards and sales are not added up');
        await look(page, 'report');
        assert.equal((await csv(page)).length, 1 + 62);
        await fill(page, { Search: 'shop' });
        await hasRows(page, 2);
        await says(tile(page, 'All credits'), /79\.90\sEUR2 accounts/);
        assert.deepEqual(await rows(page).last().getByRole('cell').allTextContents(), ['shop@C', '0.00', '50.00', '', '50.00\u00a0EUR']);
        assert.equal((await csv(page)).length, 1 + 2);
        await fill(page, { Search: '' });
        await page.getByLabel('Rows').selectOption('site');
        await hasRows(page, 3);
        assert.equal(await sums.count(), 0);
        assert.equal((await csv(page)).filter((text) => /^"?[ABC]\W/.test(text)).length, 3);
        await page.getByLabel('Rows').selectOption('');
        await page.getByLabel('Day', { exact: true }).fill('2020-01-01');
        await page.getByText('No money moved in this period.').waitFor();
    });

    await test.test('a name behind 2,000 cards that only contains their prefix is not outstanding, also at an offline site', async () => {
        await post(at, '/v1/transfers?wait=settled', { from: 'cash@B', to: 'discard-bin@B', amount: 700, open: true });
        await until(async () => (await get(at, '/v1/accounts?prefix=discard')).accounts.length === 1);
        await visit(page, 'Today');
        await says(tile(page, 'Outstanding'), /149\s920\.10\sEURon all cards/);

        await cut(true);
        await press(page, 'Refresh');
        await says(tile(page, 'Outstanding'), /149\s920\.10\sEURincomplete/);
    });
});

test('a clerk with a phone serves customers', async (test) => {
    const { at, cut, total } = await shops(test, 6);
    const page = await open(test, at, { timezoneId, viewport: PHONE });
    const said = page.locator('.said');
    const show = async (account) => {
        await page.goto(`${at}/#/accounts/${account}`);
        await page.getByRole('heading', { name: `Account ${account}` }).waitFor();
    };
    const sell = async (name, amount, order) => {
        await page.getByLabel('Paid to').waitFor({ state: 'attached' });
        if (await page.getByLabel('Paid to').isVisible()) await fill(page, { 'Paid to': 'shop@C' });
        await fill(page.locator('.panel'), { Card: name, Amount: amount, 'Order number': order });
        await press(page, /^Charge \d/);
    };

    await test.test('a card is opened and loaded once, although an answer is lost', async () => {
        await visit(page, 'Counter');
        await press(page, 'New card');
        await fill(page, { 'Number or name': 'gift-1', Amount: '30' });
        await page.route('**/v1/transfers?*', (route) => route.fetch().then(() => route.abort()), { times: 1 });
        await page.getByRole('button', { name: 'Open the card' }).dblclick();
        await says(said, /gift-1@C is open, and has 30\.00/);
        await look(page, 'new-card');
        await press(page, 'Sell another');
        await fill(page, { 'Number or name': 'gift-1', Amount: '30' });
        await press(page, 'Open the card');
        await says(said, /^Refused.*Not paid\. The account gift-1@C already exists\./);
        assert.equal(await total('gift-1@C'), 3000);
    });

    await test.test('a lost card is replaced, and stays frozen; the new one is paid out', async () => {
        const sale = await post(at, '/v1/transfers?wait=settled', { from: 'gift-1@C', at: 'A', to: 'shop@A', amount: 500 });
        await show('gift-1@C');
        await chooseMore(page, 'Replace a lost card');
        await fill(page, { 'new card': card(2) });
        await press(page, 'Freeze and replace');
        await press(page, 'Cancel');
        await says(said, /gift-1@C is frozen\. The account .* already exists/);
        await fill(page, { 'new card': 'gift-2' });
        await press(page, 'Freeze and replace');
        await says(said, /gift-2@C replaces this card, and has 25\.00\sEUR\.Print receipt$/);
        await page.getByText('gift-1@C was replaced by gift-2@C, so it cannot pay.').waitFor();
        await look(page, 'replaced');

        await fill(page, { 'new card': 'gift-3' });
        await press(page, 'Freeze and replace');
        await says(said, /gift-1@C was already replaced, so no new card was opened/);
        assert.equal((await fetch(`${at}/v1/accounts/gift-3@C`)).status, 404);
        await press(page, 'Unfreeze');
        await page.getByText('gift-1@C was replaced by gift-2@C. Unfreezing undoes the replacement').waitFor();
        await press(page, 'Cancel');
        await page.getByText('Nothing was changed.').waitFor();

        const widthOf = async (selector) => (await page.locator(selector).first().boundingBox()).width;
        assert.ok(await widthOf('#state') < await widthOf('.drawer button'), 'the state is not the largest button');
        assert.ok((await page.locator('header').boundingBox()).height < 60, 'the header takes one line');
        await page.goto(`${at}/#/payments/${sale.id}`);
        await page.getByText('Refund this payment').click();
        await fill(page, { Amount: '1', 'replacement card': 'gift-2@C' });
        await post(at, '/v1/settlements', {});
        await press(page, 'Refund');
        await page.getByText(/1\.00\sEUR of it was refunded/).waitFor();
        await show('gift-2@C');
        await press(page, 'Pay out');
        await press(page, 'Pay out everything');
        await says(said, /^Hand out 26\.00\sEUR/);
        await press(page, 'Pay out everything');
        await says(said, /^Hand out nothing26\.00\sEUR was paid out earlier\..*Nothing was paid out now\./);
        assert.deepEqual(await Promise.all(['gift-1@C', 'gift-2@C', card(2), 'cash@C'].map(total)), [0, 0, 5000, 99_600]);
    });

    await test.test('an offline site sells to a visitor, and never calls a card empty', async () => {
        await post(at, '/v1/settlements', {});
        await cut(true);
        await visit(page, 'Today');
        await says(page.locator('.notice'), 'This site is offline.');
        await visit(page, 'Counter');
        await sell(card(0), '12', 'order 1');
        await says(said, /card-0000@A has paid 12\.00/);
        await visit(page, 'Today');
        await page.getByLabel('Site', { exact: true }).selectOption('C');
        await says(tile(page, 'Sales'), /12\.00\sEUR1 payment, 1 unsettled/);
        await says(attention(page), /This site has no connection.*12\.00\sEUR in open advances1 customer/);
        await visit(page, 'Counter');
        await sell(card(0), '12', 'order 1');
        await says(page.locator('.said.earlier'), /This order was paid earlier: 12\.00\sEUR on .*\d:\d\d/);
        await sell(card(1), '21', 'order 2');
        await says(said, /Only 20\.00\sEUR is available here, because site C cannot reach A and B.*has about 50\.00/);
        await look(page, 'cut-off');
        await visit(page, 'Advances');
        await says(rows(page), /card-0000@A12\.00/);
        await look(page, 'advances');
        await visit(page, 'Shops');
        await says(rows(page).last(), /^Coffline.*unsettlednow12\.00\sEUR12\.00\sEUR188\.00/);
        await rows(page).getByRole('link', { name: '12.00' }).click();
        await says(rows(page), 'card-0000@A');
        await rows(page).getByRole('link').click();
        await says(page.locator('.balance'), /About 38\.00\sEUR available.*It has 50\.00\sEUR in total\. It owes 12\.00/);
        await says(page.locator('.notice'), 'The balance uses the last known funds at A');
        await page.getByText('unsettled', { exact: true }).first().waitFor();
        await look(page, 'owes');
    });

    await test.test('it tops up, refunds and opens cards, too', async () => {
        await show(card(1));
        await press(page, 'Top up');
        await fill(page, { Amount: '25' });
        await press(page, 'Load the card');
        await says(said, /25\.00\sEUR was loaded/);
        await visit(page, 'Counter');
        await press(page, 'New card');
        await fill(page, { 'Number or name': 'gift-3', Amount: '10' });
        await press(page, 'Open the card');
        await says(said, /gift-3@C is open, and has 10\.00/);
        await press(page, 'Take a payment');
        await sell('gift-3', '4', 'order 3');
        await says(said, /gift-3@C has paid 4\.00\sEUR, and has 6\.00\sEUR available/);
        await sell(card(1), '21', 'order 2');
        await says(said, /^Paid 21\.00/);
        await visit(page, 'Today');
        await rows(page).getByRole('cell', { name: '21.00' }).click();
        await page.getByText('Refund this payment').click();
        await fill(page, { Amount: '6' });
        await press(page, 'Refund');
        await page.getByText(/6\.00\sEUR of it was refunded/).waitFor();
        await look(page, 'refund');
        await show(card(1));
        await press(page, 'Pay out');
        await press(page, 'Pay out everything');
        await says(said, /^Hand out 10\.00\sEUR.*keeps the card for the rest\..*50\.00\sEUR could not be used, because B is unreachable/);
        await press(page, 'Print receipt');
        assert.ok(page.url().endsWith('#/accounts'), 'a browser that prints the address prints no card');
        assert.match(await page.locator('.receipt').textContent(), /Left at other sites 50\.00\sEUR Keep your card/);
        await page.keyboard.press('Shift');
        await page.waitForURL(`**/${card(1)}`);
    });

    await test.test('the debt is collected when the site reconnects', async () => {
        await cut(false);
        await visit(page, 'Today');
        await says(attention(page), /^Needs attention3 of 3 sites onlineNo open advances/);
        await says(tile(page, 'Sales'), /37\.00\sEUR3 payments$/);
        await says(tile(page, 'Refunds'), /6\.00\sEUR1 refund$/);
        assert.deepEqual(await Promise.all([card(0), card(1), 'gift-3@C', 'shop@C', 'float@C'].map(total)), [3800, 5000, 600, 3100, 20_000]);
    });

    await test.test('several cards pay what they have, and the order is refunded by its number', async () => {
        await visit(page, 'Counter');
        await page.getByLabel('Take what is available').check();
        await sell('gift-3, card-0001', '500', 'order 4');
        await says(said, /444\.00\sEUR left to pay.*gift-3@C has paid 6\.00.*card-0001@B has paid/);
        await look(page, 'several-cards');
        await press(page, 'Refund an order');
        await fill(page, { 'Order number or id': 'order 4', 'Card (optional)': 'gift-3' });
        await press(page, 'Refund');
        await press(page, 'Refund all 56.00 EUR');
        await says(said, /was refunded to card-0001@B and gift-3@C/);
        assert.equal(await total('gift-3@C'), 600);
    });

    await test.test('a float that cannot cover one advance needs attention', async () => {
        await post(at, '/v1/transfers?wait=settled', { from: 'float@C', to: 'cash@C', amount: 19_000 });
        await visit(page, 'Today');
        await says(attention(page), 'The float is low at C');
    });
});

test('three voters are told from 61 other sites, most of which are off', async (test) => {
    const at = (await readyNode(test, '--id', 'A', '--store', 'memory')).at;
    const page = await open(test, at, { timezoneId });
    // The states of the other nodes are made up from that of the real one.
    const names = Array.from({ length: 61 }, (_, number) => `shop-${number + 1}`);
    const [on, off] = [[...NAMES, ...names.slice(0, 20)], names.slice(20)];
    await page.route('**/page/site.json', async (route) => {
        const own = await (await route.fetch()).json();
        Object.assign(own.status, { voters: NAMES, peers_up: on.slice(1) });
        await route.fulfill({ json: { ...own, sites_off: Object.fromEntries(off.map((name) => [name, {}])) } });
    });
    await page.route('**/page/now.json', async (route) => {
        const now = await (await route.fetch()).json();
        const { A: real } = now.nodes;
        for (const name of off) now.nodes[name] = { state: 'unreachable' };
        for (const name of on) now.nodes[name] = { ...real, voters: NAMES, peers_up: on.filter((other) => other !== name) };
        await route.fulfill({ json: now });
    });
    for (const [name, voters] of [['Today', '.sites li'], ['Watch', '.node']]) {
        await visit(page, name);
        await page.getByText('20 online, 41 offline').waitFor();
        // The view can be drawn again at any time, so both lists are counted in one step.
        await page.waitForFunction((lists) => String(lists.map((items) => document.querySelectorAll(items).length)) === '3,61', [voters, '.chips li']);
        assert.equal(await page.getByText(/is offline|cannot reach/).count(), 0, 'shops that are off are no trouble');
        await look(page, `sites-${name}`);
    }
    await page.unrouteAll({ behavior: 'ignoreErrors' });
});

test('a warning that the site is catching up goes away without another payment', async (test) => {
    const page = await open(test, (await readyNode(test, '--id', 'A', '--store', 'memory')).at, { timezoneId });
    const warning = page.getByText('is offline or catching up');
    await says(tile(page, 'All payments'), '0 payments');

    let isBehind = true;
    await page.route('**/v1/turnover*', async (route) => {
        const response = await route.fetch();
        await route.fulfill({ response, headers: { ...response.headers(), ...(isBehind && { 'paxbank-incomplete': 'node A is behind' }) } });
    });
    await page.reload();

    await warning.waitFor();
    isBehind = false;
    await warning.waitFor({ state: 'hidden' });
    await page.unrouteAll({ behavior: 'ignoreErrors' });
});

test('a clerk sets a rule, the end of a card, and a refill', async (test) => {
    const { at, total } = await shops(test, 3);
    const page = await open(test, at, { timezoneId });
    await page.goto(`${page.url().split('#')[0]}#/accounts`);
    await press(page, 'Expiry rules');
    await fill(page, { Accounts: 'card-*', 'Unspent funds go to': 'cash@A' });
    await press(page, 'Set the rule');
    await says(page.locator('.panel'), 'card-* can expire, and unspent funds go to cash@A.');

    await page.getByRole('link', { name: card(2) }).click();
    await chooseMore(page, 'Expiry');
    await page.getByLabel('Valid through').fill('2099-03-31');
    await press(page, 'Set the expiry date');
    await press(page, 'Expire sooner');
    await says(page.locator('.balance'), 'Valid throughMar 31, 2099');
    await chooseMore(page, 'Refill');
    await fill(page, { Amount: '80', 'Paid from': 'cash@C' });
    await press(page, 'Set the refill');
    await says(page.locator('.balance'), /Each month it is refilled to 80\.00\sEUR from cash@C/);
    assert.equal(await total(card(2)), 8000);
    await says(rows(page), /^Refill.*\+30\.00/);
    await look(page, 'schedule');

    await page.goto(`${page.url().split('#')[0]}#/accounts?before=2099-04-01`);
    await says(page.locator('.rows'), `${card(2)}Mar 31, 2099`);
});

test('the counter knows a sales account whose opening is not settled', async (test) => {
    const { at, cut } = await shops(test, 3);
    await cut(true);
    await post(at, '/v1/accounts?wait=local', { account: 'sales@C' });

    const page = await open(test, `${at}/#/counter`);
    await fill(page.locator('.panel'), { Card: card(2), Amount: '3' });
    await press(page, /^Charge \d/);

    await says(page.locator('.said'), /has paid 3\.00/);
    assert.equal((await get(at, '/v1/accounts/sales@C')).total, 300);
});
