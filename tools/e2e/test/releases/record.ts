// Records what this release writes. See "Compatibility between releases" in CONTRIBUTING.md.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { gunzipSync, gzipSync } from 'node:zlib';

import { changeSettings, setUser } from '@undermoon/admin';
import { initBackup, runBackup } from '@undermoon/backup';
import { createBroker, type BrokerOptions } from '@undermoon/broker-core';
import { EtcdClient } from '@undermoon/broker-core/etcd';
import {
  buildSetCluster,
  buildSetRepl,
  encodeSetCluster,
  encodeSetRepl,
} from '@undermoon/cluster-meta';
import { EmbeddedCluster } from '@undermoon/embedded-cluster';
import { getReplyText } from '@undermoon/resp';
import { RawClient, startEtcd, type EtcdCluster } from '@undermoon/testkit';

export const ARCHIVE_KEY = '00'.repeat(32);

/** The contents of messages.json: the broker's documents, the arguments of pushes, and a proxy's replies. */
export type Messages = Record<'cluster' | 'proxy' | 'heartbeat' | 'report', object> &
  Record<'setCluster' | 'compressedSetCluster' | 'setRepl', string[]>;

/** The head and the decompressed buckets, by key. */
export type EtcdRecords = Record<string, object>;

const toBase64 = (bytes: string | Buffer): string => Buffer.from(bytes).toString('base64');

export async function readEtcd({ endpoints }: EtcdCluster): Promise<EtcdRecords> {
  const client = new EtcdClient({ endpoints });
  const range = { key: toBase64('/undermoon/bucket/'), range_end: toBase64('/undermoon/head0') };
  const { reads } = await client.transaction({
    compare: [],
    success: [{ request_range: range }],
    failure: [],
  });
  await client.close();
  return Object.fromEntries(
    reads
      .flat()
      .map(({ key, value }) => [
        key,
        JSON.parse(String(key.endsWith('head') ? value : gunzipSync(value))) as object,
      ]),
  );
}

export async function writeEtcd({ endpoints }: EtcdCluster, records: EtcdRecords): Promise<void> {
  const client = new EtcdClient({ endpoints });
  const success = Object.entries(records).map(([key, json]) => {
    const text = JSON.stringify(json);
    return {
      request_put: {
        key: toBase64(key),
        value: toBase64(key.endsWith('head') ? text : gzipSync(text)),
      },
    };
  });
  await client.transaction({ compare: [], success, failure: [] });
  await client.close();
}

/** Runs a cluster, and stores its data in every format. */
export async function recordRelease(folder: string): Promise<void> {
  mkdirSync(folder);
  const save = (name: string, json: unknown): void =>
    writeFileSync(`${folder}/${name}`, `${JSON.stringify(json)}\n`);
  await using cluster = await EmbeddedCluster.start({ spareProxies: 3 });
  const { brokerClient: broker, name, proxies } = cluster;
  const options = { ...cluster.adminOptions, cluster: name };
  await changeSettings({ ...options, settings: { maxmemory: '100mb' } });
  await setUser({ ...options, user: 'app', rules: ['on', '>secret', '~*', '+@read'] });
  await using client = await RawClient.connect(proxies[0]!.standaloneAddress);
  await client.command('MSET', 'a', '1', 'b', '2');
  const archive = { ...options, location: `${folder}/archive`, key: ARCHIVE_KEY };
  await initBackup(archive);
  // The third key is only in the log.
  const stop = new AbortController();
  let writtenAt = Infinity;
  const onRestorable = (time: number): void => {
    if (time > writtenAt) return stop.abort();
    void client.command('SET', 'c', '3').then(() => (writtenAt = Math.min(writtenAt, Date.now())));
  };
  await runBackup({ ...archive, uploadIntervalMs: 1000, onRestorable, signal: stop.signal });
  await broker.createCluster('chunks', { nodeNumber: 4 });
  await broker.changeClusterConfig(name, { migration_bytes_per_second: '1' });
  await broker.changeShape(name, { shards: 3 });
  while ((await broker.migrations(name)).migrations.length === 0) await broker.watch(null);
  await broker.pauseMigrations(name);
  save('messages.json', await collectMessages(cluster));

  const dump = JSON.stringify(await broker.metadata()).replaceAll(folder, '');
  await using etcd = await startEtcd();
  const storages: NonNullable<BrokerOptions['storage']>[] = [
    { kind: 'file', path: `${folder}/metadata` },
    { kind: 'etcd', endpoints: etcd.endpoints },
  ];
  for (const storage of storages) {
    await using other = await createBroker({
      address: '127.0.0.1:0',
      storage,
      token: ARCHIVE_KEY,
    }).listen();
    await other.client.restoreMetadata(JSON.parse(dump));
    await other.client.createToken('viewer', { role: 'read' });
  }
  save('dump.json', JSON.parse(dump));
  save('etcd.json', await readEtcd(etcd));
  for (const suffix of ['prev', 'audit', 'audit.denied', 'audit.reads'])
    rmSync(`${folder}/metadata.${suffix}`, { force: true });
}

async function collectMessages({
  brokerClient,
  brokerUrl,
  name,
  proxies,
}: EmbeddedCluster): Promise<Messages> {
  const { address } = proxies[0]!;
  const meta = (await brokerClient.proxy(address))!;
  const lease = { bootId: 'boot', leaseMs: 1000 };
  await using client = await RawClient.connect(address);
  const ask = async (command: string) =>
    JSON.parse(getReplyText(await client.command('UMCTL', command))!) as object;
  const get = async (path: string) =>
    (await (await fetch(`${brokerUrl}/api/v3/${path}`)).json()) as Messages;
  return {
    cluster: (await get(`clusters/meta/${name}`)).cluster,
    proxy: (await get(`proxies/meta/${address}`)).proxy,
    heartbeat: await ask('HEARTBEAT'),
    report: await ask('REPORT'),
    setCluster: encodeSetCluster(buildSetCluster(meta, lease), { compress: false }),
    compressedSetCluster: encodeSetCluster(buildSetCluster(meta, lease), { compress: true }),
    setRepl: encodeSetRepl(buildSetRepl(meta, lease)),
  };
}
