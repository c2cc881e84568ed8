// A master that is started again without its data must not take them from its replica. Real servers, and two proxies that
// are told their roles as a coordinator would tell them.
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { DEFAULT_CLUSTER_CONFIG, parseInfoRepl, type BackendStatus } from '@undermoon/cluster-meta';
import {
  RawClient,
  type RedisServer,
  type RedisServerOptions,
  startRedis,
} from '@undermoon/testkit';
import { afterEach, describe, expect, test } from 'vitest';
import type { ProxyServer } from '../src/index.ts';
import { WatchedLogger } from './control/control-fixture.ts';
import { metaOf, type Pair, tell } from './replicated.ts';
import { ask, useReplicated } from './use-replicated.ts';

const POLL = { timeout: 20_000, interval: 10 };
const KEYS = 100;
const SECRET = 'of-the-operator';
const logger = new WatchedLogger();
const { startProxy } = useReplicated({
  replicationCheckIntervalMs: 100,
  backendWaitMs: 300,
  logger,
});
const servers: RedisServer[] = [];

afterEach(async () => {
  for (const server of servers.splice(0)) await server.stop();
});

async function redis(options: RedisServerOptions = {}): Promise<RedisServer> {
  const server = await startRedis(options);
  servers.push(server);
  return server;
}

/** A master beside one proxy with its replica beside another, which has all keys. `isWatched`: see `watch`. */
async function startPair(
  options: RedisServerOptions = {},
  proxyOptions = {},
  isWatched = true,
): Promise<Pair> {
  const [master, replica] = [await redis(options), await redis(options)];
  const [proxy, replicaProxy] = [await startProxy(proxyOptions), await startProxy(proxyOptions)];
  const pair: Pair = { master, replica, proxy, replicaProxy, slots: [[0, 16_383]] };
  for (const one of isWatched ? [proxy, replicaProxy] : []) await watch(one);
  tell([pair], 1);
  await untilCopied(pair);
  return pair;
}

/** Speaks as a coordinator that would fail masters over. */
async function watch(proxy: ProxyServer): Promise<void> {
  await using client = await clientOf(proxy);
  await client.command('UMCTL', 'LEASE', '0', '600000');
}

async function write(pair: Pair, round = 0): Promise<void> {
  await using client = await clientOf(pair.proxy);
  for (let n = 0; n < KEYS; n++) expect(await ask(client, `SET key:${n} ${round}`)).toBe('OK');
  // What is on its way when a master dies is lost, as ever.
  await using copy = await direct(pair.replica);
  await expect.poll(() => ask(copy, `GET key:${KEYS - 1}`), POLL).toBe(`${round}`);
  await untilCopied(pair);
}

async function clientOf(proxy: ProxyServer): Promise<RawClient> {
  const client = await RawClient.connect(proxy.address);
  await client.command('AUTH', SECRET);
  return client;
}
async function size(server: RedisServer): Promise<number> {
  await using client = await direct(server);
  return Number(await ask(client, 'DBSIZE'));
}

async function direct(server: RedisServer): Promise<RawClient> {
  const client = await RawClient.connect(server.address);
  await client.command('AUTH', SECRET);
  return client;
}

/** What a proxy says about the one server beside it. */
async function told(proxy: ProxyServer): Promise<BackendStatus> {
  await using client = await RawClient.connect(proxy.address);
  const backends = parseInfoRepl(await client.command('UMCTL', 'INFOREPL'));
  if (!backends.ok) throw new Error(backends.message);
  return backends.value[0]!.status!;
}

async function untilCopied({ replicaProxy }: Pair): Promise<void> {
  const isCopied = async (): Promise<boolean> => {
    const ms = (await told(replicaProxy)).lastInSyncAgoMs ?? -1;
    return ms >= 0 && ms < 500;
  };
  await expect.poll(isCopied, POLL).toBe(true);
}

/** From now on writes are acknowledged when the replica has them. */
function confirm(pair: Pair, epoch: number): void {
  const clusterConfig = { ...DEFAULT_CLUSTER_CONFIG, durability: 'replicated' } as const;
  for (const proxy of [pair.proxy, pair.replicaProxy]) {
    proxy.setMetadata({ ...metaOf(proxy, [pair], epoch), clusterConfig });
  }
}

/** The file to which a server writes each command. Since Redis 7 it is in a folder, beside what was there before. */
function logOf({ dataDir }: RedisServer): string {
  const files = readdirSync(dataDir, { recursive: true, encoding: 'utf8' });
  const name = files.find((file) => /(?:incr|appendonly)\.aof$/.test(file));
  if (name === undefined) throw new Error(`no such file in ${dataDir}`);
  return path.join(dataDir, name);
}

const isLost = async ({ proxy }: Pair): Promise<boolean> => (await told(proxy)).hasDataLoss;

/** The replica takes over, as by a failover. */
function swapped({ master, replica, proxy, replicaProxy, slots }: Pair): Pair {
  return { master: replica, replica: master, proxy: replicaProxy, replicaProxy: proxy, slots };
}

