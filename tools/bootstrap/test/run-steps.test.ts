import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { formatResults, runChecks, runSteps } from '../run-steps.mjs';

/** Returns a runner whose `pnpm` runs its argument as a shell command. */
function createRunner(): { root: string; env: NodeJS.ProcessEnv; note: () => void } {
  const root = mkdtempSync(path.join(tmpdir(), 'undermoon-steps-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  writeFileSync(path.join(root, 'pnpm'), '#!/bin/sh\neval "$2"\n', { mode: 0o755 });
  return { root, env: { PATH: root }, note: () => undefined };
}

it('reports every step, with the reason for a skip and the command that repeats a failure', async () => {
  const results = await runSteps(
    [
      { title: 'broken', args: ['exit 1'], tier: 'long' },
      { title: 'killed', args: ['kill -9 $$'] },
      { title: 'browser', args: ['echo skipped: no Chromium; exit 77'] },
      { title: 'newer', args: ['exit 0'], server: 'redis8' },
      { title: 'partly', args: ['echo celery: skipped, no Python'] },
    ],
    createRunner(),
  );
  expect(formatResults(results.map((result) => ({ ...result, seconds: 1 }))).split('\n')).toEqual([
    'FAILED       1 s  broken   to rerun: UNDERMOON_TEST_TIERS=long pnpm exit 1',
    'FAILED       1 s  killed   to rerun: pnpm kill -9 $$',
    'skipped      1 s  browser  skipped: no Chromium',
    'skipped      1 s  newer    redis8 is not installed',
    'passed       1 s  partly   celery: skipped, no Python',
  ]);
});

it('reports a failed static check', async () => {
  const results = await runChecks([{ title: 'lint', args: ['exit 2'] }], createRunner());
  expect(results).toMatchObject([{ title: 'lint', outcome: 'failed' }]);
});
