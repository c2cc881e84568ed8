import { getReplyText } from '@undermoon/resp';
import { chooseSeed, findRedis8, findValkey, seededRandom } from '@undermoon/testkit';
import { describe, expect, it, vi } from 'vitest';
import { RandomWriter } from './random-writes.ts';
import { TransferFixture, fill } from './transfer-fixture.ts';

const seed = chooseSeed(process.env['TRANSFER_SEED']);
console.log(`newer-writes.fuzz.test.ts: TRANSFER_SEED=${seed}`);

/** A key in one of the transferred slots. */
const KEY = 'größe:{b}';
const DONE = { ok: true, value: undefined };
const FIELDS = Array.from({ length: 3000 }, (_, index) => `ä${index}`);
const redis8 = findRedis8();

describe.for([
  ['Redis 8', redis8],
  ['Valkey', findValkey()],
] as const)('a large hash of %s', ([, engine]) => {
  describe.skipIf(engine === null)('with field expiries', () => {
    const fixture = new TransferFixture({ engine: engine ?? undefined });

    async function expectSameHash(): Promise<void> {
      await expectSameReply(fixture, 'HMGET', KEY, ...FIELDS);
      await expectSameReply(fixture, 'HPEXPIRETIME', KEY, 'FIELDS', `${FIELDS.length}`, ...FIELDS);
      await expectSameReply(fixture, 'PEXPIRETIME', KEY);
    }

    it('is copied exactly, in one pass, while clients change them', async () => {
      await fill(fixture.source, FIELDS.length, (i) => ['HSET', KEY, `ä${i}`, `${i + 1}`]);
      await fixture.source.command('PEXPIRE', KEY, '10000000');
      const random = seededRandom(seed);
      const next = (): string[] => {
        const [a, b] = [random.pick(FIELDS), random.pick(FIELDS)];
        const ttl = `${10_000 + random.int(10_000)}`;
        return random.pick([
          ['HEXPIRE', KEY, ttl, random.pick(['NX', 'XX', 'GT', 'LT']), 'FIELDS', '2', a, b],
          ['HEXPIRE', KEY, '0', 'FIELDS', '1', a],
          ['HPERSIST', KEY, 'FIELDS', '1', a],
          ['HSETEX', KEY, random.pick(['FNX', 'FXX']), 'EX', ttl, 'FIELDS', '2', a, '1', b, '2'],
          ['HSETEX', KEY, 'KEEPTTL', 'FIELDS', '1', a, '3'],
          ['HGETEX', KEY, 'EX', ttl, 'FIELDS', '2', a, b],
          ['HGETDEL', KEY, 'FIELDS', '1', a],
          ['HINCRBY', KEY, a, '1'],
          ['HSETNX', KEY, a, '4'],
          ['HSET', KEY, a, '5'],
        ]);
      };
      expect(await transferWhile(fixture, next)).toEqual({ largeValues: 1, dumps: 0 });
      await expectSameHash();
    }, 60_000);

    it('keeps a field that expired on the destination before its expiry was removed', async () => {
      await fill(fixture.source, FIELDS.length, (i) => ['HSET', KEY, `ä${i}`, '7']);
      await fixture.source.command('HEXPIRE', KEY, '10000', 'FIELDS', '2', 'ä1', 'ä2');
      const transfer = fixture.startTransfer({ limits: { valueBytesMax: 10_000 } });
      expect(await transfer.ready).toEqual(DONE);
      await fixture.destination.command('HEXPIRE', KEY, '0', 'FIELDS', '2', 'ä1', 'ä2');
      await fixture.source.command('HINCRBY', KEY, 'ä2', '1');
      await fixture.source.command('HPERSIST', KEY, 'FIELDS', '1', 'ä1');
      expect(await transfer.finish({ timeoutMs: 50_000 })).toEqual(DONE);
      expect(transfer.progress.largeValues).toBe(1);
      await expectSameHash();
    });
  });
});

