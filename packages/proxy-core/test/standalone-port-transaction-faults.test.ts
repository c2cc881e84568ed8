// Multi-slot transactions must stay atomic while slots migrate and connections break.
import {
  chooseSeed,
  freePort,
  RawClient,
  seededRandom,
  sizeForTier,
  startRedis,
} from '@undermoon/testkit';
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest';
import { setCluster } from './fixture.ts';
import { createProxyServer } from './program-proxy.ts';
import { TextClient, keysIn, type SlotAssignment, Shards } from './shards.ts';

const HIGH_LOW = '8192-12000';
const HIGH_HIGH = '12001-16383';
const [x = ''] = keysIn(HIGH_LOW, 1);
const [y = ''] = keysIn(HIGH_HIGH, 1);

// The upper half stays on one server, whichever proxy serves it, so no data has to move.
const AT_FIRST: readonly SlotAssignment[] = [['0-16383', 0, 0]];
const AT_SECOND: readonly SlotAssignment[] = [
  ['0-8191', 0, 1],
  ['8192-16383', 1, 0],
];
const APART: readonly SlotAssignment[] = [
  ['0-12000', 0, 0],
  [HIGH_HIGH, 1, 0],
];
const LAYOUTS = [AT_FIRST, AT_SECOND, APART, AT_SECOND, AT_FIRST, APART] as const;

let shards: Shards;

beforeEach(async () => {
  shards = await Shards.start(2, { backendRetryDelayMs: 20, splitTransactions: false });
  await shards.sendMetadata(AT_SECOND);
  return () => shards.stop();
});

afterEach(() => shards.closeClients());

/** Counts one client's transactions by outcome: executed, not executed or unknown. */
interface Outcome {
  readonly done: number;
  readonly refused: number;
  readonly unknown: number;
  readonly texts: ReadonlySet<string>;
}

/** Increments both keys in transactions until `isOver` returns true. */
async function add(client: TextClient, isOver: () => boolean, watch: string[]): Promise<Outcome> {
  const texts = new Set<string>();
  const counts = { done: 0, refused: 0, unknown: 0 };
  while (!isOver()) {
    const replies = await client.query(...watch, 'MULTI', `INCR ${x}`, `INCR ${y}`, 'EXEC');
    const reply = replies.at(-1) ?? '';
    if (reply.startsWith('[')) {
      const [, first, second] = /^\[(\d+) (\d+)\]$/.exec(reply) ?? [];
      expect(first, reply).toBe(second);
      counts.done++;
    } else if (/^ERR .*may have been executed$/.test(reply)) counts.unknown++;
    else {
      expect(reply).toMatch(/^(?:EXECABORT|CLUSTERDOWN|\(nil\))/);
      counts.refused++;
    }
    if (!reply.startsWith('[')) texts.add(reply.replaceAll(/\d+/g, 'n'));
  }
  return { ...counts, texts };
}

/** Reads both keys in transactions until `isOver` returns true, and checks that they are equal. */
async function compare(client: TextClient, isOver: () => boolean): Promise<number> {
  let count = 0;
  while (!isOver()) {
    const reply = (await client.query('MULTI', `MGET ${x} ${y}`, 'EXEC')).at(-1) ?? '';
    const [, first, second] = /^\[\[(\S+) (\S+)\]\]$/.exec(reply) ?? [];
    expect(first, reply).toBe(second);
    if (first !== undefined) count++;
  }
  return count;
}

/** Runs clients on both proxies while `disturb` runs and returns their totals. */
async function runLoad(disturb: () => Promise<void>): Promise<{ sum: Outcome; compared: number }> {
  let isOver = false;
  const over = (): boolean => isOver;
  const adding: Promise<Outcome>[] = [];
  const comparing: Promise<number>[] = [];
  for (const proxy of [0, 1]) {
    adding.push(add(await shards.connect(proxy), over, []));
    adding.push(add(await shards.connect(proxy), over, [`WATCH ${x} ${y}`]));
    comparing.push(compare(await shards.connect(proxy), over));
  }
  await disturb();
  isOver = true;
  const outcomes = await Promise.all(adding);
  const total = (of: (outcome: Outcome) => number): number =>
    outcomes.reduce((sum, outcome) => sum + of(outcome), 0);
  const compared = (await Promise.all(comparing)).reduce((sum, count) => sum + count, 0);
  return {
    compared,
    sum: {
      done: total(({ done }) => done),
      refused: total(({ refused }) => refused),
      unknown: total(({ unknown }) => unknown),
      texts: new Set(outcomes.flatMap(({ texts }) => [...texts])),
    },
  };
}

/** Reads both keys directly from the server. */
async function values(): Promise<number[]> {
  await using direct = await RawClient.connect(shards.redis[0]?.address ?? '');
  const replies = [await direct.command('GET', x), await direct.command('GET', y)];
  return replies.map((reply) => Number('value' in reply ? String(reply.value) : '0'));
}

