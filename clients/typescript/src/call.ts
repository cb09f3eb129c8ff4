// Sends a request to the nodes in turn, again and again until the caller has its answer or the deadline has passed.

import { setTimeout as sleep } from 'node:timers/promises';

import { type PaxbankError, UnavailableError } from './errors.js';
import { type ErrorBody, type Failure, readError } from './failures.js';
import { type Outcome, parse } from './models.js';
import { type Node, type Nodes, Route } from './nodes.js';
import { checkPath, finite } from './operations.js';
import { readResult, type Unknown, unknown } from './results.js';
import type { CallOptions, Exchange, Query, Reply, Transport } from './transport.js';

type Answer<T> = { body: T; incomplete: boolean };
/** Tells the node's answer to a request from that of a proxy, and from the answer to another request. */
type IsOwn<T> = (body: T, status: number) => boolean;

const FIRST_PAUSE_MS = 100;
const LONGEST_PAUSE_MS = 2000;
/** How long a read waits for each other node, once it has an answer to fall back on. */
const SECOND_OPINION_MS = 2000;

export const has = (field: string) => (body: object) => field in body;

/** One call of a method, whose requests share its deadline and its signal. */
export class Call {
    readonly nodes: Nodes;
    /** The timeout of a client with one address. */
    fullTimeoutMs: number;
    /** The route of the current request. */
    route: Route;
    /** Replaces the backoff before the next attempt. */
    nextPauseMs?: number;

    readonly #deadlineMs: number;
    readonly #end: number;
    readonly #signal?: AbortSignal;
    #failsOver = true;
    #error?: PaxbankError;
    /** The error of a node that stands unless another node has a better answer. */
    #keptError?: PaxbankError;

    constructor(private readonly transport: Transport, { deadline_ms = transport.deadlineMs, signal }: CallOptions = {}) {
        if (!(deadline_ms > 0)) throw new TypeError('The deadline must be a positive number of milliseconds.');
        this.nodes = transport.nodes;
        this.fullTimeoutMs = Math.min(transport.timeoutMs, deadline_ms);
        this.route = new Route(this.nodes, true);
        this.#deadlineMs = deadline_ms;
        this.#end = performance.now() + deadline_ms;
        this.#signal = signal;
    }

    /** Removes the timeout of each attempt, for a long read that a retry would start over. */
    withLongAttempts(): this {
        this.fullTimeoutMs = this.#deadlineMs;
        return this;
    }

    /** Keeps a read with `unsettled` at the first node, because it shows the log of the node that answers. */
    stayingFor(query?: object, path = ''): this {
        const { unsettled = path.includes('unsettled=true') } = (query ?? {}) as Query;
        this.#failsOver = !unsettled || unsettled === 'false';
        return this;
    }

    /** The error of the current request, if that has no answer. */
    get error(): PaxbankError {
        return this.#error ??= new UnavailableError('timed_out', 'The deadline has passed.');
    }

    isAborted(): boolean {
        return this.#signal?.aborted ?? false;
    }

    /** Returns true if a change that cannot have been executed ends with an exception, and not as `unknown`. */
    isRejected(): boolean {
        return this.isAborted() || !(this.error instanceof UnavailableError);
    }

    throwError(): never {
        throw this.isAborted() ? this.#signal?.reason : this.error;
    }

