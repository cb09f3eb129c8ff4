// @ts-check
// Explains refusals. A site that cannot reach the others never says that an account is empty.

import { list, sentence, sum, wholeOf } from './format.js';

/** @type {Record<string, string>} */
const NO_ADVANCE = {
    advance_right: ' This till has no permission to advance the rest.',
    advance_limit: ' An advance of the rest would exceed the limit for one card.',
    float_empty: ' The float has insufficient funds to advance the rest.',
    float_unusable: ' The float cannot be used to advance the rest.',
    packs: ' This site makes no advance to an account with packs.',
    packs_expired: ' Too many of the credits have expired for an advance of the rest.',
};

/** @type {Record<string, string>} */
const NO_OVERDRAFT = {
    not_a_purchase: ' The overdraft is only for purchases.',
    empty_account: ' An empty card can use its overdraft only if its last debit was a purchase.',
    history_unknown: ' The overdraft was not used, because the last debit of the card could not be read.',
};

/**
 * Returns the reason why a payment is refused. It starts with "Insufficient funds" only if that is the cause.
 * @param {{ from: string | string[], amount?: string, at?: string }} payment
 * @param {Reason} reason
 */
export function refusal({ from, amount = '0', at }, { code, enough, message, obstacle = '', spendable_text: spendable, payable_text: here = spendable, total_text: total, not_heard: absent = [], waiting = [] } = {}) {
    const payers = [from].flat().map(wholeOf);
    const [unit] = payers;
    const has = `${list(payers)} ${payers.length > 1 ? 'have' : 'has'}`;
    const site = at ? `site ${at}` : 'the home site';
    const why = waiting.length > 0 ? `payments at ${list(waiting)} are waiting for a daily limit` : `${site} cannot reach ${list(absent) || 'the other sites'}`;
    const onlyHere = () => `Only ${sum(here, unit)} is available here, because ${why}.`;
    const noOverdraft = NO_OVERDRAFT[obstacle] ?? '';
    if (code === 'cut_off') {
        const limit = here === total ? '' : ` Only ${sum(here, unit)} of that can be paid here.`;
        if (!enough) return `Insufficient funds: ${has} about ${sum(total, unit)} available.${limit} Recent top-ups may be missing, because ${why}.${noOverdraft}`;
        return `${onlyHere()} ${has} about ${sum(total, unit)} in total.${NO_ADVANCE[obstacle] ?? ''}`;
    }
    if (code === 'insufficient_funds' && !absent.length) return `Insufficient funds: ${has} ${sum(here, unit)} available.${noOverdraft}`;
    if (code !== 'too_late' && code !== 'insufficient_funds') return `Not paid. ${sentence(message)}`;
    if (waiting.length > 0 || (here != null && BigInt(here) < BigInt(amount))) return `${onlyHere()}${noOverdraft}`;
    return `Not paid, because ${site} did not decide in time. Try again.`;
}

/**
 * Returns a refusal for a view that has no headline to say that nothing was paid.
 * @type {(reason: string) => string}
 */
export const notPaid = (reason) => (reason.startsWith('Not paid') ? reason : `Not paid. ${reason}`);

/**
 * Returns the part of an amount that the refusing site could have taken, or '' if there is none.
 * @type {(amount: string, reason: Reason) => string}
 */
export function payablePart(amount, { code = '', spendable_text: spendable = '0', payable_text: here = spendable }) {
    const isAboutFunds = ['insufficient_funds', 'cut_off', 'too_late'].includes(code);
    return isAboutFunds && BigInt(here) > 0n && BigInt(here) < BigInt(amount) ? here : '';
}
