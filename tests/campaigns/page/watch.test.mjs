// Watch and the tour. SEED=N runs the seeded visitor with another seed.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, test } from 'node:test';

import { ShownSoFar, withMoments } from '../../../src/http/console/moments.js';
import { narrate } from '../../../src/http/console/narration.js';
import { Recording } from '../../../src/http/console/rounds.js';
import { close, demo, get, open, post, says, shoot } from './bank.mjs';
import { SOURCE } from './checkout.mjs';
import { audit, fill, look, nextStep, PHONE, press, until } from './clerk.mjs';
import { checkDiagrams, checkFaults, checkHeights, checkRepairs, readDiagram } from './diagram.mjs';
import { Transcript } from './transcript.mjs';

after(close);

const NODES = ['A', 'B', 'C'];
const LINKS = ['A B', 'A C', 'B C'];

const home = (page, name) => page.locator(`.home[data-node="${name}"]`);
const step = (page) => page.locator('.round .now');

async function pay(page, From, To, amount) {
    await fill(page, { From, To, Amount: String(amount) });
    await press(page, 'Pay');
}

/** Returns the sum of what the nodes' accounts can spend, as the page shows it. */
async function shownTotal(page) {
    const texts = await page.locator('.home').allTextContents();
    return texts.reduce((total, text) => total + Number(/can spend (\d+)/.exec(text)?.[1]), 0);
}

/** Clicks through all replays at once. Returns a function that reads those that have ended, with their words and diagrams. */
async function skim(page) {
    await press(page, 'Pause');
    await page.evaluate(`window.readDiagram = ${readDiagram}; null`);
    await page.evaluate(() => {
        window.replays = [];
        const title = document.querySelector('.talk h2');
        new MutationObserver(() => window.replays.push({ title: title.textContent, steps: [] })).observe(title, { childList: true });
        setInterval(() => {
            const now = document.querySelector('.round .now');
            if (!now) return;
            window.replays.at(-1).steps.push([now.querySelector('.name').textContent, now.querySelector('div').textContent, window.readDiagram()]);
            document.querySelector('.stage .actions').children[1].click();
        }, 20);
    });
    return () => page.evaluate(() => window.replays.slice(0, document.querySelector('.round .now') ? -1 : undefined));
}

/** Reloads the page with a player that skips no replay, however many a slow browser gets at once. */
async function keepAllReplays(page) {
    const source = readFileSync(`${SOURCE}/player.js`, 'utf8');
    const body = source.replace(/WAITING_MAX = \d+/, 'WAITING_MAX = 1000');
    assert.notEqual(body, source);

    await page.route('**/page/player.js', (route) => route.fulfill({ body, contentType: 'text/javascript' }));
    await page.reload();
}

/** Returns the labels of links that a message covers once it has arrived. */
const coveredLabels = (page) => page.evaluate(async () => {
    await Promise.all(document.getAnimations().map(({ finished }) => finished));
    const flights = [...document.querySelectorAll('.flight')].map((flight) => flight.getBoundingClientRect());
    return [...document.querySelectorAll('.link .tag')].filter((tag) => {
        const { left, right, top, bottom } = tag.getBoundingClientRect();
        return flights.some((other) => other.left < right && other.right > left && other.top < bottom && other.bottom > top);
    }).map((tag) => tag.parentElement.id);
});

/** Returns a function that draws a number below its argument. */
function random(seed) {
    let state = seed;
    return (limit) => {
        state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
        return Math.floor((state / 2 ** 32) * limit);
    };
}

