import assert from 'node:assert/strict';
import { appendFileSync, readFileSync } from 'node:fs';
import { after, test } from 'node:test';

import { close, demo, directory, get, node, open, paxbank, post, says, shoot } from './bank.mjs';
import { audit, chooseMore, freeze, nextStep, press, until } from './clerk.mjs';

after(close);

const home = (page, name) => page.locator('.home', { has: page.getByRole('heading', { name: new RegExp(`^${name}`) }) });

/** Waits until each node of a demo is connected to both others. Healed links come back one at a time. */
const allConnected = (at) => until(async () => Object.values((await get(at, '/v1/status')).nodes).every((one) => one.peers_up?.length === 2));

async function pay(page, from, to, amount) {
    await page.getByLabel('From').fill(from);
    await page.getByLabel('To').fill(to);
    await page.getByLabel('Amount').fill(String(amount));
    await page.getByRole('button', { name: 'Pay', exact: true }).click();
}

test('a payment is followed from the click to its block, and a reload in the middle pays nothing twice', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at);
    await says(home(page, 'A'), 'A can spend 100');
    await pay(page, 'A', 'B', 30);
    await page.getByText('It is paid.').waitFor();
    await page.reload();
    await page.getByText(/It is settled in block 1/).waitFor();
    await shoot(page, 'paid');
    await page.getByRole('button', { name: /^Block 1/ }).click();
    await page.getByRole('link', { name: 'A → B 30' }).click();
    await says(page.locator('.payment'), /StatePaid.*Settled in block 1Id/);
    await shoot(page, 'payment');
    await page.getByRole('link', { name: 'B', exact: true }).click();
    await page.getByRole('cell', { name: '130' }).waitFor();
    await shoot(page, 'account');
    assert.equal((await get(at, '/v1/accounts/A')).settled, 70);
});

/** Asserts that the page has not scrolled, and that nothing clips or covers these elements. */
async function assertOnScreen(page, selectors) {
    const hidden = await page.evaluate((all) => all.filter((selector) => {
        const element = document.querySelector(selector);
        const { left, width, top, bottom } = element.getBoundingClientRect();
        return scrollY > 0 || ![top + 2, bottom - 2].every((y) => element.contains(document.elementFromPoint(left + width / 2, y)));
    }), selectors);
    assert.deepEqual(hidden, []);
}

test('on a laptop the form, the diagram and each step of Paxos are on the screen together', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at, { viewport: { width: 1366, height: 800 } });
    const parts = ['form.pay', '.stage svg', '.stage .actions'];
    await says(page.locator('h1'), 'Paxos');
    await assertOnScreen(page, [...parts, '.round']);
    const diagram = await page.locator('.stage svg').boundingBox();
    await shoot(page, 'laptop-start', false);
    await audit(page);

    await press(page, 'Pause');
    await press(page, 'Pay');
    for (const step of ['PREPARE Paxos phase 1a', 'PROMISE Paxos phase 1b', 'ACCEPT Paxos phase 2a', 'ACCEPTED Paxos phase 2b', 'COMMIT']) {
        if (!step.startsWith('PREPARE')) await nextStep(page);
        await says(page.locator('.round .now'), step);
        await assertOnScreen(page, [...parts, '.way', '.round .now']);
    }
    await page.getByText(/It is settled in block 1/).waitFor();
    assert.deepEqual(await page.locator('.stage svg').boundingBox(), diagram, 'neither the outcome nor the replay moves the diagram');
    await shoot(page, 'laptop-replay', false);
    await audit(page);

    // The next round gets refusals too, which make more steps than the list has room for.
    await page.route('**/page/now.json*', async (route) => {
        const json = await (await route.fetch()).json();
        const refusals = (one) => ['behind', 'invalid', 'outbid'].map((why, place) => ({ ...one, name: 'NACK', why, number: one.number + (place + 1) / 4 }));
        const messages = json.messages.flatMap((one) => (one.height === 2 && one.name === 'PROMISE' ? [one, ...refusals(one)] : [one]));
        await route.fulfill({ json: { ...json, messages } });
    });
    // A request that began before the route could still bring the round without its refusals.
    await page.waitForRequest('**/page/now.json*');
    await post(at, '/v1/transfers', { from: 'B', to: 'C', amount: 1 });
    await post(at, '/v1/transfers', { from: 'C', to: 'A', amount: 101 });

    // The player stays paused, so that the last step cannot end while it is measured.
    const now = page.locator('.round .now');
    while (!(await now.textContent()).includes('block 2 is final')) await nextStep(page);
    assert.ok(await page.locator('.round').evaluate((list) => list.scrollTop > 0));
    await assertOnScreen(page, [...parts, '.round .now']);
    await page.unrouteAll({ behavior: 'ignoreErrors' });
});

