import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { findActionlint } from '@undermoon/testkit';
import { expect, it } from 'vitest';

const actionlint = findActionlint();

it.skipIf(actionlint === null)('has GitHub Actions workflows that pass actionlint', () => {
  const cwd = path.join(import.meta.dirname, '../../..');
  const { status, stdout, stderr } = spawnSync(actionlint!, { cwd, encoding: 'utf8' });
  expect(stdout + stderr).toBe('');
  expect(status).toBe(0);
});
