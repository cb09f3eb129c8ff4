// The requests of open pages, without a browser: what do they cost a busy node?
//
//   node tests/campaigns/page/tabs.mjs http://127.0.0.1:8080 20

const [at, tabs] = process.argv.slice(2);
const { fetch } = globalThis;
Object.assign(globalThis, {
    addEventListener: () => {},
    document: { body: { dataset: {} } },
    sessionStorage: { getItem: () => null },
    location: { pathname: '/' },
    fetch: (path, options) => fetch(new URL(path, at), options),
});
const { Bank } = await import('../../../src/http/console/bank.js');

/** As often as the page does. */
const LOOK_MS = 700;

for (let tab = 0; tab < Number(tabs); tab += 1) {
    const bank = new Bank();
    setInterval(() => bank.look(null).catch((error) => console.error(error.message)), LOOK_MS);
}
