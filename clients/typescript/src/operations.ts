// Builds the requests that change something. The client and `prepare` share these methods.

import { PaxbankError } from './errors.js';
import type { CallOptions } from './transport.js';

/** An amount in minor units, such as cents. A `number` must be a safe integer. */
export type Amount = bigint | number;

/** A request as two strings, which a program can store before it calls `send`, to finish it after a crash. */
export interface PreparedRequest {
    path: string;
    body: string;
}

/** The fields of a request's body that the client reads. */
export interface Fields extends Partial<Record<'id' | 'account' | 'reference' | 'of' | 'to' | 'state' | 'every', string>> {
    at?: string;
    from_hold?: string;
    refund_of?: string;
    open?: boolean;
    from?: string | string[];
    amount?: Amount | string;
    total?: Amount | string;
    up_to?: boolean;
    keep?: boolean;
}

export interface Change {
    /** The idempotency key, such as an order number. */
    reference: string;
    /** With `settled`, the call returns once a majority has stored the change. With `local`, one site is enough. */
    wait?: 'local' | 'settled';
    /** An id from `newId`, for an order that other clients or processes may repeat. A refused id stays refused. */
    id?: string;
}

interface Described extends Change {
    note?: string;
    /** The unit in which the amount is meant, such as `EUR`. The request fails if the payer has another one. */
    unit?: string;
}

interface Paying extends Described {
    /** Up to 16 pairs of your own, by which `payments` filters and `totals` groups. They can never be erased. */
    metadata?: Record<string, string | null | undefined>;
}

export interface CardParams extends Paying {
    card: string;
    amount: Amount;
    /** The account that pays for the card. The default is `cash`. */
    source?: string;
}

export interface PayParams extends Paying {
    /** Several payers pay in their order. */
    payer: string | string[];
    payee: string;
    amount: Amount;
    /** Takes as much as the payers have, up to `amount`. */
    up_to?: boolean;
}

export interface VoidParams extends Paying {
    /** The reference or the id of the payment. */
    of: string;
    /** The payer of the payment. Name it with a reference, because another customer may have used the same one. */
    payer?: string | string[];
    /** Skips closed and expired payers, instead of refusing the whole refund. */
    up_to?: boolean;
}

export interface RefundParams extends VoidParams {
    amount: Amount;
}

export interface HoldParams extends Omit<PayParams, 'metadata'> {
    until?: Date;
}

export interface ReleaseHoldParams {
    /** The id of the hold. */
    hold: string;
    reference: string;
}

export interface ChargeHoldParams extends ReleaseHoldParams, Paying {
    amount: Amount;
    /** Keeps the rest reserved. The result has its id in `rest_hold`. */
    keep?: boolean;
}

export interface AdjustHoldParams extends Omit<ChargeHoldParams, 'metadata' | 'keep'> {
    until?: Date;
}

export interface AccountParams extends Change {
    account: string;
}

export interface OpenAccountParams extends AccountParams {
    expires?: Date;
}

export interface ReplaceCardParams extends Change {
    card: string;
    /** An account that is open. */
    new_card: string;
}

export interface RefillParams extends AccountParams {
    /** The total to which the account is topped up. */
    amount: Amount;
    source: string;
    every: 'day' | 'week' | 'month' | 'year';
    /** The beginning of any one period. */
    start?: Date;
    /** The time of the next refill. By default, a new refill is paid at once, and a changed one in the next period. */
    next?: Date;
    /**
     * The time zone of the periods, such as `Europe/Berlin`. Pass it with `start` or `next`, because a `Date` has no
     * zone. The default is that of the present refill, or UTC.
     */
    zone?: string;
    /** If the source has insufficient funds, it pays as much as it has. A change that omits this keeps the setting. */
    up_to?: boolean;
}

/** Escapes an account name or an id for the path of a URL. */
export function segment(name: string): string {
    if (typeof name !== 'string' || /^\.*$/.test(name)) throw new TypeError(`"${name}" is not an account name or an id.`);
    return encodeURIComponent(name);
}

/** Rejects a name with a slash as the node would, because a proxy may resolve it to the path of another account. */
export function checkPath(path: string): void {
    if (/^[^?]*%(2F|5C)/i.test(path)) throw new PaxbankError('usage', 'An account name or an id cannot contain a slash.', 400, 'final');
}