test('a double click pays once, and so does a payment whose answer was lost', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at);
    await page.getByLabel('Amount').fill('7');
    await page.getByRole('button', { name: 'Pay', exact: true }).dblclick({ delay: 80 });
    await page.getByText('It is paid.').waitFor();
    await page.route('**/v1/transfers?*', async (route) => {
        await route.fetch();
        await route.abort();
    }, { times: 1 });
    await pay(page, 'A', 'B', 10);
    await page.getByText('It is paid.').waitFor();
    assert.equal((await get(at, '/v1/accounts/A')).spendable, 83);
});

test('a node is killed by a click, the others pay on, and it catches up', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at);
    await page.getByRole('button', { name: 'Kill C' }).click();
    await says(home(page, 'C'), 'off');
    await pay(page, 'A', 'B', 30);
    await page.getByText(/It is settled in block 1/).waitFor();
    await shoot(page, 'killed');
    await page.getByRole('button', { name: 'Bring C back' }).click();
    await page.getByText('Replay: how C caught up').waitFor();
    await page.locator('.round .name', { hasText: 'R_BLOCKS_RESP' }).waitFor();
    await says(home(page, 'C'), 'ready');
    await shoot(page, 'caught-up');
    assert.equal((await get(at, '/v1/status')).nodes.C.height, 1);
});

test('a site that is cut off pays alone, and what it paid is settled once the network is healed', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at);
    for (const other of ['A', 'B']) await page.getByRole('button', { name: `Cut the link between ${other} and C` }).click();
    await says(home(page, 'C'), /^C offline.*It cannot reach A and B/);
    await pay(page, 'C', 'A', 40);
    await page.getByText('It is paid.').waitFor();
    await pay(page, 'C', 'A', 70);
    await page.getByText(/Only 60 is available here, because the home site cannot reach/).waitFor();
    await says(page.locator('#link-A-B text'), 'connected');
    await says(page.locator('#link-A-C text'), 'partitioned');
    await shoot(page, 'cut');
    // By keyboard.
    for (const other of ['A', 'B']) await page.getByRole('button', { name: `Heal the link between ${other} and C` }).press('Enter');
    await says(home(page, 'A'), 'A can spend 140');
    await allConnected(at);
});

test('a newcomer takes a shop offline, sees a visitor pay, and sees the debt repaid', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at);
    const before = (await get(at, '/v1/accounts/float@C')).total;
    await page.getByRole('button', { name: 'Take shop C offline' }).click();
    await page.getByRole('button', { name: 'Let the visitor pay at C' }).click();
    await page.getByRole('link', { name: 'owes 5' }).waitFor();
    await says(home(page, 'C'), /It cannot reach A and B.*\(advance\)/);
    await shoot(page, 'stranger');
    await page.getByRole('button', { name: 'Reconnect shop C' }).click();
    await page.getByText('The card owes nothing.').waitFor();
    const total = async (account) => (await get(at, `/v1/accounts/${account}?read=fresh`)).total;
    assert.deepEqual([await total('C'), await total('float@C')], [105, before]);
});

test('a payment that is refused for its deadline does not blame money that is there', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at);
    const reason = { code: 'too_late', message: 'it was not decided by its deadline', spendable: 50, spendable_text: '50' };
    await page.route(/\/v1\/transfers\?/, (route) => route.fulfill({ status: 409, json: { outcome: 'refused', reason } }));
    await pay(page, 'A', 'B', 1);
    await page.getByText('Not paid, because the home site did not decide in time.').waitFor();
    await pay(page, 'A', 'B', 51);
    await page.getByText(/Only 50 is available here, because the home site cannot reach/).waitFor();
});

