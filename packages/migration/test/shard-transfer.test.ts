import { getReplyText } from '@undermoon/resp';
import { RawClient, startRedis } from '@undermoon/testkit';
import { expect, it, onTestFinished, vi } from 'vitest';
import { startShardTransfer, type SlotTransfer } from '../src/index.ts';
import { findDifferences, scanKeys } from './compare-servers.ts';
import { fill, PLACEMENT, TransferFixture } from './transfer-fixture.ts';

const DONE = { ok: true, value: undefined };
const FINISH_OPTIONS = { timeoutMs: 50_000 };
const WAIT = { timeout: 50_000, interval: 5 };
const fixture = new TransferFixture();

/** Transfers the slots of the client databases 1, 5 and 15, but not that of 2. */
function startTransfer(destination = fixture.addresses.destination): SlotTransfer {
  const transfer = startShardTransfer({
    ...fixture.addresses,
    destination,
    placement: PLACEMENT,
    slots: [
      [4000, 5000],
      [8192, 16_383],
    ],
    isDestinationSwept: true,
    limits: { restartsMax: 0, valueBytesMax: 10_000 },
  });
  onTestFinished(() => transfer.stop());
  return transfer;
}

async function write(serverDatabase: number, ...command: string[]): Promise<void> {
  await fixture.source.command('SELECT', `${serverDatabase}`);
  expect((await fixture.source.command(...command)).type).not.toBe('error');
}

async function expectEqual(serverDatabase: number): Promise<void> {
  const { source, destination } = fixture;
  for (const client of [source, destination]) await client.command('SELECT', `${serverDatabase}`);
  const keys = new Set([...(await scanKeys(source)), ...(await scanKeys(destination))]);
  expect(keys.size).toBeGreaterThan(0);
  expect(await findDifferences(source, destination, keys)).toEqual([]);
}

const readInfo = async (client: RawClient, section: string): Promise<string> =>
  getReplyText(await client.command('INFO', section)) ?? '';

it('transfers the databases of the slots over one stream, while they are written', async () => {
  for (const database of [0, 1, 2, 15, 16]) await write(database, 'RPUSH', 'a', `${database}`);
  const transfer = startTransfer();
  while (transfer.progress.phase !== 'following') await write(1, 'RPUSH', 'b', 'job');
  expect(await transfer.ready).toEqual(DONE);
  for (const database of [1, 2, 16, 0]) await write(database, 'RPUSH', 'a', 'later');
  expect(await transfer.finish(FINISH_OPTIONS)).toEqual(DONE);
  for (const database of [0, 1, 16]) await expectEqual(database);
  expect((await readInfo(fixture.destination, 'keyspace')).match(/^db\d+/gm)).toEqual([
    'db0',
    'db1',
    'db16',
  ]);
  expect(await readInfo(fixture.source, 'stats')).toContain('sync_partial_ok:1\r');
});

it("transfers the keys with a rule's prefix by the slot of that prefix", async () => {
  // The slot of "jobs:" is among the transferred ones, and that of "bull:" is not.
  const moved = Array.from({ length: 20 }, (_, i) => `jobs:q:${i}`);
  const keys = [...moved, ...moved.map((key) => key.replace('jobs:', 'bull:'))];
  for (const key of keys.filter((_, i) => i % 2 === 0)) await write(0, 'SET', key, 'scanned');
  const transfer = startTransfer();
  expect(await transfer.ready).toEqual(DONE);
  for (const key of keys.filter((_, i) => i % 2 === 1)) await write(0, 'SET', key, 'replayed');
  expect(await transfer.finish(FINISH_OPTIONS)).toEqual(DONE);
  expect(new Set(await scanKeys(fixture.destination))).toEqual(new Set(moved));
});

it('does not finish without a database that has just got its first key', async () => {
  const transfer = startTransfer();
  expect(await transfer.ready).toEqual(DONE);
  await write(5, 'SET', 'b', 'first');
  await vi.waitUntil(async () => (await transfer.finish(FINISH_OPTIONS)).ok, WAIT);
  await expectEqual(5);
  // Its stream has started in that database, and therefore has no SELECT.
  transfer.resume();
  await write(5, 'APPEND', 'b', 'second');
  expect(await transfer.finish(FINISH_OPTIONS)).toEqual(DONE);
  await expectEqual(5);
});

it('replays FLUSHDB, also during the scan and while a value is copied in parts', async () => {
  const refill = async (round: number): Promise<void> => {
    await write(1, 'FLUSHDB');
    await fill(fixture.source, 1000, (i) =>
      i % 2 === 0
        ? ['SET', `${round}:${i}`, 'v']
        : ['HSET', 'large', `${round}:${i}`, 'v'.repeat(2000)],
    );
  };
  await refill(0);
  const transfer = startTransfer();
  await vi.waitUntil(() => transfer.progress.keysTotal > 0, WAIT);
  for (let round = 1; round <= 5; round++) await refill(round);
  expect(await transfer.ready).toEqual(DONE);
  await refill(6);
  expect(await transfer.finish(FINISH_OPTIONS)).toEqual(DONE);
  await expectEqual(1);
});

it('writes nothing to a destination that lacks one of the databases', async () => {
  await using server = await startRedis({ args: ['--databases', '16'] });
  await using client = await RawClient.connect(server.address);
  for (const database of [0, 1, 16]) await write(database, 'SET', 'a', '1');
  const transfer = startTransfer({ address: server.address });
  expect(await transfer.ready).toMatchObject({
    code: 'DESTINATION_REFUSED',
    message: expect.stringContaining('"databases 17"') as unknown,
  });
  await transfer.stop();
  expect(await readInfo(client, 'keyspace')).not.toContain('db');
});
