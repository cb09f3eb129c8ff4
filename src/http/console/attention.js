// @ts-check
// What needs attention on Today, as far as the console's own node knows. A voter has the same warnings about shops as
// the view Shops, which also asks the other voters.

import { DEBT_ADVICE } from './advances.js';
import { dayOf, nowMs, startOf, when } from './days.js';
import { accountLink, count, el, isolated, list, sum, unitName } from './dom.js';
import { isCashier, nameAndHome, readsAll } from './rights.js';
import { listedLink } from './rows.js';
import { byNumber, isCutOff, STATES, votersOf } from './sites.js';

/** The use of an allowance from which a shop needs a person, in percent. */
export const NEARLY_USED = 80;

/** The warnings of more shops than this are left to Shops. */
const SHOPS_SHOWN = 3;

/** @typedef {{ kind: 'bad' | 'waits', title: string, detail?: string | string[], href: string }} Item */

/** @type {(kind: Item['kind'], title: string, detail?: Item['detail'], href?: string) => Item} */
const item = (kind, title, detail, href = '#/shops') => ({ kind, title, detail, href });

/** @type {(names: string[], state: string) => string} */
const are = (names, state) => `${list(names)} ${names.length === 1 ? 'is' : 'are'} ${state}`;

/**
 * Returns true if a closed site should have opened again. It may have started without a connection, and cannot say so.
 * @param {NonNullable<NodeStatus['off']>} off
 */
export const isOverdue = (off) => off.last_heard_ms < startOf(dayOf(nowMs()), -1);

/**
 * For a cashier, removes what only an operator can act on, such as warnings about keys and certificates.
 * @param {Rights} rights
 * @param {Record<string, NodeStatus>} nodes
 * @param {Concern[]} concerns
 * @returns {{ nodes: Record<string, NodeStatus>, concerns: Concern[] }}
 */
export const forUser = (rights, nodes, concerns) => (!isCashier(rights) ? { nodes, concerns } : {
    nodes: Object.fromEntries(Object.entries(nodes).map(([name, node]) => [name, { ...node, access: undefined, overdue: undefined }])),
    concerns: concerns.filter((one) => one.is_problem),
});

/** @type {(nodes: Record<string, NodeStatus>, site: string) => (Item | false)[]} */
function aboutOwnSite(nodes, site) {
    const { state, reason, log = 0, allowance, access } = nodes[site];
    const isOffline = isCutOff(site, nodes);
    return [
        isOffline && item('bad', 'This site has no connection', `${count(log, 'entry', 'entries')} unsettled. Sales and advances of other sites may be missing.`),
        state !== 'ready' && item(state === 'stopped' ? 'bad' : 'waits', `This site is ${STATES[state] ?? state}`, reason),
        state === 'ready' && !isOffline && Boolean(reason) && item('waits', 'This site reports a problem', reason),
        (allowance?.used_percent ?? 0) >= NEARLY_USED && !allowance?.waiting && item('waits', 'This site is near its daily limit', `${allowance?.used_percent} % used`),
        Boolean(access?.trouble) && item('waits', 'This site has a warning', access?.trouble),
    ];
}

/** @type {(nodes: Record<string, NodeStatus>) => (Item | false)[]} */
function aboutOtherSites(nodes) {
    const absent = Object.keys(nodes).filter((name) => nodes[name].state === 'unreachable').sort(byNumber);
    const missing = absent.filter((name) => !nodes[name].off?.settled);
    const overdue = absent.filter((name) => nodes[name].off?.settled && isOverdue(nodes[name].off));

    const heard = missing.length === 1 && nodes[missing[0]].off?.last_heard_ms;
    return [
        missing.length > 0 && item('bad', are(missing, 'unreachable'), `${heard ? `Last seen ${when(heard)}. ` : ''}Sales and advances may be missing.`),
        overdue.length > 0 && item('waits', are(overdue, 'still closed'), 'Not seen today or yesterday.'),
    ];
}