test('a customer shops at all sites, also while one is cut off, and the last unit is sold once', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at);
    const shop = async (site, amount) => {
        await page.locator('select[name=at]').selectOption(site);
        await pay(page, 'A', 'B', amount);
    };
    await shop('C', 20);
    await page.getByText('Site C approved it').waitFor();
    const there = async () => (await get(at, '/v1/accounts/A?read=fresh')).elsewhere.C;
    const left = await there();
    for (const other of ['A', 'B']) await page.getByRole('button', { name: `Cut the link between ${other} and C` }).click();
    await says(home(page, 'C'), 'It cannot reach A and B');
    await shop('C', left);
    await page.getByText('Site C approved it').waitFor();
    await shoot(page, 'shops');
    // More than the site advances.
    await shop('C', 21);
    await page.getByText(/site C cannot reach A and B/).waitFor();
    await shop('', 80 - left);
    await page.getByText('Site A approved it').waitFor();
    for (const other of ['A', 'B']) await page.getByRole('button', { name: `Heal the link between ${other} and C` }).click();
    await allConnected(at);
    await shop('', 1);
    await page.getByText(/Insufficient funds/).waitFor();
    assert.equal((await get(at, '/v1/accounts/A?read=fresh')).spendable, 0);
});

test('points are typed and shown as points, and money as money', async (test) => {
    const { at, nodes } = await demo(test);
    for (const command of ['unit EUR --yes', 'unit PTS:0 --for pts-* --yes', 'open pts-shop@A', 'open pts-bob@B', 'supply 500 --at pts-shop@A']) {
        await paxbank(...command.split(' '), '--nodes', nodes);
    }
    const page = await open(test, at);
    await page.getByLabel('Amount (EUR)').waitFor();
    await pay(page, 'pts-shop@A', 'pts-bob@B', 20);
    await page.getByLabel('Amount (PTS)').waitFor();
    await says(page.locator('.way'), 'pts-shop@A → pts-bob@B 20 PTS');
    await says(page.locator('.way'), /It is settled in block \d+/);
    assert.equal((await get(at, '/v1/accounts/pts-bob@B?read=fresh')).settled, 20);
    await page.goto(`${at}/#/accounts/pts-shop@A`);
    await says(page.locator('.balance'), '480 PTS');
    await page.goto(`${at}/#/accounts/A`);
    await says(page.locator('.balance'), '1.00 EUR');
});

test('a customer with a UUID pays fractions of a cent out of a balance above 2^53, and no doubtful amount', async (test) => {
    const { at, nodes } = await demo(test);
    const customer = 'customer:01563e3a-b5d3-d676-4c61-efb99302bd5b@A';
    for (const command of ['unit USD:9 --yes', `open ${customer}`, `supply 10000000.00000065 --at ${customer}`]) {
        await paxbank(...command.split(' '), '--nodes', nodes);
    }
    const page = await open(test, at);
    const amount = page.getByLabel('Amount (USD)');
    const valid = [];
    for (const text of ['1.000', '1,000', '1.000.000', '0.0000000001', '1.0000', '0.125', '1,000.5', '1000']) {
        await amount.fill(text);
        if (await amount.evaluate((field) => field.checkValidity())) valid.push(text);
    }
    assert.deepEqual(valid, ['1.0000', '0.125', '1,000.5', '1000']);
    await pay(page, customer, 'B', '0.000000001');
    await says(page.locator('.way'), /It is settled in block \d+/);
    await page.goto(`${at}/#/accounts/${customer}`);
    await says(page.locator('.balance'), /9\s999\s999\.999999999\sUSD/);
    await page.getByRole('cell', { name: /^10\s000\s000\.00$/ }).first().waitFor();
});

