// @ts-check
// What needs attention on Today, as far as the console's own node knows. Shops asks every site, and so knows more.

import { dayOf, nowMs, startOf, when } from './days.js';
import { count, el, list, sum, unitName } from './dom.js';
import { nameAndHome } from './rights.js';
import { byNumber, isCutOff, STATES } from './sites.js';

/** The use of an allowance from which a shop needs a person, in percent. */
export const NEARLY_USED = 80;

/** @typedef {{ kind: 'bad' | 'waits', title: string, detail?: string, href: string }} Item */

/** @type {(kind: Item['kind'], title: string, detail?: string, href?: string) => Item} */
const item = (kind, title, detail, href = '#/shops') => ({ kind, title, detail, href });

/** @type {(names: string[], state: string) => string} */
const are = (names, state) => `${list(names)} ${names.length === 1 ? 'is' : 'are'} ${state}`;

/**
 * Returns true if a closed site should have opened again. It may have started without a connection, and cannot say so.
 * @param {NonNullable<NodeStatus['off']>} off
 */
export const isOverdue = (off) => off.last_heard_ms < startOf(dayOf(nowMs()), -1);

/** @type {(nodes: Record<string, NodeStatus>, site: string) => (Item | false)[]} */
function aboutOwnSite(nodes, site) {
    const { state, reason, log = 0, allowance } = nodes[site];
    const isOffline = isCutOff(site, nodes);
    return [
        isOffline && item('bad', 'This site has no connection', `${count(log, 'entry', 'entries')} unsettled`),
        state !== 'ready' && item(state === 'stopped' ? 'bad' : 'waits', `This site is ${STATES[state] ?? state}`, reason),
        state === 'ready' && !isOffline && Boolean(reason) && item('waits', 'This site reports a problem', reason),
        (allowance?.used_percent ?? 0) >= NEARLY_USED && !allowance?.waiting && item('waits', 'This site is near its daily limit', `${allowance?.used_percent} % used`),
    ];
}

/** @type {(nodes: Record<string, NodeStatus>) => (Item | false)[]} */
function aboutOtherSites(nodes) {
    const absent = Object.keys(nodes).filter((name) => nodes[name].state === 'unreachable').sort(byNumber);
    const missing = absent.filter((name) => !nodes[name].off?.settled);
    const overdue = absent.filter((name) => nodes[name].off?.settled && isOverdue(nodes[name].off));

    const heard = missing.length === 1 && nodes[missing[0]].off?.last_heard_ms;
    return [
        missing.length > 0 && item('bad', are(missing, 'unreachable'), `${heard ? `Last seen ${when(heard)}. ` : ''}Sales may be missing.`),
        overdue.length > 0 && item('waits', are(overdue, 'still closed'), 'Not seen today or yesterday.'),
    ];
}

/** @type {(floats: Debts[]) => (Item | false)[]} */
function aboutFloats(floats) {
    const sitesOf = (/** @type {Debts[]} */ some) => list([...new Set(some.map(({ float }) => nameAndHome(float)[1]))]);
    const address = (/** @type {Debts[]} */ [{ float }]) => `#/advances?${new URLSearchParams({ float })}`;

    const lenders = floats.filter(({ debtors }) => debtors > 0);
    const advances = [...new Set(lenders.map(({ float }) => unitName(float)))].map((unit) => {
        const some = lenders.filter(({ float }) => unitName(float) === unit);
        const owed = sum(some.reduce((total, debts) => total + BigInt(debts.owed_text), 0n), some[0].float);
        const customers = count(some.reduce((total, { debtors }) => total + debtors, 0), 'customer');
        return item('waits', `${owed} in open advances`, `${customers} at ${sitesOf(some)}`, address(some));
    });

    const low = floats.filter((debts) => BigInt(debts.balance_text) < BigInt(debts.limit_text ?? 0));
    return [...advances, low.length > 0 && item('waits', `The float is low at ${sitesOf(low)}`, 'It may not cover a sale while the site is offline.', address(low))];
}

/**
 * Returns the list of what needs attention, the most urgent first.
 * @param {object} known
 * @param {Record<string, NodeStatus>} known.nodes
 * @param {string} known.site The node that serves the page.
 * @param {(Debts | string)[]} known.floats A text says why a float could not be read.
 * @param {string[]} known.limited The sites whose payments are waiting for a daily limit.
 */
export function attentionList({ nodes, site, floats, limited }) {
    const debts = floats.filter((answer) => typeof answer !== 'string');
    const waiting = [...new Set([...limited, ...nodes[site].allowance?.waiting ? [site] : []])];
    const items = [
        ...aboutOwnSite(nodes, site),
        // A site that is offline cannot know whether the others are.
        ...isCutOff(site, nodes) ? [] : aboutOtherSites(nodes),
        waiting.length > 0 && item('bad', are(waiting, 'at the daily limit'), 'Payments are waiting to be settled.'),
        ...aboutFloats(debts),
        ...floats.map((answer) => typeof answer === 'string' && answer !== '' && item('waits', answer, undefined, '#/advances')),
    ].filter((one) => one !== false).sort((one, other) => Number(other.kind === 'bad') - Number(one.kind === 'bad'));

    if (items.length) {
        return el('ul', {}, items.map(({ kind, title, detail, href }, number) => el('li', { class: kind },
            el('a', { id: `attention-${number}`, href }, title), detail && el('small', {}, detail))));
    }

    const all = Object.keys(nodes).length;
    const online = Object.values(nodes).filter(({ state }) => state !== 'unreachable').length;
    const facts = [`${online} of ${count(all, 'site')} online`, online < all && `${all - online} closed`, debts.length > 0 && 'no open advances'];
    return el('ul', {}, el('li', { class: 'good' }, el('a', { id: 'attention-none', href: '#/shops' }, 'Nothing right now'),
        el('small', {}, facts.filter(Boolean).join(', '))));
}
