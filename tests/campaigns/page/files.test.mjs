// The other tests may get the console's files from the checkout, and then would not miss one in the program.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { FILES, SOURCE } from './checkout.mjs';

test('console.rs embeds each file of the console under its own name', () => {
    const rows = readFileSync(`${SOURCE}.rs`, 'utf8').matchAll(/^ +\((INDEX|"[^"]+"), .*include_str!\("console\/([^"]+)"\)/gm);
    const embedded = [...rows].map(([, name, file]) => [name === 'INDEX' ? 'index.html' : JSON.parse(name), file]);

    assert.deepEqual(embedded.sort(), FILES.map((name) => [name, name]).sort());
});