export function checkReference({ reference }: { reference?: unknown }): void {
    // The node ignores a blank reference, and would then execute each retry as a new request.
    if (typeof reference !== 'string' || !/[\p{L}\p{N}]/u.test(reference)) {
        throw new TypeError(`The reference must be a string with a letter or a digit, and is "${reference}".`);
    }
}

export function milliseconds(time?: Date): number | undefined {
    if (time && Number.isNaN(time.getTime())) throw new TypeError('The date is invalid.');
    return time?.getTime();
}

/** Rejects a local midnight that has another date in UTC, because the request has only the instant. */
function checkDateInUtc(name: string, time?: Date): void {
    if (!time || new Date(time).setHours(0, 0, 0, 0) !== time.getTime() || time.getDate() === time.getUTCDate()) return;

    throw new TypeError(`\`${name}\` is on ${time.toISOString().slice(0, 10)} in UTC, which is the default time zone of a refill. `
        + "Pass `zone`, such as 'Europe/Berlin', so that the periods follow your calendar.");
}

export function digits(amount: Amount): string {
    if (typeof amount === 'bigint' || Number.isSafeInteger(amount)) return String(amount);
    throw new TypeError(`The amount must be a bigint or a safe integer in minor units, and is ${amount}.`);
}

/** Returns the pairs of some metadata. Rejects a `Map`, `NaN` and other values that JSON would silently drop. */
export function pairsOf(metadata: unknown): [key: string, value: string | null | undefined][] {
    const pairs = Object.entries(metadata ?? {}) as [string, string | null | undefined][];
    const isObject = Object.prototype.toString.call(metadata ?? {}) === '[object Object]';
    if (isObject && pairs.every(([, value]) => typeof (value ?? '') === 'string')) return pairs;
    throw new TypeError('The metadata must be a plain object whose values are strings.');
}

/** Rejects `NaN` and `Infinity` for `JSON.stringify`, which would write `null`, as if a field were omitted. */
export function finite(name: string, value: unknown): unknown {
    if (typeof value !== 'number' || Number.isFinite(value)) return value;
    throw new TypeError(`The field "${name}" must be a finite number, and is ${value}.`);
}

function build(path: string, { wait, ...body }: Change & Record<string, unknown>): PreparedRequest {
    checkReference(body);
    if (body.metadata !== undefined) body.metadata = Object.fromEntries(pairsOf(body.metadata));
    return { path: wait ? `${path}?wait=${wait}` : path, body: JSON.stringify(body, finite) };
}

/** Returns the id of the hold that a route charges. */
export function chargedHold(route: string): string | undefined {
    const [, hold] = /^holds\/([^/]+)\/charge$/.exec(route) ?? [];
    return hold && decodeURIComponent(hold);
}

/** Adds a field to the text of a body, because parsing a stored body could round its amount. */
export function withField(body: string, name: string, value: string): string {
    return `{"${name}":${JSON.stringify(value)},${body.trimStart().slice(1)}`;
}

export function checkRows(rows: PreparedRequest[]): void {
    if (rows.some(({ path }) => path !== 'transfers' && path !== 'refunds' && !chargedHold(path))) {
        throw new TypeError('A batch takes only payments, charges and refunds, and they cannot have their own `wait`.');
    }
    for (const { body } of rows) {
        const fields: Fields = JSON.parse(body);
        checkReference(fields);
        if (fields.keep) throw new TypeError('A batch cannot keep the rest of a hold. Send such a charge on its own.');
    }
}

/** `P` is the return type of calls that pay, `C` that of other changes, and `O` the type of their options. */
export abstract class Operations<P, C, O = CallOptions> {
    /** Gets a function, so that a client can turn invalid parameters into a rejected promise. */
    protected abstract submit(request: () => PreparedRequest, options?: O): P | C;

    /** Opens the account of a new card, and loads it. A card that exists is refused. */
    sellCard({ card, amount, source = 'cash', ...rest }: CardParams, options?: O): P {
        return this.submit(() => build('transfers', { ...rest, from: source, to: card, amount: digits(amount), open: true }), options) as P;
    }

    /** Tops up an existing card. */
    loadCard({ card, amount, source = 'cash', ...rest }: CardParams, options?: O): P {
        return this.submit(() => build('transfers', { ...rest, from: source, to: card, amount: digits(amount) }), options) as P;
    }

