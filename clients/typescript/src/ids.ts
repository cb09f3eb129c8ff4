// Ids of requests. An id is a ULID, whose time must be close to that of the node.

import { randomBytes } from 'node:crypto';

const DIGITS = '0123456789ABCDEFGHJKMNPQRSTVWXYZ';
/** How far the two local clocks may drift apart before the node's time is read again. */
const DRIFT_MAX_MS = 5000;

function encode(bits: bigint): string {
    return bits.toString(32).padStart(26, '0').replace(/[a-v]/g, (digit) => DIGITS.charAt(parseInt(digit, 32)));
}

/** Returns a ULID or a UUID in the form in which the node repeats it. */
export function canonical(id: string): string {
    const hex = id.replaceAll('-', '');
    return /^[\da-f]{32}$/i.test(hex) ? encode(BigInt(`0x${hex}`)) : id.toUpperCase();
}

/** The node's time, from the `Date` header of its last response, because the till's own clock may be wrong. */
export class NodeClock {
    // Both are offsets from the monotonic clock.
    #node = 0;
    #local = NaN;

    isKnown(): boolean {
        // The monotonic clock stops while a machine sleeps, which shows as a jump of the wall clock.
        return Math.abs(Date.now() - performance.now() - this.#local) < DRIFT_MAX_MS;
    }

    learn(date: string | null): void {
        this.#node = (Date.parse(date ?? '') || Date.now()) - performance.now();
        this.#local = Date.now() - performance.now();
    }

    newId(earliestMs = 0): string {
        const timeMs = Math.max(Math.floor(this.#node + performance.now()), earliestMs);
        return encode(BigInt(timeMs) << 80n | BigInt(`0x${randomBytes(10).toString('hex')}`));
    }
}