test('money is held, charged and released in the unit of the bank, and an account is frozen', async (test) => {
    const { at, nodes } = await demo(test);
    await paxbank('unit', 'EUR:2', '--yes', '--nodes', nodes);
    const page = await open(test, `${at}/#/accounts/A`);
    const hold = async (amount) => {
        await page.getByLabel('For', { exact: true }).fill('B');
        await page.locator('.panel').getByLabel('Amount (EUR)').fill(amount);
        await page.getByRole('button', { name: 'Hold', exact: true }).click();
    };
    await chooseMore(page, 'Place a hold');
    await hold('0,50');
    await page.getByText('0.50 EUR is held for B.').waitFor();
    await page.locator('.entries').getByLabel('Amount (EUR)').fill('0.3');
    // Another hold comes while somebody types.
    const other = await post(at, '/v1/holds', { from: 'A', to: 'C', amount: 1, note: 'room 7' });
    await page.getByText('(room 7)').waitFor();
    await shoot(page, 'held');
    await page.getByRole('button', { name: 'Charge' }).first().click();
    await page.getByText('0.30 EUR was charged, and the rest of the hold was released.').waitFor();
    await post(at, `/v1/holds/${other.id}/release`, { from: 'A', to: 'C' });
    await page.getByText('(room 7)').waitFor({ state: 'detached' });
    await hold('0.71');
    await page.getByText(/^Insufficient funds: A has 0.70\sEUR available/).waitFor();
    await hold('0.70');
    await page.getByRole('button', { name: 'Release' }).click();
    await page.getByText('The hold was released, and nothing was charged.').waitFor();
    await freeze(page);
    await page.getByText('A is frozen, so it cannot pay.').waitFor();
    await shoot(page, 'frozen');
    assert.equal((await post(at, '/v1/transfers', { from: 'A', to: 'B', amount: 1 })).reason.code, 'frozen');
    await page.getByRole('button', { name: 'Unfreeze' }).click();
    await page.getByRole('button', { name: 'Freeze', exact: true }).waitFor();
    assert.equal((await get(at, '/v1/accounts/A')).spendable, 70);
    await page.getByRole('link', { name: 'Watch' }).click();
    await pay(page, 'A', 'B', '0.20');
    await page.getByText('It is paid.').waitFor();
    assert.equal((await get(at, '/v1/accounts/A')).spendable, 50);
    await page.getByText(/It is settled in block \d+/).waitFor();
    await shoot(page, 'euro');
    const { entries } = await get(at, '/v1/accounts/A/entries');
    await page.goto(`${at}/#/payments/${entries.find((entry) => entry.debit === 30).id}`);
    await page.getByText('Out of the hold').waitFor();
    await shoot(page, 'charged');
    await page.getByRole('link', { name: 'Show the hold' }).click();
    await says(page.locator('.payment'), /^Hold 0\.50\sEURStateCharged.*0\.30\sEUR of it was paid\..*FromAToB/);
    await shoot(page, 'hold');
});

/** Clicks `target`, and runs `cause` while the button is down. The page would then draw `news`. */
async function slowClick(target, cause, news) {
    await target.hover();
    await target.page().mouse.down();
    await cause();
    // Nothing shows that the page is waiting for the click, so only news that come too soon end this wait.
    await news.waitFor({ timeout: 4000 }).catch(() => {});
    await target.page().mouse.up();
}

test('neither a replay nor the refunds of a payment replace what is being clicked', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at);
    let paid;
    const settle = async () => { paid = await post(at, '/v1/transfers?wait=settled', { from: 'A', to: 'B', amount: 30 }); };

    await slowClick(page.getByRole('button', { name: 'Kill C' }), settle, page.getByText('Replay: how block 1 was made'));
    await page.getByRole('button', { name: 'Bring C back' }).waitFor();

    const refundsAsked = new Promise((asked) => { page.route('**/v1/payments?*', asked, { times: 1 }); });
    await page.goto(`${at}/#/payments/${paid.id}`);
    const refunds = await refundsAsked;

    await slowClick(page.locator('.payment a[href*="accounts/B"]').first(), () => refunds.continue(), page.getByText('Refund this payment'));
    await page.getByRole('heading', { name: 'Account B' }).waitFor();
});

