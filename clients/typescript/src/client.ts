import { Call, has } from './call.js';
import { Changes } from './changes.js';
import { confirm } from './confirm.js';
import type { NodeClock } from './ids.js';
import { bareName, ROUTES_TO_GIVE_UP } from './intent.js';
import { type Account, accountOf, type Balance, type Found, type Hold, type Matches, type Payment, serializable, type Totals } from './models.js';
import { type Change, checkReference, checkRows, type Fields, milliseconds, Operations, pairsOf, type PreparedRequest, segment, withField } from './operations.js';
import type { ChangeResult, PaymentResult, Result, Unknown } from './results.js';
import { type CallOptions, type FailoverSettings, type Query, Transport } from './transport.js';
import { Unit } from './units.js';

export type SendOptions = CallOptions & Pick<Change, 'id'>;

export interface BatchOptions extends CallOptions, Pick<Change, 'wait'> {
    /** Either all rows are made or none. */
    together?: boolean;
    /** Ends a batch whose results were `unknown`, like `giveUp`. */
    give_up?: boolean;
}

/** The deadline applies to each page. */
export interface ListOptions extends CallOptions {
    page_size?: number;
}

export interface AccountFilter extends ListOptions {
    prefix?: string;
    contains?: string;
    state?: 'open' | 'frozen' | 'closed';
}

interface PaymentConditions {
    account?: string;
    payer?: string;
    payee?: string;
    reference?: string;
    since?: Date;
    before?: Date;
    /** Keys and whole values that a payment must all have. */
    metadata?: Record<string, string>;
}

export interface TotalsFilter extends PaymentConditions, CallOptions {
    /** Up to three metadata keys. Without any, there is one line for each unit. */
    group_by?: string | string[];
}

export interface PaymentFilter extends PaymentConditions, ListOptions {
    /** Also lists the payments that the client's first node has approved and not settled yet. Never fails over. */
    unsettled?: boolean;
}

/** One page of a list. It may be empty although more pages follow. */
export interface Page<T> {
    items: T[];
    /** The cursor of the next page. Absent on the last. */
    next?: string;
    incomplete: boolean;
}

/** Fetches pages as you iterate with `for await`. */
export interface Listing<T> extends AsyncIterable<T> {
    /** True after the iteration if items of unreachable sites may be missing. */
    readonly incomplete: boolean;
}

export interface PagedListing<T> extends Listing<T> {
    /** Fetches the first page, or the one whose cursor was the `next` of a page with the same filter. */
    page(cursor?: string): Promise<Page<T>>;
}

interface Rights {
    unit?: { name: string; decimals: number };
    further_units?: { name: string; decimals: number; accounts: string }[];
}

const relative = (path: string) => path.replace(/^\/?(v1\/)?/, '');

function paymentQuery({ since, before, metadata, ...others }: PaymentConditions): Query {
    const query: Query = { ...others, from_ms: milliseconds(since), to_ms: milliseconds(before) };
    for (const [key, value] of pairsOf(metadata)) {
        // A missing value would be left out of the URL, and the filter would then match every payment.
        if (typeof value !== 'string') throw new TypeError(`The metadata value of ${key} must be a string, and is ${value}.`);
        query[`metadata[${key}]`] = value;
    }
    return query;
}

/** A client of one node, or of several that it tries in turn. */
export class Client extends Operations<Promise<PaymentResult>, Promise<ChangeResult>> {
    readonly #transport: Transport;
    readonly #changes = new Changes();

    constructor(settings: FailoverSettings = {}) {
        super();
        this.#transport = new Transport(settings);
    }

    /** Sends a request that `prepare` has built. */
    async send(request: PreparedRequest, options?: SendOptions): Promise<PaymentResult | ChangeResult> {
        return this.#send(request, false, options);
    }

    /**
     * Ends a payment, hold, charge or refund whose result was `unknown`, without executing it. Returns the approval if
     * an earlier attempt was made, and `refused` if none was. If another client made that attempt, pass its `id`,
     * because only that id stops an attempt that is still on its way, or a call that is still running there. Without
     * it, such a call may pay after the refusal.
     */
    async giveUp(request: PreparedRequest, options?: SendOptions): Promise<PaymentResult | ChangeResult> {
        return this.#send(request, true, options);
    }

