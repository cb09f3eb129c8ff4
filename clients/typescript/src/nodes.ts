// Chooses the node for each attempt.

import { unescape } from 'node:querystring';
// Under jsdom, the global class may lack `canParse`.
import { URL as NodeURL } from 'node:url';

import { NodeClock } from './ids.js';

/** How long reads stay at a node that is cut off, after no other node had a better answer. */
const STAY_MS = 10_000;
/** A password or a path may contain a comma, so only one before a scheme, or at the end, separates addresses. */
const SEPARATOR = /,[,\s]*(?=https?:\/\/|$)/i;
/** Finds a further address in the host and path of a URL, where its comma or its scheme is missing. */
const SECOND_ADDRESS = /:\/|(^[^/]*|\/)[,;\s]|[,;\s][^/]*[:.]/;

/** The address of one node, and the headers of all requests to it. */
export interface Node {
    url: URL;
    headers: Record<string, string>;
}

function parseNode(text: string, headers: Record<string, string>): Node {
    if (SECOND_ADDRESS.test(text.replace(/^\w+:\/\/([^/]*@)?/, ''))) {
        throw new TypeError('Separate the URLs of several nodes with commas, and begin each with http:// or https://.');
    }

    // An unescaped slash in a password would turn its beginning into the port.
    if (!/^https?:\/\/[^/?#]+[^@?#]*$/i.test(text) || !NodeURL.canParse(text)) {
        // The text may contain a password, so the message does not repeat it.
        throw new TypeError("Pass the node's http:// or https:// URL, or set PAXBANK_URL.");
    }

    const { origin, pathname, username, password } = new URL(text.replace(/\/*$/, '/'));
    const url = new URL(origin + pathname);
    if (!username && !password) return { url, headers };
    return { url, headers: { ...headers, Authorization: `Basic ${Buffer.from(unescape(`${username}:${password}`)).toString('base64')}` } };
}

/** The nodes of a client, and what its calls have learned about them. */
export class Nodes {
    readonly all: Node[];
    readonly clock = new NodeClock();
    preferred: Node;
    readonly #readsStayUntil = new Map<Node, number>();

    constructor(urls: string | readonly string[], headers: Record<string, string>) {
        const texts = [urls].flat().flatMap((item) => item.split(SEPARATOR)).map((text) => text.trim());
        const [first = '', ...others] = texts.filter(Boolean);
        this.preferred = parseNode(first, headers);
        this.all = [this.preferred, ...others.map((text) => parseNode(text, headers))];
    }

    keepReadsAt(node: Node): void {
        this.#readsStayUntil.set(node, performance.now() + STAY_MS);
    }

    keepsReadsAt(node: Node): boolean {
        return performance.now() < (this.#readsStayUntil.get(node) ?? 0);
    }
}

/** The nodes that one request tries in turn, beginning with the one that has answered last. */
export class Route {
    #chosen?: Node[];
    #unasked?: Set<Node>;

    constructor(private readonly nodes: Nodes, private readonly failsOver: boolean) {}

    /** The order is chosen late, because another request may find a working node while this one waits for its slot. */
    get #turns(): Node[] {
        if (this.#chosen) return this.#chosen;
        const { all, preferred } = this.nodes;
        const start = all.indexOf(preferred);
        return this.#chosen = this.failsOver ? [...all.slice(start), ...all.slice(0, start)] : all.slice(0, 1);
    }

    get length(): number {
        return this.#turns.length;
    }

    get node(): Node {
        return this.#turns[0] as Node;
    }

    /** Lets later calls begin with the current node. */
    remember(): void {
        if (this.failsOver) this.nodes.preferred = this.node;
    }

    /** Gives each other node one more turn. Later calls begin with the current node, unless another is better. */
    beginLastRound(): void {
        if (this.#unasked) return;
        this.#unasked = new Set(this.#turns);
        this.remember();
    }

    cancelLastRound(): void {
        this.#unasked = undefined;
    }

    isInLastRound(): boolean {
        return this.#unasked !== undefined;
    }

    /**
     * Turns to the next node. Returns false, and starts over, if no node is left to ask. `leadsOthers` makes other calls
     * follow, and `drops` leaves the current node out from now on.
     */
    moveOn({ leadsOthers = false, drops = false } = {}): boolean {
        const node = this.#turns.shift() as Node;
        if (!drops) this.#turns.push(node);
        this.#unasked?.delete(node);

        if (this.length === 0 || this.#unasked?.size === 0) {
            this.#chosen = this.#unasked = undefined;
            return false;
        }
        if (leadsOthers && this.nodes.preferred === node) this.remember();
        return true;
    }

    /** Makes this call and later ones take their time from the next node that responds. */
    leaveClock(): void {
        this.remember();
        this.nodes.clock.forget();
    }
}
