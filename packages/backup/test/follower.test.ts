import { toAddress } from '@undermoon/admin/internal';
import type { NodeMeta } from '@undermoon/cluster-meta';
import { parseInfo } from '@undermoon/resp';
import { silentLogger } from '@undermoon/runtime';
import { startRedis, until } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';

import {
  needsMasterSnapshot,
  updateRejectedCounts,
  type SnapshotSource,
} from '../src/archiver/decisions.ts';
import { Follower } from '../src/archiver/follower.ts';
import { IndexWriter } from '../src/archiver/index-writer.ts';
import { Servers } from '../src/archiver/servers.ts';
import { Uploader } from '../src/archiver/uploader.ts';
import { inspectArchive } from '../src/verify/inspect-archive.ts';
import { createMark, createMemoryArchive } from './memory-archive.ts';

const WAIT = { timeoutMs: 60_000 };
vi.setConfig({ testTimeout: 120_000 });

/** Follows one server until its snapshot is stored. Its samples show no backlog, so no stream can be resumed. */
async function startFollower() {
  const server = await startRedis({ args: ['--repl-diskless-sync', 'no'] });
  const client = new Redis(server.port, server.host);
  await client.config('SET', 'requirepass', 'old');
  const credentials = { username: null, password: 'old' };
  const { archive } = await createMemoryArchive();
  const [servers, uploader] = [
    new Servers({ credentials, tls: null }),
    new Uploader(archive, false),
  ];
  const follower = new Follower({
    servers,
    uploader,
    logger: silentLogger,
    snapshotIntervalMs: Infinity,
  });
  onTestFinished(async () => {
    vi.restoreAllMocks();
    client.disconnect();
    servers.close();
    await follower.close();
    await server.stop();
  });
  const address = toAddress(`${server.host}:${server.port}`);
  const node: NodeMeta = { address, proxyAddress: address, role: 'master', slots: [], peers: [] };
  const samples = new Map([[address, { address, info: new Map(), taken: [], repliedAt: 0 }]]);
  const follow = () => follower.follow([node], { samples, failures: new Map() });
  const hasStream = () => follow().then(() => follower.flush().some(({ isClosed }) => !isClosed));
  await until('a stream', hasStream, WAIT);
  const disconnect = async (): Promise<void> => {
    await client.call('CLIENT', 'KILL', 'TYPE', 'normal');
    await client.call('CLIENT', 'KILL', 'TYPE', 'replica');
    await until('the stream ends', () => follower.flush().every(({ isClosed }) => isClosed), WAIT);
  };
  return { client, credentials, uploader, follower, follow, hasStream, disconnect };
}

it('does not fork again at once when a stream ends soon after its snapshot', async () => {
  const { follower, follow, disconnect } = await startFollower();
  await disconnect();
  vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  await follow();
  expect(follower.progress).toBeNull();
});

it('disconnects instead of buffering more log than the limit', async () => {
  const { client, uploader, follower } = await startFollower();
  const [writer] = follower.flush();
  uploader.bufferedBytes = Infinity;
  await client.setrange('large', 0, Buffer.alloc(5 << 20));
  await expect.poll(() => writer?.error).toBe('the store does not keep up with the writes');
});

it('offers no damaged history for marks', async () => {
  const { follower, hasStream } = await startFollower();
  follower.avoid(new Set(follower.flush().map(({ name }) => name)));
  expect(follower.flush()).toHaveLength(0);
  await until('a new snapshot', hasStream, WAIT);
});