    /** Makes payments, charges and refunds that `prepare` has built. */
    async batch(rows: PreparedRequest[], options: BatchOptions = {}): Promise<PaymentResult[]> {
        checkRows(rows);
        const path = options.wait ? `batches?wait=${options.wait}` : 'batches';
        const sending = { path, rows, batch: { together: options.together ?? false }, givesUp: options.give_up ?? false };
        return (await this.#changes.send(this.#call(options), sending)).map(serializable) as PaymentResult[];
    }

    /** Returns an id with the node's time, to store with an order before it is sent. */
    async newId(options?: CallOptions): Promise<string> {
        return (await this.#clock(options)).newId();
    }

    /** Returns the site's time, which follows the test clock of a demo. Count dates such as `until` from it. */
    async now(options?: CallOptions): Promise<Date> {
        return new Date((await this.#clock(options)).nowMs());
    }

    /** Returns the funds of an account at all sites. */
    async balance(account: string, options?: CallOptions): Promise<Balance> {
        const isOwn = (body: Balance & { sites?: { as_of?: number }[] }) => 'total' in body && bareName(body.account) === bareName(account);
        const { body, incomplete } = await this.#call(options).read(`accounts/${segment(account)}`, isOwn);
        return serializable({ ...body, incomplete: incomplete || (body.sites ?? []).some((site) => site.as_of !== undefined) });
    }

    /** Looks up an order at all sites, whether or not it is settled. */
    async find(reference: string, options?: CallOptions): Promise<Found> {
        const { body, incomplete } = await this.#call(options).read<Matches>('transfers', has('payments'), { reference });
        const payments = body.payments.map((row) =>
            serializable({ ...row, from: accountOf(row, 'from'), to: accountOf(row, 'to'), unsettled: !row.height }));
        const holds = (body.requests ?? []).filter(({ kind }) => kind === 'hold').map(({ id }) => id);
        return { payments, holds, incomplete: incomplete || Boolean(body.cut_short) };
    }

    /** Returns the unit of an account, or the ledger's main unit, which parses and formats amounts. */
    async unit(account = '', options?: CallOptions): Promise<Unit> {
        const call = this.#call(options);
        let { body } = await call.read<Rights>('rights', has('debit'));
        if (!body.unit) {
            // A node that is still starting reports no unit either. Only a ready one lists accounts.
            await call.read('accounts', has('accounts'), { count: 1 });
            ({ body } = await call.read<Rights>('rights', has('debit')));
        }

        const unit = body.further_units?.find(({ accounts }) => account.startsWith(accounts.slice(0, -1))) ?? body.unit;
        return new Unit(unit?.name ?? '', unit?.decimals ?? 0);
    }

    /** Reads any JSON route under `/v1`, such as `status`. */
    async get<T = Record<string, unknown>>(path: string, query?: Query, options?: CallOptions): Promise<T> {
        return (await this.#call(options).stayingFor(query, path).read<T>(relative(path), () => true, query)).body;
    }

    /** Posts to any route under `/v1`, without repeating a lost request. For an order, use `send` instead. */
    async post<T = Record<string, unknown>>(path: string, body?: object, options?: CallOptions): Promise<T | Unknown> {
        return this.#call(options).post<T>(relative(path), body);
    }

    /** Lists settled accounts. */
    accounts(filter: AccountFilter = {}): PagedListing<Account> {
        return this.#list('accounts', 'accounts', filter, (cursor) => {
            const [seen, ...after] = cursor.split(':');
            return { after: after.join(':'), seen };
        });
    }

    /** Lists settled payments in chain order, the last settled first. */
    payments({ page_size, deadline_ms, signal, ...conditions }: PaymentFilter = {}): PagedListing<Payment> {
        const query = { ...paymentQuery(conditions), page_size, deadline_ms, signal };
        return this.#list('payments', 'payments', query, (cursor) => ({ before: cursor }));
    }

    /** Adds up settled payments by their metadata. Check `incomplete` before you bill. */
    async totals({ group_by = [], deadline_ms, signal, ...conditions }: TotalsFilter = {}): Promise<Totals> {
        const query = { ...paymentQuery(conditions), group_by: [group_by].flat().join() || undefined };
        const call = this.#call({ deadline_ms, signal }).withLongAttempts().stayingFor(query);
        const { body, incomplete } = await call.read<Totals>('payments/totals', has('skipped_refunds'), query);
        return { ...body, incomplete };
    }

    /** Lists the open holds on an account, and those for which it is the payee. */
    holds(account: string, { page_size, deadline_ms, signal }: ListOptions = {}): PagedListing<Hold> {
        return this.#list(`accounts/${segment(account)}/holds`, 'holds', { page_size, deadline_ms, signal }, (after) => ({ after }));
    }

    protected submit(request: () => PreparedRequest, options?: CallOptions): Promise<PaymentResult> | Promise<ChangeResult> {
        return (async () => this.send(request(), options))() as Promise<PaymentResult> | Promise<ChangeResult>;
    }

    #call(options?: CallOptions): Call {
        return new Call(this.#transport, options);
    }

    async #clock(options?: CallOptions): Promise<NodeClock> {
        const call = this.#call(options);
        return await call.readClock() ? call.nodes.clock : call.throwError();
    }

    async #send({ path, body }: PreparedRequest, givesUp: boolean, { id, ...options }: SendOptions = {}): Promise<Result> {
        const route = path.replace(/\?.*/, '');
        const fields: Fields = JSON.parse(body);
        checkReference(fields);
        if (givesUp && !ROUTES_TO_GIVE_UP.test(route)) throw new TypeError('Only a payment, a hold, a charge or a refund can be given up.');
        if (id && (fields.id ?? id) !== id) throw new TypeError('The request already has another id.');

        const call = this.#call(options);
        const rows = [{ path: route, body: id && !fields.id ? withField(body, 'id', id) : body }];
        const [result] = await this.#changes.send(call, { path, rows, givesUp }) as [Result];
        return serializable(result.status === 'done' ? await confirm(call, route, fields, result) : result);
    }

    #list<T>(path: string, field: string, options: ListOptions, queryAt: (cursor: string) => Query): PagedListing<T> {
        const { page_size, deadline_ms, signal, ...filter } = options;
        const page = async (cursor?: string): Promise<Page<T>> => {
            const query = { ...filter, count: page_size, ...(cursor ? queryAt(cursor) : {}) };
            const { body, incomplete } = await this.#call({ deadline_ms, signal }).stayingFor(query)
                .read<Record<string, T[]> & { next?: string; height: number }>(path, has(field), query);
            // With the height, the next page of accounts is not read from an older state.
            const next = body.next && field === 'accounts' ? `${body.height}:${body.next}` : body.next;
            return { items: body[field] ?? [], next, incomplete };
        };

        const listing = {
            incomplete: false,
            page,
            async *[Symbol.asyncIterator]() {
                listing.incomplete = false;
                for (let cursor: string | undefined = ''; cursor !== undefined;) {
                    const { items, next, incomplete }: Page<T> = await page(cursor);
                    listing.incomplete ||= incomplete;
                    yield* items;
                    cursor = next;
                }
            },
        };
        return listing;
    }
}
