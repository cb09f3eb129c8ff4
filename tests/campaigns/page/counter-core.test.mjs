// The counter's core, without a browser or a node. It needs no installation:
//
//   node --test tests/campaigns/page/counter-core.test.mjs     SEED=N replays one seed, and SEEDS=N runs more

import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';

import { receiptOf } from '../../../src/http/console/counter/receipt.js';
import { scanIn } from '../../../src/http/console/counter/scanner.js';
import { endOfDay, shortenings } from '../../../src/http/console/expiry.js';
import { Cashier, positionOf } from './counter/cashier.mjs';
import { loadCore, runShift } from './counter/model.mjs';

const SOURCE = `${import.meta.dirname}/../../../src/http/console`;
const GESTURES = 200;

const { SEED, SEEDS = 500 } = process.env;
const seeds = SEED ? [Number(SEED)] : Array.from({ length: Number(SEEDS) }, (_, seed) => seed);

test('the payments of a seeded cashier equal her intentions', async () => {
    const core = await loadCore(SOURCE);
    for (const seed of seeds) runShift(core, seed, GESTURES);
});

/** Each safety rule by its file, with a piece of its code and a replacement that removes the rule. */
const RULES = {
    'machine.js': [
        ['Enter in Card only moves on', "field === 'card') leaveCard(state)", "field === 'card') submit(state)"],
        ['Enter sends only after an edit', 'canSend && followsEdit', 'canSend'],
        ['Enter sends only from two fields', 'canSend && followsEdit', 'followsEdit'],
        ['Enter confirms no question', "state.phase !== 'editing') return;", 'state.job) return onConfirm(state);'],
        ['a stray character goes to Card', 'return onStray(state, event.stroke)', 'return'],
        ['a busy counter reports a scan', "'card')) return rejectScan(state)", "'card')) return"],
        ['a scan is rejected whole', '(state.isRejecting && stroke)', 'false'],
        ['another card clears the amount', "isSameCustomer && state.phase !== 'question'", 'true'],
        ['an abandoned amount is reported', 'if (state.draft.amount) {', 'if (false) {'],
        ['a card in Amount clears the draft', "mistake.field === 'amount' &&", 'false &&'],
        ['a result clears the draft', 'next.draft ?? newDraft(state)', 'state.draft'],
        ['a result puts the focus on Card', '    }\n    awaitScan(state);\n}\n\n/**\n * Leaves', '}}/**'],
        ['input greys out a result', 'isPast: true', 'isPast: false'],
        ['input withdraws the offers', '!action.isOffer', 'true'],
        ['a late answer is ignored', 'event.ticket === state.ticket', 'true'],
        ['a load closes its tab', '!job.isPreview && closeTask(state)', 'false'],
        ['a refusal closes its tab', '!job.isPreview && closeTask(state)', "next.kind !== 'no' && !job.isPreview && closeTask(state)"],
        ['a preview keeps its tab', '!job.isPreview && closeTask(state)', 'closeTask(state)'],
        ['an unanswered question closes its tab', 'job ? !job.isPreview :', 'job ? false :'],
        ['an abandoned card closes its tab', 'card && !TABS[tab]?.preview', 'false'],
        ['a second scan keeps the tab', 'key.tabBefore || state.tab', 'state.tab'],
        ['another load stays non-cash', '&& !draft.inCash', '&& false'],
        ['a cleared load stays non-cash', '&& { inCash }', '&& {}'],
        ['a task can be chosen after the scan', '!entered?.card ||', 'true ||'],
        ['a second scan keeps the form', 'if (!key) return false;', 'return false;'],
        ['a corrected card makes a new amount ask', 'if (added && added !== card)', 'if (false)'],
        ['another customer gets no added card', 'value.startsWith(added) ? value.slice(added.length) : value', 'value'],
        ['Escape keeps an unknown order', " || state.phase === 'unknown') return;", ') return;'],
    ],
    'scanner.js': [
        ['half of a stalled scan is no card', 'mayContinue &&', 'false &&'],
    ],
    'cards.js': [
        ['a shop’s account is no card', 'hasShopName(account) ||', ''],
        ['a site’s account is no card', 'name === home ||', ''],
        ['a float of any name is no card', '[...shopAccounts, ', '['],
    ],
    'checks.js': [
        ['a card-like amount asks', 'isCardLike(draft.amount, prefixes)', 'false'],
        ['a card-like order number asks', 'isCardLike(draft.order, prefixes)', 'false'],
        ['a card with an unresolved order asks', 'accounts.includes(card)', 'false'],
    ],
    'tasks.js': [
        ['a new amount after a refusal asks', 'draft.refusedSale?.isRetyped', 'false'],
        ['a mistyped card keeps the form', 'if (!cards.length) return failure', 'return failure'],
        ['a mistyped full name keeps the form', "code === 'unknown_account'", 'false'],
        ['a frozen card is not loaded', "else if (state === 'frozen')", 'else if (false)'],
        ['a replaced card is loaded after a question', 'yield* confirmForwarding', 'confirmForwarding'],
        ['a frozen card is not paid out', "balance.state === 'frozen'", 'false'],
        ['a pay-out states no amount', 'all: true', "amount: (yield* call('balance', from)).available_text"],
    ],
    'refunds.js': [
        ['another site’s cash is not refunded', 'if (reason) throw', 'if (false) throw'],
        ['the scanned card is refunded first', '[...others, ...scanned]', '[...scanned, ...others]'],
        ['a choice of payments masks their cards', 'maskedCards(cards, form.prefixes)', 'cards'],
        ['a choice of payments has their refunds', 'const refunds = refunded ?', 'const refunds = false ?'],
        ['an empty refund asks', 'if (amount && !spelling', 'if (!spelling'],
        ['a second refund asks', '&& !earlier', ''],
        ['a refund to another card asks', '&& !reachesOther', ''],
        ['a used share is no longer the card’s', "shareOf(payment, 'from', card) - own", "shareOf(payment, 'from', card)"],
        ['a successor stands for its old card', 'hasOtherCard ? REPLACEMENTS_MAX : 0', '0'],
    ],
    'issuing.js': [
        ['a frozen card is not sold', "condition.state === 'frozen'", 'false'],
        ['an empty new card asks', "yield* confirm('Open without", "confirm('Open without"],
    ],
    'results.js': [
        ['a repeated order is not green', 'isEarlier(order, approval) ? earlierResult(', 'false ? earlierResult('],
        ['a load is not green', "kind: 'loaded',\n", "kind: 'yes',"],
        ['a load says whether to take cash', 'isPaidInCash(body)', 'true'],
        ['its void says whether to hand cash back', '    if (isCash) {', 'if (true) {'],
        ['the balance of a frozen card is not shown', "balance.state === 'frozen' || balance.replaced_by", 'false'],
        ['a refund names the successor', "toSuccessors(approval), 'to');\n    const amount = sum(approval.amount_text", "approval, 'to');\n    const amount = sum(approval.amount_text"],
        ['a successor is masked', 'known.includes(payee) ||', 'true ||'],
        ['a pay-out of zero is no success', "amount === '0'", 'false'],
    ],
    'delivery.js': [
        ['an order is stored first', "yield* call('store', order);", ''],
        ['a failed store sends nothing', "call('store', order)", "caught(call('store', order))"],
        ['a cancellation is stored', "yield* caught(call('store', givenUp));", ''],
        ['a retry keeps its id', 'renews ? sendWithNewId', 'true ? sendWithNewId'],
        ['a recovered order is only looked up', 'yield* lookUp(order), true', 'yield* sendAgain(order), true'],
        ['a recovered pay-out reads its card', 'needsCards ? yield*', 'false ? yield*'],
        ['an old order is not sent', "'send' && (yield* isRecent(order))", "'send'"],
        ['an order keeps its ledger', 'own?.ledger === ledger', 'true'],
        ['an order keeps its site', 'own.site === site', 'true'],
        ['an order keeps its client', 'own.client === client', 'true'],
    ],
    'orders.js': [
        ['cancelling voids a paid order', 'delivery.order.isGivenUp && canVoid(delivery)', 'false'],
        ['another card joins the order', 'draftWith(cards)', 'draftWith([])'],
        ['a void knows the latest refunds', ') - refunded)', '))'],
        ['a void asks', 'script: () => confirmVoid', 'script: () => voidPayment'],
    ],
};

