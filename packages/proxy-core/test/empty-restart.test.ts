// A master that restarts empty must not wipe its replica. Uses real servers and two proxies whose roles are
// assigned as a coordinator would assign them.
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
import { RecordingLogger } from './control/control-fixture.ts';
import { buildMetadata, type Pair, applyMetadata } from './replicated.ts';
import { query, useReplicated } from './use-replicated.ts';

const POLL = { timeout: 20_000, interval: 10 };
const KEYS = 100;
const SECRET = 'of-the-operator';
const logger = new RecordingLogger();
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

/** Starts a master and a synchronized replica, each with its own proxy. `isWatched` enables leases on both. */
async function startPair(
  options: RedisServerOptions = {},
  proxyOptions = {},
  isWatched = true,
): Promise<Pair> {
  const [master, replica] = [await redis(options), await redis(options)];
  const [proxy, replicaProxy] = [await startProxy(proxyOptions), await startProxy(proxyOptions)];
  const pair: Pair = { master, replica, proxy, replicaProxy, slots: [[0, 16_383]] };
  for (const one of isWatched ? [proxy, replicaProxy] : []) await enableLeases(one);
  applyMetadata([pair], 1);
  await waitUntilSynced(pair);
  return pair;
}

/** Sends a lease probe, like a coordinator that performs failovers. */
async function enableLeases(proxy: ProxyServer): Promise<void> {
  await using client = await connectClient(proxy);
  await client.command('UMCTL', 'LEASE', '0', '600000');
}

async function write(pair: Pair, round = 0): Promise<void> {
  await using client = await connectClient(pair.proxy);
  for (let n = 0; n < KEYS; n++) expect(await query(client, `SET key:${n} ${round}`)).toBe('OK');
  // Wait for replication, since writes in flight are lost when a master dies.
  await using replicaClient = await direct(pair.replica);
  await expect.poll(() => query(replicaClient, `GET key:${KEYS - 1}`), POLL).toBe(`${round}`);
  await waitUntilSynced(pair);
}

async function connectClient(proxy: ProxyServer): Promise<RawClient> {
  const client = await RawClient.connect(proxy.address);
  await client.command('AUTH', SECRET);
  return client;
}
async function size(server: RedisServer): Promise<number> {
  await using client = await direct(server);
  return Number(await query(client, 'DBSIZE'));
}

async function direct(server: RedisServer): Promise<RawClient> {
  const client = await RawClient.connect(server.address);
  await client.command('AUTH', SECRET);
  return client;
}

/** Returns the status that a proxy reports for its only local server. */
async function fetchStatus(proxy: ProxyServer): Promise<BackendStatus> {
  await using client = await connectClient(proxy);
  const backends = parseInfoRepl(await client.command('UMCTL', 'INFOREPL'));
  if (!backends.ok) throw new Error(backends.message);
  return backends.value[0]!.status!;
}

async function waitUntilSynced({ replicaProxy }: Pair): Promise<void> {
  const isSynced = async (): Promise<boolean> => {
    const ms = (await fetchStatus(replicaProxy)).lastInSyncAgoMs ?? -1;
    return ms >= 0 && ms < 500;
  };
  await expect.poll(isSynced, POLL).toBe(true);
}

/** Makes write acknowledgements wait for the replica. */
function requireReplicaAcks(pair: Pair, epoch: number): void {
  const clusterConfig = { ...DEFAULT_CLUSTER_CONFIG, durability: 'replicated' } as const;
  for (const proxy of [pair.proxy, pair.replicaProxy]) {
    proxy.setMetadata({ ...buildMetadata(proxy, [pair], epoch), clusterConfig });
  }
}

/** Returns the path of the server's incremental AOF. Since Redis 7 it is in a directory, next to the base file. */
function getAofPath({ dataDir }: RedisServer): string {
  const files = readdirSync(dataDir, { recursive: true, encoding: 'utf8' });
  const name = files.find((file) => /(?:incr|appendonly)\.aof$/.test(file));
  if (name === undefined) throw new Error(`no such file in ${dataDir}`);
  return path.join(dataDir, name);
}

const isLost = async ({ proxy }: Pair): Promise<boolean> => (await fetchStatus(proxy)).hasDataLoss;

/** Returns the pair with master and replica swapped, as after a failover. */
function swapRoles({ master, replica, proxy, replicaProxy, slots }: Pair): Pair {
  return { master: replica, replica: master, proxy: replicaProxy, replicaProxy: proxy, slots };
}

