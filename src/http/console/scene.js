// Draws the nodes and their links, the messages between them, the log of each home, and the chain.

import { Chain } from './blocks.js';
import { count, el, entryText, list, put, released, sleep, svg } from './dom.js';
import { linkName } from './moments.js';
import { range } from './narration.js';

export const IS_PHONE = matchMedia('(max-width: 48rem)').matches;

/** On a phone, all is as large as elsewhere, and nearer to each other. */
const [WIDTH, HEIGHT] = IS_PHONE ? [420, 280] : [640, 320];
const FLIGHT_MS = 1000;
const REST_MS = 500;

/** The size of a link's label. The area that takes its taps is larger, because a phone shrinks the diagram. */
const [LABEL_WIDTH, LABEL_HEIGHT, TAP_HEIGHT] = IS_PHONE ? [92, 30, 72] : [88, 24, 56];

const MESSAGE_HEIGHT = 22;

/** How many entries of a log are shown one by one. */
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

/**
 * Draws a state: `{ moment, homes: [{ name, state, says, log, actions }], blocks, toggle }`. During a replay, the diagram
 * has the moment of the current step instead. `toggle` cuts or heals the link between two nodes, if the reader can.
 */
export class Scene {
    #state;
    /** The replay's current step, and the block that it explains. */
    #step;
    #subject;