/** Starts a shard whose replicas are all in sync, and a follower. */
async function startShard(replicaCount: number, snapshotFrom?: SnapshotSource) {
  const args = ['--repl-diskless-sync', 'no'];
  const masterServer = await startRedis({ args });
  const replicaServers = await Promise.all(
    Array.from({ length: replicaCount }, () => startRedis({ args, replicaOf: masterServer })),
  );
  const all = [masterServer, ...replicaServers];
  const clients = all.map(({ port }) => new Redis(port));
  const addresses = all.map(({ address }) => toAddress(address));
  const { archive } = await createMemoryArchive();
  const [servers, uploader] = [
    new Servers({ credentials: null, tls: null }),
    new Uploader(archive, false),
  ];
  const follower = new Follower({
    servers,
    uploader,
    logger: silentLogger,
    snapshotIntervalMs: Infinity,
    snapshotFrom,
  });
  onTestFinished(async () => {
    for (const client of clients) client.disconnect();
    servers.close();
    await follower.close();
    await Promise.all(all.map((server) => server.stop()));
  });
  const fetchInfos = () => Promise.all(clients.map(async (one) => parseInfo(await one.info())));
  const isLinked = async () =>
    (await fetchInfos()).slice(1).every((info) => info.get('master_link_status') === 'up');
  await until('the links are up', isLinked, WAIT);
  const [masterRunId, ...runIds] = (await fetchInfos()).map((info) => info.get('run_id'));
  const [address, ...replicas] = addresses;
  const inSync = replicas.map((node, index) => ({ node, runId: runIds[index] }));
  const sync = { isTracked: true, requestId: 'request', masterRunId, inSync };
  const common = { proxyAddress: address, slots: [], sync };
  const nodes = [
    { ...common, address, role: 'master', peers: replicas.map((nodeAddress) => ({ nodeAddress })) },
    ...replicas.map((replica) => ({ ...common, address: replica, role: 'replica', peers: [] })),
  ] as unknown as NodeMeta[];
  const awaitStream = (source: string | undefined, rejectedCount = 0) =>
    until(
      `a stream from ${source}`,
      async () => {
        await follower.follow(nodes, await servers.survey(nodes));
        const [writer, ...others] = follower.flush();
        return (
          others.length === 0 &&
          writer?.isClosed === false &&
          writer.source.address === source &&
          writer.rejectedCount === rejectedCount
        );
      },
      WAIT,
    );
  /** Lists the servers that the stored snapshots were taken from. */
  const listSnapshotSources = async (): Promise<string[]> => {
    await Promise.all(follower.flush().map(({ uploads }) => uploads));
    const names = await archive.listTimelines();
    const timelines = await Promise.all(names.map((name) => archive.readTimeline(name)));
    return timelines.filter(({ parent }) => parent === null).map((one) => one.address);
  };
  const master = clients[0]!;
  return { master, addresses, sync, archive, uploader, follower, awaitStream, listSnapshotSources };
}

it('follows any replica that is in sync, or else the master, without a new snapshot', async () => {
  const { addresses, sync, awaitStream, listSnapshotSources } = await startShard(2);
  const [master, first, second] = addresses;
  const both = sync.inSync;
  await awaitStream(first);
  sync.inSync = both.slice(1);
  await awaitStream(second);
  sync.inSync = both;
  await awaitStream(second);
  sync.inSync = [];
  await awaitStream(master);
  expect(await listSnapshotSources()).toEqual([first]);
});

it("resumes from the master if the replica's backlog lacks the missed writes", async () => {
  const { master, addresses, follower, awaitStream, listSnapshotSources } = await startShard(1);
  const replica = new Redis(addresses[1]!);
  onTestFinished(() => replica.disconnect());
  await awaitStream(addresses[1]);
  await replica.config('SET', 'repl-backlog-size', '16kb');
  await replica.call('CLIENT', 'KILL', 'TYPE', 'replica');
  await until('the stream ends', () => follower.flush().every(({ isClosed }) => isClosed), WAIT);
  for (let i = 0; i < 30; i++) await master.set('key', Buffer.alloc(10_000));
  await master.wait(1, 0);
  await awaitStream(addresses[1]);
  expect(await listSnapshotSources()).toEqual([addresses[1]]);
});

