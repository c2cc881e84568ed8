import { getReplyText } from '@undermoon/resp';
import { findRedis8 } from '@undermoon/testkit';
import { describe, expect, it } from 'vitest';
import { TransferFixture, fill } from './transfer-fixture.ts';
import { ADD, limits, startUnderWrites } from './write-patterns.ts';

/** A key in one of the transferred slots. */
const KEY = 'größe:{b}';
const DONE = { ok: true, value: undefined };
const LONG = { timeoutMs: 30_000 };
const redis8 = findRedis8();

describe.skipIf(redis8 === null)(
  'a large value that a copy in parts cannot follow',
  { timeout: 60_000 },
  () => {
    const fixture = new TransferFixture({ engine: redis8 ?? undefined });
    const fillValue = (group: string): Promise<void> =>
      fill(fixture.source, 2000, (index) => ADD[group]!(KEY, `${index + 1}`));

    async function countDumps(): Promise<number> {
      const stats = getReplyText(await fixture.source.command('INFO', 'commandstats')) ?? '';
      return Number(/^cmdstat_dump:calls=(\d+)/m.exec(stats)?.[1] ?? 0);
    }

    /** Alternates between adding an element and another write, so that the value stays large. */
    function alternate(group: string, write: (element: string) => string[]): () => string[] {
      let count = 10_000;
      return () => (++count % 2 === 0 ? ADD[group]!(KEY, `${count}`) : write(`${count - 1}`));
    }

    it.each([
      ['sorted-set', 'ZPOPMIN', () => ['ZPOPMIN', KEY]],
      ['list', 'LREM', (element: string) => ['LREM', KEY, '-1', element]],
      ['list', 'LMOVE', () => ['LMOVE', KEY, KEY, 'LEFT', 'RIGHT']],
      ['stream', 'XDELEX ACKED', (id: string) => ['XDELEX', KEY, 'ACKED', 'IDS', '1', id]],
      ['set', 'SMOVE from another slot', (element: string) => ['SMOVE', KEY, '{a}', element]],
    ])('is dumped at most once: a %s under %s', async (group, _name, write) => {
      await fillValue(group);
      await using transfer = await startUnderWrites(fixture, alternate(group, write));
      expect(await transfer.finish(LONG)).toEqual(DONE);
      expect(await fixture.findMismatches()).toEqual([]);
      expect(await countDumps()).toBeLessThanOrEqual(1);
    });

    it('moves while it is renamed to ever new keys', async () => {
      await fillValue('set');
      let count = 0;
      const getName = (): string => (count === 0 ? KEY : `${KEY}${count}`);
      const rename = (): string[] => ['RENAME', getName(), `${KEY}${++count}`];
      await using transfer = await startUnderWrites(fixture, rename);
      expect(await transfer.finish(LONG)).toEqual(DONE);
      expect(await fixture.findMismatches()).toEqual([]);
    });

    it('is deferred to the cut-over if a module keeps writing to it', async () => {
      await fillValue('module');
      const startedAt = performance.now();
      const remove = (element: string): string[] => ['VREM', KEY, element];
      await using transfer = await startUnderWrites(fixture, alternate('module', remove));
      expect(await transfer.finish(LONG)).toEqual(DONE);
      expect(await fixture.findMismatches()).toEqual([]);
      // A starved writer leaves the value quiet for a second at most this often.
      const quietPeriods = Math.floor((performance.now() - startedAt) / 1000);
      expect(await countDumps()).toBeLessThanOrEqual(2 + quietPeriods);
    });

    it('keeps the score -0 when it is copied in parts', async () => {
      const add = (index: number): string[] => ['ZADD', KEY, '-0', `${index}`.padEnd(100)];
      await fill(fixture.source, 50, add);
      // Short members fit in a listpack.
      await fill(fixture.source, 200, (index) => ['ZADD', KEY, '-0', `${index}`]);
      await fill(fixture.source, 50, (index) => ['ZREM', KEY, `${index}`.padEnd(100)]);
      await using transfer = fixture.startTransfer({ limits });
      expect(await transfer.ready).toEqual(DONE);
      expect(await transfer.finish(LONG)).toEqual(DONE);
      const range = ['ZRANGE', KEY, '0', '-1', 'WITHSCORES'];
      const expected = await fixture.source.command(...range);
      expect(await fixture.destination.command(...range)).toEqual(expected);
      expect(await countDumps()).toBe(0);
    });

    it('stays exact under lexicographical ranges of members with different scores', async () => {
      await fillValue('sorted-set');
      await using transfer = fixture.startTransfer({ limits });
      expect(await transfer.ready).toEqual(DONE);
      for (const write of [
        (min: string, max: string) => ['ZRANGESTORE', `${KEY}${min}`, KEY, min, max, 'BYLEX'],
        (min: string, max: string) => ['ZREMRANGEBYLEX', KEY, min, max],
      ]) {
        await fill(fixture.source, 80, (index) => write(`[${index + 10}`, `[${index + 10}5`));
        expect(await transfer.finish(LONG)).toEqual(DONE);
        expect(await fixture.findMismatches()).toEqual([]);
        transfer.resume();
      }
    });

    it('is not dumped while the destination has yet to restore another one', async () => {
      const keys = ['1{b}', '2{b}', '3{b}'];
      for (const key of keys)
        await fill(fixture.source, 200, (index) => ADD['module']!(key, `${index + 1}`));
      await using transfer = fixture.startTransfer({ limits: { ...limits, windowBytes: 1000 } });
      expect(await transfer.ready).toEqual(DONE);
      expect(await transfer.finish(LONG)).toEqual(DONE);
      transfer.resume();
      const before = await countDumps();
      await fixture.destination.command('CLIENT', 'PAUSE', '60000', 'WRITE');
      await fill(fixture.source, keys.length, (index) => ['VREM', keys[index]!, '1']);
      const finished = transfer.finish(LONG);
      await expect.poll(countDumps, { timeout: 30_000 }).toBeGreaterThan(before);
      expect(await countDumps()).toBe(before + 1);
      await fixture.destination.command('CLIENT', 'UNPAUSE');
      expect(await finished).toEqual(DONE);
      expect(await fixture.findMismatches()).toEqual([]);
    });

    it('is copied again without a cut-over once the writes stop', async () => {
      await fillValue('module');
      const transfer = fixture.startTransfer({ limits });
      expect(await transfer.ready).toEqual(DONE);
      await fixture.source.command('VREM', KEY, '1');
      await expect.poll(() => fixture.findMismatches(), { timeout: 30_000 }).toEqual([]);
    });
  },
);
