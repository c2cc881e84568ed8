// Every later release must read these fixtures. Unknown fields and values stand in for the next release.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';

import { exportBackup } from '@undermoon/backup';
import { createBroker, createJsonStorage, type BrokerOptions } from '@undermoon/broker-core';
import {
  buildSetCluster,
  CLUSTER_CODEC,
  encodeHeartbeat,
  encodeSetCluster,
  encodeSetRepl,
  parseHeartbeat,
  parseProxyReport,
  parseSetCluster,
  parseSetRepl,
  PROXY_CODEC,
} from '@undermoon/cluster-meta';
import type { Outcome } from '@undermoon/runtime';
import {
  addUnknownFields,
  findEngine,
  findEtcd,
  startEtcd,
  UNKNOWN_FIELD,
} from '@undermoon/testkit';
import { describe, expect, it } from 'vitest';

import {
  ARCHIVE_KEY,
  readEtcd,
  recordRelease,
  writeEtcd,
  type EtcdRecords,
  type Messages,
} from './record.ts';
import { BUILDS, copyRecording, formatStoreFile } from './recordings.ts';

const FOLDER = import.meta.dirname;
const CURRENT = /"version": "(\d+\.\d+)/.exec(
  readFileSync(`${FOLDER}/../../../../apps/undermoon/package.json`, 'utf8'),
)![1]!;
if (process.env['RECORD_RELEASE'] === '1') await recordRelease(`${FOLDER}/${CURRENT}`);
const RELEASES = readdirSync(FOLDER).filter((name) => /^\d+\./.test(name));

/** Maps by name, the slots of chunks, whose form is that of 0.6.2, and the report that an archiver keeps replacing. */
const CLOSED = /\/(?:clusters|all_proxies|failures|tokens|backups|stable_slots)$|\/report\b/;
const NEWER_VALUES = [
  ['"durability":"replicated"', '"durability":"quorum"'],
  ['"durability":', '"required_features":"zones","durability":'],
  ['"compression_strategy":"disabled"', '"compression_strategy":"lz4"'],
  ['"state":"out-of-sync"', '"state":"fenced"'],
  ['"role":"read"', '"role":"audit"'],
  ['mem-broker-0.3', 'mem-broker-0.4'],
] as const;
const TOO_NEW = {
  code: 'STORE_TOO_NEW',
  message: expect.stringMatching(/newer release.*Upgrade this broker$/) as unknown,
};

const startBroker = (storage: NonNullable<BrokerOptions['storage']>) =>
  createBroker({
    address: '127.0.0.1:0',
    storage,
    token: ARCHIVE_KEY,
    proxyGateway: { fetchRoles: async () => null },
  }).listen();

const listUnknownFields = (json: unknown): string[] =>
  [...JSON.stringify(json).matchAll(new RegExp(`"${UNKNOWN_FIELD}":"[^"]*"`, 'g'))]
    .map(String)
    .toSorted();

function unwrap<T>(outcome: Outcome<T, string>): T {
  if (!outcome.ok) throw new Error(outcome.message);
  return outcome.value;
}

it('has fixtures of the current release', () => {
  expect(RELEASES).toContain(CURRENT);
  expect(BUILDS).toContain(CURRENT);
});

