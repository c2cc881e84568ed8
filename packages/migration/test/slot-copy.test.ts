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
  startRedis,
  type SeededRandom,
} from '@undermoon/testkit';
import { describe, expect, it, vi } from 'vitest';
import type { CopyLimits } from '../src/copy-types.ts';
import { startSlotCopy, type SlotCopy } from '../src/slot-copy.ts';
import { addressOf, CopyFixture, fill, isMoving } from './copy-fixture.ts';
import { RandomWriter, randomLargeWrite, randomWrite } from './random-writes.ts';

const seed = chooseSeed(process.env['COPY_SEED']);
console.log(`slot-copy.test.ts: COPY_SEED=${seed}`);

const keyThatMoves = Array.from({ length: 100 }, (_, i) => `key:${i}`).find(isMoving) ?? '';

/** Copies half the slots while two clients write, and compares both servers. */
async function copyUnderWrites(
  fixture: CopyFixture,
  prepared: number,
  next: (random: SeededRandom) => string[],
  limits: Partial<CopyLimits> = {},
  onFilled?: () => Promise<unknown>,
): Promise<SlotCopy> {
  const random = seededRandom(seed);
  await fill(fixture.source, prepared, () => next(random));
  await onFilled?.();
  const writers = [1, 2].map((number) => {
    const own = random.fork(`${number}`);
    return new RandomWriter(fixture.sourceServer.address, () => next(own));
  });
  const copy = fixture.startCopy({ limits });
  const isReady = copy.ready.then((outcome) => expect(outcome).toMatchObject({ ok: true }));
  await vi.waitUntil(() => copy.progress.phase === 'following', { timeout: 40_000 });
  // A large value of which only the changes are known, not the writes, is copied after the last of them.
  if (copy.progress.follows === 'writes' || limits.valueBytesMax === undefined) await isReady;
  while (writers.some(({ writes }) => writes < 1000)) await fixture.source.command('PING');
  await Promise.all(writers.map((writer) => writer.stop()));
  await isReady;
  expect(await copy.finish({ timeoutMs: 10_000 })).toEqual({ ok: true, value: undefined });
  expect(await fixture.mismatches()).toEqual([]);
  return copy;
}

describe('a copy during which two clients write', () => {
  const fixture = new CopyFixture();

  it('is exact, whatever they write', async () => {
    // With the durability `replicated` a proxy asks so whether the replica has everything.
    const question = ['SWAPDB', '0', '0'];
    const next = (random: SeededRandom): string[] =>
      random.chance(0.02) ? question : randomWrite(random, 10_000, false);
    const copy = await copyUnderWrites(fixture, 200_000, next);
    expect(copy.progress).toMatchObject({ phase: 'following', restarts: 0 });
    expect(copy.progress.recopies).toBeGreaterThan(0);
  }, 60_000);

  it.each([
    ['of all types', 30_000, {}, (random: SeededRandom) => randomWrite(random, 3000, false)],
    [
      'in pieces',
      10_000,
      { valueBytesMax: 10_000 },
      (random: SeededRandom) => randomLargeWrite(random, 12),
    ],
  ])('is exact from a source that is full, with values %s', async (_, prepared, limits, next) => {
    const copy = await copyUnderWrites(fixture, prepared, next, limits, () =>
      fixture.source.command('CONFIG', 'SET', 'maxmemory', '1'),
    );
    expect(copy.progress.restarts).toBe(0);
  });

  it('keeps its speed for a large value, however many small keys are copied again', async () => {
    const { source } = fixture;
    await fill(source, 3000, (index) => ['HSET', keyThatMoves, `${index}`, 'v'.repeat(1000)]);
    const [small, other] = [`{${keyThatMoves}}small`, `other:{a}`];
    await source.command('SET', other, 'of a slot that stays');
    const writer = new RandomWriter(fixture.sourceServer.address, () => [
      'COPY',
      other,
      small,
      'REPLACE',
    ]);
    const since = performance.now();
    const copy = fixture.startCopy();
    copy.setSpeed({ fixed: 1_000_000 });
    expect(await copy.ready).toMatchObject({ ok: true });
    expect(performance.now() - since).toBeGreaterThan(1500);
    await writer.stop();
  });

  it('is exact with large values, which are copied in pieces', async () => {
    const next = (random: SeededRandom): string[] => randomLargeWrite(random, 12);
    const copy = await copyUnderWrites(fixture, 20_000, next, { valueBytesMax: 10_000 });
    expect(copy.progress.largeValues).toBeGreaterThan(10);
  }, 60_000);
});

describe('a copy from a node of a Redis Cluster, which reads keys of one slot at a time', () => {
  const fixture = new CopyFixture({ isFromCluster: true });

  it('is exact, whatever clients write', async () => {
    const next = (random: SeededRandom): string[] => randomWrite(random, 2000, false);
    const copy = await copyUnderWrites(fixture, 50_000, next);
    expect(copy.progress.restarts).toBe(0);
  }, 60_000);
});

