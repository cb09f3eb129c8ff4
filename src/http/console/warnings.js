// @ts-check
// Turns the caveats in an answer of the API into sentences. Every form and every view shows them through this file.

import { hasGaps } from './answers.js';
import { el, list, put, sum, unbroken, wholeOf } from './dom.js';

const ownSite = () => document.body.dataset.site;

/**
 * Returns a clause about the sites that have not answered. It names the site whose view that is, unless it is this one.
 * @param {string[]} sites
 * @param {string} [viewer] The site that has answered, if the answer names it.
 * @param {string} [consequence] A predicate for the sites, such as "may still accept the card".
 */
function unreachable(sites, viewer, consequence) {
    const own = ownSite();
    if ((viewer ?? own) === own && !sites.some((site) => site === own)) {
        return `${list(sites)} ${sites.length === 1 ? 'is' : 'are'} unreachable or slow${consequence ? `, and ${consequence}` : ''}`;
    }

    const names = list(sites.map((site) => (site === own ? `${site} (this site)` : site)));
    return `${viewer && viewer !== own ? viewer : 'Another site'} cannot reach ${names}${consequence ? `, which ${consequence}` : ''}`;
}

/** The warning for a read that has only the header `Paxbank-Incomplete`. A more specific warning replaces it. */
const OUTDATED = 'This site is offline or catching up, so these figures may be outdated.';

/** @type {(answer: Answer) => unknown[]} */
function aboutRead({ node, incomplete, is_outdated: isOutdated, not_heard: absent, sites = [], as_of: asOf, float, notice: noMatch }) {
    const waiting = incomplete?.waiting ?? [];
    const outdatedSites = sites.filter((site) => 'as_of' in site).map(({ site }) => site);
    const explained = [...waiting, ...incomplete?.closed ?? []];
    const missing = [...new Set([...incomplete?.not_heard ?? [], ...absent ?? []])].filter((site) => !explained.includes(site));
    const isOwn = (node ?? ownSite()) === ownSite();
    return [
        incomplete?.cut_off && (isOwn ? 'This site is offline.' : `${node} has answered, and is offline.`),
        incomplete?.behind && `${isOwn ? 'This node' : `${node} has answered, and`} is still catching up, so recent payments may be missing.`,
        missing.length && `${unreachable(missing, node)}, so recent activity there may be missing${isOwn ? '' : ` from the answer of ${node}`}.`,
        waiting.length && `Payments at ${list(waiting)} are waiting for a daily limit, and may be missing.`,
        outdatedSites.length && `The balance uses the last known funds at ${list(outdatedSites)}, and may be outdated.`,
        asOf != null && `The figures of ${float} may be outdated, because its site is unreachable.`,
        (isOutdated || (isOwn && hasGaps(incomplete))) && OUTDATED,
        !isOwn && hasGaps(incomplete) && !missing.length && !waiting.length && !incomplete?.behind && `The figures of ${node} may be outdated.`,
        noMatch,
    ];
}

/** @type {(account: AccountCondition) => unknown[]} */
const aboutAccount = ({ account, state = 'open', expired, replaced_by: successor }) => [
    state === 'frozen' && !successor && `${account} is frozen, so it cannot pay.`,
    state === 'closed' && `${account} is closed, so it cannot pay or receive money.`,
    expired && `${account} has expired, so it cannot pay.`,
    successor && `${account} was replaced by ${successor}, so it cannot pay.`,
];

