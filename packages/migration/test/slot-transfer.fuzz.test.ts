import { getReplyText } from '@undermoon/resp';
import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { SLOT_COUNT } from '@undermoon/slots';
import {
  chooseSeed,
  createAuthority,
  findOpenssl,
  findValkey,
  freePort,
  RawClient,
  seededRandom,
  sizeForTier,
  startRedis,
  type SeededRandom,
} from '@undermoon/testkit';
import { describe, expect, it, vi } from 'vitest';
import type { TransferLimits } from '../src/transfer-types.ts';
import { startSlotTransfer, type SlotTransfer } from '../src/transfer/slot-transfer.ts';
import { getAddress, PLACEMENT, TransferFixture, fill, isMoving } from './transfer-fixture.ts';
import { RandomWriter, randomLargeWrite, randomWrite } from './random-writes.ts';

const seed = chooseSeed(process.env['TRANSFER_SEED']);
console.log(`slot-transfer.fuzz.test.ts: TRANSFER_SEED=${seed}`);

/** Multiplies the number of random writes that fill the source. */
const SCALE = sizeForTier({ full: 1, long: 10 });

const transferredKey = Array.from({ length: 100 }, (_, i) => `key:${i}`).find(isMoving) ?? '';

/** Transfers half of the slots while two clients write, then compares the servers. */
async function transferUnderWrites(
  fixture: TransferFixture,
  prepared: number,
  next: (random: SeededRandom) => string[],
  limits: Partial<TransferLimits> = {},
  onFilled?: () => Promise<unknown>,
): Promise<SlotTransfer> {
  const random = seededRandom(seed);
  await fill(fixture.source, prepared, () => next(random));
  await onFilled?.();
  const writers = [1, 2].map((number) => {
    const own = random.fork(`${number}`);
    return new RandomWriter(fixture.sourceServer.address, () => next(own));
  });
  const transfer = fixture.startTransfer({ limits });
  const isReady = transfer.ready.then((outcome) => expect(outcome).toMatchObject({ ok: true }));
  await vi.waitUntil(() => transfer.progress.phase === 'following', { timeout: 40_000 });
  // With client tracking, a large value cannot be completed until the writes to it stop.
  if (transfer.progress.follows === 'writes' || limits.valueBytesMax === undefined) await isReady;
  await expect.poll(() => writers.every(({ writes }) => writes >= 1000)).toBe(true);
  await Promise.all(writers.map((writer) => writer.stop()));
  await isReady;
  expect(await transfer.finish({ timeoutMs: 50_000 })).toEqual({ ok: true, value: undefined });
  expect(await fixture.findMismatches()).toEqual([]);
  return transfer;
}

describe('a transfer with two concurrent writers', () => {
  const fixture = new TransferFixture();

  it('is exact under random writes', async () => {
    // With `replicated` durability, proxies send this before WAIT.
    const request = ['SWAPDB', '0', '0'];
    const next = (random: SeededRandom): string[] =>
      random.chance(0.02) ? request : randomWrite(random, 4000, false);
    const transfer = await transferUnderWrites(fixture, 20_000 * SCALE, next);
    expect(transfer.progress).toMatchObject({ phase: 'following', restarts: 0 });
    expect(transfer.progress.recopies).toBeGreaterThan(0);
  }, 60_000);

  it.each([
    ['of all types', 4000 * SCALE, {}, (random: SeededRandom) => randomWrite(random, 3000, false)],
    [
      'in parts',
      2000 * SCALE,
      { valueBytesMax: 4000 },
      (random: SeededRandom) => randomLargeWrite(random, 12),
    ],
  ])('is exact from a source at maxmemory, with values %s', async (_, prepared, limits, next) => {
    const transfer = await transferUnderWrites(fixture, prepared, next, limits, () =>
      fixture.source.command('CONFIG', 'SET', 'maxmemory', '1'),
    );
    expect(transfer.progress.restarts).toBe(0);
  });

  it('keeps the fixed rate for a large value while small keys are copied again', async () => {
    const { source } = fixture;
    await fill(source, 3000, (index) => ['HSET', transferredKey, `${index}`, 'v'.repeat(1000)]);
    const [small, other] = [`{${transferredKey}}small`, `other:{a}`];
    await source.command('SET', other, 'of a slot that stays');
    const writer = new RandomWriter(fixture.sourceServer.address, () => [
      'COPY',
      other,
      small,
      'REPLACE',
    ]);
    const since = performance.now();
    const transfer = fixture.startTransfer();
    transfer.setSpeed({ fixed: 1_000_000 });
    expect(await transfer.ready).toMatchObject({ ok: true });
    expect(performance.now() - since).toBeGreaterThan(1500);
    await writer.stop();
  });

  it('is exact with large values that are copied in parts', async () => {
    const next = (random: SeededRandom): string[] => randomLargeWrite(random, 12);
    const transfer = await transferUnderWrites(fixture, 2000 * SCALE, next, {
      valueBytesMax: 4000,
    });
    expect(transfer.progress.largeValues).toBeGreaterThan(10);
  }, 60_000);
});

