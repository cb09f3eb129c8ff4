// @ts-check
// Compiles the package twice. Node.js loads the CommonJS form for both `import` and `require`, and a bundler takes the
// ES modules for both, through the condition `module`. So a program never has two copies of a class.

import { execFileSync } from 'node:child_process';
import { appendFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const tsc = fileURLToPath(new URL('bin/tsc', import.meta.resolve('typescript/package.json')));
const asModules = '--module preserve --moduleResolution bundler --outDir dist/module --declaration false --noCheck';
for (const flags of [[], asModules.split(' ')]) execFileSync(process.execPath, [tsc, ...flags], { stdio: 'inherit' });

writeFileSync('dist/module/package.json', '{ "type": "module", "sideEffects": false }\n');
// Node.js gives a CommonJS module this default export, so programs may rely on it.
for (const entry of ['index.js', 'testing.js']) appendFileSync(`dist/module/${entry}`, `export * as default from './${entry}';\n`);
