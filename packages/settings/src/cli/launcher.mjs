#!/usr/bin/env node
// The build copies this file to `dist/cli.js` of every command. Node.js 12 must be able to parse it, so it has no
// static imports, top-level await, `?.` or `??`.

/** @type {string} */
const NAME = '{name}';
const PROGRAM = './program.js';

function findUnsupportedRuntime() {
  if (process.platform === 'win32')
    return 'Windows is not supported. Use WSL 2 or a Linux container';
  const { node, bun } = process.versions;
  // Bun replaces undici, which the client of the broker uses, with an incomplete version.
  if (bun !== undefined && NAME !== 'undermoon-proxy')
    return 'Bun is not supported. Run the command with Node.js 26';
  if (Number.parseInt(node, 10) >= 26) return null;
  return `Node.js ${node} (${process.execPath}) is not supported. Install Node.js 26 or later`;
}

/** Does what Node.js does about a top-level await that never settles. */
function failUnfinished() {
  process.exitCode = 13;
}

const problem = findUnsupportedRuntime();
if (problem === null) {
  process.once('beforeExit', failUnfinished);
  void import(PROGRAM).then(() => process.off('beforeExit', failUnfinished));
} else {
  process.stderr.write(`${NAME}: ${problem}\n`);
  process.exitCode = 1;
}