    #places = new Map();
    #radius = 0;
    #bottom = 0;
    #drawn = new Map();
    #isExample;
    #chain;
    #drawing = svg('svg', { role: 'group', 'aria-label': 'The nodes and their links' });
    #wires = svg('g');
    #flights = svg('g', { 'aria-hidden': 'true' });
    #labels = svg('g');
    #circles = svg('g');
    #caption = svg('text', { class: 'replay', x: 4, y: 9 });
    #homes = el('div', { class: 'homes' });
    #round = el('ol', { class: 'round', tabindex: 0, 'aria-label': 'Steps of the replay' }, OUTLINE.map(([step, text]) => el('li', {}, el('strong', {}, step), el('div', {}, text))),
        el('li', { class: 'hint' }, 'The real messages of each round are replayed here.'));
    #title = el('h2', {}, 'How Paxos makes a block');

    /** An `example` has no present, so its homes follow the replay too. `Chain` describes its value. */
    constructor(example) {
        this.#isExample = Boolean(example);
        this.#chain = new Chain(example);
        this.#drawing.append(this.#caption, this.#wires, this.#flights, this.#labels, this.#circles);
        this.stage = el('div', { class: 'stage' }, this.#drawing);
        this.talk = el('section', { class: 'talk' }, this.#title, this.#round);
        this.homes = el('section', { 'aria-label': 'The homes' }, !example && el('h2', {}, 'The nodes now'), this.#homes);
        this.chain = this.#chain.element;
    }

    show(state) {
        this.#state = state;
        this.#draw();
    }

    #draw() {
        const { moment: now, blocks, toggle } = this.#state;
        const moment = this.#step?.moment ?? now;
        const homes = this.#state.homes.map((one) => {
            const node = (this.#isExample ? moment : now).nodes[one.name];
            // The words about a balance hold only at their own height.
            return { ...one, ...node, says: node.height === now.nodes[one.name].height ? one.says : '' };
        });

        // Do not draw the same part again, because somebody may have selected a text there.
        const hasChanged = (part, ...values) => this.#drawn.get(part) !== JSON.stringify(values) && this.#drawn.set(part, JSON.stringify(values));
        if (hasChanged('diagram', moment, now.links, Boolean(toggle))) this.#drawDiagram(moment);
        if (hasChanged('homes', homes)) put(this.#homes, homes.map(home));
        if (hasChanged('chain', blocks.map(({ hash }) => hash), this.#subject?.height)) this.#chain.show(blocks, this.#subject?.height);
        this.#caption.textContent = this.#isExample ? '' : this.#step ? `Replay${changesSince(moment, now)}` : 'Now';
    }

    #drawDiagram({ nodes, links }) {
        const names = Object.keys(nodes);
        // Fifteen voters, the maximum, also have enough room.
        this.#radius = Math.min(38, 270 / names.length);
        this.#places = new Map(names.map((name, at) => {
            const angle = (2 * Math.PI * at) / names.length - Math.PI / 2;
            const room = [WIDTH / 2 - this.#radius - 40, HEIGHT / 2 - this.#radius - 16];
            return [name, [WIDTH / 2 + room[0] * Math.cos(angle), HEIGHT / 2 + 4 + room[1] * Math.sin(angle)]];
        }));
        this.#bottom = Math.max(0, ...[...this.#places.values()].map(([, y]) => y)) + this.#radius + 12;
        this.#drawing.setAttribute('viewBox', `0 0 ${WIDTH} ${this.#bottom}`);

        const all = Object.entries(links).map(([link, state]) => [link.split(' '), state]);
        put(this.#wires, all.map(([ends, state]) => svg('g', { class: `link ${state}`, 'data-link': ends.join(' ') }, this.#line(ends, 'wire'))));
        put(this.#labels, this.#state.toggle && all.map(([ends, state]) => this.#linkButton(ends, state)));
        put(this.#circles, names.map((name) => this.#node(name, nodes[name])));
    }

    #line(ends, name) {
        const [[x1, y1], [x2, y2]] = ends.map((end) => this.#places.get(end));
        return svg('line', { x1, y1, x2, y2, class: name });
    }

    #middleOf(ends) {
        const [[x1, y1], [x2, y2]] = ends.map((end) => this.#places.get(end));
        return [(x1 + x2) / 2, (y1 + y2) / 2];
    }

    /** A click changes the link as it is now, so the label shows a cut or its end that is later than the diagram's moment. */
    #linkButton(ends, state) {
        const present = this.#state.moment.links[linkName(...ends)];
        const past = state === present ? '' : `, and ${LINK_STATES[state]} in the replay`;
        const label = `${present === 'cut' ? 'Heal' : 'Cut'} the link between ${ends[0]} and ${ends[1]}, which is ${LINK_STATES[present]}${past}`;
        const isSwitched = (state === 'cut') !== (present === 'cut');
        const text = isSwitched ? `now ${present === 'cut' ? 'cut' : 'healed'}` : LINK_STATES[state];
        const press = (event) => {
            if ((event.type === 'click' && event.detail < 2) || event.key === 'Enter' || event.key === ' ') {
                event.preventDefault();
                this.#state.toggle(ends);
            }
        };

        const [x, y] = this.#middleOf(ends);
        const box = (height, name) => svg('rect', { class: name, x: x - LABEL_WIDTH / 2, y: y - height / 2, width: LABEL_WIDTH, height, rx: 4 });
        return svg('g', {
            id: `link-${ends.join('-')}`, class: `link ${isSwitched ? present : state} button`, role: 'button', tabindex: 0, 'aria-label': label,
            click: press, keydown: press,
        }, svg('title', {}, label), this.#line(ends, 'touch'), box(TAP_HEIGHT, 'tap'), box(LABEL_HEIGHT, 'tag'), svg('text', { x, y }, text));
    }

    #node(name, { up, height, waiting }) {
        const [x, y] = this.#places.get(name);
        const facts = [height != null && `height ${height}`, waiting > 0 && (waiting > 999 ? '999+' : `${waiting} in log`)]
            .filter((fact) => fact && fact.length * 2.8 < this.#radius);
        const label = svg('text', { class: 'label', dy: facts.length * -7 }, name);
        label.style.fontSize = `${Math.min(0.65, 2.4 / name.length) * this.#radius}px`;
        return svg('g', { class: `node ${up ? 'up' : 'off'}`, 'data-node': name, transform: `translate(${x} ${y})` },
            svg('title', {}, `${name}: ${up ? 'running' : 'off'}`),
            svg('circle', { r: this.#radius }),
            label,
            facts.map((fact, line) => svg('text', { class: 'fact', dy: 19 - facts.length * 6 + line * 13 }, fact)));
    }

    /** Plays steps, each on its own moment, and lists them beside the diagram. `block` is the one that they make. */
    async play(steps, title, player, block) {
        this.#title.textContent = title;
        this.#subject = block;
        put(this.#round);

        for (const step of steps) {
            const { name, textbook, text, messages } = step;
            this.#step = step;
            this.#draw();

            const words = [el('span', { class: 'name' }, name), ' ', el('small', {}, textbook), ' ', el('div', {}, text)];
            const details = messages.map((one) => el('li', {}, `${one.from} → ${one.to}: ${contents(one, block?.entries ?? [])}`));
            const line = el('li', { class: 'now' }, details.length ? el('details', {}, el('summary', {}, words), el('ul', {}, details)) : words);
            this.#round.append(line);
            this.revealStep();

            await player.hold(Promise.all([sleep(FLIGHT_MS + REST_MS), ...this.#fly(step)]));
            await released();
            put(this.#flights);
            line.className = '';
        }
    }

    reopenBlock() {
        this.#chain.reopen();
    }

    /** Scrolls the list of steps to the current one, because it may have no room for all. The page does not scroll. */
    revealStep() {
        const line = this.#round.querySelector('.now');
        if (line) this.#round.scrollTop = line.offsetTop - Math.max(0, this.#round.clientHeight - line.offsetHeight);
    }

    /** Moves the messages of a step towards their receivers, where they stay until the step ends. */
    #fly({ messages, moment }) {
        const labelled = this.#state.toggle ? Object.keys(moment.links) : [];
        const taken = [
            ...labelled.map((link) => [...this.#middleOf(link.split(' ')), LABEL_WIDTH, LABEL_HEIGHT]),
            ...[...this.#places.values()].map((place) => [...place, 2 * this.#radius, 2 * this.#radius]),
        ];

        return messages.filter(({ from, to }) => this.#places.has(from) && this.#places.has(to)).map(({ from, to, name }) => {
            const [[x1, y1], [x2, y2]] = [from, to].map((end) => this.#places.get(end));
            const length = Math.hypot(x2 - x1, y2 - y1);
            const along = (distance) => [x1 + (x2 - x1) * distance / length, y1 + (y2 - y1) * distance / length];
            const width = name.length * 7.2 + 14;
            const end = freePlace([...along(length - this.#radius - 24), width, MESSAGE_HEIGHT], taken, this.#bottom);
            taken.push(end);

            const flight = svg('g', { class: moment.links[linkName(from, to)] === 'up' ? 'flight' : 'flight lost' },
                svg('rect', { x: -width / 2, y: -MESSAGE_HEIGHT / 2, width, height: MESSAGE_HEIGHT, rx: 11 }), svg('text', {}, name));
            const way = [isCalm() ? end : along(this.#radius), end].map(([x, y]) => `translate(${x}px, ${y}px)`);
            flight.style.transform = way[1];
            this.#flights.append(flight);
            return flight.animate({ transform: way }, { duration: FLIGHT_MS, easing: 'ease-in-out' }).finished;
        });
    }

    /** Ends a replay, and shows a state. Entries that leave a log with that fly into the replay's block. */
    settle(state = this.#state) {
        const places = new Map([...this.#homes.querySelectorAll('[data-entry]')].map((one) => [one.dataset.entry, one.getBoundingClientRect()]));
        const block = this.#subject;
        this.#step = undefined;
        this.#subject = undefined;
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

/** Names the nodes and links that were switched after a moment, because its diagram does not show the click on them. */
function changesSince(moment, now) {
    const nodes = Object.entries(now.nodes).filter(([name, { up }]) => up !== (moment.nodes[name]?.up ?? up));
    const links = Object.entries(now.links).filter(([link, state]) => (state === 'cut') !== (moment.links[link] === 'cut'));
    const changes = [
        ...nodes.map(([name, { up }]) => `${name} ${up ? 'back' : 'off'}`),
        ...links.map(([link, state]) => `${link.replace(' ', '–')} ${state === 'cut' ? 'cut' : 'healed'}`),
    ];
    return changes.length ? `. Since then: ${list(changes)}` : '';
}

/**
 * Returns the nearest place for a box within the diagram at which it covers none of the `taken` boxes, or else its own.
 * A box is `[x, y, width, height]`, with the coordinates of its centre.
 */
function freePlace(box, taken, bottom) {
    const [wantedX, wantedY, width, height] = box;
    const isFree = (x, y) => x >= width / 2 && x <= WIDTH - width / 2 && y >= height / 2 + 18 && y <= bottom - height / 2
        && taken.every((other) => Math.abs(x - other[0]) > (width + other[2]) / 2 + 2 || Math.abs(y - other[1]) > (height + other[3]) / 2 + 2);

    for (let distance = 0; distance <= 120; distance += 4) {
        for (let angle = 0; angle < 2 * Math.PI; angle += Math.PI / 12) {
            const [x, y] = [wantedX + distance * Math.cos(angle), wantedY + distance * Math.sin(angle)];
            if (isFree(x, y)) return [x, y, width, height];
        }
    }
    return box;
}

/** The log of a home, and what else there is to say of it. */
function home({ name, up, state, height, says, log, waiting, actions = [] }) {
    const shown = log.slice(0, waiting);
    const more = waiting - shown.length;
    return el('article', { class: up ? 'home' : 'home off', 'data-node': name },
        el('h2', {}, name, ' ', el('small', {}, [up ? state : 'off', height != null && `height ${height}`].filter(Boolean).join(', '))),
        el('p', {}, says),
        el('ul', { class: 'log', 'aria-label': `In the log of ${name}, and in no block yet` },
            shown.map((entry) => el('li', { class: 'entry', 'data-entry': `${entry.origin}:${entry.seq}` }, entryText(entry))),
            more > 0 && el('li', {}, shown.length ? `and ${count(more, 'more', 'more')}` : `${count(more, 'payment')} in its log`)),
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
