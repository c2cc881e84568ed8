import { failOverProxy, getStatus } from '@undermoon/admin';
import { getReplyItems, getReplyText } from '@undermoon/resp';
import { until } from '@undermoon/testkit';
import { connectToDatabase, getServerDatabase } from '../databases.ts';
import type { ChaosCluster } from './chaos-cluster.ts';
import type { Clients } from './clients.ts';
import { logEvent } from './enter-lab.ts';

/** How long writes may fail after the last fault before an operator looks for a blocked failover. */
const OUTAGE_MS = 30_000;
/** How long the cluster may take to become healthy. It includes pending slot migrations. */
const RECOVERY_MS = 120_000;

/** What an operator had to do in one round. */
export interface Interventions {
  /** The commands, without their arguments. */
  readonly commands: Set<'proxy failover --force' | 'proxy add' | 'redis-check-aof --fix'>;
  /** The lists whose shard was failed over by force, and which may therefore lack writes. */
  readonly forcedKeys: Map<string, Copies>;
}

/** The values of a list that had survived when its failover was forced. */
export interface Copies {
  /** On the former replica that `status` named, which an operator can save and import. */
  readonly named: ReadonlySet<unknown>;
  /** On any server. */
  readonly all: ReadonlySet<unknown>;
}

/**
 * Waits until the cluster is writable and healthy. If it does not get there by itself, acts as an operator would.
 * Throws if that does not help either.
 */
export async function recover(
  cluster: ChaosCluster,
  clients: Clients,
  interventions: Interventions,
): Promise<void> {
  const isHealthy = async (): Promise<boolean> => {
    const deadline = performance.now() + RECOVERY_MS;
    do {
      if (!(await succeeds(clients.untilWritable(OUTAGE_MS)))) {
        await forceFailovers(cluster, clients.keys, interventions);
      } else if (await succeeds(cluster.untilHealthy(OUTAGE_MS))) return true;
      await serveLastCopies(cluster, interventions);
      repairAofs(cluster, interventions);
    } while (performance.now() < deadline);
    return succeeds(cluster.untilHealthy(OUTAGE_MS));
  };
  if (!(await isHealthy())) {
    interventions.commands.add('proxy add');
    await cluster.repair(RECOVERY_MS);
  }
  await clients.untilWritable(OUTAGE_MS);
}

/** Forces the blocked failovers of masters that are lost for good. Any other master must come back by itself. */
async function forceFailovers(
  cluster: ChaosCluster,
  keys: readonly string[],
  { commands, forcedKeys }: Interventions,
): Promise<void> {
  const { servers, database } = cluster;
  const survivors = servers.filter(({ isLost }) => !isLost).map(({ address }) => address);
  const { blocked } = (await getStatus(cluster.admin())).snapshot;
  for (const { address, node, reason, loss } of blocked) {
    if (!servers.some((server) => server.address === node && server.isLost)) continue;
    const named = survivors.filter((server) => loss.includes(`former replica ${server}`));
    for (const key of keys) {
      if ((await cluster.locate(key)).masterServer.address !== node) continue;
      forcedKeys.set(key, {
        named: await readValues(named, database, key),
        all: await readValues(survivors, database, key),
      });
    }
    commands.add('proxy failover --force');
    logEvent(`OPERATOR forces the failover of ${node} (${reason})`);
    await failOverProxy({ ...cluster.admin(), address, node, force: true });
  }
}

/** Reads a list directly from Redis servers, and returns the values that any of them has. */
async function readValues(
  servers: readonly string[],
  database: number,
  key: string,
): Promise<Set<unknown>> {
  const connect = connectToDatabase(getServerDatabase(database), OUTAGE_MS);
  const read = async (server: string): Promise<unknown[]> => {
    await using client = await connect(server);
    const reply = await client.command('LRANGE', key, '0', '-1');
    if (reply.type === 'error') throw new Error(reply.value);
    return getReplyItems(reply).map(getReplyText);
  };
  const lists = await Promise.all(
    servers.map((server) =>
      until(`${server} is readable`, () => read(server), { timeoutMs: OUTAGE_MS }),
    ),
  );
  return new Set(lists.flat());
}

/** Forces the failover of restarted masters that wait for a replica that is lost for good, as `status` advises. */
async function serveLastCopies(cluster: ChaosCluster, { commands }: Interventions): Promise<void> {
  const shards = await cluster.fetchShards();
  const incomplete = shards.filter((servers) => servers.some(({ isLost }) => isLost)).flat();
  for (const proxy of (await getStatus(cluster.admin())).snapshot.proxies) {
    for (const { address, hasDataLoss } of proxy.nodes) {
      if (!hasDataLoss || !incomplete.some((server) => server.address === address)) continue;
      commands.add('proxy failover --force');
      logEvent(`OPERATOR forces the failover of the restarted master ${address}`);
      await failOverProxy({
        ...cluster.admin(),
        address: proxy.address,
        node: address,
        force: true,
      });
    }
  }
}

function repairAofs(cluster: ChaosCluster, { commands }: Interventions): void {
  for (const server of cluster.servers) {
    if (server.isLost || !server.hasCorruptAof) continue;
    commands.add('redis-check-aof --fix');
    logEvent(`OPERATOR repairs the AOF of ${server.name}`);
    server.repairAof();
  }
}

function succeeds(work: Promise<void>): Promise<boolean> {
  return work.then(
    () => true,
    () => false,
  );
}