/** @type {(concerns: Concern[]) => (Item | false)[]} */
function aboutConcerns(concerns) {
    const byUrgency = [...concerns].sort((one, other) => Number(other.is_problem) - Number(one.is_problem) || byNumber(one.site, other.site));
    const shops = [...new Set(byUrgency.map(({ site }) => site))];

    const items = shops.map((shop) => {
        const own = byUrgency.filter(({ site }) => site === shop);
        // Some texts expect the shop's name before them.
        const detail = own.map(({ text }) => text.replace(/^(?=has |reports)/, 'It '));
        if (own[0].is_problem) return item('bad', `${shop} cannot sell`, detail);
        return item('waits', `${shop} has ${own.length > 1 ? count(own.length, 'warning') : 'a warning'}`, detail);
    });
    if (items.length <= SHOPS_SHOWN + 1) return items;

    const others = shops.slice(SHOPS_SHOWN);
    return [...items.slice(0, SHOPS_SHOWN), item(items[SHOPS_SHOWN].kind, `${others.length} more shops have warnings`, list(others))];
}

/** @type {(nodes: Record<string, NodeStatus>, waiting: string[]) => (Item | false)[]} */
function aboutConnectedShops(nodes, waiting) {
    const shops = Object.keys(nodes).filter((name) => nodes[name].shop).sort(byNumber);
    const nearLimit = shops.filter((name) => (nodes[name].shop?.used_percent ?? 0) >= NEARLY_USED && !waiting.includes(name));
    const starting = ['baby', 'zombie'].map((state) => {
        const some = shops.filter((name) => nodes[name].shop?.state === state);
        return some.length > 0 && item('waits', are(some, STATES[state]));
    });
    return [...starting, nearLimit.length > 0 && item('waits', are(nearLimit, 'near the daily limit'), `At least ${NEARLY_USED} % is used.`)];
}

/** @type {Record<string, string | undefined>} The cause of a blocked refill or sweep and its remedy, by the node's code. */
const REMEDIES = {
    source_empty: 'Its payer has insufficient funds. Top up the payer.',
    source_not_open: 'Its payer is frozen, closed or expired. Reopen the payer, or choose another one.',
    replaced: 'The card was replaced. Stop its refill, and set one for the new card.',
    rest_closed: 'The account that gets expired funds is closed. Reopen it, or change the rule.',
    money_elsewhere: 'It waits for funds from another site. Check that all sites are online.',
    site_not_heard: 'It waits for a site that may have renewed the card. Bring all sites online.',
};

/** @param {string} account */
const listedName = (account) => listedLink(account).textContent;

/** @param {Overdue} overdue */
export const overdueTitle = ({ work, count: number }) => `${count(number, `${work} is`, `${work}s are`)} blocked`;

/** @param {Overdue} overdue */
export function overdueAdvice({ count: number, account, reason = '' }) {
    const example = account ? `${number > 1 ? 'For example ' : ''}${listedName(account)}: ` : '';
    return example + (REMEDIES[reason] ?? 'Ask your operator to find the cause with paxbank doctor.');
}

/** @type {(nodes: Record<string, NodeStatus>) => Item[]} */
const aboutOverdue = (nodes) => Object.entries(nodes).flatMap(([name, node]) => (node.overdue ?? node.shop?.overdue ?? [])
    .map((work) => item('waits', `${overdueTitle(work)} at ${name}`, overdueAdvice(work), work.account && accountLink(work.account).hash)));

/** @type {(debtors: ListedAccount[]) => Item | false} */
function aboutBlockedDebtors(debtors) {
    if (!debtors.length) return false;
    const [{ account, state }] = debtors;
    const example = `${debtors.length > 1 ? 'For example, ' : ''}${listedName(account)} is ${state}. ${DEBT_ADVICE}`;
    return item('waits', `${count(debtors.length, 'debt is', 'debts are')} not being collected`, example, accountLink(account).hash);
}

/** @param {Debts[]} floats */
const sitesOf = (floats) => list([...new Set(floats.map(({ float }) => nameAndHome(float)[1]))]);

/** @param {Debts[]} floats */
const hasOverdrafts = (floats) => floats.some((debts) => debts.overdrawn_text);

