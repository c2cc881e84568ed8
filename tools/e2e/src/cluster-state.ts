import { parseInfoRepl } from '@undermoon/cluster-meta';
import { until } from '@undermoon/testkit';
import { clusterDocument, type ClusterDocument } from './broker-http.ts';
import { queryNode, queryFields, proxyEpoch } from './query-node.ts';

/** Identifies a cluster, however it was started. */
interface ClusterLocation {
  readonly brokerUrl: string;
  readonly name: string;
}

/** Returns the distinct addresses of the cluster's proxies. */
export function memberAddresses(document: ClusterDocument): readonly string[] {
  return [...new Set(document.nodes.map((node) => node.proxy_address))];
}

/** Returns the addresses of the proxies that serve slots. */
export function servingAddresses(document: ClusterDocument): readonly string[] {
  const serving = document.nodes.filter((node) => node.slots.length > 0);
  return [...new Set(serving.map((node) => node.proxy_address))];
}

/** Waits until every member has the broker's current metadata, all slots are served and every replica is in sync. */
export async function untilHealthy(
  cluster: ClusterLocation,
  timeoutMs: number,
): Promise<ClusterDocument> {
  return until(
    `cluster ${cluster.name} is healthy`,
    async () => {
      const document = await clusterDocument(cluster.brokerUrl, cluster.name);
      for (const address of memberAddresses(document)) await checkProxy(address, document.epoch);
      await checkReplication(document);
      return document;
    },
    { timeoutMs, intervalMs: 100 },
  );
}

/**
 * Waits until all proxies have confirmed that their replicas are in sync, which failover requires. This takes about
 * a second after a role change.
 */
export async function untilReplicasConfirmed(
  cluster: ClusterLocation,
  timeoutMs: number,
): Promise<void> {
  const isConfirmed = async (): Promise<boolean> =>
    !(await fetchSyncAges(await fetchMembers(cluster))).includes(null);
  await until('all replicas are confirmed in sync', isConfirmed, { timeoutMs });
}

/**
 * Waits until all replicas were in sync within the last three seconds. Proxies check this, and query each other,
 * once a second.
 */
export async function untilReplicasFresh(
  cluster: ClusterLocation,
  timeoutMs: number,
): Promise<void> {
  const isFresh = async (): Promise<boolean> => areReplicasFresh(await fetchMembers(cluster));
  await until('all replicas were recently in sync', isFresh, { timeoutMs, intervalMs: 20 });
}

/** Checks whether these proxies report that all replicas were in sync within the last three seconds. */
export async function areReplicasFresh(members: readonly string[]): Promise<boolean> {
  const ages = await fetchSyncAges(members);
  return ages.length > 0 && ages.every((ageMs) => ageMs !== null && ageMs < 3000);
}

async function fetchMembers({ brokerUrl, name }: ClusterLocation): Promise<readonly string[]> {
  return memberAddresses(await clusterDocument(brokerUrl, name));
}

/** For each Redis server of these proxies, how long ago its pair was last in sync, or `null` if that is unknown. */
export async function fetchSyncAges(
  proxies: readonly string[],
): Promise<readonly (number | null)[]> {
  const replies = await Promise.all(proxies.map((proxy) => queryNode(proxy, 'UMCTL', 'INFOREPL')));
  return replies.map(parseInfoRepl).flatMap((backends) => {
    if (!backends.ok) throw new Error(backends.message);
    return backends.value.flatMap(({ status }) =>
      status === null ? [] : [status.lastInSyncAgoMs],
    );
  });
}

async function checkProxy(address: string, epoch: number): Promise<void> {
  const info = await queryFields(address, 'CLUSTER', 'INFO');
  if (info.get('cluster_state') !== 'ok') throw new Error(`${address} does not serve all slots`);
  const current = await proxyEpoch(address);
  if (current < epoch)
    throw new Error(`${address} is at epoch ${current}, the cluster at ${epoch}`);
}

/** Throws unless every Redis server has the role listed in `document` and every replica has finished syncing. */
async function checkReplication(document: ClusterDocument): Promise<void> {
  for (const node of document.nodes) {
    const info = await queryFields(node.address, 'INFO', 'replication');
    const role = info.get('role') === 'slave' ? 'replica' : info.get('role');
    if (role !== node.repl.role) throw new Error(`${node.address} is a ${role}`);
    if (role === 'master') continue;
    const master = `${info.get('master_host')}:${info.get('master_port')}`;
    const expected = node.repl.peers[0]?.node_address;
    if (master !== expected)
      throw new Error(`${node.address} replicates ${master}, not ${expected}`);
    const link = info.get('master_link_status');
    if (link !== 'up' || info.get('master_sync_in_progress') !== '0') {
      throw new Error(`${node.address} is not in sync with ${master}: link ${link}`);
    }
  }
}