test('the words of each replay agree with the real messages and with its diagrams, through refusals, cuts, heals, revivals and reloads', async (test) => {
    const seed = Number(process.env.SEED ?? 1);
    const draw = random(seed);
    const { at } = await demo(test);
    const page = await open(test, at);
    await keepAllReplays(page);
    let readReplays = await skim(page);
    const transcript = new Transcript();

    const reload = async () => {
        const earlier = await readReplays();
        await page.reload();
        const readLater = await skim(page);
        readReplays = async () => [...earlier, ...await readLater()];
    };

    const transfer = (from, amount) => {
        const to = NODES.filter((node) => node !== from)[draw(2)];
        return post(at, '/v1/transfers?within_ms=2000', { from, to, amount });
    };
    const payAndRefuse = async (node) => {
        await transfer(node, 1 + draw(9));
        await transfer(node, 1000);
    };
    const isAtRest = async () => {
        const { running: names } = await get(at, '/demo');
        const { nodes } = await get(at, '/v1/status');
        const running = names.map((name) => [name, nodes?.[name]]);
        // A busy node can miss the time limit of the status.
        if (running.some(([, status]) => !status?.peers_up)) return false;

        const heightOf = Object.fromEntries(running.map(([name, { height }]) => [name, height]));
        const sent = await Promise.all(running.map(([name]) => get(at, `/v1/nodes/${name}/messages`)));
        transcript.add(sent.flatMap(({ messages }) => messages ?? []));
        return running.every(([, { log, height, peers_up: peers }]) => peers.every((peer) => !log && heightOf[peer] === height));
    };
    // A killed node forgets its messages, so the page and the test must have them first.
    const rest = async () => {
        let untold;
        await until(async () => {
            const replays = await readReplays();
            if (!await isAtRest()) return false;
            replays.forEach(checkDiagrams);
            checkHeights(replays);
            untold = transcript.compare(replays);
            return untold.length === 0;
        }).catch((error) => assert.fail(`SEED=${seed}: ${error.message}\nNot replayed: ${JSON.stringify(untold)}`));
    };

    const replaysOf = async (act) => {
        const { length } = await readReplays();
        await act();
        await rest();
        return (await readReplays()).slice(length);
    };

    // A fault is a node that is off, such as `A`, or a link that is cut, such as `A B`.
    const order = (fault, ofNode, ofLink) => {
        return post(at, NODES.includes(fault) ? `/demo/nodes/${fault}/${ofNode}` : `/demo/links/${fault.replace(' ', '/')}/${ofLink}`);
    };
    const outage = async (faults, during, afterwards) => {
        for (const fault of faults) await order(fault, 'kill', 'cut');
        checkFaults(await replaysOf(during), faults);

        checkRepairs(await replaysOf(async () => {
            for (const fault of faults) {
                await order(fault, 'revive', 'heal');
                // The next repair falls before or after the page's next look.
                if (fault !== faults.at(-1) && draw(2)) await page.waitForResponse('**/page/now.json');
            }
            await afterwards?.();
            await post(at, '/v1/transfers?wait=settled', { from: NODES[draw(3)], to: 'float@A', amount: 1 });
        }), faults);
    };
    const othersThan = (node) => NODES.filter((other) => other !== node);
    const payEverywhere = async () => {
        for (const node of NODES) await (draw(2) ? payAndRefuse(node) : transfer(node, 1000));
    };

    const scenes = {
        payment: (node) => transfer(node, 1 + draw(9)),
        refusal: (node) => transfer(node, 1000),
        race: () => Promise.all(NODES.map(payAndRefuse)),
        cut: (node) => outage(LINKS.filter((link) => link.includes(node)), payEverywhere),
        // No message of the round after this heal tells the state of the link.
        heal: (node) => outage([othersThan(node).join(' ')], payEverywhere, () => transfer(node, 1000)),
        revival: (node) => outage([node], async () => {
            // The last round has votes of the killed node, which the new page cannot read.
            if (draw(3)) await reload();
            await payAndRefuse(othersThan(node)[draw(2)]);
        }, () => transfer(node, 1000)),
        twoRevivals: (node) => outage(othersThan(node), async () => {
            await transfer(node, 1 + draw(9));
            for (const other of othersThan(node)) await page.locator(`.home.off[data-node=${other}]`).waitFor();
        }, () => transfer(node, 1000)),
    };

    // The transcript recognises a restart only if it has the node's earlier messages.
    await rest();

    // Each scene comes two or three times, in a random order.
    const names = [...Object.keys(scenes), ...Object.keys(scenes), 'race', 'cut', 'revival'];
    while (names.length) {
        await scenes[names.splice(draw(names.length), 1)[0]](NODES[draw(3)]);
        await rest();
    }

    const words = JSON.stringify(await readReplays());
    for (const part of ['was made', 'found nothing', 'failed', 'caught up', 'refuses, because', 'cannot reach', 'has restarted']) {
        assert.ok(words.includes(part), `SEED=${seed} has no replay with "${part}"`);
    }
});

