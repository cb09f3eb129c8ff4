// @ts-check
// The table of all sites. Those that need a person come first.

import { debtsTo, findFloats } from './advances.js';
import { ask, Failed } from './ask.js';
import { forUser, isOverdue, NEARLY_USED, overdueAdvice, overdueTitle } from './attention.js';
import { dayOf, nowMs, period, when } from './days.js';
import { count, el, isolated, put, released, sleep, sum } from './dom.js';
import { field } from './forms.js';
import { badge, table, tile } from './list.js';
import { isCashier, nameAndHome, readsAll } from './rights.js';
import { SalesChoice } from './sales.js';
import { byNumber, isCutOff, STATES, votersOf } from './sites.js';
import { netOf, readTurnover, turnoverTiles } from './turnover.js';
import { notice, warn } from './warnings.js';

const LOOK_MS = 3000;

/** Each float takes a request. So many are sent at a time, and each makes the pause between two rounds longer. */
const [FLOATS_AT_ONCE, FLOAT_PAUSE_MS] = [3, 200];

/** The kinds of conditions, the most urgent first. The first two need a person. */
const KINDS = ['bad', 'waits', 'good', 'closed'];

/** @typedef {{ text: string, kind: string, why?: string }} Condition */
/** @typedef {Condition & { name: string, votes: boolean, heard: string, turnover: TurnoverLine[], floats: Debts[], allowance: NodeStatus['allowance'], report: NodeStatus['report'], concerns: Concern[] }} Shop */

/** @type {(name: string, nodes: Record<string, NodeStatus>, isLinked: boolean, floats: Debts[], concerns: Concern[]) => Condition} */
function condition(name, nodes, isLinked, floats, concerns) {
    const { state, reason, off, log, allowance, access, report, overdue = [] } = nodes[name];
    if (state === 'outside' || concerns.some((one) => one.is_problem)) {
        const text = state === 'outside' ? STATES.baby : report?.state === 'stopped' ? STATES.stopped : 'cannot sell';
        return { text, kind: state === 'outside' ? 'waits' : 'bad' };
    }
    if (allowance?.waiting) return { text: 'at its limit', kind: 'bad', why: `${count(allowance.waiting, 'entry', 'entries')} waiting` };
    if (state === 'unreachable' && !isLinked) {
        if (!off?.settled) return { text: 'offline', kind: 'bad', why: 'sales may be missing' };
        return { text: 'closed', kind: isOverdue(off) || concerns.length ? 'waits' : 'closed', why: `everything settled${isOverdue(off) ? ', but not seen since' : ''}` };
    }
    if (state === 'stopped') return { text: STATES[state], kind: 'bad', why: reason };
    if (isCutOff(name, nodes)) return { text: 'offline', kind: 'bad', why: `${count(log ?? 0, 'entry', 'entries')} unsettled` };
    if (state === 'baby' || state === 'zombie') return { text: STATES[state], kind: 'waits', why: reason };
    const nearLimit = allowance && allowance.used_percent >= NEARLY_USED ? 'near its limit' : undefined;
    const blocked = overdue.length > 0 ? overdue.map((work) => `${overdueTitle(work)}. ${overdueAdvice(work)}`).join(' ') : undefined;
    const why = reason ?? nearLimit ?? access?.trouble ?? blocked ?? (!report && floats.some((one) => BigInt(one.balance_text) < BigInt(one.limit_text ?? 0)) ? 'its float is low' : undefined);
    return { text: 'online', kind: why || concerns.length ? 'waits' : 'good', why };
}

/** @type {(nodes: Record<string, NodeStatus>, lines: TurnoverLine[], debts: Debts[], allConcerns: Concern[]) => Shop[]} */
function shopsOf(nodes, lines, debts, allConcerns) {
    const [voters, linked] = [votersOf(nodes), new Set(Object.values(nodes).flatMap((node) => node.peers_up ?? []))];
    /** @type {Record<string, NodeStatus>} */
    const withNewcomers = { ...Object.fromEntries(allConcerns.map(({ site }) => [site, { state: 'outside' }])), ...nodes };
    return Object.entries(withNewcomers).map(([name, { state, off, allowance, report }], _, all) => {
        const concerns = allConcerns.filter(({ site }) => site === name);
        const floats = debts.filter(({ float }) => nameAndHome(float)[1] === name);
        const heard = state !== 'unreachable' || linked.has(name) ? 'now' : off ? when(off.last_heard_ms) : 'unknown';
        const votes = voters.length < all.length && voters.includes(name);
        return { name, votes, heard, floats, allowance, report, concerns, turnover: lines.filter(({ site }) => site === name), ...condition(name, withNewcomers, linked.has(name), floats, concerns) };
    }).sort((one, other) => KINDS.indexOf(one.kind) - KINDS.indexOf(other.kind) || byNumber(one.name, other.name));
}

/**
 * Returns the first column, with a link to the report of each site whose sales the user may read.
 * @type {(readable: string[]) => Column<Shop>}
 */
const nameColumn = (readable) => ({ head: 'Site', role: 'title', cell: ({ name, votes }) => [
    readable.includes(name) ? el('a', { id: `site-${name}`, class: 'unbroken', href: `#/report?${new URLSearchParams({ site: name })}` }, name) : el('span', { class: 'unbroken' }, name),
    votes && ' ', votes && el('small', { class: 'unbroken' }, 'voter')] });