test(
  'keeps all keys on the replica each time the master is killed and restarts empty',
  { timeout: 120_000 },
  async () => {
    let pair = await startPair();
    for (let round = 1; round <= 3; round++) {
      await write(pair, round);
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      const status = await fetchStatus(pair.proxy);
      expect(status.downForMs).toBeGreaterThan(0);
      expect(status.state).toBe('data-loss');
      await using client = await connectClient(pair.proxy);
      expect(await query(client, 'GET key:1')).toMatch(/^CLUSTERDOWN/);
      expect(await query(client, 'SET key:1 new')).toMatch(/^CLUSTERDOWN/);
      expect(await size(pair.replica)).toBe(KEYS);
      pair = swapRoles(pair);
      applyMetadata([pair], 1 + round);
      await using next = await connectClient(pair.proxy);
      await expect.poll(() => query(next, 'GET key:1'), POLL).toBe(`${round}`);
      await expect.poll(() => size(pair.replica), POLL).toBe(KEYS);
    }
  },
);

describe('a restarted master', () => {
  test('keeps serving and replicating if it persists its data', { timeout: 60_000 }, async () => {
    const pair = await startPair({ args: ['--appendonly', 'yes', '--appendfsync', 'always'] });
    await write(pair);
    const killedAt = performance.now();
    await pair.master.restart();
    await using client = await connectClient(pair.proxy);
    await expect.poll(() => query(client, 'SET key:0 later'), POLL).toBe('OK');
    console.info(`written again ${Math.round(performance.now() - killedAt)} ms after the end`);
    expect(await size(pair.master)).toBe(KEYS);
    await using replicaClient = await direct(pair.replica);
    await expect.poll(() => query(replicaClient, 'GET key:0'), POLL).toBe('later');
    await waitUntilSynced(pair);
    expect(await isLost(pair)).toBe(false);
  });

  test(
    'lacks writes that a busy disk delayed, while its replica has all acknowledged writes',
    { timeout: 60_000 },
    async () => {
      const pair = await startPair({ args: ['--appendonly', 'yes'] });
      requireReplicaAcks(pair, 2);
      await write(pair, 1);
      await pair.master.kill();
      // Redis postpones AOF writes while an earlier fsync is still running.
      const file = getAofPath(pair.master);
      truncateSync(file, statSync(file).size - 100);
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      const next = swapRoles(pair);
      requireReplicaAcks(next, 3);
      await using client = await connectClient(next.proxy);
      await expect.poll(() => query(client, `GET key:${KEYS - 1}`), POLL).toBe('1');
    },
  );

  test(
    'keeps serving if it syncs every write to disk, even when writes also wait for the replica',
    { timeout: 60_000 },
    async () => {
      const pair = await startPair({ args: ['--appendonly', 'yes', '--appendfsync', 'always'] });
      requireReplicaAcks(pair, 2);
      await write(pair, 1);
      await pair.master.restart();
      await using client = await connectClient(pair.proxy);
      await expect.poll(() => query(client, 'GET key:0'), POLL).toBe('1');
      expect(await isLost(pair)).toBe(false);
    },
  );

  test(
    'is reported as having lost data if it loaded an old snapshot',
    { timeout: 60_000 },
    async () => {
      const pair = await startPair();
      await write(pair, 1);
      await using client = await direct(pair.master);
      expect(await query(client, 'SAVE')).toBe('OK');
      await write(pair, 2);
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      await using replicaClient = await direct(pair.replica);
      expect(await query(replicaClient, 'GET key:1')).toBe('2');
    },
  );

  test('keeps serving if its replica also restarted empty', { timeout: 60_000 }, async () => {
    const pair = await startPair();
    await write(pair);
    await Promise.all([pair.master.restart(), pair.replica.restart()]);
    await using client = await connectClient(pair.proxy);
    await expect.poll(() => query(client, 'SET key:0 new'), POLL).toBe('OK');
    await waitUntilSynced(pair);
    await expect.poll(() => size(pair.replica), POLL).toBe(1);
    expect(await size(pair.master)).toBe(1);
  });

  test(
    'waits until the partner proxy reports on the replica or an administrator intervenes',
    { timeout: 60_000 },
    async () => {
      const pair = await startPair();
      await write(pair);
      const { replicaProxy } = pair;
      replicaProxy.destroy();
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      await using client = await connectClient(pair.proxy);
      expect(await query(client, 'GET key:0')).toMatch(/^CLUSTERDOWN/);
      expect(await size(pair.replica)).toBe(KEYS);
      expect(await query(client, 'UMCTL SERVE 127.0.0.1:1')).toMatch(/^ERR/);
      expect(await query(client, `UMCTL SERVE ${pair.master.address}`)).toBe('OK');
      await expect.poll(() => query(client, 'SET key:0 new'), POLL).toBe('OK');
    },
  );

  test('is detected as empty by a newly started proxy', { timeout: 60_000 }, async () => {
    const pair = await startPair();
    await write(pair);
    pair.proxy.destroy();
    await pair.master.restart();
    await using master = await direct(pair.master);
    const hasAged = async (): Promise<boolean> =>
      /uptime_in_seconds:[2-9]/.test(await query(master, 'INFO server'));
    await expect.poll(hasAged, POLL).toBe(true);
    const proxy = await startProxy({ address: pair.proxy.address });
    await enableLeases(proxy);
    applyMetadata([{ ...pair, proxy }], 2);
    await expect.poll(() => isLost({ ...pair, proxy }), POLL).toBe(true);
    expect(await size(pair.replica)).toBe(KEYS);
    // The downtime counts from when the old process ended, not from when the proxy noticed.
    expect((await fetchStatus(proxy)).downForMs).toBeGreaterThanOrEqual(2000);
  });

  test(
    'is not suspected by a newly started proxy if it has its data',
    { timeout: 60_000 },
    async () => {
      const pair = await startPair();
      await write(pair);
      pair.proxy.destroy();
      pair.replicaProxy.destroy();
      const proxy = await startProxy({ address: pair.proxy.address });
      proxy.setMetadata(buildMetadata(proxy, [{ ...pair, proxy }], 2));
      await using client = await connectClient(proxy);
      await expect.poll(() => query(client, 'GET key:0'), POLL).toBe('0');
    },
  );
});

