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

  it('lists after a name, and at least up to a limit', async () => {
    const store = createStore();
    const names = ['a/1', 'a/2', 'a/3', 'a/4'];
    await Promise.all(names.map((name) => store.put(name, DATA)));
    const listed = await store.list('a/', undefined, 'a/1', 2);
    expect(listed.filter((name) => name > 'a/1').slice(0, 2)).toEqual(['a/2', 'a/3']);
  });

  it('deletes several objects at once, or says that it cannot', async () => {
    const store = createStore();
    const names = ['a/&<1>', 'a/2', 'a/3'];
    await Promise.all(names.map((name) => store.put(name, DATA)));
    const isDone = await store.deleteMany!([...names.slice(0, 2), 'a/absent']);
    expect(await store.list('')).toEqual(isDone ? ['a/3'] : names);
  });

  it('keeps the first of several conditional writes', async () => {
    const store = createStore();
    const write = async (i: number): Promise<string> => {
      expect(await store.putIfAbsent!('mark', Buffer.from(`${i}`))).toBe(true);
      return String(await store.get('mark'));
    };
    const seen = await Promise.all([1, 2, 3, 4].map(write));
    expect(new Set([...seen, await write(5)]).size).toBe(1);
    expect(await store.list('')).toEqual(['mark']);
  });

  it('rejects calls with an aborted signal', async () => {
    const store = createStore();
    await expect(store.put('a', DATA, AbortSignal.abort())).rejects.toMatchObject({
      code: 'INTERRUPTED',
    });
    expect(await store.list('')).toEqual([]);
  });
}
