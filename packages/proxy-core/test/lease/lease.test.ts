import { jumpingClock, RawClient, startRedis } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import type { ProxyServer } from '../../src/index.ts';
import { OUTAGE_GRACE_MS } from '../../src/stats/lasting-warning.ts';
import { RecordingLogger } from '../control/control-fixture.ts';
import { query, useReplicated } from '../use-replicated.ts';
import { ManagedShard, POLL, type Side } from './managed-shard.ts';
import { SHORTEST_HOLD } from '../fixture.ts';

const { servers, startProxy } = useReplicated(SHORTEST_HOLD);

const toSide = (proxy: ProxyServer, index: number): Side => ({
  proxy: proxy.address,
  server: servers[index]!.address,
});

async function watchHeartbeat(client: RawClient): Promise<{ reply: Promise<string> }> {
  return { reply: query(client, `UMCTL WATCH ${await query(client, 'UMCTL HEARTBEAT')}`) };
}

test('a master that loses its replica stops, and serves solo only once the broker knows', async () => {
  const logger = new RecordingLogger();
  const clock = jumpingClock();
  const [proxy, partner] = [await startProxy({ logger, clock }), await startProxy()];
  const shard = await ManagedShard.start(toSide(proxy, 0), toSide(partner, 1));
  await using client = await RawClient.connect(proxy.address);
  expect(await query(client, 'INFO')).toContain('mode=lease,sync=in-sync');
  const from = logger.lines.length;

  shard.pause();
  await using watcher = await RawClient.connect(proxy.address);
  const { reply } = await watchHeartbeat(watcher);
  partner.destroy();
  expect(await reply).toBe('1');
  expect((await shard.fetchHeartbeat(shard.master))?.requests).toHaveLength(1);
  await expect.poll(() => query(client, 'GET key'), POLL).toMatch(/^CLUSTERDOWN/);
  expect(await query(client, 'CLUSTER INFO')).toContain('cluster_state:fail');
  expect((await shard.fetchHeartbeat(shard.master))?.requests).toMatchObject([{ inSync: [] }]);
  clock.jumpMs += OUTAGE_GRACE_MS;
  await expect.poll(() => logger.listWarnings(from).join(), POLL).toContain('lease expired');

  shard.resume();
  await shard.waitFor('out-of-sync');
  expect(await query(client, 'SET key 1')).toBe('OK');
  expect(await query(client, 'CLUSTER INFO')).toContain('cluster_state:ok');

  await startProxy({ address: partner.address });
  await shard.waitFor('in-sync');
  const messages = logger.lines.slice(from).map(({ message }) => message.split(';')[0]);
  expect(messages.filter((message) => /lease|sync/.test(message ?? ''))).toEqual([
    // Once when it expires, and again as a warning.
    'lease expired',
    'lease expired',
    'not all replicas are in sync',
    'replica is out of sync',
    'replica is in sync',
  ]);
});

test.each([
  ['the recorded process', true],
  ['another process', undefined],
])('a restart is clean only with a proof for the record: %s', async (_, isCleanRestart) => {
  await using server = await startRedis();
  const master = { proxy: (await startProxy()).address, server: server.address };
  const shard = await ManagedShard.start(master, toSide(await startProxy(), 1));
  const runId = (await shard.fetchStatus(master))?.runId;
  shard.pause();
  await using watcher = await RawClient.connect(master.proxy);
  const { reply } = await watchHeartbeat(watcher);
  await server.kill();
  expect(await reply).toBe('1');
  await servers[1]!.restart();
  const user = `undermoon-clean-${isCleanRestart ? runId : 'f'.repeat(40)}`;
  await using _restarted = await startRedis({ port: server.port, args: ['--user', user, 'off'] });
  const fetchFlags = async () =>
    (await shard.fetchHeartbeat(master))?.requests
      .filter(({ masterRunId }) => masterRunId !== runId)
      .map((request) => request.isCleanRestart);
  await expect.poll(fetchFlags, POLL).toEqual([isCleanRestart]);
});