for (const [file, rules] of SEED ? [] : Object.entries(RULES)) {
    for (const [rule, code, replacement] of rules) {
        test(`she notices the removal of the rule: ${rule}`, async (test) => {
            const copy = mkdtempSync(`${tmpdir()}/paxbank-counter-`);
            test.after(() => rmSync(copy, { recursive: true }));
            cpSync(SOURCE, copy, { recursive: true });
            writeFileSync(`${copy}/package.json`, '{ "type": "module" }');

            const parts = readFileSync(`${copy}/counter/${file}`, 'utf8').split(code);
            assert.equal(parts.length, 2, `${file} has this code once: ${code}`);
            writeFileSync(`${copy}/counter/${file}`, parts.join(replacement));

            const core = await loadCore(copy);
            // A replacement that names a missing function would fail for the wrong reason.
            const isNoticed = ({ message }) => !message.includes('ReferenceError');
            assert.throws(() => seeds.forEach((seed) => runShift(core, seed, GESTURES)), isNoticed);
        });
    }
}

test('a fast card is recognised in any layout, but no amount, order number or typing is', () => {
    const recognised = (field, ...scan) => {
        const keys = new Cashier({}).keys(...scan).map(({ text, meant, pause }, index) => {
            return { stroke: { text, at: index * pause, ...positionOf(meant) }, startsEdit: index === 0 };
        });
        return scanIn(keys, field, ['card-'])?.text;
    };

    assert.equal(recognised('amount', '1005', 40), '1005');
    assert.equal(recognised('order', 'card-7y@A', 3, true), 'card-7y@A');
    assert.equal(recognised('amount', '1005', 60), undefined);
    assert.equal(recognised('amount', '1000.00', 0), undefined);
    assert.equal(recognised('order', 'R-1042', 3), undefined);
});