/** @type {(floats: Debts[], concerns: Concern[]) => (Item | false)[]} */
function aboutFloats(floats, concerns) {
    const address = (/** @type {Debts[]} */ [{ float }]) => `#/advances?${new URLSearchParams({ float })}`;

    // Debts within overdrafts are normal, and need no attention.
    const open = (/** @type {Debts} */ debts) => BigInt(debts.owed_text) - BigInt(debts.overdrawn_text ?? 0);
    const lenders = floats.filter((debts) => open(debts) > 0n);
    const advances = [...new Set(lenders.map(({ float }) => unitName(float)))].map((unit) => {
        const some = lenders.filter(({ float }) => unitName(float) === unit);
        const owed = sum(some.reduce((total, debts) => total + open(debts), 0n), some[0].float);
        const debtors = some.reduce((total, debts) => total + debts.debtors, 0);
        const detail = hasOverdrafts(some) ? `At ${sitesOf(some)}, besides overdrafts` : `${count(debtors, 'customer')} at ${sitesOf(some)}`;
        return item('waits', `${owed} in open advances`, detail, address(some));
    });

    const isReported = (/** @type {Debts} */ { float }) => concerns.some(({ text }) => text.startsWith(`${float} `));
    const low = floats.filter((debts) => BigInt(debts.balance_text) < BigInt(debts.limit_text ?? 0) && !isReported(debts));
    return [...advances, low.length > 0 && item('waits', `The float is low at ${sitesOf(low)}`, 'It may not cover a sale while the site is offline.', address(low))];
}

/**
 * Returns the item for an empty list. Only a node that knows the health of every site can say that all is well.
 * @type {(nodes: Record<string, NodeStatus>, visit: Visit, debts: Debts[]) => HTMLElement}
 */
function allClear(nodes, { site, rights }, debts) {
    const all = Object.keys(nodes).length;
    const online = Object.values(nodes).filter(({ state }) => state !== 'unreachable').length;
    const connections = `${online} of ${count(all, 'site')} online${online < all ? `, ${all - online} closed` : ''}`;
    const exception = hasOverdrafts(debts) ? ', besides overdrafts' : '';
    const advances = debts.length > 0 ? `No open advances at ${sitesOf(debts)}${exception}. ` : '';

    // Voters do not report to each other, and a shop's cash is known only to a user who may read all accounts.
    const knowsAll = all === 1 || (votersOf(nodes).join() === site && readsAll(rights));
    const [title, detail] = knowsAll ? ['Nothing right now', `${connections}. ${advances}`] : [connections, `${advances}Shops has the health of each site.`];
    return el('li', { class: 'good' }, el('a', { id: 'attention-none', href: '#/shops' }, title), el('small', {}, detail.trim()));
}

/**
 * Returns the list of what needs attention, the most urgent first.
 * @param {Visit} visit
 * @param {object} known
 * @param {Record<string, NodeStatus>} known.nodes
 * @param {(Debts | string)[]} known.floats A text says why a float could not be read.
 * @param {ListedAccount[]} known.blockedDebtors
 * @param {string[]} known.limited The sites whose payments are waiting for a daily limit.
 */
export function attentionList(visit, { nodes: unfiltered, floats, blockedDebtors, limited }) {
    const { site, rights } = visit;
    const { nodes, concerns } = forUser(rights, unfiltered, unfiltered[site].concerns ?? []);
    const debts = floats.filter((answer) => typeof answer !== 'string');
    const waiting = [...new Set([...limited, ...unfiltered[site].access?.waiting ?? [], ...nodes[site].allowance?.waiting ? [site] : []])];

    const items = [
        ...aboutOwnSite(nodes, site),
        // A site that is offline cannot know whether the others are.
        ...isCutOff(site, nodes) ? [] : aboutOtherSites(nodes),
        waiting.length > 0 && item('bad', are(waiting, 'at the daily limit'), 'Payments are waiting to be settled.'),
        ...aboutConcerns(concerns),
        ...aboutConnectedShops(nodes, waiting),
        ...aboutOverdue(nodes),
        aboutBlockedDebtors(blockedDebtors),
        ...aboutFloats(debts, concerns),
        ...floats.map((answer) => typeof answer === 'string' && answer !== '' && item('waits', answer, undefined, '#/advances')),
    ].filter((one) => one !== false).sort((one, other) => Number(other.kind === 'bad') - Number(one.kind === 'bad'));
    if (!items.length) return el('ul', {}, allClear(nodes, visit, debts));

    return el('ul', {}, items.map(({ kind, title, detail = [], href }, number) => el('li', { class: kind },
        el('a', { id: `attention-${number}`, href }, title), [detail].flat().map((text) => el('small', {}, isolated(text))))));
}
