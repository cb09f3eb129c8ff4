// @ts-check
// The part of a load that has repaid a debt of its card. The receipt shows it, and no void can take it back.

import { Failed } from '../failure.js';
import { sum } from '../format.js';
import { isBlocked, REPLACEMENTS_MAX } from './cards.js';
import { call, caught } from './script.js';

/** The note with which a node lets a new card pay the debt of a lost one. */
const SUCCESSOR_NOTE = 'debt of the replaced account';

/** @type {(one: bigint, other: bigint) => bigint} */
const lesser = (one, other) => (one < other ? one : other);

/** @type {(one: bigint, other: bigint) => bigint} */
const greater = (one, other) => (one > other ? one : other);

/**
 * Returns the debt in a balance, and the part of it that the card's free funds cover.
 * @param {Partial<Balance>} balance
 */
function debtIn({ owed_text = '0', total_text = '0', held_text = '0' }) {
    const owed = BigInt(owed_text);
    return { owed, covered: lesser(owed, BigInt(total_text) - BigInt(held_text)) };
}

/**
 * Returns the debt that a load of a card may repay, if there is any. A replaced card passes the load on.
 * @type {(card: string, condition: Partial<Balance>) => Counter.Script<Counter.Debt | undefined>}
 */
export function* debtBeforeLoad(card, condition) {
    for (let left = REPLACEMENTS_MAX; left > 0 && condition.replaced_by; left -= 1) {
        card = condition.replaced_by;
        condition = yield* call('condition', card);
    }

    const { owed, covered } = debtIn(condition);
    return owed ? { card, owed: String(owed), uncovered: String(owed - covered) } : undefined;
}

/**
 * Returns how much of a debt a load has just repaid. Another site collects its debt a little later, but the card cannot
 * spend that money meanwhile.
 * @type {(debt: Counter.Debt, amount: bigint) => Counter.Script<bigint>}
 */
export function* repaidByLoad({ card, owed, uncovered }, amount) {
    const { owed_text: stillOwed = owed } = yield* call('condition', card);
    return lesser(amount, greater(BigInt(owed) - BigInt(stillOwed), BigInt(uncovered)));
}

/**
 * Returns how much an earlier load has repaid, by the newest entries of its card. `uncollected` counts for the last load.
 * @type {(load: string, entries: StatementEntry[], uncollected?: bigint) => bigint}
 */
export function repaidIn(load, entries, uncollected = 0n) {
    let repaid = uncollected;
    for (const { id, credit_text: credit, debit_text: debit, debt, note } of entries) {
        if (credit !== '0' && id === load) return lesser(repaid, BigInt(credit));

        // The repayments so far came after this later credit.
        if (credit !== '0') repaid = 0n;
        else if (debt === 'repayment' || note === SUCCESSOR_NOTE) repaid += BigInt(debit);
    }
    return 0n;
}

/**
 * If a repayment keeps a card from giving back the `wanted` amount of a load, returns the `rest` that it can give back,
 * and the explanation. `known` is the repayment that the counter has seen.
 * @type {(card: string, load: string, wanted: bigint, known?: bigint)
 *     => Counter.Script<{ rest: bigint, text: string } | undefined>}
 */
export function* repaymentObstacle(card, load, wanted, known = 0n) {
    // The balance of a blocked card does not show what a void can take, so its site decides.
    const balance = yield* call('condition', card);
    const { can_spend_text: spendable = balance.available_text } = balance;
    if (!spendable || BigInt(spendable) >= wanted || isBlocked({ ...balance, account: card })) return undefined;

    const entries = yield* caught(call('entries', card));
    const repaid = greater(known, entries instanceof Failed ? 0n : repaidIn(load, entries, debtIn(balance).covered));
    if (!repaid) return undefined;

    const text = `${sum(repaid, card)} of this load has repaid a debt. To take back all ${sum(wanted, card)}, a manager lets `
        + 'the card pay that to an account for corrections, which restores the debt.';
    return { rest: BigInt(spendable), text };
}
