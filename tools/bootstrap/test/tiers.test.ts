import { execFile } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { TIERS } from '../tiers.mjs';

const cwd = path.join(import.meta.dirname, '../../..');

async function listFiles(tier: string | undefined, filters: readonly string[]): Promise<string[]> {
  const env = { PATH: process.env['PATH'], UNDERMOON_TEST_TIERS: tier };
  const args = ['node_modules/vitest/vitest.mjs', 'list', '--filesOnly', ...filters];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd, env });
  return stdout.trim().split('\n');
}

it('runs each test file of the gate in exactly one target', async () => {
  const targets = ['quick', 'full'].flatMap((tier) => Object.values(TIERS[tier] ?? {}));
  const files = [];
  for (const { tier, args } of targets.flatMap(({ steps }) => steps))
    if (tier !== undefined)
      files.push(...(await listFiles(tier, args.slice(args.indexOf('run') + 1))));
  const args = ['ls-files', '-co', '--exclude-standard', ':!docs', ':!*/.*', '*.test.ts'];
  const { stdout } = await promisify(execFile)('git', args, { cwd });
  const all = stdout.trim().split('\n');
  expect(files.map((line) => line.replace(/^\[.*?\] /, '')).toSorted()).toEqual(
    all.filter((file) => !/\.(?:long|drill|browser)\.test\.ts$/.test(file)).toSorted(),
  );
});