describe.skipIf(redis8 === null)('a large stream of Redis 8', () => {
  const fixture = new TransferFixture({ engine: redis8 ?? undefined });

  async function fillStream(count: number): Promise<void> {
    await fill(fixture.source, count, (i) => ['XADD', KEY, `${i + 1}-1`, 'f', 'x'.repeat(1000)]);
    await fixture.source.command('XGROUP', 'CREATE', KEY, 'group', '0');
    await fixture.source.command('XREADGROUP', 'GROUP', 'group', 'one', 'STREAMS', KEY, '>');
    await fixture.source.command('XCFGSET', KEY, 'IDMP-DURATION', '86400', 'IDMP-MAXSIZE', '1000');
  }

  async function expectSameStream(): Promise<void> {
    await expectSameReply(fixture, 'XRANGE', KEY, '-', '+');
    await expectSameReply(fixture, 'XPENDING', KEY, 'group');
  }

  it('is not dumped again for each XADD IDMP', async () => {
    await fillStream(300);
    const add = (n: number): string[] => [
      'XADD',
      KEY,
      'IDMP',
      'shöp',
      `7 ä${n}`,
      'MAXLEN',
      '~',
      '9999',
      '*',
      'n',
      `${n}`,
    ];
    await fixture.source.command(...add(0));
    const random = seededRandom(seed);
    const next = (): string[] =>
      random.pick([
        add(random.int(500)),
        ['XACKDEL', KEY, 'group', 'ACKED', 'IDS', '1', `${random.int(300)}-1`],
        ['XNACK', KEY, 'group', 'FAIL', 'IDS', '1', `${random.int(300)}-1`],
      ]);
    // A write that failed before the stream was copied can cause another DUMP if its error arrives late.
    expect((await transferWhile(fixture, next)).dumps).toBeLessThanOrEqual(3);
    await expectSameStream();
    // A retry is recognized by both servers, or by neither.
    await Promise.all(
      [fixture.source, fixture.destination].map((client) => fill(client, 500, add)),
    );
    await expectSameReply(fixture, 'XLEN', KEY);
  }, 60_000);

  it('is copied in one pass while clients use XACKDEL and XDELEX', async () => {
    await fillStream(3000);
    const random = seededRandom(seed);
    const next = (): string[] => {
      const number = 2 * random.int(1500);
      // One mode per entry, because Redis does not replicate DELREF for an entry that is already deleted.
      const mode = number % 4 === 0 ? 'KEEPREF' : 'DELREF';
      const command = random.pick([
        ['XACKDEL', KEY, 'group'],
        ['XDELEX', KEY],
      ]);
      return [...command, mode, 'IDS', '1', `${number}-1`];
    };
    expect(await transferWhile(fixture, next)).toEqual({ largeValues: 1, dumps: 0 });
    await expectSameStream();
  }, 60_000);

  it('keeps the writes of XADD IDMPAUTO, which cannot be replayed', async () => {
    await fillStream(1500);
    let count = 0;
    const add = (n: number): string[] => ['XADD', KEY, 'IDMPAUTO', 'shop', '*', 'n', `${n}`];
    expect((await transferWhile(fixture, () => add(count++))).dumps).toBeGreaterThan(1);
    await expectSameStream();
    await Promise.all(
      [fixture.source, fixture.destination].map((client) => client.command(...add(count - 1))),
    );
    await expectSameReply(fixture, 'XLEN', KEY);
  }, 60_000);
});

/** Runs a transfer while a client writes, until shortly after it is ready. Returns how the value was read. */
async function transferWhile(
  fixture: TransferFixture,
  next: () => string[],
): Promise<{ largeValues: number; dumps: number }> {
  const writer = new RandomWriter(fixture.sourceServer.address, next);
  const transfer = fixture.startTransfer({ limits: { valueBytesMax: 10_000 } });
  const ready = await transfer.ready;
  const enough = writer.writes + 300;
  await vi.waitUntil(() => writer.writes > enough, { interval: 5, timeout: 30_000 });
  await writer.stop();
  expect(ready).toEqual(DONE);
  expect(await transfer.finish({ timeoutMs: 50_000 })).toEqual(DONE);
  const stats = getReplyText(await fixture.source.command('INFO', 'commandstats')) ?? '';
  const dumps = Number(/^cmdstat_dump:calls=(\d+)/m.exec(stats)?.[1] ?? 0);
  return { largeValues: transfer.progress.largeValues, dumps };
}

async function expectSameReply(fixture: TransferFixture, ...args: string[]): Promise<void> {
  const expected = await fixture.source.command(...args);
  expect(expected.type).not.toBe('error');
  // Comparing thousands of buffers structurally is slow.
  expect(JSON.stringify(await fixture.destination.command(...args), toJson)).toBe(
    JSON.stringify(expected, toJson),
  );
}

function toJson(_name: string, value: unknown): unknown {
  return typeof value === 'bigint' ? `${value}` : value;
}
