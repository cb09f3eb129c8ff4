// The settings of a client, and a single exchange with one of its nodes.

import { readFileSync } from 'node:fs';

import { UnavailableError } from './errors.js';
import { type Failure, readException } from './failures.js';
import { globalFetch } from './fetch.js';
import { fetchTrusting } from './https.js';
import { type Node, Nodes } from './nodes.js';

export interface Settings {
    /** The URL of the node. The default is `PAXBANK_URL`, which may list several with commas. */
    url?: string | undefined;
    /** The bearer token. The default is `PAXBANK_TOKEN`, or the content of the file `PAXBANK_TOKEN_FILE`. */
    token?: string | undefined;
    /** The path of the CA certificate, `bank.pem`. The default is `PAXBANK_CA`. */
    ca?: string | undefined;
    /** The site of a till, unless its token names the site. The default is `PAXBANK_TILL`. */
    site?: string | undefined;
    /** How long to wait for the response to one attempt. The default is 15,000, or less with several nodes. */
    timeout_ms?: number | undefined;
    /** How long a whole call may take, with its retries. The default is 60,000. */
    deadline_ms?: number | undefined;
    /** Replaces the network, for example in tests. `ca` then has no effect. */
    fetch?: Fetch | undefined;
}

/** Like `Settings`, with the URLs of several nodes, which the client tries in turn. */
export interface FailoverSettings extends Omit<Settings, 'url'> {
    url?: string | readonly string[] | undefined;
}

export interface CallOptions {
    /** How long this call may take, instead of the client's deadline. */
    deadline_ms?: number | undefined;
    /** Ends the call. It rejects with the signal's reason, unless a change may have been made, which is `unknown`. */
    signal?: AbortSignal | undefined;
}

/** The part of the standard `fetch` that the client uses. */
export type Fetch = (
    url: URL,
    init: { method: string; headers: Record<string, string>; body?: string; signal: AbortSignal; redirect: 'manual'; cache?: 'no-store' },
) => Promise<{ status: number; headers: { get(name: string): string | null }; text(): Promise<string> }>;

export type Query = Record<string, string | number | bigint | boolean | undefined>;

export interface Exchange {
    method: string;
    path: string;
    timeoutMs: number;
    query?: Query;
    body?: string;
    /** The site's time at which an order is sent. */
    sentMs?: number;
}

export type Reply = Omit<Awaited<ReturnType<Fetch>>, 'text'> & { text: string };

const ATTEMPTS_AT_ONCE = 100;
const LONGEST_TIMER_MS = 2 ** 31 - 1;

/** Waits for `work` until a time has passed or the signal is aborted, and returns nothing in those cases. */
async function within<T>(timeoutMs: number, signal: AbortSignal | undefined, work: Promise<T>): Promise<T | undefined> {
    const { promise: end, resolve, reject } = Promise.withResolvers<T | undefined>();
    const stop = () => resolve(undefined);
    work.then(resolve, reject);
    const timer = setTimeout(stop, Math.min(Math.ceil(timeoutMs), LONGEST_TIMER_MS));
    signal?.addEventListener('abort', stop);
    if (signal?.aborted) stop();

    try {
        return await end;
    } finally {
        clearTimeout(timer);
        signal?.removeEventListener('abort', stop);
    }
}

function withQuery(path: string, query: Query): string {
    const start = path.indexOf('?');
    const parameters = new URLSearchParams(start < 0 ? undefined : path.slice(start));
    for (const name of Object.keys(query)) {
        if (query[name] !== undefined) parameters.set(name, String(query[name]));
    }
    const search = parameters.toString();
    return search ? `${start < 0 ? path : path.slice(0, start)}?${search}` : path;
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

        const { promise: turn, resolve: wake }: PromiseWithResolvers<void> = Promise.withResolvers();
        this.#waiting.add(wake);
        await within(timeoutMs, outer, turn);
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
    readonly nodes: Nodes;
    readonly fetch: Fetch;
    readonly timeoutMs: number;
    readonly deadlineMs: number;
    readonly slots = new Slots();

    constructor(settings: FailoverSettings) {
        const { env } = process;
        this.timeoutMs = settings.timeout_ms ?? 15_000;
        this.deadlineMs = settings.deadline_ms ?? 60_000;
        if (!(this.timeoutMs > 0 && this.deadlineMs > 0)) {
            throw new TypeError('The timeout and the deadline must be positive numbers of milliseconds.');
        }

        const tokenFile = env.PAXBANK_TOKEN_FILE;
        const token = settings.token || env.PAXBANK_TOKEN || (tokenFile && readFileSync(tokenFile, 'utf8'));
        const site = settings.site || env.PAXBANK_TILL;
        const headers: Record<string, string> = { 'Content-Type': 'application/json' };
        if (token) headers.Authorization = `Bearer ${token.trim()}`;
        if (site) headers['Paxbank-Till'] = site.trim();
        if (Object.values(headers).some((value) => /[^ -~]/.test(value))) {
            throw new TypeError('The token and the site must each be one line of ASCII.');
        }
        this.nodes = new Nodes(settings.url || env.PAXBANK_URL || '', headers);

        const ca = settings.ca || env.PAXBANK_CA;
        this.fetch = settings.fetch ?? (ca ? fetchTrusting(readFileSync(ca)) : globalFetch());
    }

    async exchange(node: Node, exchange: Exchange, signal?: AbortSignal): Promise<Reply | Failure> {
        const controller = new AbortController();
        try {
            const reply = await within(exchange.timeoutMs, signal, this.#send(node, exchange, controller.signal));
            if (reply) return reply;
        } catch (error) {
            // Next.js throws this to stop prerendering a page with an uncached request, so no retry can succeed.
            if (exchange.method === 'GET' && (error as { digest?: string })?.digest === 'DYNAMIC_SERVER_USAGE') throw error;
            return readException(error as Error, node.url.host);
        }

        controller.abort();
        return { error: new UnavailableError('timed_out', `No answer from ${node.url.host} in time.`), mayHaveArrived: true };
    }

    async #send(node: Node, { method, path, query = {}, body, sentMs }: Exchange, signal: AbortSignal): Promise<Reply> {
        const { fetch } = this;
        const url = new URL(node.url.href + withQuery(path, query));
        const headers = sentMs ? { ...node.headers, 'Paxbank-Sent': String(sentMs) } : node.headers;
        const response = await fetch(url, { method, headers, body, signal, redirect: 'manual', cache: 'no-store' });
        return { status: response.status, headers: response.headers, text: await response.text() };
    }
}
