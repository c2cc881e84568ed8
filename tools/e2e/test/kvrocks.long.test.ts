// The claims of docs/reference/compatibility.md about Kvrocks. The tests share one cluster and run in order.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { assignProxy, scaleCluster } from '@undermoon/admin';
import { startCluster } from '@undermoon/local-cluster';
import { findKvrocks, until } from '@undermoon/testkit';
import { Cluster, Redis } from 'ioredis';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { clusterDocument, isInShard, type ClusterDocument } from '../src/broker-http.ts';
import { queryFields } from '../src/query-node.ts';
import { crashHost, getProxy } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const kvrocks = findKvrocks();
const KEYS = Array.from({ length: 300 }, (_, index) => `key:${index}`);
const WAIT = { timeoutMs: 60_000, intervalMs: 100 };
/** Local clusters start only Redis and Valkey, so this passes for Redis and drops the flags that Kvrocks rejects. */
const WRAPPER = `#!/usr/bin/env bash
[ "$1" = --version ] && echo 'Redis server v=0' && exit
flags=(--use-rsid-psync yes)
while [ $# -gt 1 ]; do
  case $1 in --port | --bind | --dir) flags+=("$1" "$2") ;; esac
  shift
done
exec '${kvrocks}' "\${flags[@]}"
`;

describe.skipIf(kvrocks === null)('a cluster of Kvrocks', { timeout: 120_000 }, () => {
  let directory = '';
  afterAll(() => rmSync(directory, { recursive: true, force: true }));
  const running = useCluster(() => {
    directory = mkdtempSync(path.join(tmpdir(), 'undermoon-kvrocks-'));
    const engine = path.join(directory, 'kvrocks');
    writeFileSync(engine, WRAPPER, { mode: 0o755 });
    const settings = { broker: { replacement_delay_ms: 0 }, coordinator: { balance_roles: false } };
    return startCluster({
      engine,
      durability: 'async',
      settings,
      preset: 'production',
      spareProxies: 2,
    });
  });

  function untilInSync(): Promise<ClusterDocument> {
    const check = async (): Promise<ClusterDocument> => {
      const document = await clusterDocument(running().brokerUrl, running().name);
      for (const { address, repl } of document.nodes.filter(isInShard)) {
        expect(repl.sync?.state).toBe('in-sync');
        if (repl.role === 'master') continue;
        const peer = repl.peers[0]?.node_address ?? '';
        const master = await queryFields(peer, 'INFO', 'replication');
        const replica = await queryFields(address, 'INFO', 'replication');
        expect(replica.get('master_link_status')).toBe('up');
        expect(replica.get('slave_repl_offset')).toBe(master.get('master_repl_offset'));
      }
      return document;
    };
    return until('the replicas are in sync', check, WAIT);
  }

  async function connect(): Promise<Redis> {
    const { nodes } = await untilInSync();
    const client = new Redis(
      `redis://${getProxy(running(), nodes[0]?.proxy_address).standaloneAddress}`,
    );
    onTestFinished(() => client.disconnect());
    return client;
  }

  it('serves cluster clients and standalone clients', async () => {
    const standalone = await connect();
    const cluster = new Cluster(running().proxies.map(({ address }) => `redis://${address}`));
    onTestFinished(() => cluster.disconnect());
    await Promise.all(KEYS.map((key) => cluster.set(key, key)));
    expect(await standalone.mget(KEYS)).toEqual(KEYS);
  });

  it('refuses the default durability, and names the option', async () => {
    for (const { address } of running().proxies.slice(-2))
      await assignProxy({ ...running().adminOptions, address, cluster: null, force: true });
    const creation = running().brokerClient.createCluster('other', { shards: 1 });
    await expect(creation).rejects.toThrow(/replication ID.*"durability" to "async"/);
  });

  it('returns every key with SCAN', async () => {
    const pages = (await connect()).scanStream({ count: 20 });
    expect(((await pages.toArray()) as string[][]).flat().toSorted()).toEqual(KEYS.toSorted());
  });

  it('refuses to scale, and changes nothing', async () => {
    const { nodes } = await untilInSync();
    const options = { broker: running().brokerUrl, cluster: running().name };
    const error = {
      code: 'MIGRATION_UNSUPPORTED',
      message: expect.stringContaining('no run_id') as string,
    };
    await expect(scaleCluster({ ...options, shards: 4 })).rejects.toMatchObject(error);
    expect((await untilInSync()).nodes).toHaveLength(nodes.length);
  });

  it.each(['server', 'host'])('fails over from a dead %s and gets new replicas', async (fault) => {
    const victim = (await untilInSync()).nodes.find(({ slots }) => slots.length > 0);
    const proxy = getProxy(running(), victim?.proxy_address);
    if (fault === 'host') await crashHost(proxy);
    else await proxy.redis.find(({ address }) => address === victim?.address)?.kill();
    const successor = victim?.repl.peers[0]?.node_address ?? '';
    const isPromoted = async (): Promise<boolean> =>
      (await queryFields(successor, 'INFO', 'replication')).get('role') === 'master';
    await until('the replica is promoted', isPromoted, WAIT);
    const client = await connect();
    await until(
      'all slots accept writes',
      async () => (await client.mset('a', fault, 'b', fault)) === 'OK',
      WAIT,
    );
    expect(await client.mget(KEYS)).toEqual(KEYS);
  });
});
