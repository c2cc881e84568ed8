import { mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { makeFolders } from './make-folders.ts';

const root = mkdtempSync(path.join(tmpdir(), 'make-folders-'));
afterAll(() => rmSync(root, { recursive: true }));

test('creates missing directories and accepts existing ones', () => {
  const folder = path.join(root, 'a', 'b', 'c');
  makeFolders(folder);
  makeFolders(folder);
  makeFolders(path.join(folder, '..', 'd'));
  expect(statSync(path.join(root, 'a', 'b', 'd')).isDirectory()).toBe(true);
});

test('accepts a relative path and a symlink to a directory', () => {
  makeFolders(path.relative(process.cwd(), path.join(root, 'relative', 'x')));
  symlinkSync(path.join(root, 'relative'), path.join(root, 'link'));
  makeFolders(path.join(root, 'link', 'y'));
  expect(statSync(path.join(root, 'relative', 'y')).isDirectory()).toBe(true);
});

test('fails if a file is in the way', () => {
  const file = path.join(root, 'file');
  writeFileSync(file, '');
  expect(() => makeFolders(file)).toThrow(/EEXIST/);
  expect(() => makeFolders(path.join(file, 'x', 'y'))).toThrow(/ENOTDIR/);
});

test.runIf(process.platform === 'linux')(
  'fails on a file system that does not allow new directories',
  () => {
    expect(() => makeFolders('/proc/undermoon')).toThrow(/ENOENT/);
    expect(() => makeFolders('/proc/undermoon/x/y')).toThrow(/ENOENT/);
  },
);
