const STEPS = ['final', 'repeat', 'new_id', 'other_node', 'person'] as const;

/** What the caller should do after a refusal, an unknown result or an error. */
export type NextStep = typeof STEPS[number];

export function knownStep(value: unknown): NextStep | undefined {
    return STEPS.find((step) => step === value);
}

/** A request failed, and has changed nothing. `code` is stable, and `status` is the HTTP status of the response. */
export class PaxbankError extends Error {
    override name = 'PaxbankError';

    constructor(readonly code: string, message: string, readonly status?: number, readonly next_step: NextStep = 'person') {
        super(message);
    }
}

/** The TLS handshake failed, usually because `ca` is not the certificate of the cluster's authority. */
export class CertificateError extends PaxbankError {
    override name = 'CertificateError';
}

/** The token is missing or unknown (401), or lacks a permission (403). */
export class AccessError extends PaxbankError {
    override name = 'AccessError';
}

/** A read got no answer before the deadline. A change returns the status `unknown` instead. */
export class UnavailableError extends PaxbankError {
    override name = 'UnavailableError';

    constructor(code: string, message: string, status?: number, next_step: NextStep = 'repeat') {
        super(code, message, status, next_step);
    }
}
