// @ts-check
// Decides what an answer proves about an order. No other file of the console does that.

/**
 * `paid` also stands for any other approval. With `open`, the console may say neither that the order is paid, nor that it is not.
 * @typedef {{ verdict: 'paid' | 'not_paid' | 'open', nextStep: string }} Reading
 * @typedef {{ outcome?: unknown, next_step?: string, error?: { code?: string, next_step?: string } } | null | undefined} Body
 */

const STEPS = ['final', 'repeat', 'new_id', 'other_node', 'person'];

/**
 * Returns true for an outcome or an error of a node. A proxy may write JSON too, but states no next step.
 * @param {Body} body
 */
export const isFromNode = (body) => typeof body?.outcome === 'string' || typeof body?.error?.next_step === 'string';

/**
 * @param {number} status Is 0 if there was no response.
 * @param {Body} body
 * @param {boolean} isInDoubt True if an earlier attempt with the same id may have been made.
 * @returns {Reading}
 */
export function classify(status, body, isInDoubt) {
    if (!body || !isFromNode(body)) {
        const isTurnedAway = status >= 300 && status < 500 && ![408, 409, 429].includes(status);
        return { verdict: 'open', nextStep: isTurnedAway ? 'person' : 'repeat' };
    }

    const step = STEPS.find((known) => known === (body.next_step ?? body.error?.next_step));
    if (body.outcome === 'approved') return { verdict: 'paid', nextStep: step ?? 'final' };
    if (body.outcome === 'refused') return { verdict: 'not_paid', nextStep: step ?? 'final' };

    // Any other answer describes only this attempt.
    if (step === 'final') return isInDoubt ? { verdict: 'open', nextStep: 'person' } : { verdict: 'not_paid', nextStep: step };
    if (step === 'new_id' && isInDoubt) return { verdict: 'open', nextStep: 'repeat' };
    return { verdict: 'open', nextStep: step ?? 'repeat' };
}

/**
 * Returns true if the node has turned a first attempt away for its token or its permissions. That is no verdict on the
 * order number, which an earlier request may have paid, but there is nothing to check again.
 * @type {(status: number, body: Body, isInDoubt: boolean) => boolean}
 */
export const isDenial = (status, body, isInDoubt) => !isInDoubt && [401, 403].includes(status) && body?.error?.next_step === 'person';

/**
 * Returns true if an order names a site that does not exist, so that no attempt was sent anywhere. An offline node cannot
 * rule out a new site, which an earlier attempt may have reached.
 * @type {(body: Body, isInDoubt: boolean) => boolean}
 */
export const lacksSite = (body, isInDoubt) => body?.error?.code === 'unknown_node' && (!isInDoubt || body.error.next_step === 'final');

/**
 * Returns true if the node has passed the first attempt of a change on to no site, so that nothing was changed.
 * @type {(reason: Reason | undefined, isInDoubt: boolean) => boolean}
 */
export const isUnsent = (reason, isInDoubt) => !isInDoubt && reason?.code === 'no_node';

/**
 * Returns true if an answer lacks more than the sites that have closed with everything settled.
 * @param {Answer['incomplete']} incomplete
 */
export function hasGaps(incomplete) {
    if (!incomplete) return false;
    const { not_heard: absent, closed = [], cut_off: isCutOff, behind: isBehind } = incomplete;
    return isCutOff || isBehind || !closed.length || absent.some((site) => !closed.includes(site));
}

/**
 * Returns true if a balance may lack what has happened at another site.
 * @param {Answer} balance
 */
export const isApproximate = ({ sites = [], incomplete, is_outdated: isOutdated }) => Boolean(isOutdated) || hasGaps(incomplete)
    || sites.some((site) => 'as_of' in site);