    leftMs(): number {
        return Math.max(this.#end - performance.now(), 0);
    }

    /** Returns the time for one attempt. Nodes that hang must leave enough of the deadline for the others. */
    shareMs(): number {
        return Math.min(this.fullTimeoutMs, this.#deadlineMs / this.route.length);
    }

    async pauseBriefly(): Promise<void> {
        await this.pause(Math.min(FIRST_PAUSE_MS, this.leftMs() / 4));
    }

    async pause(ms: number): Promise<void> {
        await sleep(Math.min(ms, this.leftMs()), undefined, { signal: this.#signal }).catch(() => undefined);
    }

    /** Begins a request, and repeats `attempt` until it returns true, or until the deadline. */
    async repeat(attempt: () => Promise<boolean>): Promise<void> {
        const { slots } = this.transport;
        this.route = new Route(this.nodes, this.#failsOver);
        this.#error = this.#keptError = undefined;

        for (let attempts = 1, backoff = FIRST_PAUSE_MS; ; attempts++) {
            this.nextPauseMs = undefined;
            if (!await slots.acquire(this.leftMs(), this.#signal)) return;
            try {
                if (this.isAborted() || this.leftMs() === 0 || await attempt()) return;
            } finally {
                slots.release();
            }

            // The backoff begins once every node has had its turn.
            let pause = this.nextPauseMs ?? 0;
            if (this.nextPauseMs === undefined && attempts % this.route.length === 0 && !this.route.isInLastRound()) {
                pause = backoff * (1 + Math.random()) / 2;
                backoff = Math.min(2 * backoff, LONGEST_PAUSE_MS);
            }
            if (pause >= this.leftMs()) return;
            if (pause > 0) await this.pause(pause);
        }
    }

    /** Reads the node's time, unless it is known. Any response has it, even that of a node which is not ready. */
    async readClock(): Promise<boolean> {
        const { clock } = this.nodes;
        let hasTime = clock.isKnown();
        if (hasTime) return true;

        await this.repeat(async () => {
            if (!hasTime && clock.isKnown()) return hasTime = true;
            const reply = await this.#exchange({ method: 'GET', path: 'readyz', timeoutMs: this.#readMs() });
            if ('error' in reply) return !this.failOver(reply);

            clock.learn(reply.headers);
            hasTime = true;
            if (reply.status < 300 || reply.headers.get('Paxbank-Time')) {
                this.route.remember();
                return true;
            }
            // This is the time of a proxy whose node is down.
            this.route.beginLastRound();
            return !this.route.moveOn();
        });
        return hasTime;
    }

    /** Repeats a GET under `/v1` until it is answered. Without `seeksBetter`, it takes the answer of a cut-off node. */
    async read<T>(path: string, isOwn: IsOwn<T>, query?: Query, { seeksBetter = true } = {}): Promise<Answer<T>> {
        checkPath(path);
        let answer: Answer<T> | undefined;
        // The node that has said `other_node`, while no other node has had a better answer.
        let cutOff: Node | undefined;

        await this.repeat(async () => {
            const { route } = this;
            const exchange = { method: 'GET', path: `v1/${path}`, query, timeoutMs: this.#readMs() };
            const attempt = await this.attempt<T>(exchange, (body, status) => status < 300 && isOwn(body, status));
            const stays = !route.isInLastRound() && (route.length === 1 || !seeksBetter || this.nodes.keepsReadsAt(route.node));

            if ('error' in attempt) {
                const step = attempt.error.next_step;
                if (step === 'other_node' && stays) {
                    this.#error = attempt.error;
                    return true;
                }
                if (step === 'other_node') cutOff ??= route.node;
                else if (step === 'final' && !answer) cutOff = undefined;
                return !this.failOver(attempt, Boolean(answer));
            }

            const step = attempt.headers.get('Paxbank-Next-Step') ?? 'final';
            const isBest = step === 'final' || (step !== 'other_node' && !answer);
            if (isBest || !answer) {
                answer = { body: attempt.body, incomplete: isIncomplete(attempt.body as object, attempt.headers) };
                route.remember();
                cutOff = isBest || stays ? undefined : route.node;
            }
            if (cutOff) route.beginLastRound();
            return !(cutOff && route.moveOn());
        });

        if (cutOff && this.isAborted()) this.throwError();
        if (cutOff) this.nodes.keepReadsAt(cutOff);
        return answer ?? this.throwError();
    }

    /** Posts a request that may lack an idempotency key, and so is not repeated once it may have arrived. */
    async post<T>(path: string, fields?: { id?: unknown; reference?: unknown }): Promise<T | Unknown> {
        checkPath(path);
        const body = JSON.stringify(fields, (name, value) => typeof value === 'bigint' ? String(value) : finite(name, value));
        const isOwn = ({ outcome }: Outcome, status: number) => status < 300 || status === 409 || (status === 504 && outcome === 'unknown');
        // Without a key, repeating the request could execute it twice.
        const inDoubt = (cause: Unknown | PaxbankError) =>
            unknown(cause, (fields?.id || fields?.reference) && cause.next_step === 'repeat' ? 'repeat' : 'person');

        let answer: T | Unknown | undefined;
        await this.repeat(async () => {
            const attempt = await this.attempt({ method: 'POST', path: `v1/${path}`, body, timeoutMs: this.shareMs() }, isOwn, false);
            if ('error' in attempt) {
                if (attempt.mayHaveArrived) answer = inDoubt(attempt.error);
                return !this.failOver(attempt) || Boolean(answer) || attempt.error.next_step === 'new_id';
            }
            this.route.remember();
            answer = attempt.status === 504 ? inDoubt(readResult(attempt.body, false) as Unknown) : attempt.body as T;
            return true;
        });
        return answer ?? (this.isRejected() ? this.throwError() : unknown(this.error, this.error.next_step));
    }

    /** Sends a request to the current node, and interprets its response. */
    async attempt<T>(exchange: Exchange, isOwn: IsOwn<T>, expectsOutcome = true): Promise<Omit<Reply, 'text'> & { body: T } | Failure> {
        const reply = await this.#exchange(exchange);
        if ('error' in reply) return reply;

        const { status, headers } = reply;
        let body: T & ErrorBody | undefined;
        try {
            body = parse(reply.text) as T & ErrorBody;
            if (!body.error && isOwn(body, status)) {
                this.nodes.clock.learn(headers);
                return { status, headers, body };
            }
        } catch {
            // A proxy has answered, so only the status counts.
        }

        const failure = readError(reply, body, expectsOutcome);
        if (failure.isFromNode) this.nodes.clock.learn(headers);
        return failure;
    }

    /** Records a failure, and turns to the next node. Returns false if no further attempt can help. */
    failOver({ error, isFromNode, dropsAddress }: Failure, hasAnswer = false): boolean {
        const { route } = this;
        if (error.next_step === 'other_node' || (dropsAddress && isFromNode)) {
            this.#keptError ??= error;
            route.beginLastRound();
        }

        // A node that needs a person, for example for its access file, has no better answer than a kept one.
        const needsPerson = error.next_step === 'person' && !dropsAddress && !route.isInLastRound();
        if (needsPerson || (error.next_step === 'final' && !hasAnswer)) {
            route.remember();
            this.dropKeptError();
            this.#error = error;
            return false;
        }

        // Other calls follow only if no node has responded, because an error may be due to the request.
        const hasNext = route.moveOn({ leadsOthers: !isFromNode && !this.isAborted(), drops: dropsAddress });
        if (hasNext && dropsAddress) {
            error = new UnavailableError(error.code, error.message, error.status);
            this.nextPauseMs = 0;
        }
        this.#error = this.#keptError ?? error;
        if (!hasNext) this.dropKeptError();
        return hasNext;
    }

    dropKeptError(): void {
        this.#keptError = undefined;
        this.route.cancelLastRound();
    }

    #exchange(exchange: Exchange): Promise<Reply | Failure> {
        exchange.timeoutMs = Math.min(exchange.timeoutMs, this.leftMs());
        return this.transport.exchange(this.route.node, exchange, this.#signal);
    }

    #readMs(): number {
        return this.route.isInLastRound() ? Math.min(this.shareMs(), SECOND_OPINION_MS) : this.shareMs();
    }
}

function isIncomplete(body: { incomplete?: unknown; not_heard?: string[] }, headers: Reply['headers']): boolean {
    return Boolean(headers.get('Paxbank-Incomplete') || body.incomplete || body.not_heard?.length);
}
