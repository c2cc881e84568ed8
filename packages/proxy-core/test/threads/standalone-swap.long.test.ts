// Clients that never see redirections, on several event loops of two proxies that repeatedly swap their halves of
// the slots.
import assert from 'node:assert/strict';
import { type ClusterConfig, DEFAULT_CLUSTER_CONFIG } from '@undermoon/cluster-meta';
import { encodeCommand, type RespValue } from '@undermoon/resp';
import { stringKeySlot } from '@undermoon/slots';
import { RawClient, type RedisServer, sizeForTier, startRedis } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../../src/index.ts';
import { createProxyServer, PRODUCTION_DEFAULTS } from '../program-proxy.ts';
import { RELAXED_TIMEOUTS } from '../fixture.ts';
import { replyToString, replyToStrings } from '../standalone-fixture.ts';
import { assignHalves, buildHalfMetadata } from './metadata.ts';

// Counters start at different values, so each reply identifies the server that executed the command.
const SECOND_BASE = 1_000_000_000;
const CLIENTS = 10;
const FLIPS = sizeForTier({ full: 40, long: 300 });
/** Keys with the same constant value on both servers. */
const FIXED = Array.from({ length: 8 }, (_, i) => `fixed:${i}`);

/** How the clients access the cluster. */
interface AccessMode {
  readonly name: string;
  readonly options: ProxyServerOptions;
  readonly config: ClusterConfig | null;
  /** If set, only multi-slot commands are exempt from redirection. */
  readonly isSplitOnly: boolean;
  portOf(proxy: ProxyServer): string;
}

const ACCESS_MODES: readonly AccessMode[] = [
  {
    name: 'the standalone port',
    options: { standaloneAddress: '127.0.0.1:0' },
    config: null,
    isSplitOnly: false,
    portOf: ({ standaloneAddress }) => standaloneAddress ?? '',
  },
  {
    name: 'active redirection',
    options: { activeRedirection: true },
    config: null,
    isSplitOnly: false,
    portOf: ({ address }) => address,
  },
  {
    name: 'split commands on the cluster port',
    options: {},
    config: { ...DEFAULT_CLUSTER_CONFIG, splitCommands: true },
    isSplitOnly: true,
    portOf: ({ address }) => address,
  },
];

/** Two proxies with two event loops and one server each, and the state of their metadata. */
class SwapFixture {
  /** The metadata generation of both proxies. In odd generations the halves are swapped. */
  installed = 0;
  readonly #proxies: readonly ProxyServer[];
  readonly #redis: readonly RedisServer[];
  readonly #config: ClusterConfig | null;
  readonly #batches = new Set<number>();

  private constructor(
    { config }: AccessMode,
    proxies: readonly ProxyServer[],
    redis: readonly RedisServer[],
  ) {
    this.#config = config;
    this.#proxies = proxies;
    this.#redis = redis;
  }

  static async start(mode: AccessMode): Promise<SwapFixture> {
    const redis = await Promise.all([startRedis(), startRedis()]);
    const proxies = redis.map(() =>
      createProxyServer({
        ...PRODUCTION_DEFAULTS,
        ...RELAXED_TIMEOUTS,
        // A loaded machine may need longer than the default to connect.
        address: '127.0.0.1:0',
        threads: 2,
        ...mode.options,
      }),
    );
    await Promise.all(proxies.map((proxy) => proxy.listen()));
    for (const [i, { address }] of redis.entries()) {
      await using direct = await RawClient.connect(address);
      await direct.command('MSET', ...FIXED.flatMap((key) => [key, key]));
      if (i === 1)
        await direct.command('MSET', ...counters().flatMap((key) => [key, `${SECOND_BASE}`]));
    }
    const storm = new SwapFixture(mode, proxies, redis);
    storm.install();
    return storm;
  }

  install(): void {
    this.installed++;
    this.#batches.clear();
    const halves = assignHalves(this.#proxies, this.#redis, this.installed % 2 === 1);
    // No client input is processed between the two updates.
    for (const proxy of this.#proxies) {
      const meta = buildHalfMetadata(halves, proxy, this.installed);
      proxy.setMetadata({ ...meta, clusterConfig: this.#config });
    }
  }

  /** Usually swaps once every client has seen the previous swap, and sometimes earlier. */
  onBatch(client: number): boolean {
    this.#batches.add(client);
    if (this.#batches.size === CLIENTS || this.installed % 7 === 0) this.install();
    return this.installed < FLIPS;
  }

  /** Checks that a command sent in generation `floor` ran on the owner in that generation or a later one. */
  check(key: string, value: number, floor: number): void {
    const server = value > SECOND_BASE ? 1 : 0;
    const half = stringKeySlot(key) > 8191 ? 1 : 0;
    const isThen = (floor + half) % 2 === server;
    if (!isThen && this.installed === floor) {
      throw new Error(`${key} at server ${server} in generation ${floor}`);
    }
  }

  async countOf(key: string): Promise<readonly [first: number, second: number]> {
    const values = await Promise.all(
      this.#redis.map(async ({ address }) => {
        await using direct = await RawClient.connect(address);
        return Number(replyToString(await direct.command('INCRBY', key, '0')));
      }),
    );
    return [values[0] ?? 0, (values[1] ?? 0) - SECOND_BASE];
  }

  /** Returns the number of clients on each event loop of each proxy. */
  async loops(): Promise<readonly number[]> {
    const infos = await Promise.all(
      this.#proxies.map(async ({ address }) => {
        await using client = await RawClient.connect(address);
        return replyToString(await client.command('INFO', 'clients'));
      }),
    );
    return infos.flatMap((info) =>
      [...info.matchAll(/loop\d:clients=(\d+)/g)].map((m) => Number(m[1])),
    );
  }

