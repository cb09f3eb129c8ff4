// @ts-check
// A story for the visitors of a demo: a shop goes offline, a visitor pays there, and the shop gets its money back.

import { ask, attempt, Failed, newId } from './ask.js';
import { consoleOf } from './demo.js';
import { accountLink, el, put, sleep, sum } from './dom.js';
import { notPaid, refusal } from './refusal.js';

const [SHOP, OTHERS, PRICE] = ['C', ['A', 'B'], '5'];

/** Time limit for the nodes to get where a step leads them. */
const PATIENCE_MS = 30_000;

/** @param {string} action */
const setLines = (action) => Promise.all(OTHERS.map((other) => ask(`/demo/links/${other}/${SHOP}/${action}`, {})));

/** @type {(what: string, holds: () => Promise<boolean>) => Promise<void>} */
async function until(what, holds) {
    for (const end = Date.now() + PATIENCE_MS; !await holds(); await sleep(300)) {
        if (Date.now() > end) throw new Failed(504, `${what} Are all nodes running?`);
    }
}

/** @type {(path: string, body: Record<string, unknown>) => Promise<Outcome>} */
async function approve(path, body) {
    const { verdict, outcome } = await attempt(path, { id: newId(), ...body }, false);
    if (verdict === 'paid') return outcome;
    if (verdict === 'open') throw new Failed(504, 'The result of this step is unknown. Are all nodes running?');
    throw new Failed(409, body.from ? notPaid(refusal(/** @type {{ from: string }} */ (body), outcome.reason)) : outcome.reason?.message);
}

/** Returns the story: one button for the next step, and what has happened so far. */
export function outage() {
    let stranger = '';
    // Only the shop knows of the debt while it is offline.
    const owed = async () => {
        /** @type {Debts} */
        const { debts } = await ask(`/v1/accounts/float@${SHOP}/debts?within_ms=4000`);
        return debts.find(({ account }) => account === stranger)?.amount_text ?? '0';
    };
    const shop = async () => (await ask('/page/now.json')).nodes[SHOP];
    /** @type {[string, () => Promise<unknown>][]} */
    const steps = [
        [`Take shop ${SHOP} offline`, async () => {
            await setLines('heal');
            stranger = `guest-${newId().slice(-4).toLowerCase()}@A`;
            await approve('/v1/accounts', { account: stranger });
            const { height = 0 } = await approve('/v1/transfers?wait=settled', { from: 'A', to: stranger, amount: PRICE });
            await until(`${SHOP} does not know the card yet.`, async () => (await shop()).height >= height);
            await setLines('cut');
            await until(`${SHOP} has not noticed the outage.`, async () => (await shop()).peers_up?.length === 0);
            return ['A visitor has bought the card ', accountLink(stranger), ` at A, with ${sum(PRICE, stranger)} on it. Now ${SHOP} is offline, and cannot reach that money.`];
        }],
        [`Let the visitor pay at ${SHOP}`, async () => {
            await approve('/v1/transfers', { from: stranger, to: SHOP, amount: PRICE, at: SHOP, alone: true });
            return [el('strong', {}, 'Paid while offline.'), ` ${SHOP} knows the card from the chain, and has advanced the money out of its float. The card `,
                el('a', { href: consoleOf(SHOP, 'advances') }, `owes ${sum(await owed(), stranger)}`), '.'];
        }],
        [`Reconnect shop ${SHOP}`, async () => {
            await setLines('heal');
            await until('The debt is still open.', async () => await owed() === '0');
            return `${SHOP} has collected the debt automatically. The card owes nothing.`;
        }],
    ];
    const [story, failure] = [el('ol', { class: 'story', 'aria-live': 'polite' }), el('p', { role: 'alert', hidden: true })];
    let [next, isBusy] = [0, false];
    const button = el('button', { class: 'main', click: async () => {
        if (isBusy) return;
        [isBusy, button.ariaBusy, failure.hidden] = [true, 'true', true];
        if (next === 0) put(story);
        try {
            story.append(el('li', {}, await steps[next][1]()));
            next = (next + 1) % steps.length;
        } catch (error) {
            if (!(error instanceof Failed)) throw error;
            [failure.textContent, failure.hidden, next] = [error.message, false, 0];
        } finally {
            [isBusy, button.ariaBusy, button.textContent] = [false, 'false', steps[next][0]];
        }
    } }, steps[0][0]);
    return el('section', { class: 'outage' }, el('h2', {}, 'Try it: accept a payment while a shop is offline'), story, failure, button);
}
