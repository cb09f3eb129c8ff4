// @ts-check
// The counter as a state machine, without DOM, clock, network or randomness. A barcode scanner is a keyboard that ends
// each code with Enter, so these invariants hold whether or not a scan is recognised as one:
//
// 1. Scanning a card never moves money, opens an account or confirms anything.
// 2. No scan is lost silently.
// 3. Nothing of one customer is left for the next.
// 4. An empty field never means everything (refunds.js).
// 5. An order is stored before it is sent, and until its result is shown (delivery.js).
// 6. An edit form starts from the stored values (../schedule.js).
// 7. A tab that was left open after its result, its question or its card never decides which way money moves.

import { namesIn, ungrouped } from '../format.js';
import { firstKeyOfRescan, isCardLike, isPlusOrDigit, scanIn, SILENCE_MS, typedPlusIn } from './scanner.js';
import { replay } from './script.js';
import {
    addedText, BLANK, buttonOf, fieldsOf, mistakeIn, repetitionOf, SALE, TABS, takesSeveralCards, UNDECIDED,
} from './tabs.js';

/** @typedef {Counter.State} State */

/** @type {(setup: Counter.Setup) => State} */
export const initialState = (setup) => ({
    setup,
    phase: 'editing',
    tab: '',
    lastTask: undefined,
    draft: { ...BLANK, ...setup.presets },
    focus: undefined,
    edited: undefined,
    keys: [],
    isRejecting: false,
    isCapsLockOn: false,
    alert: '',
    message: undefined,
    job: undefined,
    ticket: 0,
    effects: [],
});

/** @param {State} state */
export const isLocked = ({ phase }) => phase === 'checking' || phase === 'sending' || phase === 'unknown';

/**
 * Returns the next state, with its effects. The handlers below change only this copy.
 * @type {(state: State, event: Counter.Event) => State}
 */
export function step(state, event) {
    const next = { ...state, effects: [] };
    if (event.values && !isLocked(next)) next.draft = { ...next.draft, ...event.values };

    handle(next, event);
    return next;
}

/** @type {(state: State, event: Counter.Event) => unknown} */
function handle(state, event) {
    switch (event.type) {
        case 'input': return onInput(state, event.field, event.value, event.stroke);
        case 'stray': return onStray(state, event.stroke);
        case 'enter': return onEnter(state, event.field);
        case 'tab': return onTab(state, event.field);
        case 'silence': return onSilence(state);
        case 'touch': return endEdit(state);
        case 'capsLock': return Object.assign(state, { isCapsLockOn: event.isOn });
        case 'escape': return onEscape(state);
        case 'submit': return submit(state);
        case 'confirm': return onConfirm(state);
        case 'open': return openTab(state, event.tab);
        case 'press': return onPress(state, event.label);
        case 'shortcut': return onShortcut(state, event.key);
        case 'run': return start(state, event.script);
        case 'reply': return event.ticket === state.ticket && resume(state, event.reply);
    }
}

// Typing and scanning

/** @type {(state: State, field: Counter.Field, value: string, stroke?: Counter.Keystroke) => void} */
function onInput(state, field, value, stroke) {
    // The rest of an ignored scan could be the number of another card.
    if (isLocked(state) || (state.isRejecting && stroke)) return rejectScan(state);
    if (stroke?.text === '+' && !isPlusOrDigit(stroke) && takesPlus(state, field)) return addCard(state);

    const startsEdit = state.edited !== field;
    // A second scan does not reopen a task whose question it has dropped.
    const key = stroke && { stroke, startsEdit, draftBefore: state.draft, tabBefore: state.job ? '' : state.tab };
    const text = startsEdit && field === 'card' ? startCard(state, value) : value;
    resumeEditing(state);

    state.draft = { ...state.draft, ...doubtsAfterEdit(state, field), [field]: text };
    state.edited = field;
    state.isRejecting = false;
    state.keys = key ? [...startsEdit ? [] : state.keys, key] : [];
    if (key) state.effects.push({ type: 'timer', ms: SILENCE_MS });
}

