// The end of a test, which must leave no process and no file.

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { test } from 'node:test';

import { directory, get, node } from './bank.mjs';
import { atEnd } from './cleanup.mjs';

test('a node stops before its directory is removed, even if another step fails', async () => {
    const hooks = [];
    const inner = { after: (hook) => hooks.push(hook) };
    const folder = directory(inner);
    let seen;
    atEnd(inner, async () => {
        seen = { hasFolder: existsSync(folder), responds: await get(at, '/v1/status').then(() => true, () => false) };
    });
    const { at } = await node(inner, '--id', 'hq', '--store', `redb:${folder}/hq`);
    atEnd(inner, () => assert.fail('a script of the page has failed'));

    await assert.rejects(Promise.all(hooks.map((hook) => hook())), /a script of the page has failed/);
    assert.deepEqual(seen, { hasFolder: true, responds: false });
    assert.ok(!existsSync(folder));
});
