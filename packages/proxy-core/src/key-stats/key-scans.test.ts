import assert from 'node:assert/strict';
import { parseNodeAddress } from '@undermoon/cluster-meta';
import { ok } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { KeyPlacement } from '@undermoon/slots';
import { expect, test } from 'vitest';
import { MemoryTally } from './memory-tally.ts';
import { KeyScans } from './key-scans.ts';
import type { MemoryScanner } from './memory-scanner.ts';

const MASTER = parseNodeAddress('10.0.0.1:7001')!;
const SIZES = { a: 10, b: 20, c: 30, d: 40 } as Record<string, number>;

/** Scans a server with four keys, one per step of 1 ms. */
function createScans() {
  let nowMs = 0;
  const scanner: Pick<MemoryScanner, 'step' | 'measure' | 'getPlacement'> = {
    getPlacement: () => new KeyPlacement([]),
    async step(_, cursor, onKey) {
      const [name, bytes] = Object.entries(SIZES)[Number(cursor)]!;
      onKey?.({ database: 0, key: Buffer.from(name), bytes });
      nowMs++;
      const totals = { keyCount: 4, datasetBytes: 1e6, usedBytes: 0, maxBytes: 0 };
      const next = `${(Number(cursor) + 1) % 4}`;
      return ok({ ...totals, cursor: next, scannedKeys: 1, slots: [], isEvicting: false });
    },
    measure: async (_, keys) =>
      ok(
        keys.map((key) => ({
          ...key,
          bytes: SIZES[String(key.key)]!,
          type: Buffer.from('string'),
        })),
      ),
  };
  const scans = new KeyScans(scanner as MemoryScanner, {
    ...systemClock,
    monotonicMs: () => nowMs,
  });
  const start = (durationMs: number, sampled: readonly string[] = []) => {
    const candidates = sampled.map((name) => ({ database: 0, key: Buffer.from(name) }));
    return scans.scan(MASTER, durationMs, candidates, new MemoryTally(1, []));
  };
  const scan = async (durationMs: number, sampled?: readonly string[]): Promise<string> => {
    const outcome = await start(durationMs, sampled);
    assert(outcome.ok);
    const { scannedKeys, bigKeys } = outcome.value;
    return `${scannedKeys}: ${bigKeys.map(({ key }) => key).join(' ')}`;
  };
  return { scans, start, scan };
}

test('measures sampled keys at once, continues the last scan, and remembers big keys', async () => {
  const { scan } = createScans();
  expect(await scan(1, ['d'])).toBe('1: d a');
  expect(await scan(1)).toBe('1: d a b');
  expect(await scan(100)).toBe('4: d a b c');
});

test('forgets its keys and fails a running scan when it is stopped', async () => {
  const { scans, start, scan } = createScans();
  await scan(2);
  const running = start(100);
  scans.stop();
  expect(await running).toMatchObject({ ok: false });
  expect(await scan(1)).toBe('1: a');
});