it('records the selected database, which neither a replica nor a resumed stream repeats', async () => {
  const { master, addresses, sync, archive, follower, awaitStream } = await startShard(1);
  await master.pipeline().select(1).set('a', 1).wait(1, 0).exec();
  await awaitStream(addresses[1]);
  sync.inSync = [];
  await awaitStream(addresses[0]);
  await master.pipeline().select(2).set('a', 2).exec();
  await until('SELECT', () => follower.flush()[0]?.database === 2, WAIT);
  await Promise.all(follower.flush().map(({ uploads }) => uploads));
  const names = await archive.listTimelines();
  const timelines = await Promise.all(names.map((name) => archive.readTimeline(name)));
  expect(timelines.map(({ database }) => database)).toEqual([1, 1]);
  expect((await archive.listSegments(follower.flush()[0]!.name)).at(-1)?.database).toBe(2);
});

it('takes a snapshot from the master when its replica rejects a command', async () => {
  const { master, addresses, archive, uploader, follower, awaitStream, listSnapshotSources } =
    await startShard(1);
  const [address, replicaAddress] = addresses;
  const index = new IndexWriter(uploader);
  /** Returns the period that verification finds incomplete after a mark at this time. */
  const mark = async (time: number) => {
    const timelines = follower.flush();
    const { replicationId, end: offset } = timelines[0]!;
    index.add([{ ...createMark(time, { replicationId, offset, slots: [] }), rejectedCount: 1 }], {
      settings: {},
      users: [],
    });
    await index.store(timelines, false);
    return (await inspectArchive(archive)).incomplete;
  };

  await awaitStream(replicaAddress, 0);
  await master.eval(
    `redis.call('SET', 'a', 1) redis.set_repl(redis.REPL_NONE) redis.call('DEL', 'a')
    redis.set_repl(redis.REPL_ALL) redis.call('RPUSH', 'a', 1)`,
    0,
  );
  expect(await mark(1000)).toEqual({ from: 1000, to: 1000 });
  await awaitStream(replicaAddress, 1);
  expect(await mark(2000)).toEqual({ from: 1000, to: 1000 });
  expect(await listSnapshotSources()).toEqual([replicaAddress, address]);
});

it.for(['master', 'auto', 'replica'] as const)(
  'takes its snapshot as %s says, and then follows the replica',
  async (source) => {
    const { master, addresses, awaitStream, listSnapshotSources } = await startShard(1, source);
    // Only Redis 8 has vector sets.
    const hasVectors = await master
      .call('VADD', 'v', 'VALUES', 1, 1, 'a')
      .then(Boolean, () => false);
    await awaitStream(addresses[1]);
    const isFromMaster = source === 'master' || (source === 'auto' && hasVectors);
    expect(await listSnapshotSources()).toEqual([addresses[isFromMaster ? 0 : 1]]);
  },
);

it.for([
  ['8.8.0', 'cmdstat_VADD', true],
  ['8.8.0', 'cmdstat_set', false],
  ['7.2.4', 'cmdstat_VADD', false],
] as const)(
  'chooses the master of Redis %s with %s for snapshots: %s',
  ([version, field, isMaster]) => {
    const idle = { address: 'a', info: new Map<string, string>(), taken: [], repliedAt: 0 };
    const info = new Map([
      ['redis_version', version],
      [field, 'calls=1'],
    ]);
    expect(needsMasterSnapshot('auto', { ...idle, info }, idle)).toBe(isMaster);
  },
);

it('keeps the count of rejected commands while a replica is not sampled', () => {
  const master = {
    address: 'm',
    role: 'master',
    sync: { inSync: [{ node: 'r' }] },
  } as unknown as NodeMeta;
  const info = new Map([['unexpected_error_replies', '2']]);
  const samples = new Map([['r', { address: 'r', info, taken: [], repliedAt: 0 }]]);
  const counts = updateRejectedCounts(new Map(), [master], samples);
  expect(updateRejectedCounts(counts, [master], new Map()).get('m')).toBe(2);
});

it('logs in again after the password has changed', async () => {
  const { client, credentials, hasStream, disconnect } = await startFollower();
  await client.config('SET', 'requirepass', 'new');
  await disconnect();
  const wasRejected = async () => {
    expect(await hasStream()).toBe(false);
    return (await client.info('errorstats')).includes('NOAUTH');
  };
  await until('the old password is rejected', wasRejected, WAIT);
  credentials.password = 'new';
  await until('a stream', hasStream, WAIT);
});
