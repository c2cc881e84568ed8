#!/usr/bin/env node
// Everything else is loaded on demand, so that `--version` starts as quickly as Node.js itself.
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
if (argv.length === 1 && (argv[0] === '--version' || argv[0] === '-v')) {
  process.stdout.write(`undermoon/${version}\n`);
} else {
  const { main } = await import('./main.ts');
  process.exitCode = await main(argv, version, process.env);
}
