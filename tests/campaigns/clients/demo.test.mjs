// The tests of test_demo.py, for the Node.js helper.

import assert from 'node:assert/strict';
import test from 'node:test';

import { Demo } from 'paxbank/testing';

test('a revived site has what it received while it was down', async (t) => {
    const demo = await Demo.start({ opening: 10 });
    t.after(demo.close);

    await demo.kill('C');
    assert.equal((await demo.client('A').pay({ payer: 'A', payee: 'C', amount: 7, reference: '1' })).status, 'paid');
    assert.ok((await demo.settle()).includes('C'));

    await demo.revive('C');
    await demo.partition('C');
    assert.equal((await demo.client('C').balance('C')).available, 17n);

    await assert.rejects(demo.partition('D'), /no node D/);
});

test('a demo lends by the given settings', async (t) => {
    const demo = await Demo.start({ advance: ['float=500'], advance_also: 'holds', overdraft: ['card:*@*=100'] });
    t.after(demo.close);

    assert.equal((await demo.client('A').hold({ payer: 'card:ann@A', payee: 'A', amount: 150, reference: '1' })).status, 'done');
});

test('a jump of the clock reports what has to wait', async (t) => {
    const demo = await Demo.start();
    t.after(demo.close);

    const bank = demo.client('A');
    for (const account of ['plan@A', 'plans@A']) await bank.post('accounts', { account });
    await bank.post('accounts/plan@A/refill', { total: 10, from: 'plans@A', every: 'day' });
    await demo.kill('C');

    const later = Date.now() + 31 * 24 * 3_600_000;
    const { now, ...waiting } = await demo.advance('31d');
    assert.deepEqual(waiting, { blocked: { 'plan@A': 'source_empty' }, unreachable: ['C'] });
    assert.ok(now.getTime() >= later);

    await assert.rejects(demo.advance('-1d'), /only moves forward/);
});

test('ids and holds follow the test clock, however it is moved', async (t) => {
    const demo = await Demo.start();
    t.after(demo.close);
    const till = demo.client('A');
    const began = await till.now();
    const daysSince = (ms) => (ms - began) / 86_400_000;
    const holdEnds = async (reference) => daysSince((await till.hold({ payer: 'A', payee: 'B', amount: 1, reference })).raw.until_ms);

    const headers = { 'Content-Type': 'application/json' };
    await fetch(`${demo.url}/v1/demo/advance`, { method: 'POST', headers, body: '{"by": "31d"}' });
    assert.ok(await holdEnds('1') > 37.9);
    await demo.advance('3d');
    assert.ok(await holdEnds('2') > 40.9);
    assert.equal(Math.round(daysSince(await till.now())), 34);
});

test('a demo that cannot start says why', async () => {
    await assert.rejects(Demo.start({ opening: -1 }), /did not start.*opening/);

    process.env.PAXBANK_BINARY = './missing';
    await assert.rejects(Demo.start(), /set PAXBANK_BINARY/);
});
