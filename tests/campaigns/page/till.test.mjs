// The console of an invited shop, with its till's token, and that of head office.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, test } from 'node:test';

import { close, says, shoot } from './bank.mjs';
import { invitedShops, signIn } from './chain.mjs';
import { attention, audit, chooseMore, fill, freeze, hasRows, look, PHONE, press, rows, tile, until, visit } from './clerk.mjs';

after(close);

async function search(page, text) {
    await page.getByLabel('Find a card or an order').fill(text);
    await page.keyboard.press('Enter');
}

async function downloaded(page, button = 'Download CSV') {
    const saved = page.waitForEvent('download');
    await press(page, button);
    return { name: (await saved).suggestedFilename(), text: readFileSync(await (await saved).path(), 'utf8') };
}

test('the console of invited shops', async (test) => {
    const { hq, north, south, admin } = await invitedShops(test);
    const page = await signIn(test, north);
    const said = page.locator('.said');
    const total = async (account) => JSON.parse(await admin(`balance ${account} --output json`)).total;
    const charge = async (card, amount, order) => {
        await fill(page.locator('.panel'), { Card: card, Amount: amount, 'Order number': order });
        await press(page, `Charge ${amount}.00`);
    };
    const newCard = async (number) => {
        await press(page, 'New card');
        await fill(page, { 'Number or name': number, Amount: '30' });
        await press(page, 'Open the card');
        await says(said, new RegExp(`card-${number}@north is open, and has (about )?30\\.00`));
    };
    const showCard = async (text, account) => {
        await search(page, text);
        await page.getByRole('heading', { name: `Account ${account}` }).waitFor();
    };

    await test.test('the counter and Today ask no other site, and their polls are not audited', async () => {
        // Calls reach head office through its client port, and other shops through a new connection on their link.
        const traffic = () => [hq.door.traffic.bytes, ...[hq.door, north.link, south.link].map((one) => one.traffic.connections)];
        const before = traffic();
        await page.reload();
        await page.getByRole('heading', { name: 'Counter' }).waitFor();
        await page.waitForResponse('**/page/site.json');
        await visit(page, 'Today');
        await says(attention(page), '3 of 3 sites online');
        await page.getByText('2 online, 0 offline').waitFor();
        await visit(page, 'Counter');
        await page.waitForResponse('**/page/site.json');

        const audited = () => north.log.filter((text) => text.includes('audit')).length;
        const poll = (token) => page.request.get(`${north.at}/page/site.json`, { headers: { Authorization: `Bearer ${token}` } });
        const reject = async (number) => {
            assert.equal((await poll('wrong')).status(), 401);
            await until(() => north.log.filter((text) => text.includes('site.json')).length === number);
            return audited();
        };
        const lines = await reject(1);
        for (let count = 0; count < 20; count += 1) assert.ok((await (await poll(north.token)).body()).length < 2000);
        assert.deepEqual([await reject(2), traffic()], [lines + 1, before]);
    });

    await test.test('polls of all sites reuse their connections, and a hidden tab sends none', async () => {
        const poll = (path) => page.request.get(south.at + path, { headers: { Authorization: `Bearer ${south.token}` } });
        await poll('/v1/status');
        // A node gives up a connection that does not respond within a second, which a busy machine can cause.
        await until(async () => {
            const before = hq.door.traffic.connections;
            for (const path of ['/v1/status', '/page/now.json', '/v1/status']) assert.equal((await (await poll(path)).json()).nodes.north.state, 'ready');
            return hq.door.traffic.connections === before;
        });

        hq.door.set({});
        assert.equal((await (await poll('/v1/status')).json()).nodes.north.state, 'ready', 'a broken connection is replaced');

        const tab = await signIn(test, south);
        await tab.clock.install();
        for (const [view, content] of [['Shops', '.list'], ['Watch', '.home']]) {
            await visit(tab, view);
            await tab.locator(content).first().waitFor();
            await tab.evaluate(() => {
                Object.defineProperty(document, 'hidden', { value: true });
                const { fetch } = window;
                window.polls = 0;
                window.fetch = (path, options) => {
                    window.polls += /status|now\.json/.test(path);
                    return fetch(path, options);
                };
            });
            await tab.clock.runFor(10_000);
            assert.equal(await tab.evaluate(() => window.polls), 0, view);
            await tab.reload();
            await tab.locator(content).first().waitFor();
        }
        await tab.close();
    });

    await test.test('a cashier types only numbers, and sees only controls that the till may use', async () => {
        await newCard('1004');
        assert.equal(await page.getByLabel(/Valid through|Sales account|Paid from/).filter({ visible: true }).count(), 0);
        await press(page, 'Take a payment');
        await charge('1004', '4', 'N-1');
        await says(said, /^Paid 4\.00\sEURCard •••• 04 Balance 26\.00\sEURPrint receiptVoid this saleDetailscard-1004@north has paid 4\.00\sEUR, and has 26\.00\sEUR available\. $/);
        await look(page, 'till-sale');
        await charge('1004', '27', 'N-2');
        await says(said, /^RefusedCard •••• 04 Balance 26\.00\sEURInsufficient funds\.Add another cardTake the available 26\.00\sEURDetails/);
        await charge('9999', '1', 'N-2');
        await says(said, 'Unknown account: 9999.');
    });

    await test.test('a till starts at its own site, and is offered no other', async () => {
        await visit(page, 'Today');
        await says(tile(page, 'Sales'), /4\.00\sEUR1 payment/);
        assert.equal(await page.getByRole('button', { name: 'Take a payment' }).count(), 0);
        const selector = page.getByLabel('Site', { exact: true });
        assert.deepEqual([await selector.inputValue(), await selector.locator('option').allTextContents()], ['north', ['All permitted sites', 'north']]);
        await says(tile(page, 'Net sales'), 'at north');
        assert.equal(await tile(page, 'Outstanding').count(), 0);
    });

    await test.test('the console asks if two sites have a card with the number', async () => {
        await visit(page, 'Counter');
        await charge('1004, 1001', '36', 'N-2');
        await says(said, '1001 matches card-1001@north and card-1001@south. Which one do you mean?');
        await look(page, 'till-question');
        await press(page, 'card-1001@south');
        await says(said, /card-1001@south has paid 10\.00/);
        await admin('settle');
        assert.deepEqual([await total('card-1001@north'), await total('card-1001@south')], [5000, 4000]);
    });

    await test.test('a refund shows its order number, and the search box finds cards, orders and ids', async () => {
        await press(page, 'Refund an order');
        await fill(page, { 'Order number or id': 'N-1', 'Card (optional)': '1004', Amount: '1' });
        await press(page, 'Refund');
        await says(said, /1\.00\sEUR was refunded to card-1004@north/);
        await visit(page, 'Today');
        await says(rows(page).first(), /^Refund.*northcard-1004@northrefund of N-1.*-1\.00\sEUR$/);
        await says(tile(page, 'Net sales'), /39\.00\sEUR/);
        await says(tile(page, 'Refunds'), /-1\.00\sEUR/);
        await search(page, 'N-1');
        await says(page.locator('.payment'), /^Sale 4\.00\sEUR.*Fromcard-1004@north.*Order numberN-1/);
        const id = await page.locator('.payment code').textContent();
        await showCard('1004', 'card-1004@north');
        await says(page.locator('.statement'), 'refund of N-1');
        assert.equal(await page.getByRole('button', { name: /Expiry|Refill/, includeHidden: true }).count(), 0);
        const { name, text } = await downloaded(page, 'Download history');
        assert.match(name, /^card-1004@north-as-of-\d{4}-\d\d-\d\d\.csv$/);
        const [titles, ...entries] = text.trim().split('\n').map((row) => row.split(','));
        assert.deepEqual(titles.slice(1, 5), ['credit', 'debit', 'balance', 'other']);
        assert.equal(entries.filter((cells) => cells[4].endsWith('@north')).length, 4);
        await search(page, id);
        await says(page.locator('.payment'), 'Order numberN-1');
        await search(page, '1001');
        await says(page.locator('.results'), /card-1001@northcard-1001@south/);
        await look(page, 'search');
        await search(page, '<b>no such/thing?</b>');
        await says(page.locator('.results'), 'No card or order with this number was found.');
    });

    await test.test('a cashier loads and pays out only at the counter, and a scan elsewhere opens its card', async () => {
        const loads = page.getByRole('button', { name: /Top up|Pay out|New card/, includeHidden: true });
        const changes = [];
        const record = (request) => request.method() === 'POST' && changes.push(request.url());
        page.on('request', record);

        await visit(page, 'Counter');
        await press(page, 'Check a balance');
        await page.keyboard.type('1004\n');
        await page.getByRole('link', { name: 'Show the statement' }).click();
        await says(page.locator('.statement'), 'N-1');
        assert.equal(await loads.count(), 0);
        await look(page, 'till-statement');
        await audit(page);

        // The Enter of the scan must not answer the question.
        await press(page, 'Freeze');
        await page.getByRole('button', { name: 'Freeze it' }).focus();
        await page.keyboard.type('2001\n');
        await says(page.locator('h1'), 'card-2001@south');
        await page.keyboard.type('9999\n');
        await says(page.locator('.results'), 'No card or order');
        await page.keyboard.type('1004');
        await page.keyboard.press('Tab');
        await says(page.locator('h1'), 'card-1004@north');

        await rows(page).getByRole('link', { name: 'Sale' }).first().click();
        await page.getByRole('button', { name: 'Refund this payment' }).focus();
        await page.keyboard.type('2001\n');
        await says(page.locator('h1'), 'card-2001@south');
        assert.equal(await loads.count(), 0);

        await page.getByRole('link', { name: 'Back to the counter' }).click();
        await page.getByRole('button', { name: 'Charge the card' }).waitFor();
        await visit(page, 'Accounts');
        await says(rows(page), 'card-1004@north');
        assert.deepEqual([await loads.count(), changes], [0, []]);
        page.off('request', record);
    });

    await test.test('a till is not offered the journal, and cannot request it', async () => {
        await page.goto(`${north.at}/#/report`);
        await page.getByRole('heading', { name: 'Report' }).waitFor();
        assert.equal(await page.getByRole('button', { name: 'Download journal' }).count(), 0);
        const status = await page.evaluate(async (token) => {
            const headers = { Authorization: `Bearer ${token}` };
            return (await fetch('/v1/journal?from_ms=0&to_ms=1', { headers })).status;
        }, north.token);
        assert.equal(status, 403);
    });

    await test.test('head office sees the sales of all shops, by month, and downloads name their period', async () => {
        const office = await signIn(test, hq);
        await admin('settle');
        await says(tile(office, 'Sales'), /40\.00\sEUR2 payments/);
        await says(rows(office).first(), 'refund of N-1');
        assert.equal(await rows(office).count(), 3, 'loading a card is not a sale');
        await says(tile(office, 'Outstanding'), /141\.00 EURon all cards/);
        await look(office, 'head-office');
        const [thisMonth, lastMonth] = await office.evaluate(() => [0, 1]
            .map((back) => new Date(new Date().getFullYear(), new Date().getMonth() - back, 1).toLocaleDateString('sv').slice(0, 7)));
        await office.getByRole('link', { name: 'This month' }).click();
        await office.getByRole('heading', { name: 'Report' }).waitFor();
        await says(tile(office, 'Sales'), /40\.00\sEUR2 payments/);
        await look(office, 'month');
        assert.equal((await downloaded(office)).name, `report-${thisMonth}.csv`);
        await office.getByLabel('Format').selectOption('hledger');
        const journal = await downloaded(office, 'Download journal');
        assert.equal(journal.name, `journal-${thisMonth}.hledger`);
        assert.match(journal.text, /payment N-1[^]*closing balances/);
        await press(office, 'Last month');
        await says(tile(office, 'Sales'), /0\.00\sEUR0 payments/);
        assert.equal((await downloaded(office)).name, `report-${lastMonth}.csv`);
        await office.goto(`${hq.at}/#/payments?account=sales`);
        await press(office, 'This month');
        await hasRows(office, 3);
        assert.equal((await downloaded(office)).name, `payments-account-sales-${thisMonth}.csv`);
    });

    await test.test('head office has the counter, unbroken names, and no votes of shops', async () => {
        const office = await signIn(test, hq);
        await visit(office, 'Counter');
        await office.getByRole('button', { name: 'Charge the card' }).waitFor();
        await visit(office, 'Shops');
        await says(rows(office), 'authority.pem');
        await says(rows(office), 'certificate until');
        const linesOfLinks = () => [...document.querySelectorAll('.shops .title a')].map((link) => link.getClientRects().length);
        assert.deepEqual(await office.evaluate(linesOfLinks), [1, 1, 1]);
        await look(office, 'shops-of-head-office');

        await visit(office, 'Watch');
        await office.getByRole('button', { name: 'Pause' }).waitFor();
        const { height } = JSON.parse(await admin('transfer hq cash@south 1.00 --wait settled --output json'));
        await says(office.locator('.talk'), new RegExp(`block ${height} was made.*COMMIT`));
        assert.doesNotMatch(await office.locator('.round').textContent(), /(north|south) votes? /);
    });

    await test.test('Today has the warnings of Shops from its own node, and a shop says only what it has checked', async () => {
        const office = await signIn(test, hq);
        const polls = [];
        office.on('request', (request) => request.url().includes('/v1/status') && polls.push(request.url()));
        await says(attention(office), 'authority.pem');

        await admin('transfer cash@south hq 5001.00 --wait settled');
        await says(attention(office), /south has 2 warningscash@south has only 0\.00\sEUR left for new cards/);
        assert.deepEqual(polls, []);
        await look(office, 'warnings');
        await audit(office);
        await visit(office, 'Shops');
        await says(rows(office), 'cash@south has only 0.00');

        await visit(page, 'Today');
        await says(attention(page), /^Needs attention3 of 3 sites online.*Shops has the health of each site\.$/);

        await visit(office, 'Today');
        await says(attention(office), 'cash@south');
        await admin('transfer hq cash@south 5001.00 --wait settled');
        await attention(office).getByText('cash@south').waitFor({ state: 'detached' });

        // A shop's report changes neither the chain nor the connections.
        const concerns = ['s1', 's2', 's3', 's4', 's5'].map((site) => ({ site, is_problem: site === 's5', text: 'reports: "<b>full</b>"' }));
        const own = await (await office.request.get(`${hq.at}/page/site.json`, { headers: { Authorization: `Bearer ${hq.token}` } })).json();
        await office.route('**/page/site.json', (route) => route.fulfill({ json: { ...own, concerns } }));
        await says(attention(office), /^Needs attentions5 cannot sellIt reports: "<b>full<\/b>".*s2 has a warning.*2 more shops have warningss3 and s4/);
        await office.close();
    });

    await test.test('every view recovers when the node responds again', async () => {
        const views = {
            'today': '.tile', 'accounts': '.list', 'accounts/card-1004@north': '.balance', 'payments': '.list', 'payments/N-1': '.payment',
            'search/1001': '.results li', 'shops': '.list', 'report': '.list', 'advances': '.tile', 'watch': '.home', 'tour': '.home',
        };
        const isData = (url) => /^\/v1\/(?!rights)|\.json$/.test(url.pathname);
        const isRights = (url) => url.pathname === '/v1/rights';
        for (const [view, content, isDown] of [...Object.entries(views).map((one) => [...one, isData]), ['accounts', '.list', isRights]]) {
            await page.route(isDown, (route) => route.abort());
            await page.goto(`${north.at}/#/${view}`);
            await page.getByText('The node is not responding.').filter({ visible: true }).first().waitFor();
            await page.unroute(isDown);
            await page.locator(content).first().waitFor();
        }
    });

    await test.test('while another shop is offline, a freeze asks first and says where the card still pays', async () => {
        south.link.set({ isCut: true });
        await showCard('1001@south', 'card-1001@south');
        await says(page.locator('.notice'), 'south is unreachable');
        await says(page.locator('.balance'), /^About 40\.00/);
        await press(page, 'Freeze');
        await press(page, 'Cancel');
        await says(said, 'Nothing was changed.');
        await freeze(page);
        await says(said, /card-1001@south is frozen\.south is unreachable or slow, and may still accept card-1001@south\. Up to .* can still be spent there\./);
        await look(page, 'till-freeze');
        await page.getByRole('link', { name: 'Back to the counter' }).click();
        await press(page, 'Top up');
        await fill(page.locator('.panel'), { Card: 'card-1001@south', Amount: '5' });
        await press(page, 'Load the card');
        await says(said, /^This card is frozenAsk a manager\./);
        for (const view of ['Today', 'Accounts', 'Payments', 'Shops', 'Report']) {
            await visit(page, view);
            await page.getByRole('heading', { name: view, level: 1 }).waitFor();
            await says(page.locator('.notice'), 'south is unreachable');
        }
    });

    await test.test('a download and a report show their warnings', async () => {
        await downloaded(page);
        await says(page.getByRole('alert'), 'Entries may be missing from the file');
        await fill(page, { Search: 'nothing' });
        await says(page.locator('.notice'), 'matches the filter');
    });

    await test.test('the answer to a question about an account is final', async () => {
        for (const account of ['3001@hq', 'card-3001@hq', 'hq@north']) await admin(`transfer hq ${account} 5.00 --open --wait settled`);
        const office = await signIn(test, hq);
        await visit(office, 'Counter');
        await fill(office.locator('.panel'), { 'Card': '3001', 'Amount': '2', 'Paid to': 'hq' });
        await press(office, 'Charge 2.00');
        await press(office, 'hq@hq');
        await press(office, '3001@hq');
        await says(office.locator('.said'), /Details3001@hq has paid 2\.00/);
    });

    await test.test('an offline shop never takes the card of another site for its own', async () => {
        north.link.set({ isCut: true });
        await visit(page, 'Today');
        await page.reload();
        await says(page.locator('.notice'), 'This site is offline.');
        await says(rows(page), 'refund of N-1');
        await visit(page, 'Counter');
        await charge('2001', '3', 'N-3');
        await says(said, 'Do you mean card-2001@south?');
        await press(page, 'Cancel');
        await says(said, 'Nothing was paid or changed.');
        await charge('2001', '3', 'N-3');
        await says(said, 'Do you mean card-2001@south?');
        await press(page, 'card-2001@south');
        await says(said, /card-2001@south has paid 3\.00\sEUR, and has about 47\.00.*may be outdated, because another site is unreachable/);
        assert.match(await said.innerText(), /^Paid 3\.00\sEUR\s+Card •••• 01\s+Balance about 47\.00\sEUR\s+Print receipt\s+Void this sale\s+Details$/);
        await look(page, 'till-offline');
        await showCard('card-2001@south', 'card-2001@south');
        await says(page.locator('.statement'), 'N-3');
        assert.doesNotMatch(await page.locator('.statement').innerText(), /float|Advance|Balance/);
        await look(page, 'till-offline-statement');
        await visit(page, 'Counter');
        // Only the connection between the nodes is cut, so head office answers reads with its longer chain.
        await admin('transfer hq card-3001@hq 1.00 --wait settled');
        await press(page, 'New card');
        await fill(page, { 'Number or name': '2001', 'Amount': '30' });
        await press(page, 'Open the card');
        await says(said, 'This number belongs to card-2001@south');
        const data = { from: 'cash', to: 'card-2001', amount: 3000, open: true, reference: 'twin' };
        await page.request.post(`${north.at}/v1/transfers`, { data, headers: { Authorization: `Bearer ${north.token}` } });
        await press(page, 'Take a payment');
        await charge('2001', '3', 'N-4');
        await says(said, '2001 matches card-2001@north and card-2001@south.');
    });

    await test.test('only the page of a lost card names its replacement', async () => {
        await showCard('card-1001@north', 'card-1001@north');
        await chooseMore(page, 'Replace a lost card');
        await fill(page, { 'new card': '1005' });
        await press(page, 'Freeze and replace');
        await says(said, /card-1005@north replaces this card.*hq and south are unreachable or slow, and may still accept card-1001@north/);
        await says(page.locator('.balance'), 'Its replacement is card-1005@north.');
        await look(page, 'till-replaced');
        await visit(page, 'Counter');
        await charge('card-1001@north', '1', 'N-5');
        await says(page.locator('.said.no'), 'This card was replaced. Ask for the new card.');
        assert.doesNotMatch(await said.textContent(), /1005/);
    });
});