test('a receipt shows at most half of a number, and masks a long one in its reference too', () => {
    for (const [from, reference, card, order] of [
        ['card-1005@A', 'R-1042', '•••• 05', 'R-1042'],
        ['card-7@A', 'N-17', '••••', 'N-17'],
        ['card-1010@A', 'A-1010', '•••• 10', 'A-1010'],
        ['gift-123456@A', 'for 123456', '•••• 456', 'for 123456'],
        ['gift-1234567@A', 'for 001234567', '•••• 567', 'for 00•••• 567'],
        ['card-600471601234..A@B', 'import 6004 7160 1234', '•••• 1234', 'import •••• 1234'],
        ['card-ab12cde@A', 'AB12CDE', '•••• cde', '•••• cde'],
    ]) {
        const body = { id: '0'.repeat(26), from, to: 'sales@A', reference };
        const { lines } = receiptOf({ kind: 'sale', body }, { ...body, amount_text: '1' }, ['card-']);
        const { Card, Order } = Object.fromEntries(lines);
        assert.deepEqual([Card, Order], [card, order]);
    }
});

test('a day ends in the zone of its rule, even if the clocks change at midnight', () => {
    for (const [day, zone, end] of [
        ['2030-03-31', 'Europe/Berlin', '2030-03-31T22:00Z'],
        ['2030-03-31', 'Pacific/Kiritimati', '2030-03-31T10:00Z'],
        ['2030-03-31', 'Etc/GMT+12', '2030-04-01T12:00Z'],
        ['2025-04-05', 'America/Santiago', '2025-04-06T04:00Z'],
        ['2025-09-06', 'America/Santiago', '2025-09-07T04:00Z'],
    ]) assert.equal(endOfDay(day, zone), Date.parse(end), zone);
});

test('a rule for packs loses its term only after a question', () => {
    const old = { after: '1 year', packs: true, zone: 'UTC', grace_ms: 0 };
    assert.match(shortenings(old, { ...old, after: null, packs: false }).join(), /New loads will never expire/);
    assert.match(shortenings(old, { ...old, after: '14 days' }).join(), /second prefix/);
    assert.deepEqual(shortenings(old, { ...old, after: '2 years' }), []);
});
