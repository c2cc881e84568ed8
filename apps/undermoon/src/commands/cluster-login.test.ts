import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';

import { readAccessOptions, readToken } from './cluster-login.ts';
import { TOP_COMMAND } from './top.ts';

it('follows the files of the Redis password and the broker token', () => {
  const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-login-'));
  onTestFinished(() => {
    vi.restoreAllMocks();
    rmSync(directory, { recursive: true });
  });
  const file = path.join(directory, 'secret');
  writeFileSync(file, 'old\n');
  const env = { UNDERMOON_BACKEND_PASSWORD_FILE: file, UNDERMOON_BROKER_TOKEN_FILE: file };
  const invocation = { command: TOP_COMMAND, args: [], env, has: () => false, text: () => null };
  const { credentials } = readAccessOptions(invocation);
  writeFileSync(file, 'new\nold\n');
  const later = performance.now() + 2000;
  vi.spyOn(performance, 'now').mockReturnValue(later);
  expect(credentials?.servers?.password).toBe('new');
  expect(readToken(invocation)).toEqual({ file });
});
