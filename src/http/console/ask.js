// Requests to the node that serves this page.

import { classify, isDenial, isFromNode, lacksSite } from './answers.js';
import { learnTime, nowMs } from './days.js';
import { el, pause, put, sentence } from './dom.js';
import { Failed } from './failure.js';
import { idOf } from './ids.js';
import { formWords, NO_ANSWER, openWords, plainWords, withoutCommands, withoutFields, withoutRawErrors } from './wording.js';

export { Failed };

/**
 * Returns the key under which the browser stores a value. A proxy may serve the consoles of several sites under one
 * origin, and one of them must not get the token or resend the orders of another.
 */
export const storageKey = (name) => `${location.pathname === '/' ? '' : location.pathname}paxbank-${name}`;

const TOKEN = storageKey('token');

/** Makes a path of the node relative, because a proxy may serve the console under a prefix. */
const relative = (path) => `.${path}`;

/** How long a till's device stays signed in. */
const REMEMBER_MS = 30 * 86_400_000;

/** Returns the token that this device remembers. An expired one is deleted. */
function rememberedToken() {
    const [until, value] = localStorage.getItem(TOKEN)?.split(' ') ?? [];
    if (Date.now() < Number(until)) return value;
    localStorage.removeItem(TOKEN);
    return null;
}

let current = null;

/** The token stays in this tab until that is closed, unless the device remembers it for all tabs. */
export const token = {
    /** Each view keeps the token that it has loaded, so that another tab cannot change who sends an order. */
    load() {
        current = sessionStorage.getItem(TOKEN) ?? rememberedToken();
    },
    get: () => current,
    set: (value) => sessionStorage.setItem(TOKEN, value),
    remember() {
        localStorage.setItem(TOKEN, `${Date.now() + REMEMBER_MS} ${current}`);
        sessionStorage.removeItem(TOKEN);
    },
    forget: () => localStorage.removeItem(TOKEN),
};

/** The fields of a node's status that may advise an operator to run a command. */
const STATUS_TEXTS = ['reason', 'text', 'trouble'];

const isCashier = () => 'cashier' in document.body.dataset;

/** Removes raw errors and the advice for the command line from an answer. An operator's status keeps that advice. */
function cleaned(key, value) {
    if (typeof value !== 'string') return value;
    if (key === 'message') return withoutCommands(withoutRawErrors(value));
    if (!STATUS_TEXTS.includes(key)) return value;
    return isCashier() ? withoutFields(withoutCommands(withoutRawErrors(value))) : withoutRawErrors(value);
}

/** The longest that an answer may take: more than any question here gives the bank. */
const PATIENCE_MS = 15_000;

const authorization = () => (token.get() ? { Authorization: `Bearer ${token.get()}` } : {});

const OWN_SITE = '/page/site.json';

/** The time in which a running node reports its own state. */
const OWN_SITE_WITHIN_MS = 3000;

/** Sends a request. The status is 0 without a response, and `told` is null without JSON. */
async function exchange(path, body, patience_ms, moreHeaders) {
    const headers = { ...authorization(), ...moreHeaders, ...(body !== undefined && { 'Content-Type': 'application/json' }) };
    const request = { method: body === undefined ? 'GET' : 'POST', headers, body: JSON.stringify(body), redirect: 'manual' };
    const response = await fetch(relative(path), { ...request, signal: AbortSignal.timeout(patience_ms) }).catch(() => null);
    if (!response) return { status: 0, told: null };
    learnTime(response.headers);

    const told = await response.text().then((text) => JSON.parse(text, cleaned)).catch(() => null);
    // The browser hides the status of a redirect.
    return { status: response.type === 'opaqueredirect' ? 302 : response.status, told, response };
}

/** Returns true if an error is due to this site's own node, whichever site it names. A demo's server outlives its node. */
async function isOwnNodeSilent(status, told) {
    if (status !== 503 || !['no_node', 'unreachable', 'broken', 'timed_out'].includes(told?.error?.code)) return false;
    const own = await exchange(OWN_SITE, undefined, OWN_SITE_WITHIN_MS);
    return own.status === 0 || own.status >= 500 || (own.status === 200 && own.told?.node !== document.body.dataset.site);
}

