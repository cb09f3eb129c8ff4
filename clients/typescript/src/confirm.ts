// Checks that the state which a request asked for still holds. The node approves a repeated request even if its effect
// has been undone since.

import { type Call, has } from './call.js';
import { bareName } from './intent.js';
import { accountOf, type Outcome, type Payment, serializable } from './models.js';
import { type Fields, segment } from './operations.js';
import { type ChangeResult, type Done, type Refused, unknown } from './results.js';
import type { Query } from './transport.js';

/** The number of a payer's later payments that are searched for the charge of an ended hold. */
const LATER_PAYMENTS_MAX = 20;

export async function confirm(call: Call, route: string, fields: Fields, result: Done): Promise<ChangeResult> {
    if (route.startsWith('holds') && !route.endsWith('/release')) return confirmHold(call, fields, result);
    const accountPath = route.replace(/\/[^/]*$/, '');
    if (route.endsWith('/refill')) return confirmRefill(call, accountPath, fields, result);
    return /\/(state|replace)$/.test(route) ? confirmState(call, accountPath, fields.state ?? 'frozen', result) : result;
}

export async function lookUp(call: Call, id: string, query?: Query): Promise<Outcome> {
    return (await call.read<Outcome>(`transfers/${segment(id)}`, has('outcome'), query)).body;
}

async function confirmHold(call: Call, fields: Fields, hold: Done): Promise<ChangeResult> {
    if (hold.hold_state === 'charged') return { ...hold, amount: hold.raw.charged ?? 0n };
    if (hold.hold_state !== 'ended') return hold;

    if (hold.raw.may_be_charged || await mayHaveLaterCharge(call, fields, hold).catch(() => true)) {
        return { ...hold, amount: 0n, may_be_charged: true };
    }
    return refusal(hold, 'not_held', 'This hold has ended without a charge. Use a new reference.');
}

/**
 * Returns false if the payers have paid the payee out of no hold since this one was made. An adjusted hold has ended
 * too, and the node does not report which hold has replaced it.
 */
async function mayHaveLaterCharge(call: Call, fields: Fields, { id, raw }: Done): Promise<boolean> {
    const from = String(fields.from ?? (raw.parts ?? [raw]).map((part) => accountOf(part, 'from')));
    const atSite = { from, at: raw.origin };

    const since = { from_ms: (await lookUp(call, id, atSite)).time_ms, unsettled: true, count: LATER_PAYMENTS_MAX };
    for (const payer of from.split(',')) {
        const query = { payer, payee: accountOf(raw, 'to'), ...since };
        const { body: page } = await call.read<{ payments: Payment[]; next?: string; node: string }>('payments', has('payments'), query);
        // Only the site of the hold knows its unsettled charges.
        if (page.next || page.node !== raw.origin) return true;
        for (const payment of page.payments) {
            const found = await lookUp(call, payment.id, atSite);
            if (found.from_hold || found.outcome !== 'approved') return true;
        }
    }
    return false;
}

async function confirmRefill(call: Call, accountPath: string, fields: Fields, result: Done): Promise<ChangeResult> {
    if (!(result.repeated && result.settled)) return result;
    const account = await call.read<{ refill?: Fields }>(accountPath, has('account')).catch(() => undefined);
    if (!account) return unknown(call.error, ['person', 'final'].includes(call.error.next_step) ? 'person' : 'repeat');

    const { refill = {} } = account.body;
    if ((['total', 'every', 'from'] as const).every((name) => bareName(refill[name]) === bareName(fields[name]))) return result;
    return refusal(result, 'superseded', 'The refill was changed after this request. Use a new reference.');
}

async function confirmState(call: Call, accountPath: string, wanted: string, result: Done): Promise<ChangeResult> {
    if (result.still_frozen && result.not_heard.length > 0) {
        const message = `The account stays frozen while these sites are unreachable: ${result.not_heard.join(', ')}.`;
        return unknown({ code: 'not_all_heard', message });
    }

    // The node repeats the requested state of an account that is not settled yet.
    let state = result.state ?? wanted;
    if (result.repeated && !result.settled) {
        // The node that has made an unsettled change knows it best, even if it is cut off.
        const account = await call.read<{ state?: string }>(accountPath, has('account'), {}, { seeksBetter: false }).catch(() => undefined);
        if (account) state = account.body.state ?? 'open';
    }

    if (result.still_frozen || state !== wanted) {
        return refusal(result, 'superseded', "Another request has changed the account's state. Use a new reference.");
    }
    return result;
}

function refusal(result: Done, code: string, message: string): Refused {
    const accounts = result.accounts.map((account) => serializable({ ...account, amount: 0n }));
    return { status: 'refused', code, message, insufficient_funds: false, ids: [], next_step: 'final', accounts, raw: result.raw };
}
