// The console with the services that it has in production. `pnpm e2e kubernetes console` covers Kubernetes.
import path from 'node:path';
import { createCluster, registerProxy } from '@undermoon/admin';
import type { RestorePlan } from '@undermoon/backup';
import { createBroker } from '@undermoon/broker-core';
import { createConsole } from '@undermoon/console';
import type * as Api from '@undermoon/console/api-types';
import { createCoordinator } from '@undermoon/failover';
import { createProxyServer } from '@undermoon/proxy-core';
import {
  findEtcd,
  findSeaweedFs,
  freeClusterPort,
  freePort,
  startEtcd,
  startProgram,
  startRedis,
  startS3Server,
  until,
} from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';
import { withClient } from '../src/chaos/contents.ts';
import { ConsoleClient } from '../src/console/console-client.ts';
import { programFile } from '../src/programs.ts';
import { runTool } from '../src/run-tool.ts';
import { startIdleCluster } from '../src/test-cluster.ts';

const TIMEOUT = { timeout: 300_000 };
const WAIT = { timeoutMs: 120_000 };
const KEYS = Array.from({ length: 3003 }, (_, n) => `key:${n}`);

it.skipIf(findSeaweedFs() === null)(
  'counts each key once while a cluster with an S3 archive scales, and shows a deletion',
  TIMEOUT,
  async () => {
    await using s3 = await startS3Server();
    await using cluster = await startIdleCluster();
    const api = new ConsoleClient(cluster.brokerUrl);
    const [location, keyFile] = [`s3://${s3.bucket}/demo`, path.join(cluster.directory, 'key')];
    const env = {
      ...s3.env,
      PATH: process.env['PATH'] ?? '',
      UNDERMOON_BROKER: cluster.brokerUrl,
      UNDERMOON_ENGINE: cluster.engine.file,
    };
    const runBackup = async (...args: string[]): Promise<string> => {
      const argv = [programFile('undermoon'), 'backup', ...args];
      const { code, stdout, stderr } = await runTool(process.execPath, argv, { ...WAIT, env });
      expect(code, stderr).toBe(0);
      return stdout;
    };
    await withClient(cluster.url, (client) =>
      client.mset(KEYS.flatMap((key) => [key, 'x'.repeat(1000)])),
    );
    await runBackup('init', 'demo', location, '--key-file', keyFile);
    const args = ['backup', 'run', 'demo', location, '--key-file', keyFile];
    await using _archiver = startProgram(programFile('undermoon'), args, { env });
    const { backup } = await api.waitFor<Api.ClusterView>(
      'clusters/demo',
      (view) => view.summary.keys === KEYS.length && view.backup?.keyCounts.length,
    );
    expect(backup).toMatchObject({ location, keyFile, isDamaged: false });
    /** Returns the key counts of the plan that the console's restore command prints. */
    const plan = async (...flags: string[]): Promise<{ keys: number; counts: number[] }> => {
      const command = [location, 'demo', '--on-conflict', 'replace', '--key-file', keyFile];
      const text = await runBackup('restore', ...command, '--dry-run', '--json', ...flags);
      const { keys, keyCounts } = (JSON.parse(text) as { plan: RestorePlan }).plan;
      return { keys, counts: [...new Set(keyCounts.map((each) => each.keys))] };
    };

    // Slow enough for many polls and points.
    const speed = { migration_fixed_bytes_per_second: '100000' };
    await cluster.brokerClient.changeClusterConfig('demo', speed);
    const seen = { totals: new Set<number | null>(), points: new Set<number>(), copied: 0 };
    const record = ({ summary, migrations, backup: archive }: Api.ClusterView): true => {
      seen.totals.add(summary.keys);
      for (const { keys } of archive?.keyCounts ?? []) seen.points.add(keys);
      seen.copied = Math.max(seen.copied, ...migrations.map(({ keys }) => keys));
      return true;
    };
    for (const shards of [4, 2]) {
      const id = await api.start({ kind: 'scale', cluster: 'demo', shards, replicas: 1 });
      let endedAt = Infinity;
      const isArchived = (view: Api.ClusterView): boolean =>
        record(view) && (view.backup?.keyCounts.at(-1)?.time ?? 0) > endedAt;
      await Promise.all([
        api.waitForSuccess(id).then(() => (endedAt = Date.now())),
        api.waitFor('clusters/demo', isArchived),
      ]);
    }
    expect(seen.copied).toBeGreaterThan(0);
    // There is no total until a new shard has reported.
    seen.totals.delete(null);
    expect([[...seen.totals], [...seen.points]]).toEqual([[KEYS.length], [KEYS.length]]);
    expect(await plan()).toEqual({ keys: KEYS.length, counts: [KEYS.length] });

    await withClient(cluster.url, (client) => client.del(KEYS.slice(0, 3)));
    const after = await api.waitFor<Api.ClusterView>(
      'clusters/demo',
      (view) => view.summary.keys === 3000 && view.backup?.keyCounts.at(-1)?.keys === 3000,
    );
    const point = after.backup!.keyCounts.findLast(({ keys }) => keys === KEYS.length)!;
    expect((await plan('--at', new Date(point.time).toISOString())).keys).toBe(KEYS.length);
  },
);

