// @ts-check
// The chain below the diagram: its last blocks, and the contents of any block.

import { ask, keepTrying } from './ask.js';
import { accountLink, count, el, entryText, placeInHistory, put, sum } from './dom.js';
import { field } from './forms.js';

/** @typedef {{ id: string, origin: string, seq: number }} Entry */
/** @typedef {{ height: number, hash: string, parent: string, entries: Entry[], more?: number }} Block */
/** @typedef {Pick<ReportLine, 'account' | 'before_text' | 'unit'>} Opening */

/** The number of entries or opening balances that an opened block lists. */
const LISTED_MAX = 20;

/**
 * Returns the accounts that had money in block 0, which are the balances before the earliest period of a report.
 * @returns {Promise<Opening[]>}
 */
async function readOpenings() {
    /** @type {PeriodReport} */
    const { lines } = await ask('/v1/report?from_ms=0&to_ms=1&by=account&within_ms=60000', undefined, 120_000);
    return lines.filter(({ before_text: before }) => before !== '0');
}

export class Chain {
    /** @type {Block[]} */
    #blocks = [];
    #example;
    #list = el('ol', { class: 'chain', 'aria-label': 'The chain, the newest block first' });
    #opened = el('div', { class: 'block', id: 'block', 'aria-live': 'polite' });

    element = el('section', { class: 'blocks' }, el('h2', {}, 'The last blocks of the chain'), this.#list, this.#opened);

    /** @param {{ openings: Opening[] }} [example] An example is in no ledger, so it has no pages and no older blocks. */
    constructor(example) {
        this.#example = example;
    }

    /**
     * @param {Block[]} blocks
     * @param {number} [subject] The height of the block that is being explained.
     */
    show(blocks, subject) {
        this.#blocks = blocks;
        const older = (blocks[0]?.height ?? 0) - 1;
        /** @type {(height: number, label: unknown[]) => HTMLElement} */
        const item = (height, label) => el('li', {}, el('button', {
            id: `block-${height}`, class: height === subject && 'subject', click: () => this.#open(height), 'aria-controls': 'block',
        }, label));

        put(this.#list,
            [...blocks].reverse().map(({ height, hash, entries, more = 0 }) => item(height, [
                el('strong', {}, `Block ${height}`), el('code', {}, hash.slice(0, 8)),
                el('span', {}, height === 0 ? 'the beginning' : count(entries.length + more, 'entry', 'entries')),
            ])),
            older >= 0 && item(older, [el('strong', {}, 'Older blocks'), el('span', {}, older ? `0 to ${older}` : 'the beginning')]));
    }

    /** After Back, opens the block that the reader has left. */
    reopen() {
        const { block } = placeInHistory();
        if (block === undefined) return;
        this.#open(block);
        this.#opened.scrollIntoView({ block: 'center' });
    }

    /** @param {number} height */
    #open(height) {
        const place = Object.assign(placeInHistory(), { block: height });
        const contents = el('div', {}, 'One moment…');
        const close = () => {
            place.block = undefined;
            put(this.#opened);
            document.getElementById(`block-${height}`)?.focus();
        };
        put(this.#opened, el('h3', {}, `Block ${height}`), contents,
            el('div', { class: 'actions' }, !this.#example && this.#navigation(height), el('button', { click: close }, 'Close')));

        keepTrying(contents, async () => {
            const block = this.#blocks.find((one) => one.height === height) ?? await ask(`/v1/blocks/${height}`);
            put(contents, height ? this.#contentsOf(block) : this.#beginning(block, this.#example?.openings ?? await readOpenings()));
        });
    }

    /** @param {number} height */
    #navigation(height) {
        const submit = (/** @type {Event} */ event) => {
            event.preventDefault();
            this.#open(form.block.valueAsNumber);
        };
        const form = el('form', { submit },
            height > 0 && el('button', { type: 'button', id: 'block-before', click: () => this.#open(height - 1) }, 'Previous block'),
            field('Block number', 'block', { id: 'block-number', type: 'number', min: 0, required: true, value: height }),
            el('button', { id: 'block-open' }, 'Open'));
        return form;
    }

    /** @param {Block} block */
    #contentsOf({ hash, parent, entries, more = 0 }) {
        /** @param {Entry} entry */
        const row = (entry) => [
            el(this.#example ? 'span' : 'a', { class: 'entry', href: !this.#example && `#/payments/${entry.id}` }, entryText(entry)),
            ` approved by ${entry.origin} as its entry ${entry.seq}`,
        ];
        return [el('p', {}, 'Hash ', el('code', {}, hash), ', which covers the block before: ', el('code', {}, parent.slice(0, 8)), '.'),
            ...firstOf(entries, row, more)];
    }

    /** @type {(block: Block, openings: Opening[]) => unknown[]} */
    #beginning({ hash }, openings) {
        /** @param {Opening} opening */
        const row = (opening) => {
            const account = String(opening.account).replace(/^(.+)@\1$/, '$1');
            return [this.#example ? account : accountLink(account), ` opens with ${sum(opening.before_text, opening)}`];
        };
        return [el('p', {}, 'Hash ', el('code', {}, hash), `, which covers the opening balances${openings.length ? ':' : '. They are all 0.'}`),
            ...firstOf(openings, row, 0), !this.#example && 'demo' in document.body.dataset && beyondTour(openings)];
    }
}

/**
 * Returns the reason why a demo begins with more money than the tour, or nothing if it has no floats.
 * @param {Opening[]} openings
 */
function beyondTour(openings) {
    const reason = 'The demo also has a float at each site, out of which the site lends while it is offline, and money for cards.';
    const hasFloats = openings.some(({ account }) => account?.startsWith('float@'));
    return hasFloats && el('p', {}, `This is more than the tour’s 300, which counts only the sites’ own accounts. ${reason}`);
}

/**
 * Lists the first of some items, and counts the rest together with `more` that were not read.
 * @type {<Item>(items: Item[], row: (item: Item) => unknown[], more: number) => unknown[]}
 */
function firstOf(items, row, more) {
    const shown = items.slice(0, LISTED_MAX);
    const rest = items.length - shown.length + more;
    return [el('ul', { class: 'entries' }, shown.map((item) => el('li', {}, row(item)))), rest > 0 && el('p', {}, `And ${count(rest, 'more', 'more')}.`)];
}