test('a node that catches up sees the block that the replay before it has made, and a click on a link shows at once', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at);
    await page.getByRole('button', { name: 'Cut the link between A and B' }).click();
    await says(page.locator('#link-A-B text'), 'partitioned');
    await press(page, 'Pause');
    await pay(page, 'A', 'C', 10);

    await step(page).waitFor();
    await page.locator('#link-B-C .tap').dblclick();
    await says(page.locator('#link-B-C text'), 'now cut');
    assert.deepEqual((await get(at, '/demo')).cut, [['A', 'B'], ['B', 'C']]);
    await look(page, 'watch-now-cut');
    await page.locator('#link-B-C .tap').click();
    await says(page.locator('#link-B-C text'), 'connected');

    await until(async () => {
        await step(page).waitFor();
        if ((await page.locator('.talk h2').textContent()).includes('how B caught up')) return true;
        await nextStep(page);
        return false;
    });
    assert.deepEqual((await page.evaluate(readDiagram)).nodes.A, { up: true, height: 1, log: 0 });
});

test('a node that is killed just after a payment shows that payment in its log', async (test) => {
    const { at } = await demo(test);
    for (const other of ['A', 'B']) await post(at, `/demo/links/${other}/C/cut`);
    const page = await open(test, at);
    await says(home(page, 'C'), 'offline');

    // No look falls between the payment and the kill.
    const { promise: killed, resolve } = Promise.withResolvers();
    await page.route('**/page/now.json*', (route) => killed.then(() => route.continue()));
    await pay(page, 'C', 'A', 7);
    await says(page.locator('.way'), 'It is paid.');
    await post(at, '/demo/nodes/C/kill');
    resolve();

    await says(page.locator('.home.off[data-node=C] .log'), 'C → A 7');
    await look(page, 'watch-killed');
    await page.unrouteAll({ behavior: 'ignoreErrors' });
});

test('the log of a killed node loses a payment that a block has got since the last look', async (test) => {
    const { at } = await demo(test);
    for (const other of ['A', 'B']) await post(at, `/demo/links/${other}/C/cut`);
    const page = await open(test, at);
    await post(at, '/v1/transfers', { from: 'C', to: 'A', amount: 7 });
    await says(home(page, 'C').locator('.log'), 'C → A 7');

    const { promise: killed, resolve } = Promise.withResolvers();
    await new Promise((held) => {
        page.route('**/page/now.json*', (route) => {
            held();
            return killed.then(() => route.continue());
        });
    });
    for (const other of ['A', 'B']) await post(at, `/demo/links/${other}/C/heal`);
    await until(async () => (await get(at, '/v1/status')).nodes.A.height === 1);
    await post(at, '/demo/nodes/C/kill');
    resolve();

    await page.getByRole('button', { name: /^Block 1/ }).waitFor();
    assert.equal(await page.locator('.home.off[data-node=C] .log').textContent(), '');
    await says(page.locator('.stage .replay'), 'Now');
    assert.equal((await page.evaluate(readDiagram)).nodes.C.log, 0);
    await page.unrouteAll({ behavior: 'ignoreErrors' });
});