/** @type {Column<Shop>[]} */
const COLUMNS = [
    { head: 'State', cell: ({ text, kind, why, concerns }) => [badge(text, kind), why && el('small', {}, why), ...concerns.map((one) => el('div', {}, el('small', {}, isolated(one.text))))] },
    { head: 'Last seen', role: 'figure', cell: ({ heard }) => heard },
    { head: 'Net sales today', role: 'sum', cell: ({ turnover }) => turnover.map((line) => el('div', {}, sum(netOf(line).amount, line))) },
    { head: 'Open advances', role: 'figure', cell: ({ floats }) => floats.filter(({ debtors }) => debtors > 0)
        .map(({ float, owed_text: owed }) => el('div', {}, el('a', { id: `owed-${float}`, href: `#/advances?${new URLSearchParams({ float })}` }, sum(owed, float)))) },
    { head: 'Float', role: 'figure', cell: ({ floats }) => floats.map(({ float, balance_text: left }) => el('div', {}, sum(left, float))) },
];

/** @type {Column<Shop>} */
const ALLOWANCE = { head: 'Allowance used', role: 'figure', cell: ({ allowance }) => allowance && el('span', { title: allowance.text }, `${allowance.used_percent} %`) };

/** @type {(report: NonNullable<NodeStatus['report']>) => HTMLElement} */
function box({ program, free_bytes: free, certificate_end_s: end, clock_ms: clock, received_ms: received }) {
    const minutes = Math.trunc((clock - received) / 60_000);
    const days = Math.trunc(Math.abs(minutes) / (24 * 60));
    const apart = days > 1 ? count(days, 'day', 'days') : count(Math.abs(minutes), 'minute', 'minutes');
    const facts = [
        free != null && `${(free / 2 ** 30).toFixed(1)} GiB free`,
        end != null && ['certificate until ', el('span', { class: 'unbroken' }, dayOf(end * 1000))],
        minutes !== 0 && `clock ${apart} ${minutes > 0 ? 'ahead' : 'behind'}`,
    ];
    return el('small', { title: `Reported ${when(received)}` }, isolated(program), facts.filter(Boolean).flatMap((fact) => [', ', fact].flat()));
}

/** @type {Column<Shop>} */
const BOX = { head: 'Server', cell: ({ report }) => report && box(report) };

/**
 * @param {HTMLElement} root
 * @param {Visit} visit
 */
export function shops(root, visit) {
    const { rights, site } = visit;
    const choice = new SalesChoice(visit);
    const [warning, tiles, rows, hint] = [notice(), el('div', { class: 'tiles' }), el('div', { class: 'rows shops' }), el('span')];
    /** @type {{ nodes: Record<string, NodeStatus>, concerns: Concern[], turnover?: Turnover, debts: Map<string, Debts>, search: string }} */
    const known = { nodes: {}, concerns: [], debts: new Map(), search: '' };
    const draw = async () => {
        await released();
        const all = shopsOf(known.nodes, known.turnover?.lines ?? [], [...known.debts.values()], known.concerns);
        if (!all.length) return;
        const number = (/** @type {string} */ wanted) => all.filter(({ kind }) => kind === wanted).length;
        put(tiles, tile('Need attention', `${number('bad') + number('waits')} of ${all.length}`, `${all.filter(({ text }) => text === 'online').length} online, ${number('closed')} closed`),
            known.turnover && turnoverTiles(known.turnover.totals, choice.sales('')));
        const found = all.filter(({ name }) => name.toLowerCase().includes(known.search));
        const columns = [nameColumn(readsAll(rights) ? Object.keys(known.nodes) : choice.sites), ...COLUMNS, ...(all.some(({ allowance }) => allowance) ? [ALLOWANCE] : []), ...(!isCashier(rights) && all.some(({ report }) => report) ? [BOX] : [])];
        put(rows, found.length ? table(columns, found) : el('p', { class: 'empty' }, 'No site was found.'));
    };
    const readSites = async () => {
        const today = dayOf(nowMs());
        const { name, where, canSum } = choice.sales('');
        put(hint, name && canSum ? `Sales are today’s payments to the account “${name}” ${where}. ` : 'Enter the name of the sales account to count only sales. ');
        try {
            const { nodes, concerns = [] } = await ask('/v1/status');
            Object.assign(known, forUser(rights, nodes, concerns));
            known.turnover = canSum ? await readTurnover(period(today, today), 'site', name) : undefined;
            warn(warning, known.turnover);
        } catch (error) {
            if (!(error instanceof Failed)) throw error;
            warn(warning, `These figures are not up to date. ${error.message}`);
        }
        await draw();
    };
    const readFloats = async () => {
        const { all: waiting } = await findFloats(site, known.nodes).catch(() => ({ all: [] }));
        await Promise.all(Array.from({ length: FLOATS_AT_ONCE }, async () => {
            for (let float = waiting.shift(); float && root.isConnected && !document.hidden; float = waiting.shift()) {
                const debts = await debtsTo(float, { count: '1' }).catch(() => null);
                if (debts) known.debts.set(float, debts);
                else known.debts.delete(float);
            }
        }));
        await draw();
        await sleep(known.debts.size * FLOAT_PAUSE_MS);
    };
    const search = field('Search', 'search', { type: 'search', input: (/** @type {{ target: HTMLInputElement }} */ { target }) => {
        known.search = target.value.trim().toLowerCase();
        draw();
    } });
    root.append(el('div', { class: 'heading' }, el('h1', {}, 'Shops'), choice.form(readSites)), warning, tiles,
        el('div', { class: 'filters', role: 'search', 'aria-label': 'Filters' }, search), rows, el('p', { class: 'footnote' }, hint, choice.changeButton));
    [readSites, readFloats].forEach(async (read) => {
        for (; root.isConnected; await sleep(LOOK_MS)) if (!document.hidden) await read();
    });
}
