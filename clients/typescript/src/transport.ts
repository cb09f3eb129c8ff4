// Sends a request to one node, again and again until the caller has its answer or the deadline has passed.

import { readFileSync } from 'node:fs';
import { unescape } from 'node:querystring';
import { setTimeout as sleep } from 'node:timers/promises';

import { Agent, fetch as fetchWithAgent } from 'undici';

import { AccessError, CertificateError, PaxbankError, UnavailableError } from './errors.js';
import { parse } from './models.js';

export interface Settings {
    /** The URL of the node. The default is `PAXBANK_URL`. */
    url?: string;
    /** The bearer token. The default is `PAXBANK_TOKEN`, or the content of the file `PAXBANK_TOKEN_FILE`. */
    token?: string;
    /** The path of the CA certificate, `bank.pem`. The default is `PAXBANK_CA`. */
    ca?: string;
    /** The site of a till, unless its token names the site. The default is `PAXBANK_TILL`. */
    site?: string;
    /** How long to wait for the response to one attempt. The default is 15,000. */
    timeout_ms?: number;
    /** How long a whole call may take, with its retries. The default is 60,000. */
    deadline_ms?: number;
    /** Replaces the network, for example in tests. `ca` then has no effect. */
    fetch?: Fetch;
}

export interface CallOptions {
    /** How long this call may take, instead of the client's deadline. */
    deadline_ms?: number;
    /** Ends the call. It rejects with the signal's reason, unless a change may have been made, which is `unknown`. */
    signal?: AbortSignal;
}

/** The part of the standard `fetch` that the client uses. */
export type Fetch = (
    url: URL,
    init: { method: string; headers: Record<string, string>; body?: string; signal: AbortSignal; redirect: 'manual' },
) => Promise<{ status: number; headers: { get(name: string): string | null }; text(): Promise<string> }>;

export type Query = Record<string, string | number | bigint | boolean | undefined>;

type Reply = Omit<Awaited<ReturnType<Fetch>>, 'text'> & { text: string };
type Failure = { error: PaxbankError; mayHaveArrived: boolean };
type Answer<T> = { body: T; incomplete: boolean };
/** The end of one attempt. `date` is that header, and is undefined unless the node has answered. */
type Attempt<T> = (Answer<T> | Failure) & { date?: string | null };
/** Tells the node's answer to a request from that of a proxy, and from the answer to another request. */
type IsOwn<T> = (body: T, status: number) => boolean;

/** A node may answer this long after the time in `within_ms`. */
const GRACE_MS = 5000;
const ATTEMPTS_AT_ONCE = 100;
const LONGEST_TIMER_MS = 2 ** 31 - 1;
const FIRST_PAUSE_MS = 100;
const LONGEST_PAUSE_MS = 2000;
const TLS_REJECTION = /CERT|^UNABLE_TO_|^ERR_SSL_|^INVALID_(CA|PURPOSE)$/;
const NOT_CONNECTED = /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT)$/;

export const has = (field: string) => (body: object) => field in body;