/**
 * Returns the changes to a draft that make a script ask or refuse later. A second scan undoes them with its keys.
 * @type {(state: State, field: Counter.Field) => Partial<Counter.Draft>}
 */
function doubtsAfterEdit({ draft, isCapsLockOn }, field) {
    const { card, order, hadCapsLock, refusedSale } = draft;
    if (field === 'card') return { hadCapsLock: isCapsLockOn || Boolean(card && hadCapsLock) };
    if (field !== 'amount' || !refusedSale) return {};

    // The customer of a refused sale never needs its amount typed again, so this may be the next one.
    return { refusedSale: { ...refusedSale, isRetyped: true }, order: order === refusedSale.order ? '' : order };
}

/**
 * Sends a character to Card, so that the Enter at the end of its scan cannot press a button.
 * @type {(state: State, stroke: Counter.Keystroke) => void}
 */
function onStray(state, stroke) {
    leaveOtherPanel(state);
    if (isLocked(state) || state.isRejecting || !hasField(state, 'card')) return rejectScan(state);

    endEdit(state);
    onInput(state, 'card', earlierCards(state) + stroke.text, stroke);
    state.focus = { on: 'card', appends: true };
}

/** @type {(state: State, field?: Counter.Field) => void} */
function onEnter(state, field) {
    if (undoRescan(state)) return;
    const isScan = moveScanToCard(state);
    if (state.isRejecting) return endRejection(state);

    const followsEdit = state.edited === field;
    endEdit(state);
    if (!field || !TABS[state.tab] || state.phase !== 'editing') return;

    const canSend = field === 'amount' || field === 'order';
    if (isScan || field === 'card') leaveCard(state);
    else if (field === 'of') state.focus = { on: 'card' };
    else if (canSend && followsEdit) submit(state, field);
    else if (!mistakeIn(state)) pointToButton(state);
}

/**
 * Handles Tab as the end of a scan. Otherwise the browser moves the focus.
 * @type {(state: State, field?: Counter.Field) => void}
 */
function onTab(state, field) {
    if (undoRescan(state)) return;
    const endsCard = moveScanToCard(state) || (field === 'card' && state.edited === field);
    if (state.isRejecting) return endRejection(state);

    endEdit(state);
    if (endsCard) leaveCard(state);
}

/**
 * Ends a scan without a suffix. Only the pause after it shows that a `+` on a digit's key was typed.
 * @param {State} state
 */
function onSilence(state) {
    if (moveScanToCard(state)) return;

    const plus = typedPlusIn(state.keys);
    if (!plus?.draftBefore.card || !takesPlus(state, state.edited)) return;
    state.draft = plus.draftBefore;
    state.alert = '';
    addCard(state);
}

/**
 * If a card of the form was scanned again, restores the tab and all fields, and returns true.
 * @param {State} state
 */
function undoRescan(state) {
    const key = firstKeyOfRescan(state.keys, state.edited, state.setup.prefixes);
    if (!key) return false;

    state.tab = key.tabBefore || state.tab;
    state.draft = key.draftBefore;
    state.alert = '';
    endEdit(state);
    leaveCard(state);
    if (earlierCards(state)) state.focus = { on: 'card', appends: true };
    return true;
}

/**
 * If the latest keys came from a scanner, restores the field that they hit, and returns true.
 * @param {State} state
 */
function moveScanToCard(state) {
    const scan = state.edited && scanIn(state.keys, state.edited, state.setup.prefixes);
    if (!scan) return false;

    state.draft = scan.keys[0].draftBefore;
    endEdit(state);
    leaveOtherPanel(state);
    if (hasField(state, 'card')) {
        onInput(state, 'card', earlierCards(state) + scan.text);
        // A scanner that has stalled may still send more.
        state.keys = scan.keys;
        state.focus = { on: 'card', appends: true };
    } else {
        rejectScan(state);
    }
    return true;
}

