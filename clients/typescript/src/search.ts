// Finds out whether an order was made, if a node neither sends it nor gives it up.

import { type Call, has } from './call.js';
import { lookUp } from './confirm.js';
import { AccessError, type PaxbankError } from './errors.js';
import { type Intent, namesIn } from './intent.js';
import { accountOf, type Matches } from './models.js';
import { segment } from './operations.js';
import type { Row } from './orders.js';

/** Looks for an order by its reference, if the node is too old to give it up, or does not permit that. */
export async function search(call: Call, row: Row): Promise<void> {
    const { intent } = row;
    const { body: matches } = await call.read<Matches>('transfers', has('payments'), { reference: intent.fields.reference });
    const payments = matches.payments.map((payment) => ({ id: payment.id, account: accountOf(payment, 'from') }));
    const holds = (matches.requests ?? []).filter(({ kind }) => kind === 'hold');

    for (const { id, account } of intent.isPayment() ? payments : holds) {
        const found = await lookUp(call, id, { from: account });
        const sale = found.refund_of ? await lookUp(call, found.refund_of) : found;
        if (found.outcome !== 'approved' || sale.outcome !== 'approved') return;
        // A search does not find the rest of a step, so its result stays unknown until a node repeats it.
        if (intent.isMadeBy(found, sale)) return intent.fields.keep ? undefined : row.onSearch(found);
    }

    if (matches.cut_short || matches.not_heard?.some((site) => intent.mayBeDecidedAt(site))) return;
    if (!row.needsFullSearch() || await canSee(call, intent)) row.onSearch();
}

/** Returns true if a search would show the order, because the client may read its payee or all its payers. */
async function canSee(call: Call, { fields }: Intent): Promise<boolean> {
    return await canReadAll(call, namesIn(fields.to)) || canReadAll(call, namesIn(fields.from));
}

async function canReadAll(call: Call, accounts: string[]): Promise<boolean> {
    for (const account of accounts) {
        try {
            await call.read(`accounts/${segment(account)}`, has('account'), { read: 'settled' });
        } catch (error) {
            if (error instanceof AccessError) return false;
            if (!['unknown_account', 'unknown_node'].includes((error as PaxbankError).code)) throw error;
        }
    }
    return accounts.length > 0;
}
