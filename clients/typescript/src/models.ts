// Records that the node returns. Fields have the names of the OpenAPI document, and amounts are in minor units.

/** A payer or a payee, with the amount that it has left. */
export interface ReceiptAccount {
    account: string;
    side: 'from' | 'to';
    amount: bigint;
    available: bigint;
    /** The debts that the funds do not cover, such as an overdraft. Absent if there are none. */
    owed?: bigint;
    customer?: boolean;
    /** True if `available` is approximate, because a site of the account is unreachable. */
    incomplete?: boolean;
    /** Absent if the account is open. */
    state?: string;
    expired?: boolean;
    valid_through?: string;
    replaced_by?: string;
}

/** The share of one account in a payment with several payers, or in a refund to them. */
export interface PaymentPart {
    from: string;
    to: string;
    amount: bigint;
    /** The funds of that account now, if the answer reports balances. */
    balance?: bigint;
}

/** The credits of a pack account that expire on one date. Both dates are absent if the credits never expire. */
export interface Pack {
    /** The credits that are left, including held ones. */
    left: bigint;
    expires_ms?: number;
    /** The last valid day, as YYYY-MM-DD in the time zone of the expiry rule. */
    valid_through?: string;
    /** True if the date has passed. The credits can still be spent until they are swept. */
    expired?: boolean;
}

/** The funds of an account at all sites. */
export interface Balance {
    account: string;
    /** The amount to show to a customer. */
    available: bigint;
    total: bigint;
    held: bigint;
    owed: bigint;
    /** Absent if the account is open. */
    state?: string;
    expired?: boolean;
    valid_through?: string;
    replaced_by?: string;
    /** The packs that have credits left, the earliest first. Absent unless this is a pack account. */
    packs?: Pack[];
    /** True if the amounts may be outdated, because a site is unreachable. */
    incomplete: boolean;
}

/** An account in a list, as of the last settlement. */
export interface Account {
    account: string;
    state: string;
    total: bigint;
    held: bigint;
    owed: bigint;
    expired?: boolean;
    expires_ms?: number;
    /** The packs that have credits left, the earliest first. Absent unless this is a pack account. */
    packs?: Pack[];
}

/** A payment in a list. */
export interface Payment {
    id: string;
    from: string;
    to: string;
    amount: bigint;
    time_ms: number;
    reference?: string;
    note?: string;
    /** For a refund, the id of the original payment. */
    refund_of?: string;
    refunded?: bigint;
    unsettled?: boolean;
    metadata?: Record<string, string>;
}

/** The sums of the payments with the same values and the same unit. A refund counts under its sale. */
export interface TotalsLine {
    /** The value of each key in `group_by`. A key is absent if these payments lack it. */
    metadata: Record<string, string | undefined>;
    /** Absent if the ledger has no unit. */
    unit?: { name: string; decimals: number };
    payments: number;
    paid: bigint;
    refunded: bigint;
    net: bigint;
}

/** The totals of settled payments, grouped by metadata. */
export interface Totals {
    lines: TotalsLine[];
    /** The number of refunds that matched the filter. They are skipped, because a refund counts under its sale. */
    skipped_refunds: number;
    /** True if payments or refunds may be missing, for example because a site is offline. */
    incomplete: boolean;
}

/** An open authorization hold. */
export interface Hold {
    id: string;
    from: string;
    to: string;
    amount: bigint;
    until_ms: number;
    note?: string;
}

/** The payments and holds with a reference. An order that is still under way may be paid after the search. */
export interface Found {
    payments: Payment[];
    /** The ids of the holds, including those that have ended. */
    holds: string[];
    /** True if something may be missing, because a site is unreachable or there are more than about 1,000 matches. */
    incomplete: boolean;
}

/** The node's answer to a search by reference. */
export interface Matches {
    payments: (Payment & { height: number })[];
    requests?: { id: string; kind: string; account: string }[];
    not_heard?: string[];
    cut_short?: boolean;
}

/** The two sides of an entry. If `from` or `to` is a site balance, the longer field has its account. */
interface Sides {
    from?: string;
    from_account?: string;
    to?: string;
    to_account?: string;
}

export function accountOf(entry: Sides, side: 'from' | 'to'): string {
    return entry[`${side}_account`] ?? entry[side] ?? '';
}

/** The node's answer to a change. The object also has the fields of the OpenAPI document that this type leaves out. */
export interface Outcome extends Sides {
    id: string;
    outcome: string;
    next_step?: string;
    height?: number;
    reason?: {
        code: string; message?: string; enough?: boolean; ids?: string[]; left?: bigint; spendable?: bigint;
        ids_from_ms?: number; id_ahead?: boolean; not_heard?: string[];
    };
    account?: string;
    open?: string;
    origin?: string;
    time_ms?: number;
    parts?: (Sides & { amount?: bigint; balance?: bigint })[];
    balance?: bigint;
    balance_incomplete?: boolean;
    amount?: bigint;
    refunded?: bigint;
    rest?: bigint;
    rest_hold?: string;
    rest_held?: bigint;
    paid_before?: string;
    id_known?: boolean;
    kept_may_be_outdated?: boolean;
    reference?: string;
    refund_of?: string;
    accounts?: ReceiptAccount[];
    other_payments?: string[];
    from_hold?: string;
    hold_state?: string;
    charged?: bigint;
    may_be_charged?: boolean;
    state?: string;
    still_frozen?: boolean;
    not_heard?: string[];
}

function toJSON(this: object): object {
    // A program that has taught bigint its own JSON form keeps that form.
    if ('toJSON' in BigInt.prototype) return this;
    return Object.fromEntries(Object.entries(this).map(([name, value]) => [name, typeof value === 'bigint' ? String(value) : value]));
}

/** Makes `JSON.stringify` write the amounts of a record as strings of digits. Otherwise it throws on a bigint. */
export function serializable<T extends object>(record: T): T {
    return Object.defineProperty(record, 'toJSON', { value: toJSON, configurable: true, writable: true });
}

/**
 * Parses a response, and leaves out fields that are null. JSON.parse rounds numbers above 2^53, so each amount is read
 * from the string that the node sends beside it, such as `amount_text`.
 */
export function parse(json: string): unknown {
    // A reviver would take several times as long as this walk.
    const value: unknown = JSON.parse(json);
    if (value && typeof value === 'object') revive(value as Record<string, unknown>);
    return value ?? undefined;
}

function revive(record: Record<string, unknown>): void {
    let hasAmount = false;
    for (const key of Object.keys(record)) {
        const value = record[key];
        if (value === null) {
            Reflect.deleteProperty(record, key);
        } else if (typeof value === 'object') {
            revive(value as Record<string, unknown>);
        } else if (typeof value === 'string' && key.endsWith('_text')) {
            const name = key.slice(0, -'_text'.length);
            if (typeof record[name] !== 'number' || !/^-?\d+$/.test(value)) continue;
            record[name] = BigInt(value);
            hasAmount = true;
        }
    }
    if (hasAmount) serializable(record);
}
