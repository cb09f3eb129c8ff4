// The parts of the node's answers that the page reads, for the type checker. /openapi.json describes them.
// Amounts are digits of the unit's smallest part.

interface Unit { name: string; decimals: number }

interface Rights {
    client?: string | null;
    unit?: Unit;
    read: string[];
    debit: string[];
    open: string[];
    except: string[];
    freeze: boolean;
    freeze_accounts: string[];
    schedule: string[];
    members: boolean;
    most_text?: string | null;
    till?: boolean;
    cards?: string[];
    further_units?: (Unit & { accounts: string })[];
}

/** The arguments of each page. */
interface Visit {
    rights: Rights;
    demo: boolean;
    /** The node that serves the page. */
    site: string;
    /** All sites, in the views with sales figures. */
    sites: string[];
    /** The address after the page's name, and its parameters. */
    rest: string;
    query: URLSearchParams;
}

interface NodeStatus {
    state: string;
    height?: number;
    log?: number;
    behind?: number;
    peers_up?: string[];
    voters?: string[];
    floats?: { float: string }[];
    reason?: string;
    off?: { last_heard_ms: number; settled: boolean };
    allowance?: { used_percent: number; waiting: number; text: string };
    access?: { trouble?: string; waiting?: string[] };
    /** What the console's own node knows of a shop, if it is a voter. */
    shop?: { state: string; used_percent: number; overdue?: Overdue[] };
    overdue?: Overdue[];
    concerns?: Concern[];
    report?: { state: string; program: string; free_bytes: number | null; certificate_end_s: number | null; clock_ms: number; received_ms: number };
}

/** The refills or sweeps that a site cannot make, with an example. */
interface Overdue { work: string; count: number; account?: string; reason?: string }

interface OwnSite {
    node: string;
    ledger: string;
    status: NodeStatus;
    sites_off: Record<string, NodeStatus['off']>;
    shops?: Record<string, NodeStatus['shop']>;
    concerns?: Concern[];
}

interface Concern {
    site: string;
    is_problem: boolean;
    text: string;
}

interface Reason {
    code?: string;
    account?: string;
    message?: string;
    spendable_text?: string;
    payable_text?: string;
    total_text?: string;
    enough?: boolean;
    ids_from_ms?: number;
    obstacle?: string;
    waiting?: string[];
    not_heard?: string[];
}

/** The fields with which any read can say that it is incomplete. `is_outdated` stands for the header `Paxbank-Incomplete`. */
interface Answer {
    /** The site that has answered, and whose view the other fields are. */
    node?: string;
    /** `waiting` and `closed` are parts of `not_heard`. */
    incomplete?: { not_heard: string[]; waiting?: string[]; closed?: string[]; cut_off: boolean; behind: boolean };
    is_outdated?: boolean;
    not_heard?: string[];
    sites?: { site: string; as_of?: number }[];
    as_of?: number;
    float?: string;
    notice?: string;
}

interface AccountCondition { account: string; state?: string; expired?: boolean; replaced_by?: string }

interface ReceiptAccount extends AccountCondition {
    customer?: boolean;
    incomplete?: boolean;
    side?: 'from' | 'to';
    amount_text?: string;
    available_text: string;
    owed_text?: string;
    total_text?: string;
    valid_through?: string;
}

/** The fields of a request for a payment, a refund or a hold that the console reads again. */
interface OrderBody {
    id: string;
    from?: string | string[];
    to?: string | string[];
    amount?: string;
    at?: string;
    open?: boolean;
    reference?: string;
    note?: string;
    of?: string;
    refund_of?: string;
    until_ms?: number;
    [other: string]: unknown;
}

interface Outcome {
    id: string;
    outcome: string;
    origin?: string;
    at?: string;
    reference?: string;
    note?: string;
    refund_of?: string;
    time_ms?: number;
    height?: number;
    reason?: Reason;
    from?: string;
    to?: string;
    parts?: { from: string; to: string; amount_text: string; balance_text?: string; refunded_text?: string }[];
    amount_text?: string;
    kept_text?: string;
    kept_may_be_outdated?: boolean;
    accounts?: ReceiptAccount[];
    other_payments?: string[];
    paid_before?: string;
    refunded_text?: string;
    not_heard?: string[];
    out_of_reach_text?: string;
    out_of_reach_at?: string[];
    balance_text?: string;
    held_text?: string;
    owed_text?: string;
    account?: string;
    state?: string;
    successor?: string;
    replaces?: string;
    still_frozen?: boolean;
    can_still_pay_text?: string;
    balance_incomplete?: boolean;
    hold_state?: string;
    may_be_charged?: boolean;
    may_be_swept?: boolean;
    refill_moved_to?: string;
    /** The part of a load that has repaid a debt. The console adds this field. */
    repaid_text?: string;
    swept?: { id: string; amount_text: string }[];
}

