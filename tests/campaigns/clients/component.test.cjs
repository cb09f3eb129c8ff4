/** @jest-environment jsdom */
// Loads the package as a test of a React component does. jsdom lacks many globals of Node.js, such as TextDecoder.
/* global expect, jest, test */
/* eslint-disable @typescript-eslint/no-require-imports */

const { Client } = require('paxbank');
require('paxbank/testing');

test('a client pays through a fetch of the test', async () => {
    const fetch = jest.fn(async (_, { body = '{}' }) => ({
        status: 200,
        headers: new Map(),
        text: async () => JSON.stringify({ outcome: 'approved', id: JSON.parse(body).id, amount: 5, amount_text: '5' }),
    }));
    const result = await new Client({ fetch }).pay({ payer: 'A', payee: 'B', amount: 5, reference: '17' });
    expect([result.status, result.amount]).toEqual(['paid', 5n]);
    expect(fetch.mock.lastCall[0].search).toContain('within_ms');
});