/** @type {(outcome: Outcome) => unknown[]} */
function aboutReach({ origin, account, from, state, successor, replaces, reason, still_frozen: isStillFrozen, not_heard: absent = [], ...amounts }) {
    const { can_still_pay_text: exposure, out_of_reach_text: left, out_of_reach_at: leftAt = [] } = amounts;
    const card = wholeOf(account ?? from ?? '');
    const later = successor || replaces ? 'The rest moves automatically once the connection is back.' : 'Try again later for the rest.';
    if (state) {
        return [
            absent.length && `${unreachable(absent, origin, state === 'open' ? 'may not know about this yet' : `may still accept ${card}`)}.`,
            successor && absent.length && 'Any funds there move to the new card automatically once the connection is back.',
            exposure && exposure !== '0' && `Up to ${sum(exposure, card)} can still be spent there.`,
            isStillFrozen && `${card} stays frozen, because a site that froze it has not unfrozen it. Try again later.`,
            !absent.length && reason?.code === 'not_settled' && 'Other sites may not know about this yet.',
        ];
    }
    const others = absent.filter((site) => !left || !leftAt.includes(site));
    return [
        left && `${sum(left, card)} could not be used, because ${unreachable(leftAt, origin).replace(/^Another /, 'another ')}.`,
        others.length && `${unreachable(others, origin, card ? `may have more funds of ${card}` : 'may not know about this yet')}.`,
        (left || others.length) && card && later,
        reason?.code === 'not_settled' && 'This is approved but not settled, so other sites may not know about it yet.',
    ];
}

/** @type {(outcome: Outcome) => unknown[]} */
function aboutOutcome(outcome) {
    const { accounts = [], held_text: held, owed_text: owed, refunded_text: refunded, reason } = outcome;
    const unit = wholeOf(outcome.from ?? outcome.account ?? '');
    // The shop's own accounts also have funds at other sites, which is of no interest at the counter.
    const approximate = accounts.filter((row) => row.incomplete && row.customer !== false).map((row) => row.account);
    return [
        outcome.paid_before && refunded && `${sum(refunded, unit)} of this order has been refunded.`,
        outcome.kept_may_be_outdated && 'This order may have been refunded at a site that is unreachable.',
        outcome.other_payments?.length && `Other payments with this order number were not refunded: ${list(outcome.other_payments)}.`,
        ...accounts.flatMap(aboutAccount),
        ...aboutReach(outcome),
        outcome.outcome !== 'approved' && reason?.not_heard?.length && !['cut_off', 'refund_elsewhere', 'account_exists'].includes(reason.code ?? '') && `${unreachable(reason.not_heard, outcome.origin ?? outcome.at)}.`,
        approximate.length ? `The balance of ${list(approximate)} may be outdated, because another site is unreachable.`
            : !accounts.length && outcome.balance_incomplete && 'The balance may be outdated, because another site is unreachable.',
        owed && `${sum(owed, unit)} is owed for advances, which are repaid first.`,
        held && `${sum(held, unit)} stays on the card, because it is held.`,
        outcome.hold_state && outcome.hold_state !== 'open' && 'This hold has already ended.',
        outcome.may_be_charged && 'It may have been charged, so look it up before you charge the customer again.',
        outcome.may_be_swept && 'Until this is settled, the funds may still be swept according to the old expiry date.',
        outcome.refill_moved_to && `${outcome.refill_moved_to} has replaced this account, and is still refilled.`,
    ];
}

/**
 * Returns the warnings of some answers, each once. A string is a warning that the caller has worded itself.
 * @param {(Answer | Outcome | string | false | null | undefined)[]} answers
 * @returns {string[]}
 */
export function warningsOf(...answers) {
    const all = answers.flatMap((answer) => {
        if (!answer || typeof answer === 'string') return [answer];
        if ('outcome' in answer) return aboutOutcome(answer);
        return [...answer.sites ? aboutAccount(/** @type {AccountCondition} */ (answer)) : [], ...aboutRead(answer)];
    });
    const warnings = [...new Set(all.filter((warning) => typeof warning === 'string').filter(Boolean))];
    const isExplained = warnings.some((warning) => warning !== OUTDATED && /may be (missing|outdated)/.test(warning));
    return warnings.filter((warning) => warning !== OUTDATED || !isExplained);
}

/**
 * Replaces the content of a notice with the warnings of some answers, and hides the notice if there are none.
 * @type {(element: HTMLElement, ...answers: Parameters<typeof warningsOf>) => HTMLElement}
 */
export function warn(element, ...answers) {
    const text = warningsOf(...answers).join(' ');
    // A screen reader would announce the same text again.
    if (element.textContent !== text) put(element, unbroken(text));
    element.hidden = !text;
    return element;
}

/** @param {Parameters<typeof warningsOf>} answers */
export const notice = (...answers) => warn(el('p', { class: 'notice', role: 'status' }), ...answers);