describe('a transfer from a Redis Cluster node', () => {
  const fixture = new TransferFixture({ isFromCluster: true });

  it('is exact under random writes', async () => {
    const next = (random: SeededRandom): string[] => randomWrite(random, 2000, false);
    const transfer = await transferUnderWrites(fixture, 5000 * SCALE, next);
    expect(transfer.progress.restarts).toBe(0);
  }, 60_000);
});

describe('a transfer that falls back to client tracking', () => {
  const fixture = new TransferFixture({ sourceArgs: ['--rename-command', 'PSYNC', ''] });

  it('is exact under random writes', async () => {
    const next = (random: SeededRandom): string[] => randomWrite(random, 4000, false);
    const transfer = await transferUnderWrites(fixture, 10_000 * SCALE, next);
    expect(transfer.progress).toMatchObject({ follows: 'keys', restarts: 0 });
  }, 60_000);

  it('is exact with large values that are copied in parts', async () => {
    const next = (random: SeededRandom): string[] => randomLargeWrite(random, 12);
    const transfer = await transferUnderWrites(fixture, 2000, next, { valueBytesMax: 4000 });
    expect(transfer.progress.largeValues).toBeGreaterThan(0);
  }, 60_000);

  it('does not wait for a backlog that the source has refused to create', async () => {
    expect(await fixture.startTransfer().ready).toMatchObject({ ok: true });
    // Each look at the backlog is a connection, and the limit is 100.
    const stats = getReplyText(await fixture.source.command('INFO', 'stats')) ?? '';
    expect(Number(/total_connections_received:(\d+)/.exec(stats)?.[1])).toBeLessThan(100);
  });

  it('restarts when the source is flushed', async () => {
    const { source } = fixture;
    await fill(source, 1000, (index) => ['SET', `key:${index}`, 'old']);
    const transfer = fixture.startTransfer();
    await transfer.ready;
    await source.command('FLUSHALL');
    await source.command('SET', transferredKey, 'new');
    await vi.waitUntil(() => transfer.progress.restarts > 0, { timeout: 50_000 });
    await vi.waitUntil(() => transfer.progress.phase === 'following', { timeout: 50_000 });
    expect(await transfer.finish({ timeoutMs: 50_000 })).toEqual({ ok: true, value: undefined });
    expect(await fixture.findMismatches()).toEqual([]);
  }, 30_000);
});

it.skipIf(findOpenssl() === null)('transfers over TLS and Unix sockets', async () => {
  await using authority = await createAuthority();
  const port = await freePort();
  await using source = await startRedis({ args: await authority.redisArguments(port) });
  await using destination = await startRedis({ unixSocket: true });
  await using reader = await RawClient.connect(source.address);
  await using writer = await RawClient.connect(destination.address);
  await fill(reader, 5000, (index) => ['SET', `key:${index}`, `${index}`]);
  const [{ ca }, { unixSocketPath: socketPath }] = [authority, destination];
  const copyFrom = (address: string, tls: { readonly ca?: string }): SlotTransfer =>
    startSlotTransfer({
      source: { address: getAddress({ address }), tls },
      destination: { address: getAddress(destination), socketPath },
      placement: PLACEMENT,
      slots: [[0, SLOT_COUNT - 1]],
      taskId: 'test',
      clock: systemClock,
      logger: silentLogger,
      limits: { restartsMax: 0 },
    });
  const transfer = copyFrom(`127.0.0.1:${port}`, { ca });
  expect(await transfer.ready).toMatchObject({ ok: true });
  await reader.command('SET', 'last', 'one');
  expect(await transfer.finish({ timeoutMs: 50_000 })).toMatchObject({ ok: true });
  await transfer.stop();
  expect(await writer.command('DBSIZE')).toEqual(await reader.command('DBSIZE'));
  const untrusted = copyFrom(`127.0.0.1:${port}`, {});
  const message = expect.stringMatching(/certificate/) as string;
  expect(await untrusted.ready).toMatchObject({ ok: false, message });
  await untrusted.stop();
});