test(
  'a master that is killed and started again at once, empty, leaves its replica all keys, again and again',
  { timeout: 120_000 },
  async () => {
    let pair = await startPair();
    for (let round = 1; round <= 3; round++) {
      await write(pair, round);
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      const sight = await told(pair.proxy);
      expect(sight.downForMs).toBeGreaterThan(0);
      expect(sight.state).toBe('data-loss');
      await using client = await clientOf(pair.proxy);
      expect(await ask(client, 'GET key:1')).toMatch(/^CLUSTERDOWN/);
      expect(await ask(client, 'SET key:1 new')).toMatch(/^CLUSTERDOWN/);
      expect(await size(pair.replica)).toBe(KEYS);
      pair = swapped(pair);
      tell([pair], 1 + round);
      await using next = await clientOf(pair.proxy);
      await expect.poll(() => ask(next, 'GET key:1'), POLL).toBe(`${round}`);
      await expect.poll(() => size(pair.replica), POLL).toBe(KEYS);
    }
  },
);

describe('a master that was started again', () => {
  test(
    'goes on when it writes to its disk, and its replica with it',
    { timeout: 60_000 },
    async () => {
      const pair = await startPair({ args: ['--appendonly', 'yes', '--appendfsync', 'always'] });
      await write(pair);
      const killedAt = performance.now();
      await pair.master.restart();
      await using client = await clientOf(pair.proxy);
      await expect.poll(() => ask(client, 'SET key:0 later'), POLL).toBe('OK');
      console.info(`written again ${Math.round(performance.now() - killedAt)} ms after the end`);
      expect(await size(pair.master)).toBe(KEYS);
      await using copy = await direct(pair.replica);
      await expect.poll(() => ask(copy, 'GET key:0'), POLL).toBe('later');
      await untilCopied(pair);
      expect(await isLost(pair)).toBe(false);
    },
  );

  test(
    'lacks writes that its disk was too busy for, but its replica has all that were acknowledged',
    { timeout: 60_000 },
    async () => {
      const pair = await startPair({ args: ['--appendonly', 'yes'] });
      confirm(pair, 2);
      await write(pair, 1);
      await pair.master.kill();
      // Redis holds back what it writes while an earlier write is still on its way to the disk.
      const file = logOf(pair.master);
      truncateSync(file, statSync(file).size - 100);
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      const next = swapped(pair);
      confirm(next, 3);
      await using client = await clientOf(next.proxy);
      await expect.poll(() => ask(client, `GET key:${KEYS - 1}`), POLL).toBe('1');
    },
  );

  test(
    'goes on if it waits for its disk with each write, even if writes wait for the replica, too',
    { timeout: 60_000 },
    async () => {
      const pair = await startPair({ args: ['--appendonly', 'yes', '--appendfsync', 'always'] });
      confirm(pair, 2);
      await write(pair, 1);
      await pair.master.restart();
      await using client = await clientOf(pair.proxy);
      await expect.poll(() => ask(client, 'GET key:0'), POLL).toBe('1');
      expect(await isLost(pair)).toBe(false);
    },
  );

  test('from an old snapshot has lost what its replica has', { timeout: 60_000 }, async () => {
    const pair = await startPair();
    await write(pair, 1);
    await using client = await direct(pair.master);
    expect(await ask(client, 'SAVE')).toBe('OK');
    await write(pair, 2);
    await pair.master.restart();
    await expect.poll(() => isLost(pair), POLL).toBe(true);
    await using copy = await direct(pair.replica);
    expect(await ask(copy, 'GET key:1')).toBe('2');
  });

  test(
    'goes on when its replica was, too: there is nothing to lose',
    { timeout: 60_000 },
    async () => {
      const pair = await startPair();
      await write(pair);
      await Promise.all([pair.master.restart(), pair.replica.restart()]);
      await using client = await clientOf(pair.proxy);
      await expect.poll(() => ask(client, 'SET key:0 new'), POLL).toBe('OK');
      await untilCopied(pair);
      await expect.poll(() => size(pair.replica), POLL).toBe(1);
      expect(await size(pair.master)).toBe(1);
    },
  );

  test(
    'waits for its partner to say whether there is a copy, or for a person',
    { timeout: 60_000 },
    async () => {
      const pair = await startPair();
      await write(pair);
      const { replicaProxy } = pair;
      replicaProxy.destroy();
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      await using client = await clientOf(pair.proxy);
      expect(await ask(client, 'GET key:0')).toMatch(/^CLUSTERDOWN/);
      expect(await size(pair.replica)).toBe(KEYS);
      expect(await ask(client, 'UMCTL SERVE 127.0.0.1:1')).toMatch(/^ERR/);
      expect(await ask(client, `UMCTL SERVE ${pair.master.address}`)).toBe('OK');
      await expect.poll(() => ask(client, 'SET key:0 new'), POLL).toBe('OK');
    },
  );

  test('also when a new proxy meets it first', { timeout: 60_000 }, async () => {
    const pair = await startPair();
    await write(pair);
    pair.proxy.destroy();
    await pair.master.restart();
    await using master = await direct(pair.master);
    const hasAged = async (): Promise<boolean> =>
      /uptime_in_seconds:[2-9]/.test(await ask(master, 'INFO server'));
    await expect.poll(hasAged, POLL).toBe(true);
    const proxy = await startProxy({ address: pair.proxy.address });
    await watch(proxy);
    tell([{ ...pair, proxy }], 2);
    await expect.poll(() => isLost({ ...pair, proxy }), POLL).toBe(true);
    expect(await size(pair.replica)).toBe(KEYS);
    // The copy was complete until the former process ended, however late anybody asks.
    expect((await told(proxy)).downForMs).toBeGreaterThanOrEqual(2000);
  });

  test('is known to a new proxy as one that has its data', { timeout: 60_000 }, async () => {
    const pair = await startPair();
    await write(pair);
    pair.proxy.destroy();
    pair.replicaProxy.destroy();
    const proxy = await startProxy({ address: pair.proxy.address });
    proxy.setMetadata(metaOf(proxy, [{ ...pair, proxy }], 2));
    await using client = await clientOf(proxy);
    await expect.poll(() => ask(client, 'GET key:0'), POLL).toBe('0');
  });
});

