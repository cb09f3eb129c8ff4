// Draws the nodes and their links, the messages between them, the log of each home, and the chain.

import { count, el, entryText, put, sleep, svg } from './dom.js';
import { range } from './narration.js';

export const IS_PHONE = matchMedia('(max-width: 48rem)').matches;

/** On a phone, all is as large as elsewhere, and nearer to each other. */
const [WIDTH, HEIGHT] = IS_PHONE ? [420, 280] : [640, 320];
const FLIGHT_MS = 1000;
const REST_MS = 500;

/** How many entries of a log or a block are shown one by one. */
export const SHOWN_MAX = 6;

/** A link is labelled with its state. A label with the action of a click would be read as the opposite state. */
const LINK_STATES = { up: 'connected', down: 'down', cut: 'partitioned' };

/** The outline that is shown until the first replay. */
const OUTLINE = [
    ['Phase 1', 'One node picks a number, its ballot. A majority promises to accept no lower ballot.'],
    ['Phase 2', 'That node proposes a block with all payments, and a majority votes for it.'],
    ['Decision', 'The block is final, and every node adds it to its chain.'],
];

const isCalm = () => matchMedia('(prefers-reduced-motion: reduce)').matches;

/** Draws a state: `{ nodes: [{ name, up, state, height, says, log, waiting, actions }], links: [{ ends, up, cut, toggle }], blocks }`,
 * and among the blocks the `subject` that is being explained. */
