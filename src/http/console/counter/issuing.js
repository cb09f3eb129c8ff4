// @ts-check
// The scripts that issue a card, either new or in place of a lost one. A number must mean one card at all sites.

import { endOfDay, ruleFor } from '../expiry.js';
import { Failed } from '../failure.js';
import { list, sum, unitName } from '../format.js';
import { mayDebit, maySchedule, nameAndHome } from '../rights.js';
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
    for (const known of [card, ...taken]) {
        const condition = yield* call('condition', known);
        if (condition.state === 'frozen') return frozenResult(known, condition, form);
    }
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

    const obstacle = yield* obstacleTo(card, yield* call('condition', lost), form);
    if (obstacle) return obstacle;

    // The freeze waits for its block, with which this site may learn of another site's replacement.
    const frozen = yield* freeze(lost);
    const old = yield* call('condition', lost);
    const lateObstacle = yield* obstacleTo(card, old, form);
    if (lateObstacle) return lateObstacle;

    yield* after(`${lost} is frozen.`, openReplacement(card, lost));
    const move = change(`${pathOf(lost)}/replace?within_ms=4000`, { to: card, at: site });
    const moved = yield* after(`${lost} is frozen, and ${card} exists.`, move);

    const endsRefill = old.refill && nameAndHome(card)[1] !== nameAndHome(lost)[1];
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

/** @param {string} account */
const pathOf = (account) => `/v1/accounts/${encodeURIComponent(account)}`;

/**
 * Freezes a card. The deadline must outlast the five seconds for which a starting node approves nothing.
 * @param {string} card
 */
const freeze = (card) => change(`${pathOf(card)}/state?within_ms=8000`, { state: 'frozen' });

/**
 * Returns the result of a replacement that the node would refuse after the new card has been opened. Without a balance
 * of the `old` card, the node decides.
 * @type {(card: string, old: Partial<Balance>, form: Counter.Form) => Counter.Script<Counter.Message | undefined>}
 */
function* obstacleTo(card, old, { account: lost = '', rights }) {
    /** @type {(title: string, reason: string, advice: string) => Counter.Message} */
    const refuse = (title, reason, advice) => ({ kind: 'no', title, text: `${reason}, so no new card was opened. ${advice}` });

    // A repeat finishes or confirms the replacement, even if the old card has expired since.
    if (old.replaced_by === card) return undefined;
    if (old.replaced_by) return refuse('Already replaced', `${lost} was already replaced`, 'If its replacement is lost too, replace that card.');

    const { state = 'open', replaced_by: successor } = yield* call('condition', card);
    if (state !== 'open') {
        return refuse('Number in use', `${card} ${successor ? 'was replaced' : `is ${state}`}`, 'Use another number for the new card.');
    }
    if (unitName(card) !== unitName(lost)) return refuse('Not replaced', `${card} counts in another unit than ${lost}`, 'Use another name.');

    const exceedsLimit = rights.most_text && [old.total_text, old.owed_text].some((one) => BigInt(one ?? 0) > BigInt(rights.most_text ?? 0));
    if (exceedsLimit || !mayDebit(rights, card)) return refuse('Not replaced', `You may not move these funds to ${card}`, 'Freeze the lost card, and ask a manager.');
    if (!old.expired) return undefined;

    const extend = maySchedule(rights, lost) ? 'Extend it under “More”, “Expiry”' : 'Ask a manager to extend it';
    const nextStep = `${extend}, and then replace it.`;
    if (old.state !== 'frozen') {
        const text = `${lost} must be extended before it can be replaced, and whoever has it could then pay with it. Freeze it first?`;
        const agrees = yield* choose({ kind: 'question', title: 'This card has expired', text }, { 'Freeze it': true, 'Cancel': false });
        if (!agrees) return refuse('Not replaced', `${lost} has expired`, nextStep);
    }

    const answers = old.state === 'frozen' ? [] : [yield* freeze(lost)];
    return { ...refuse('Not replaced yet', `${lost} is frozen, but has expired`, nextStep), answers };
}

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
