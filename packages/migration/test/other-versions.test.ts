import { KeyPlacement, stringKeySlot } from '@undermoon/slots';
import { findRedis7, findRedis8, findValkey, RawClient, startRedis } from '@undermoon/testkit';
import { describe, expect, it } from 'vitest';
import { startSlotTransfer } from '../src/transfer/slot-transfer.ts';

const ENGINES = { redis7: findRedis7(), redis8: findRedis8(), valkey: findValkey() };
const SLOT = stringKeySlot('list');
/** Redis 7.0 and later servers encode an element of this size differently, and crash on the other form. */
const AMBIGUOUS = 'v'.repeat(16_378);

describe.skipIf(Object.values(ENGINES).includes(null))('another version', () => {
  it.each([
    ['redis7', 'redis8'],
    ['valkey', 'redis7'],
  ] as const)('gets values that it can read, from %s to %s', async (from, to) => {
    await using source = await startRedis({ engine: ENGINES[from]! });
    await using destination = await startRedis({ engine: ENGINES[to]! });
    await using writer = await RawClient.connect(source.address);
    await using reader = await RawClient.connect(destination.address);
    await writer.command('XADD', '{list}stream', '1-1', 'a', AMBIGUOUS, 'b', 'c');
    await writer.command('RPUSH', 'list', AMBIGUOUS, 'last');
    await using transfer = startSlotTransfer({
      source: { address: source.address },
      destination: { address: destination.address },
      placement: new KeyPlacement([]),
      slots: [[SLOT, SLOT]],
    });
    expect(await transfer.ready).toMatchObject({ ok: true });
    expect(await transfer.finish({ timeoutMs: 30_000 })).toMatchObject({ ok: true });
    for (const read of ['LRANGE list 0 -1', 'XREVRANGE {list}stream + -', 'DBSIZE']) {
      const args = read.split(' ');
      expect(await reader.command(...args)).toEqual(await writer.command(...args));
    }
  });
});