describe.each(RELEASES)('the data of release %s', (release) => {
  const read = (name: string): string => readFileSync(`${FOLDER}/${release}/${name}`, 'utf8');
  const body = read('metadata').replace(/.*\n/, '');
  const messages = JSON.parse(read('messages.json')) as Messages;

  it('loads the metadata file, and keeps unknown fields when it saves it', async () => {
    const path = `${copyRecording(release)}/metadata`;
    {
      await using broker = await startBroker({ kind: 'file', path });
      expect(await broker.client.clusterNames()).toEqual(['chunks', 'demo']);
    }
    const newer: unknown = addUnknownFields(JSON.parse(body), CLOSED);
    writeFileSync(path, formatStoreFile(JSON.stringify(newer)));
    await using broker = await startBroker({ kind: 'file', path });
    await broker.client.changeClusterConfig('demo', { 'redis.hz': '20' });
    await broker.client.setUser('demo', 'app', { rules: ['+@write'] });
    const saved = readFileSync(path, 'utf8').replace(/.*\n/, '');
    expect(saved).toContain('"hz":"20"');
    expect(listUnknownFields(JSON.parse(saved))).toEqual(listUnknownFields(newer));
    await expect(
      broker.client.changeClusterConfig('demo', { [`redis.${UNKNOWN_FIELD}`]: '1' }),
    ).rejects.toMatchObject({ code: 'INVALID_CONFIG' });
  });

  it('returns a dump as it was stored, but publishes no unknown field that may be a secret', async () => {
    const dump = addUnknownFields(JSON.parse(read('dump.json')) as object, CLOSED);
    await using broker = await startBroker(
      createJsonStorage({ load: () => JSON.stringify(dump), save: () => null }),
    );
    expect(await broker.client.metadata()).toMatchObject(dump);
    const headers = { authorization: `Bearer ${ARCHIVE_KEY}` };
    const topology: unknown = await (
      await fetch(`${broker.url}/api/v3/topology`, { headers })
    ).json();
    expect(topology).toHaveProperty('clusters.demo');
    expect(listUnknownFields(topology).join()).not.toMatch(/""|demo"|users/);
  });

  it.each(NEWER_VALUES)('changes no file when %s has become %s', async (from, to) => {
    const copy = copyRecording(release);
    const newer = body.replace(from, to);
    writeFileSync(`${copy}/metadata`, formatStoreFile(newer));
    const names = readdirSync(copy);
    await expect(startBroker({ kind: 'file', path: `${copy}/metadata` })).rejects.toMatchObject(
      TOO_NEW,
    );
    expect(readdirSync(copy)).toEqual(names);
    expect(readFileSync(`${copy}/metadata`, 'utf8')).toBe(formatStoreFile(newer));
    await expect(
      startBroker(createJsonStorage({ load: () => newer, save: () => null })),
    ).rejects.toMatchObject(TOO_NEW);
  });

  it.skipIf(findEtcd() === null)(
    'keeps unknown fields in etcd, and leads only while it can read the values',
    async () => {
      await using etcd = await startEtcd();
      const storage = { kind: 'etcd', endpoints: etcd.endpoints, timeoutMs: 20_000 } as const;
      const records = addUnknownFields(
        JSON.parse(read('etcd.json')) as EtcdRecords,
        new RegExp(`^$|${CLOSED.source}`),
      );
      await writeEtcd(etcd, records);
      await using broker = await startBroker(storage);
      const change = (hz: number) =>
        broker.client.changeClusterConfig('demo', { 'redis.hz': `${hz}` });
      await change(20);
      const saved = await readEtcd(etcd);
      expect(listUnknownFields(saved)).toEqual(listUnknownFields(records));

      const isLeader = async () =>
        ((await (await fetch(`${broker.url}/api/v3/clock`)).json()) as { is_leader: boolean })
          .is_leader;
      for (const [from, to] of [...NEWER_VALUES, ['"format":2', '"format":3']]) {
        const newer = JSON.parse(JSON.stringify(saved).replace(from, to)) as EtcdRecords;
        await writeEtcd(etcd, newer);
        await expect.poll(isLeader, { timeout: 20_000 }).toBe(false);
        await expect(change(30)).rejects.toMatchObject({ code: 'STORE_TOO_NEW' });
        await expect(startBroker(storage)).rejects.toMatchObject(TOO_NEW);
        expect(await readEtcd(etcd)).toEqual(newer);
      }
      await writeEtcd(etcd, saved);
      await expect.poll(isLeader, { timeout: 20_000 }).toBe(true);
      await change(30);
    },
  );

  it('reads the control messages, also with unknown fields and flags', () => {
    const { cluster, proxy, heartbeat, report, setCluster, compressedSetCluster, setRepl } =
      messages;
    const extend = (json: object) => addUnknownFields(json, /\/(?:tag|requests|errors|commands)$/);
    expect(CLUSTER_CODEC.write(CLUSTER_CODEC.read(extend(cluster)))).toMatchObject(cluster);
    expect(PROXY_CODEC.write(PROXY_CODEC.read(extend(proxy)))).toMatchObject(proxy);
    expect(
      JSON.parse(encodeHeartbeat(unwrap(parseHeartbeat(JSON.stringify(extend(heartbeat)))))),
    ).toMatchObject(heartbeat);
    expect(unwrap(parseProxyReport(JSON.stringify(extend(report)))).servers).toHaveLength(2);
    const command = unwrap(parseSetCluster(setCluster.with(2, `${setCluster[2]},NEWER=1`)));
    expect(command.config).toMatchObject({
      durability: 'replicated',
      redis: { maxmemory: '100mb' },
    });
    expect(unwrap(parseSetCluster(compressedSetCluster))).toEqual(command);
    expect(encodeSetRepl(unwrap(parseSetRepl(setRepl.with(1, `${setRepl[1]},NEWER=1`))))).toEqual(
      setRepl,
    );
  });

  it.each([false, true])(
    'relays unknown settings and fields of users to a proxy (compressed: %s)',
    (compress) => {
      const meta = PROXY_CODEC.read(addUnknownFields(messages.proxy, /\/tag$/));
      const { config, users } = unwrap(
        parseSetCluster(encodeSetCluster(buildSetCluster(meta), { compress })),
      );
      expect(config.redis).toEqual({ maxmemory: '100mb' });
      expect(Object.keys(config.unknown!)).toHaveLength(3);
      expect([config.unknown, users]).toEqual([meta.clusterConfig?.unknown, meta.users]);
    },
  );

  it('replays the archive, unless its format is newer', async () => {
    const copy = copyRecording(release);
    const options = {
      location: `${copy}/archive`,
      key: ARCHIVE_KEY,
      engine: findEngine().path,
      file: `${copy}/dump.rdb`,
      force: true,
    };
    const manifest = addUnknownFields(JSON.parse(read('archive/archive.json')) as object);
    writeFileSync(`${copy}/archive/archive.json`, JSON.stringify(manifest));
    expect(await exportBackup(options)).toMatchObject({ keys: 3 });
    writeFileSync(`${copy}/archive/archive.json`, JSON.stringify({ ...manifest, format: 3 }));
    await expect(exportBackup(options)).rejects.toMatchObject({ code: 'ARCHIVE_TOO_NEW' });
  });
});
