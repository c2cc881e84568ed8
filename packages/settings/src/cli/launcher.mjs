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
    return 'Bun is not supported. Run the command with Node.js 24';
  const [major = 0, minor = 0] = node.split('.').map(Number);
  // 21 to 22.2 lack `process.getBuiltinModule`, and the tests cannot run before 22.12.
  if (major > 22 || (major === 22 && minor >= 12) || (major === 20 && minor >= 19)) return null;
  return `Node.js ${node} (${process.execPath}) is not supported. Install Node.js 24; 20.19+ and 22.12+ also work`;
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
