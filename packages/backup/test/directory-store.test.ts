import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { ObjectStore } from '../src/index.ts';
import { openStore } from '../src/store/open-store.ts';
import { DATA, testStoreContract } from './store-contract.ts';

function createStore(): ObjectStore {
  const parent = mkdtempSync(join(tmpdir(), 'undermoon-store-'));
  onTestFinished(() => rmSync(parent, { recursive: true }));
  return openStore(join(parent, 'new', 'archive'));
}

testStoreContract(createStore);

it('creates private files and removes empty folders', async () => {
  const store = createStore();
  await store.put('a/b/c', DATA);
  const modes = ['', 'a', 'a/b/c'].map((name) => statSync(join(store.location, name)).mode & 0o777);
  expect(modes).toEqual([0o700, 0o700, 0o600]);
  await store.delete('a/b/c');
  expect(readdirSync(store.location)).toEqual([]);
});

it('hides lost+found and temporary files, and removes abandoned ones', async () => {
  const store = createStore();
  const root = store.location;
  mkdirSync(join(root, 'lost+found'), { recursive: true });
  for (const name of ['lost+found/1', '.undermoon-tmp-new', '.undermoon-tmp-old'])
    writeFileSync(join(root, name), DATA);
  utimesSync(join(root, '.undermoon-tmp-old'), 0, 0);
  expect(await store.list('')).toEqual([]);
  await store.put('a', DATA);
  expect(readdirSync(root).toSorted()).toEqual(['.undermoon-tmp-new', 'a', 'lost+found']);
});

it('explains a failure and leaves no temporary file', async () => {
  const store = createStore();
  await store.put('a/b', DATA);
  await expect(store.put('a', DATA)).rejects.toThrow(`Cannot write a in ${store.location}: EISDIR`);
  await expect(store.list('a/b/')).rejects.toMatchObject({ code: 'STORE' });
  expect(readdirSync(store.location)).toEqual(['a']);
});

it('accepts a file URL', () => {
  expect(openStore('file:///var/my%20backups/').location).toBe('/var/my backups');
});

it.each(['', 'gs://bucket', 's3:/bucket', 's3://', 'file://host/a', 's3://id:secret@bucket'])(
  'rejects the location "%s"',
  (location) => {
    expect(() => openStore(location)).toThrow(/^Unsupported backup location (?!.*secret)/);
  },
);