test('without the unit, only Watch opens, and it has no amounts until a node reports the unit', async (test) => {
    const { at } = await demo(test, '--retail');
    const error = { code: 'timed_out', message: 'No node has answered.', next_step: 'repeat' };
    const page = await open(test, `${at}/#/tour`);
    await page.route('**/v1/rights', (route) => route.fulfill({ status: 503, json: { error } }));

    await page.goto(`${at}/#/accounts/card-1001@A`);
    await says(page.locator('main'), /^No node has answered\. Trying again…$/);

    await page.goto(`${at}/#/watch`);
    await says(home(page, 'A'), 'ready');
    assert.doesNotMatch(await page.locator('main').innerText(), /can spend|Amount|Block \d/);

    for (const name of NODES) await press(page, `Kill ${name}`);
    await page.locator('.home.off[data-node=C]').waitFor();
    await page.unroute('**/v1/rights');
    await page.goto(at);
    await says(page.locator('.notice'), 'Payments and amounts appear');
    await look(page, 'watch-without-unit');
    await audit(page);

    for (const name of NODES) await press(page, `Bring ${name} back`);
    await says(home(page, 'A'), /A can spend [\d\s]+\.\d\d\sEUR/);
    await page.getByLabel('Amount (EUR)').waitFor();
    assert.equal(await page.getByText('Payments and amounts appear').count(), 0);
});

test('a ballot without votes has failed, even if its proposer passes on the same block of the winner', () => {
    const own = ['ACCEPT', 'COMMIT'].flatMap((name) => ['B', 'C'].map((to) => ({ name, from: 'A', to, hash: 'same' })));
    const refusals = ['B', 'C'].map((from) => ({ name: 'NACK', from, to: 'A', why: 'outbid', promised: '7.C' }));
    const recording = new Recording();
    for (const sent of [own, [refusals[0]], [refusals[1]]]) {
        recording.add(sent.map((message, at) => ({ ...message, number: at + 1, at_ms: at, ballot: '6.A', height: 6 })), NODES);
    }

    const [{ title, steps }] = recording.take(0).map(narrate);
    assert.equal(title, 'how ballot 6.A failed');
    assert.deepEqual(steps.map(({ name }) => name), ['ACCEPT', 'NACK', 'No decision']);
});

test('a height that was reported just before an earlier replay’s block is marked as outdated', () => {
    const node = { up: true, height: 8, waiting: 0 };
    const polls = [{ nodes: { A: node, B: node, C: node }, links: { 'A B': 'up', 'A C': 'up', 'B C': 'up' } }];
    const own = [{ name: 'RECONCILE_REQUEST', from: 'B', to: 'C', polls }];
    const replay = { kind: 'recovery', own, answers: [{ name: 'R_ACK', from: 'C', to: 'B', last: 8 }], voters: NODES };
    const shown = new ShownSoFar();
    shown.heights.set('C', 9);

    const { text, moment } = withMoments(replay, narrate(replay).steps, undefined, shown).at(-1);
    assert.deepEqual([text, moment.nodes.C.height], ['C is at height 8. Meanwhile, C has reached height 9.', 9]);
});

test('a ballot without a rival has failed because its proposer went off, or got no majority', () => {
    const prepare = (number, ballot) => ({ name: 'PREPARE', from: 'A', to: 'B', number, at_ms: number, ballot, height: 6 });
    const lastWords = (end) => {
        const recording = new Recording();
        recording.add([prepare(1, '6.A')], NODES);
        end(recording);
        recording.take(0);
        return narrate(recording.take(60_000)[0]).steps.at(-1).text;
    };

    assert.match(lastWords((recording) => recording.markOff('A')), /^A went off before a decision/);
    assert.match(lastWords((recording) => recording.add([prepare(2, '7.A')], NODES)), /did not get the votes of a majority/);
});

