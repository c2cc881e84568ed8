import { expect, vi } from 'vitest';
import type { SlotTransfer } from '../src/transfer/slot-transfer.ts';
import { RandomWriter } from './random-writes.ts';
import type { TransferFixture } from './transfer-fixture.ts';

/** Makes values of a few kilobytes count as large. */
export const limits = { valueBytesMax: 4000 };

/** Adds one element, by the group of commands that works on the type. */
export const ADD: Readonly<Record<string, (key: string, element: string) => string[]>> = {
  string: (key, element) => ['APPEND', key, element.padEnd(40)],
  list: (key, element) => ['RPUSH', key, element, element.padEnd(40)],
  set: (key, element) => ['SADD', key, element, element.padEnd(40)],
  hash: (key, element) => ['HSET', key, element, element, `${element}+`, element.padEnd(40)],
  'sorted-set': (key, element) => ['ZADD', key, element, element, element, element.padEnd(40)],
  stream: (key, element) => ['XADD', key, `${element}-0`, 'field', element.padEnd(40)],
  array: (key, element) => ['ARSET', key, element, element.padEnd(40)],
  module: (key, element) => ['VADD', key, 'VALUES', '2', element, '7', element],
};

/** Starts a transfer while a client writes, and stops the client shortly after the transfer is ready. */
export async function startUnderWrites(
  fixture: TransferFixture,
  next: () => string[],
): Promise<SlotTransfer> {
  const writer = new RandomWriter(fixture.sourceServer.address, next);
  const transfer = fixture.startTransfer({ limits });
  const ready = await transfer.ready;
  const enough = writer.writes + 600;
  await vi.waitUntil(() => writer.writes > enough, { interval: 5, timeout: 30_000 });
  await writer.stop();
  expect(ready).toEqual({ ok: true, value: undefined });
  return transfer;
}
