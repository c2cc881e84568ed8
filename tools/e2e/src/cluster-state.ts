import { getReplyText } from '@undermoon/resp';
import { until } from '@undermoon/testkit';
import { clusterDocument, type ClusterDocument, isInShard } from './broker-http.ts';
import { queryFields, queryNode, proxyEpoch } from './query-node.ts';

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

/** Waits until a proxy has received metadata that makes it a member of no cluster. */
export async function untilDismissed(address: string, timeoutMs: number): Promise<void> {
  const isDismissed = async (): Promise<boolean> => {
    if ((await proxyEpoch(address)) === 0) return false;
    // CLUSTER INFO cannot tell, because a spare reports the slots of the cluster that it redirects to.
    const reply = await queryNode(address, 'UMCTL', 'LISTCLUSTER');
    return reply.type === 'array' && reply.items.every((name) => getReplyText(name) === '');
  };
  await until(`${address} knows that it was replaced`, isDismissed, { timeoutMs });
}

async function checkProxy(address: string, epoch: number): Promise<void> {
  const info = await queryFields(address, 'CLUSTER', 'INFO');
  if (info.get('cluster_state') !== 'ok') throw new Error(`${address} does not serve all slots`);
  const current = await proxyEpoch(address);
  if (current < epoch)
    throw new Error(`${address} is at epoch ${current}, the cluster at ${epoch}`);
}

/** Throws unless every server of a shard has the role listed in `document` and every replica can be promoted. */
async function checkReplication(document: ClusterDocument): Promise<void> {
  for (const node of document.nodes.filter(isInShard)) {
    const info = await queryFields(node.address, 'INFO', 'replication');
    const role = info.get('role') === 'slave' ? 'replica' : info.get('role');
    if (role !== node.repl.role) throw new Error(`${node.address} is a ${role}`);
    if (role === 'master') continue;
    const master = `${info.get('master_host')}:${info.get('master_port')}`;
    const expected = node.repl.peers[0]?.node_address;
    if (master !== expected)
      throw new Error(`${node.address} replicates ${master}, not ${expected}`);
    const runId = (await queryFields(node.address, 'INFO', 'server')).get('run_id');
    const { sync } = node.repl;
    if (sync?.state !== 'in-sync' || !sync.in_sync.some((each) => each.run_id === runId)) {
      throw new Error(`the broker does not list ${node.address} as in sync`);
    }
    const link = info.get('master_link_status');
    if (link !== 'up' || info.get('master_sync_in_progress') !== '0') {
      throw new Error(`${node.address} is not in sync with ${master}: link ${link}`);
    }
  }
}