test('a warning that arrives during a click does not move the button away', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, `${at}/#/accounts/A`);
    const warning = (text) => page.locator('.notice', { hasText: text }).first();
    const clickDuring = async (cause, text) => {
        await slowClick(page.locator('.panel button.main'), cause, warning(text));
        await warning(text).waitFor();
    };

    await chooseMore(page, 'Place a hold');
    await page.getByLabel('For', { exact: true }).fill('B');
    await page.locator('.panel').getByLabel('Amount').fill('5');
    await clickDuring(() => post(at, '/v1/accounts/A/state', { state: 'frozen' }), 'A is frozen');
    await says(page.locator('.panel .said'), 'Refused');

    // After a context menu, the page never learns that the button was let go.
    await page.locator('h1').dispatchEvent('pointerdown');
    await page.mouse.move(1, 1);
    await post(at, '/v1/accounts/A/state', { state: 'open' });
    await warning('A is frozen').waitFor({ state: 'hidden' });

    await page.goto(`${at}/#/counter`);
    await press(page, 'Check a balance');
    await post(at, '/v1/transfers?wait=settled', { from: 'B', to: 'ann@A', amount: 100, open: true });
    await page.locator('.panel').getByLabel('Card').fill('ann@A');
    await clickDuring(() => Promise.all(['B', 'C'].map((other) => post(at, `/demo/links/A/${other}/cut`))), 'offline');
    await says(page.locator('.panel .said'), '100 available');
});

/** B makes the refunds of these tests, and the console reads from A, which may get their block later. */
const untilRefundIsKnown = (at, id) => until(async () => (await get(at, '/v1/payments?unsettled=true')).payments?.some((one) => one.refund_of === id));

test('on a phone a statement shows amounts first, and a payment that came back says so', async (test) => {
    const { at } = await demo(test);
    await post(at, '/v1/upgrade', {});
    const { id } = await post(at, '/v1/transfers?wait=settled', { from: 'A', to: 'B', amount: 30 });
    await post(at, '/v1/transfers?wait=settled', { from: 'B', to: 'A', amount: 10, refund_of: id });
    await untilRefundIsKnown(at, id);
    const page = await open(test, `${at}/#/accounts/A`, { viewport: { width: 390, height: 800 } });
    const first = page.locator('tbody tr').first();
    await first.waitFor();
    const topLine = await first.locator('td').evaluateAll((cells) => cells.filter((cell) => cell.offsetWidth && cell.offsetTop === cells[0].offsetTop).map((cell) => cell.textContent));
    assert.deepEqual(topLine, ['Payment', '+10']);
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth), 0, 'nothing is to be scrolled sideways');
    await shoot(page, 'phone');
    await page.goto(`${at}/#/payments/${id}`);
    await page.getByText('10 of it was refunded.').waitFor();
});

test('metadata is shown as text in lists, in statements, and with a payment and its refunds', async (test) => {
    const { at } = await demo(test);
    const metadata = { model: '<img src=x>', team: 'x'.repeat(200) };
    const { id } = await post(at, '/v1/transfers?wait=settled', { from: 'A', to: 'B', amount: 30, metadata });
    await post(at, '/v1/refunds?wait=settled', { of: id, amount: 5, reference: 'R-8', metadata: { cause: 'late' } });
    await untilRefundIsKnown(at, id);

    for (const path of ['payments', 'accounts/A', `payments/${id}`]) {
        const page = await open(test, `${at}/#/${path}`, { viewport: { width: 390, height: 800 } });
        await page.getByText('model=<img src=x>').waitFor();
        await page.getByText('cause=late').waitFor();
        assert.equal(await page.locator('img[src=x]').count(), 0);
        assert.equal(await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth), 0, path);
        await shoot(page, 'metadata');
    }
});

test('a payment is refunded in parts, once for each click, and not beyond its amount', async (test) => {
    const { at } = await demo(test);
    await post(at, '/v1/transfers?wait=settled', { from: 'A', to: 'B', amount: 30, reference: 'R-7' });
    const page = await open(test, `${at}/#/payments/R-7`);
    const [amount, refund] = [page.getByLabel('Amount'), page.getByRole('button', { name: 'Refund', exact: true })];
    await page.getByText('Refund this payment').click();
    assert.equal(await amount.inputValue(), '30');
    await amount.fill('10');
    await shoot(page, 'refund');
    // The first answer is lost, so the console sends the refund again.
    await page.route('**/v1/transfers?within*', async (route) => {
        await route.fetch();
        await route.abort();
    }, { times: 1 });
    await refund.dblclick({ delay: 20 });
    await page.getByText('10 of it was refunded.').waitFor();
    await page.getByText('Refund this payment').click();
    assert.equal(await amount.inputValue(), '20');
    await amount.fill('21');
    await refund.click();
    await page.getByText(/^At most 20 of this order can be refunded\./).waitFor();
    await amount.fill('20');
    await refund.click();
    await press(page, 'Refund 20');
    await page.getByText('30 of it was refunded.').waitFor();
    await shoot(page, 'refunded');
    assert.equal(await page.getByText('Refund this payment').count(), 0, 'nothing is left to give back');
    assert.equal((await get(at, '/v1/accounts/A?read=fresh')).spendable, 100);
});