test('the counter on a phone', async (test) => {
    const { hq, north, south, admin } = await invitedShops(test);
    const page = await signIn(test, north);
    await page.setViewportSize({ ...PHONE, height: 600 });
    const available = async (account) => JSON.parse(await admin(`balance ${account} --read fresh --output json`)).available;
    const submit = async (form, values, at = page) => {
        await press(at, form);
        await fill(at.locator('.panel'), values);
        await at.locator('.panel button.main').click();
    };
    const charge = (card, amount, order) => submit('Take a payment', { 'Card': card, 'Amount': amount, 'Order number': order });
    const sell = (card, amount) => submit('New card', { 'Number or name': card, 'Amount': amount });
    let cardSale;
    const colours = new Map();

    /** Waits for a result, and checks that all of it is on the screen. */
    const shows = async (kind, text) => {
        const result = page.locator(`.said.${kind}:not(.past)`);
        await says(result, text).catch(async () => assert.fail(`${text} is not in: ${await page.locator('.said').allTextContents()}`));
        const { y, height } = await result.boundingBox();
        assert.ok(y >= 0 && y + height <= page.viewportSize().height, `${text} is at ${y} to ${y + height}`);
        assert.doesNotMatch(await result.textContent(), /paxbank|--/);
        if (colours.has(kind)) return;
        colours.set(kind, await result.evaluate((element) => getComputedStyle(element).borderColor));
        await shoot(page, `counter-${kind}`, false);
        await look(page, `counter-${kind}`);
        await audit(page);
    };

    /** Waits until a shop has the block that opens a card. Head office reports a settlement before the shops have it. */
    const knowsCard = ({ at, token }, card) => until(async () => {
        const response = await page.request.get(`${at}/v1/accounts?prefix=card-`, { headers: { Authorization: `Bearer ${token}` } });
        const { accounts = [], incomplete } = await response.json();
        return !incomplete && accounts.some(({ account }) => account === card);
    });
    const TRANSFERS = '**/v1/transfers?*';
    const loseAnswer = (route) => route.fetch().then(() => route.abort());

    await test.test('it opens on the sale, and the other views are in a menu', async () => {
        assert.ok(await page.getByRole('button', { name: 'Charge the card' }).isVisible() && await page.getByRole('navigation').isHidden());
        await press(page, 'Menu');
        await look(page, 'counter-menu');
        await visit(page, 'Shops');
        await says(rows(page), 'north');
        assert.doesNotMatch(await page.locator('main').textContent(), /paxbank [a-z]|authority\.pem|certificate/);
        await visit(page, 'Watch');
        await page.locator('.home').waitFor();
        assert.equal(await page.locator('form.pay').count(), 0);
        await visit(page, 'Counter');
    });

    await test.test('a card is sold again after a refusal and after a void', async () => {
        await sell('7', '5001');
        await press(page, 'Load 5 001.00 EUR');
        await shows('no', 'Insufficient funds');
        await sell('7', '500');
        await shows('loaded', /^Card sold for 500\.00\sEURTake 500\.00\sEUR in cash/);
        await press(page, 'Void this load');
        await press(page, 'Void it');
        await shows('cash-out', /^Hand back 500\.00.*was refunded to cash@north/);
        const sent = page.waitForRequest(TRANSFERS);
        await sell('7', '50');
        cardSale = (await sent).postDataJSON().id;
        await shows('loaded', /card-7@north is open, and has 50\.00/);
    });

    await test.test('a partial payment says what is left to pay, and its option is reset', async () => {
        await sell('8', '5');
        await shows('loaded', 'card-8@north');
        await press(page, 'Take a payment');
        await page.getByLabel('Take what is available').check();
        await charge('8', '12', '17');
        await shows('partial', /^7\.00\sEUR left to pay/);
        assert.equal(await page.getByLabel('Take what is available').isChecked(), false);
    });

    await test.test('a void reaches the customer who paid, and the voided order is no success', async () => {
        await charge('7', '10', '17');
        await shows('yes', /^Paid 10\.00/);
        await submit('Refund an order', { 'Order number': '17' });
        await shows('question', 'Choose the payment');
        await page.getByRole('button', { name: /^5\.00\sEUR from •••• to sales@north/ }).click();
        await press(page, 'Refund all 5.00 EUR');
        await shows('voided', /5\.00\sEUR was refunded to card-8@north/);
        await submit('Refund an order', { 'Order number': '17', 'Card': '7' });
        await press(page, 'Refund all 10.00 EUR');
        await shows('voided', /10\.00\sEUR was refunded to card-7@north/);
        await charge('7', '10', '17');
        await shows('earlier', 'Voided earlier');
        await charge('7', '11', '17');
        await shows('no', 'use a new number');
        assert.equal(await page.locator('.said button').count(), 0, 'no other card is offered that number');
        assert.deepEqual([await available('card-7@north'), await available('card-8@north')], [5000, 500]);
    });

    await test.test('an unknown order survives a denial and a reload, and is paid once', async () => {
        await page.route(TRANSFERS, (route) => route.fulfill({ status: 403, json: { error: { code: 'denied', message: 'Denied' } } }));
        await page.route(TRANSFERS, loseAnswer, { times: 1 });
        await charge('7', '3', '');
        await shows('unknown', /3\.00\sEUR from card-7@north .* may have been made/);
        await page.unroute(TRANSFERS);
        await page.reload();
        await press(page, 'Keep it');
        await shows('yes', /^Paid 3\.00/);
        assert.equal(await available('card-7@north'), 4700);
        colours.delete('earlier');
        assert.equal(new Set(colours.values()).size, 8, 'the seven results and a question differ');
    });

    await test.test('cancelling an unknown order voids its payment, or bars its late arrival', async () => {
        const before = await available('card-7@north');
        await page.route(TRANSFERS, loseAnswer);
        await charge('7', '4', 'N-4');
        await shows('unknown', '4.00');
        await page.unroute(TRANSFERS);
        await press(page, 'Cancel the order');
        await shows('voided', /4\.00\sEUR was refunded to card-7@north/);

        let delayed;
        await page.route(TRANSFERS, (route) => {
            delayed = route.request();
            return route.abort();
        });
        await charge('7', '6', '');
        await shows('unknown', '6.00');
        await page.unroute(TRANSFERS);
        await press(page, 'Cancel the order');
        await shows('no', /^Cancelled/);
        assert.equal((await (await page.request.fetch(delayed)).json()).outcome, 'refused');
        assert.equal(await available('card-7@north'), before);
    });

    await test.test('a card that a manager sells by its number pays at a till', async () => {
        const office = await signIn(test, hq);
        await visit(office, 'Counter');
        await submit('New card', { 'Number or name': '3001', 'Amount': '25', 'Paid from': 'hq' }, office);
        await says(office.locator('.said.loaded'), 'card-3001@hq is open');
        await admin('settle');
        await knowsCard(north, 'card-3001@hq');
        await charge('3001', '2', 'N-5');
        await shows('yes', 'card-3001@hq has paid');
    });

    await test.test('another shop does not take a card back, and a refusal advises no command', async () => {
        await knowsCard(south, 'card-7@north');
        const other = await signIn(test, south);
        await submit('Refund an order', { 'Order number': cardSale, 'Card': '7' }, other);
        await says(other.locator('.said.no'), 'Only north can refund this, because that site took the money.');
        const headers = { Authorization: `Bearer ${north.token}` };
        await page.request.post(`${north.at}/v1/accounts/card-7/state`, { headers, data: { state: 'frozen' } });
        await charge('7', '1', 'N-6');
        await shows('no', 'card-7@north is frozen.');
    });

    await test.test('a refusal offers what is available, and takes no more than it has shown', async () => {
        await sell('9', '5');
        await shows('loaded', 'card-9@north');
        const sent = [];
        page.on('request', (request) => request.url().includes('/v1/transfers?') && sent.push(request.postDataJSON()));
        await charge('9', '12', 'N-7');
        await shows('no', /Take the available 5\.00/);
        await look(page, 'counter-offer');

        await admin('transfer cash@north card-9@north 20.00');
        await page.getByRole('button', { name: 'Take the available' }).click();
        await shows('partial', /^7\.00\sEUR left to pay/);
        assert.equal(await available('card-9@north'), 2000);
        assert.deepEqual([sent.map(({ reference }) => reference), new Set(sent.map(({ id }) => id)).size], [['N-7', 'N-7'], 2]);
        assert.equal(await page.getByLabel('Amount').inputValue(), '', 'the form is ready for the next customer');
    });

    await test.test('a refusal names no field of the API', async () => {
        const message = 'card-9@north is closed. Reopen it, or refund only the other accounts with up_to (--up-to).';
        await page.route(TRANSFERS, (route) => route.fulfill({ status: 409, json: { outcome: 'refused', reason: { code: 'closed', message } } }), { times: 1 });
        await charge('9', '1', 'N-8');
        await shows('no', /Try another cardDetailsNot paid\. card-9@north is closed\. Reopen it\.$/);
    });

    await test.test('a missing permission is left to the manager, and does not lock the form', async () => {
        await charge('staff@hq', '1', 'N-8');
        await shows('unknown', /^Ask your managerYou may not take money from staff@hq\.$/);
        assert.equal(await page.locator('form[inert]').count(), 0);
    });

    await test.test('the counter shows an outage before a sale, and offers what the float can advance', async () => {
        north.link.set({ isCut: true });
        const offline = page.locator('.counter > .notice');
        await says(offline, 'This site is offline.');
        await charge('card-2001@south', '30', 'N-9');
        await shows('no', /Take the available 20\.00/);
        await look(page, 'counter-offline');
        await page.getByRole('button', { name: 'Take the available' }).click();
        await shows('partial', /^10\.00\sEUR left to pay/);

        // The load repays the advance first.
        await submit('Top up', { Card: 'card-2001@south', Amount: '200' });
        await press(page, 'Void this load');
        await shows('question', /^Void only the rest\?20\.00\sEUR of this load has repaid a debt/);
        await press(page, 'Void 180.00 EUR');
        await shows('cash-out', /^Hand back 180\.00.*20\.00\sEUR stays booked/);

        north.link.set({ isCut: false });
        await offline.waitFor({ state: 'hidden' });
    });
});
