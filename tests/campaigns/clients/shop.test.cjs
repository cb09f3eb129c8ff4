// Uses the TypeScript client as a CommonJS application does, under Jest with its default settings.
/* global expect, jest, test */

// eslint-disable-next-line @typescript-eslint/no-require-imports
const { Client, prepare } = require('paxbank');

const sale = (reference, amount = 1) => ({ payer: 'A', payee: 'B', amount, reference });

test('a result, its parts and a page can be sent as JSON', async () => {
    const bank = new Client({ site: 'A' });
    const result = await bank.pay({ ...sale('json'), wait: 'settled' });
    const values = [result, result.accounts, await bank.payments({ reference: 'json' }).page()];

    expect(result.amount).toBe(1n);
    expect(JSON.parse(JSON.stringify(values))).toMatchObject([{ amount: '1' }, [{ amount: '1' }, {}], { items: [{ amount: '1' }] }]);
});

test('an abort rejects only if nothing can have been paid', async () => {
    const controller = new AbortController();
    const bank = new Client({
        async fetch(url, init) {
            const response = await fetch(url, init);
            if (!init.body || controller.signal.aborted) return response;
            controller.abort('gone');
            return new Promise(() => {});
        },
    });
    const options = { signal: controller.signal };

    expect(await bank.pay(sale('aborted'), options)).toMatchObject({ status: 'unknown', code: 'aborted' });
    await expect(bank.pay(sale('unsent'), options)).rejects.toBe('gone');
    await expect(bank.balance('A', options)).rejects.toBe('gone');
    expect(await bank.giveUp(prepare.pay(sale('aborted')))).toMatchObject({ status: 'paid' });
    expect((await bank.find('unsent')).payments).toHaveLength(0);
});

test('of a burst of identical calls, only one is not repeated', async () => {
    const bank = new Client();
    const results = await Promise.all(Array.from({ length: 150 }, () => bank.pay(sale('burst'))));

    expect(results.filter(({ status }) => status === 'paid')).toHaveLength(150);
    expect(results.filter(({ repeated }) => !repeated)).toHaveLength(1);
});

test('the password of a URL is sent, and is in no message', async () => {
    const sent = [];
    const fail = async (url, { headers }) => {
        sent.push(headers.Authorization);
        throw new Error(`cannot fetch ${url}`);
    };
    const bank = new Client({ url: process.env.PAXBANK_URL.replace('//', '//ann:secret@'), fetch: fail });

    expect((await bank.pay(sale('password'), { deadline_ms: 300 })).message).toMatch(/cannot fetch http:\/\/127/);
    expect(sent[0]).toBe(`Basic ${btoa('ann:secret')}`);
    for (const url of ['ann:secret@localhost', 'http://ann:secret/1@localhost', 'http://ann:secret@']) {
        expect(() => new Client({ url })).toThrow(/or set PAXBANK_URL\.$/);
    }
});

test('fake timers make no id from the future', async () => {
    // A demo would be asked for its time before each id.
    const siteMs = Date.now();
    const fetch = async () => new Response('ready', { headers: { 'Paxbank-Time': String(siteMs) } });
    jest.useFakeTimers({ doNotFake: ['nextTick', 'queueMicrotask'] });
    try {
        const bank = new Client({ fetch });
        await bank.newId();
        jest.advanceTimersByTime(86_400_000);
        expect(await bank.now() - siteMs).toBeLessThan(3_600_000);
    } finally {
        jest.useRealTimers();
    }
});

test('no request may be cached, and the signal of Next.js for that is passed on', async () => {
    const spy = jest.spyOn(globalThis, 'fetch');
    const bank = new Client();
    for (const reference of ['uncached 1', 'uncached 2']) await bank.pay(sale(reference));
    await bank.balance('A');
    expect(new Set(spy.mock.calls.map(([, { cache }]) => cache))).toEqual(new Set(['no-store']));

    spy.mockRejectedValue({ digest: 'DYNAMIC_SERVER_USAGE' });
    await expect(bank.balance('A')).rejects.toEqual({ digest: 'DYNAMIC_SERVER_USAGE' });
    spy.mockRestore();
});