it.skipIf(findEtcd() === null)(
  'shows one state through three brokers on etcd, and keeps working without the leader',
  TIMEOUT,
  async () => {
    const token = 'bootstrap-secret';
    await using etcd = await startEtcd(1);
    const startBroker = async () => {
      const address = `127.0.0.1:${await freePort()}`;
      const storage = { kind: 'etcd', endpoints: etcd.endpoints, timeoutMs: 10_000 } as const;
      const broker = createBroker({ address, token, storage, console: createConsole() });
      await broker.listen();
      return Object.assign(broker, { api: new ConsoleClient(`http://${address}`, token) });
    };
    await using leader = await startBroker();
    await using second = await startBroker();
    await using third = await startBroker();
    const brokers = [leader, second, third].map(({ address }) => `http://${address}`);
    await using _coordinator = await createCoordinator({
      brokers,
      brokerToken: token,
      tickMs: 250,
    }).listen();
    const admin = { broker: leader.client, cluster: 'demo' };
    const proxies: string[] = [];
    for (const host of ['one', 'two']) {
      const address = `127.0.0.1:${await freeClusterPort()}`;
      const proxy = await createProxyServer({ address }).listen();
      const servers = await Promise.all([startRedis(), startRedis()]);
      onTestFinished(async () => {
        proxy.destroy();
        await Promise.all(servers.map((server) => server.stop()));
      });
      await registerProxy({ ...admin, address, host, redis: servers.map((each) => each.address) });
      proxies.push(address);
    }
    await createCluster({ ...admin, shards: 2 });
    const isServing = ({ shards }: Api.ClusterView): boolean =>
      shards.length === 2 && shards.every(({ health }) => health === 'ok');
    for (const { api } of [leader, second, third]) await api.waitFor('clusters/demo', isServing);
    // A replica that catches up in between would change the plan, and so void the preview.
    const isInSync = async (): Promise<boolean> => {
      const { nodes } = (await leader.client.cluster('demo'))!;
      return nodes.every(({ role, sync }) => role !== 'master' || sync?.inSync.length === 1);
    };
    await until('the replicas are in sync', isInSync, WAIT);

    // A load balancer can send the preview, its confirmation and the polls to different brokers.
    const [proxy = ''] = proxies;
    const preview = await second.api.call<Api.Preview>('previews', { kind: 'drain', proxy });
    const { id } = await third.api.call<Api.Operation>('operations', { previewId: preview.id });
    expect(await leader.api.waitForSuccess(id)).toContain('may be stopped now');

    await leader.close();
    const isDrained = ({ shards }: Api.ClusterView): boolean =>
      shards.length === 2 && shards.every(({ masterProxy }) => masterProxy !== proxy);
    for (const { api } of [second, third]) await api.waitFor('clusters/demo', isDrained);
    await third.api.run({ kind: 'undrain', proxy });
    const listKinds = async (): Promise<string[] | false> => {
      const { events } = await second.api.call<Api.Timeline>('events');
      const kinds = events.map(({ type }) => type);
      return kinds.includes('proxy-undrained') && kinds;
    };
    expect(await until('the timeline has the undrain', listKinds, WAIT)).toContain('proxy-drained');
    await second.api.waitFor('clusters/demo', isServing);
  },
);
