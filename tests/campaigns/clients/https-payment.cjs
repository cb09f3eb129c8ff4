// Makes two payments over HTTPS, because the client calls fetch differently once a node has answered an order.
/* eslint-disable @typescript-eslint/no-require-imports */

const assert = require('node:assert/strict');
const { randomUUID } = require('node:crypto');
const { Client } = require('paxbank');

exports.pay = async () => {
    const bank = new Client({ deadline_ms: 20_000 });
    for (const reference of [randomUUID(), randomUUID()]) {
        const result = await bank.pay({ payer: 'cash', payee: 'card-https', amount: 1, reference });
        assert.equal(result.status, 'paid', result.message);
    }
};