test('stays atomic while one or both slots migrate and the proxies disagree', async () => {
  const { sum, compared } = await runLoad(async () => {
    for (let turn = 0; turn < 24; turn++) {
      const layout = LAYOUTS[turn % LAYOUTS.length] ?? AT_SECOND;
      const order = turn % 2 === 0 ? [0, 1] : [1, 0];
      for (const proxy of order) {
        await shards.sendMetadata(layout, { to: [proxy] });
        await waitRoundTrips(3);
      }
    }
    await shards.sendMetadata(AT_SECOND);
    await waitRoundTrips(3);
  });
  expect(sum.unknown).toBe(0);
  expect(await values()).toEqual([sum.done, sum.done]);
  expect(sum.done).toBeGreaterThan(20);
  expect(compared).toBeGreaterThan(20);
  expect([...sum.texts].join('\n')).not.toMatch(/MOVED/);
});

test('executes each acknowledged cross-server transaction once while slots migrate', async () => {
  await shards.stop();
  shards = await Shards.start(2, { backendRetryDelayMs: 20 });
  await shards.sendMetadata(AT_SECOND);
  const end = { isOver: false };
  const count = async (client: TextClient): Promise<number[]> => {
    const done = [0, 0];
    while (!end.isOver) {
      const replies = await client.query('MULTI', `INCR ${x}`, 'ECHO e', `INCR ${y}`, 'EXEC');
      const reply = replies.at(-1) ?? '';
      expect(reply).toMatch(/^\[\d+ e \d+\]$/);
      const [, first = '', second = ''] = /^\[(.*) e (.*)\]$/.exec(reply) ?? [];
      [first, second].forEach(
        (value, i) => (done[i] = (done[i] ?? 0) + (/^\d+$/.test(value) ? 1 : 0)),
      );
    }
    return done;
  };
  const clients = await Promise.all([0, 1, 0, 1].map((proxy) => shards.connect(proxy)));
  const counting = clients.map(count);
  for (let turn = 0; turn < 24; turn++) {
    const order = turn % 2 === 0 ? [0, 1] : [1, 0];
    for (const proxy of order) {
      await shards.sendMetadata(LAYOUTS[turn % LAYOUTS.length] ?? AT_SECOND, { to: [proxy] });
      await waitRoundTrips(3);
    }
  }
  await shards.sendMetadata(AT_SECOND);
  await waitRoundTrips(3);
  end.isOver = true;
  const counts = await Promise.all(counting);
  const sums = [0, 1].map((key) => counts.reduce((sum, done) => sum + (done[key] ?? 0), 0));
  expect(await values()).toEqual(sums);
  expect(Math.min(...sums)).toBeGreaterThan(20);
});

test('keeps the order of pipelined transactions and commands while the proxies disagree', async () => {
  await shards.stop();
  shards = await Shards.start(2, { backendRetryDelayMs: 20 });
  await shards.sendMetadata(AT_SECOND);
  const random = seededRandom(chooseSeed(process.env['PROXY_SEED']));
  const keys = [...keysIn(HIGH_LOW, 3), ...keysIn(HIGH_HIGH, 3)];
  const state = { isOver: false };
  const write = async (proxy: number): Promise<void> => {
    const client = await shards.connect(proxy);
    const lengths = keys.map(() => 0);
    // Each list has one writer, so the length that RPUSH returns is the position of that write.
    const send = async (): Promise<void> => {
      const picked = Array.from({ length: 1 + random.int(3) }, () => random.int(keys.length));
      const pushes = picked.map((i) => `RPUSH {${keys[i]}}${proxy} x`);
      const expected = picked.map((i) => ++lengths[i]!).join(' ');
      const replies = await client.query(
        ...(picked.length > 1 ? ['MULTI', ...pushes, 'EXEC'] : pushes),
      );
      expect(replies.at(-1)?.replaceAll(/[[\]]/g, '')).toBe(expected);
    };
    const repeat = async (): Promise<void> => {
      while (!state.isOver) await send();
    };
    await Promise.all(Array.from({ length: 6 }, repeat));
  };
  const migrate = async (): Promise<void> => {
    const bystander = await shards.connect();
    for (let turn = 0; turn < sizeForTier({ full: 36, long: 3600 }); turn++) {
      for (const proxy of random.int(2) === 0 ? [0, 1] : [1, 0]) {
        await shards.sendMetadata(LAYOUTS[turn % LAYOUTS.length]!, { to: [proxy] });
        // No key may be served now, so only PING can let time pass.
        for (let i = random.int(20); i > 0; i--) await bystander.query('PING');
      }
      if (random.int(2) === 0) await waitRoundTrips(3);
    }
    state.isOver = true;
  };
  await Promise.all([write(0), write(1), migrate()]);
});

