import { textOf, type RespValue } from '@undermoon/resp';
import {
  chooseSeed,
  findValkey,
  seededRandom,
  type RawClient,
  type SeededRandom,
} from '@undermoon/testkit';
import { describe, expect, it, vi } from 'vitest';
import { CopyFixture, fill } from './copy-fixture.ts';
import { RandomWriter } from './random-writes.ts';

const seed = chooseSeed(process.env['COPY_SEED']);
console.log(`busy-values.test.ts: COPY_SEED=${seed}`);

/** The slot of this tag moves. */
const KEY = 'größe:{b}';
const ENTRIES = 6000;
const GROUPS = ['one', 'zwölf', 'brief'];
/** Redis 7.0 reads its clock anew for each command of a transaction, and may lose the processor in between. */
const CLOCK_STEP_MS = 100;
/** Servers do not pass on a consumer that was made by a read, or in Valkey a claim, which got nothing. */
const WITH_CONSUMER = `redis.call('XGROUP', 'CREATECONSUMER', KEYS[1], ARGV[3], ARGV[4])
redis.call(unpack(ARGV))`;
const valkey = findValkey();

for (const engine of [undefined, valkey]) {
  describe.skipIf(engine === null)(
    `a large stream of ${engine === undefined ? 'Redis' : 'Valkey'}`,
    () => {
      const fixture = new CopyFixture({ engine: engine ?? undefined });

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

      it('is copied once and exactly while clients write and read', async () => {
        await prepare();
        const next = streamWrites(seededRandom(seed), engine !== undefined);
        await fill(fixture.source, 500, next);
        expect(await copyOnce(fixture, next)).toEqual([]);
        await expectSameStream(fixture);
      }, 60_000);

      it.each(['5000', '0'])(
        'keeps what is pending after a trim to %s entries',
        async (length) => {
          await prepare();
          await fixture.source.command('XTRIM', KEY, 'MAXLEN', length);
          expect(await copyOnce(fixture, () => ['PING'])).toEqual([]);
          await expectSameStream(fixture);
        },
        60_000,
      );
    },
  );
}

describe('a value that is larger than a reply may be', () => {
  const fixture = new CopyFixture();
  const other = `other:${KEY}`;

  it.each([
    ['LPUSH', ['RPOP', KEY, '10']],
    ['RPUSH', ['LPOP', KEY, '10']],
    ['LPUSH', ['LTRIM', KEY, '0', '19999']],
    ['RPUSH', ['LTRIM', KEY, '-20000', '-1']],
    ['LPUSH', ['RPOPLPUSH', KEY, other]],
    ['RPUSH', ['LMOVE', KEY, other, 'LEFT', 'RIGHT']],
  ])(
    'is copied once as a queue with %s and %j',
    async (push, take) => {
      let count = 0;
      const add = (): string[] => [
        push,
        KEY,
        ...Array.from({ length: 10 }, () => `${count++}`.padEnd(60)),
      ];
      await fill(fixture.source, 2000, add);
      const random = seededRandom(seed);
      expect(
        await copyOnce(fixture, () =>
          random.pick([add, () => take, () => ['LTRIM', other, '0', '9']])(),
        ),
      ).toEqual([]);
    },
    60_000,
  );

  it('is copied once as a window of time', async () => {
    const random = seededRandom(seed);
    let now = 0;
    const add = (): string[] => ['ZADD', KEY, `${now++}`, `${random.int(50_000)}`.padEnd(80)];
    const trim = (): string[] => ['ZREMRANGEBYSCORE', KEY, '-inf', `${now - 20_000}`];
    const place = (): string[] => ['GEOADD', KEY, '13.4', '52.5', `${now}`];
    await fill(fixture.source, 20_000, add);
    expect(await copyOnce(fixture, () => random.pick([add, trim, place])())).toEqual([]);
  }, 60_000);

  it('is copied as a string that is the only key', async () => {
    await fixture.source.command('SETRANGE', KEY, '3000000', 'end');
    expect(await copyOnce(fixture, () => ['APPEND', KEY, 'more'])).toEqual([]);
  });

  it('is copied in smaller pieces if its elements are large', async () => {
    await fill(fixture.source, 20, () => ['XADD', KEY, '*', 'text', 'x'.repeat(200_000)]);
    expect(await copyOnce(fixture, () => ['PING'])).toEqual([]);
  });
});