test('a refusal is a round without a block, and takes no part in the next replay', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at);
    const readReplays = await skim(page);
    const replayed = (length) => until(async () => (await readReplays()).length === length);

    await pay(page, 'A', 'B', 60);
    await replayed(1);
    await pay(page, 'A', 'B', 60);
    await replayed(2);
    await says(page.locator('.way'), 'Not paid. Insufficient funds');
    await pay(page, 'B', 'C', 30);
    await replayed(3);

    const [first, refusal, next] = await readReplays();
    assert.match(first.steps[0][1], /^A has entries in its log that are due/);
    assert.equal(refusal.title, 'Replay: how A found nothing to settle');
    assert.deepEqual(refusal.steps.map(([name]) => name), ['PREPARE', 'PROMISE', 'IDLE']);
    assert.match(refusal.steps[0][1], /^A payment at A lacked funds/);
    assert.equal(next.title, 'Replay: how block 2 was made');
    assert.doesNotMatch(JSON.stringify(next), /A asks|lacked funds|refuses/);
});

test('a click lets Paxos find the funds that A lacks, and a phone has each step on the screen', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at, { viewport: PHONE });
    await press(page, 'Pause');
    await press(page, 'Let Paxos find funds for A');
    await says(page.locator('.way'), /A → B 110, when A had 100, and 20 more in the log of B.*It is paid/);

    for (const words of ['A payment at A lacked funds', 'B shows 1 entry', 'A proposes block 1', 'vote for the block', 'block 1 is final']) {
        await says(step(page), words);
        const hidden = await page.evaluate(() => ['.stage svg', '.stage .actions', '.round .now div'].filter((selector) => {
            const element = document.querySelector(selector);
            const { left, width, top, bottom } = element.getBoundingClientRect();
            return ![top + 2, bottom - 2].every((y) => element.contains(document.elementFromPoint(left + width / 2, y)));
        }));
        assert.deepEqual(hidden, [], words);
        assert.deepEqual(await coveredLabels(page), [], words);
        await shoot(page, `watch-phone-${await step(page).locator('.name').textContent()}`, false);
        await nextStep(page);
    }
    await audit(page);
});

test('a paused step keeps its messages, a click between replays is forgotten, and a replay is played again', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at);
    await press(page, 'Pause');
    await page.getByRole('button', { name: 'Next step' }).click({ force: true });
    await pay(page, 'A', 'B', 1000);
    await says(step(page), 'PREPARE');

    // Later rounds wait for their turn, and give the messages time to land.
    for (const from of ['A', 'B']) await post(at, '/v1/transfers?wait=settled', { from, to: 'C', amount: 1 });
    await says(page.locator('.backlog'), '2 more replays are waiting.');
    await page.evaluate(() => Promise.all(document.getAnimations().map(({ finished }) => finished)));
    await says(step(page), 'PREPARE');
    assert.deepEqual(await page.locator('.flight').allTextContents(), ['PREPARE', 'PREPARE']);
    await shoot(page, 'watch-paused');
    await audit(page);

    const titles = ['found nothing to settle', 'block 1 was made', 'block 2 was made'];
    await press(page, 'Go on');
    for (const title of titles) await says(page.locator('.talk h2'), title);
    await press(page, 'Play it again');
    for (const title of titles.slice(0, 2)) await says(page.locator('.talk h2'), title);
});

test('a paused replay has the cluster of its own time, and survives a look at a payment', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at);
    await pay(page, 'A', 'B', 60);
    await says(step(page), 'block 1 is final');
    await says(page.locator('.stage .replay'), 'Now');
    await press(page, 'Pause');
    await press(page, 'Let Paxos find funds for A');
    await says(step(page), 'PREPARE');
    await says(page.locator('.way'), 'settled in block 3');
    await press(page, 'Kill C');
    await says(home(page, 'C'), 'off');

    const node = (log) => ({ up: true, height: 1, log });
    const phaseOne = { nodes: { A: node(0), B: node(1), C: node(0) }, links: { 'A B': 'up', 'A C': 'up', 'B C': 'up' } };
    await nextStep(page);
    await says(step(page), 'B shows 1 entry');
    assert.deepEqual(await page.evaluate(readDiagram), phaseOne);
    assert.deepEqual(await coveredLabels(page), []);
    await shoot(page, 'watch-past');

    await page.getByRole('link', { name: 'Details' }).click();
    await says(page.locator('.payment'), 'Paid');
    await page.goBack();
    await says(step(page), 'B shows 1 entry');
    assert.deepEqual(await page.evaluate(readDiagram), phaseOne);
    assert.deepEqual(await page.locator('.flight').allTextContents(), ['PROMISE', 'PROMISE']);
    await nextStep(page);
    await says(step(page), 'A proposes block 2');
    await audit(page);
});