test(
  'admits a new replica while the previous one, whose proxy is gone, is still connected',
  { timeout: 60_000 },
  async () => {
    const pair = await startPair();
    await write(pair);
    pair.replicaProxy.destroy();
    const replacement = { ...pair, replica: await redis(), replicaProxy: await startProxy() };
    await enableLeases(replacement.replicaProxy);
    applyMetadata([replacement], 2);
    await expect.poll(() => size(replacement.replica), POLL).toBe(KEYS);
    await using former = await direct(pair.replica);
    const isFollowing = async (): Promise<boolean> =>
      (await query(former, 'INFO replication')).includes('master_link_status:up');
    await expect.poll(isFollowing, POLL).toBe(false);
  },
);

describe('operator-managed ACLs', () => {
  test(
    'supports custom passwords and keeps them out of logs and INFO',
    { timeout: 60_000 },
    async () => {
      const from = logger.lines.length;
      const options = { requirepass: SECRET, masterauth: SECRET };
      const pair = await startPair(options, { backendPassword: SECRET, password: SECRET });
      await write(pair);
      await using replicaClient = await direct(pair.replica);
      const password = await query(replicaClient, 'CONFIG GET masterauth');
      expect(password).toMatch(/^\[masterauth [0-9a-f]{48}\]$/);
      await using anonymous = await RawClient.connect(pair.proxy.address);
      expect(
        await query(anonymous, `UMCTL REPLUSER ${pair.master.address} ${pair.replica.address}`),
      ).toMatch(/^NOAUTH/);
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      expect(await size(pair.replica)).toBe(KEYS);
      await using client = await connectClient(pair.proxy);
      const outputs = [
        logger.lines.slice(from),
        await query(client, 'INFO'),
        await query(client, 'UMCTL INFO'),
      ];
      const text = JSON.stringify(outputs);
      expect(text).not.toContain(password.slice(12, -1));
      expect(text).not.toContain(SECRET);
    },
  );

  test(
    "keeps the replica from syncing after data loss even if the master's ACL file was saved",
    { timeout: 60_000 },
    async () => {
      const folder = mkdtempSync(path.join(tmpdir(), 'undermoon-users-'));
      const file = path.join(folder, 'users.acl');
      writeFileSync(file, '');
      const pair = await startPair({ args: ['--aclfile', file] });
      // Both servers use the same ACL file, and the master saves last.
      await write(pair);
      await using client = await direct(pair.master);
      expect(await query(client, 'ACL SAVE')).toBe('OK');
      expect(readFileSync(file, 'utf8')).toContain('user undermoon-');
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      // The replica retries once per second.
      const until = performance.now() + 2500;
      await expect.poll(() => performance.now() > until, POLL).toBe(true);
      expect(await size(pair.replica)).toBe(KEYS);
      rmSync(folder, { recursive: true });
    },
  );
});

test(
  'serves a restarted master as it is when no coordinator performs failovers',
  { timeout: 60_000 },
  async () => {
    const pair = await startPair({}, {}, false);
    await write(pair);
    await pair.master.restart();
    await using client = await connectClient(pair.proxy);
    await expect.poll(() => query(client, 'SET key:0 new'), POLL).toBe('OK');
    await expect.poll(() => size(pair.replica), POLL).toBe(1);
  },
);

test(
  'replicates without protection and logs once when a server cannot create ACL users',
  { timeout: 60_000 },
  async () => {
    const from = logger.lines.length;
    const pair = await startPair({ args: ['--rename-command', 'ACL', ''] });
    await write(pair);
    const lines = logger.lines
      .slice(from)
      .filter(({ message }) => message.includes('cannot create a replication user'));
    expect(lines).toHaveLength(1);
  },
);
