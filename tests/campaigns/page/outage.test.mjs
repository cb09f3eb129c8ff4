// The console while real processes are killed, and in the hands of a manager whose token allows only a few things.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';

import { close, demo, get, open, post, says } from './bank.mjs';
import { invitedShops, signIn, voters } from './chain.mjs';
import { attention, audit, chooseMore, fill, look, press, rows, storedOrders, timezoneId, until, visit } from './clerk.mjs';
import { readDiagram } from './diagram.mjs';

after(close);

async function submit(page, tab, values) {
    await press(page, tab);
    await fill(page.locator('.panel'), values);
    await page.locator('.panel button.main').click();
}

const shows = (page, text) => says(page.locator('.said:not(.past)'), text);

async function check(page, name) {
    await look(page, name);
    await audit(page);
}

test('three voters, of which two are killed', async (test) => {
    const cards = ['"cash@hq" = 500.00', '"card-1001@hq" = 50.00', '"card-2001@north" = 40.00'];
    const { hq, north, south } = await voters(test, { north: 500, south: 500 }, ['"sales@hq" = 0.00', ...cards]);
    const page = await open(test, `${hq.at}/#/watch`, { timezoneId });
    const hasPeers = (count) => until(async () => (await get(hq.at, '/page/site.json')).status.peers_up.length === count);

    await test.test('a node that is killed during a replay still votes in it', async () => {
        const pay = (amount) => post(hq.at, '/v1/transfers?wait=settled', { from: 'card-1001@hq', to: 'sales@hq', amount });
        await press(page, 'Pause');

        // Any node may lead after the start. A refusal needs a collection, for which hq takes the ballot.
        assert.equal((await pay(100_000)).reason.code, 'insufficient_funds');
        await pay(100);
        const { height } = await pay(100);
        const vote = new RegExp(`block ${height} was made.*north and south vote for the block`);
        await until(async () => {
            if (vote.test(await page.locator('.talk').textContent())) return true;
            await page.getByRole('button', { name: 'Next step' }).click({ force: true });
            return false;
        });

        await north.stop('SIGKILL');
        await says(page.locator('.home[data-node=north]'), 'off');
        const { nodes, links } = await page.evaluate(readDiagram);
        assert.deepEqual([nodes.north.up, nodes.north.height, links['hq north']], [true, height - 1, 'up']);
        await says(page.locator('.stage .replay'), 'Replay. Since then: north off');
    });

    await test.test('a replacement while the home is down says that the money follows', async () => {
        await page.goto(`${hq.at}/#/accounts/card-2001@north`);
        await chooseMore(page, 'Replace a lost card');
        await fill(page, { 'new card': '2002' });
        await press(page, 'Freeze and replace');
        await shows(page, /card-2002@hq replaces this card.*north is unreachable.*funds there move to the new card automatically/);
        await check(page, 'home-down');
    });

    await test.test('the refund of an unknown order names the unreachable shop', async () => {
        await visit(page, 'Counter');
        for (const Card of ['1001', '']) {
            await submit(page, 'Refund an order', { 'Order number': 'N-9', Card, 'Amount': '1' });
            await shows(page, 'This order may be from north, which this site cannot reach.');
        }
    });

    await test.test('Accounts subtracts what the last node has spent alone', async () => {
        await south.stop('SIGKILL');
        await hasPeers(0);
        await submit(page, 'Take a payment', { Card: '1001', Amount: '30' });
        await shows(page, 'Paid 30.00');
        await visit(page, 'Accounts');
        await says(rows(page), /^card-1001@hq18\.00/);
        await says(rows(page), /^sales@hq32\.00/);
        await check(page, 'accounts-alone');
    });

    await test.test('a refusal names the missing majority', async () => {
        await visit(page, 'Watch');
        await fill(page, { From: 'card-1001@hq', To: 'sales@hq', Amount: '19' });
        await press(page, 'Pay');
        await says(page.locator('.way'), /Not paid\. .* hq reaches no majority of the nodes/);
    });

    await test.test('an account at no site is unknown, and was not paid', async () => {
        for (const [From, To, words] of [
            ['card-1@nowhere', 'sales@hq', /Not paid\. Unknown site: nowhere\./],
            ['card-1001@hq', 'nobody', /Not paid\. Unknown account: nobody\. An account is written NAME@SITE\.$/],
            ['card-1001@hq', 'sales@nowhere', /Not paid\. Unknown account: sales@nowhere\. No site has the name nowhere\.$/],
        ]) {
            await fill(page, { From, To, Amount: '1' });
            await press(page, 'Pay');
            await says(page.locator('.way'), words);
        }
        await until(async () => (await storedOrders(page)).length === 0);
    });
});

