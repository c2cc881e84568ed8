import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

import { isCoverageRun, startProgram } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';

// The build, because the bundler decides which code shares a file with the entry point.
const CLI = fileURLToPath(new URL('../dist/cli.js', import.meta.url));

async function listLoadedFiles(argv: string[]): Promise<string[]> {
  const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-startup-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  // The coverage report lists every script that was run.
  const env = { NODE_V8_COVERAGE: directory };
  expect(await startProgram(CLI, argv, { env }).ended).toMatchObject({ code: 0 });
  const report = readFileSync(path.join(directory, readdirSync(directory)[0]!), 'utf8');
  const { result } = JSON.parse(report) as { result: { url: string }[] };
  return result.map(({ url }) => url).filter((url) => url.startsWith('file:'));
}

it.skipIf(isCoverageRun())('loads only the parts of zod that a cluster command needs', async () => {
  const files = await listLoadedFiles(['cluster', 'rebalance', '--help']);
  expect(files.filter((url) => url.includes('/zod/'))).toEqual([]);
  const sources = files.map((url) => readFileSync(new URL(url), 'utf8')).join('');
  expect(sources.match(/zod\/v4\/locales\/\w+/g)).toEqual(['zod/v4/locales/en']);
});

it.skipIf(isCoverageRun())('loads no command and no dependency for --version', async () => {
  const files = await listLoadedFiles(['--version']);
  expect(files.filter((url) => url.includes('/node_modules/'))).toEqual([]);
  expect(files.map((url) => fileURLToPath(url))).toContain(CLI);
  expect(files.reduce((sum, url) => sum + statSync(new URL(url)).size, 0)).toBeLessThan(10_000);
});