  connect(mode: AccessMode): Promise<RawClient[]> {
    return Promise.all(
      counters().map((_, i) => {
        const proxy = this.#proxies[i % 2];
        return RawClient.connect(proxy === undefined ? '' : mode.portOf(proxy));
      }),
    );
  }

  async stop(): Promise<void> {
    await Promise.all(this.#proxies.map((proxy) => proxy.close()));
    await Promise.all(this.#redis.map((server) => server.stop()));
  }
}

function counters(): readonly string[] {
  return Array.from({ length: CLIENTS }, (_, i) => `counter:${i}`);
}

const increments = (key: string): string[][] => Array.from({ length: 6 }, () => ['INCR', key]);

/** Builds one client's pipeline. Its replies contain counter values, which must all be distinct. */
function buildBatch(key: string): readonly (readonly string[])[] {
  return [
    ...increments(key),
    ['MSET', ...FIXED.flatMap((one) => [one, one])],
    ['MGET', ...FIXED],
    ...increments(key),
    ['MULTI'],
    ['INCR', key],
    ['INCR', key],
    ['EXEC'],
  ];
}

// The checks of each batch use `assert`, which is much faster than `expect`.
function getValues(replies: readonly RespValue[]): number[] {
  const [set, list, exec] = [replies[6], replies[7], replies.at(-1)];
  assert.equal(replyToString(set), 'OK');
  assert.deepEqual(replyToStrings(list), FIXED);
  const texts = [...replies.slice(0, 6), ...replies.slice(8, 14)]
    .map(replyToString)
    .concat(replyToStrings(exec));
  for (const text of texts) assert.match(text, /^\d+$/);
  return texts.map(Number);
}

/** Runs multi-slot commands whose replies do not depend on the slot owners. */
async function splitBatch(client: RawClient): Promise<void> {
  const replies = await Promise.all(
    Array.from({ length: 8 }, () => [
      client.command('MSET', ...FIXED.flatMap((one) => [one, one])),
      client.command('MGET', ...FIXED),
      client.command('EXISTS', ...FIXED),
    ]).flat(),
  );
  for (let i = 0; i < replies.length; i += 3) {
    assert.equal(replyToString(replies[i]), 'OK');
    assert.deepEqual(replyToStrings(replies[i + 1]), FIXED);
    assert.equal(replyToString(replies[i + 2]), `${FIXED.length}`);
  }
}

async function run(
  mode: AccessMode,
  { client, index }: { readonly client: RawClient; readonly index: number },
  storm: SwapFixture,
): Promise<Set<number>> {
  const key = `counter:${index}`;
  const commands = buildBatch(key);
  const bytes = Buffer.concat(commands.map((args) => encodeCommand(args)));
  const seen = new Set<number>();
  do {
    if (mode.isSplitOnly) {
      await splitBatch(client);
      continue;
    }
    const floor = storm.installed;
    const replies = client.replies(commands.length);
    void client.send(bytes);
    for (const value of getValues(await replies)) {
      assert(!seen.has(value), `${key} returned ${value} twice`);
      seen.add(value);
      storm.check(key, value, floor);
    }
  } while (storm.onBatch(index));
  return seen;
}

test.each(ACCESS_MODES)(
  'executes every command exactly once while slots are swapped: $name',
  { timeout: 300_000 },
  async (mode) => {
    const storm = await SwapFixture.start(mode);
    const clients = await storm.connect(mode);
    const seen = await Promise.all(
      clients.map((client, index) => run(mode, { client, index }, storm)),
    );
    for (const count of await storm.loops()) expect(count).toBeGreaterThan(1);
    for (const [i, values] of mode.isSplitOnly ? [] : seen.entries()) {
      const [first, second] = await storm.countOf(`counter:${i}`);
      // No command was lost or executed twice.
      expect(values.size).toBe(first + second);
      expect(Math.min(first, second)).toBeGreaterThan(50);
    }
    await Promise.all(clients.map((client) => client.close()));
    await storm.stop();
  },
);