/** Copies while a client writes, which goes on for a while after the last piece. Returns what differs. */
async function copyOnce(fixture: CopyFixture, next: () => string[]): Promise<string[]> {
  const writer = new RandomWriter(fixture.sourceServer.address, next);
  const copy = fixture.startCopy({ limits: { valueBytesMax: 10_000, replyBytesMax: 1_000_000 } });
  const ready = await copy.ready;
  const enough = writer.writes + 300;
  await vi.waitUntil(() => writer.writes > enough, { interval: 5, timeout: 10_000 });
  await writer.stop();
  expect(ready).toEqual({ ok: true, value: undefined });
  expect(await copy.finish({ timeoutMs: 10_000 })).toEqual({ ok: true, value: undefined });
  expect(copy.progress).toMatchObject({ largeValues: 1, restarts: 0 });
  return fixture.mismatches();
}

/** Half of the ids are near the front, where claims and trims meet. */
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
  const claim = (name: string, ...words: string[]): string[] =>
    isClaimerMade ? withConsumer(name, KEY, ...words) : [name, KEY, ...words];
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

function withConsumer(...words: string[]): string[] {
  return ['EVAL', WITH_CONSUMER, '1', KEY, ...words];
}

async function expectSameStream({ source, destination }: CopyFixture): Promise<void> {
  const [wanted, found] = await Promise.all([describeStream(source), describeStream(destination)]);
  const missing = [...wanted.lines].filter((line) => !found.lines.has(line));
  const extra = [...found.lines].filter((line) => !wanted.lines.has(line));
  expect({ missing, extra }).toEqual({ missing: [], extra: [] });
  const errors = wanted.times.map((time, index) => Math.abs(time - (found.times[index] ?? 0)));
  expect(errors.filter((ms) => ms > CLOCK_STEP_MS)).toEqual([]);
}

/** All that XINFO tells, but for the entries, the nodes, and when consumers were seen. `times`: those of deliveries. */
async function describeStream(client: RawClient): Promise<{ lines: Set<string>; times: number[] }> {
  const lines = new Set<string>();
  const times: number[] = [];
  const visit = (path: string, facts: RespValue): void => {
    const items = itemsOf(facts);
    const here = path === '' ? '/' : `${path}${wordOf(items[1])}/`;
    for (let i = 0; i < items.length; i += 2) {
      const [name, value] = [wordOf(items[i]), items[i + 1]];
      if (name === 'groups' || name === 'consumers') {
        for (const item of itemsOf(value)) visit(here, item);
      } else if (name === 'pending') {
        for (const words of itemsOf(value).map((item) => itemsOf(item).map(wordOf))) {
          times.push(Number(words.at(-2)));
          lines.add(`${here} ${words.toSpliced(-2, 1).join(' ')}`);
        }
      } else if (!/^radix|^entries$|-time$/.test(name))
        lines.add(`${here} ${name} ${wordOf(value)}`);
    }
  };
  visit('', await client.command('XINFO', 'STREAM', KEY, 'FULL', 'COUNT', '0'));
  expect(times.length).toBeGreaterThan(0);
  return { lines, times };
}

function itemsOf(value: RespValue | undefined): readonly RespValue[] {
  return value?.type === 'array' ? value.items : [];
}

function wordOf(value: RespValue | undefined): string {
  if (value === undefined) return '';
  return value.type === 'integer' ? `${value.value}` : (textOf(value) ?? '');
}
