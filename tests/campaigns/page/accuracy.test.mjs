// The manager's views say what really happens: in downloads, about blocked work, after an outage, and in their messages.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, test } from 'node:test';

import { close, demo, get, open, paxbank, post, says } from './bank.mjs';
import { chain } from './chain.mjs';
import { attention, audit, chooseMore, csv, fill, freeze, look, press, rows, tile, timezoneId, until, visit } from './clerk.mjs';

after(close);

const lacks = (locator, text) => locator.filter({ hasText: text }).waitFor({ state: 'detached' });

async function approve(at, path, body) {
    const answer = await post(at, path, body);
    assert.equal(answer.outcome, 'approved', JSON.stringify(answer));
    return answer;
}

/** Starts the retail demo, and opens the console of A. */
async function retail(test, options) {
    const { at, nodes, consoles } = await demo(test, '--retail');
    const page = await open(test, at, { timezoneId, locale: 'en-GB', ...options });
    const pay = (from, to, amount, more) => approve(at, '/v1/transfers?wait=settled', { from, to, amount, ...more });
    const setState = (account, state) => approve(at, `/v1/accounts/${account}/state`, { state });
    const show = async (address, heading) => {
        await page.goto(`${at}/#/${address}`);
        await says(page.locator('h1'), heading);
    };

    const haveSameChain = async () => {
        const { A, B, C } = (await get(at, '/v1/status')).nodes;
        return A.height === B.height && B.height === C.height;
    };

    /** Cuts or heals the links of a site, and waits until that site has noticed. */
    const setLinks = async (site, action) => {
        // A block is settled once a majority has it, so the third site may still lack it.
        if (action === 'cut') await until(haveSameChain);
        for (const other of 'ABC'.replace(site, '')) await fetch(`${at}/demo/links/${other}/${site}/${action}`, { method: 'POST' });
        await until(async () => (await get(at, '/v1/status')).nodes[site].peers_up?.length === (action === 'cut' ? 0 : 2));
    };
    return { at, nodes, consoles, page, pay, setState, show, setLinks };
}

async function check(page, name) {
    await look(page, name);
    await audit(page);
}

