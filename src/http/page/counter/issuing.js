// @ts-check
// The scripts that issue a card, either new or in place of a lost one. A number must mean one card at all sites.

import { endOfDay, ruleFor } from '../expiry.js';
import { Failed } from '../failure.js';
import { list, sum, unitName } from '../format.js';
import { nameAndHome } from '../rights.js';
import { checkIsCard, checkUnresolved, oneAccount } from './checks.js';
import { PAY, place } from './orders.js';
import { replacementReceipt } from './receipt.js';
import { frozenResult } from './results.js';
import { call, caught, choose, confirm } from './script.js';
import { cashLabel, checkLoad } from './tasks.js';

/** Waits for no block, because an offline site gets none. */
const OPEN = '/v1/accounts?wait=local&within_ms=6000';

/** @type {Counter.Message} */
const CAPS_LOCK = {
    kind: 'no',
    title: 'Turn off Caps Lock and scan again',
    text: 'No card was opened, because Caps Lock can change the letters of its code.',
};

/**
 * Returns true if Caps Lock may have changed a code. Only some scanners compensate for it, so it cannot be corrected.
 * @param {Counter.Draft} draft
 */
const mayHaveWrongCase = ({ card, hadCapsLock }) => Boolean(hadCapsLock) && /\p{L}/u.test(card);

/** @type {Counter.Tab['run']} */
export function* issueCard(form) {
    const { draft } = form;
    if (mayHaveWrongCase(draft)) return CAPS_LOCK;

    const load = draft.amount ? yield* checkLoad(form) : undefined;
    const card = yield* oneAccount(call('newAccount', draft.card));
    // This form also opens a shop's own accounts, but no customer pays cash for those.
    if (draft.inCash) checkIsCard(form, card);
    const taken = yield* checkNumber(card, form);
    for (const known of [card, ...taken]) if (yield* call('isFrozen', known)) return frozenResult(known, form);
    if (taken.length) return { ...numberInUse(taken), actions: topUpOffers(taken, form) };

    const expiry = draft.day ? { expires_ms: yield* checkLastDay(card, draft.day) } : undefined;
    if (!load) {
        yield* confirm('Open without money?', `No amount was entered for ${card}.`, 'Open without money');
        const opened = yield* change(OPEN, { account: card, ...expiry });
        return { kind: 'done', title: '', text: [{ account: card }, ' is open.'], answers: [opened] };
    }

    yield* checkUnresolved([card]);
    // A payment that opens its card cannot set an expiry date.
    if (expiry) yield* change(OPEN, { account: card, ...expiry });

    const id = yield* call('newId');
    const body = { id, to: card, ...load, open: !expiry, reference: `card ${id}` };
    const result = yield* place({ kind: 'load', path: PAY, body }, form);
    const exists = result.answers?.some((answer) => 'reason' in answer && answer.reason?.code === 'account_exists');
    return exists ? { ...result, actions: topUpOffers([card], form) } : result;
}

/** @type {Counter.Tab['run']} */
export function* replaceCard(form) {
    const { account: lost = '', site, prefixes } = form;
    if (mayHaveWrongCase(form.draft)) return CAPS_LOCK;

    const card = yield* oneAccount(call('newAccount', form.draft.card));
    checkIsCard(form, card);
    if (card === lost) throw new Failed(400, 'The new card needs another number than the lost one.');
    const taken = yield* checkNumber(card, form);
    if (taken.length) return numberInUse(taken);

    const path = `/v1/accounts/${encodeURIComponent(lost)}`;
    // The first step must outlast the five seconds for which a starting node approves nothing.
    const frozen = yield* change(`${path}/state?within_ms=8000`, { state: 'frozen' });
    // A second replacement would be refused, and leave the new number open. Without a balance, the node decides.
    const old = yield* caught(call('balance', lost));
    const { replaced_by: successor = card, refill } = old instanceof Failed ? {} : old;
    if (successor !== card) return alreadyReplaced(lost);
    yield* after(`${lost} is frozen.`, openReplacement(card, lost));
    const move = change(`${path}/replace?within_ms=4000`, { to: card, at: site });
    const moved = yield* after(`${lost} is frozen, and ${card} is open.`, move);

    const endsRefill = refill && nameAndHome(card)[1] !== nameAndHome(lost)[1];
    const aboutRefill = endsRefill ? ' It does not get the old card’s refill, because it has another home site. Set a refill for it.' : '';
    const balance = moved.balance_text && `${moved.balance_incomplete ? 'about ' : ''}${sum(moved.balance_text, card)}`;
    return {
        kind: 'done',
        title: '',
        text: [{ account: card }, ` replaces this card${balance ? `, and has ${balance}` : ''}.${aboutRefill}`],
        actions: { 'Print receipt': { slip: replacementReceipt({ moved, lost, card, balance }, prefixes) } },
        answers: [frozen, moved],
    };
}