test('counts the replies of transactions that wait for a slow shard toward the output limit', async () => {
  await shards.stop();
  shards = await Shards.start(2, { outputBytesMax: 4_194_304, outputSharedBytesMax: 0 });
  await shards.sendMetadata(AT_SECOND);
  const [local = ''] = keysIn('0-8191', 1);
  const client = await shards.connect();
  await client.query(`SETRANGE ${local} 1000000 x`, `GET ${x}`);
  await using slow = await RawClient.connect(shards.redis[0]!.address);
  await slow.command('CLIENT', 'PAUSE', '60000');
  const transactions = Array.from({ length: 8 }, () => [
    'MULTI',
    `GET ${x}`,
    `GET ${local}`,
    'EXEC',
  ]);
  await expect(client.query(...transactions.flat())).rejects.toThrow(/closed|ECONNRESET/);
  await shards.redis[0]?.kill('SIGKILL');
});

test('stays atomic while connections between proxies are closed', async () => {
  const { sum, compared } = await runLoad(async () => {
    await using killer = await RawClient.connect(shards.proxies[1]?.address ?? '');
    for (let turn = 0; turn < 30; turn++) {
      await killer.command(
        'CLIENT',
        'KILL',
        'TYPE',
        'normal',
        'LADDR',
        shards.proxies[1]?.controlAddress ?? '',
      );
      await waitRoundTrips(2);
    }
  });
  const [first = 0, second = 0] = await values();
  expect(first).toBe(second);
  expect(first).toBeGreaterThanOrEqual(sum.done);
  expect(first).toBeLessThanOrEqual(sum.done + sum.unknown);
  expect(sum.done).toBeGreaterThan(20);
  expect(compared).toBeGreaterThan(20);
});

/** Waits a few round trips so that the other clients make progress. */
async function waitRoundTrips(count: number): Promise<void> {
  await using client = await RawClient.connect(shards.proxies[0]?.standaloneAddress ?? '');
  for (let i = 0; i < count; i++) await client.command('GET', `{${x}}other`);
}

test('reroutes a queued transaction as a unit to the proxy that now owns its slots', async () => {
  await shards.stop();
  shards = await Shards.start(2, { backendRetryDelayMs: 20 });
  await shards.sendMetadata(AT_FIRST);
  const client = await shards.connect();
  const transaction = ['MULTI', `INCR ${x}`, 'ECHO e', `INCR ${y}`, 'EXEC', 'PING'];
  const executed = ['OK', 'QUEUED', 'QUEUED', 'QUEUED'];
  expect(await client.query(...transaction)).toEqual([...executed, '[1 e 1]', 'PONG']);
  await shards.redis[0]?.kill('SIGKILL');
  const toPeer = client.query(...transaction, `GET ${y}`);
  await waitUntilDispatched(0);
  for (const proxy of [1, 0]) await shards.sendMetadata([['0-16383', 1, 1]], { to: [proxy] });
  expect(await toPeer).toEqual([...executed, '[1 e 1]', 'PONG', '1']);
});

test('retries a rerouted transaction in order when the target proxy has stale metadata', async () => {
  await shards.stop();
  shards = await Shards.start(2, { backendRetryDelayMs: 20 });
  await shards.sendMetadata(AT_FIRST);
  const client = await shards.connect();
  await client.query('PING');
  await shards.redis[0]?.kill('SIGKILL');
  const waiting = client.query('MULTI', `INCR ${x}`, `INCR ${y}`, 'EXEC', `GET ${x}`);
  await waitUntilDispatched(0);
  await shards.sendMetadata([['0-16383', 1, 1]], { to: [0] });
  const other = await shards.connect();
  const late = other.query(`GET ${x}`);
  await waitUntilDispatched(0);
  await shards.sendMetadata([['0-16383', 1, 1]], { to: [1] });
  expect((await waiting).slice(3)).toEqual(['[1 1]', '1']);
  expect(['(nil)', '1']).toContain((await late)[0]);
});

test.each([
  ['another proxy', [['0-16383', 1, 1]]],
  [
    'another server and another proxy',
    [
      ['0-12000', 0, 1],
      [HIGH_HIGH, 1, 1],
    ],
  ],
] as const)(
  'reroutes queued multi-key commands to the new owners of their slots: %s',
  async (_, owners) => {
    await shards.stop();
    shards = await Shards.start(2, { backendRetryDelayMs: 20 });
    await shards.sendMetadata([['0-16383', 0, 0]]);
    const client = await shards.connect();
    await client.query(`MGET ${x} ${y}`);
    await shards.redis[0]?.kill('SIGKILL');
    const commands = [`MSET ${x} 1 ${y} 2`, `MGET ${y} none ${x}`, `DEL ${y} ${x}`, `GET ${x}`];
    const waiting = client.query(...commands);
    const union = (await shards.connect()).query(`SUNIONSTORE {${x}}set {${y}}set`);
    await waitUntilDispatched(0);
    for (const proxy of [1, 0]) await shards.sendMetadata(owners, { to: [proxy] });
    expect(await waiting).toEqual(['OK', '[2 (nil) 1]', '2', '(nil)']);
    expect(await union).toEqual(['0']);
  },
);