/**
 * Prepares for a new text in Card, and returns it. Unless it is the first card or an additional one, this is another
 * customer, who gets none of the added cards.
 * @type {(state: State, value: string) => string}
 */
function startCard(state, value) {
    const { tab, draft: { card } } = state;
    const added = addedText(state);
    const isSameCustomer = !card || value.startsWith(added || `${card},`);

    state.alert = '';
    if (isSameCustomer && state.phase !== 'question') {
        if (added && added !== card) doubtAddedCards(state, added);
        return value;
    }

    abandon(state);
    if (state.tab !== tab) state.focus = { on: 'card', appends: true };
    return value.startsWith(added) ? value.slice(added.length) : value;
}

/**
 * Makes a new amount ask which cards pay, because a correction of the last card looks like the next customer's scan.
 * @type {(state: State, added: string) => void}
 */
function doubtAddedCards(state, added) {
    const { order, refusedSale } = state.draft;
    state.draft = { ...state.draft, refusedSale: { order, ...refusedSale, cards: namesIn(ungrouped(added)) } };
}

/**
 * Opens the sale for a scan that has reached a panel without a form, such as the closing report.
 * @param {State} state
 */
function leaveOtherPanel(state) {
    if (!TABS[state.tab] && state.setup.tabs.includes(SALE)) openTab(state, SALE);
}

/** @param {State} state */
function addCard(state) {
    if (!state.draft.card) return;

    resumeEditing(state);
    endEdit(state);
    state.draft = { ...state.draft, card: earlierCards(state) || `${state.draft.card}, ` };
    state.focus = { on: 'card', appends: true };
}

/** @param {State} state */
function leaveCard(state) {
    const { preview, required } = TABS[state.tab];
    if (!state.draft.card.trim() && required.includes('card')) return;
    // Only the whole number shows that an amount was cleared for another card.
    if (state.alert.startsWith('Not paid')) state.effects.push({ type: 'beep' });

    if (preview) {
        startTask(state, preview, { isPreview: true });
    } else if (hasField(state, 'amount')) {
        state.focus = { on: hasField(state, 'of') && !state.draft.of ? 'of' : 'amount' };
    } else {
        state.focus = { on: 'card' };
        pointToButton(state);
    }
}

/** @param {State} state */
function rejectScan(state) {
    if (state.isRejecting) return;

    state.isRejecting = true;
    state.alert = hasField(state, 'card')
        ? 'Scan ignored, because the counter was busy. Scan the card again after the result.'
        : 'Scan ignored, because this form takes no card. Use the counter for another card.';
    state.focus = { on: 'message' };
    state.effects.push({ type: 'beep' });
}

/** @param {State} state */
function endRejection(state) {
    endEdit(state);
    awaitScan(state);
    state.effects.push({ type: 'beep' });
}

// Buttons

/** @type {(state: State, sentFrom?: Counter.Field) => void} */
function submit(state, sentFrom) {
    if (isLocked(state) || !TABS[state.tab]) return;
    const mistake = mistakeIn(state);
    if (!mistake) return startTask(state, TABS[state.tab].run, { sentFrom });

    endEdit(state);
    state.effects.push({ type: 'beep' });
    if (mistake.field === 'amount' && isCardLike(state.draft.amount, state.setup.prefixes)) {
        // If the draft stayed, the next amount would be charged to the card before this scan.
        clearDraft(state);
        state.alert = 'Not paid, because the amount looked like a card. Start again.';
    } else {
        state.alert = mistake.text;
        state.focus = { on: mistake.field };
    }
}

/**
 * Answers a question with yes, or presses the main button. It never chooses among several cards or payments.
 * @param {State} state
 */
function onConfirm(state) {
    const actions = Object.values(state.message?.actions ?? {});
    if (state.phase === 'editing') submit(state);
    else if (state.phase === 'question' && actions.some(isYes)) resume(state, { value: true });
}

/** @param {Counter.Action} action */
const isYes = (action) => 'answer' in action && action.answer === true;