test(
  'a new replica is let in although the one before still follows, whose proxy is gone',
  { timeout: 60_000 },
  async () => {
    const pair = await startPair();
    await write(pair);
    pair.replicaProxy.destroy();
    const replacement = { ...pair, replica: await redis(), replicaProxy: await startProxy() };
    await watch(replacement.replicaProxy);
    tell([replacement], 2);
    await expect.poll(() => size(replacement.replica), POLL).toBe(KEYS);
    await using former = await direct(pair.replica);
    const isFollowing = async (): Promise<boolean> =>
      (await ask(former, 'INFO replication')).includes('master_link_status:up');
    await expect.poll(isFollowing, POLL).toBe(false);
  },
);

describe('an operator', () => {
  test(
    'may have passwords of his own, which neither logs nor INFO show',
    { timeout: 60_000 },
    async () => {
      const from = logger.lines.length;
      const options = { requirepass: SECRET, masterauth: SECRET };
      const pair = await startPair(options, { backendPassword: SECRET, password: SECRET });
      await write(pair);
      await using copy = await direct(pair.replica);
      const password = await ask(copy, 'CONFIG GET masterauth');
      expect(password).toMatch(/^\[masterauth [0-9a-f]{48}\]$/);
      await using stranger = await RawClient.connect(pair.proxy.address);
      expect(
        await ask(stranger, `UMCTL REPLUSER ${pair.master.address} ${pair.replica.address}`),
      ).toMatch(/^NOAUTH/);
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      expect(await size(pair.replica)).toBe(KEYS);
      await using client = await clientOf(pair.proxy);
      const shown = [
        logger.lines.slice(from),
        await ask(client, 'INFO'),
        await ask(client, 'UMCTL INFO'),
      ];
      const text = JSON.stringify(shown);
      expect(text).not.toContain(password.slice(12, -1));
      expect(text).not.toContain(SECRET);
    },
  );

  test(
    'who saves the users of a master does not let its replica in after a loss',
    { timeout: 60_000 },
    async () => {
      const folder = mkdtempSync(path.join(tmpdir(), 'undermoon-users-'));
      const file = path.join(folder, 'users.acl');
      writeFileSync(file, '');
      const pair = await startPair({ args: ['--aclfile', file] });
      // Both have the same file; the master saves last.
      await write(pair);
      await using client = await direct(pair.master);
      expect(await ask(client, 'ACL SAVE')).toBe('OK');
      expect(readFileSync(file, 'utf8')).toContain('user undermoon-');
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      // The replica tries once a second.
      const until = performance.now() + 2500;
      await expect.poll(() => performance.now() > until, POLL).toBe(true);
      expect(await size(pair.replica)).toBe(KEYS);
      rmSync(folder, { recursive: true });
    },
  );
});

test(
  'a master is served as it is while no coordinator would fail it over',
  { timeout: 60_000 },
  async () => {
    const pair = await startPair({}, {}, false);
    await write(pair);
    await pair.master.restart();
    await using client = await clientOf(pair.proxy);
    await expect.poll(() => ask(client, 'SET key:0 new'), POLL).toBe('OK');
    await expect.poll(() => size(pair.replica), POLL).toBe(1);
  },
);

test(
  'a server that makes no users replicates as before, and the log says so once',
  { timeout: 60_000 },
  async () => {
    const from = logger.lines.length;
    const pair = await startPair({ args: ['--rename-command', 'ACL', ''] });
    await write(pair);
    const lines = logger.lines
      .slice(from)
      .filter(({ message }) => message.includes('makes no users'));
    expect(lines).toHaveLength(1);
  },
);
