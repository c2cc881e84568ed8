// `pnpm e2e mutants` brings faults back into the proxy, one at a time, and expects a test to fail for each.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { exitWithUsage, parseToolArguments } from '@undermoon/testkit';
import { type Mutant, MUTANTS } from './mutants.ts';

interface Report {
  readonly testResults: readonly {
    readonly assertionResults: readonly { readonly failureMessages: readonly string[] }[];
  }[];
}

const ROOT = path.join(import.meta.dirname, '../../../..');
const USAGE = `usage: pnpm e2e mutants [${Object.keys(MUTANTS).join('|')} …]`;

const { positionals } = parseToolArguments(USAGE, (args) =>
  parseArgs({ args, allowPositionals: true }),
);
const unknown = positionals.find((name) => !Object.hasOwn(MUTANTS, name));
if (unknown !== undefined) exitWithUsage(USAGE, `Unknown mutant '${unknown}'`);

for (const [name, mutant] of Object.entries(MUTANTS)) {
  if (positionals.length > 0 && !positionals.includes(name)) continue;
  const failure = findFailure(name, mutant);
  console.info(
    failure === undefined ? `FAILED: no test has noticed ${name}` : `caught ${name}: ${failure}`,
  );
  if (failure === undefined) process.exitCode = 1;
}

/** Returns the first line of a test's failure. A file that does not load has none. */
function findFailure(name: string, { test: [file, pattern] }: Mutant): string | undefined {
  const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-mutant-'));
  const report = path.join(directory, 'report.json');
  const args = [
    path.join(ROOT, 'node_modules/vitest/vitest.mjs'),
    'run',
    `test/${file}.test.ts`,
    `--testNamePattern=${pattern}`,
    `--config=${path.join(import.meta.dirname, 'mutant.config.ts')}`,
    '--bail=1',
    '--reporter=json',
    `--outputFile=${report}`,
  ];
  try {
    const env = { ...process.env, UNDERMOON_MUTANT: name };
    spawnSync(process.execPath, args, { cwd: ROOT, env, stdio: ['ignore', 'ignore', 'inherit'] });
    const { testResults } = JSON.parse(readFileSync(report, 'utf8')) as Report;
    const results = testResults.flatMap(({ assertionResults }) => assertionResults);
    return results.flatMap(({ failureMessages }) => failureMessages)[0]?.split('\n', 1)[0];
  } finally {
    rmSync(directory, { recursive: true });
  }
}