/** @param {State} state */
function onEscape(state) {
    if (state.phase === 'sending' || state.phase === 'unknown') return;

    endEdit(state);
    clearDraft(state);
    state.alert = '';
}

/** @type {(state: State, tab: string) => void} */
function openTab(state, tab) {
    if (isLocked(state)) return;

    const entered = state.tab === UNDECIDED ? state.draft : undefined;
    if (tab !== state.tab) {
        onEscape(state);
        state.draft = newDraft(state);
    }
    state.tab = tab;
    endEdit(state);
    resumeEditing(state);
    state.focus = TABS[tab] && { on: fieldsOf(state).find((field) => field !== 'cash') ?? 'message' };

    // The cashier may choose the task after the scan.
    if (!entered?.card || !hasField(state, 'card')) return;
    const values = Object.fromEntries(fieldsOf(state).map((field) => [field, entered[field]]));
    state.draft = { ...state.draft, ...values, hadCapsLock: entered.hadCapsLock, refusedSale: entered.refusedSale };
    leaveCard(state);
}

/** @type {(state: State, key: string) => void} */
function onShortcut(state, key) {
    const [label] = Object.entries(state.message?.actions ?? {}).find(([, action]) => action.key === key) ?? [];
    if (label) onPress(state, label);
}

/** @type {(state: State, label: string) => void} */
function onPress(state, label) {
    const action = state.message?.actions?.[label];
    if (!action || 'statementOf' in action) return;

    if ('answer' in action) {
        resume(state, { value: action.answer });
    } else if ('script' in action) {
        start(state, action.script);
    } else if ('slip' in action) {
        awaitScan(state);
        state.effects.push({ type: 'print', slip: action.slip });
    } else {
        openTab(state, action.tab ?? state.tab);
        state.draft = { ...state.draft, ...action.draft };
        if (action.submits) submit(state);
        else if (earlierCards(state)) state.focus = { on: 'card', appends: true };
        else if (action.draft?.card) leaveCard(state);
        else if (action.draft?.of) awaitScan(state);
    }
}

// Scripts

/**
 * @param {State} state
 * @param {Counter.Tab['run']} task
 * @param {{ sentFrom?: Counter.Field, isPreview?: boolean }} options
 */
function startTask(state, task, { sentFrom, isPreview }) {
    const draft = { ...state.draft, hadCapsLock: state.draft.hadCapsLock || state.isCapsLockOn };
    for (const field of fieldsOf(state)) draft[field] = draft[field].trim();
    draft.card = ungrouped(draft.card);

    const form = { ...state.setup, draft, sentFrom, previous: state.message, lastTask: state.lastTask };
    start(state, () => task(form), isPreview);
}

/** @type {(state: State, script: Counter.Job['script'], isPreview?: boolean) => void} */
function start(state, script, isPreview) {
    endEdit(state);
    state.alert = '';
    advance(state, { script, replies: [], isPreview });
}

/** @type {(state: State, reply: Counter.Reply) => void} */
function resume(state, reply) {
    if (state.job) advance(state, { ...state.job, replies: [...state.job.replies, reply] });
}

/**
 * Runs a script up to its next call, question or result, which decides the phase.
 * @type {(state: State, job: Counter.Job) => void}
 */
function advance(state, job) {
    const next = replay(job);
    const hasSent = state.phase === 'sending' || state.phase === 'unknown';
    state.job = job;
    state.ticket += 1;

    if ('port' in next) {
        state.phase = hasSent || next.port === 'store' || next.port === 'change' ? 'sending' : 'checking';
        state.message = undefined;
        state.effects.push({ type: 'call', ticket: state.ticket, call: next });
    } else if ('prompt' in next) {
        state.phase = next.prompt.kind === 'unknown' ? 'unknown' : 'question';
        state.message = next.prompt;
        state.effects.push({ type: 'beep' });
    } else {
        state.phase = next.draft ? 'editing' : 'result';
        state.message = next;
        state.job = undefined;
        if (!job.isPreview && closeTask(state)) offerRepetition(state, next);
        state.draft = next.draft ?? newDraft(state);
        state.effects.push({ type: 'finish', result: next });
    }
    awaitScan(state);
}

