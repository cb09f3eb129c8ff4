// Supplies the steps that nodes up to release 0.11.0 do not send. Their codes are fixed, so add none here.

import type { NextStep } from './errors.js';
import type { Outcome } from './models.js';

const STEPS_OF_UNSENT: [NextStep, string][] = [
    ['repeat', 'no_node unreachable not_ready busy timed_out broken garbled stopped store not_all_heard'],
    ['final', 'several hidden_payers usage at details key until same_account'],
];

export function stepOfUnsent({ reason }: Outcome): NextStep {
    if (reason?.id_ahead || reason?.code === 'clock') return 'new_id';
    return STEPS_OF_UNSENT.find(([, codes]) => codes.split(' ').includes(reason?.code ?? ''))?.[0] ?? 'person';
}

/** Returns true if a refusal has no step, and is about an old id, or about a void whose remainder has changed. */
export function refusesOnlyId({ reason, next_step }: Outcome, isVoid: boolean): boolean {
    const hasOtherRemainder = reason?.code === 'conflict' || (reason?.code === 'refund_too_large' && Boolean(reason.left));
    return !next_step && (reason?.code === 'expired' || (isVoid && hasOtherRemainder));
}
