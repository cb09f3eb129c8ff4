// @ts-check
// The outstanding balance of all cards, which the business owes its customers.
//
// Its report scans every account, so it is read only when Today opens, on request, after a float has moved, and
// while it is incomplete.

import { ask, Failed } from './ask.js';
import { dayOf, nowMs, period } from './days.js';
import { el, list, put, released, sum, unitName } from './dom.js';
import { badge, readPage } from './list.js';
import { coverCards, nameAndHome, readsAll } from './rights.js';
import { byNumber } from './sites.js';
import { till } from './till.js';
import { warningsOf } from './warnings.js';

/** Number of accounts whose names are checked in the first request. */
const FIRST_PAGE = 1000;

/** With more sites, their shares are left to the report. */
const SITES_SHOWN = 5;

/**
 * Returns true for the main unit. The prefix of any other unit also covers the business's own pool of points or stock.
 * @param {string | ReportLine} counted
 */
const isMoney = (counted) => unitName(counted) === unitName();

/** A token may name the accounts of its shop by a pattern, too. */
const cardPrefixes = () => till.prefixes().filter((prefix) => isMoney(prefix) && coverCards([prefix.replace(/[\W_]+$/, '')]));

/** @param {string} account */
const prefixOf = (account) => cardPrefixes().find((prefix) => account.startsWith(prefix));

/**
 * Returns which accounts have a text in their names: 'none', only 'cards', or 'others' too. The report cannot filter by
 * prefix, and `card-` is also a part of `discard-bin`.
 * @type {(text: string, texts: string[]) => Promise<'none' | 'cards' | 'others'>}
 */
async function matchesOf(text, texts) {
    const isCountedOnce = (/** @type {string} */ account) => texts.filter((one) => account.toLowerCase().includes(one.toLowerCase())).length === 1;

    /** @type {Page<ListedAccount>} */
    let page = await readPage('accounts', { contains: text }, {}, FIRST_PAGE);
    if (!page.rows.length) return 'none';

    let skipped = '';
    while (page.rows.every(({ account }) => prefixOf(account) && isCountedOnce(account))) {
        if (!page.next) return 'cards';

        // A site's cards are adjacent in the list, so one request skips them all.
        const last = page.rows[page.rows.length - 1].account;
        const end = `${prefixOf(last)}zz@${nameAndHome(last)[1]}`;
        page = await readPage('accounts', { contains: text }, { ...page.next, ...(end !== skipped && { after: end }) }, 1);
        skipped = end;
    }
    return 'others';
}

/**
 * Returns the lines of the report that add up to all cards, and its answers.
 * @type {(sites: string[]) => Promise<{ lines: ReportLine[], answers: PeriodReport[], hasCards: boolean }>}
 */
async function readCards(sites) {
    // The report for `gift-` includes `egift-`.
    const prefixes = cardPrefixes();
    const texts = prefixes.filter((prefix) => !prefixes.some((other) => other !== prefix && prefix.includes(other)));
    const today = dayOf(nowMs());

    /** @type {Map<string, ReportLine>} */
    const lines = new Map();
    const answers = [];
    const matches = [];
    for (const text of texts) matches.push(await matchesOf(text, texts));

    // In a report by site, a text in the name of a site would select that site.
    const namesSite = texts.some((text) => sites.some((site) => site.toLowerCase().includes(text.toLowerCase())));
    const by = namesSite || matches.includes('others') ? 'account' : 'site';

    for (const [number, contains] of texts.entries()) {
        if (matches[number] === 'none') continue;

        const query = new URLSearchParams({ ...period(today, today), by, contains, unsettled: 'true', within_ms: '60000' });
        /** @type {PeriodReport} */
        const answer = await ask(`/v1/report?${query}`, undefined, 120_000);
        answers.push({ ...answer, notice: undefined });

        for (const line of answer.lines.filter(isMoney)) {
            const { account, site = '' } = line;
            if (account && prefixOf(account)) lines.set(account, { ...line, site: nameAndHome(account)[1] });
            // The line of new money is in brackets, and is no site.
            if (!account && !site.startsWith('(')) lines.set([contains, site].join(), line);
        }
    }
    return { lines: [...lines.values()], answers, hasCards: lines.size > 0 || matches.includes('cards') };
}

/** @param {ReportLine[]} lines */
const totalOf = (lines) => sum(lines.reduce((total, line) => total + BigInt(line.after_text), 0n));

/** @param {ReportLine[]} lines */
function shares(lines) {
    const sites = [...new Set(lines.map(({ site = '' }) => site))].sort(byNumber);
    return sites.length > 1 && sites.length <= SITES_SHOWN && el('dl', { class: 'shares' },
        sites.flatMap((site) => [el('dt', {}, `Issued at ${site}`), el('dd', {}, totalOf(lines.filter((line) => line.site === site)))]));
}

/**
 * Returns the tile, the function that fills it, and one that returns true if the tile is empty, incomplete or outdated.
 * @param {Visit} visit
 */
export function outstandingTile({ rights, sites }) {
    const content = el('div', { role: 'status' }, el('small', {}, 'Adding up…'));
    const button = el('button', { class: 'small', 'aria-busy': 'true', click: () => button.ariaBusy === 'true' || read() }, 'Refresh');
    const element = el('section', { class: 'tile outstanding' }, el('h2', {}, 'Outstanding on cards'), button, content);

    let needsReading = true;
    let isReading = false;
    const figures = async () => {
        const time = new Date(nowMs()).toLocaleString(undefined, { dateStyle: 'medium', timeStyle: 'short' });
        const { lines, answers, hasCards } = await readCards(sites);
        const warnings = warningsOf(...answers);
        element.hidden = !hasCards;
        needsReading ||= warnings.length > 0;

        const whose = readsAll(rights) ? 'all cards' : 'the cards that you may read';
        const patterns = list(cardPrefixes().map((prefix) => `${prefix}*`));
        return [el('strong', {}, totalOf(lines).replaceAll('\u00a0', ' ')), warnings.length > 0 && badge('incomplete', 'waits'),
            el('small', { title: patterns }, `on ${whose}, as of ${time}`), warnings.length > 0 && el('small', {}, warnings.join(' ')), shares(lines)];
    };

    const read = async () => {
        button.ariaBusy = 'true';
        isReading = true;
        needsReading = false;
        const shown = await figures().catch((error) => {
            if (!(error instanceof Failed)) throw error;
            return el('small', {}, `The cards could not be added up. ${error.message}`);
        });
        await released();
        put(content, shown);
        button.ariaBusy = 'false';
        isReading = false;
    };
    const markOutdated = () => { needsReading = true; };
    return { element, read, markOutdated, needsReading: () => needsReading && !isReading };
}
