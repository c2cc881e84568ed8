import { mkdirSync, readdirSync, rmSync, statSync, truncateSync } from 'node:fs';
import path from 'node:path';
import { assignProxy } from '@undermoon/admin';
import { findRedis7, findValkey, type RedisServer, until } from '@undermoon/testkit';
import { expect } from 'vitest';
import { clusterDocument, requestBroker } from '../../src/broker-http.ts';
import { queryFields, queryText } from '../../src/query-node.ts';
import { send } from './clients.ts';
import type { Incident } from './incident.ts';
import { extractCommand } from './on-call.ts';
import { CLUSTER, KEY, MAX_MEMORY_BYTES, type Site, WAIT } from './site.ts';

/** Failures of Redis servers and their hosts. */
export const SERVER_INCIDENTS: readonly Incident[] = [
  {
    name: 'old-spares',
    title: 'the spares run an older Redis than the cluster, and a host fails',
    isSkipped: findValkey() === null || findRedis7() === null,
    async run({ site, onCall, host, spares }) {
      const [upgraded, removed] = [spares[0]!, spares[1]!];
      for (const spare of spares) await spare.installServers(findRedis7()!);
      const { fix } = await onCall.findRecorded('SPARE_UNUSABLE', upgraded.proxy.address);
      const problem = await onCall.findRecorded('SPARE_UNUSABLE', removed.proxy.address);
      await host.kill();
      await onCall.findEvent('spare-missing');
      expect((await site.locate()).spares).toEqual(spares);
      await onCall.capture('Overview');
      await onCall.runFix(problem, 'undermoon proxy remove', 'admin');
      expect(fix).toMatch(/^Restart its Redis servers with the version/);
      await upgraded.installServers();
      await onCall.findEvent('server-added');
      await onCall.expectResolved();
      await removed.installServers();
      await site.register(removed);
    },
  },
  {
    name: 'full-disk',
    title: 'a master cannot write to its disk, and its replica takes over',
    async run({ site, onCall, master, replica }) {
      // Once it is a replica, it would exit at the first write, as in the next incident.
      await queryText(master.address, 'CONFIG', 'SET', 'replica-ignore-disk-write-errors', 'yes');
      const free = await fillDisk(master);
      const { fix } = await onCall.findRecorded('DISK_WRITE_ERROR', master.address);
      await expect.poll(async () => (await site.locate()).master.address).toBe(replica.address);
      // The shard accepts writes again, but the disk is still full.
      expect(fix).toMatch(/^Free up disk space/);
      free();
      for (const command of ['BGREWRITEAOF', 'BGSAVE'])
        await queryText(master.address, ...extractCommand(fix, command));
      await expect.poll(() => queryText(master.address, 'PING')).toBe('PONG');
    },
  },
  {
    name: 'replica-disk',
    title: 'a replica cannot write to its disk, and exits at the next write',
    async run({ site, onCall, replica }) {
      const free = await fillDisk(replica);
      await send(site, 'SET', KEY, 'served');
      const { fix } = await onCall.findRecorded('REPLICA_UNREACHABLE', replica.address);
      expect(fix).toMatch(/^Start it.*disk space/);
      free();
      await replica.restart();
    },
  },
  {
    name: 'short-aof',
    title: 'a master restarts with a short AOF, which heals itself',
    async run({ site, onCall, master, replica }) {
      const truncate = await markAof(master);
      await writeToBoth(site, replica, 'short-aof');
      await master.kill();
      truncate();
      await master.restart();
      expect(await send(site, 'GET', KEY)).toBe('short-aof');
      await onCall.findEvent('failover');
    },
  },
  {
    name: 'both-restart',
    title: 'both servers restart, the master above maxmemory, which heals itself',
    async run({ site, onCall, master, replica }) {
      const truncate = await markAof(replica);
      await writeToBoth(site, replica, 'both-restart');
      // Redis checks maxmemory before a command, so this write takes it above the limit.
      await send(site, 'SETRANGE', `${KEY}large`, `${MAX_MEMORY_BYTES}`, 'x');
      await onCall.findRecorded('MEMORY_FULL', master.address);
      await Promise.all([master.kill(), replica.kill()]);
      truncate();
      await Promise.all([master.restart(), replica.restart()]);
      expect(await send(site, 'GET', KEY)).toBe('both-restart');
      await onCall.findEvent('master-restarted');
      const { fix } = await onCall.find('MEMORY_FULL', master.address);
      expect(fix).toMatch(/^Delete keys/);
      await send(site, 'DEL', `${KEY}large`);
    },
  },
  ...['async', 'replicated_strict'].map((durability): Incident => ({
    name: `lagging-${durability}`,
    title: 'replication stalls and then the master dies, which heals itself',
    async run({ site, onCall, host, master, replica }) {
      await setDurability(site, durability);
      await writeToBoth(site, replica, durability);
      await replica.kill('SIGSTOP');
      const isLagging = async () => {
        const { nodes } = await clusterDocument(site.brokerUrl, CLUSTER);
        return (
          nodes.find(({ address }) => address === master.address)?.repl.sync?.state === 'lagging'
        );
      };
      await until('the replica is lagging', isLagging, WAIT);
      await host.kill();
      await replica.kill('SIGCONT');
      expect(await send(site, 'GET', KEY)).toBe(durability);
      await onCall.findEvent('replica-lagging');
      const { loss } = await onCall.findEvent('failover');
      expect(loss !== undefined, 'writes may have been lost').toBe(durability === 'async');
      const problem = await onCall.findRecorded('PROXY_FAILED', host.proxy.address);
      await onCall.runFix(problem, 'undermoon proxy remove', 'admin');
      await onCall.expectResolved();
      await host.start();
      await site.register(host);
      await setDurability(site, 'replicated');
    },
  })),
  {
    name: 'reused-servers',
    title: 'a new cluster gets a server with old keys that rejects FLUSHALL',
    async run({ site, onCall, spares }) {
      const assignSpares = (cluster: string | null) =>
        Promise.all(
          spares.map(({ proxy }) =>
            assignProxy({ ...site.admin, address: proxy.address, cluster, force: true }),
          ),
        );
      await assignSpares(null);
      for (const spare of spares) await spare.installServers();
      const { proxy, servers } = spares[0]!;
      const server = servers[0]!;
      const script =
        "redis.call('MSET', '{a}', 'old', '{b}', 'old') redis.call('SELECT', 15) return redis.call('SET', 'undermoon:owner', 'former released')";
      await queryText(server.address, 'EVAL', script, '0');
      await queryText(server.address, 'ACL', 'SETUSER', 'default', '-flushall');
      const route = '/clusters/meta/reused';
      const create = (query = '') =>
        requestBroker(site.brokerUrl, 'POST', route + query, { shards: 2, replicas: 1 });
      // The coordinators may have reported the spares while their servers restarted.
      const isPossible = async () => (await create('?dry_run=true')).status === 200;
      await until('the spares are in service', isPossible, WAIT);
      expect(await create()).toMatchObject({ status: 200 });
      const { message, fix } = await onCall.findRecorded('SERVER_NOT_RESET', server.address);
      expect(message).toContain('FLUSHALL');
      for (const key of ['{a}', '{b}'])
        expect(await queryText(proxy.address, 'GET', key).catch(String)).not.toBe('old');
      expect(fix).toContain('delete its data files and restart it');
      await server.kill();
      for (const file of readdirSync(server.dataDir))
        rmSync(path.join(server.dataDir, file), { recursive: true });
      await server.restart();
      await onCall.expectResolved();
      await onCall.waitUntilQuiet();
      expect(await requestBroker(site.brokerUrl, 'DELETE', route)).toMatchObject({ status: 200 });
      await assignSpares(CLUSTER);
    },
  },
];

