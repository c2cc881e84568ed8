import {
  encodeSetCluster,
  encodeSetRepl,
  buildSetCluster,
  buildSetRepl,
} from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import { address, createCluster, epoch, stable, tagged } from '../../test/fixtures.ts';
import { buildDocuments, listMembers } from './documents.ts';

const A = address('10.0.1.1:6001');
const B = address('10.0.1.2:6001');
const C = address('10.0.1.3:6001');
const D = address('10.0.1.4:6001');

const MIGRATION = {
  epoch: epoch(7),
  srcProxyAddress: A,
  srcNodeAddress: address('10.0.1.1:7001'),
  dstProxyAddress: C,
  dstNodeAddress: address('10.0.1.3:7001'),
};

const CLUSTER = createCluster('demo', 7, [
  {
    proxies: [A, B],
    position: 'normal',
    parts: [
      [stable(0, 4095), tagged('migrating', [4096, 8191], MIGRATION)],
      [stable(8192, 16_383)],
    ],
  },
  {
    proxies: [C, D],
    position: 'normal',
    parts: [[tagged('importing', [4096, 8191], MIGRATION)], []],
  },
]);

describe('documents of a cluster', () => {
  test('match those of the broker: own nodes, and all other proxies with masters', () => {
    const documents = buildDocuments(CLUSTER, []);
    expect(documents.map(({ meta }) => meta.address)).toEqual([A, B, C, D]);
    const [first] = documents;
    expect(first!.meta.nodes.map((node) => node.role)).toEqual(['master', 'replica']);
    expect(first!.meta.peers.map((peer) => [peer.proxyAddress, peer.slots.length])).toEqual([
      [B, 1],
      [C, 1],
      [D, 0],
    ]);
    expect(first!.meta).toMatchObject({ clusterName: 'demo', epoch: 7 });
  });

  test('encode to exactly the commands in the specification', () => {
    const { meta } = buildDocuments(CLUSTER, [])[0]!;
    expect(encodeSetRepl(buildSetRepl(meta)).join(' ')).toBe(
      '7 NOFLAG master demo 10.0.1.1:7001 1 10.0.1.2:8001 10.0.1.2:6001 replica demo 10.0.1.1:8001 1 10.0.1.2:7001 10.0.1.2:6001',
    );
    const tag = '7 10.0.1.1:6001 10.0.1.1:7001 10.0.1.3:6001 10.0.1.3:7001';
    expect(encodeSetCluster(buildSetCluster(meta), { compress: false }).join(' ')).toBe(
      `v2 7 NOFLAG demo 10.0.1.1:7001 1 0-4095 10.0.1.1:7001 MIGRATING 1 4096-8191 ${tag} ` +
        `PEER 10.0.1.2:6001 1 8192-16383 10.0.1.3:6001 IMPORTING 1 4096-8191 ${tag} ` +
        'CONFIG compression_strategy disabled migration_max_migration_time 10800 ' +
        'migration_max_blocking_time 10000 migration_scan_interval 500 migration_scan_count 16',
    );
  });

  test('include replicas only for proxies with a replica address', () => {
    const replicaAddress = address('10.0.1.1:6002');
    const replicas = [{ master: B, address: replicaAddress }];
    const replicaAddresses = [{ proxyAddress: A, replicaAddress }];
    const [a, b] = buildDocuments({ ...CLUSTER, replicas, replicaAddresses }, []);
    expect(a!.meta).toMatchObject({ replicaAddress, replicas });
    expect(b!.meta).toMatchObject({ replicaAddress: null, replicas: null });
    expect(encodeSetCluster(buildSetCluster(a!.meta), { compress: false }).join(' ')).toContain(
      ' REPLICA 10.0.1.2:6001 10.0.1.1:6002 CONFIG ',
    );
  });

  test('mark the servers of a new shard, which must be checked for foreign keys', () => {
    const nodes = CLUSTER.nodes.map((node) => ({ ...node, shard: 0 }));
    const listMarks = (layout?: 'shards') =>
      buildDocuments({ ...CLUSTER, layout, nodes }, [])[0]!.meta.nodes.map(
        ({ sync }) => sync?.isNew,
      );
    expect(listMarks('shards')).toEqual([true, true]);
    expect(listMarks()).toEqual([undefined, undefined]);
  });

  test('are ranked: explicitly requested, importing, without slots, then the rest', () => {
    const rankOf = (first: readonly (typeof A)[]): Record<string, number> =>
      Object.fromEntries(
        buildDocuments(CLUSTER, first).map(({ meta, rank }) => [meta.address, rank]),
      );
    expect(rankOf([])).toEqual({ [A]: 2, [B]: 2, [C]: 0, [D]: 1 });
    expect(rankOf([B, A])).toEqual({ [B]: -2, [A]: -1, [C]: 0, [D]: 1 });
  });

  test('exist for a proxy with only replicas, which is not listed as a peer', () => {
    const flipped = createCluster('demo', 8, [
      { proxies: [A, B], position: 'second', parts: [[stable(0, 8191)], [stable(8192, 16_383)]] },
    ]);
    const [a, b] = buildDocuments(flipped, []);
    expect(a!.meta.nodes.map((node) => node.role)).toEqual(['replica', 'replica']);
    expect(a!.meta.peers.map((peer) => peer.proxyAddress)).toEqual([B]);
    expect(b!.meta.peers).toEqual([]);
    expect(listMembers(flipped)).toEqual([A, B]);
  });
});
