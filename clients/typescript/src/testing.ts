// A real ledger of three sites for your tests, with any test runner.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';

import { Client } from './client.js';
import { NodeClock } from './ids.js';

/** Longer than the demo waits for its nodes, so that its own error arrives first. */
const TIMEOUT_MS = 90_000;

const BINARY_PACKAGE = `paxbank-${process.platform}-${process.arch}`;

export interface DemoOptions {
    /** The opening balance of the accounts A, B and C. The default is 100. */
    opening?: number | bigint | undefined;
    /** Each site's floats and their limits, such as `['float=2000']`. */
    advance?: string | string[] | undefined;
    /** Lets the floats also lend to `holds`, to `packs`, or to both. */
    advance_also?: string | string[] | undefined;
    /** The accounts that may pay more than they have, and their limits, such as `['card-*@A=10']`. */
    overdraft?: string | string[] | undefined;
}

/** The result of `Demo.advance`. */
export interface Advanced {
    /** The demo's new time. */
    now: Date;
    /** The accounts whose sweep or refill has failed, each with a code such as `source_empty`. */
    blocked: Record<string, string>;
    /** The sites whose sweeps and refills have to wait, because they are down or have no quorum. */
    unreachable: string[];
}

interface AdvanceResponse {
    now_ms: number;
    blocked: { account: string; code: string }[];
    not_heard: string[];
}

interface Network {
    nodes: string[];
    running: string[];
    cut: [string, string][];
}

/** A running `paxbank demo` with the sites A, B and C. Each method resolves when it has taken effect. */
export class Demo {
    private constructor(
        /** The address of the HTTP API, which reaches all running sites. */
        readonly url: string,
        /** The value of `PAXBANK_NODES` for the command line. */
        readonly nodes: string,
        /** Stops the nodes, and deletes their data. */
        readonly close: () => Promise<void>,
        private readonly runAtPrompt: (command: string) => Promise<string>,
    ) {}

    /** Starts a new ledger on free ports. */
    static async start({ opening = 100, advance = [], advance_also = [], overdraft = [] }: DemoOptions = {}): Promise<Demo> {
        const binary = findBinary();
        const flags = ['--output', 'json', '--keep-going', '--opening', `${opening}`];
        for (const [flag, values] of Object.entries({ advance, 'advance-also': advance_also, overdraft })) {
            flags.push(...[values].flat().map((value) => `--${flag}=${value}`));
        }

        const child = spawn(binary, ['demo', ...flags], { stdio: ['pipe', 'pipe', 'inherit'] });
        const exited = new Promise((resolve) => child.once('exit', resolve));
        await once(child, 'spawn').catch((cause: unknown) => {
            throw new Error(`Cannot run ${binary}. Install the release's ${BINARY_PACKAGE} file, or set PAXBANK_BINARY.`, { cause });
        });

        const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
        const readLine = async (): Promise<string> => (await lines.next()).value ?? '';
        const runAtPrompt = (command: string) => {
            child.stdin.write(`${command}\n`);
            return readLine();
        };

        const close = async () => {
            const timer = setTimeout(() => child.kill('SIGKILL'), TIMEOUT_MS);
            child.stdin.destroy();
            await exited;
            clearTimeout(timer);
        };

        try {
            const { http, nodes } = parseAddresses(await readLine());
            return new Demo(http, nodes, close, runAtPrompt);
        } catch (error) {
            await close();
            throw error;
        }
    }

    /** Returns a client that acts as a till of this site. */
    client(site: string): Client {
        return new Client({ url: this.url, site });
    }

    /** Disconnects a site from the other sites. Its tills still reach it. */
    async partition(site: string): Promise<void> {
        const { nodes } = await this.#request<Network>('GET', 'demo');
        for (const other of nodes) {
            if (other !== site) await this.#request('POST', 'demo', 'links', site, other, 'cut');
        }
    }

    /** Reconnects all sites, and waits until the running ones have caught up. */
    async heal(): Promise<void> {
        const { cut } = await this.#request<Network>('GET', 'demo');
        for (const [one, other] of cut) await this.#request('POST', 'demo', 'links', one, other, 'heal');
    }

    /** Crashes the node of a site, which keeps only its stored data. */
    async kill(site: string): Promise<void> {
        await this.#request('POST', 'demo', 'nodes', site, 'kill');
    }

    /** Restarts a killed node, and waits until it serves clients, unless it cannot reach a quorum. */
    async revive(site: string): Promise<void> {
        await this.#request('POST', 'demo', 'nodes', site, 'revive');
    }

    /** Settles the payments of all reachable sites, and returns the unreachable sites. */
    async settle(): Promise<string[]> {
        // An offline node would wait for a quorum until the deadline, and only the prompt can choose the node.
        const { running, cut } = await this.#request<Network>('GET', 'demo');
        const cutsAt = (site: string) => cut.filter((link) => link.includes(site)).length;
        const [online = ''] = running.sort((one, other) => cutsAt(one) - cutsAt(other));

        const result = JSON.parse(await this.runAtPrompt(`settle ${online}`));
        if (result.error) throw new Error(result.error.message);
        return result.not_heard;
    }

    /** Moves the clock forward by a time such as `31d`, and waits for the sweeps and refills that become due. */
    async advance(by: string): Promise<Advanced> {
        const result = await this.#send<AdvanceResponse>('POST', '/v1/demo/advance', JSON.stringify({ by }));
        NodeClock.testClockMoves += 1;
        const blocked = Object.fromEntries(result.blocked.map(({ account, code }) => [account, code]));
        return { now: new Date(result.now_ms), blocked, unreachable: result.not_heard };
    }

    #request<T>(method: string, ...segments: string[]): Promise<T> {
        return this.#send(method, `/${segments.map(encodeURIComponent).join('/')}`, null);
    }

    async #send<T>(method: string, path: string, body: string | null): Promise<T> {
        const headers = { 'Content-Type': 'application/json' };
        const init = { method, headers, body, cache: 'no-store', signal: AbortSignal.timeout(TIMEOUT_MS) } as const;
        const response = await fetch(this.url + path, init);
        const text = await response.text();
        if (response.status !== 200) throw new Error(`${method} ${path} failed: ${text}`);
        return JSON.parse(text);
    }
}

function findBinary(): string {
    // This comes first, because webpack replaces `createRequire` with something that throws.
    if (process.env.PAXBANK_BINARY) return process.env.PAXBANK_BINARY;

    try {
        // A bundle of ES modules has no file name for this module, so it searches from the working directory.
        const { resolve } = createRequire(typeof __filename === 'string' ? __filename : `${process.cwd()}/`);
        return resolve(`${BINARY_PACKAGE}/paxbank`);
    } catch {
        return 'paxbank';
    }
}

function parseAddresses(line: string): { http: string; nodes: string } {
    const started = line.startsWith('{') ? JSON.parse(line) : {};
    if (!started.nodes) throw new Error(`The demo did not start: ${line || 'see its stderr'}`);
    if (!started.http) throw new Error('This paxbank has no HTTP API. Build it with --features http.');
    return started;
}