test('only the assigned master gets a lease, in its term and for no longer than the configured time', async () => {
  const shard = await ManagedShard.start(
    toSide(await startProxy(), 0),
    toSide(await startProxy(), 1),
  );
  await using client = await RawClient.connect(shard.replica.proxy);
  const [master, replica, other] = [shard.master.server, shard.replica.server, servers[2]!.address];
  const request = (args: string): Promise<string> => query(client, `UMCTL LEASE ${args}`);
  // Until the replica has the record that names it as in sync, it words a denial as RESYNC.
  const fetchEpoch = async () => (await shard.fetchHeartbeat(shard.replica))?.leaseEpoch;
  await expect.poll(fetchEpoch, POLL).toBe(shard.epoch);
  expect(await request(`${master} ${replica} 5000 0`)).toMatch(
    /^\[\[1000 [0-9a-f]{40} [0-9a-f]{40} \d+ \d{13}\]\]$/,
  );
  expect(await request(`${master} ${replica} 1000 7`)).toMatch(/^\[\[0 /);
  expect(await request(`${other} ${replica} 1000 0`)).toMatch(/^\[\[0 /);
  expect(await request(`${master} ${other} 1000 0`)).toBe('[NOLEASE]');
  await using masterClient = await RawClient.connect(shard.master.proxy);
  const logIn = (term: number): Promise<string> =>
    query(masterClient, `UMCTL REPLUSER ${master} ${replica} ${term}`);
  await expect.poll(() => logIn(0), POLL).not.toMatch(/^LATER/);
  expect(await logIn(7)).toMatch(/^LATER/);
  expect(await query(client, 'UMCTL LEASE 0 1000')).toMatch(/^ERR syntax/);
});

test('a lease can be added to roles that came without one at the same epoch', async () => {
  const [master, replica] = [toSide(await startProxy(), 0), toSide(await startProxy(), 1)];
  await using client = await RawClient.connect(master.proxy);
  const roles = `master test ${master.server} 1 ${replica.server} ${replica.proxy}`;
  expect(await query(client, `UMCTL SETREPL 1 NOFLAG ${roles}`)).toBe('OK');
  expect(await query(client, 'UMCTL HEARTBEAT')).toContain('"lease_epoch":0');
  await ManagedShard.start(master, replica);
});

test('a master that has been replaced serves nothing, although its routing table still has slots', async () => {
  const shard = await ManagedShard.start(
    toSide(await startProxy(), 0),
    toSide(await startProxy(), 1),
  );
  shard.pause();
  const { proxy, server } = shard.master;
  await using client = await RawClient.connect(proxy);
  await using watcher = await RawClient.connect(shard.replica.proxy);
  const { reply } = await watchHeartbeat(watcher);
  await shard.call({ proxy }, 'UMCTL', 'SETREPL', '99', 'NOFLAG', 'master', '', server, '0');
  expect(await query(client, 'SET key 1')).toMatch(/^CLUSTERDOWN/);
  expect(await query(client, `UMCTL SETCLUSTER v2 99 NOFLAG other ${server} 1 0-16383`)).toBe('OK');
  await expect.poll(() => query(client, 'GET key'), POLL).toBe('null');
  expect(await reply, 'the replica notices that its master is silent').toBe('1');
});

test('reports the slots that coordinators see as down', async () => {
  const shard = await ManagedShard.start(
    toSide(await startProxy(), 0),
    toSide(await startProxy(), 1),
  );
  shard.pause();
  await using client = await RawClient.connect(shard.replica.proxy);
  const report = async (): Promise<string> => {
    await query(client, 'UMCTL HEARTBEAT DOWN 16384');
    return query(client, 'CLUSTER INFO');
  };
  await expect.poll(report, POLL).toContain('cluster_state:fail');
  expect(await query(client, 'UMCTL HEARTBEAT DOWN')).toMatch(/^ERR syntax/);
});

test('health checks with `async` count no keyspace misses', async () => {
  const [proxy, partner] = [await startProxy(), await startProxy()];
  await ManagedShard.start(toSide(proxy, 0), toSide(partner, 1), { durability: 'async' });
  await using server = await RawClient.connect(servers[0]!.address);
  await query(server, 'CONFIG RESETSTAT');
  await expect.poll(() => query(server, 'INFO commandstats'), POLL).toContain('cmdstat_dbsize');
  expect(await query(server, 'INFO stats')).toContain('keyspace_misses:0\r');
});
