// A master that restarts empty must not wipe its replica. Uses real servers and two proxies whose roles are
// assigned as a coordinator would assign them.
import { hash } from 'node:crypto';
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
import type { Durability } from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText } from '@undermoon/resp';
import {
  findValkey,
  jumpingClock,
  RawClient,
  type RedisServer,
  type RedisServerOptions,
  startRedis,
} from '@undermoon/testkit';
import { afterEach, describe, expect, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { OUTAGE_GRACE_MS } from '../src/stats/lasting-warning.ts';
import { RecordingLogger } from './control/control-fixture.ts';
import { ManagedShard, POLL, type Side } from './lease/managed-shard.ts';
import { applyMetadata, type Pair } from './replicated.ts';
import { begin } from './permits.ts';
import { query, useReplicated } from './use-replicated.ts';

const KEYS = 100;
const CONTROL_SECRET = 'for the control plane';
const SECRET = 'of-the-operator';
const logger = new RecordingLogger();
const clock = jumpingClock();
const { startProxy } = useReplicated({
  clock,
  replicationCheckIntervalMs: 100,
  failureTimeoutMs: 250,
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

interface ManagedPair extends Pair {
  readonly shard: ManagedShard;
}

const toSide = (proxy: ProxyServer, server: RedisServer): Side => ({
  proxy: proxy.address,
  server: server.address,
});

async function startUnassigned(
  options: RedisServerOptions = {},
  own: ProxyServerOptions = {},
): Promise<Pair> {
  const [master, replica] = await Promise.all([redis(options), redis(options)]);
  const logins = options.requirepass
    ? { backendPassword: SECRET, password: SECRET, controlPassword: CONTROL_SECRET }
    : {};
  const [proxy, replicaProxy] = [await startProxy({ ...logins, ...own }), await startProxy(logins)];
  return { master, replica, proxy, replicaProxy, slots: [[0, 16_383]] };
}

/** Starts a master and an in-sync replica, each with its own proxy. */
async function startPair(
  options: RedisServerOptions = {},
  durability: Durability = 'async',
  own: ProxyServerOptions = {},
): Promise<ManagedPair> {
  const pair = await startUnassigned(options, own);
  const sides = [toSide(pair.proxy, pair.master), toSide(pair.replicaProxy, pair.replica)] as const;
  const login = options.requirepass ? { password: CONTROL_SECRET } : {};
  return { ...pair, shard: await ManagedShard.start(...sides, { durability, ...login }) };
}

async function write(pair: Pair, round = 0): Promise<void> {
  await using client = await connectClient(pair.proxy);
  for (let n = 0; n < KEYS; n++) expect(await query(client, `SET key:${n} ${round}`)).toBe('OK');
  // Wait for replication, since writes in flight are lost when a master dies.
  await using replicaClient = await direct(pair.replica);
  await expect.poll(() => query(replicaClient, `GET key:${KEYS - 1}`), POLL).toBe(`${round}`);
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

/** Returns the path of the server's incremental AOF. Since Redis 7 it is in a directory, next to the base file. */
function getAofPath({ dataDir }: RedisServer): string {
  const files = readdirSync(dataDir, { recursive: true, encoding: 'utf8' });
  const name = files.find((file) => /(?:incr|appendonly)\.aof$/.test(file));
  if (name === undefined) throw new Error(`no such file in ${dataDir}`);
  return path.join(dataDir, name);
}

async function isLost({ shard }: ManagedPair): Promise<boolean> {
  return (await shard.fetchHeartbeat(shard.master))?.servers[0]?.problem === 'data-loss';
}

function promote({ master, replica, proxy, replicaProxy, ...rest }: ManagedPair): ManagedPair {
  rest.shard.promote();
  return { ...rest, master: replica, replica: master, proxy: replicaProxy, replicaProxy: proxy };
}

test.skipIf(findValkey() === null)(
  'syncs over two channels, also as a user that an earlier release has created',
  { timeout: 60_000 },
  async () => {
    const args = ['--dual-channel-replication-enabled', 'yes'];
    const pair = await startPair({ engine: findValkey()!, args });
    await write(pair);
    await using master = await direct(pair.master);
    const user = /undermoon-\w+-[\d.:]+/.exec(
      JSON.stringify(await query(master, 'ACL USERS')),
    )?.[0];
    pair.proxy.destroy();
    expect(await query(master, `ACL SETUSER ${user} -sync`)).toBe('OK');
    await startProxy({ address: pair.proxy.address });
    await pair.replica.restart();
    await expect.poll(() => size(pair.replica), POLL).toBe(KEYS);
    expect(await query(master, 'INFO commandstats')).toMatch(/^cmdstat_sync:.*rejected_calls=0/m);
  },
);

test('syncs a replica again after it has rejected a write', async () => {
  const pair = await startPair({}, 'replicated');
  await using replica = await direct(pair.replica);
  await using client = await connectClient(pair.proxy);
  await begin(replica, 'CONFIG SET replica-read-only no', 'SET list text').done;
  expect(await query(client, 'RPUSH list a')).toBe('1');
  await expect.poll(() => query(replica, 'LRANGE list 0 -1'), POLL).toBe('[a]');
  await write(pair);
});

test('keeps the keys of a replica that has none in database 0', async () => {
  const pair = await startPair();
  await using master = await direct(pair.master);
  await using replica = await direct(pair.replica);
  for (const client of [master, replica]) await client.command('SELECT', '1');
  await master.command('SET', 'job', 'only');
  await expect.poll(() => query(replica, 'GET job'), POLL).toBe('only');
  // A replica that has stayed up wins without a count of its keys.
  await replica.command('SAVE');
  await pair.master.kill('SIGKILL');
  await pair.replica.restart();
  await pair.master.restart();
  await expect.poll(() => isLost(pair), POLL).toBe(true);
  await using restarted = await direct(pair.replica);
  await restarted.command('SELECT', '1');
  expect(await query(restarted, 'GET job')).toBe('only');
});

test(
  'keeps all keys on the replica each time the master is killed and restarts empty',
  { timeout: 120_000 },
  async () => {
    let pair = await startPair();
    for (let round = 1; round <= 2; round++) {
      await write(pair, round);
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      await using client = await connectClient(pair.proxy);
      expect(await query(client, 'GET key:1')).toMatch(/^CLUSTERDOWN/);
      expect(await query(client, 'SET key:1 new')).toMatch(/^CLUSTERDOWN/);
      expect(await size(pair.replica)).toBe(KEYS);
      pair = promote(pair);
      await using next = await connectClient(pair.proxy);
      await expect.poll(() => query(next, 'GET key:1'), POLL).toBe(`${round}`);
      await pair.shard.waitFor('in-sync');
      expect(await size(pair.replica)).toBe(KEYS);
    }
  },
);

describe(
  'a replica that restarts empty after the broker has chosen it',
  { timeout: 60_000 },
  () => {
    async function promoteAndRestart(): Promise<ManagedPair> {
      const before = await startPair();
      await write(before);
      // A running proxy could resync the server before it learns of the promotion, which would restore its data.
      before.replicaProxy.destroy();
      const pair = promote(before);
      await pair.master.restart();
      await startProxy({ address: pair.proxy.address });
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      return pair;
    }

    test('is not followed by the old master, which serves again after the reversal', async () => {
      const promoted = await promoteAndRestart();
      const { shard } = promoted;
      await expect
        .poll(() => shard.fetchStatus(shard.replica), POLL)
        .toMatchObject({ mode: 'replica', observedRole: 'master' });
      const pair = promote(promoted);
      await shard.waitFor('in-sync');
      expect([await size(pair.master), await size(pair.replica)]).toEqual([KEYS, KEYS]);
    });

    test('serves on request of an administrator', async () => {
      const pair = await promoteAndRestart();
      await using client = await connectClient(pair.proxy);
      expect(await query(client, 'GET key:0')).toMatch(/^CLUSTERDOWN/);
      await pair.shard.acceptMaster();
      await pair.shard.waitFor('in-sync');
      // The data path reconnects on its own schedule.
      await expect.poll(() => query(client, 'SET key:0 new'), POLL).toBe('OK');
    });
  },
);

describe('a restarted master', () => {
  test.each([
    ['serves if its AOF is complete', 0],
    ['gives way if its AOF is behind', 300],
  ])('whose replica refuses stale reads %s', { timeout: 60_000 }, async (_, lostBytes) => {
    const args = [
      '--appendonly',
      'yes',
      '--appendfsync',
      'always',
      '--replica-serve-stale-data',
      'no',
    ];
    const pair = await startPair({ args }, 'replicated');
    await write(pair);
    pair.replicaProxy.destroy();
    await pair.shard.waitFor('out-of-sync');
    await pair.master.kill();
    const file = getAofPath(pair.master);
    truncateSync(file, statSync(file).size - lostBytes);
    await startProxy({ address: pair.replicaProxy.address });
    await expect
      .poll(() => pair.shard.fetchStatus(pair.shard.replica), POLL)
      .toMatchObject({ keyCount: KEYS, marker: { master: pair.master.address } });
    await using replica = await direct(pair.replica);
    expect(await query(replica, 'GET key:0')).toMatch(/^MASTERDOWN/);

    await pair.master.restart();
    await pair.shard.waitFor('in-sync');
    expect(await isLost(pair)).toBe(lostBytes > 0);
    await using client = await connectClient((lostBytes > 0 ? promote(pair) : pair).proxy);
    await expect.poll(() => query(client, `GET key:${KEYS - 1}`), POLL).toBe('0');
  });

  test(
    'that was solo has its replica marked in sync if that has more',
    { timeout: 60_000 },
    async () => {
      const pair = await startPair();
      await write(pair);
      pair.replicaProxy.destroy();
      await pair.shard.waitFor('out-of-sync');
      const from = logger.lines.length;
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      clock.jumpMs += OUTAGE_GRACE_MS;
      await expect
        .poll(() => logger.listWarnings(from), POLL)
        .toContain('master restarted and cannot be compared with its replica; refusing traffic');
      await startProxy({ address: pair.replicaProxy.address });
      await pair.shard.waitFor('in-sync');
      const { runId } = (await pair.shard.fetchStatus(pair.shard.replica))!;
      expect(pair.shard.sync).toMatchObject({ masterRunId: null, inSync: [{ runId }] });
      expect(await isLost(pair)).toBe(true);
    },
  );

  test.each([
    ['in-sync', false],
    ['out-of-sync', true],
  ] as const)(
    'that starts with its proxy before an %s replica is blocked, and reported at once: %s',
    { timeout: 60_000 },
    async (state, isReported) => {
      const pair = await startPair();
      const { shard } = pair;
      await write(pair);
      pair.replicaProxy.destroy();
      if (state === 'out-of-sync') await shard.waitFor(state);
      pair.proxy.destroy();
      await pair.master.restart();
      await startProxy({ address: pair.proxy.address });
      await expect
        .poll(() => shard.fetchStatus(shard.master), POLL)
        .toMatchObject({ hasDataLoss: true });
      expect(await isLost(pair)).toBe(isReported);
      clock.jumpMs += OUTAGE_GRACE_MS;
      expect(await isLost(pair)).toBe(true);
      expect(await size(pair.replica)).toBe(KEYS);
    },
  );

  test(
    'resumes with its AOF if it was solo, and replicates again',
    { timeout: 60_000 },
    async () => {
      const pair = await startPair({ args: ['--appendonly', 'yes', '--appendfsync', 'always'] });
      await write(pair);
      await pair.replica.kill();
      await pair.shard.waitFor('out-of-sync');
      await pair.master.restart();
      await using client = await connectClient(pair.proxy);
      await expect.poll(() => query(client, 'SET key:0 later'), POLL).toBe('OK');
      expect(await size(pair.master)).toBe(KEYS);
      await pair.replica.restart();
      await using replicaClient = await direct(pair.replica);
      await expect.poll(() => query(replicaClient, 'GET key:0'), POLL).toBe('later');
      await pair.shard.waitFor('in-sync');
      expect(await isLost(pair)).toBe(false);
    },
  );

  test('starts the scans of standalone clients over', { timeout: 60_000 }, async () => {
    const args = ['--appendonly', 'yes', '--appendfsync', 'always'];
    const pair = await startPair({ args }, 'async', { standaloneAddress: '127.0.0.1:0' });
    await write(pair);
    await using client = await RawClient.connect(pair.proxy.standaloneAddress!);
    const members = Array.from({ length: 1000 }, (_, n) => `member:${n}`);
    await client.command('SADD', 'set', ...members);
    const scans = [['SCAN'], ['SSCAN', 'set']].map((head) => ({
      head,
      cursor: '0',
      found: new Set<unknown>(),
    }));
    const step = async (scan: (typeof scans)[number]): Promise<void> => {
      const [cursor, page] = getReplyItems(
        await client.command(...scan.head, scan.cursor, 'COUNT', '40'),
      );
      scan.cursor = getReplyText(cursor) ?? '';
      for (const item of getReplyItems(page)) scan.found.add(getReplyText(item));
    };
    for (const scan of scans) await step(scan);
    await pair.replica.kill();
    await pair.shard.waitFor('out-of-sync');
    await pair.master.restart();
    for (const scan of scans) while (scan.cursor !== '0') await step(scan);
    expect(scans.map(({ found }) => found.size)).toEqual([KEYS + 1, members.length]);
  });

  test.each(['async', 'replicated'] as const)(
    'gives way to an in-sync replica that has stayed up, although it has an AOF, with %s',
    { timeout: 60_000 },
    async (durability) => {
      const pair = await startPair(
        { args: ['--appendonly', 'yes', '--appendfsync', 'always'] },
        durability,
      );
      await write(pair, 1);
      await pair.master.kill();
      const file = getAofPath(pair.master);
      truncateSync(file, statSync(file).size - 100);
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      const next = promote(pair);
      await using client = await connectClient(next.proxy);
      await expect.poll(() => query(client, `GET key:${KEYS - 1}`), POLL).toBe('1');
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
      const from = logger.lines.length;
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      expect(logger.listWarnings(from)).toContain(
        'master restarted; refusing traffic until its replica has taken over',
      );
      await using replicaClient = await direct(pair.replica);
      expect(await query(replicaClient, 'GET key:1')).toBe('2');
    },
  );

  test(
    'is not mistaken for a promoted replica if its configuration file has replicaof',
    { timeout: 60_000 },
    async () => {
      const args: string[] = [];
      const pair = await startPair({ args });
      await write(pair);
      // CONFIG REWRITE leaves this line in the file of a server that is a replica at the time.
      args.push('--replicaof', `127.0.0.1 ${pair.replica.port}`);
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      const next = promote(pair);
      await next.shard.waitFor('in-sync');
      expect([await size(next.master), await size(next.replica)]).toEqual([KEYS, KEYS]);
    },
  );

  test('keeps serving if its replica also restarted empty', { timeout: 60_000 }, async () => {
    const pair = await startPair();
    await write(pair);
    await Promise.all([pair.master.restart(), pair.replica.restart()]);
    await using client = await connectClient(pair.proxy);
    await expect.poll(() => query(client, 'SET key:0 new'), POLL).toBe('OK');
    await pair.shard.waitFor('in-sync');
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
      expect(await pair.shard.fetchStatus(pair.shard.master)).toMatchObject({
        comparison: 'newest',
      });
      await pair.shard.acceptMaster();
      await expect.poll(() => query(client, 'SET key:0 new'), POLL).toBe('OK');
    },
  );

  test('is detected as empty by a newly started proxy', { timeout: 60_000 }, async () => {
    const pair = await startPair();
    await write(pair);
    pair.proxy.destroy();
    await pair.master.restart();
    await startProxy({ address: pair.proxy.address });
    await expect.poll(() => isLost(pair), POLL).toBe(true);
    expect(await size(pair.replica)).toBe(KEYS);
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
      await using client = await connectClient(proxy);
      await expect.poll(() => query(client, 'GET key:0'), POLL).toBe('0');
    },
  );
});

describe('a `replicated` master with a buffered AOF', { timeout: 60_000 }, () => {
  const start = (): Promise<ManagedPair> =>
    startPair({ args: ['--appendonly', 'yes', '--appendfsync', 'no'] }, 'replicated');

  /** Waits until the server has appended a value and the commit marker after it to its AOF. */
  async function waitForMarker(server: RedisServer, value: string): Promise<void> {
    const read = (): string => readFileSync(getAofPath(server), 'latin1');
    await expect.poll(() => read().split(value)[1] ?? '', POLL).toMatch(/XADD/i);
    // A rewrite renames the file before it updates the manifest, and the server replies only after both.
    await size(server);
  }

  async function readRunId(server: RedisServer): Promise<string | undefined> {
    await using client = await direct(server);
    return /run_id:(\w+)/.exec(await query(client, 'INFO server'))?.[1];
  }

  /** Writes a key, and returns a function that removes that write from the master's AOF like a power loss. */
  async function writeTail(pair: Pair): Promise<() => void> {
    await using client = await connectClient(pair.proxy);
    expect(await query(client, 'SET key:0 the-tail')).toBe('OK');
    await Promise.all([pair.master, pair.replica].map((each) => waitForMarker(each, 'the-tail')));
    const file = getAofPath(pair.master);
    return () => truncateSync(file, readFileSync(file).indexOf('the-tail'));
  }

  /** Waits until one of the servers may serve, fails over if that is the replica, and reads the key. */
  async function recover(pair: ManagedPair): Promise<{ server: string; value: string }> {
    const { shard } = pair;
    const [masterRunId, replicaRunId] = await Promise.all(
      [pair.master, pair.replica].map(readRunId),
    );
    const isDecided = (): boolean =>
      shard.sync.inSync[0]?.runId === replicaRunId &&
      [null, masterRunId].includes(shard.sync.masterRunId);
    await expect.poll(isDecided, POLL).toBe(true);
    const next = shard.sync.masterRunId === null ? promote(pair) : pair;
    await using client = await connectClient(next.proxy);
    await expect.poll(() => query(client, 'EXISTS key:0'), POLL).toBe('1');
    return { server: next.master.address, value: await query(client, 'GET key:0') };
  }

  test.each(['replicated', 'async'] as const)(
    'gives way to an out-of-sync replica that has the solo writes that it lost, if it returns to %s',
    async (durability) => {
      const pair = await start();
      await write(pair);
      // The master goes solo, but its replica keeps replicating.
      pair.replicaProxy.destroy();
      await pair.shard.waitFor('out-of-sync');
      const loseTail = await writeTail(pair);
      await pair.master.kill();
      pair.shard.setDurability(durability);
      await pair.shard.waitFor('out-of-sync');
      loseTail();
      await pair.master.restart();
      await expect.poll(() => isLost(pair), POLL).toBe(true);
      const replicaProxy = await startProxy({ address: pair.replicaProxy.address });
      const recovered = await recover({ ...pair, replicaProxy });
      expect(recovered).toEqual({ server: pair.replica.address, value: 'the-tail' });
    },
  );

  test('resumes without its replica once it has run with `async`', async () => {
    const pair = await start();
    await write(pair);
    pair.replicaProxy.destroy();
    await pair.shard.waitFor('out-of-sync');
    pair.shard.setDurability('async');
    const read = (): string => readFileSync(getAofPath(pair.master), 'latin1');
    await expect.poll(read, POLL).toContain('async');
    await pair.master.restart();
    await using client = await connectClient(pair.proxy);
    await expect.poll(() => query(client, 'SET key:0 later'), POLL).toBe('OK');
  });

  test.each([
    ['gives way to a restarted replica that has the writes that it lost', 'replica'],
    ['resumes if it has as much as its restarted replica', 'master'],
  ] as const)('%s', async (_, winner) => {
    const pair = await start();
    await write(pair);
    const loseTail = await writeTail(pair);
    pair.shard.pause();
    await Promise.all([pair.master.kill(), pair.replica.kill()]);
    if (winner === 'replica') loseTail();
    await Promise.all([pair.master.restart(), pair.replica.restart()]);
    pair.shard.resume();
    expect(await recover(pair)).toEqual({ server: pair[winner].address, value: 'the-tail' });
  });

  test('resumes without its dead replica only if its AOF reaches the cutoff', async () => {
    const pair = await start();
    await write(pair);
    const loseTail = await writeTail(pair);
    await pair.replica.kill();
    await pair.shard.waitFor('out-of-sync');
    await using server = await direct(pair.master);
    await query(server, 'CONFIG RESETSTAT');
    await expect
      .poll(() => query(server, 'INFO commandstats'), POLL)
      .toMatch(/role:calls=([4-9]|\d\d)/);
    await pair.master.kill();
    const complete = readFileSync(getAofPath(pair.master));
    loseTail();
    await pair.master.restart();
    await expect.poll(() => isLost(pair), POLL).toBe(true);

    await pair.master.kill();
    writeFileSync(getAofPath(pair.master), complete);
    await pair.master.restart();
    await using client = await connectClient(pair.proxy);
    await expect.poll(() => query(client, 'GET key:0'), POLL).toBe('the-tail');
  });

  test('waits while its marker cannot be read, and wins with a newer one above maxmemory', async () => {
    const args = ['--appendonly', 'yes', '--appendfsync', 'no'];
    const pair = await startPair({ args }, 'replicated');
    await write(pair);
    await writeTail(pair);
    pair.shard.pause();
    await Promise.all([pair.master.kill(), pair.replica.kill()]);
    const file = getAofPath(pair.replica);
    truncateSync(file, readFileSync(file).indexOf('the-tail'));
    await pair.replica.restart();
    args.push('--maxmemory', '1', ...'--user default on nopass ~* &* +@all -xrevrange'.split(' '));
    await pair.master.restart();
    pair.shard.resume();
    const readLog = (): string => JSON.stringify(logger.lines.slice(-20));
    await expect.poll(readLog, POLL).toContain('fails to report its key count or commit marker');
    await using client = await direct(pair.master);
    expect(await query(client, 'ACL SETUSER default +xrevrange')).toBe('OK');
    expect(await recover(pair)).toEqual({ server: pair.master.address, value: 'the-tail' });
  });
});

test(
  'disconnects a replaced replica whose proxy is gone, and admits the new one',
  { timeout: 60_000 },
  async () => {
    const pair = await startPair();
    await write(pair);
    pair.replicaProxy.destroy();
    const [replica, replicaProxy] = [await redis(), await startProxy()];
    const side = toSide(replicaProxy, replica);
    pair.shard.unreachable.add(side.proxy);
    pair.shard.replaceReplica(side);
    await using former = await direct(pair.replica);
    await expect.poll(() => query(former, 'INFO replication'), POLL).toContain('link_status:down');
    pair.shard.resume();
    await pair.shard.waitFor('in-sync');
    expect(await size(replica)).toBe(KEYS);
  },
);

test('keeps protecting the replica after the master was busy', { timeout: 60_000 }, async () => {
  const pair = await startPair({ args: ['--lua-time-limit', '1'] });
  await using client = await direct(pair.master);
  const script = client.command('EVAL', 'while true do end', '0');
  await using killer = await direct(pair.master);
  await expect.poll(() => query(killer, 'PING'), POLL).toMatch(/^BUSY/);
  pair.proxy.destroy();
  const from = logger.lines.length;
  const proxy = await startProxy({ address: pair.proxy.address });
  await expect
    .poll(
      () =>
        logger.lines
          .slice(from)
          .map(({ fields }) => JSON.stringify(fields))
          .join(),
      POLL,
    )
    .toContain('BUSY');
  expect(await query(killer, 'SCRIPT KILL')).toBe('OK');
  await script;
  await using admin = await connectClient(proxy);
  const command = `UMCTL REPLUSER ${pair.master.address} ${pair.replica.address}`;
  await expect.poll(() => query(admin, command), POLL).toContain('undermoon-');
});

describe('operator-managed ACLs', () => {
  test('recreates the replication user after ACL LOAD', { timeout: 60_000 }, async () => {
    const folder = mkdtempSync(path.join(tmpdir(), 'undermoon-users-'));
    const file = path.join(folder, 'users.acl');
    writeFileSync(file, '');
    const pair = await startPair({ args: ['--aclfile', file] });
    await using client = await direct(pair.master);
    expect(await query(client, 'ACL LOAD')).toBe('OK');
    await write(pair);
    rmSync(folder, { recursive: true });
  });

  test(
    'supports custom passwords and keeps them out of logs and INFO',
    { timeout: 60_000 },
    async () => {
      const from = logger.lines.length;
      const options = { requirepass: SECRET, masterauth: SECRET };
      const pair = await startPair(options);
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
      await using client = await direct(pair.master);
      // The file gets a valid password if it is saved while the replica is about to reconnect.
      await pair.replica.kill('SIGSTOP');
      await client.command('CLIENT', 'KILL', 'TYPE', 'replica');
      await expect.poll(() => query(client, 'ACL LIST'), POLL).toMatch(/ #[0-9a-f]{64} /);
      expect(await query(client, 'ACL SAVE')).toBe('OK');
      expect(readFileSync(file, 'utf8')).toContain('user undermoon-');
      await pair.replica.kill('SIGCONT');
      await write(pair);
      await using replicaClient = await direct(pair.replica);
      const hasSavedPassword = async (): Promise<boolean> => {
        const password = /^\[masterauth (.*)\]$/.exec(
          await query(replicaClient, 'CONFIG GET masterauth'),
        )?.[1];
        return readFileSync(file, 'utf8').includes(hash('sha256', password ?? ''));
      };
      await expect.poll(hasSavedPassword, POLL).toBe(false);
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

test('stops issuing the replication password of a master that has died', async () => {
  const pair = await startPair();
  await using admin = await RawClient.connect(pair.proxy.address);
  const requestUser = async (): Promise<string> =>
    (await admin.command('UMCTL', 'REPLUSER', pair.master.address, pair.replica.address)).type;
  await pair.replica.kill('SIGSTOP');
  await using client = await direct(pair.master);
  await client.command('CLIENT', 'KILL', 'TYPE', 'replica');
  await expect.poll(requestUser, POLL).toBe('array');
  await pair.master.kill('SIGKILL');
  await expect.poll(requestUser, POLL).toBe('error');
  await pair.replica.kill('SIGCONT');
});

test(
  'serves a restarted master as it is when no coordinator performs failovers',
  { timeout: 60_000 },
  async () => {
    const pair = await startUnassigned();
    applyMetadata([pair], 1);
    await using client = await connectClient(pair.proxy);
    await expect.poll(() => query(client, 'SET key:0 old'), POLL).toBe('OK');
    await write(pair);
    await pair.master.restart();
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

describe('next to undermoon 0.6, which sets no replication credentials', () => {
  async function readLogin(server: RedisServer): Promise<string> {
    await using client = await direct(server);
    return `${await query(client, 'CONFIG GET masteruser')} ${await query(client, 'CONFIG GET masterauth')}`;
  }

  test('protects a replica that was connected before its proxy started', async () => {
    const pair = await startUnassigned();
    await using replica = await direct(pair.replica);
    await query(replica, `REPLICAOF 127.0.0.1 ${pair.master.port}`);
    await expect.poll(() => query(replica, 'ROLE'), POLL).toContain('connected');
    applyMetadata([pair], 1);
    const shard = await ManagedShard.start(
      toSide(pair.proxy, pair.master),
      toSide(pair.replicaProxy, pair.replica),
    );
    await write(pair);
    await pair.master.restart();
    await expect.poll(() => pair.replica.log, POLL).toContain('WRONGPASS');
    await expect.poll(() => isLost({ ...pair, shard }), POLL).toBe(true);
    expect(await size(pair.replica)).toBe(KEYS);
  });

  test('gives masters and replicas their own credentials back when leases end', async () => {
    const pair = promote(await startPair({ masterauth: 'own' }));
    await pair.shard.waitFor('in-sync');
    const both = [pair.master, pair.replica];
    for (const server of both) expect(await readLogin(server)).toContain('undermoon-');
    pair.shard.pause();
    applyMetadata([pair], 1000);
    for (const server of both)
      await expect.poll(() => readLogin(server), POLL).toBe('[masteruser ] [masterauth own]');
  });
});