test('downloads, forms and messages', async (test) => {
    const { at, nodes, page, pay, show, setLinks } = await retail(test, { locale: 'de-DE' });
    const said = page.locator('.said');

    await test.test('the history of a card is its statement, and a refund is no sale in the file of payments', async () => {
        const { id } = await pay('card-1001@A', 'sales@A', 500, { reference: '007', note: '=1+1' });
        await pay('sales@A', 'card-1001@A', 120, { refund_of: id });
        await setLinks('A', 'cut');
        await approve(at, '/v1/transfers', { from: 'card-1001@A', to: 'sales@A', amount: 30, at: 'A', alone: true });

        await show('accounts/card-1001@A', 'card-1001@A');
        const saved = page.waitForEvent('download');
        await press(page, 'Download history');
        const file = readFileSync(await (await saved).path(), 'utf8');
        assert.equal(file, await paxbank('statement', 'card-1001@A', '--csv=excel-semicolon', '--unsettled', '--zone', timezoneId, '--nodes', nodes));

        const cents = file.trim().split('\r\n').slice(1).map((row) => row.split(';').slice(1, 3).map((cell) => Number(cell.replace(',', ''))));
        assert.equal(cents.reduce((all, [credit, debit]) => all + credit - debit, 0), (await get(at, '/v1/accounts/card-1001@A')).total);
        assert.match(file, /;unsettled;[^]*"\u200a=1\+1"/);
        await setLinks('A', 'heal');

        await show('payments?account=card-1001@A', 'Payments');
        const kinds = (await csv(page)).map((row) => row.split(';').pop());
        assert.deepEqual(kinds.slice(0, 4), ['kind', 'payment', 'refund', 'payment']);
    });

    await test.test('Shops has the net sales of Today', async () => {
        // The offline sale above must not be settled between the two views.
        await post(at, '/v1/settlements', {});
        await visit(page, 'Today');
        await page.locator('[name=site]').selectOption('A');
        await says(tile(page, 'Net sales'), /at A,/);
        await lacks(page.locator('.takings'), 'incomplete');
        const net = await tile(page, 'Net sales').locator('strong').textContent();
        await page.locator('[name=site]').selectOption('');

        await visit(page, 'Shops');
        await says(page.locator('[data-head="Net sales today"]'), net);
        await check(page, 'net-sales');
    });

    await test.test('the rows and the file of Today add up to its net sales, whatever else enters or leaves a sales account', async () => {
        const { id } = await pay('sales@A', 'cash@A', 4321, { note: 'to the "bank"; weekly' });
        await pay('cash@A', 'sales@A', 21, { refund_of: id });
        await visit(page, 'Today');
        await says(rows(page), 'Refund');
        assert.doesNotMatch(await page.locator('.list').textContent(), /43\.21|0\.21/);

        const cells = (await csv(page)).slice(1).map((row) => row.split(';'));
        const cents = cells.reduce((all, row) => all + Number(row[4].replace(',', '')) * (row.at(-1) === 'refund' ? -1 : 1), 0);
        assert.equal(Number((await page.locator('.headline strong').textContent()).replace(/[^\d-]/g, '')), cents);

        await page.getByRole('link', { name: 'All sales of today' }).click();
        await says(page.locator('h1'), 'Payments');
        await says(rows(page), 'Refund');
        assert.doesNotMatch(await page.locator('.list').textContent(), /43\.21|0\.21/);
        assert.deepEqual((await csv(page)).slice(1).map((row) => row.split(';')), cells);
        await check(page, 'sales-of-today');

        await show('payments?account=sales@A', 'Payments');
        await says(rows(page), /^Withdrawal.*sales@A → cash@A.*-43\.21/);
        await says(rows(page), /^Withdrawal reversed.*[^-]0\.21\sEUR$/);
        await check(page, 'withdrawal');
    });

    await test.test('a search finds an order in the usual letter cases', async () => {
        for (const [reference, typed] of [['WEB-77A', 'web-77a'], ['web-78b', 'Web-78B'], ['Table Five', 'TABLE FIVE']]) {
            await pay('card-1002@A', 'sales@A', 10, { reference });
            await page.goto(`${at}/#/search/${typed}`);
            await says(page.locator('.payment'), reference);
            await show(`payments?reference=${typed}`, 'Payments');
            await says(rows(page), reference);
        }
    });

    await test.test('a search ignores the letter case of a prefix', async () => {
        for (const text of ['CARD-1001', 'Card-1001@A']) {
            await visit(page, 'Report');
            await page.locator('#search input').fill(text);
            await page.keyboard.press('Enter');
            await says(page.locator('h1'), 'Account card-1001@A');
        }
        await show('payments?account=CARD-1001@A', 'Payments');
        await says(rows(page), '=1+1');
    });

    await test.test('the expiry form leads to the rules, which ask before a card gets the breakage, and leave old cards alone', async () => {
        await pay('cash@A', 'gift-1@A', 100, { open: true });
        await show('accounts/gift-1@A', 'gift-1@A');
        await chooseMore(page, 'Expiry');
        await page.getByRole('link', { name: 'Expiry rules' }).click();

        const { rules } = await get(at, '/v1/expiry');
        for (const card of ['card-1002@A', 'gift-1@A']) {
            await fill(page.locator('.panel'), { 'Accounts': 'gift-*', 'Expire after': '1y', 'Unspent funds go to': card });
            await press(page, 'Set the rule');
            await says(said, `${card} looks like a customer’s card`);
            await check(page, 'breakage');
            await press(page, 'Cancel');
            await says(said, 'Nothing was changed.');
        }
        assert.deepEqual((await get(at, '/v1/expiry')).rules, rules);

        await fill(page, { 'Unspent funds go to': 'cash@A' });
        await press(page, 'Set the rule');
        await says(said, /The rule is set\. Funds are swept 30 days .* Existing cards keep their dates, and those without one never expire/);
        assert.equal((await get(at, '/v1/accounts/gift-1@A')).expires_ms, undefined);
    });

    await test.test('no message names a field of the API', async () => {
        const valid = { 'Accounts': 'gift-*', 'Expire after': '1y', 'Grace period': '30', 'Time zone': 'UTC', 'Unspent funds go to': 'cash@A' };
        for (const [wrong, message] of [
            [{ 'Accounts': 'gift' }, /^Not doneWrite a prefix followed by a star/],
            [{ 'Expire after': 'soon' }, /^Not doneWrite a number of days/],
            [{ 'Time zone': 'Berlin' }, /Change the rule|^Not doneUnknown time zone/],
            [{ 'Grace period': '1e30' }, /^Not doneThe grace period is not valid\.$/],
            [{ 'Unspent funds go to': 'a b@A' }, /^Not doneThe name "a b"(?!.*rest_to)/],
        ]) {
            await fill(page.locator('.panel'), { ...valid, ...wrong });
            await press(page, 'Set the rule');
            await page.locator('.said:is(.no:not(.past), .question)').waitFor();
            if (await page.locator('.said.question').count()) await press(page, 'Change the rule');
            await says(page.locator('.said.no'), message);
        }

        await show('accounts/gift-1@A', 'gift-1@A');
        await chooseMore(page, 'Expiry');
        await page.getByLabel('Valid through').fill('1971-01-01');
        await press(page, 'Set the expiry date');
        await press(page, 'Expire it now');
        await says(said, /^Not doneThe date is not valid\.$/);

        await show('report?first=2027-03-05&last=2027-03-01', 'Report');
        await says(page.getByRole('alert'), /^The last day is before the first day\.$/);
        await press(page, 'Download journal');
        await says(said, 'The last day is before the first day.');
        assert.doesNotMatch(await page.locator('main').innerText(), /_ms/);
    });

    await test.test('the button Today of the report reads new figures and the new date, and a list says how old it is', async () => {
        const day = page.getByLabel('Day', { exact: true });
        await pay('cash@A', 'card-77@A', 1000, { open: true });
        await show('report?search=card-77', 'Report');
        await says(rows(page), /card-77@A.*10\.00\sEUR/);
        await pay('card-77@A', 'sales@A', 100);
        await press(page, 'Today');
        await says(rows(page), /card-77@A.*9\.00\sEUR/);

        await pay('card-77@A', 'sales@A', 100);
        await says(page.locator('.as-of'), /^As of .*\d\d:\d\d/);
        await press(page, 'Refresh');
        await says(rows(page), /card-77@A.*8\.00\sEUR/);

        const before = await day.inputValue();
        await post(at, '/v1/demo/advance', { by: '1d' });
        await press(page, 'Today');
        await until(async () => Date.parse(await day.inputValue()) - Date.parse(before) === 86_400_000);
        await lacks(rows(page), 'card-77@A');

        await show('report', 'Report');
        await says(page.locator('.as-of'), 'As of');
        await check(page, 'report-age');
    });

    await test.test('a payment says how old it is, and a refresh shows the refund of another till', async () => {
        const { id } = await pay('card-77@A', 'sales@A', 300);
        await show(`payments/${id}`, 'Sale');
        await says(page.locator('.as-of'), /^As of .*\d\d:\d\d/);
        await check(page, 'payment-age');

        await approve(at, '/v1/refunds?wait=settled', { of: id, from: 'card-77@A', amount: 100, reference: 'elsewhere' });
        await press(page, 'Refresh');
        await says(page.locator('.balance'), 'Partly refunded');
    });
});