test('a counter whose own node is silent blames no other site', async (test) => {
    const { at, consoles } = await demo(test, '--retail');
    const atA = await open(test, `${at}/#/counter`);
    const atB = await open(test, `${consoles.B}/#/counter`);
    await submit(atB, 'Take a payment', { Card: 'card-1001@A', Amount: '1' });
    await shows(atB, 'Paid 1.00');
    await atA.locator('.panel').waitFor();
    for (const name of ['A', 'B']) await post(at, `/demo/nodes/${name}/kill`);

    // The server of A goes on with the answers of C, and that of B has none.
    await submit(atA, 'Refund an order', { 'Order number': 'N-9', 'Amount': '1' });
    await shows(atA, /^Not doneThe node is not responding\.$/);
    await submit(atB, 'Check a balance', { Card: '9999' });
    await shows(atB, /^Not doneThe node is not responding\.$/);

    await submit(atB, 'Take a payment', { Card: 'card-1011@B', Amount: '1' });
    await shows(atB, /^Result unknown.*The node is not responding\./);
    assert.doesNotMatch(await atB.locator('main').textContent(), /unreachable/);
    await check(atB, 'own-node-silent');
});

test('a manager with a restricted token at an invited shop', async (test) => {
    const { north, manager, admin } = await invitedShops(test);
    const till = await signIn(test, north);
    await submit(till, 'Take a payment', { 'Card': 'card-1001@north', 'Amount': '20', 'Order number': 'R-41' });
    await shows(till, 'Paid 20.00');
    const page = await signIn(test, { at: north.at, token: manager });

    await test.test('she is asked before she refunds an order again, whoever has made the first refund', async () => {
        await submit(till, 'Refund an order', { 'Order number': 'R-41', 'Card': 'card-1001@north', 'Amount': '5' });
        await shows(till, 'Refunded 5.00');

        await visit(page, 'Counter');
        await submit(page, 'Refund an order', { 'Order number': 'R-41', 'Amount': '5' });
        await check(page, 'refunded-choice');
        await page.getByRole('button', { name: /20\.00.*5\.00\sEUR already refunded$/ }).click();
        await shows(page, /^Refund this order again\?Already refunded: 5\.00\sEUR on .*\d:\d\d/);
        await check(page, 'refund-again');
        await press(page, 'Cancel');

        await page.goto(`${north.at}/#/search/r-41`);
        await submit(page, 'Refund this payment', { Amount: '4' });
        await shows(page, 'Already refunded: 5.00');
        await press(page, 'Refund 4.00 EUR');
        await page.getByText(/9\.00\sEUR of it was refunded/).waitFor();

        await submit(till, 'Refund an order', { 'Order number': 'R-41', 'Card': 'card-1001@north', 'Amount': '5' });
        await shows(till, /Already refunded: 4\.00\sEUR on .* and 5\.00\sEUR on /);
        assert.equal(JSON.parse(await admin('balance card-1001@north --read fresh --output json')).total, 3900);
    });

    await test.test('Today says which floats it has checked', async () => {
        await visit(till, 'Today');
        await says(attention(till), 'No open advances at north.');
    });

    await test.test('the page of the sales account has no card to replace, and its pay-out asks', async () => {
        await page.goto(`${north.at}/#/accounts/sales@north`);
        await submit(page, 'Pay out', { 'Paid to': 'cash@north' });
        await shows(page, /^Pay out 11\.00\sEUR\?sales@north is an account of the business, and no card/);
        await check(page, 'pay-out-sales');
        await press(page, 'Pay out 11.00 EUR');
        await shows(page, /^Hand out 11\.00.*Account sales@north/);
        assert.doesNotMatch(await page.locator('.said').first().textContent(), /••••|keep/);
    });

    await test.test('a payment that she may not make is not paid', async () => {
        await visit(page, 'Watch');
        await fill(page, { From: 'card-1001@north', To: 'sales@north', Amount: '1' });
        await press(page, 'Pay');
        await says(page.locator('.way .no'), /^Not paid\. You may not take money from card-1001@north/);
    });

    await test.test('the offline shop does not call itself unreachable in any view', async () => {
        north.link.set({ isCut: true });
        await says(attention(till), 'This site has no connection');
        const views = { 'today': '.chart', 'accounts': '.list', 'accounts/card-1001@north': '.statement', 'payments': '.list', 'shops': '.list', 'report': '.list', 'advances': '.tile' };
        for (const [view, content] of Object.entries(views)) {
            await page.goto(`${north.at}/#/${view}`);
            await page.locator(content).first().waitFor();
            assert.doesNotMatch(await page.locator('main').innerText(), /north[^.\n]{0,30}(is|are) unreachable/, view);
        }
    });
});
