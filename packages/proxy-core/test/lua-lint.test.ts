import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { findSelene } from '@undermoon/testkit';
import { expect, test } from 'vitest';

const selene = findSelene();

test.skipIf(selene === null)('the Lua files pass selene', () => {
  const cwd = path.join(import.meta.dirname, '../src/lua/wrapper');
  const args = ['--color', 'never', '--no-summary', '.'];
  const { status, stdout, stderr } = spawnSync(selene!, args, { cwd, encoding: 'utf8' });
  expect(stdout + stderr).toBe('');
  expect(status).toBe(0);
});
