import { getReplyText, type RespValue } from '@undermoon/resp';
import {
  chooseSeed,
  findRedis7,
  findValkey,
  type RawClient,
  type SeededRandom,
  seededRandom,
} from '@undermoon/testkit';
import { describe, expect, it, vi } from 'vitest';
import { TransferFixture, fill } from './transfer-fixture.ts';
import { RandomWriter } from './random-writes.ts';

const seed = chooseSeed(process.env['TRANSFER_SEED']);
console.log(`busy-values.fuzz.test.ts: TRANSFER_SEED=${seed}`);

/** A key in one of the transferred slots. */
const KEY = 'größe:{b}';
const ENTRIES = 6000;
const GROUPS = ['one', 'zwölf', 'brief'];
/** Redis 7.0 reads the clock for each command of a transaction and may be descheduled in between. */
const CLOCK_STEP_MS = 100;
/** Servers do not replicate a consumer that was created by an empty read or, in Redis 8 and Valkey, an empty claim. */
const WITH_CONSUMER = `redis.call('XGROUP', 'CREATECONSUMER', KEYS[1], ARGV[3], ARGV[4])
redis.call(unpack(ARGV))`;
const valkey = findValkey();

for (const engine of [findRedis7(), valkey]) {
  describe.skipIf(engine === null)(
    `a large stream of ${engine === valkey ? 'Valkey' : 'Redis 7'}`,
    () => {
      const fixture = new TransferFixture({ engine: engine ?? undefined });

      async function prepare(): Promise<void> {
        const { source, destination } = fixture;
        await source.command('CONFIG', 'SET', 'stream-node-max-entries', '7');
        await destination.command('CONFIG', 'SET', 'stream-node-max-entries', '11');
        await fill(source, ENTRIES, (i) => ['XADD', KEY, `${i + 1}-1`, 'text', `${i}`.repeat(50)]);
        for (const group of GROUPS) {
          await source.command('XGROUP', 'CREATE', KEY, group, '0');
          await source.command('XGROUP', 'CREATECONSUMER', KEY, group, 'idle');
          await source.command(
            'XREADGROUP',
            'GROUP',
            group,
            'first',
            'COUNT',
            '3000',
            'STREAMS',
            KEY,
            '>',
          );
        }
        await source.command('PEXPIRE', KEY, '10000000');
      }

      it('is copied exactly, in one pass, while clients write and read', async () => {
        await prepare();
        const next = streamWrites(seededRandom(seed), engine === valkey);
        await fill(fixture.source, 500, next);
        expect(await transferOnce(fixture, next)).toEqual([]);
        await expectSameStream(fixture);
      }, 60_000);

      it.each(['5000', '0'])(
        'keeps the pending entries after a trim to %s entries',
        async (length) => {
          await prepare();
          await fixture.source.command('XTRIM', KEY, 'MAXLEN', length);
          expect(await transferOnce(fixture, () => ['PING'])).toEqual([]);
          await expectSameStream(fixture);
        },
        60_000,
      );
    },
  );
}

describe('a value that exceeds the reply size limit', () => {
  const fixture = new TransferFixture();
  const other = `other:${KEY}`;

  it.each([
    ['LPUSH', ['RPOP', KEY, '10']],
    ['RPUSH', ['LPOP', KEY, '10']],
    ['LPUSH', ['LTRIM', KEY, '0', '19999']],
    ['RPUSH', ['LTRIM', KEY, '-20000', '-1']],
    ['LPUSH', ['RPOPLPUSH', KEY, other]],
    ['RPUSH', ['LMOVE', KEY, other, 'LEFT', 'RIGHT']],
  ])(
    'is copied in one pass when used as a queue with %s and %j',
    async (push, onReply) => {
      let count = 0;
      const add = (): string[] => [
        push,
        KEY,
        ...Array.from({ length: 10 }, () => `${count++}`.padEnd(60)),
      ];
      await fill(fixture.source, 2000, add);
      const random = seededRandom(seed);
      expect(
        await transferOnce(fixture, () =>
          random.pick([add, () => onReply, () => ['LTRIM', other, '0', '9']])(),
        ),
      ).toEqual([]);
    },
    60_000,
  );

  it('is copied in one pass when used as a sliding window', async () => {
    const random = seededRandom(seed);
    let now = 0;
    const add = (): string[] => ['ZADD', KEY, `${now++}`, `${random.int(50_000)}`.padEnd(80)];
    const trim = (): string[] => ['ZREMRANGEBYSCORE', KEY, '-inf', `${now - 20_000}`];
    const place = (): string[] => ['GEOADD', KEY, '13.4', '52.5', `${now}`];
    await fill(fixture.source, 20_000, add);
    expect(await transferOnce(fixture, () => random.pick([add, trim, place])())).toEqual([]);
  }, 60_000);

  it('is copied when it is a string and the only key', async () => {
    await fixture.source.command('SETRANGE', KEY, '3000000', 'end');
    expect(await transferOnce(fixture, () => ['APPEND', KEY, 'more'])).toEqual([]);
  });

  it('is copied in smaller parts if its elements are large', async () => {
    await fill(fixture.source, 20, () => ['XADD', KEY, '*', 'text', 'x'.repeat(200_000)]);
    expect(await transferOnce(fixture, () => ['PING'])).toEqual([]);
  });
});