/** Resolves once the proxy has dispatched everything that its clients sent. */
async function waitUntilDispatched(proxy: number): Promise<void> {
  await using other = await RawClient.connect(shards.proxies[proxy]?.standaloneAddress ?? '');
  await other.command('PING');
}

test('reroutes a transaction queued for another proxy to the server that now owns its slots', async () => {
  await shards.stop();
  shards = await Shards.start(2, { backendRetryDelayMs: 20 });
  await shards.sendMetadata(AT_SECOND);
  const client = await shards.connect();
  shards.proxies[1]?.destroy();
  const transaction = ['MULTI', `INCR ${x}`, 'ECHO e', `INCR ${y}`, 'EXEC', 'PING'];
  const waiting = client.query(...transaction);
  await waitUntilDispatched(0);
  await shards.sendMetadata(AT_FIRST, { to: [0] });
  expect((await waiting).slice(4)).toEqual(['[1 e 1]', 'PONG']);
  const apart = client.query(...transaction);
  expect((await apart).slice(4)).toEqual(['[2 e 2]', 'PONG']);
});

test('rejects a queued transaction whose slots end up on different servers', async () => {
  await shards.stop();
  shards = await Shards.start(2, { backendRetryDelayMs: 20 });
  await shards.sendMetadata([['0-16383', 0, 0]]);
  const client = await shards.connect();
  await client.query('PING');
  await shards.redis[0]?.kill('SIGKILL');
  const waiting = client.query('MULTI', `INCR ${x}`, `INCR ${y}`, 'EXEC', `GET ${y}`);
  await waitUntilDispatched(0);
  await shards.sendMetadata([
    ['0-12000', 0, 0],
    [HIGH_HIGH, 1, 1],
  ]);
  const replies = await waiting;
  expect(replies[3]).toMatch(/^EXECABORT .* CROSSSLOT Keys in transaction/);
  expect(replies[4]).toBe('(nil)');
});

test('WATCH waits for a dead peer only until it is failed over', async () => {
  await using redis = await startRedis();
  const addresses = { address: '127.0.0.1:0', standaloneAddress: '127.0.0.1:0' };
  const proxy = await createProxyServer({ ...addresses, failureTimeoutMs: 60_000 }).listen();
  onTestFinished(() => proxy.destroy());
  await setCluster(proxy, [[redis.address, '0-8191']], { peers: [['127.0.0.1:1', '8192-16383']] });
  await using raw = await RawClient.connect(proxy.standaloneAddress!);
  await raw.send(`ECHO read\r\nWATCH ${x}\r\n`);
  await raw.reply();
  await setCluster(proxy, [[redis.address, '0-16383']], { epoch: 2 });
  expect(await raw.reply()).toMatchObject({ value: 'OK' });
  const client = new TextClient(raw);
  expect((await client.query('MULTI', `INCR ${x}`, 'EXEC')).at(-1)).toBe('(nil)');
  expect((await client.query(`WATCH ${x}`, 'MULTI', `INCR ${x}`, 'EXEC')).at(-1)).toBe('[1]');
});

test('keeps a waiting transaction behind earlier commands when their proxy gains a shard', async () => {
  await shards.stop();
  // The connection that has been refused tries again long after a new one would have connected.
  const address = `127.0.0.1:${await freePort()}`;
  shards = await Shards.start(3, { backendRetryDelayMs: 1000 }, { address });
  const [near = ''] = keysIn('0-4000', 1);
  const assign = (proxy: number): SlotAssignment[] => [
    ['0-4000', 0, 0],
    ['4001-8191', proxy, 1],
    ['8192-16383', 1, 2],
  ];
  await shards.sendMetadata(assign(0));
  await shards.proxies[1]!.close();
  const client = await shards.connect();
  const transaction = ['MULTI', `RPUSH ${near} 2`, `RPUSH ${x} 2`, 'EXEC'];
  const replies = client.query(`RPUSH ${x} 1`, ...transaction, `LRANGE ${x} 0 -1`);
  await expect.poll(async () => (await shards.connect()).query(`LLEN ${near}`)).toEqual(['1']);
  await using restarted = await createProxyServer({ address }).listen();
  await setCluster(restarted, [[shards.redis[2]!.address, '8192-16383']], { epoch: 2 });
  await shards.sendMetadata(assign(1), { to: [0] });
  expect((await replies).at(-1)).toBe('[1 2]');
});
