import { getReplyText } from '@undermoon/resp';
import {
  chooseSeed,
  RawClient,
  seededRandom,
  sizeForTier,
  startRedis,
  type RedisServer,
} from '@undermoon/testkit';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { SharedSource } from '../src/source/shared-source.ts';
import type { SlotTransfer } from '../src/transfer/slot-transfer.ts';
import { findDifferences, scanKeys } from './compare-servers.ts';
import { getAddress, TransferFixture, fill, isMoving } from './transfer-fixture.ts';
import { RandomWriter, randomWrite } from './random-writes.ts';

const seed = chooseSeed(process.env['TRANSFER_SEED']);
console.log(`shared-source.fuzz.test.ts: TRANSFER_SEED=${seed}`);

const fixture = new TransferFixture({ sourceArgs: ['--repl-backlog-size', '64mb'] });
const DONE = { ok: true };
const FINISH_OPTIONS = { timeoutMs: 50_000 };
/** The destination for the other half of the slots. */
let third: RedisServer;
beforeEach(async () => {
  third = await startRedis({ args: ['--enable-debug-command', 'yes'] });
});
afterEach(() => third.stop());

function startBoth(): readonly [SlotTransfer, SlotTransfer] {
  const common = { shared: new SharedSource(() => 2), limits: { restartsMax: 0 } };
  const destination = { address: getAddress(third) };
  return [
    fixture.startTransfer(common),
    fixture.startTransfer({ ...common, destination, slots: [[8192, 16_383]] }),
  ];
}

async function expectFirstExact(transfer: SlotTransfer): Promise<void> {
  expect(await transfer.ready).toMatchObject(DONE);
  expect(await transfer.finish(FINISH_OPTIONS)).toMatchObject(DONE);
  expect(await fixture.findMismatches()).toEqual([]);
}

async function expectSecondExact(transfer: SlotTransfer): Promise<void> {
  expect(await transfer.ready).toMatchObject(DONE);
  expect(await transfer.finish(FINISH_OPTIONS)).toMatchObject(DONE);
  await using client = await RawClient.connect(third.address);
  const expected = await scanKeys(fixture.source, (key) => !isMoving(key));
  const keys = new Set([...expected, ...(await scanKeys(client))]);
  expect(await findDifferences(fixture.source, client, keys)).toEqual([]);
}

async function readCounter(name: string): Promise<number> {
  const info = getReplyText(await fixture.source.command('INFO', 'all')) ?? '';
  return Number(new RegExp(`^${name}(\\d+)`, 'm').exec(info)?.[1]);
}

/** The key names exceed the amount that a shared scan buffers for a slower transfer. */
async function fillWithLongKeys(): Promise<void> {
  await fixture.source.command('DEBUG', 'POPULATE', '10000', 'k'.repeat(100));
  await fill(fixture.source, 4000, (index) => ['SET', `${index}`.padEnd(1500, 'k'), 'v']);
}

it('two transfers share one replication stream and one scan', async () => {
  await fixture.source.command('DEBUG', 'POPULATE', '20000');
  const alone = fixture.startTransfer();
  await alone.ready;
  await alone.stop();
  const pages = await readCounter('cmdstat_scan:calls=');
  await fixture.source.command('CONFIG', 'RESETSTAT');
  const transfers = startBoth();
  for (const { ready } of transfers) expect(await ready).toMatchObject(DONE);
  expect(await readCounter('cmdstat_scan:calls=')).toBe(pages);
  expect(await readCounter('sync_partial_ok:')).toBe(1);
  await Promise.all(transfers.map((transfer) => transfer.stop()));
  await vi.waitUntil(async () => (await readCounter('connected_slaves:')) === 0, 50_000);
});

it('both transfers are exact under random writes, even while one is finished for a handover', async () => {
  const random = seededRandom(seed);
  const next = (): string[] => randomWrite(random, 2000, false);
  await fill(fixture.source, sizeForTier({ full: 10_000, long: 30_000 }), next);
  const writer = new RandomWriter(fixture.sourceServer.address, next);
  const [first, second] = startBoth();
  await Promise.all([first.ready, second.ready]);
  await writer.stop();
  expect(await first.finish(FINISH_OPTIONS)).toMatchObject(DONE);
  await fill(fixture.source, 3000, next);
  await expectSecondExact(second);
  first.resume();
  await expectFirstExact(first);
}, 60_000);

it('a transfer that falls far behind continues with its own stream', async () => {
  const [first, second] = startBoth();
  await first.ready;
  expect(await first.finish(FINISH_OPTIONS)).toMatchObject(DONE);
  await fill(fixture.source, 20_000, (index) => ['RPUSH', `list:${index % 100}`, `${index}`]);
  await expectSecondExact(second);
  first.resume();
  await expectFirstExact(first);
  expect(await readCounter('sync_partial_ok:')).toBe(2);
}, 60_000);

it('a paused transfer does not block the other one and completes its scan later', async () => {
  await fillWithLongKeys();
  const [first, second] = startBoth();
  first.pause();
  await expectSecondExact(second);
  expect(first.progress.keysListed).toBe(0);
  first.resume();
  await expectFirstExact(first);
}, 60_000);

it('a transfer that loses its destination does not affect the other one', async () => {
  await fillWithLongKeys();
  const [first, second] = startBoth();
  second.setSpeed({ limit: 100_000 });
  await vi.waitUntil(() => second.progress.keysCopied > 0, 50_000);
  await third.stop();
  expect(await second.ready).toMatchObject({ code: 'DESTINATION_LOST' });
  await expectFirstExact(first);
}, 60_000);
