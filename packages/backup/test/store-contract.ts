import { Buffer } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import type { ObjectStore } from '../src/index.ts';

export const DATA: Buffer = Buffer.from('data');

/** Registers the tests that every store must pass. `createStore` returns an empty store. */
export function testStoreContract(createStore: () => ObjectStore): void {
  it('is empty before the first write', async () => {
    const store = createStore();
    expect(await store.list('')).toEqual([]);
    expect(await store.get('index/1')).toBeNull();
    await store.delete('index/1');
  });

  it('stores, replaces and deletes an object', async () => {
    const store = createStore();
    for (const bytes of [randomBytes(2 ** 24), Buffer.alloc(0), DATA.subarray(1, 3)]) {
      await store.put('a/b/c', bytes);
      expect((await store.get('a/b/c'))?.equals(bytes)).toBe(true);
    }
    await store.delete('a/b/c');
    expect(await store.get('a/b/c')).toBeNull();
    expect(await store.list('')).toEqual([]);
  });

  it('lists the full names below a folder in order', async () => {
    const store = createStore();
    const names = ['a-b', 'a/1', 'a/b/2', `a/ü &<'"+%41#`, 'ab/3'];
    await Promise.all(names.toReversed().map((name) => store.put(name, DATA)));
    expect(await store.list('')).toEqual(names);
    expect(await store.list('a/')).toEqual(names.slice(1, 4));
  });

  it('writes to a folder while its last object is being deleted', async () => {
    const store = createStore();
    for (let i = 1; i <= 20; i++)
      await Promise.all([store.put(`a/b/${i}`, DATA), store.delete(`a/b/${i - 1}`)]);
    expect(await store.list('')).toEqual(['a/b/20']);
  });

  it('rejects calls with an aborted signal', async () => {
    const store = createStore();
    await expect(store.put('a', DATA, AbortSignal.abort())).rejects.toMatchObject({
      code: 'INTERRUPTED',
    });
    expect(await store.list('')).toEqual([]);
  });
}
