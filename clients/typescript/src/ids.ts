// Ids of requests. An id is a ULID, whose time must be close to that of the node.

import { randomInt } from 'node:crypto';

const DIGITS = '0123456789ABCDEFGHJKMNPQRSTVWXYZ';
/** How far the two local clocks may drift apart before the node's time is read again. */
const DRIFT_MAX_MS = 5000;

/** Returns the real monotonic time. Fake timers in Jest and Vitest replace `performance.now` and `process.hrtime`. */
function monotonicMs(): number {
    return process.uptime() * 1000;
}

function encode(value: number, digits: number): string {
    let text = '';
    for (let rest = value; text.length < digits; rest = Math.floor(rest / 32)) text = DIGITS.charAt(rest % 32) + text;
    return text;
}

/** Returns the ULID with 48 bits of time, and twice 40 further bits. */
function ulid(timeMs: number, high: number, low: number): string {
    return encode(timeMs, 10) + encode(high, 8) + encode(low, 8);
}

/** Returns a ULID or a UUID in the form in which the node repeats it. */
export function canonical(id: string): string {
    const hex = id.replaceAll('-', '');
    const bits = (start: number, end: number) => parseInt(hex.slice(start, end), 16);
    return /^[\da-f]{32}$/i.test(hex) ? ulid(bits(0, 12), bits(12, 22), bits(22, 32)) : id.toUpperCase();
}

/** The site's time, from the headers of its last response, because the till's own clock may be wrong. */
export class NodeClock {
    /** The number of times that this process has moved the clock of a demo. */
    static testClockMoves = 0;

    /** The offset that a demo reports once its clock has been moved. */
    testOffset: string | null = null;

    // Both are offsets from the monotonic clock.
    #node = 0;
    #local = NaN;
    #seenMoves = 0;
    #canJump = false;

    isKnown(): boolean {
        // A test clock can jump between any two calls.
        if (this.#canJump || this.#seenMoves !== NodeClock.testClockMoves) return false;
        // The monotonic clock stops while a machine sleeps, which shows as a jump of the wall clock.
        return Math.abs(Date.now() - monotonicMs() - this.#local) < DRIFT_MAX_MS;
    }

    learn(headers: { get(name: string): string | null }): void {
        // The error page of a proxy has only `Date`.
        const nodeMs = Number(headers.get('Paxbank-Time')) || Date.parse(headers.get('Date') ?? '') || Date.now();
        this.#node = nodeMs - monotonicMs();
        this.#local = Date.now() - monotonicMs();
        this.#seenMoves = NodeClock.testClockMoves;
        this.testOffset = headers.get('Paxbank-Clock-Offset') ?? null;
        this.#canJump = Boolean(this.testOffset || headers.get('Paxbank-Test-Clock'));
    }

    forget(): void {
        this.#local = NaN;
    }

    nowMs(): number {
        return Math.floor(this.#node + monotonicMs());
    }

    newId(earliestMs = 0): string {
        return ulid(Math.max(this.nowMs(), earliestMs), randomInt(2 ** 40), randomInt(2 ** 40));
    }
}