describe('a copy from a server that refuses replicas, but tells which keys change', () => {
  const fixture = new CopyFixture({ sourceArgs: ['--rename-command', 'PSYNC', ''] });

  it('is exact, whatever clients write', async () => {
    const next = (random: SeededRandom): string[] => randomWrite(random, 10_000, false);
    const copy = await copyUnderWrites(fixture, 100_000, next);
    expect(copy.progress).toMatchObject({ follows: 'keys', restarts: 0 });
  }, 60_000);

  it('is exact with large values, which are copied in pieces', async () => {
    const next = (random: SeededRandom): string[] => randomLargeWrite(random, 12);
    const copy = await copyUnderWrites(fixture, 5000, next, { valueBytesMax: 10_000 });
    expect(copy.progress.largeValues).toBeGreaterThan(0);
  }, 60_000);

  it('begins anew when the source is emptied', async () => {
    const { source } = fixture;
    await fill(source, 1000, (index) => ['SET', `key:${index}`, 'old']);
    const copy = fixture.startCopy();
    await copy.ready;
    await source.command('FLUSHALL');
    await source.command('SET', keyThatMoves, 'new');
    await vi.waitUntil(() => copy.progress.restarts > 0, { timeout: 10_000 });
    await vi.waitUntil(() => copy.progress.phase === 'following', { timeout: 10_000 });
    expect(await copy.finish({ timeoutMs: 10_000 })).toEqual({ ok: true, value: undefined });
    expect(await fixture.mismatches()).toEqual([]);
  }, 30_000);
});

it.skipIf(findOpenssl() === null)('a copy goes over TLS and over Unix sockets', async () => {
  await using authority = await createAuthority();
  const port = await freePort();
  await using source = await startRedis({ args: await authority.redisArguments(port) });
  await using destination = await startRedis({ unixSocket: true });
  await using reader = await RawClient.connect(source.address);
  await using writer = await RawClient.connect(destination.address);
  await fill(reader, 5000, (index) => ['SET', `key:${index}`, `${index}`]);
  const [{ ca }, { unixSocketPath: socketPath }] = [authority, destination];
  const copyFrom = (address: string, tls: { readonly ca?: string }): SlotCopy =>
    startSlotCopy({
      source: { address: addressOf({ address }), tls },
      destination: { address: addressOf(destination), socketPath },
      slots: [[0, SLOT_COUNT - 1]],
      taskId: 'test',
      clock: systemClock,
      logger: silentLogger,
      limits: { restartsMax: 0 },
    });
  const copy = copyFrom(`127.0.0.1:${port}`, { ca });
  expect(await copy.ready).toMatchObject({ ok: true });
  await reader.command('SET', 'last', 'one');
  expect(await copy.finish({ timeoutMs: 10_000 })).toMatchObject({ ok: true });
  await copy.stop();
  expect(await writer.command('DBSIZE')).toEqual(await reader.command('DBSIZE'));
  const distrusting = copyFrom(`127.0.0.1:${port}`, {});
  const message = expect.stringMatching(/certificate/) as string;
  expect(await distrusting.ready).toMatchObject({ ok: false, message });
  await distrusting.stop();
});

const valkey = findValkey();

describe.skipIf(valkey === null)('a copy from a node of a Valkey Cluster', () => {
  const fixture = new CopyFixture({ engine: valkey ?? undefined, isFromCluster: true });

  it('is exact, whatever clients write', async () => {
    const copy = await copyUnderWrites(fixture, 5000, (random) => randomWrite(random, 500, true));
    expect(copy.progress).toMatchObject({ follows: 'writes', restarts: 0 });
  }, 60_000);
});

describe.skipIf(valkey === null)('the same on Valkey', () => {
  const fixture = new CopyFixture({ engine: valkey ?? undefined });

  it('is exact when fields of hashes expire, too', async () => {
    const next = (random: SeededRandom): string[] => randomWrite(random, 1000, true);
    const copy = await copyUnderWrites(fixture, 50_000, next);
    expect(copy.progress.restarts).toBe(0);
  }, 60_000);

  it('finds all keys in parts, although the table grows meanwhile', async () => {
    const { source } = fixture;
    await fill(source, 28_000, (index) => ['SET', `old:${index}`, `${index}`]);
    const copy = fixture.startCopy();
    copy.setSpeed({ limit: 1000 });
    await vi.waitUntil(() => copy.progress.keysCopied > 0, { interval: 1, timeout: 10_000 });
    await fill(source, 30_000, (index) => ['SET', `new:{a}${index}`, 'of a slot that stays']);
    expect(copy.progress.keysListed).toBeLessThan(28_000);
    copy.setSpeed({});
    expect(await copy.ready).toMatchObject({ ok: true });
    expect(await copy.finish({ timeoutMs: 10_000 })).toMatchObject({ ok: true });
    expect(await fixture.mismatches()).toEqual([]);
  }, 60_000);

  it('keeps the expiry of fields in a hash that is copied in pieces', async () => {
    const { source, destination } = fixture;
    const key = Array.from({ length: 100 }, (_, i) => `hash:${i}`).find(isMoving) ?? '';
    const fields = Array.from({ length: 5000 }, (_, i) => `field${i}`);
    await source.command('HSET', key, ...fields.flatMap((field) => [field, 'value']));
    for (const [index, field] of fields.entries()) {
      if (index % 7 > 0) continue;
      await source.command('HPEXPIRE', key, `${1_000_000 + index}`, 'FIELDS', '1', field);
    }
    const copy = fixture.startCopy({ limits: { valueBytesMax: 1000 } });
    expect(await copy.ready).toEqual({ ok: true, value: undefined });
    expect(copy.progress.largeValues).toBe(1);
    const question = ['HPEXPIRETIME', key, 'FIELDS', `${fields.length}`, ...fields];
    const wanted = await source.command(...question);
    expect(await destination.command(...question)).toEqual(wanted);
    expect(await fixture.mismatches()).toEqual([]);
  });
});