export class Scene {
    #places = new Map();
    #radius = 0;
    #drawn = '';
    #isExample;
    #drawing = svg('svg', { role: 'group', 'aria-label': 'The nodes and their links' });
    #wires = svg('g');
    #circles = svg('g');
    #flights = svg('g', { 'aria-hidden': 'true' });
    #caption = svg('text', { class: 'replay', x: 4, y: 14 });
    #homes = el('div', { class: 'homes' });
    #chain = el('ol', { class: 'chain', 'aria-label': 'The chain, the newest block first' });
    #round = el('ol', { class: 'round' }, OUTLINE.map(([step, text]) => el('li', {}, el('strong', {}, step), el('div', {}, text))),
        el('li', { class: 'hint' }, 'The real messages of each round are replayed here.'));
    #title = el('h2', {}, 'How Paxos makes a block');
    #opened = el('div', { class: 'block', id: 'block', 'aria-live': 'polite' });

    /** The payments of an example are in no ledger, so they have no pages. */
    constructor({ isExample = false } = {}) {
        this.#isExample = isExample;
        this.#drawing.append(this.#caption, this.#wires, this.#circles, this.#flights);
        this.stage = el('div', { class: 'stage' }, this.#drawing);
        this.talk = el('section', { class: 'talk' }, this.#title, this.#round);
        this.homes = el('section', { 'aria-label': 'The homes' }, this.#homes);
        this.chain = el('section', { class: 'blocks' }, el('h2', {}, 'The last blocks of the chain'), this.#chain, this.#opened);
    }

    show(state) {
        // Do not draw the same state again, because somebody may have selected a text there.
        const drawn = JSON.stringify(state);
        if (drawn === this.#drawn) return;
        this.#drawn = drawn;
        const { nodes, links, blocks, subject } = state;
        // Fifteen voters, the maximum, also have enough room.
        this.#radius = Math.min(38, 270 / nodes.length);
        nodes.forEach((node, at) => {
            const angle = (2 * Math.PI * at) / nodes.length - Math.PI / 2;
            const room = [WIDTH / 2 - this.#radius - 40, HEIGHT / 2 - this.#radius - 16];
            this.#places.set(node.name, [WIDTH / 2 + room[0] * Math.cos(angle), HEIGHT / 2 + 4 + room[1] * Math.sin(angle)]);
        });
        const lowest = Math.max(...[...this.#places.values()].map(([, y]) => y));
        this.#drawing.setAttribute('viewBox', `0 0 ${WIDTH} ${lowest + this.#radius + 12}`);
        put(this.#wires, links.map((link) => this.#link(link)));
        put(this.#circles, nodes.map((node) => this.#node(node)));
        put(this.#homes, nodes.map(home));
        put(this.#chain, blocks.toReversed().map((block) => this.#block(block, block.height === subject?.height)));
    }

    #link({ ends, up, cut, toggle }) {
        const [[x1, y1], [x2, y2]] = ends.map((end) => this.#places.get(end));
        const line = (name) => svg('line', { x1, y1, x2, y2, class: name });
        const state = cut ? 'cut' : up ? 'up' : 'down';
        if (!toggle) return svg('g', { class: `link ${state}` }, line('wire'));
        const label = `${cut ? 'Heal' : 'Cut'} the link between ${ends[0]} and ${ends[1]}, which is ${LINK_STATES[state]}`;
        const press = (event) => {
            if (event.type === 'click' || event.key === 'Enter' || event.key === ' ') {
                event.preventDefault();
                toggle();
            }
        };
        return svg('g', {
            id: `link-${ends.join('-')}`, class: `link ${state} button`, role: 'button', tabindex: 0, 'aria-label': label,
            click: press, keydown: press,
        }, svg('title', {}, label), line('wire'), line('touch'),
        svg('rect', { x: (x1 + x2) / 2 - 44, y: (y1 + y2) / 2 - 12, width: 88, height: 24, rx: 4 }),
        svg('text', { x: (x1 + x2) / 2, y: (y1 + y2) / 2 }, LINK_STATES[state]));
    }

    #node({ name, up, state, height, waiting }) {
        const [x, y] = this.#places.get(name);
        const facts = [height != null && `height ${height}`, waiting > 0 && (waiting > 999 ? '999+' : `${waiting} in log`)]
            .filter((fact) => fact && fact.length * 2.8 < this.#radius);
        const label = svg('text', { class: 'label', dy: facts.length * -7 }, name);
        label.style.fontSize = `${Math.min(0.65, 2.4 / name.length) * this.#radius}px`;
        return svg('g', { class: `node ${up ? 'up' : 'off'}`, 'data-node': name, transform: `translate(${x} ${y})` },
            svg('title', {}, `${name}: ${state}`),
            svg('circle', { r: this.#radius }),
            label,
            facts.map((fact, line) => svg('text', { class: 'fact', dy: 19 - facts.length * 6 + line * 13 }, fact)));
    }

    #block(block, isSubject) {
        const payments = block.entries.length + (block.more ?? 0);
        const open = () => this.open(block);
        return el('li', {}, el('button', { id: `block-${block.height}`, class: isSubject && 'subject', click: open, 'aria-controls': 'block' },
            el('strong', {}, `Block ${block.height}`), el('code', {}, block.hash.slice(0, 8)),
            el('span', {}, block.height === 0 ? 'the beginning' : count(payments, 'entry', 'entries'))));
    }

    /** Shows what is in a block. */
    open(block) {
        const more = block.more ?? 0;
        put(this.#opened,
            el('h3', {}, `Block ${block.height}`),
            el('p', {}, 'Hash ', el('code', {}, block.hash), ', which covers the block before: ', el('code', {}, block.parent.slice(0, 8)), '.'),
            el('ul', { class: 'entries' }, block.entries.map((one) => el('li', {},
                this.#isExample ? el('span', { class: 'entry' }, entryText(one)) : el('a', { href: `#/payments/${one.id}`, class: 'entry' }, entryText(one)),
                ` approved by ${one.origin} as its entry ${one.seq}`))),
            more > 0 && el('p', {}, `And ${count(more, 'more', 'more')}.`),
            el('button', { click: () => { put(this.#opened); document.getElementById(`block-${block.height}`)?.focus(); } }, 'Close'));
    }

    /** Plays steps, one after the other, and lists them beside the diagram. `entries` are those of their block. */
    async play(steps, title, player, entries = []) {
        this.#title.textContent = title;
        this.#caption.textContent = this.#isExample ? '' : 'Replay';
        put(this.#round);
        for (const { name, textbook, text, messages } of steps) {
            const words = [el('span', { class: 'name' }, name), ' ', el('small', {}, textbook), ' ', el('div', {}, text)];
            const details = messages.map((one) => el('li', {}, `${one.from} → ${one.to}: ${contents(one, entries)}`));
            const line = el('li', { class: 'now' }, details.length ? el('details', {}, el('summary', {}, words), el('ul', {}, details)) : words);
            this.#round.append(line);
            // The list may have no room for all steps. Only the list scrolls, never the page.
            this.#round.scrollTop = line.offsetTop - Math.max(0, this.#round.clientHeight - line.offsetHeight);

            await player.hold(Promise.all([sleep(FLIGHT_MS + REST_MS), ...messages.map((message) => this.#fly(message))]));
            put(this.#flights);
            line.className = '';
        }
        this.#caption.textContent = '';
    }

    /** Moves a message towards its receiver, where it stays until its step ends. */
    async #fly({ from, to, name, lost }) {
        const ends = [from, to].map((end) => this.#places.get(end));
        if (ends.includes(undefined)) return;
        const [[x1, y1], [x2, y2]] = ends;
        const length = Math.hypot(x2 - x1, y2 - y1);
        const along = (part) => `translate(${x1 + (x2 - x1) * part}px, ${y1 + (y2 - y1) * part}px)`;
        // The messages for one node stop early enough not to cover each other.
        const [begin, end] = [this.#radius / length, Math.max(0.62, 1 - (this.#radius + 40) / length)];
        const width = name.length * 7.2 + 14;
        const flight = svg('g', { class: lost ? 'flight lost' : 'flight' },
            svg('rect', { x: -width / 2, y: -11, width, height: 22, rx: 11 }), svg('text', {}, name));
        this.#flights.append(flight);
        const way = [along(isCalm() ? end : begin), along(end)];
        await flight.animate({ transform: way }, { duration: FLIGHT_MS, easing: 'ease-in-out', fill: 'forwards' }).finished;

        // A node that does not receive its message has failed.
        if (lost) {
            this.#circles.querySelector(`[data-node="${CSS.escape(to)}"]`)?.setAttribute('class', 'node off');
            this.#homes.querySelector(`[data-node="${CSS.escape(to)}"]`)?.classList.add('off');
        }
    }

    /** Shows the next state; entries that left a log fly into the block that has them. */
    settle(state, block) {
        const places = new Map([...this.#homes.querySelectorAll('[data-entry]')].map((one) => [one.dataset.entry, one.getBoundingClientRect()]));
        this.show(state);
        const target = document.getElementById(`block-${block?.height}`)?.getBoundingClientRect();
        if (!target || isCalm()) return;
        for (const entry of block.entries) {
            const place = places.get(`${entry.origin}:${entry.seq}`);
            if (!place) continue;
            const ghost = el('span', { class: 'entry ghost', 'aria-hidden': 'true' }, entryText(entry));
            Object.assign(ghost.style, { left: `${place.left}px`, top: `${place.top}px` });
            document.body.append(ghost);
            const way = `translate(${target.left - place.left}px, ${target.top - place.top}px)`;
            ghost.animate({ transform: ['none', way], opacity: [1, 0.2] }, { duration: FLIGHT_MS, easing: 'ease-in' })
                .finished.finally(() => ghost.remove());
        }
    }
}

/** The log of a home, and what else there is to say of it. `moving` are payments on their way into the block that is explained. */
function home({ name, up, state, height, says, log, waiting, moving = [], actions = [] }) {
    const more = waiting - log.length;
    const entries = (all) => all.map((entry) => el('li', { class: 'entry', 'data-entry': `${entry.origin}:${entry.seq}` }, entryText(entry)));
    return el('article', { class: up ? 'home' : 'home off', 'data-node': name },
        el('h2', {}, name, ' ', el('small', {}, [state, height != null && `height ${height}`].filter(Boolean).join(', '))),
        el('p', {}, says),
        moving.length > 0 && el('ul', { class: 'log moving' }, el('li', {}, 'Went into the block:'), entries(moving)),
        el('ul', { class: 'log', 'aria-label': `In the log of ${name}, and in no block yet` }, moving.length > 0 && log.length > 0 && el('li', {}, 'Wait for the next:'), entries(log),
            more > 0 && el('li', {}, log.length ? `and ${count(more, 'more', 'more')}` : `${count(more, 'payment')} in its log`)),
        actions.length > 0 && el('p', { class: 'actions' }, actions.map(({ id, text, act }) => el('button', { id, click: act }, text))));
}

/** What one message carries. `entries` are those of the block, of which a log shows some. */
function contents(message, entries) {
    const parts = [];
    if (message.ballot) parts.push(`ballot ${message.ballot}`);
    if (message.height) parts.push(range(message.height, message.last));
    else if (message.last != null) parts.push(`height ${message.last}`);
    if (message.hash) parts.push(`hash ${message.hash.slice(0, 8)}`);
    if (message.name === 'PROMISE') {
        const last = message.seq + message.entries;
        const shown = entries.filter((one) => one.origin === message.from && one.seq >= message.seq && one.seq < last);
        if (!message.entries) parts.push('empty log');
        else if (shown.length === message.entries && shown.length <= 5) parts.push(`log: ${shown.map(entryText).join(', ')}`);
        else parts.push(`a log of ${count(message.entries, 'entry', 'entries')}`);
    } else if (message.entries) parts.push(count(message.entries, 'entry', 'entries'));
    if (message.lost) parts.push('lost on its way');
    return parts.join(' · ') || 'no contents';
}