/**
 * Leaves the tab of a load, a pay-out or a refund, so that the next amount asks for its task. Returns true if it did.
 * @param {State} state
 */
function closeTask(state) {
    const { tab, draft, setup } = state;
    const isNonCash = hasField(state, 'inCash') && !draft.inCash;
    // Without sales, the next amount is in doubt only after a non-cash load at a counter whose default is cash.
    const isInDoubt = setup.tabs.includes(SALE) || (isNonCash && setup.presets?.inCash);
    if (!TABS[tab]?.choice || !isInDoubt) return false;

    state.lastTask = { tab, isNonCash };
    state.tab = UNDECIDED;
    return true;
}

/**
 * Empties the form. A task that has got as far as a card or a question closes, unless it has only shown a preview.
 * @param {State} state
 */
function dropTask(state) {
    const { job, tab, draft: { card, inCash } } = state;
    const hasBegun = job ? !job.isPreview : card && !TABS[tab]?.preview;
    if (hasBegun) closeTask(state);

    state.draft = { ...newDraft(state), ...hasField(state, 'inCash') && { inCash } };
}

/** @type {(state: State, result: Counter.Message) => void} */
function offerRepetition(state, result) {
    const { lastTask } = state;
    const again = lastTask && TABS[lastTask.tab].again;
    if (!again || !['loaded', 'no'].includes(result.kind)) return;

    state.message = { ...result, actions: { ...repetitionOf(lastTask, again, { isOffer: true }), ...result.actions } };
}

// Helpers

/** @type {(state: State, field: Counter.Field) => boolean} */
const hasField = (state, field) => fieldsOf(state).includes(field);

/**
 * Returns true if `+` adds a card.
 * @type {(state: State, field?: Counter.Field) => boolean}
 */
const takesPlus = ({ tab }, field) => takesSeveralCards(tab) && field !== 'order';

/**
 * Returns the text of Card if it ends with a comma, and so waits for another card.
 * @param {State} state
 */
const earlierCards = ({ draft }) => (/, *$/.test(draft.card) ? draft.card : '');

/**
 * Returns the draft for the next customer, which keeps only the shop's own settings.
 * @param {State} state
 */
function newDraft({ setup, draft: { sales, cash, to, until, opening } }) {
    return { ...BLANK, ...setup.presets, sales, cash, to, until, opening };
}

/** @param {State} state */
function clearDraft(state) {
    dropTask(state);
    resumeEditing(state);
    awaitScan(state);
}

/** @param {State} state */
function abandon(state) {
    if (state.draft.amount) {
        state.alert = `Not paid: the amount ${state.draft.amount} was cleared, because the card has changed.`;
    }
    dropTask(state);
    state.draft = { ...state.draft, amount: '' };
}

/**
 * Drops a question or a pending read, or greys out the last result and withdraws its offers.
 * @param {State} state
 */
function resumeEditing(state) {
    const { job, message } = state;
    state.phase = 'editing';
    state.job = undefined;

    if (job) {
        state.message = undefined;
    } else if (message && !message.isPast) {
        const actions = Object.entries(message.actions ?? {}).filter(([, action]) => !action.isOffer);
        state.message = { ...message, isPast: true, actions: Object.fromEntries(actions) };
    }
}

/** @param {State} state */
function endEdit(state) {
    state.edited = undefined;
    state.keys = [];
    state.isRejecting = false;
}

/**
 * Moves the focus to where the next scan does no harm.
 * @param {State} state
 */
function awaitScan(state) {
    if (isLocked(state) || !hasField(state, 'card')) state.focus = { on: 'message' };
    else state.focus = { on: hasField(state, 'of') && !state.draft.of ? 'of' : 'card' };
}

/** @param {State} state */
function pointToButton(state) {
    state.alert ||= `Nothing was sent yet. Press “${buttonOf(state)}”, or Ctrl+Enter.`;
}