test('any block can be opened, and block 0 lists the opening balances', async (test) => {
    const { at } = await demo(test);
    for (let amount = 1; amount <= 10; amount += 1) await post(at, '/v1/transfers?wait=settled', { from: 'A', to: 'B', amount });
    const page = await open(test, at, { viewport: PHONE });
    const block = page.locator('.block');

    await page.getByRole('button', { name: 'Older blocks 0 to 2' }).click();
    await says(block, /^Block 2.*A → B 2 approved/);
    await press(page, 'Previous block');
    await says(block, /^Block 1.*A → B 1 approved/);
    await block.locator('.entry').click();
    await says(page.locator('.payment'), 'Paid');
    await page.goBack();
    await says(block, /^Block 1.*A → B 1 approved/);
    await fill(page, { 'Block number': '0' });
    await press(page, 'Open');
    await says(block, /^Block 0.*A opens with 100B opens with 100C opens with 100/);
    await says(block, /more than the tour’s 300.*also has a float at each site/);
    await look(page, 'block-0');
    await audit(page);

    await fill(page, { 'Block number': '99' });
    await press(page, 'Open');
    await block.getByRole('alert').waitFor();
});

test('on a small phone a refusal scrolls into view, each link can be tapped, and no message covers its label', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at, { viewport: { width: 320, height: 568 }, hasTouch: true, isMobile: true });
    const isInSight = () => page.locator('.way .no').evaluate((line) => {
        const { left, width, top, bottom } = line.getBoundingClientRect();
        return [top + 2, bottom - 2].every((y) => line.contains(document.elementFromPoint(left + width / 2, y)));
    });
    await press(page, 'Pause');
    for (const link of await page.locator('.link .tap').all()) {
        const { width, height } = await link.boundingBox();
        assert.ok(width >= 44 && height >= 44, `${width} by ${height}`);
    }

    for (const name of ['B', 'C']) await press(page, `Kill ${name}`);
    await says(home(page, 'A'), 'offline');
    for (const [from, words] of [['C', 'Not paid, because the node C is off.'], ['A', /Not paid\. .* A reaches no majority of the nodes/]]) {
        await page.locator('.chain').scrollIntoViewIfNeeded();
        await pay(page, from, 'B', 500);
        await says(page.locator('.way'), words);
        assert.ok(await isInSight(), from);
    }
    await shoot(page, 'watch-refusal', false);

    await press(page, 'Bring B back');
    await until(async () => {
        await step(page).waitFor();
        assert.deepEqual(await coveredLabels(page), []);
        if ((await step(page).textContent()).includes('RECONCILE_REQUEST')) return true;
        await nextStep(page);
        return false;
    });
    await page.locator('.stage').scrollIntoViewIfNeeded();
    await shoot(page, 'watch-long-message', false);
});

test('each replay of the tour is drawn on its own time', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, `${at}/#/tour/1`);
    for (const [number, last] of [[4, 'COMMIT'], [6, 'COMMIT'], [7, 'COMMIT'], [8, 'COMMIT'], [9, 'R_BLOCKS_RESP']]) {
        await page.goto(`${at}/#/tour/${number}`);
        await page.getByText(`Step ${number} of`).waitFor();
        await press(page, 'Pause');

        const steps = [];
        const title = await page.locator('.talk h2').textContent();
        while (steps.at(-1)?.[0] !== last) {
            await page.locator('.round > li.now').and(page.locator(`.round > :nth-child(${steps.length + 1})`)).waitFor();
            steps.push([...await step(page).locator('.name, div').allTextContents(), await page.evaluate(readDiagram)]);
            if (number === 9 && steps.length === 3) await shoot(page, 'tour-recovery');
            await nextStep(page);
        }
        checkDiagrams({ title, steps });
        if (number === 7) assert.deepEqual(steps.map(([, , { nodes }]) => nodes.C.up), [true, true, false, false, false]);
    }
    await page.getByRole('button', { name: /^Block 0/ }).click();
    await says(page.locator('.block'), 'C opens with 100');
});