/** @type {(lost: string) => Counter.Message} */
const alreadyReplaced = (lost) => ({
    kind: 'no',
    title: 'Already replaced',
    text: `${lost} was already replaced, so no new card was opened. If its replacement is lost too, replace that card.`,
});

/** @type {(card: string, lost: string) => Counter.Script<void>} */
function* openReplacement(card, lost) {
    const opened = yield* caught(change(OPEN, { account: card }));
    if (!(opened instanceof Failed)) return;
    if (opened.code !== 'account_exists') throw opened;

    // A typing error must not give the money to another customer.
    const text = `${lost} is frozen. ${card} already exists. Move the funds into it anyway?`;
    const agrees = yield* choose({ kind: 'question', title: '', text }, { 'Move the funds': true, 'Cancel': false });
    if (!agrees) throw opened;
}

/**
 * Returns the cards of other sites that forbid the number of a new card. For a full name, the cashier decides.
 * @type {(card: string, form: Counter.Form) => Counter.Script<string[]>}
 */
function* checkNumber(card, { draft, prefixes }) {
    const [name, home] = nameAndHome(card);
    const number = name.slice(prefixes.find((prefix) => name.startsWith(prefix))?.length);
    // Each site has its own `sales` and `cash`, so a name without digits counts only behind a prefix.
    const tried = number === name && !/\d/.test(name) ? prefixes : ['', ...prefixes];

    const known = [];
    for (const prefix of tried) known.push(...yield* call('accountsNamed', prefix + number));
    const others = known.filter((other) => nameAndHome(other)[1] !== home && unitName(other) === unitName(card));
    if (!others.length || !draft.card.includes('@')) return others;

    const text = `${list(others)} has the same number, so every till would have to ask which card is meant.`;
    if (!known.includes(card)) yield* confirm('Use this number twice?', text, `Open ${card}`);
    return [];
}

/** @type {(cards: string[]) => Counter.Message} */
const numberInUse = (cards) => ({
    kind: 'no',
    title: 'Number in use',
    text: `This number belongs to ${list(cards)}, so nothing was changed. Use another number for a new card.`,
});

/** @type {(cards: string[], form: Counter.Form) => Record<string, Counter.Action>} */
function topUpOffers(cards, { tabs, draft: { amount, inCash } }) {
    const tab = 'Top up';
    if (!tabs.includes(tab)) return {};

    const offer = (/** @type {string} */ card) => ({ isOffer: true, tab, draft: { card, amount, inCash } });
    return Object.fromEntries(cards.map((card) => [cashLabel(`Top up ${card}`, Boolean(inCash)), offer(card)]));
}

/**
 * Returns the end of a typed day in the time zone of the card's rule, which is the zone of its receipts.
 * @type {(card: string, day: string) => Counter.Script<number>}
 */
function* checkLastDay(card, day) {
    const rule = ruleFor(yield* call('rules'), card);
    if (!rule) throw new Failed(400, `No expiry rule covers ${card}. Leave the date empty.`);
    if (rule.renew) throw new Failed(400, `Each load makes ${card} valid for ${rule.after}. Leave the date empty.`);
    if (rule.packs) throw new Failed(400, `Each load of ${card} is a pack with its own date. Leave the date empty.`);
    return endOfDay(day, rule.zone);
}

/**
 * Changes an account, and throws unless the change is approved.
 * @type {(path: string, body: Record<string, unknown>) => Counter.Script<Outcome>}
 */
function* change(path, body) {
    for (;;) {
        const { verdict, outcome } = yield* call('change', path, body);
        const { message = '', code } = outcome.reason ?? {};
        if (verdict === 'paid') return outcome;
        if (verdict === 'not_paid') throw new Failed(409, message, code);

        const doubt = new Failed(504, `${message} The request may have succeeded.`, 'unknown');
        if (!(yield* choose(doubt.asResult(), { 'Check again': true, 'Stop checking': false }))) throw doubt;
    }
}

/**
 * Runs a later step of a task. Its failure first names the steps that are `done`.
 * @type {<Value>(done: string, script: Counter.Script<Value>) => Counter.Script<Value>}
 */
function* after(done, script) {
    const result = yield* caught(script);
    if (result instanceof Failed) throw new Failed(result.status, `${done} ${result.message}`, result.code);
    return result;
}