function parseUrl(text: string): URL {
    // An unescaped slash in a password would turn its beginning into the port.
    if (/^https?:\/\/[^/?#]+[^@?#]*$/.test(text) && URL.canParse(text)) return new URL(text.replace(/\/*$/, '/'));
    // The text may contain a password, so the message does not repeat it.
    throw new TypeError("Pass the node's http:// or https:// URL, or set PAXBANK_URL.");
}

/** Runs `work` with a signal that is aborted after a time or together with `outer`, and stops waiting for it then. */
async function within<T>(timeoutMs: number, outer: AbortSignal | undefined, work: (signal: AbortSignal) => Promise<T>): Promise<T | undefined> {
    if (outer?.aborted) return undefined;
    const controller = new AbortController();
    const abort = () => controller.abort();
    const aborted = new Promise<undefined>((resolve) => controller.signal.addEventListener('abort', () => resolve(undefined)));
    const timer = setTimeout(abort, Math.min(Math.ceil(timeoutMs), LONGEST_TIMER_MS));
    outer?.addEventListener('abort', abort);

    try {
        return await Promise.race([aborted, work(controller.signal)]);
    } finally {
        clearTimeout(timer);
        outer?.removeEventListener('abort', abort);
    }
}

/** A semaphore, which keeps a burst of calls from opening a connection for each. */
class Slots {
    #free = ATTEMPTS_AT_ONCE;
    readonly #waiting = new Set<() => void>();

    async acquire(timeoutMs: number, outer?: AbortSignal): Promise<boolean> {
        if (this.#free > 0) {
            this.#free -= 1;
            return true;
        }

        let wake!: () => void;
        const turn = new Promise<void>((resolve) => wake = resolve);
        this.#waiting.add(wake);
        await within(timeoutMs, outer, () => turn);
        return !this.#waiting.delete(wake);
    }

    release(): void {
        const [wake] = this.#waiting;
        if (wake && this.#waiting.delete(wake)) wake();
        else this.#free += 1;
    }
}

/** The settings of a client, and the state that its calls share. */
export class Transport {
    readonly url: URL;
    readonly headers: Record<string, string> = { 'Content-Type': 'application/json' };
    readonly fetch: Fetch;
    readonly timeoutMs: number;
    readonly deadlineMs: number;
    readonly slots = new Slots();

    constructor(settings: Settings) {
        const { env } = process;
        const { origin, pathname, username, password } = parseUrl(settings.url || env.PAXBANK_URL || '');
        this.url = new URL(origin + pathname);
        this.timeoutMs = settings.timeout_ms ?? 15_000;
        this.deadlineMs = settings.deadline_ms ?? 60_000;
        if (!(this.timeoutMs > 0 && this.deadlineMs > 0)) {
            throw new TypeError('The timeout and the deadline must be positive numbers of milliseconds.');
        }

        const tokenFile = env.PAXBANK_TOKEN_FILE;
        const token = settings.token || env.PAXBANK_TOKEN || (tokenFile && readFileSync(tokenFile, 'utf8'));
        const site = settings.site || env.PAXBANK_TILL;
        if (token) this.headers.Authorization = `Bearer ${token.trim()}`;
        if (username || password) {
            this.headers.Authorization = `Basic ${Buffer.from(unescape(`${username}:${password}`)).toString('base64')}`;
        }
        if (site) this.headers['Paxbank-Till'] = site.trim();
        if (Object.values(this.headers).some((value) => /[^ -~]/.test(value))) {
            throw new TypeError('The token and the site must each be one line of ASCII.');
        }

        // The built-in fetch cannot be given a CA certificate.
        const ca = settings.ca || env.PAXBANK_CA;
        const dispatcher = ca && !settings.fetch ? new Agent({ connect: { ca: readFileSync(ca) } }) : undefined;
        this.fetch = settings.fetch ?? ((url, init) => dispatcher ? fetchWithAgent(url, { ...init, dispatcher }) : fetch(url, init));
    }
}

/** One call of a method, whose requests share its deadline and its signal. */
export class Call {
    /** The error of the last attempt that failed. */
    failure: PaxbankError = new UnavailableError('timed_out', 'The deadline has passed.');

    readonly #deadlineMs: number;
    readonly #end: number;
    readonly #signal?: AbortSignal;
    #attemptMs?: number;

    constructor(private readonly transport: Transport, { deadline_ms = transport.deadlineMs, signal }: CallOptions = {}) {
        if (!(deadline_ms > 0)) throw new TypeError('The deadline must be a positive number of milliseconds.');
        this.#deadlineMs = deadline_ms;
        this.#end = performance.now() + deadline_ms;
        this.#signal = signal;
    }

    /** Lets one attempt use all the time, for a long read that a retry would start over. */
    withLongAttempts(): this {
        this.#attemptMs = this.#deadlineMs;
        return this;
    }

    isAborted(): boolean {
        return this.#signal?.aborted ?? false;
    }

    throwFailure(): never {
        throw this.isAborted() ? this.#signal?.reason : this.failure;
    }

    /** The node gives up before the client does, so that a slow payment ends as a refusal and not as `unknown`. */
    withinMs(): number {
        const usual = Math.min(this.transport.timeoutMs, this.#deadlineMs) * 2 / 3;
        return Math.max(Math.round(Math.min(usual, this.#leftMs() * 0.9, 60_000)), 500);
    }

    /** Returns true if the next attempt may time out before the answer of a node that uses all its time. */
    isShort(): boolean {
        return Math.min(this.transport.timeoutMs, this.#leftMs()) < this.withinMs() + GRACE_MS;
    }

    async pauseBriefly(): Promise<void> {
        await this.#pause(Math.min(FIRST_PAUSE_MS, this.#leftMs() / 4));
    }

    /** Repeats `step` until it returns true. Returns false at the deadline, or after an error that no retry fixes. */
    async repeat(step: () => Promise<boolean>): Promise<boolean> {
        const { slots } = this.transport;
        for (let backoff = FIRST_PAUSE_MS; ; backoff = Math.min(2 * backoff, LONGEST_PAUSE_MS)) {
            if (!await slots.acquire(this.#leftMs(), this.#signal)) return false;
            try {
                if (this.isAborted() || this.#leftMs() === 0) return false;
                if (await step()) return true;
            } finally {
                slots.release();
            }

            const pause = backoff * (1 + Math.random()) / 2;
            if (!(this.failure instanceof UnavailableError) || pause >= this.#leftMs()) return false;
            await this.#pause(pause);
        }
    }

    /** Repeats a GET under `/v1` until it is answered. */
    async read<T>(path: string, isOwn: IsOwn<T>, query?: Query): Promise<Answer<T>> {
        let answer: Answer<T> | undefined;
        await this.repeat(async () => {
            const attempt = await this.attempt<T>('GET', path, (body, status) => status < 300 && isOwn(body, status), query);
            if ('body' in attempt) answer = attempt;
            return 'body' in attempt;
        });
        return answer ?? this.throwFailure();
    }

    /** Sends a request under `/v1` once, and interprets its response. */
    async attempt<T>(method: string, path: string, isOwn: IsOwn<T>, query?: Query, body?: string): Promise<Attempt<T>> {
        const reply = await this.exchange(method, `v1/${path}`, query, body);
        const attempt = 'error' in reply ? reply : readReply(reply, isOwn);
        if ('error' in attempt) this.failure = attempt.error;
        return attempt;
    }

    async exchange(method: string, path: string, query: Query = {}, body?: string): Promise<Reply | Failure> {
        const { url: base, headers, timeoutMs, fetch } = this.transport;
        const url = new URL(base.href + path);
        for (const [name, value] of Object.entries(query)) {
            if (value !== undefined) url.searchParams.set(name, String(value));
        }

        const reply = await within(Math.min(this.#attemptMs ?? timeoutMs, this.#leftMs()), this.#signal, async (signal) => {
            const response = await fetch(url, { method, headers, body, signal, redirect: 'manual' });
            return { status: response.status, headers: response.headers, text: await response.text() };
        }).catch((error) => readError(error, url.host));

        const end = reply ?? { error: new UnavailableError('timed_out', `No answer from ${url.host} in time.`), mayHaveArrived: true };
        if ('error' in end) this.failure = end.error;
        return end;
    }

    #leftMs(): number {
        return Math.max(this.#end - performance.now(), 0);
    }

    async #pause(ms: number): Promise<void> {
        await sleep(ms, undefined, { signal: this.#signal }).catch(() => undefined);
    }
}

function readError(error: Error | undefined, host: string): Failure {
    const { code = '', message } = (error?.cause ?? error ?? {}) as NodeJS.ErrnoException;
    // A damaged record has a code of TLS too, but arrives after the request was sent.
    if (TLS_REJECTION.test(code) && !/RECORD_MAC|EOF/.test(code)) {
        const text = `No trusted TLS connection to ${host}: ${message}. Check the URL and the CA certificate.`;
        return { error: new CertificateError('certificate', text), mayHaveArrived: false };
    }
    const failure = new UnavailableError('unreachable', `No answer from ${host}: ${message || code}`);
    return { error: failure, mayHaveArrived: !NOT_CONNECTED.test(code) };
}

function readReply<T>({ status, headers, text }: Reply, isOwn: IsOwn<T>): Attempt<T> {
    let code = 'garbled';
    let message = `The response with the HTTP status ${status} is not the node's answer to this call.`;
    try {
        const body = parse(text) as T & { error?: { code?: string; message: string }; incomplete?: unknown; not_heard?: string[] };
        if (body.error?.code) {
            ({ code, message } = body.error as Required<typeof body.error>);
        } else if (isOwn(body, status)) {
            const incomplete = Boolean(headers.get('Paxbank-Incomplete') || body.incomplete || body.not_heard?.length);
            return { body, incomplete, date: headers.get('Date') };
        }
    } catch {
        // A proxy has answered, so only the status counts.
    }

    // The statuses 2xx and 409 come with an outcome, so that outcome was lost if the body is unreadable.
    const isLost = status < 300 || (code === 'garbled' && status === 409);
    const date = code === 'garbled' ? undefined : headers.get('Date');
    if (isLost || status >= 500 || status === 408 || status === 429) {
        return { error: new UnavailableError(code, message, status), mayHaveArrived: true, date };
    }
    const Rejection = status === 401 || status === 403 ? AccessError : PaxbankError;
    return { error: new Rejection(code, message, status), mayHaveArrived: false, date };
}
