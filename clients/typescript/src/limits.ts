// The time that a site gets for an order (`within_ms`), and the time that the client waits for each attempt.
//
// A site enforces the earliest limit among all attempts with one id. So an attempt that may pay has the limit of a client
// with one address, even if its own timeout is shorter. That timeout only moves the call to the next address.

import type { Call } from './call.js';

/** A node may answer this long after its limit. */
export const GRACE_MS = 5000;

export class Limits {
    #leftAtVerdictMs = Infinity;

    constructor(private readonly call: Call) {}

    /** Returns a limit that ends before the timeout, so that a slow payment is refused and not left unknown. */
    limit(timeoutMs: number): number {
        return Math.max(Math.round(Math.min(timeoutMs * 2 / 3, this.call.leftMs() * 0.9, 60_000)), 500);
    }

    /** Returns the limit of an attempt that may pay. */
    beginPayment(): number {
        const limitMs = this.limit(this.call.fullTimeoutMs);
        const leftMs = this.call.leftMs();
        if (this.#leftAtVerdictMs > leftMs) this.#leftAtVerdictMs = leftMs - limitMs;
        return limitMs;
    }

    /**
     * Extends a timeout that would end just as the site decides. The next attempt would get a remembered refusal, which
     * does not tell a lack of funds from a stall.
     */
    stretch(timeoutMs: number): number {
        const { fullTimeoutMs } = this.call;
        const dueMs = this.call.leftMs() - this.#leftAtVerdictMs;
        const marginMs = fullTimeoutMs / 12;
        return Math.abs(dueMs - timeoutMs) < marginMs ? Math.min(dueMs + marginMs, fullTimeoutMs) : timeoutMs;
    }
}
