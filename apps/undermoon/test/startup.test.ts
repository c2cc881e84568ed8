import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

import { isCoverageRun, startProgram } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';

import { runCommand } from './in-process.ts';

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
  const files = await listLoadedFiles(['cluster', 'rebalance', '--version']);
  expect(files.filter((url) => url.includes('/zod/'))).toEqual([]);
  const sources = files.map((url) => readFileSync(new URL(url), 'utf8')).join('');
  expect(sources.match(/zod\/v4\/locales\/\w+/g)).toEqual(['zod/v4/locales/en']);
});

it.skipIf(isCoverageRun()).each(['--version', '--help', 'help cluster scale'])(
  'loads no command and no dependency for %s',
  async (line) => {
    const files = await listLoadedFiles(line.split(' '));
    expect(files.filter((url) => url.includes('/node_modules/'))).toEqual([]);
    expect(files.map((url) => fileURLToPath(url))).toContain(CLI);
    expect(files.reduce((sum, url) => sum + statSync(new URL(url)).size, 0)).toBeLessThan(10_000);
  },
);

it.each(['', 'cluster config -h', 'status --help-all'])(
  'has built the help that "%s" would render',
  async (line) => {
    const argv = line.split(' ').filter(Boolean);
    expect(await startProgram(CLI, argv).ended).toMatchObject(await runCommand(argv));
  },
);

it.each([
  ['process.versions', 'node', '18.20.4', 'Node.js 18.20.4'],
  ['process.versions', 'node', '20.19.0', 'Node.js 20.19.0'],
  ['process.versions', 'node', '25.9.0', 'Node.js 25.9.0'],
  ['process.versions', 'bun', '1.5.0', 'Bun'],
  ['process', 'platform', 'win32', 'Windows'],
])('refuses to run if %s.%s is %s', async (object, key, value, runtime) => {
  const script = `Object.defineProperty(${object},'${key}',{value:'${value}'})`;
  const env = { NODE_OPTIONS: `--import=data:text/javascript,${script}` };
  const { code, stderr } = await startProgram(CLI, ['--version'], { env }).ended;
  expect(stderr).toMatch(new RegExp(`^undermoon: ${runtime} .*is not supported\\. .+\\n$`));
  expect(code).toBe(1);
});
