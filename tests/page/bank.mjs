// Banks and browsers for the tests.

import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

import { chromium } from 'playwright-core';

const { PAXBANK, SHOTS } = process.env;

/** Runs a command of the program to its end, and returns what it printed. */
export async function paxbank(...words) {
    const child = spawn(PAXBANK, words, { stdio: ['ignore', 'pipe', 'inherit'] });
    let told = '';
    child.stdout.on('data', (text) => { told += text; });
    const status = await new Promise((ended) => { child.once('close', ended); });
    if (status !== 0) throw new Error(`${words.join(' ')}: ${status} ${told}`);
    return told;
}

const firstLine = (from, is = () => true) => new Promise((found, failed) => {
    const lines = createInterface({ input: from });
    lines.on('line', (line) => is(line) && found(line));
    lines.on('close', () => failed(new Error('it ended before it said where it is')));
});

/** Three nodes that can be broken. It ends with the test. */
export async function demo(test) {
    const child = spawn(PAXBANK, ['demo', '--output', 'json'], { stdio: ['pipe', 'pipe', 'inherit'] });
    const ended = new Promise((done) => { child.once('exit', done); });
    const end = () => { child.stdin.end(); return ended; };
    test.after(end);
    const { http: at, nodes } = JSON.parse(await firstLine(child.stdout));
    return { at, nodes, end };
}

/** A directory that is gone after the test. */
export function directory(test) {
    const made = mkdtempSync(join(tmpdir(), 'paxbank-page-'));
    test.after(() => rmSync(made, { recursive: true }));
    return made;
}

/** A node with these arguments. It ends with the test. */
export async function node(test, ...words) {
    const child = spawn(PAXBANK, ['node', '--log-format', 'json', '--http-listen', '127.0.0.1:0', ...words], { stdio: ['ignore', 'ignore', 'pipe'] });
    const ended = new Promise((done) => { child.once('exit', done); });
    test.after(() => { child.kill(); return ended; });
    const line = await firstLine(child.stderr, (text) => text.includes('HTTP is served at'));
    return JSON.parse(line).message.split(' ').pop();
}

let browser;

/** A page in a browser of its own, which fails the test where a script does, or asks another server. */
export async function open(test, url, options = {}) {
    browser ??= await chromium.launch({
        executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium',
        args: ['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync'],
    });
    const context = await browser.newContext({ viewport: { width: 1280, height: 900 }, ignoreHTTPSErrors: true, ...options });
    const page = await context.newPage();
    const wrong = [];
    page.on('pageerror', (error) => wrong.push(error.stack));
    page.on('console', (message) => message.text().includes('Content Security Policy') && wrong.push(message.text()));
    page.on('request', (request) => new URL(request.url()).origin !== new URL(url).origin && !request.url().startsWith('data:') && wrong.push(request.url()));
    test.after(async () => {
        await context.close();
        if (wrong.length) throw new Error(wrong.join('\n'));
    });
    page.setDefaultTimeout(30_000);
    await page.goto(url);
    return page;
}

export const close = () => browser?.close();

/** Keeps a picture, for people who look at each state. */
export async function shoot(page, name, fullPage = true) {
    if (SHOTS) await page.screenshot({ path: join(SHOTS, `${name}.png`), fullPage });
}
