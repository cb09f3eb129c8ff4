// Two real shops with their own tills, which refund each other's sales, also while one of them is offline.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';

import { close, says } from './bank.mjs';
import { invitedShops, signIn } from './chain.mjs';
import { audit, chooseMore, csv, fill, look, press, rows, tile, until, visit } from './clerk.mjs';

after(close);

const [ANN, BEN] = ['card-1001@north', 'card-2001@south'];

async function submit(page, tab, values) {
    await press(page, tab);
    await fill(page.locator('.panel'), values);
    await page.locator('.panel button.main').click();
}

const shows = (page, text) => says(page.locator('.said:not(.past)'), text);
const refund = (page, order, Card, Amount) => submit(page, 'Refund an order', { 'Order number': order, Card, Amount });

async function check(page, name) {
    await look(page, name);
    await audit(page);
}

test('two shops', async (test) => {
    const { hq, north, south, admin, manager } = await invitedShops(test, 'freeze = ["*@*"]\n');
    await admin('expiry --for card-* --rest-to hq');
    const atNorth = await signIn(test, north);
    const atSouth = await signIn(test, south);

    const total = async (account) => JSON.parse(await admin(`balance ${account} --read fresh --output json`)).total;
    const totals = (...accounts) => Array.fromAsync(accounts, total);
    const settle = async () => {
        await admin('settle');
        await until(async () => {
            const nodes = Object.values(JSON.parse(await admin('status --output json')).nodes);
            return nodes.every(({ height, log }) => height === nodes[0].height && !log);
        });
    };
    const setOffline = async (isCut) => {
        south.link.set({ isCut });
        await atSouth.locator('.counter > .notice', { hasText: 'This site is offline.' }).waitFor({ state: isCut ? 'visible' : 'hidden' });
    };

    await test.test('the other shop refunds the scanned card first, and its question says which card gets how much', async () => {
        await submit(atNorth, 'Take a payment', { 'Card': `${ANN}, card-1001@south`, 'Amount': '60', 'Order number': 'N-1' });
        await shows(atNorth, /^Paid 60\.00/);
        await settle();

        await refund(atSouth, 'N-1', ANN, '60.01');
        await shows(atSouth, /^Not doneAt most 60\.00\sEUR of this order can be refunded/);
        await admin('transfer cash@south sales@south 100.00');
        await refund(atSouth, 'N-1', ANN, '45');
        await shows(atSouth, /^Refunded 45\.00/);
        assert.deepEqual(await totals(ANN, 'card-1001@south', 'sales@north', 'sales@south'), [4500, 4000, 6000, 5500]);
        await settle();

        await refund(atNorth, 'n-1', ANN, '8');
        await shows(atNorth, /^Refund another card\?No order has the number n-1, but one has N-1\. Already refunded: 45\.00.*\(scanned\) gets 5\.00\sEUR and •••• 01 gets 3\.00/);
        await check(atNorth, 'shares');
        await press(atNorth, 'Refund 8.00 EUR');
        await shows(atNorth, /^Refunded 8\.00/);
        assert.deepEqual(await totals(ANN, 'card-1001@south'), [5000, 4300]);
    });

    await test.test('an offline shop says which card it skips, and refunds only its own sales', async () => {
        await admin('open card-3003@north');
        await admin('transfer cash@north card-3003@north 30.00');
        await settle();
        await setOffline(true);

        await submit(atSouth, 'Take a payment', { 'Card': `card-3003@north, ${BEN}`, 'Amount': '10', 'Order number': 'S-1' });
        await shows(atSouth, /^Paid 10\.00.*•••• 03 was skipped, because its funds cannot be reached/);
        await check(atSouth, 'skipped');
        await refund(atSouth, 'S-1', BEN, '4');
        await shows(atSouth, /^Refunded 4\.00/);

        await refund(atSouth, 'N-1', 'card-1001@south', '1');
        await press(atSouth, 'Refund 1.00 EUR');
        await shows(atSouth, /^Refused.*north/);
        await check(atSouth, 'refund-offline');
    });

    await test.test('the sale of the offline shop is refunded at the other one once it has reconnected', async () => {
        await refund(atNorth, 'S-1', BEN, '6');
        await shows(atNorth, 'This order may be from south, which this site cannot reach.');

        await setOffline(false);
        await settle();
        await refund(atNorth, 'S-1', BEN, '6');
        await shows(atNorth, /^Refund this order again\?Already refunded: 4\.00/);
        await press(atNorth, 'Refund 6.00 EUR');
        await shows(atNorth, /^Refunded 6\.00/);
        assert.deepEqual(await totals(BEN, 'card-3003@north', 'card-1001@south'), [5000, 3000, 4300]);
        await settle();
    });

    await test.test('"Close the day" reads again when it is pressed again', async () => {
        const report = atNorth.locator('.slip');
        await press(atNorth, 'Close the day');
        await says(report, /Sales \(1\) 60\.00/);
        await fill(atNorth, { 'Opening cash': '100' });

        await admin('transfer card-3003@north sales@north 2.00');
        await press(atNorth, 'Close the day');
        await says(report, /Sales \(2\) 62\.00.*Opening cash 100\.00/);
    });

    await test.test('the name of a site is no new card', async () => {
        await submit(atNorth, 'New card', { 'Number or name': 'south', 'Amount': '5' });
        await shows(atNorth, 'south is a site’s own account, and no card.');
    });

    const office = await signIn(test, hq);

    await test.test('a replacement into the number of a lost card changes nothing', async () => {
        await admin('open card-3004@north');
        await admin('replace card-3003@north card-3004@north');
        await office.goto(`${hq.at}/#/accounts/${ANN}`);
        await chooseMore(office, 'Replace a lost card');
        await fill(office, { 'new card': 'card-3003@north' });
        await press(office, 'Freeze and replace');
        await shows(office, /^Number in usecard-3003@north was replaced, so no new card was opened\. Use another number/);
        await says(office.locator('.balance'), 'Active');
        await check(office, 'lost-number');
    });

    await test.test('the counter calls a card replaced, keeps the new number, and takes a top-up back with the new card', async () => {
        const hidesNumber = async () => assert.doesNotMatch(await atNorth.locator('.panel').textContent(), /3004|frozen/);
        await settle();
        await submit(atNorth, 'Take a payment', { Card: '3003', Amount: '1' });
        await shows(atNorth, /^Refused.*This card was replaced\. Ask for the new card\./);
        await hidesNumber();

        await submit(atNorth, 'Top up', { Card: '3003', Amount: '9' });
        await press(atNorth, 'Load 9.00 EUR onto the new card');
        await shows(atNorth, /^Loaded 9\.00.*Card •••• 04 Balance 37\.00/);
        await hidesNumber();
        await check(atNorth, 'replaced-top-up');

        await press(atNorth, 'Void with the new card');
        const id = await atNorth.getByLabel('Order number or id').inputValue();
        await refund(atNorth, id, '3003', '9');
        await shows(atNorth, /^Refused.*This card was replaced\. Use the new card\./);
        await hidesNumber();

        await refund(atNorth, id, '3004', '');
        await press(atNorth, 'Refund all 9.00 EUR');
        await shows(atNorth, /^Hand back 9\.00.*Card •••• 04 Balance 28\.00/);
        assert.equal(await total('card-3004@north'), 2800);
    });

    await test.test('the page of a sale lists the refunds of another shop, and those to a new card', async () => {
        await office.goto(`${hq.at}/#/payments/N-1`);
        await says(rows(office), /^Refund, .*-45\.00/);

        await office.goto(`${hq.at}/#/payments?account=card-3003@north`);
        await office.getByRole('link', { name: 'Sale', exact: true }).click();
        await submit(office, 'Refund this payment', { 'Amount': '0.50', 'Reason': 'dented', 'Replacement card': '3004' });
        await shows(office, /^Refunded 0\.50/);
        await settle();
        await office.reload();
        await says(rows(office), /^Refund, .*dented-0\.50/);
        await check(office, 'refund-to-new-card');
    });

    await test.test('a payment between two sales accounts is no sale', async () => {
        const net = () => tile(office, 'Net sales').locator('strong').textContent();
        await visit(office, 'Today');
        const before = await net();
        await admin('transfer sales@north sales@south 11.11 --wait settled');
        await admin(`transfer ${ANN} sales@north 1.00 --wait settled`);
        await says(rows(office).first(), /^Sale.*1\.00/);
        await until(async () => await net() !== before);
        assert.equal(Math.round(100 * (Number.parseFloat(await net()) - Number.parseFloat(before))), 100);
        assert.doesNotMatch(await office.locator('.list').textContent(), /11\.11/);

        await office.goto(`${hq.at}/#/payments?account=sales@north`);
        await says(rows(office), /^Withdrawal.*north.*-11\.11/);
    });

    await test.test('a shop that has stopped with everything settled is closed, without an alarm', async () => {
        await settle();
        await south.stop('SIGTERM');
        await visit(office, 'Today');
        await says(office.locator('.chips'), 'south closed');
        await says(tile(office, 'Outstanding'), 'as of');
        await office.locator('.hours .chart').waitFor();
        assert.doesNotMatch(await office.locator('.overview').innerText(), /incomplete|unreachable|may be (missing|outdated)/);
        await check(office, 'closed-shop');

        await visit(office, 'Report');
        await office.getByText('Closed with everything settled: south').waitFor();
        assert.ok(await office.locator('main .notice').isHidden());
        await csv(office);
        assert.equal(await office.getByRole('alert').count(), 0);
    });

    await test.test('a new expiry date names the card’s home, which is off', async (test) => {
        const page = await signIn(test, { at: north.at, token: manager });
        await page.goto(`${north.at}/#/accounts/${BEN}`);
        await chooseMore(page, 'Expiry');
        await page.getByLabel('Valid through').fill('2099-01-01');
        await press(page, 'Set the expiry date');
        await press(page, 'Expire sooner');
        await shows(page, /south is unreachable/);
        assert.doesNotMatch(await page.locator('.panel').innerText(), /may have succeeded/);
    });
});