test('refills that are not paid', async (test) => {
    const { at, page, pay, setState, show } = await retail(test);
    const [said, summary] = [page.locator('.said'), page.locator('.summary')];
    const refill = (card, from) => approve(at, `/v1/accounts/${card}/refill`, { total: 3000, from, every: 'month' });
    for (const account of ['plans@A', 'card-51@A', 'plans@B', 'card-52@B']) await pay('cash@A', account, 100, { open: true });

    await test.test('an empty payer is named by the form, by the page and by Today, until it is topped up', async () => {
        await show('accounts/card-51@A', 'card-51@A');
        await chooseMore(page, 'Refill');
        await fill(page, { 'Amount': '30', 'Paid from': 'plans@A' });
        await press(page, 'Set the refill');
        await says(said, /^The refill is saved, but it is not being paid\..*plans@A has only 1\.00\sEUR available\. Top up/);
        await says(page.locator('.remarks'), /Its refill to 30\.00\sEUR from plans@A each month is not being paid\./);
        await check(page, 'blocked-refill');

        await visit(page, 'Today');
        await says(attention(page), '1 refill is blocked at Acard-51@A: Its payer has insufficient funds. Top up the payer.');
        await page.getByRole('link', { name: '1 refill is blocked' }).click();
        await says(summary, 'The refill is blocked');
        await pay('cash@A', 'plans@A', 9000);
        await says(summary, /30\.00\sEUR available.*Each month it is refilled to/);
        await visit(page, 'Today');
        await says(attention(page), '3 of 3 sites online');
    });

    await test.test('a frozen payer or card stops the next refill', async () => {
        await show('accounts/card-51@A', 'card-51@A');
        for (const [account, text] of [['plans@A', 'because plans@A is frozen. Unfreeze that account'], ['card-51@A', 'It gets no refill while it is frozen.']]) {
            await setState(account, 'frozen');
            await says(summary, text);
            assert.doesNotMatch(await summary.innerText(), /next on/);
            await setState(account, 'open');
            await says(summary, 'next on');
        }
    });

    await test.test('a refill that is stopped and set again says that it waits for the next period', async () => {
        await pay('card-51@A', 'sales@A', 1000);
        await chooseMore(page, 'Refill');
        await press(page, 'Stop refilling');
        await says(said, 'The refills are stopped.');
        await says(page.locator('.panel .hint'), 'stop and set again, waits for the next period');
        await press(page, 'Set the refill');
        await says(said, /The refill is set\. The account has 20\.00\sEUR now, and its next refill is on /);
        await check(page, 'refill-again');
    });

    await test.test('a refill that cannot follow a replacement is reported, and Shops has those of other sites', async () => {
        await pay('cash@A', 'plans@B', 9000);
        await refill('card-52@B', 'plans@B');
        await show('accounts/card-52@B', 'card-52@B');
        await chooseMore(page, 'Replace a lost card');
        await page.locator('.panel [name=card]').fill('53');
        await press(page, 'Freeze and replace');
        await says(said, /card-53@A replaces this card.* It does not get the old card’s refill/);
        await says(summary, /Its refill has not moved to card-53@A.* Stop this refill, and set one for the new card\./);
        await check(page, 'replaced-refill');

        await visit(page, 'Shops');
        await says(rows(page), /^B.*1 refill is blocked\. card-52@B: The card was replaced\./);
        await check(page, 'shops-refill');
    });
});