/** Runs a transfer while a client writes, until shortly after the last part. Returns the differences. */
async function transferOnce(fixture: TransferFixture, next: () => string[]): Promise<string[]> {
  const writer = new RandomWriter(fixture.sourceServer.address, next);
  const transfer = fixture.startTransfer({
    limits: { valueBytesMax: 10_000, replyBytesMax: 1_000_000 },
  });
  const ready = await transfer.ready;
  const enough = writer.writes + 300;
  await vi.waitUntil(() => writer.writes > enough, { interval: 5, timeout: 50_000 });
  await writer.stop();
  expect(ready).toEqual({ ok: true, value: undefined });
  expect(await transfer.finish({ timeoutMs: 50_000 })).toEqual({ ok: true, value: undefined });
  expect(transfer.progress).toMatchObject({ largeValues: 1, restarts: 0 });
  return fixture.findMismatches();
}

/** Half of the IDs are near the head of the stream, where claims and trims interact. */
function streamWrites(random: SeededRandom, isClaimerMade: boolean): () => string[] {
  let last = ENTRIES;
  const id = (): string =>
    `${Math.max(1, last - ENTRIES - 20 + random.int(random.pick([40, ENTRIES])))}-1`;
  const add = (...how: string[]): string[] => ['XADD', KEY, ...how, `${++last}-1`, 'LIMIT', id()];
  const trim = (): string[] => {
    const [by, bound] = random.chance(0.5) ? ['MAXLEN', ENTRIES - 100] : ['minid', last - ENTRIES];
    return random.pick([
      [by, `${bound}`],
      [by, '~', `${bound}`],
      [by, '~', `${bound}`, 'limit', '20'],
    ]);
  };
  const claim = (name: string, ...args: string[]): string[] =>
    isClaimerMade ? withConsumer(name, KEY, ...args) : [name, KEY, ...args];
  return () => {
    const group = random.pick(GROUPS);
    const who = [group, `ä${random.int(1000)}`];
    const rare = [
      () => ['XGROUP', 'DESTROY', KEY, 'brief'],
      () => ['XGROUP', 'CREATE', KEY, 'brief', random.pick(['0', '$'])],
      () => ['XGROUP', 'SETID', KEY, 'zwölf', random.pick([id(), '$'])],
      () => ['XGROUP', random.pick(['CREATECONSUMER', 'DELCONSUMER']), KEY, ...who],
      () => ['XDEL', KEY, id(), id()],
      () => claim('XAUTOCLAIM', ...who, '0', id(), 'COUNT', '2'),
      () => ['PEXPIRE', KEY, '20000000'],
    ];
    return random.pick([
      () => add(),
      () => add('NOMKSTREAM', ...trim()),
      () => ['XTRIM', KEY, ...trim()],
      () => withConsumer('XREADGROUP', 'GROUP', ...who, 'COUNT', '3', 'STREAMS', KEY, '>'),
      () => ['XREADGROUP', 'GROUP', ...who, 'COUNT', '1', 'NOACK', 'STREAMS', KEY, '>'],
      () => ['XACK', KEY, group, id(), id()],
      () => claim('XCLAIM', ...who, '0', id(), id(), 'IDLE', `${random.int(1e8)}`),
      () => random.pick(rare)(),
    ])();
  };
}

function withConsumer(...args: string[]): string[] {
  return ['EVAL', WITH_CONSUMER, '1', KEY, ...args];
}

async function expectSameStream({ source, destination }: TransferFixture): Promise<void> {
  const [expected, found] = await Promise.all([
    describeStream(source),
    describeStream(destination),
  ]);
  const missing = [...expected.lines].filter((line) => !found.lines.has(line));
  const extra = [...found.lines].filter((line) => !expected.lines.has(line));
  expect({ missing, extra }).toEqual({ missing: [], extra: [] });
  const errors = expected.times.map((time, index) => Math.abs(time - (found.times[index] ?? 0)));
  expect(errors.filter((ms) => ms > CLOCK_STEP_MS)).toEqual([]);
}

/**
 * Returns the XINFO state without entries, radix tree statistics and consumer seen times. `times` holds the
 * delivery times.
 */
async function describeStream(client: RawClient): Promise<{ lines: Set<string>; times: number[] }> {
  const lines = new Set<string>();
  const times: number[] = [];
  const visit = (path: string, fields: RespValue): void => {
    const items = getItems(fields);
    const here = path === '' ? '/' : `${path}${getText(items[1])}/`;
    for (let i = 0; i < items.length; i += 2) {
      const [name, value] = [getText(items[i]), items[i + 1]];
      if (name === 'groups' || name === 'consumers') {
        for (const item of getItems(value)) visit(here, item);
      } else if (name === 'pending') {
        for (const args of getItems(value).map((item) => getItems(item).map(getText))) {
          times.push(Number(args.at(-2)));
          lines.add(`${here} ${args.toSpliced(-2, 1).join(' ')}`);
        }
      } else if (!/^radix|^entries$|-time$/.test(name))
        lines.add(`${here} ${name} ${getText(value)}`);
    }
  };
  visit('', await client.command('XINFO', 'STREAM', KEY, 'FULL', 'COUNT', '0'));
  expect(times.length).toBeGreaterThan(0);
  return { lines, times };
}

function getItems(value: RespValue | undefined): readonly RespValue[] {
  return value?.type === 'array' ? value.items : [];
}

function getText(value: RespValue | undefined): string {
  if (value === undefined) return '';
  return value.type === 'integer' ? `${value.value}` : (getReplyText(value) ?? '');
}
