#!/usr/bin/env node
// Everything else is loaded on demand, so that `--version` and `--help` start as quickly as Node.js itself.
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';

// A closed stdout or stderr must not crash the process, which would stop a running cluster.
for (const stream of [process.stdout, process.stderr]) {
  stream.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE' && error.code !== 'EIO') throw error;
  });
}

// oxlint-disable-next-line typescript/no-unsafe-assignment -- the manifest of this package
const { version }: { version: string } = createRequire(import.meta.url)('../package.json');
const argv = process.argv.slice(2);
const text = findPreparedOutput(argv.join(' ') || 'help');
if (text === undefined) {
  const { main } = await import('./main.ts');
  process.exitCode = await main(argv, version, process.env);
} else {
  process.stdout.write(`${text}\n`);
}

function findPreparedOutput(line: string): string | undefined {
  if (line === '--version' || line === '-v') return `undermoon/${version}`;
  // Only a build has this file. See render-help.ts.
  const file = new URL('help.json', import.meta.url);
  if (!/help|-h$/.test(line) || !existsSync(file)) return undefined;
  // oxlint-disable-next-line typescript/no-unsafe-assignment -- written by the build
  const pages: [lines: string[], text: string][] = JSON.parse(readFileSync(file, 'utf8'));
  return pages.find(([lines]) => lines.includes(line))?.[1].replace('{version}', version);
}
