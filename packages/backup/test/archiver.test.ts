import { toAddress } from '@undermoon/admin/internal';
import { BrokerClientError } from '@undermoon/broker-api/client';
import { DEFAULT_CLUSTER_CONFIG, type ClusterConfig, type NodeMeta } from '@undermoon/cluster-meta';
import { parseInfo } from '@undermoon/resp';
import { startRedis } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';

import { readManifest } from '../src/archive/archive.ts';
import { ALL_SLOTS } from '../src/archive/rounds.ts';
import { selectNewest } from '../src/archive/select-point.ts';
import type { Archiver } from '../src/archiver/archiver.ts';
import { createArchiver } from './create-archiver.ts';
import { createMemoryArchive } from './memory-archive.ts';

/** Archives one master. Its broker has a new epoch for each request, and changes the record of the shard, which is lagging, as given. */
async function startArchiver(
  change: (epoch: number) => object,
  getSettings: () => Partial<ClusterConfig> = () => ({}),
): Promise<Archiver> {
  const server = await startRedis({ args: ['--repl-diskless-sync', 'no'] });
  const client = new Redis(server.port, server.host);
  const masterRunId = parseInfo(await client.info()).get('run_id');
  client.disconnect();
  const { archive } = await createMemoryArchive();
  const config = { ...DEFAULT_CLUSTER_CONFIG, backupArchiveId: archive.manifest.id };
  const address = toAddress(server.address);
  const slots = [{ ranges: ALL_SLOTS, tag: { kind: 'none' } }] as const;
  const node: NodeMeta = { address, proxyAddress: address, role: 'master', slots, peers: [] };
  let epoch = 0;
  const broker = {
    reportBackupCheck: () => Promise.resolve(),
    backups: async () => [],
    users: () => Promise.resolve({ users: [] }),
    cluster: () => {
      epoch += 1;
      const record = { isTracked: true, inSync: [{ node: address }], brokerLeaseMs: 3000 };
      const sync = {
        ...record,
        version: epoch,
        requestId: `${epoch}`,
        masterRunId,
        ...change(epoch),
      };
      return Promise.resolve({
        name: 'demo',
        epoch,
        config: { ...config, ...getSettings() },
        nodes: [{ ...node, sync }],
      });
    },
  };
  const archiver = createArchiver(broker, {
    mode: 'snapshot',
    archive,
    snapshotIntervalMs: Infinity,
    keepMs: Infinity,
  });
  onTestFinished(async () => {
    await archiver.close();
    await server.stop();
  });
  return archiver;
}

it('keeps archiving while a lagging shard renews its broker lease in every round', async () => {
  const archiver = await startArchiver(() => ({}));
  await archiver.mark();
  expect(archiver.follower.progress).not.toBeNull();
  const runRound = async (): Promise<number | null> => {
    await archiver.mark();
    await archiver.upload();
    return archiver.newestTime;
  };
  await expect.poll(runRound, { timeout: 30_000 }).not.toBeNull();
}, 60_000);

it.for<[string, (epoch: number) => object]>([
  ['is promoted', (epoch) => (epoch === 1 ? {} : { requestId: null })],
  ['lags with another master', (epoch) => (epoch === 1 ? {} : { masterRunId: 'new' })],
  ['has left sync and returned', () => ({ brokerLeaseMs: 0 })],
])('discards a round in which a shard %s', async ([, change]) => {
  const archiver = await startArchiver(change);
  await archiver.mark();
  expect(archiver.follower.progress).toBeNull();
});

it('reports a failure of the broker or the store until it ends', async () => {
  let isDown = true;
  const archiver = await startArchiver(() => {
    if (isDown) throw new BrokerClientError('NOT_RUNNING', 'the broker is down');
    return {};
  });
  await archiver.mark();
  expect(archiver.error).toBe('the broker is down');
  isDown = false;
  await archiver.mark();
  vi.spyOn(archiver.uploader.archive.store, 'list').mockRejectedValueOnce(new Error('no access'));
  await archiver.maintain();
  expect(archiver.error).toBe('no access');
  await archiver.maintain();
  expect(archiver.error).toBeNull();
});

it('makes no point while the prefixes change, and then one that earlier releases refuse', async () => {
  const prefixChange = { id: 1, prefixes: ['bull:'] };
  let getSettings = (): Partial<ClusterConfig> => ({});
  const archiver = await startArchiver(
    () => ({}),
    () => getSettings(),
  );
  const { archive } = archiver.uploader;
  const runRound = async (): Promise<number | null> => {
    await archiver.mark();
    await archiver.upload({ isLast: true });
    return archiver.newestTime;
  };
  await expect.poll(runRound, { timeout: 30_000 }).not.toBeNull();
  const before = archiver.newestTime;
  expect(await readManifest(archive.store)).toMatchObject({ format: 1 });
  // The change begins within the first of these rounds, and ends within the last.
  const reads = [{}, ...Array.from({ length: 4 }, () => ({ prefixChange }))];
  getSettings = () => reads.shift() ?? { keyPrefixes: prefixChange.prefixes };
  for (let round = 0; round < 3; round++) expect(await runRound()).toBe(before);
  await expect.poll(runRound, { timeout: 30_000 }).not.toBe(before);
  const { marks, config } = await selectNewest(archive);
  expect(marks).toMatchObject([{ keyPrefixes: ['bull:'] }]);
  expect(await readManifest(archive.store)).toMatchObject({ format: 2 });
  expect((await archive.readConfig(config)).settings).toMatchObject({
    required_features: 'key_prefixes',
  });
}, 90_000);