/** Returns the failure for a response that is not the wanted one. A proxy's error counts as no response. */
function failureOf(status, told) {
    if (!isFromNode(told) || !told.error) return new Failed(0, NO_ANSWER);
    const { message, code } = told.error;
    if (status === 401) return new Failed(status, sentence(message), code);
    return new Failed(status, isCashier() ? plainWords({ message }) : formWords(message), code);
}

/** Reads, or sends a `body` that is no order. The outcome of a payment that was looked up is an answer, whatever it is. */
export async function ask(path, body, patience_ms = PATIENCE_MS, headers = {}) {
    const { status, told, response } = await exchange(path, body, patience_ms, headers);
    if (await isOwnNodeSilent(status, told)) throw new Failed(status, NO_ANSWER, told.error.code);
    if (!(told instanceof Object) || told.error || !(response.ok || isFromNode(told))) throw failureOf(status, told);
    if (response.headers.has('Paxbank-Incomplete')) told.is_outdated = true;
    return told;
}

/**
 * Sends one attempt of an order or of a change of an account, and returns what its answer proves. `outcome` has a
 * reason in a cashier's words, unless it is an approval. Throws only if the user is not allowed to send the request.
 * @param {string} path
 * @param {object} body
 * @param {boolean} isInDoubt True if an earlier attempt may have been made.
 * @returns {Promise<import('./answers.js').Reading & { outcome: Outcome }>}
 */
export async function attempt(path, body, isInDoubt, headers = {}) {
    const { status, told } = await exchange(path, body, PATIENCE_MS, { ...headers, 'Paxbank-Sent': nowMs() });
    if (isDenial(status, told, isInDoubt)) throw new Failed(status, plainWords(told.error), 'denied');

    const reading = lacksSite(told, isInDoubt) ? { verdict: 'not_paid', nextStep: 'final' } : classify(status, told, isInDoubt);
    if (reading.verdict === 'paid') return { ...reading, outcome: told };
    if (!isFromNode(told)) return { ...reading, outcome: { reason: { message: NO_ANSWER } } };

    // The node's text for an open result may say that nothing was paid, which is true only of this attempt.
    const reason = told.error ?? told.reason ?? {};
    const words = reading.verdict === 'open' ? openWords(reason, reading.nextStep) : plainWords(reason);
    const message = await isOwnNodeSilent(status, told) ? NO_ANSWER : words;
    return { ...reading, outcome: { ...told, reason: { ...reason, message } } };
}

/** The pause before a view asks again after a temporary failure. */
export const RETRY_MS = 2000;

/** Returns the text for a failed read, which the view repeats by itself if the failure is temporary. */
export const failure = (error) => el('p', { role: 'alert' }, error.message, error.isTemporary && ' Trying again…');

/** Runs `load`, which fills an element. Shows a failure there instead, and retries while the element is on the page. */
export async function keepTrying(element, load) {
    do {
        try {
            return await load();
        } catch (error) {
            if (!(error instanceof Failed)) throw error;
            put(element, failure(error));
            if (!error.isTemporary) break;
        }
        await pause(RETRY_MS);
    } while (element.isConnected);
    return undefined;
}

/**
 * Saves an answer as a file, once all of it has arrived. A plain link could not send the token.
 * Returns a warning if the node says that entries may be missing, and otherwise ''.
 * @param {string} path
 * @param {string} name
 * @param {(file: Blob) => Promise<Blob>} [edit]
 */
export async function download(path, name, edit) {
    let response, content;
    try {
        response = await fetch(relative(path), { headers: authorization() });
        content = response.ok ? await response.blob() : JSON.parse(await response.text(), cleaned);
    } catch {
        throw new Failed(0, 'The download was interrupted, so nothing was saved. Try again.');
    }
    if (!response.ok) throw failureOf(response.status, content);
    const href = URL.createObjectURL(edit ? await edit(content) : content);
    Object.assign(document.createElement('a'), { href, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);

    const isIncomplete = response.headers.has('Paxbank-Incomplete') && !response.headers.has('Paxbank-Only-Closed');
    return isIncomplete ? 'Entries may be missing from the file, because a site is unreachable or behind.' : '';
}

/** A new id for a payment, a ULID: with it, the payment is made once, however often it is sent. */
export function newId(earliest_ms = 0) {
    return idOf(Math.max(nowMs(), earliest_ms), crypto.getRandomValues(new Uint8Array(16)));
}
