// Servers of a managed shard that are running but refuse commands.
import { mkdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import {
  freePort,
  RawClient,
  type RedisServer,
  type RedisServerOptions,
  startRedis,
} from '@undermoon/testkit';
import { parseProxyReport } from '@undermoon/cluster-meta';
import { expect, onTestFinished, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../../src/index.ts';
import { RELAXED_TIMEOUTS, SHORTEST_HOLD } from '../fixture.ts';
import { begin } from '../permits.ts';
import { createProxyServer, PRODUCTION_DEFAULTS } from '../program-proxy.ts';
import { formatReply, query } from '../use-replicated.ts';
import { ManagedShard, type ManagedShardOptions, POLL, type Side } from './managed-shard.ts';

const ENDLESS = 'while true do end';
/** It names `_G`, so a restricted user's call runs as a sandboxed script. */
const LIBRARY = `#!lua name=endless\nredis.register_function('endless', function() local _ = _G ${ENDLESS} end)`;
const BUSY = /^BUSY \w+ is busy running/;

interface Host extends Side {
  readonly redis: RedisServer;
  readonly instance: ProxyServer;
}

async function startHost(
  redisOptions: RedisServerOptions,
  options: ProxyServerOptions,
): Promise<Host> {
  const redis = await startRedis(redisOptions);
  const instance = createProxyServer({
    ...RELAXED_TIMEOUTS,
    address: '127.0.0.1:0',
    standaloneAddress: '127.0.0.1:0',
    replicationCheckIntervalMs: 50,
    ...options,
  });
  onTestFinished(async () => {
    instance.destroy();
    await redis.kill();
    await redis.stop();
  });
  await instance.listen();
  return { redis, instance, proxy: instance.address, server: redis.address };
}

async function startShard(
  redis: RedisServerOptions,
  proxy: ProxyServerOptions = {},
  options: ManagedShardOptions = {},
): Promise<{ master: Host; replica: Host; shard: ManagedShard }> {
  const [master, replica] = await Promise.all([startHost(redis, proxy), startHost(redis, proxy)]);
  return { master, replica, shard: await ManagedShard.start(master, replica, options) };
}

async function connect(address: string | null): Promise<RawClient> {
  const client = await RawClient.connect(address ?? '');
  onTestFinished(() => client.close());
  return client;
}

test.each([
  ['async', 'SCRIPT', ['EVAL', ENDLESS, '1', 'key']],
  ['replicated', 'FUNCTION', ['FCALL', 'endless', '1', 'key']],
] as const)(
  'with %s durability, a busy master without a lease replies BUSY until %s KILL',
  async (durability, container, command) => {
    const { master, replica, shard } = await startShard(
      { requirepass: 'hidden', args: ['--busy-reply-threshold', '10'] },
      // The script occupies one shared connection, so the other clients need a second one.
      {
        ...PRODUCTION_DEFAULTS,
        backendPassword: 'hidden',
      },
      { durability },
    );
    const [runner, other] = [await connect(master.proxy), await connect(master.proxy)];
    await runner.command('FUNCTION', 'LOAD', LIBRARY);
    expect(await query(other, 'SET key 1')).toBe('OK');
    const ended = runner.command(...command);
    await expect
      .poll(() => shard.fetchStatus(master), POLL)
      .toMatchObject({ mode: 'waiting', condition: 'busy' });

    // An open connection to the server, a new one, a dedicated one, and one through another proxy.
    const [fresh, far] = [
      await connect(master.proxy),
      await connect(replica.instance.standaloneAddress),
    ];
    await fresh.command('HELLO', '3');
    expect(await query(other, 'SET key 2')).toMatch(BUSY);
    expect(await query(fresh, 'GET key')).toMatch(BUSY);
    expect(await query(other, 'BLPOP list 0')).toMatch(BUSY);
    expect(await query(far, 'GET key')).toMatch(BUSY);

    expect(await query(container === 'SCRIPT' ? fresh : far, `${container} KILL`)).toBe('OK');
    expect(formatReply(await ended)).toMatch(/killed by user/);
    expect(await query(other, 'INCR key')).toBe('2');
  },
);

test.each(['replica', 'master'] as const)(
  "SCRIPT KILL on the standalone port of the %s's proxy ends a script on a replica",
  async (role) => {
    const hosts = await startShard({ args: ['--busy-reply-threshold', '10'] });
    const { replica } = hosts;
    const [runner, direct] = [await connect(replica.proxy), await connect(replica.server)];
    const killer = await connect(hosts[role].instance.standaloneAddress);
    // A proxy without slots is known to the others once it has registered with them.
    await query(await connect(replica.instance.standaloneAddress), 'CLIENT SETNAME slotless');
    await expect.poll(() => query(killer, 'CLIENT LIST'), POLL).toContain('name=slotless');
    await runner.command('READONLY');
    await expect.poll(() => query(runner, 'EXISTS key'), POLL).toBe('0');
    const ended = runner.command('EVAL_RO', ENDLESS, '1', 'key');
    await expect.poll(() => query(direct, 'PING'), POLL).toMatch(BUSY);
    expect(await query(killer, 'SCRIPT KILL')).toBe('OK');
    expect(formatReply(await ended)).toMatch(/killed by user/);
  },
);

test.each(['master', 'replica'] as const)(
  "FUNCTION KILL through the %s's proxy ends the function of a restricted user",
  async (role) => {
    const hosts = await startShard({ args: ['--busy-reply-threshold', '10'] });
    const [admin, direct] = [await connect(hosts.master.proxy), await connect(hosts.master.server)];
    await admin.command('FUNCTION', 'LOAD', LIBRARY);
    expect(await query(admin, 'ACL SETUSER app on >secret ~app:* +@all')).toBe('OK');
    const runner = await connect(hosts.master.proxy);
    expect(await query(runner, 'AUTH app secret')).toBe('OK');
    const ended = runner.command('FCALL', 'endless', '1', 'app:key');
    await expect.poll(() => query(direct, 'PING'), POLL).toMatch(/^BUSY .* SCRIPT KILL /);
    const killer = await connect(hosts[role].instance.standaloneAddress);
    expect(await query(killer, 'FUNCTION KILL')).toBe('OK');
    expect(formatReply(await ended)).toMatch(/killed by user/);
    expect(await query(killer, 'FUNCTION KILL')).toMatch(/^NOTBUSY /);
  },
);

test('a blocking command is told that the master has reached maxclients', async () => {
  const { master } = await startShard({}, { failureTimeoutMs: 250 });
  const [client, direct] = [await connect(master.proxy), await connect(master.server)];
  await expect.poll(() => query(client, 'RPUSH list 1'), POLL).toBe('1');
  await direct.command('CONFIG', 'SET', 'maxclients', '1');
  const error = `ERR maxclients reached on Redis server ${master.server}, `;
  expect(await query(client, 'BLPOP list 0')).toContain(error);
  expect(await query(client, 'WATCH list')).toContain(error);
  await direct.command('CONFIG', 'SET', 'maxclients', '100');
  await expect.poll(() => query(client, 'BLPOP list 0'), POLL).not.toMatch(/^(?:ERR|CLUSTERDOWN)/);
  expect(await query(client, 'LLEN list')).toBe('0');
});

test('SCRIPT KILL gets through while the script delays a switchover', async () => {
  const { master, shard } = await startShard({ args: ['--busy-reply-threshold', '10'] }, {});
  const [runner, direct] = [await connect(master.proxy), await connect(master.server)];
  const ended = runner.command('EVAL', ENDLESS, '1', 'key');
  await expect.poll(() => query(direct, 'PING'), POLL).toMatch(BUSY);
  await shard.call(master, 'UMCTL', 'YIELD', `${shard.epoch + 1}`, master.server);
  expect(await query(await connect(master.proxy), 'SCRIPT KILL')).toBe('OK');
  await ended;
});

test('a master ends its blocking commands before it yields', async () => {
  const { master, shard } = await startShard({}, {});
  const [worker, direct] = [await connect(master.proxy), await connect(master.server)];
  worker.command('BLPOP', 'jobs', '0').catch(() => undefined);
  await expect.poll(() => query(direct, 'INFO clients'), POLL).toContain('blocked_clients:1');
  await shard.call(master, 'UMCTL', 'YIELD', `${shard.epoch + 1}`, master.server);
  await expect.poll(() => query(direct, 'CLIENT LIST'), POLL).not.toMatch(/flags=b .* cmd=blpop/);
});

test('a master that is loading its data replies LOADING', async () => {
  const args = ['--key-load-delay', '100000', '--loading-process-events-interval-bytes', '1024'];
  const { master, shard } = await startShard(
    { args: [...args, '--rdbcompression', 'no'] },
    SHORTEST_HOLD,
  );
  const [client, direct] = [await connect(master.proxy), await connect(master.server)];
  await direct.command('EVAL', "for i = 1, 600 do redis.call('SETRANGE', i, 2000, 'x') end", '0');
  await direct.command('SAVE');
  await master.redis.kill();
  // This waits until the server has loaded its data, which the test does not.
  master.redis.restart().catch(() => undefined);
  await expect.poll(() => query(client, 'GET key'), POLL).toMatch(/^LOADING /);
  await expect.poll(() => shard.fetchStatus(master), POLL).toMatchObject({ condition: 'loading' });
});

test.each([undefined, 'old'])(
  'a master whose password is changed from %s is reported as denying the login',
  async (password) => {
    const { master, shard } = await startShard(
      password === undefined ? {} : { requirepass: password },
      password === undefined ? {} : { backendPassword: password },
    );
    const direct = await connect(master.server);
    if (password !== undefined) await direct.command('AUTH', password);
    await direct.command('CONFIG', 'SET', 'requirepass', 'new');
    await direct.command('CLIENT', 'KILL', 'TYPE', 'normal');
    await expect.poll(() => shard.fetchStatus(master), POLL).toMatchObject({ condition: 'denied' });
    await direct.command('CONFIG', 'SET', 'requirepass', password ?? '');
    await expect.poll(() => shard.fetchStatus(master), POLL).not.toHaveProperty('condition');
  },
);

test('a master that cannot save is reported, and hands over all its writes', async () => {
  const { master, replica, shard } = await startShard({}, {}, { durability: 'replicated' });
  const [client, direct] = [await connect(master.proxy), await connect(master.server)];
  expect(await query(client, 'SET key 1')).toBe('OK');
  // The snapshot cannot be renamed to a directory.
  mkdirSync(path.join(master.redis.dataDir, 'dump.rdb', 'child'), { recursive: true });
  await direct.command('BGSAVE');
  await expect.poll(() => query(direct, 'INFO'), POLL).toContain('rdb_last_bgsave_status:err');
  const fetchProblem = async () => (await shard.fetchHeartbeat(master))?.servers[0]?.problem;
  expect(await query(client, 'INCR key')).toBe('2');
  expect(await fetchProblem()).toBe(null);

  // Only a server that is configured to save rejects writes.
  await direct.command('CONFIG', 'SET', 'save', '3600 1');
  expect(await query(client, 'INCR key')).toMatch(/^MISCONF /);
  await expect.poll(fetchProblem, POLL).toBe('write-error');
  shard.promote();
  const successor = await connect(replica.proxy);
  await expect.poll(() => query(successor, 'INCR key'), POLL).toBe('3');
});

test('full syncs that keep failing are reported and paused, and resume by themselves', async () => {
  const [master, replica] = await Promise.all([startHost({}, {}), startHost({}, {})]);
  const [proxy, direct] = [await connect(master.proxy), await connect(master.server)];
  const obstacle = path.join(replica.redis.dataDir, 'dump.rdb');
  mkdirSync(path.join(obstacle, 'child'), { recursive: true });
  const shard = new ManagedShard(master, replica);
  const fetchFailedCount = async (): Promise<number> => {
    const report = parseProxyReport(await query(proxy, 'UMCTL REPORT'));
    return report.ok ? (report.value.servers[0]?.failedSyncCount ?? 0) : -1;
  };
  await expect.poll(fetchFailedCount, POLL).toBeGreaterThanOrEqual(2);
  await expect.poll(() => replica.redis.log, POLL).toContain('WRONGPASS');
  expect(await query(direct, 'SET key 1')).toBe('OK');

  rmSync(obstacle, { recursive: true });
  await shard.waitFor('in-sync');
  await expect.poll(fetchFailedCount, POLL).toBe(0);
});

test("a full sync outlasts a blocked replica and a restart of the master's proxy", async () => {
  const [master, replica] = await Promise.all([
    startHost(
      { args: ['--rdb-key-save-delay', '10000000'] },
      { address: `127.0.0.1:${await freePort()}` },
    ),
    startHost({}, {}),
  ]);
  const [proxy, direct] = [await connect(replica.proxy), await connect(master.server)];
  await direct.command('SET', 'key', '1');
  const shard = new ManagedShard(master, replica);
  const fetchPhase = async (): Promise<string | undefined> => {
    const report = parseProxyReport(await query(proxy, 'UMCTL REPORT'));
    return report.ok ? report.value.servers[0]?.fullSync?.phase : undefined;
  };
  await expect.poll(fetchPhase, POLL).toBe('receiving');
  await replica.redis.kill('SIGSTOP');
  master.instance.destroy();
  const restarted = createProxyServer({ ...RELAXED_TIMEOUTS, address: master.proxy });
  onTestFinished(() => restarted.destroy());
  await restarted.listen();
  await expect.poll(() => shard.fetchStatus(master), POLL).toMatchObject({ state: 'ok' });
  await expect.poll(fetchPhase, POLL).toBe('blocked');
  expect(await shard.fetchStatus(replica)).toMatchObject({ isUnresponsive: true, downForMs: 1 });
  expect(await query(direct, 'INFO replication')).toContain('connected_slaves:1');

  // This ends the child process, which would outlive the test.
  await direct.command('FLUSHALL');
  await replica.redis.kill();
  await expect
    .poll(async () => (await shard.fetchStatus(replica))?.downForMs, POLL)
    .toBeGreaterThan(1000);
  await expect.poll(() => query(direct, 'INFO'), POLL).toContain('rdb_bgsave_in_progress:0');
});

test('a master that keeps replying is not timed out, however long its queue', async () => {
  // Commands wait 2 s. The queue takes 4 s, and each of its commands is longer than the lease.
  const { master, replica } = await startShard(
    { args: ['--enable-debug-command', 'yes'] },
    {
      enableDebugCommand: true,
      failureTimeoutMs: 500,
      backendTimeoutMs: 300,
      backendConnNum: 1,
      backendConnNumLarge: 1,
    },
    { durability: 'replicated', leaseMs: 200 },
  );
  const far = await connect(replica.instance.standaloneAddress);
  expect(await query(far, 'INCR n')).toBe('1');
  const clients = await Promise.all(Array.from({ length: 16 }, () => connect(master.proxy)));
  // The server replies after each read, and reads 16 KiB at a time.
  const replies = clients.map(
    async (client) => begin(client, `SET padding ${'x'.repeat(20_000)}`, 'DEBUG SLEEP 0.25').done,
  );
  expect(await query(far, 'INCR n')).toBe('2');
  expect(new Set(await Promise.all(replies))).toEqual(new Set(['OK']));
});
