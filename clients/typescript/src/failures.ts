// Classifies the attempts that end without an answer: errors of nodes, responses of proxies, and lost connections.

import { AccessError, CertificateError, knownStep, PaxbankError, UnavailableError } from './errors.js';
import type { Reply } from './transport.js';

export interface Failure {
    error: PaxbankError;
    mayHaveArrived?: boolean;
    isFromNode?: boolean;
    /** True for a rejection without a step, which is no verdict on the request. */
    dropsAddress?: boolean;
}

export interface ErrorBody {
    error?: { code?: unknown; message?: unknown; next_step?: unknown };
}

const TLS_REJECTION = /CERT|^UNABLE_TO_|^ERR_SSL_|^INVALID_(CA|PURPOSE)$/;
const NOT_CONNECTED = /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT)$/;

/** Reads a response that is not the answer to its request. */
export function readError({ status, headers }: Reply, body: ErrorBody | undefined, expectsOutcome: boolean): Failure {
    const error = body?.error?.code ? body.error : undefined;
    const code = String(error?.code ?? 'garbled');
    const message = String(error?.message ?? `The response with the HTTP status ${status} is not the node's answer to this call.`);

    const step = knownStep(error?.next_step);
    const isFromNode = Boolean(step || (error && headers.get('Paxbank-Time')));

    // The statuses 2xx and 409 come with an outcome, so that outcome was lost.
    const isLost = status < 300 || (status === 409 && !step && (expectsOutcome || !isFromNode));
    if (isLost || status >= 500 || status === 408 || status === 429) {
        return { error: new UnavailableError(code, message, status, step), mayHaveArrived: step !== 'new_id', isFromNode };
    }

    const Rejection = status === 401 || status === 403 ? AccessError : PaxbankError;
    return { error: new Rejection(code, message, status, step), isFromNode, dropsAddress: !step };
}

export function readException(error: Error | undefined, host: string): Failure {
    const { code = '', message } = (error?.cause ?? error ?? {}) as NodeJS.ErrnoException;
    // A damaged record has a code of TLS too, but arrives after the request was sent.
    if (TLS_REJECTION.test(code) && !/RECORD_MAC|EOF/.test(code)) {
        const text = `No trusted TLS connection to ${host}: ${message}. Check the URL and the CA certificate.`;
        return { error: new CertificateError('certificate', text), dropsAddress: true };
    }
    const failure = new UnavailableError('unreachable', `No answer from ${host}: ${message || code}`);
    return { error: failure, mayHaveArrived: !NOT_CONNECTED.test(code) };
}