const valkey = findValkey();

describe.skipIf(valkey === null)('a transfer from a Valkey Cluster node', () => {
  const fixture = new TransferFixture({ engine: valkey ?? undefined, isFromCluster: true });

  it('is exact under random writes', async () => {
    const transfer = await transferUnderWrites(fixture, 5000, (random) =>
      randomWrite(random, 500, true),
    );
    expect(transfer.progress).toMatchObject({ follows: 'writes', restarts: 0 });
  }, 60_000);
});

describe.skipIf(valkey === null)('a transfer between Valkey servers', () => {
  const fixture = new TransferFixture({ engine: valkey ?? undefined });

  it('is exact when hash fields expire', async () => {
    const next = (random: SeededRandom): string[] => randomWrite(random, 1000, true);
    const transfer = await transferUnderWrites(fixture, 5000 * SCALE, next);
    expect(transfer.progress.restarts).toBe(0);
  }, 60_000);

  it('finds all keys in a partitioned scan while the hash table grows', async () => {
    const { source } = fixture;
    await source.command('DEBUG', 'POPULATE', '28000', 'old');
    const transfer = fixture.startTransfer();
    transfer.setSpeed({ limit: 1000 });
    await vi.waitUntil(() => transfer.progress.keysCopied > 0, { interval: 1, timeout: 50_000 });
    // These belong to a slot that stays.
    await source.command('DEBUG', 'POPULATE', '30000', 'new:{a}');
    expect(transfer.progress.keysListed).toBeLessThan(28_000);
    transfer.setSpeed({});
    expect(await transfer.ready).toMatchObject({ ok: true });
    expect(await transfer.finish({ timeoutMs: 50_000 })).toMatchObject({ ok: true });
    expect(await fixture.findMismatches()).toEqual([]);
  }, 60_000);

  it('counts the keys that it has listed but not sent', async () => {
    await fixture.source.command('DEBUG', 'POPULATE', '2000', 'key', '1000');
    const transfer = fixture.startTransfer();
    transfer.setSpeed({ limit: 1000 });
    await vi.waitUntil(() => transfer.progress.keysCopied > 0, { interval: 1, timeout: 50_000 });
    const { keysQueued, keysCopied } = transfer.progress;
    expect(keysQueued).toBeGreaterThan(keysCopied);
    transfer.setSpeed({});
    expect(await transfer.ready).toMatchObject({ ok: true });
    expect(transfer.progress.keysQueued).toBe(0);
  }, 60_000);

  it('keeps the field expiries of a hash that is copied in parts', async () => {
    const { source, destination } = fixture;
    const key = Array.from({ length: 100 }, (_, i) => `hash:${i}`).find(isMoving) ?? '';
    const fields = Array.from({ length: 5000 }, (_, i) => `field${i}`);
    await source.command('HSET', key, ...fields.flatMap((field) => [field, 'value']));
    for (const [index, field] of fields.entries()) {
      if (index % 7 > 0) continue;
      await source.command('HPEXPIRE', key, `${1_000_000 + index}`, 'FIELDS', '1', field);
    }
    const transfer = fixture.startTransfer({ limits: { valueBytesMax: 1000 } });
    expect(await transfer.ready).toEqual({ ok: true, value: undefined });
    expect(transfer.progress.largeValues).toBe(1);
    const request = ['HPEXPIRETIME', key, 'FIELDS', `${fields.length}`, ...fields];
    const expected = await source.command(...request);
    expect(await destination.command(...request)).toEqual(expected);
    expect(await fixture.findMismatches()).toEqual([]);
  });
});
