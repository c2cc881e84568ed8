import { parseInfoRepl } from '@undermoon/cluster-meta';
import { until } from '@undermoon/testkit';
import { clusterDocument, type ClusterDocument } from './broker-http.ts';
import { ask, askFields, proxyEpoch } from './node-facts.ts';

/** Identifies a cluster, however it was started. */
interface ClusterLocation {
  readonly brokerUrl: string;
  readonly name: string;
}

/** The proxies that the broker shows as members, each once. */
export function memberAddresses(document: ClusterDocument): readonly string[] {
  return [...new Set(document.nodes.map((node) => node.proxy_address))];
}

/** The proxies that serve slots. */
export function servingAddresses(document: ClusterDocument): readonly string[] {
  const serving = document.nodes.filter((node) => node.slots.length > 0);
  return [...new Set(serving.map((node) => node.proxy_address))];
}

/** Waits until every member serves all slots by the broker's metadata and every replica is in sync. */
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

/** Waits until all proxies know that their copies are complete: before, nobody takes over. It takes a second after new roles. */
export async function untilCopiesAreSure(
  cluster: ClusterLocation,
  timeoutMs: number,
): Promise<void> {
  const isSure = async (): Promise<boolean> =>
    !(await fetchSyncAges(await membersOf(cluster))).includes(null);
  await until('all copies are sure', isSure, { timeoutMs });
}

/** Waits until all replicas have what their masters had a moment ago. Proxies look once a second, and ask each other as often. */
export async function untilCopiesAreFresh(
  cluster: ClusterLocation,
  timeoutMs: number,
): Promise<void> {
  const isFresh = async (): Promise<boolean> => areCopiesFresh(await membersOf(cluster));
  await until('all copies are fresh', isFresh, { timeoutMs, intervalMs: 20 });
}

/** Whether these proxies say that their replicas have what the masters had a moment ago. */
export async function areCopiesFresh(members: readonly string[]): Promise<boolean> {
  const ages = await fetchSyncAges(members);
  return ages.length > 0 && ages.every((ageMs) => ageMs !== null && ageMs < 3000);
}

async function membersOf({ brokerUrl, name }: ClusterLocation): Promise<readonly string[]> {
  return memberAddresses(await clusterDocument(brokerUrl, name));
}

/** For each Redis server of these proxies, how long ago its pair was last in sync, or `null` if that is unknown. */
export async function fetchSyncAges(
  proxies: readonly string[],
): Promise<readonly (number | null)[]> {
  const replies = await Promise.all(proxies.map((proxy) => ask(proxy, 'UMCTL', 'INFOREPL')));
  return replies.map(parseInfoRepl).flatMap((backends) => {
    if (!backends.ok) throw new Error(backends.message);
    return backends.value.flatMap(({ status }) =>
      status === null ? [] : [status.lastInSyncAgoMs],
    );
  });
}

async function checkProxy(address: string, epoch: number): Promise<void> {
  const info = await askFields(address, 'CLUSTER', 'INFO');
  if (info.get('cluster_state') !== 'ok') throw new Error(`${address} does not serve all slots`);
  const held = await proxyEpoch(address);
  if (held < epoch) throw new Error(`${address} is at epoch ${held}, the cluster at ${epoch}`);
}

/** Fails unless each Redis has the role that the document gives it, and each replica the whole of its master's data. */
async function checkReplication(document: ClusterDocument): Promise<void> {
  for (const node of document.nodes) {
    const info = await askFields(node.address, 'INFO', 'replication');
    const role = info.get('role') === 'slave' ? 'replica' : info.get('role');
    if (role !== node.repl.role) throw new Error(`${node.address} is a ${role}`);
    if (role === 'master') continue;
    const master = `${info.get('master_host')}:${info.get('master_port')}`;
    const wanted = node.repl.peers[0]?.node_address;
    if (master !== wanted) throw new Error(`${node.address} replicates ${master}, not ${wanted}`);
    const link = info.get('master_link_status');
    if (link !== 'up' || info.get('master_sync_in_progress') !== '0') {
      throw new Error(`${node.address} is not in sync with ${master}: link ${link}`);
    }
  }
}
