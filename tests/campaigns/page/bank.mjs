// Banks and browsers for the tests.

import { spawn } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

import { chromium } from 'playwright-core';

import { serveCheckout } from './checkout.mjs';
import { atEnd } from './cleanup.mjs';

const { PAXBANK, SHOTS } = process.env;

/** Runs a command of the program to its end, and returns what it printed. */
export const paxbank = (...words) => paxbankWithStatus(0, ...words);

/** Like `paxbank`, for a command that must end with this exit status. */
export async function paxbankWithStatus(expected, ...words) {
    const child = spawn(PAXBANK, words, { stdio: ['ignore', 'pipe', 'inherit'] });
    let told = '';
    child.stdout.on('data', (text) => { told += text; });
    const status = await new Promise((ended) => { child.once('close', ended); });
    if (status !== expected) throw new Error(`${words.join(' ')}: ${status} ${told}`);
    return told;
}

const firstLine = (from, is = () => true) => new Promise((found, failed) => {
    const lines = createInterface({ input: from });
    lines.on('line', (line) => is(line) && found(line));
    lines.on('close', () => failed(new Error('it ended before it said where it is')));
});

/** Three nodes that can be broken. It ends with the test. */
export async function demo(test, ...flags) {
    const child = spawn(PAXBANK, ['demo', '--output', 'json', ...flags], { env: { ...process.env, ...test.env }, stdio: ['pipe', 'pipe', 'inherit'] });
    const ended = new Promise((done) => { child.once('exit', done); });
    const end = () => { child.stdin.end(); return ended; };
    atEnd(test, end);
    const { http: at, nodes, consoles } = JSON.parse(await firstLine(child.stdout));
    return { at, nodes, consoles, end };
}

/** A directory that is gone after the test. */
export function directory(test) {
    const made = mkdtempSync(join(tmpdir(), 'paxbank-page-'));
    // A browser's helper processes can outlive it for a moment, and still write to its profile.
    atEnd(test, () => rm(made, { recursive: true, maxRetries: 10 }));
    return made;
}

/** Returns a new directory, which is the current one until the test ends. */
export function enterDirectory(test) {
    const [made, before] = [directory(test), process.cwd()];
    process.chdir(made);
    atEnd(test, () => process.chdir(before));
    return made;
}

/** A node with these arguments: where it serves the page, its peers and its clients. It ends with the test. */
export async function node(test, ...words) {
    const listens = ['http', 'peer', 'client'].flatMap((kind) => [`--${kind}-listen`, '127.0.0.1:0']);
    const child = spawn(PAXBANK, ['node', '--log-format', 'json', ...listens, ...words], { env: { ...process.env, ...test.env }, stdio: ['ignore', 'ignore', 'pipe'] });
    const ended = new Promise((done) => { child.once('exit', done); });
    atEnd(test, () => { child.kill('SIGKILL'); return ended; });
    const log = [];
    createInterface({ input: child.stderr }).on('line', (text) => log.push(text));
    const logged = async (text) => JSON.parse(await firstLine(child.stderr, (one) => one.includes(text)));
    const [{ message }, { peers, clients }] = await Promise.all([logged('HTTP is served at'), logged('"message":"listening"')]);
    return { at: message.split(' ').pop(), peers, clients, log, stop: (signal) => child.kill(signal) && ended };
}

/** A line to a port that is named later. It counts its traffic, can be cut, and ends with the test. */
export async function line(test) {
    const [state, sockets] = [{ to: 0, isCut: false }, new Set()];
    const traffic = { connections: 0, bytes: 0 };
    const server = createServer((one) => {
        traffic.connections += 1;
        if (state.isCut || !state.to) return one.destroy();
        const other = connect(state.to, '127.0.0.1');
        for (const [from, to] of [[one, other], [other, one]]) {
            sockets.add(from.setNoDelay());
            from.on('data', ({ length }) => { traffic.bytes += length; });
            from.on('error', () => {}).on('close', () => sockets.delete(from) && to.destroy()).pipe(to);
        }
    });
    await new Promise((listening) => { server.listen(0, '127.0.0.1', listening); });
    const set = (change) => {
        Object.assign(state, change);
        sockets.forEach((socket) => socket.destroy());
    };
    atEnd(test, () => set({ isCut: true }) ?? server.close());
    return { address: `127.0.0.1:${server.address().port}`, set, traffic };
}

