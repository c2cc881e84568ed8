import { expect, it, vi } from 'vitest';
import { EMPTY_TABLE } from '../../routing/routing-table.ts';
import type { Operation } from './operation.ts';
import { type Coordinator, runBatch } from './run-batch.ts';

it('counts the wait for earlier batches toward the hold time', async () => {
  const loop = { runningMs: 19_000 };
  const after = (_: number, callback: () => void): (() => void) => {
    loop.runningMs += 1000;
    queueMicrotask(callback);
    return () => undefined;
  };
  // No slot of this table has an owner.
  const context = {
    table: EMPTY_TABLE,
    loop,
    clock: { after },
    timeouts: { deadlines: { commandWaitMs: 20_000 } },
  };
  const finish = vi.fn<Operation['finish']>();
  const commands = [{ keys: ['a'], slots: [1] }];
  const operation = { client: {}, commands, startMs: 0, finish };
  await runBatch(
    { context, isStopped: false } as unknown as Coordinator,
    [operation as unknown as Operation],
    () => undefined,
  );
  expect(String(finish.mock.calls[0]?.[0])).toMatch(/^-CLUSTERDOWN /);
  expect(loop.runningMs).toBe(20_000);
});