    /** Makes a payment. */
    pay({ payer, payee, amount, ...rest }: PayParams, options?: O): P {
        return this.submit(() => build('transfers', { ...rest, from: payer, to: payee, amount: digits(amount) }), options) as P;
    }

    /** Refunds a part of a payment. */
    refund({ amount, payer, ...rest }: RefundParams, options?: O): P {
        return this.submit(() => build('refunds', { ...rest, from: payer, amount: digits(amount) }), options) as P;
    }

    /** Refunds all that is left of a payment. If its result was `unknown`, call `giveUp` first. */
    void({ payer, ...rest }: VoidParams, options?: O): P {
        return this.submit(() => build('refunds', { ...rest, from: payer }), options) as P;
    }

    /** Reserves money for a payee, by default for seven days. The result has the `id` of the hold. */
    hold({ payer, payee, amount, until, ...rest }: HoldParams, options?: O): C {
        return this.submit(() => {
            const terms = { amount: digits(amount), until_ms: milliseconds(until) };
            return build('holds', { ...rest, from: payer, to: payee, ...terms });
        }, options) as C;
    }

    /** Replaces a hold with one that has this amount and a new id. If that is refused, the old hold stays. */
    adjustHold({ hold, amount, until, ...rest }: AdjustHoldParams, options?: O): C {
        return this.submit(() => {
            const terms = { amount: digits(amount), until_ms: milliseconds(until) };
            return build(`holds/${segment(hold)}/replace`, { ...rest, ...terms });
        }, options) as C;
    }

    /** Pays out of a hold, and frees the rest. A charge of 0 only releases the hold, and stores no metadata. */
    chargeHold({ hold, amount, ...rest }: ChargeHoldParams, options?: O): P {
        return this.submit(() => {
            const terms = { amount: digits(amount), metadata: amount ? rest.metadata : undefined, keep: rest.keep || undefined };
            return build(`holds/${segment(hold)}/charge`, { ...rest, ...terms });
        }, options) as P;
    }

    /** Ends a hold without a payment. */
    releaseHold({ hold, reference }: ReleaseHoldParams, options?: O): C {
        return this.submit(() => build(`holds/${segment(hold)}/release`, { reference }), options) as C;
    }

    /** Opens an empty account. `expires` needs an expiry rule for the account, and the permission `schedule`. */
    openAccount({ expires, ...rest }: OpenAccountParams, options?: O): C {
        return this.submit(() => build('accounts', { ...rest, expires_ms: milliseconds(expires) }), options) as C;
    }

    /** Stops payments out of an account. */
    freeze({ account, ...rest }: AccountParams, options?: O): C {
        return this.submit(() => build(`accounts/${segment(account)}/state`, { ...rest, state: 'frozen' }), options) as C;
    }

    /** Reopens a frozen or closed account. */
    unfreeze({ account, ...rest }: AccountParams, options?: O): C {
        return this.submit(() => build(`accounts/${segment(account)}/state`, { ...rest, state: 'open' }), options) as C;
    }

    /** Freezes a lost card, and moves its funds and later refunds to a new one. */
    replaceCard({ card, new_card, ...rest }: ReplaceCardParams, options?: O): C {
        return this.submit(() => build(`accounts/${segment(card)}/replace`, { ...rest, to: new_card }), options) as C;
    }

    /** Tops an account up in each period. */
    setRefill({ account, amount, source, start, next, ...rest }: RefillParams, options?: O): C {
        return this.submit(() => {
            if (!rest.zone && (rest.every === 'month' || rest.every === 'year')) {
                checkDateInUtc('start', start);
                checkDateInUtc('next', next);
            }

            const terms = { total: digits(amount), start_ms: milliseconds(start), next_ms: milliseconds(next) };
            return build(`accounts/${segment(account)}/refill`, { ...rest, from: source, ...terms });
        }, options) as C;
    }

    /** Ends the refills of an account, which keeps its funds. */
    stopRefill({ account, ...rest }: AccountParams, options?: O): C {
        return this.submit(() => build(`accounts/${segment(account)}/refill`, { ...rest, stop: true }), options) as C;
    }
}

class Prepare extends Operations<PreparedRequest, PreparedRequest, unknown> {
    protected submit(request: () => PreparedRequest): PreparedRequest {
        return request();
    }
}

/** Has the same methods as a client, but returns each request instead of sending it. See `send` and `batch`. */
export const prepare: Operations<PreparedRequest, PreparedRequest, unknown> = new Prepare();
