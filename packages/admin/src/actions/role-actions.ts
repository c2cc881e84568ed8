// The plans for moving the master role: drains, failovers, and the return to the preferred servers.
import type { BrokerClient, ShardServer } from '@undermoon/broker-api/client';
import { getMaster, pollBroker } from '@undermoon/broker-api/internal';
import {
  getLaggingLossSeconds,
  getReplicaState,
  getSyncState,
  isShardMaster,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import { getErrorMessage } from '@undermoon/runtime';

import { throwIfAborted } from '../abort.ts';
import { fetchCluster } from '../clusters/fetch-cluster.ts';
import { rethrowUnconfirmed } from '../clusters/wait-for-proxies.ts';
import { runOperation, toAddress, type ClusterOptions } from '../context.ts';
import { AdminError } from '../errors.ts';
import { findKeptServers } from '../proxies/kept-servers.ts';
import { warnOfLastSpare } from '../proxies/list-proxies.ts';
import {
  balanceMasters,
  drainProxy,
  failOverProxy,
  rejectReplica,
  undrainProxy,
  type FailoverResult,
} from '../proxies/role-changes.ts';
import type { Action, ActionPlan } from './action.ts';
import { formatCommand } from './describe-change.ts';

export async function planMasterBalance(
  broker: BrokerClient,
  { cluster }: Action<'rebalance'>,
): Promise<ActionPlan> {
  // The preferred server of a displaced master is its first peer.
  const masters = (await fetchCluster(broker, cluster)).nodes
    .filter(({ isDisplaced }) => isDisplaced)
    .map((master) => ({ ...master, peers: master.peers.slice(0, 1) }));
  const exception = 'except in shards with a drained or failed proxy';
  return {
    cluster,
    summary: `Move the masters of cluster ${cluster} back to their preferred servers, ${exception}.`,
    command: `undermoon cluster rebalance ${cluster} --by masters`,
    steps: masters.map((master) => describePromotion(master, 'its preferred server')),
    warnings: warnOfStaleReplicas(masters, 'It stays the master unless one catches up.'),
    run: async (admin) => {
      await balanceMasters({ ...admin, cluster });
      const message = `The masters of cluster ${cluster} are balanced, ${exception}.`;
      return { message, details: { balanced: cluster } };
    },
  };
}

export async function planDrain(
  broker: BrokerClient,
  { proxy: address, waitMs = 0, awaitsUndrain, onMove }: Action<'drain'>,
  signal: AbortSignal,
): Promise<ActionPlan> {
  // Planning and running share `waitMs`, because either can find the broker unavailable.
  const deadline = performance.now() + waitMs;
  const { cluster, masters, drained } = await pollBroker(() => {
    throwIfAborted(signal);
    return fetchMasters(broker, address);
  }, waitMs);
  const remainingMs = Math.max(0, deadline - performance.now());
  const listSuccessors = ({ peers }: NodeMeta) =>
    peers.filter(({ proxyAddress }) => !drained.has(proxyAddress));
  const isStranded = (master: NodeMeta): boolean =>
    master.peers.length > 0 && listSuccessors(master).length === 0;
  const obstacles = masters
    .filter(isStranded)
    .map(
      ({ address: master, peers }) =>
        `every replica of ${master} is on a drained proxy. First run "undermoon proxy undrain ${peers[0]?.proxyAddress}"`,
    );
  if (obstacles.length > 0 && awaitsUndrain !== true)
    throw new AdminError('REFUSED', `cannot drain ${address}: ${obstacles[0]}`);
  const describeStep = (master: NodeMeta): string =>
    isStranded(master)
      ? `Wait until a replica of ${master.address} is undrained, and promote it`
      : describePromotion(
          { ...master, peers: listSuccessors(master) },
          'a free server, after a full sync',
        );
  return {
    cluster,
    summary: `Move all masters off proxy ${address}, so that its host can be restarted.`,
    command: `undermoon proxy drain ${address}`,
    steps: [...masters.map(describeStep), 'Give the proxy no masters until it is undrained'],
    warnings: [
      ...obstacles,
      ...warnOfStaleReplicas(masters, 'The drain fails unless one catches up.'),
    ],
    run: async (admin) => {
      const undo = `To undo this, run "undermoon proxy undrain ${address}".`;
      try {
        await drainProxy({ ...admin, address, waitMs: remainingMs, onMove });
        const message = `Proxy ${address} is drained. Its host may be stopped now. ${undo}`;
        return { message, details: { drained: address } };
      } catch (error) {
        const store = await runOperation(admin, [], (each) => each.broker.topology()).catch(
          () => null,
        );
        if (!store?.proxies.get(toAddress(address))?.isDrained) throw error;
        const message = `The drain of proxy ${address} has started, but do not stop its host yet. ${undo}`;
        return {
          message,
          warnings: [getErrorMessage(error)],
          isPartial: true,
          details: { draining: address },
        };
      }
    },
  };
}

/** Fetches the masters of a proxy, and the addresses of the drained proxies, which cannot take any over. */
async function fetchMasters(broker: BrokerClient, address: string) {
  const { cluster, nodes } = await fetchProxy(broker, address);
  const masters = nodes.filter(isShardMaster);
  const drained = new Set<string>(masters.length === 0 ? [] : await broker.drainedProxies());
  return { cluster, masters, drained };
}

export async function planUndrain(
  broker: BrokerClient,
  { proxy: address }: Action<'undrain'>,
): Promise<ActionPlan> {
  const { cluster } = await fetchProxy(broker, address);
  return {
    cluster,
    summary: `Allow proxy ${address} to have masters again.`,
    command: `undermoon proxy undrain ${address}`,
    steps: [
      'Move its masters back: now if all replicas are in sync, and otherwise through the coordinators',
    ],
    run: async (admin) => {
      await undrainProxy({ ...admin, address });
      // The proxy is undrained even if its masters cannot return now, and coordinators try again.
      const areBack =
        cluster !== null &&
        (await runOperation(admin, [], (context) =>
          tryReturnMasters(context.broker, { ...admin, cluster }, address),
        ).catch(() => false));
      const message = `Proxy ${address} may have masters again${areBack ? ', and its masters are back' : ''}.`;
      return { message, details: { undrained: address } };
    },
  };
}

/** Checks that no replica needs a repair, with which moving masters back would compete. */
export function areReplicasInSync(nodes: readonly NodeMeta[]): boolean {
  return nodes.every(
    ({ role, sync, address }) => role === 'master' || getReplicaState(sync, address) === 'in-sync',
  );
}

/** Moves a proxy's masters back, unless a replica needs a repair first. Resolves to true if all have moved. */
async function tryReturnMasters(
  broker: BrokerClient,
  options: ClusterOptions,
  address: string,
): Promise<boolean> {
  const fetchNodes = async () => (await fetchCluster(broker, options.cluster)).nodes;
  const isAway = ({ isDisplaced, peers }: NodeMeta): boolean =>
    isDisplaced === true && peers[0]?.proxyAddress === address;
  const nodes = await fetchNodes();
  if (!areReplicasInSync(nodes) || !nodes.some(isAway)) return false;
  await balanceMasters({ ...options, skipDamped: true });
  return !(await fetchNodes()).some(isAway);
}

export async function planFailover(
  broker: BrokerClient,
  action: Action<'failover'>,
): Promise<ActionPlan> {
  const { proxy: address, node, force } = action;
  const { cluster, nodes } = await fetchProxy(broker, address);
  const servers = nodes.filter((server) => node === undefined || server.address === node);
  const masters = servers.filter(isShardMaster);
  const orphaned = force && cluster ? await listBlockedMasters(broker, cluster, servers) : [];
  const affected = [...masters, ...orphaned];
  if (node !== undefined && affected.length === 0) {
    rejectReplica(servers[0]);
    throw new AdminError('REFUSED', `cannot fail over ${node}: it is not a master of ${address}`);
  }
  const dataLoss = cluster && (await describeFailoverLoss(broker, action, cluster, affected));
  const steps = affected.map((master) =>
    force && master.peers.length > 0
      ? `Serve the best reachable copy among master ${master.address} and its replicas`
      : describePromotion(master, 'an empty free server'),
  );
  const consequence = force
    ? 'One is promoted anyway if it has the best reachable copy.'
    : 'The failover fails unless one catches up.';
  const warnings = warnOfStaleReplicas(masters, consequence);
  const isKept = node === undefined && (await findKeptServers(broker, toAddress(address))) !== null;
  if (isKept) {
    steps.push('Keep the servers of the proxy as replicas, because they are healthy');
  } else if (node === undefined) {
    steps.push(
      `Take the proxy out of service${force ? ' unless it has a master then' : ''}, and replace it if there is a spare`,
    );
    warnings.push(...(await warnOfLastSpare({ broker, proxies: [address] })));
  }
  return {
    cluster,
    summary: `${force ? 'Force the failover of' : 'Fail over'} ${node ? `${servers[0]?.role} ${node}` : `proxy ${address}`}.`,
    command: formatCommand(`proxy failover ${address}`, { node, force }),
    steps,
    warnings,
    risk: dataLoss === null ? undefined : { dataLoss, confirmText: node ?? address },
    run: async (admin) => {
      // Force skips the broker's safety checks, so it is used only if they block the failover.
      const result = await failOverProxy({
        ...admin,
        address,
        node,
        force: orphaned.length > 0,
      }).catch((error: unknown) => {
        if (!force || !(error instanceof AdminError) || error.code !== 'DATA_LOSS_RISK')
          throw error;
        return failOverProxy({ ...admin, address, node, force });
      });
      const successors = await runOperation(admin, [], (context) =>
        fetchSuccessors(context.broker, cluster, affected).catch(rethrowUnconfirmed),
      );
      const details = {
        failedOver: node ?? address,
        ...result,
        masters: successors.map((each) => each.address),
      };
      return { message: describeFailover(action, result, successors), details };
    },
  };
}

/** Lists the masters of these replicas whose failover is blocked. */
async function listBlockedMasters(
  broker: BrokerClient,
  cluster: string,
  servers: readonly NodeMeta[],
): Promise<NodeMeta[]> {
  const { blocked } = await broker.failovers();
  return (await fetchCluster(broker, cluster)).nodes.filter(
    ({ address, peers }) =>
      blocked.some(({ node }) => node === address) &&
      peers.some(({ nodeAddress }) => servers.some((each) => each.address === nodeAddress)),
  );
}

/** The master of a shard after a failover. */
interface Successor extends ShardServer {
  readonly shard: number;
  /** The cluster, if its coordinators leave this master in place of the preferred one. */
  readonly pinnedIn: string | null;
}

/** Fetches the masters that the shards of these former masters have now. */
async function fetchSuccessors(
  broker: BrokerClient,
  cluster: string | null,
  before: readonly NodeMeta[],
): Promise<Successor[]> {
  if (cluster === null) return [];
  const { clusters, proxies } = await broker.topology();
  return (clusters.get(cluster)?.shards ?? [])
    .filter(({ id }) => before.some(({ shard }) => shard === id))
    .map((shard) => {
      const master = getMaster(shard);
      const isPinned = proxies.get(master.proxy)?.pinnedMasters?.includes(shard.id) === true;
      return { ...master, shard: shard.id, pinnedIn: isPinned ? cluster : null };
    });
}

function describeFailover(
  { proxy, node }: Action<'failover'>,
  result: FailoverResult,
  successors: readonly Successor[],
): string {
  const sentences = successors.map(
    ({ address, shard }) => `${address} is the master of shard ${shard}.`,
  );
  // A forced failover can find the best copy on the proxy itself.
  if (node === undefined && successors.every((each) => each.proxy !== proxy))
    sentences.push(describeFailedProxy(proxy, result));
  const cluster = successors.find(({ pinnedIn }) => pinnedIn !== null)?.pinnedIn;
  if (cluster)
    sentences.push(
      `To move the masters back, run "undermoon cluster rebalance ${cluster} --by masters".`,
    );
  return sentences.join(' ');
}

function describeFailedProxy(proxy: string, result: FailoverResult): string {
  if (!result.isOutOfService) return `Proxy ${proxy} has no masters. It was not replaced.`;
  return result.replacement === null
    ? `Proxy ${proxy} is out of service. "undermoon status" shows whether its servers were replaced.`
    : `Proxy ${proxy} was replaced by ${result.replacement}.`;
}

/**
 * Says what a failover can lose, or returns `null` if it keeps all acknowledged writes.
 * @throws AdminError REFUSED if it would lose a whole shard, unless it is forced or the cluster is a cache
 */
async function describeFailoverLoss(
  broker: BrokerClient,
  { proxy, node, force }: Action<'failover'>,
  cluster: string,
  masters: readonly NodeMeta[],
): Promise<string | null> {
  if (force === true) return describeForcedLoss(broker, proxy, cluster, masters);
  const withoutReplicas = masters
    .filter(({ peers, slots }) => peers.length === 0 && slots.length > 0)
    .map(({ address }) => address)
    .join(' and ');
  const { config } = await fetchCluster(broker, cluster);
  if (withoutReplicas) {
    if (config.recreateLostShards) return `A failover loses all data of ${withoutReplicas}.`;
    const forced = formatCommand(`proxy failover ${proxy}`, { node, force: true });
    const message = `cannot fail over ${withoutReplicas}: it has no replica. If its proxy is running, drain that instead. If its data is gone for good, run "${forced}"`;
    throw new AdminError('REFUSED', message);
  }
  if (masters.length === 0 || config.durability !== 'async') return null;
  return masters.some(({ sync }) => getSyncState(sync) === 'lagging')
    ? `A replica is lagging, so a failover can lose up to ${getLaggingLossSeconds(config)} s of writes.`
    : 'With the durability "async", a failover can lose the writes of the last few seconds. If the proxy is healthy, drain it instead, which loses nothing.';
}

/** Says what a forced failover loses. The broker knows that only for the masters that it lists as blocked. */
async function describeForcedLoss(
  broker: BrokerClient,
  proxy: string,
  cluster: string,
  masters: readonly NodeMeta[],
): Promise<string> {
  const { blocked } = await broker.failovers();
  const shards = (await broker.topology()).clusters.get(cluster)?.shards ?? [];
  const worstCase = 'every write that the best reachable copy lacks, which can be all of the data';
  const losses = masters.map(({ address, peers }) => {
    const known = blocked.find(({ node }) => node === address);
    // The broker's text assumes that the master's proxy is named. Naming the replica's can give up the other copy.
    const replica = peers.find(({ proxyAddress }) => proxyAddress === proxy)?.nodeAddress;
    if (known !== undefined && replica !== undefined)
      return `${known.loss} (if ${address} stays the master: all data that only ${replica} has)`;
    if (known !== undefined) return known.loss;
    const former = shards.find(({ master }) => master === address)?.formerReplica;
    if (former !== undefined)
      return `up to all data of ${address} (the former replica ${former} may still have it: first run SAVE there and copy its RDB file)`;
    return peers.length === 0 ? `all data of ${address}` : worstCase;
  });
  return `A forced failover irreversibly loses ${[...new Set(losses)].join(', and ') || worstCase}. Make sure that unreachable servers are really down: if a master is only partitioned, it keeps serving.`;
}

/** Describes who succeeds a master: one of its replicas, or `substitute` if it has none. */
function describePromotion({ address, peers }: NodeMeta, substitute: string): string {
  if (peers.length === 0) return `Replace master ${address} with ${substitute}`;
  return `Promote replica ${peers.map(({ nodeAddress }) => nodeAddress).join(' or ')} in place of master ${address}`;
}

function warnOfStaleReplicas(masters: readonly NodeMeta[], consequence: string): string[] {
  return masters
    .filter(({ peers, sync }) => peers.length > 0 && getSyncState(sync) === 'out-of-sync')
    .map(({ address }) => `No replica of ${address} is in sync. ${consequence}`);
}

async function fetchProxy(
  broker: BrokerClient,
  address: string,
): Promise<{ readonly cluster: string | null; readonly nodes: readonly NodeMeta[] }> {
  const proxy = await broker.proxy(address);
  if (proxy !== null) return { cluster: proxy.clusterName, nodes: proxy.nodes };
  const message = `proxy ${address} not found. Run "undermoon proxy list" to see all proxies`;
  throw new AdminError('PROXY_NOT_FOUND', message);
}