test('an expired card is frozen and extended before a new one is opened', async (test) => {
    const { at, page, show } = await retail(test);
    const said = page.locator('.said');
    const setDate = async (day) => {
        await chooseMore(page, 'Expiry');
        await page.getByLabel('Valid through').fill(day);
        await press(page, 'Set the expiry date');
    };
    const replace = async () => {
        await fill(page, { 'new card': '71' });
        await press(page, 'Freeze and replace');
    };

    await show('accounts?rules', 'Accounts');
    await fill(page, { 'Accounts': 'card-*', 'Unspent funds go to': 'cash@A', 'Grace period': '10' });
    await press(page, 'Set the rule');
    await says(said, 'The rule is set.');

    await show('accounts/card-1001@A', 'card-1001@A');
    await setDate('2020-01-31');
    await says(said, 'That day has passed, so it stops paying at once, and its funds are swept after 10 days.');
    await check(page, 'past-date');
    await press(page, 'Expire it now');
    await says(said, 'so it cannot pay');

    await chooseMore(page, 'Replace a lost card');
    await replace();
    await says(said, /^This card has expired.*Freeze it first\?/);
    await check(page, 'replace-expired');
    await press(page, 'Freeze it');
    await says(said, /card-1001@A is frozen, but has expired, so no new card was opened\. Extend it under/);
    assert.equal((await fetch(`${at}/v1/accounts/card-71@A`)).status, 404);

    await setDate('2099-01-31');
    await says(said, 'It is valid through');
    await chooseMore(page, 'Replace a lost card');
    await replace();
    await says(said, /card-71@A replaces this card, and has 50\.00/);

    // A repeat still passes.
    await replace();
    await press(page, 'Move the funds');
    await says(said, 'card-71@A replaces this card');
});

test('head office hears of a blocked refill at a shop without asking it', async (test) => {
    const { hq, north } = await chain(test, { north: 500, south: 500 }, ['"plans@north" = 0.00', '"card-1@north" = 0.00']);
    await approve(north.at, '/v1/accounts/card-1@north/refill', { total: 3000, from: 'plans@north', every: 'month' });
    const page = await open(test, hq.at, { timezoneId });
    await says(attention(page), '1 refill is blocked at north');
});