test('on a phone the payment form is at the top, and stays there', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at, { viewport: { width: 360, height: 740 } });
    const form = page.locator('form.pay');
    const first = await form.boundingBox();
    const header = await page.locator('header').boundingBox();
    assert.ok(Math.abs(first.y - header.y - header.height) < 1 && first.height < 160, JSON.stringify(first));
    await pay(page, 'A', 'B', 30);
    await page.getByText('Replay: how block 1 was made').waitFor();
    assert.deepEqual(await form.boundingBox(), first, 'neither the outcome nor the replay moves it');
    await shoot(page, 'phone-form', false);
    await page.getByRole('button', { name: /^Block 1/ }).waitFor();
    await page.locator('.chain').scrollIntoViewIfNeeded();
    assert.ok(await page.evaluate(() => scrollY) > 500);
    assert.equal((await form.boundingBox()).y, 0);
    await shoot(page, 'phone-scrolled', false);
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360, 'nothing is wider than the phone');
});

test('the tour is taken by keyboard, and a reload or the way back leads to the same step', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at, { colorScheme: 'dark', viewport: { width: 390, height: 800 } });
    await page.getByRole('button', { name: 'Menu' }).press('Enter');
    await page.getByRole('link', { name: 'Tour', exact: true }).press('Enter');
    const titles = [];
    for (let step = 1; ; step += 1) {
        await page.getByText(`Step ${step} of 11`).waitFor();
        titles.push(await page.locator('h1').textContent());
        await page.locator('.home').nth(2).waitFor();
        await shoot(page, `tour-${step}`);
        if (step === 4) {
            await page.reload();
            await page.locator('.round .name', { hasText: 'COMMIT' }).waitFor();
            await says(home(page, 'A'), 'A can spend 110');
        }
        if (step === 11) break;
        await page.getByRole('link', { name: 'Next' }).press('Enter');
    }
    assert.equal(new Set(titles).size, 11);
    await page.getByRole('button', { name: /^Block 5/ }).waitFor();
    assert.equal(await page.locator('.chain li').count(), 6);
    await page.goBack();
    await page.getByText('Step 10 of 11').waitFor();
    const width = await page.evaluate(() => document.documentElement.scrollWidth);
    assert.ok(width <= 390, `nothing is wider than a phone: ${width}`);
});

test('what people write stays text', async (test) => {
    const { at } = await demo(test);
    await post(at, '/v1/upgrade');
    const note = '<img src=x onerror=alert(1)>';
    const paid = await post(at, '/v1/transfers?wait=settled', { from: 'A', to: 'B', amount: 5, reference: '<b>R-1</b>', note });
    assert.equal(paid.outcome, 'approved');
    const page = await open(test, `${at}/#/accounts/B`);
    await page.getByText(note).waitFor();
    await page.goto(`${at}/#/payments/${encodeURIComponent('<b>R-1</b>')}`);
    await page.getByText(note).waitFor();
    for (const name of ['<b>x</b>', '__proto__', 'a/b', '%']) {
        await page.goto(`${at}/#/accounts/${encodeURIComponent(name)}`);
        await page.getByRole('alert').first().waitFor();
    }
});

test('a page whose node goes away says so', async (test) => {
    const { at, end } = await demo(test);
    const page = await open(test, at);
    await says(home(page, 'A'), 'A can spend 100');
    await end();
    await page.getByText('The demo has ended.').waitFor();
    await shoot(page, 'gone');
});

