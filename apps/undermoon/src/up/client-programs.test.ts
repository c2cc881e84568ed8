import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';

import { expect, it, onTestFinished } from 'vitest';

import { findClientProgram } from './client-programs.ts';

it("names a client by its path unless the user's shell finds it", () => {
  const root = mkdtempSync(path.join(tmpdir(), 'undermoon clients-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const fetched = `${root}/.tools/bin`;
  mkdirSync(fetched, { recursive: true });
  writeFileSync(`${root}/valkey-cli`, '');
  writeFileSync(`${fetched}/redis-cli`, '');

  expect(findClientProgram('cli', `${fetched}/server`, root)).toBe('valkey-cli');
  expect(findClientProgram('cli', `${root}/server`, '')).toBe(`'${root}/valkey-cli'`);
  expect(findClientProgram('cli', `${fetched}/server`, fetched)).toBe(`'${fetched}/redis-cli'`);
  expect(findClientProgram('benchmark', `${root}/server`, root)).toBeNull();
});
