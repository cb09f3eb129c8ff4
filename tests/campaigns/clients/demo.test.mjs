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

test('a demo that cannot start says why', async () => {
    await assert.rejects(Demo.start({ opening: -1 }), /did not start.*opening/);

    process.env.PAXBANK_BINARY = './missing';
    await assert.rejects(Demo.start(), /set PAXBANK_BINARY/);
});
