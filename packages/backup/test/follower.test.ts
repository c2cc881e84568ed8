import { toAddress } from '@undermoon/admin';
import type { NodeMeta } from '@undermoon/cluster-meta';
import { silentLogger } from '@undermoon/runtime';
import { startRedis, until } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';

import { Follower } from '../src/archiver/follower.ts';
import { Servers } from '../src/archiver/servers.ts';
import { Uploader } from '../src/archiver/uploader.ts';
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
  return { client, credentials, objects, follower, follow, hasStream, disconnect };
}

it('does not fork again at once when a stream ends soon after its snapshot', async () => {
  const { follower, follow, disconnect } = await startFollower();
  await disconnect();
  vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  await follow();
  expect(follower.progress).toBeNull();
});

it('offers no damaged history for marks', async () => {
  const { objects, follower, hasStream } = await startFollower();
  for (const name of objects.keys()) if (name.startsWith('snapshots/')) objects.delete(name);
  await follower.checkHistories();
  expect(follower.flush()).toHaveLength(0);
  await until('a new snapshot', hasStream, WAIT);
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
