import { toAddress } from '@undermoon/admin';
import type { NodeMeta } from '@undermoon/cluster-meta';
import { parseInfo } from '@undermoon/resp';
import { silentLogger } from '@undermoon/runtime';
import { startRedis, until } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';

import { Follower } from '../src/archiver/follower.ts';
import { IndexWriter } from '../src/archiver/index-writer.ts';
import { Servers } from '../src/archiver/servers.ts';
import { Uploader } from '../src/archiver/uploader.ts';
import { inspectArchive } from '../src/verify/inspect-archive.ts';
import { createMemoryArchive } from './memory-archive.ts';

const WAIT = { timeoutMs: 60_000 };
vi.setConfig({ testTimeout: 120_000 });

/** Follows one server until its snapshot is stored. Its samples show no backlog, so no stream can be resumed. */
async function startFollower() {
  const server = await startRedis({ args: ['--repl-diskless-sync', 'no'] });
  const client = new Redis(server.port, server.host);
  await client.config('SET', 'requirepass', 'old');
  const credentials = { username: null, password: 'old' };
  const { archive, objects } = await createMemoryArchive();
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
  return { client, credentials, objects, uploader, follower, follow, hasStream, disconnect };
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
  const { objects, follower, hasStream } = await startFollower();
  for (const name of objects.keys()) if (name.startsWith('snapshots/')) objects.delete(name);
  await follower.checkHistories();
  expect(follower.flush()).toHaveLength(0);
  await until('a new snapshot', hasStream, WAIT);
});

it('takes a snapshot from the master when its replica rejects a command', async () => {
  const args = ['--repl-diskless-sync', 'no'];
  await using masterServer = await startRedis({ args });
  await using replicaServer = await startRedis({ args, replicaOf: masterServer });
  const [master, replica] = [masterServer, replicaServer].map(({ port }) => new Redis(port));
  const [address, replicaAddress] = [
    toAddress(masterServer.address),
    toAddress(replicaServer.address),
  ];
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
  });
  onTestFinished(async () => {
    for (const client of [master, replica]) client?.disconnect();
    servers.close();
    await follower.close();
  });
  const fetchInfo = async (client = master) => parseInfo(await client!.info());
  await until(
    'a link',
    async () => (await fetchInfo(replica)).get('master_link_status') === 'up',
    WAIT,
  );
  const [masterRunId, replicaRunId] = [
    (await fetchInfo()).get('run_id'),
    (await fetchInfo(replica)).get('run_id'),
  ];
  const common = {
    proxyAddress: address,
    slots: [],
    sync: {
      isTracked: true,
      requestId: 'request',
      masterRunId,
      inSync: [{ node: replicaAddress, runId: replicaRunId }],
    },
  };
  const nodes = [
    { ...common, address, role: 'master', peers: [{ nodeAddress: replicaAddress }] },
    { ...common, address: replicaAddress, role: 'replica', peers: [] },
  ] as unknown as NodeMeta[];
  const awaitStream = (source: string, rejectedCount: number) =>
    until(
      `a stream from ${source}`,
      async () => {
        await follower.follow(nodes, await servers.survey(nodes));
        const [writer, ...others] = follower.flush();
        return (
          others.length === 0 &&
          writer?.source.address === source &&
          writer.rejectedCount === rejectedCount
        );
      },
      WAIT,
    );
  const index = new IndexWriter(uploader);
  /** Returns the period that verification finds incomplete after a mark at this time. */
  const mark = async (time: number) => {
    const timelines = follower.flush();
    const { replicationId, end: offset } = timelines[0]!;
    index.add([{ startTime: time, time, replicationId, offset, slots: [], rejectedCount: 1 }], {
      settings: {},
      users: [],
    });
    await index.store(timelines, false);
    return (await inspectArchive(archive)).incomplete;
  };

  await awaitStream(replicaAddress, 0);
  await master!.eval(
    `redis.call('SET', 'a', 1) redis.set_repl(redis.REPL_NONE) redis.call('DEL', 'a')
    redis.set_repl(redis.REPL_ALL) redis.call('RPUSH', 'a', 1)`,
    0,
  );
  expect(await mark(1000)).toEqual({ from: 1000, to: 1000 });
  await awaitStream(replicaAddress, 1);
  expect(await mark(2000)).toEqual({ from: 1000, to: 1000 });
  const timelines = await Promise.all(
    (await archive.listTimelines()).map((name) => archive.readTimeline(name)),
  );
  const snapshots = timelines.filter(({ parent }) => parent === null);
  expect(snapshots.map((one) => one.address)).toEqual([replicaAddress, address]);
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
