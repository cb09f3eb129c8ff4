// @ts-check
// The state of all sites in little space: the voters one by one, and the others as a row of names.

import { ask, Failed } from './ask.js';
import { count, el } from './dom.js';
import { NO_ANSWER } from './wording.js';

/** @typedef {Record<string, NodeStatus>} Nodes */

/** @type {Record<string, string>} */
export const STATES = { ready: 'ready', zombie: 'catching up', baby: 'new', stopped: 'stopped', unreachable: 'off' };

/** @type {(one: string, other: string) => number} */
export const byNumber = new Intl.Collator('en', { numeric: true }).compare;

/** The id of the ledger, as of the last read of the own site. */
let ledgerId = '';

/** @param {boolean} isFresh If true, the node is asked even if the id is known. */
export async function readLedgerId(isFresh) {
    if (isFresh || !ledgerId) await readOwnSite();
    return ledgerId;
}

/**
 * Returns all sites as this console's node knows them. No other site is asked, so one with a link is only `connected`.
 * The node's own status has its `concerns` about shops.
 * @returns {Promise<Nodes>}
 */
export async function readOwnSite() {
    /** @type {OwnSite} */
    const { node, ledger, status, sites_off: unlinked, shops = {}, concerns } = await ask('/page/site.json');
    if (!status) throw new Failed(0, NO_ANSWER);
    ledgerId = ledger;
    return Object.fromEntries([
        [node, { ...status, concerns }],
        ...(status.peers_up ?? []).map((name) => [name, { state: 'connected', shop: shops[name] }]),
        ...Object.entries(unlinked).map(([name, off]) => [name, { state: 'unreachable', off }]),
    ]);
}

/**
 * Returns the nodes that vote, as the one with the longest chain knows them. All vote unless voters were named.
 * @param {Nodes} nodes
 */
export function votersOf(nodes) {
    const [newest] = Object.values(nodes).filter((node) => node.voters).sort((one, other) => (other.height ?? 0) - (one.height ?? 0));
    return Object.keys(nodes).filter((name) => newest?.voters?.includes(name) ?? true);
}

/**
 * Returns true if a node that answers has no link to a majority of the voters.
 * @type {(name: string, nodes: Nodes) => boolean}
 */
export function isCutOff(name, nodes) {
    const [voters, peers] = [votersOf(nodes), nodes[name]?.peers_up];
    return peers != null && voters.filter((voter) => voter === name || peers.includes(voter)).length * 2 <= voters.length;
}

/**
 * Returns the warnings for the staff of a site that is offline.
 * @type {(site: string, nodes: Nodes) => string[]}
 */
export const offlineWarnings = (site, nodes) => (isCutOff(site, nodes) ? ['This site is offline.', 'It keeps selling, and settles later.'] : []);

/** @type {(name: string, nodes: Nodes) => { text: string, kind: string }} */
function condition(name, nodes) {
    const { state, reason, off } = nodes[name];
    if (state === 'unreachable') return { text: off?.settled ? 'closed with everything settled' : 'unreachable', kind: 'off' };
    if (state === 'connected') return { text: state, kind: 'good' };
    if (state !== 'ready') return { text: STATES[state] ?? state, kind: state === 'stopped' ? 'bad' : 'waits' };
    if (isCutOff(name, nodes)) return { text: 'offline', kind: 'waits' };
    return reason ? { text: reason, kind: 'waits' } : { text: 'ready', kind: 'good' };
}

/**
 * Returns the sites without a vote, if there are any. It is normal that they are off.
 * @param {Nodes} nodes
 */
export function otherSites(nodes) {
    const voters = votersOf(nodes);
    const names = Object.keys(nodes).filter((name) => !voters.includes(name)).sort(byNumber);
    const away = names.filter((name) => nodes[name].state === 'unreachable');
    const closed = away.filter((name) => nodes[name].off?.settled);
    // A site that is offline itself cannot know whether the others are.
    const absent = Object.keys(nodes).some((name) => nodes[name].peers_up && !isCutOff(name, nodes)) ? 'offline' : 'unreachable';
    return names.length > 0 && el('section', {},
        el('h2', {}, 'Sites without a vote ', el('small', {}, `${names.length - away.length} online, ${away.length - closed.length} ${absent}`, closed.length > 0 && `, ${closed.length} closed`)),
        el('ul', { class: 'chips' }, names.map((name) => {
            const { text, kind } = condition(name, nodes);
            const state = closed.includes(name) ? 'closed' : kind === 'off' ? absent : text;
            return el('li', { class: kind, title: text }, name, kind !== 'good' && el('small', {}, ` ${state}`));
        })));
}

/**
 * @param {Nodes} nodes
 * @param {string} site The node that serves the page.
 */
export function sites(nodes, site) {
    const others = otherSites(nodes);
    return [el('section', {}, el('h2', {}, others ? 'Voters' : 'Sites'), el('ul', { class: 'sites' }, votersOf(nodes).sort(byNumber).map((name) => {
        const [{ text, kind }, { log }] = [condition(name, nodes), nodes[name]];
        return el('li', { class: kind === 'off' && !nodes[name].off?.settled ? 'bad' : kind }, el('strong', {}, name), name === site && el('small', {}, ' this site'),
            el('span', {}, text, log ? `, ${count(log, 'entry', 'entries')} unsettled` : ''));
    }))), others];
}
