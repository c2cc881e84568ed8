import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import path from 'node:path';
import { findSelene } from '@undermoon/testkit';
import { expect, test } from 'vitest';

const selene = findSelene();
const FOLDER = path.join(import.meta.dirname, '../src/lua/wrapper');

test.skipIf(selene === null).each(readdirSync(FOLDER))(
  'the Lua in %s passes selene',
  async (file) => {
    const [input] = Object.values(
      (await import(path.join(FOLDER, file))) as Record<string, string>,
    );
    const cwd = path.join(import.meta.dirname, 'selene');
    const args = ['--color', 'never', '--no-summary', '-'];
    const { status, stdout, stderr } = spawnSync(selene!, args, { cwd, input, encoding: 'utf8' });
    expect(input).toContain('return');
    expect(stdout + stderr).toBe('');
    expect(status).toBe(0);
  },
);
