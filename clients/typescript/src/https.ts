// The built-in fetch cannot be given a CA certificate, so a client with `ca` uses this one.

import { Agent, globalAgent, request } from 'node:https';
import { text } from 'node:stream/consumers';
import type { TLSSocket } from 'node:tls';

import type { Fetch } from './transport.js';

/** Shorter than the time after which a node closes an idle connection, so that no request is sent into a closing one. */
const IDLE_MS = 4000;

export function fetchTrusting(ca: Buffer): Fetch {
    // The global agent has the proxy that `NODE_USE_ENV_PROXY` or the program has set. That of global-agent has no options.
    const agent = new Agent({ keepAlive: true, timeout: IDLE_MS, proxyEnv: globalAgent.options?.proxyEnv });

    return (url, init) => url.protocol !== 'https:' ? fetch(url, init) : new Promise((resolve, reject) => {
        const { method, headers, body, signal } = init;
        // The request carries `ca`, because global-agent replaces the agent.
        const sending = request(url, { agent, ca, method, headers, signal }, (response) => resolve({
            status: response.statusCode ?? 0,
            headers: { get: (name) => response.headers[name.toLowerCase()]?.toString() ?? null },
            text: () => text(response),
        }));
        sending.on('error', (error: NodeJS.ErrnoException) => {
            // The idle connections are probably as dead as one that has timed out.
            if (signal.aborted) for (const socket of Object.values(agent.freeSockets).flat()) socket?.destroy();

            // A peer that speaks no TLS causes this general code, during the handshake.
            const isHandshake = error.code === 'EPROTO' && !(sending.socket as TLSSocket | null)?.authorized;
            reject(isHandshake ? Object.assign(error, { code: 'ERR_SSL_HANDSHAKE' }) : error);
        });
        sending.end(body);
    });
}