test('partitions', async (test) => {
    const { at, consoles, page, pay, setState, show, setLinks } = await retail(test);
    const sell = (from, site) => post(at, '/v1/transfers', { from, to: `sales@${site}`, amount: 500, at: site, alone: true });
    await pay('cash@A', 'card-61@A', 2000, { open: true });

    await test.test('Today forgets an outage that has ended, and finds the advance that a frozen card does not repay', async () => {
        await setLinks('C', 'cut');
        await page.reload();
        await says(attention(page), /C is unreachable.*Sales and advances may be missing/);
        await says(tile(page, 'Outstanding'), 'C is unreachable');

        assert.equal((await sell('card-61@A', 'C')).outcome, 'approved');
        await approve(at, '/v1/accounts/card-61@A/state?wait=local', { state: 'frozen', at: 'C' });
        await setLinks('C', 'heal');
        await says(attention(page), /1 debt is not being collectedcard-61@A is frozen\. Unfreeze or replace.*5\.00\sEUR in open advances/);
        await lacks(page.locator('main'), /unreachable|incomplete|may be (missing|outdated)/);
        await check(page, 'frozen-debt-today');

        await page.getByLabel('Site', { exact: true }).selectOption('B');
        await says(tile(page, 'Net sales'), 'at B');
        await says(attention(page), /1 debt is not being collected.*1 customer at C/);
        await page.getByLabel('Site', { exact: true }).selectOption('');

        await page.getByRole('link', { name: '1 debt is not' }).click();
        await says(page.locator('.summary'), /It owes 5\.00\sEUR for an advance\..*Its debt is not collected while it is frozen\. Unfreeze/);
        assert.doesNotMatch(await page.locator('.summary').innerText(), /automatically/);
        await check(page, 'frozen-debt');

        await visit(page, 'Today');
        await says(attention(page), '1 debt is not');
        await setState('card-61@A', 'open');
        await says(attention(page), 'No open advances at A, B and C.');
    });

    await test.test('a balance and a top-up explain a debt, and the offline site does not call itself unreachable', async (test) => {
        await setLinks('C', 'cut');
        assert.equal((await sell('card-1001@A', 'C')).outcome, 'approved');
        const atC = await open(test, `${consoles.C}/#/counter`, { timezoneId });
        const serve = async (tab, values, words) => {
            await press(atC, tab);
            await fill(atC.locator('.panel'), { Card: 'card-1001@A', ...values });
            await atC.locator('.panel button.main').click();
            await says(atC.locator('.said:not(.past) .warning'), words);
        };

        await serve('Check a balance', {}, /^The card owes 5\.00\sEUR for an earlier sale\. The balance already allows for that\.$/);
        await serve('Top up', { Amount: '2' }, /^The card has repaid 2\.00\sEUR for an earlier sale\. It still owes 3\.00/);
        await check(atC, 'debt-top-up');
        await serve('Top up', { Amount: '10' }, /^The card has repaid 3\.00\sEUR for an earlier sale\.$/);
        await serve('Check a balance', {}, /^The card has repaid 3\.00/);

        // The card's home lists its holds, and has not heard C.
        await atC.goto(`${consoles.C}/#/accounts/card-1002@A`);
        await says(atC.locator('.summary .notice'), 'A cannot reach C (this site), so recent activity there may be missing');
        await chooseMore(atC, 'Replace a lost card');
        await fill(atC, { 'new card': '72' });
        await press(atC, 'Freeze and replace');
        await says(atC.locator('.said'), /card-72@C replaces this card.*move to the new card automatically/);
        assert.doesNotMatch(await atC.locator('main').innerText(), /\bC (and \w )?(is|are) unreachable/);
        await setLinks('C', 'heal');
    });

    await test.test('a freeze reaches the offline site of the console, with an id of its own', async () => {
        const bodies = [];
        page.on('request', (request) => request.url().includes('/state?') && bodies.push(request.postDataJSON()));
        for (const card of ['card-62@B', 'card-63@B']) await pay('cash@A', card, 2000, { open: true });
        await show('accounts/card-63@B', 'card-63@B');
        await freeze(page);
        await says(page.locator('.said'), 'card-63@B is frozen.');
        assert.deepEqual(bodies.splice(0).map((body) => body.at), [undefined]);

        await show('accounts/card-62@B', 'card-62@B');
        await setLinks('A', 'cut');
        await freeze(page);
        await says(page.locator('.said'), 'card-62@B is frozen.');
        assert.deepEqual(bodies.map((body) => body.at), [undefined, 'A']);
        assert.notEqual(bodies[0].id, bodies[1].id);
        assert.doesNotMatch(await page.locator('.said.yes').innerText(), /still accept/);
        assert.equal((await sell('card-62@B', 'A')).reason.code, 'frozen');
        await check(page, 'freeze-offline');

        await setLinks('A', 'heal');
        await press(page, 'Unfreeze');
        await says(page.locator('.balance'), 'Active');
    });
});