test('a tab that has missed rounds says so', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at);
    await press(page, 'Pause');

    // Like a hidden tab, the page reads nothing until the first round is too old to be listed.
    const { promise: resumed, resolve: resume } = Promise.withResolvers();
    await new Promise((stopped) => {
        page.route('**/page/now.json*', async (route) => {
            stopped();
            await resumed;
            await route.continue();
        });
    });
    assert.equal(await page.locator('.backlog').textContent(), '');
    await post(at, '/v1/transfers?wait=settled', { from: 'A', to: 'B', amount: 1 });
    await post(at, '/v1/demo/advance', { by: '1m' });
    await post(at, '/v1/transfers?wait=settled', { from: 'A', to: 'B', amount: 1 });
    resume();

    await says(page.locator('.backlog'), 'Rounds may have been skipped');
    await page.unrouteAll({ behavior: 'ignoreErrors' });

    await pay(page, 'A', 'B', 1000);
    await press(page, 'Go on');
    await page.locator('.backlog:empty').waitFor({ state: 'attached' });
});

test('each node shows its height, and the balances add up after a payment at another site', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at);
    await says(page.locator('.node[data-node=C]'), 'height 0');
    await page.locator('select[name=at]').selectOption('C');
    await pay(page, 'A', 'B', 20);
    await says(home(page, 'B'), 'B can spend 120.');
    await says(home(page, 'A'), /A can spend 80: \d+ at A and \d+ at C\./);
    // A balance is missing for a moment if its node has answered late.
    await until(async () => await shownTotal(page) === 300);

    await press(page, 'Kill C');
    const [before] = /height \d+/.exec(await home(page, 'C').filter({ hasText: 'off' }).textContent());
    const { height } = await post(at, '/v1/transfers?wait=settled', { from: 'B', to: 'A', amount: 1 });
    await says(page.locator('.node[data-node=B]'), `height ${height}`);
    await says(page.locator('.node[data-node=C]'), before);
    await shoot(page, 'watch-heights');
});

test('a payment at a killed node says that the node is off, and a late refusal leaves a newer result alone', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, at);
    await press(page, 'Kill C');
    await says(home(page, 'C'), 'off');
    await pay(page, 'C', 'A', 5);
    await says(page.locator('.way'), 'Not paid, because the node C is off.');

    const held = new Promise((asked) => { page.route('**/v1/transfers?*', asked, { times: 1 }); });
    await pay(page, 'A', 'B', 1000);
    const refusal = await held;
    await pay(page, 'B', 'A', 7);
    await says(page.locator('.way'), 'It is paid.');
    await refusal.continue();
    await says(page.locator('.progress > .hint'), /^The earlier payment A → B 1\s000: Not paid\. (Insufficient|Only)/);
    await says(page.locator('.way'), /^B → A 7.*It is settled in block/);
    assert.equal(await page.getByLabel('Amount').inputValue(), '');
    await shoot(page, 'watch-late', false);
});

test('the tour ends with 300, and its payments are no links', async (test) => {
    const { at } = await demo(test);
    const page = await open(test, `${at}/#/tour/11`);
    await page.getByRole('button', { name: /^Block 5/ }).click();
    await page.locator('.block .entry').first().waitFor();
    assert.equal(await page.locator('.block a').count(), 0);
    assert.equal(await shownTotal(page), 300);
    await shoot(page, 'tour-end');
    await audit(page);
});