const CHROMIUM = {
    executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
    args: ['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync'],
};

/**
 * Calls `launch`, and once more if Chromium crashes while it starts. It does so rarely, and before it has loaded a page, so the
 * crash says nothing about the console. A browser that crashes later fails its test.
 */
function startBrowser(launch) {
    return launch().catch((error) => {
        console.error(`Chromium did not start, and is started again: ${error.message}`);
        return launch();
    });
}

/** Starts a browser that keeps its data in a directory, and returns its page. It ends with the test. */
export async function openProfile(test, profile, url) {
    const context = await startBrowser(() => chromium.launchPersistentContext(profile, CHROMIUM));
    atEnd(test, () => context.close());
    await serveCheckout(context, PAXBANK);
    const [page] = context.pages();
    await page.goto(url);
    return page;
}

/** Returns what a page shows, and what is typed into its fields. */
const textOf = (page) => page.locator('body').evaluate((body) => {
    const fields = [...body.querySelectorAll('input')].map(({ name, value }) => `${name}=${value}`);
    return `${body.innerText.slice(0, 2000)}\nIts fields: ${fields.join(' ')}`;
}, undefined, { timeout: 5000 }).catch(() => 'nothing');

let browser;

/** A page in a browser of its own, which fails the test where a script does, or asks another server. */
export async function open(test, url, options = {}, otherOrigins = []) {
    browser ??= await startBrowser(() => chromium.launch(CHROMIUM));
    const context = await browser.newContext({ viewport: { width: 1280, height: 900 }, ignoreHTTPSErrors: true, ...options });
    await serveCheckout(context, PAXBANK);
    const page = await context.newPage();
    const wrong = [];
    page.on('pageerror', (error) => wrong.push(error.stack));
    page.on('console', (message) => message.text().includes('Content Security Policy') && wrong.push(message.text()));
    page.on('request', (request) => ![new URL(url).origin, ...otherOrigins].includes(new URL(request.url()).origin) && !request.url().startsWith('data:') && wrong.push(request.url()));
    atEnd(test, async () => {
        if (test.error) (test.error.cause ?? test.error).message += `\nThe page shows: ${await textOf(page)}`;
        await context.close();
        if (wrong.length) throw new Error(wrong.join('\n'));
    });
    page.setDefaultTimeout(30_000);
    await page.goto(url);
    return page;
}

/** Waits until an element has a text. */
export const says = (locator, text) => locator.filter({ hasText: text }).first().waitFor();

export const get = async (at, path) => (await fetch(at + path)).json();

let ids = 0;

/** Returns a UUID of version 7 that is greater than all earlier ones. */
export function newId() {
    const time = Date.now().toString(16).padStart(12, '0');
    return `${time.slice(0, 8)}-${time.slice(8)}-7000-8000-${String(ids += 1).padStart(12, '0')}`;
}

/** Gives a payment, a hold or each row of a batch an id, unless it has a reference. A node requires one of them. */
function identified(body) {
    if (body?.reference) return body;
    if (body?.transfers) return { ...body, transfers: body.transfers.map(identified) };
    return body?.amount && body.to ? { id: newId(), ...body } : body;
}

export async function post(at, path, body) {
    const request = { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(identified(body)) };
    return (await fetch(at + path, request)).json();
}

export const close = () => browser?.close();

/** Keeps a picture, for people who look at each state. */
export async function shoot(page, name, fullPage = true) {
    if (SHOTS) await page.screenshot({ path: join(SHOTS, `${name}.png`), fullPage });
}
