import { textOf } from '@undermoon/resp';
import {
  chooseSeed,
  RawClient,
  seededRandom,
  startRedis,
  type RedisServer,
} from '@undermoon/testkit';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { SharedSource } from '../src/shared-source.ts';
import type { SlotCopy } from '../src/slot-copy.ts';
import { differences, keysOf } from './compare-servers.ts';
import { addressOf, CopyFixture, fill, isMoving } from './copy-fixture.ts';
import { RandomWriter, randomWrite } from './random-writes.ts';

const seed = chooseSeed(process.env['COPY_SEED']);
console.log(`shared-source.test.ts: COPY_SEED=${seed}`);

const fixture = new CopyFixture({ sourceArgs: ['--repl-backlog-size', '64mb'] });
const DONE = { ok: true };
const PATIENT = { timeoutMs: 10_000 };
/** It gets the other half of the slots. */
let third: RedisServer;
beforeEach(async () => {
  third = await startRedis({ args: ['--enable-debug-command', 'yes'] });
});
afterEach(() => third.stop());

function startBoth(): readonly [SlotCopy, SlotCopy] {
  const common = { shared: new SharedSource(() => 2), limits: { restartsMax: 0 } };
  const destination = { address: addressOf(third) };
  return [
    fixture.startCopy(common),
    fixture.startCopy({ ...common, destination, slots: [[8192, 16_383]] }),
  ];
}

async function expectFirstExact(copy: SlotCopy): Promise<void> {
  expect(await copy.ready).toMatchObject(DONE);
  expect(await copy.finish(PATIENT)).toMatchObject(DONE);
  expect(await fixture.mismatches()).toEqual([]);
}

async function expectSecondExact(copy: SlotCopy): Promise<void> {
  expect(await copy.ready).toMatchObject(DONE);
  expect(await copy.finish(PATIENT)).toMatchObject(DONE);
  await using client = await RawClient.connect(third.address);
  const wanted = await keysOf(fixture.source, (key) => !isMoving(key));
  const keys = new Set([...wanted, ...(await keysOf(client))]);
  expect(await differences(fixture.source, client, keys)).toEqual([]);
}

async function counted(name: string): Promise<number> {
  const info = textOf(await fixture.source.command('INFO', 'all')) ?? '';
  return Number(new RegExp(`^${name}(\\d+)`, 'm').exec(info)?.[1]);
}

/** Their names take more than a scan keeps for a slower copy. */
async function fillWithLongKeys(): Promise<void> {
  await fixture.source.command('DEBUG', 'POPULATE', '10000', 'k'.repeat(100));
  await fill(fixture.source, 4000, (index) => ['SET', `${index}`.padEnd(1500, 'k'), 'v']);
}

it('two copies cost their source one stream and the pages of one scan', async () => {
  await fixture.source.command('DEBUG', 'POPULATE', '20000');
  const alone = fixture.startCopy();
  await alone.ready;
  await alone.stop();
  const pages = await counted('cmdstat_scan:calls=');
  await fixture.source.command('CONFIG', 'RESETSTAT');
  const copies = startBoth();
  for (const { ready } of copies) expect(await ready).toMatchObject(DONE);
  expect(await counted('cmdstat_scan:calls=')).toBe(pages);
  expect(await counted('sync_partial_ok:')).toBe(1);
  await Promise.all(copies.map((copy) => copy.stop()));
  await vi.waitUntil(async () => (await counted('connected_slaves:')) === 0, 10_000);
});

it('both are exact, whatever clients write, also while one of them stands still for a hand-over', async () => {
  const random = seededRandom(seed);
  const next = (): string[] => randomWrite(random, 2000, false);
  await fill(fixture.source, 30_000, next);
  const writer = new RandomWriter(fixture.sourceServer.address, next);
  const [first, second] = startBoth();
  await Promise.all([first.ready, second.ready]);
  await writer.stop();
  expect(await first.finish(PATIENT)).toMatchObject(DONE);
  await fill(fixture.source, 3000, next);
  await expectSecondExact(second);
  first.resume();
  await expectFirstExact(first);
}, 60_000);

it('one that falls far behind the writes goes on with a stream of its own', async () => {
  const [first, second] = startBoth();
  await first.ready;
  expect(await first.finish(PATIENT)).toMatchObject(DONE);
  await fill(fixture.source, 20_000, (index) => ['RPUSH', `list:${index % 100}`, `${index}`]);
  await expectSecondExact(second);
  first.resume();
  await expectFirstExact(first);
  expect(await counted('sync_partial_ok:')).toBe(2);
}, 60_000);

it('one that takes no more keys does not stop the other, and lists them later', async () => {
  await fillWithLongKeys();
  const [first, second] = startBoth();
  first.pause();
  await expectSecondExact(second);
  expect(first.progress.keysListed).toBe(0);
  first.resume();
  await expectFirstExact(first);
}, 60_000);

it('one that loses its destination fails alone', async () => {
  await fillWithLongKeys();
  const [first, second] = startBoth();
  second.setSpeed({ limit: 100_000 });
  await vi.waitUntil(() => second.progress.keysCopied > 0, 10_000);
  await third.stop();
  expect(await second.ready).toMatchObject({ code: 'DESTINATION_LOST' });
  await expectFirstExact(first);
}, 60_000);
