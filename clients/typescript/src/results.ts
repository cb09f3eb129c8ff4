// The results of calls that change something. Switch on `status`.

import { knownStep, type NextStep } from './errors.js';
import { accountOf, type Outcome, type PaymentPart, type ReceiptAccount, serializable } from './models.js';

interface Answer {
    /** The payers and payees for a receipt. Only a till gets them, and not in a batch. */
    accounts: ReceiptAccount[];
    raw: Outcome;
}

interface Approval extends Answer {
    id: string;
    /** True if an earlier call is known to have been approved. This is no lock: two calls can both see false. */
    repeated: boolean;
    /** True if a majority of the voters is known to have stored the change. */
    settled: boolean;
    /** With `up_to`, the part of the requested amount that was not paid or held. */
    rest: bigint;
    /** After a charge with `keep`, the id of the hold that reserves the rest. Absent if nothing is left. */
    rest_hold?: string;
    /** The amount of `rest_hold`, or 0. */
    rest_held?: bigint;
}

/** The payment or the refund was made. */
export interface Paid extends Approval {
    status: 'paid';
    /** The amount that still stands: what was paid, less `refunded`. Hand over goods only for this amount. */
    amount: bigint;
    refunded: bigint;
    /** True if the payee's site could not be asked for refunds, so that less than `amount` may still stand. */
    kept_may_be_outdated?: boolean;
    /** After a refund, the ids of other payments with the same reference that can still be refunded. */
    other_payments: string[];
    /** The payers' funds at all sites, with holds and less debts. Absent in a batch, or if you may not read them. */
    balance?: bigint;
    /** True if `balance` may be outdated, because a site is unreachable. */
    balance_incomplete?: boolean;
    /** With a list of payers, the share of each one that has paid. */
    parts?: PaymentPart[];
}

/** The payment was made earlier, and has since been refunded in full. Do not hand over goods. */
export interface Refunded extends Approval {
    status: 'refunded';
    refunded: bigint;
}

/** A change that pays nothing was made: a hold, a release, or a change to an account. */
export interface Done extends Approval {
    status: 'done';
    /** The amount that a hold reserves, or that it was charged with. Deliver only for this amount. */
    amount: bigint;
    /** For a repeated hold, its state now. The money is still reserved only if that is `open`. */
    hold_state?: string;
    /** True if a hold has ended, and it or its replacement may have been charged. Use `find` before you bill again. */
    may_be_charged?: boolean;
    /** After `freeze` or `unfreeze`, the state of the account now. */
    state?: string;
    still_frozen: boolean;
    /** Unreachable sites, which may still accept a card that was frozen. */
    not_heard: string[];
}

/** Nothing was paid or changed. Branch on `code`, because `message` is for people and may change. */
export interface Refused extends Answer {
    status: 'refused';
    code: string;
    message: string;
    /** True if the payer lacks the money, even counting its funds at unreachable sites. */
    insufficient_funds: boolean;
    /** With the code `several`, the payments that have the reference. Refund them by id. */
    ids: string[];
    /** Always set by the client. With `new_id`, only the id or the timing has failed, so you may try again. */
    next_step?: NextStep;
}

/** The request may have been executed. `next_step` says how to find out. */
export interface Unknown {
    status: 'unknown';
    code: string;
    message: string;
    /** Always set by the client. With `repeat`, make the same call again. With `person`, park the order. */
    next_step?: NextStep;
}

export type PaymentResult = Paid | Refunded | Refused | Unknown;
export type ChangeResult = Done | Refused | Unknown;
export type Result = PaymentResult | Done;

export function unknown({ code, message }: { code: string; message: string }, next_step: NextStep = 'repeat'): Unknown {
    return { status: 'unknown', code, message, next_step };
}

export function stepOf(raw: Outcome): NextStep {
    const step = knownStep(raw.next_step);
    if (step) return step;
    if (raw.outcome === 'not_sent') return 'person';
    return raw.outcome === 'approved' || raw.outcome === 'refused' ? 'final' : 'repeat';
}

export function isApproved(result?: Result): result is Paid | Refunded | Done {
    return result !== undefined && result.status !== 'refused' && result.status !== 'unknown';
}

/** Converts an outcome of the API. An outcome that this version does not know is `unknown`. */
export function readResult(raw: Outcome, isPayment: boolean): Result {
    const { id, accounts = [], amount = 0n, refunded = 0n, rest = 0n, rest_hold, rest_held = 0n } = raw;
    if (raw.outcome === 'approved') {
        // The fields are listed, because spreading objects is slow enough to show in the cost of a payment.
        const repeated = Boolean(raw.paid_before);
        const settled = Boolean(raw.height);
        if (!isPayment) {
            const { hold_state, state, still_frozen = false, not_heard = [] } = raw;
            return { status: 'done', amount, hold_state, state, still_frozen, not_heard, id, repeated, settled, rest, accounts, raw };
        }
        if (refunded > 0n && refunded >= amount) {
            return { status: 'refunded', refunded, id, repeated, settled, rest, rest_hold, rest_held, accounts, raw };
        }

        const { other_payments = [], balance, balance_incomplete = false, kept_may_be_outdated = false } = raw;
        const parts = (raw.parts ?? []).map((part) =>
            serializable({ from: accountOf(part, 'from'), to: accountOf(part, 'to'), amount: part.amount ?? 0n, balance: part.balance }));
        return {
            status: 'paid', amount: amount - refunded, refunded, kept_may_be_outdated, balance, balance_incomplete, parts,
            other_payments, id, repeated, settled, rest, rest_hold, rest_held, accounts, raw,
        };
    }

    const { code = 'unknown', message = code, enough, ids = [] } = raw.reason ?? {};
    if (raw.outcome !== 'refused' && raw.outcome !== 'not_sent') return unknown({ code, message }, stepOf(raw));
    const insufficient_funds = (code === 'insufficient_funds' && enough !== true) || (code === 'cut_off' && enough === false);
    return { status: 'refused', code, message, insufficient_funds, ids, next_step: stepOf(raw), accounts, raw };
}