/** The fields that a listed payment shares with an outcome. */
type Payment = Pick<Outcome, 'id' | 'from' | 'to' | 'at' | 'parts' | 'amount_text' | 'reference' | 'note'
    | 'time_ms' | 'height' | 'refund_of' | 'refunded_text'>;

interface ExpiryRule {
    accounts: string;
    rest_to: string;
    after: string | null;
    zone: string;
    grace_ms: number;
    renew?: boolean;
    packs?: boolean;
}

/** What is left of the loads with one expiry date. Credits that never expire have no date. */
interface Pack { expires_ms?: number | null; valid_through?: string | null; expired?: boolean; left_text: string }

interface AccountSchedule {
    valid_through?: string;
    expires_ms?: number;
    expired?: boolean;
    /** Only a pack account has this list, which starts with the earliest. */
    packs?: Pack[];
    refill?: { total_text: string; from: string; every: string; next_ms: number; zone: string; up_to?: boolean };
}

interface Balance extends Answer, AccountSchedule, AccountCondition {
    available_text: string;
    can_spend_text?: string;
    total_text: string;
    held_text: string;
    owed_text?: string;
    height: number;
    sites: { site: string; amount_text: string; as_of?: number }[];
}

interface ListedAccount extends AccountSchedule { account: string; state: string; total_text: string; held_text: string; owed_text: string }

interface ListedPayment {
    id: string;
    from: string;
    to: string;
    at?: string;
    amount_text: string;
    unit?: Unit;
    height: number;
    time_ms: number;
    unsettled?: boolean;
    reference?: string;
    note?: string;
    metadata?: Record<string, string>;
    refund_of?: string;
    due?: string;
    returns_sweep?: boolean;
    refunded_text?: string;
}

/** An entry without `other` has opened the account, or has created money. The opening balance has no id and no time. */
interface StatementEntry extends Omit<ListedPayment, 'from' | 'to' | 'amount_text'> {
    other: string | null;
    other_at?: string;
    credit_text: string;
    debit_text: string;
    balance_text?: string;
    debt?: string;
}

/** A payment with the rows of all its payers, or a refund with those of all its payees. */
interface WholePayment extends ListedPayment { parts: ListedPayment[] }

interface TurnoverLine {
    from_ms: number;
    site?: string;
    unit?: Unit;
    payments: number;
    unsettled: number;
    refunds: number;
    amount_text: string;
    refunded_text: string;
}

interface Turnover extends Answer { lines: TurnoverLine[]; totals: TurnoverLine[] }

interface PeriodReport extends Answer {
    lines: ReportLine[];
    totals: ReportLine[];
    sites_off?: Record<string, { last_heard_ms: number | null; settled: boolean }>;
    guessed_time?: string[];
}

interface ReportLine {
    account?: string;
    site?: string;
    unit?: Unit;
    before_text: string;
    credits_text: string;
    debits_text: string;
    advances_text?: string;
    refills_text?: string;
    breakage_text?: string;
    new_money_text?: string;
    after_text: string;
}

interface Debts {
    float: string;
    balance_text: string;
    owed_text: string;
    overdrawn_text?: string;
    limit_text?: string;
    debtors: number;
    as_of?: number;
    debts: { account: string; amount_text: string }[];
    next: string | null;
}

/** One page of a list. `next` has the parameters that lead to the following one. */
interface Page<Row> { rows: Row[]; next: Record<string, string> | null; warnings?: string[] }

/** A download. */
interface Csv {
    /** Its path in the API. */
    list: string;
    /** The beginning of the file's name, if that differs. The filters and the days follow. */
    name?: string;
    parameters: (values: Record<string, string>) => Promise<Record<string, string>>;
    /** Returns a test that selects rows by their cells, if the API has no filter for one of the values. */
    rowFilter?: (values: Record<string, string>) => ((row: Record<string, string>) => boolean) | undefined;
}

/** A column of a table. On a phone, `title` and `sum` are the first line of a row, and the others follow below. */
interface Column<Row> { head: string; role?: 'title' | 'sum' | 'figure' | 'time' | 'site' | 'party' | 'details'; cell: (row: Row) => unknown }