test('a token shows and lets do what it grants, and no more', async (test) => {
    const keys = `${directory(test)}/keys`;
    await paxbank('certs', 'new', keys, 'A=127.0.0.1');
    const drawn = async (grants) => {
        const { token, fingerprint } = JSON.parse(await paxbank('certs', 'token', '--output', 'json'));
        appendFileSync(`${keys}/access.toml`, `\n[client.${grants.name}]\ntokens = ["${fingerprint}"]\n${grants.text}\n`);
        return token;
    };
    const [clerk, reader] = [await drawn({ name: 'clerk', text: 'debit = ["A"]' }), await drawn({ name: 'reader', text: 'read = ["*@*"]' })];
    const { at } = await node(test, '--id', 'A', '--store', `redb:${keys}/store`, '--opening', '100', '--identity', `${keys}/A.pem`, '--access', `${keys}/access.toml`);
    const page = await open(test, `${at}/#/watch`);
    const signIn = async (token) => {
        await page.getByLabel('Your token').fill(token);
        await page.getByRole('button', { name: 'Sign in' }).click();
    };
    await signIn('pxb_wrong');
    await page.getByRole('alert').filter({ hasText: 'token' }).waitFor();
    await shoot(page, 'sign-in');
    await signIn(reader);
    await page.locator('.home').waitFor();
    assert.equal(await page.getByRole('button', { name: 'Pay', exact: true }).count(), 0, 'a reader cannot pay');
    assert.equal(await page.getByRole('button', { name: /Kill/ }).count(), 0, 'nobody kills a node that is no demo');
    assert.equal((await page.request.post(`${at}/demo/nodes/A/kill`)).status(), 404);
    await page.getByRole('button', { name: 'Sign out' }).click();
    await signIn(clerk);
    await page.getByText('clerk').waitFor();
    await page.getByRole('button', { name: 'Pay', exact: true }).waitFor();
    assert.equal(await page.locator('.chain li').count(), 0, 'who may not read all sees no payments of others');
    await shoot(page, 'clerk');
    await page.getByRole('link', { name: 'Accounts' }).click();
    const saved = page.waitForEvent('download');
    await page.getByRole('button', { name: 'Download CSV' }).click();
    assert.match(readFileSync(await (await saved).path(), 'utf8'), /^"?A(@A)?\W/m);
    assert.equal(await page.getByRole('button', { name: 'New card' }).count(), 0);
    await page.getByRole('link', { name: 'A', exact: true }).click();
    await page.getByRole('button', { name: 'Pay out' }).waitFor();
    assert.equal(await page.getByRole('button', { name: /Replace|Freeze/, includeHidden: true }).count(), 0);
});

test('the writing direction of a reference or a note has no effect on other text', async (test) => {
    const { at } = await demo(test);
    const references = ['\u202eR-1', 'R-2\u2069\u202e', 'R-3\u2029\u202e', 'R-4\u200f', 'שלום'];
    for (const reference of references) {
        await post(at, '/v1/transfers?wait=settled', { from: 'A', to: 'B', amount: 1, reference, note: '12 cups' });
    }
    const page = await open(test, `${at}/#/accounts/B`);
    const cells = page.getByRole('cell', { name: /12 cups/ });
    await cells.nth(references.length - 1).waitFor();
    // The dot and the note run from left to right, as they were written.
    const inOrder = await cells.evaluateAll((all) => all.map((cell) => {
        const [texts, lefts] = [document.createTreeWalker(cell, NodeFilter.SHOW_TEXT), []];
        while (texts.nextNode()) {
            for (const { index } of texts.currentNode.data.matchAll(/·|1(?=2 cups)|[cups]/g)) {
                const range = new Range();
                range.setStart(texts.currentNode, index);
                range.setEnd(texts.currentNode, index + 1);
                lefts.push(range.getBoundingClientRect().left);
            }
        }
        return lefts.length === 6 && lefts.every((left, place) => place === 0 || left > lefts[place - 1]);
    }));
    assert.deepEqual(inOrder, references.map(() => true));
});

test('a hold lasts to the end of its day, also if the last hour of that day comes twice', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, `${at}/#/accounts/A`, { timezoneId: 'America/Santiago' });
    await chooseMore(page, 'Place a hold');
    await page.getByLabel('For', { exact: true }).fill('B');
    await page.getByLabel('Amount').fill('5');
    await page.getByLabel('Until the end of').evaluate((field) => Object.assign(field, { min: '', value: '2025-04-05' }) && null);
    const sent = page.waitForRequest('**/v1/holds?*');
    await page.getByRole('button', { name: 'Hold', exact: true }).click();
    assert.equal((await sent).postDataJSON().until_ms, Date.parse('2025-04-06T03:59:59Z'));
});