async function setDurability(site: Site, durability: string): Promise<void> {
  const argv = ['cluster', 'config', 'set', CLUSTER, 'durability', durability, '--yes'];
  expect(await site.runCli(argv, 'admin')).toMatchObject({ code: 0 });
}

/** Makes saving fail as a full disk does, with a directory in place of the snapshot. Returns a function that removes it. */
async function fillDisk({ address, dataDir }: RedisServer): Promise<() => void> {
  const obstacle = path.join(dataDir, 'dump.rdb');
  rmSync(obstacle, { force: true });
  mkdirSync(obstacle);
  await queryText(address, 'CONFIG', 'SET', 'save', '3600 1');
  await queryText(address, 'BGSAVE', 'SCHEDULE');
  await expect
    .poll(() => queryText(address, 'INFO', 'persistence'))
    .toContain('rdb_last_bgsave_status:err');
  return () => rmSync(obstacle, { recursive: true });
}

async function writeToBoth(site: Site, replica: RedisServer, value: string): Promise<void> {
  await send(site, 'SET', KEY, value);
  await expect.poll(() => queryText(replica.address, 'GET', KEY)).toBe(value);
}

/** Returns a function that cuts the server's AOF back to its current length, as a power loss can. */
async function markAof({ address, dataDir }: RedisServer): Promise<() => void> {
  await queryText(address, 'CONFIG', 'SET', 'auto-aof-rewrite-percentage', '0');
  const isIdle = async () =>
    (await queryFields(address, 'INFO', 'persistence')).get('aof_rewrite_in_progress') === '0';
  await until('the AOF is not being rewritten', isIdle, WAIT);
  const folder = path.join(dataDir, 'appendonlydir');
  const file = path.join(
    folder,
    readdirSync(folder).find((name) => name.endsWith('.incr.aof'))!,
  );
  const { size } = statSync(file);
  return () => truncateSync(file, size);
}
