// What each action would do, and how it is carried out.
import {
  changeSettings,
  checkScaleIn,
  countTaggedSlots,
  createCluster,
  describeFaultTolerance,
  drainProxy,
  failOverProxy,
  formatSlots,
  listShardChanges,
  planRebalance,
  planSettings,
  previewCreation,
  previewScaling,
  rebalanceCluster,
  scaleCluster,
  undrainProxy,
  warnOfLastSpare,
  warnOfPlan,
} from '@undermoon/admin';
import type { BrokerRouteName, ClusterPlan } from '@undermoon/broker-api';
import { BrokerClientError, formatShape, type BrokerClient } from '@undermoon/broker-api/client';
import {
  type ClusterMeta,
  getLaggingLossSeconds,
  getSyncState,
  isShardMaster,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import { quoteForShell } from '@undermoon/runtime';

import type { Action, ActionKind, Preview, Size } from './api-types.ts';
import { ConsoleError } from './errors.ts';
import { planMigrationControl } from './migration-previews.ts';
import type { Admin, Plan } from './plan.ts';

/** The broker route whose access rule applies to each action and to its preview. */
export const ACTION_ROUTES: Readonly<Record<ActionKind, BrokerRouteName>> = {
  create: 'createCluster',
  scale: 'scaleCluster',
  rebalance: 'rebalanceCluster',
  pause: 'pauseMigrations',
  resume: 'resumeMigrations',
  cancel: 'cancelMigrations',
  drain: 'drainProxy',
  undrain: 'undrainProxy',
  failover: 'failover',
  configure: 'changeClusterConfig',
  delete: 'deleteCluster',
};

type Of<Kind extends ActionKind> = Action & { readonly kind: Kind };
type Sized = { readonly cluster: string } & Size;

const DRAIN_WAIT_MS = 10_000;
/** A master without a replica needs a full sync to a free server first. */
const MOVE_WAIT_MS = 3_600_000;

/** Plans an action without changing anything. Throws if the broker would reject it. */
export function planAction(admin: Admin, action: Action): Promise<Plan> {
  switch (action.kind) {
    case 'create':
      return planCreate(admin, action);
    case 'scale':
      return 'nodes' in action ? planChunks(admin, action) : planShape(admin, action);
    case 'rebalance':
      return action.by === 'slots'
        ? planEvenSlots(admin, action.cluster)
        : planEvenLoad(admin, action.cluster, action.by);
    case 'pause':
    case 'resume':
    case 'cancel':
      return planMigrationControl(admin, action);
    case 'drain':
      return planDrain(admin, action.proxy);
    case 'undrain':
      return planUndrain(admin, action.proxy);
    case 'failover':
      return planFailover(admin, action);
    case 'configure':
      return planConfigure(admin, action);
    case 'delete':
      return planDelete(admin, action.cluster);
  }
}

async function planCreate(admin: Admin, action: Sized): Promise<Plan> {
  const { cluster } = action;
  const size =
    'nodes' in action
      ? { nodes: action.nodes }
      : { shards: action.shards, replicas: action.replicas };
  const plan = await previewCreation({ ...admin, cluster, ...size });
  const what = 'nodes' in size ? `${size.nodes} Redis servers` : formatShape(size);
  const { length } = plan.addedProxies;
  return {
    cluster,
    summary: `Create cluster ${cluster} with ${what} on ${length} ${length === 1 ? 'proxy' : 'proxies'}.`,
    ...(await describePlan(admin, plan)),
    command: `undermoon cluster create ${cluster} ${formatSizeFlags(size)}`,
    run: async (caller) => {
      const { proxies, existingKeys } = await createCluster({ ...caller, cluster, ...size });
      const old = existingKeys ? ` Its masters already had ${existingKeys} keys.` : '';
      return `Cluster ${cluster} was created. Clients can connect to ${proxies[0]}.${old}`;
    },
  };
}

async function planShape(admin: Admin, action: Exclude<Sized, { nodes: number }>): Promise<Plan> {
  const { cluster } = action;
  const size = { shards: action.shards, replicas: action.replicas };
  const plan = await previewScaling({ ...admin, cluster, ...size });
  const details = await describePlan(admin, plan);
  const shape = formatShape(size);
  const common = {
    cluster,
    command: `undermoon cluster scale ${cluster} ${formatSizeFlags(size)}`,
  };
  // A request that moves nothing can still end a change in progress, or accept a missing replica.
  const { shape: current } = await admin.broker.clusterInfo(cluster);
  const isReached = current?.phase === 'complete' && current.desiredReplicas === size.replicas;
  if (isReached && details.steps.length === 0) {
    return { ...common, summary: `Cluster ${cluster} already has ${shape}.`, run: null };
  }
  return {
    ...common,
    ...details,
    risk:
      size.replicas < (current?.desiredReplicas ?? 0)
        ? { dataLoss: describeFewerReplicas(size.replicas), confirmText: cluster }
        : undefined,
    summary: `Scale cluster ${cluster} to ${shape}${plan.slotCount === 0 ? '' : `, and migrate ${plan.slotCount} slots`}.`,
    run: async (caller, onProgress) => {
      await scaleCluster({ ...caller, cluster, ...size, onProgress, waitWhilePaused: true });
      return `Cluster ${cluster} has ${shape}.`;
    },
  };
}

async function describePlan(
  { broker }: Admin,
  plan: ClusterPlan,
): Promise<Pick<Preview, 'steps' | 'tolerance' | 'warnings'>> {
  const { shape } = plan;
  const tolerance = shape ? describeFaultTolerance(shape.faultTolerance) : [];
  return {
    steps: listSteps(plan),
    tolerance: tolerance.map((text) => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`),
    warnings: await warnOfPlan({ broker, plan }),
  };
}

function describeFewerReplicas(replicas: number): string {
  return replicas === 0
    ? 'Each shard keeps a single copy, so a host that fails takes its slots down, and can lose their keys.'
    : 'Each shard keeps only two copies, so two hosts that fail together can lose its keys.';
}

function formatSizeFlags(size: Size): string {
  return 'nodes' in size
    ? `--nodes ${size.nodes}`
    : `--shards ${size.shards} --replicas ${size.replicas}`;
}

async function planChunks(
  admin: Admin,
  { cluster, nodes }: Extract<Sized, { nodes: number }>,
): Promise<Plan> {
  const { broker } = admin;
  const { nodeNumber } = await broker.clusterInfo(cluster);
  const plan = await broker.previewChange({
    kind: 'scaleCluster',
    name: cluster,
    nodeNumber: nodes,
  });
  await checkScaleIn({ ...admin, cluster, nodes });
  const steps = listSteps(plan);
  if (plan.nodeNumber > nodes) {
    steps.push(`Remove the ${plan.nodeNumber - nodes} Redis servers that are left without slots`);
  }
  const common = { cluster, command: `undermoon cluster scale ${cluster} --nodes ${nodes}` };
  if (steps.length === 0) {
    return {
      ...common,
      summary: `Cluster ${cluster} already has ${nodes} Redis servers.`,
      run: null,
    };
  }
  return {
    ...common,
    summary: `Scale cluster ${cluster} from ${nodeNumber} to ${nodes} Redis servers, and migrate ${plan.slotCount} slots.`,
    steps,
    warnings: await warnOfPlan({ broker, plan }),
    run: async (caller, onProgress) => {
      await scaleCluster({ ...caller, cluster, nodes, onProgress, waitWhilePaused: true });
      return `Cluster ${cluster} has ${nodes} Redis servers.`;
    },
  };
}

async function planEvenSlots({ broker }: Admin, cluster: string): Promise<Plan> {
  const common = { cluster, command: `undermoon cluster rebalance ${cluster}` };
  try {
    const plan = await broker.previewChange({ kind: 'rebalanceCluster', name: cluster });
    return {
      ...common,
      summary: `Migrate ${plan.slotCount} slots so that every master of cluster ${cluster} has its share.`,
      steps: listSteps(plan),
      run: async (admin, onProgress) => {
        await rebalanceCluster({ ...admin, cluster, onProgress, waitWhilePaused: true });
        return `The slots of cluster ${cluster} are balanced.`;
      },
    };
  } catch (error) {
    if (!(error instanceof BrokerClientError) || error.code !== 'SLOTS_ALREADY_EVEN') throw error;
    return {
      ...common,
      summary: `The slots of cluster ${cluster} are already balanced.`,
      run: null,
    };
  }
}

async function planEvenLoad(
  admin: Admin,
  cluster: string,
  by: 'memory' | 'traffic',
): Promise<Plan> {
  const plan = await planRebalance({ ...admin, cluster, by });
  const warnings = plan.warnings.map(({ message }) => message);
  const common = {
    cluster,
    warnings,
    command: `undermoon cluster rebalance ${cluster} --by ${by}`,
  };
  if (plan.moves.length === 0) {
    const summary = `No migration would spread the ${by} of cluster ${cluster} more evenly.`;
    return { ...common, summary, run: null };
  }
  const slotCount = plan.moves.reduce((sum, move) => sum + move.slotCount, 0);
  return {
    ...common,
    summary: `Migrate ${slotCount} slots to even out the ${by} of cluster ${cluster}.`,
    steps: plan.moves.map((move) => {
      const traffic = move.traffic === null ? '' : `, ${move.traffic} key accesses per second`;
      const load = `${(move.bytes / 1_000_000).toFixed(1)} MB${traffic}`;
      return `Migrate ${move.slotCount} slots (${load}) from ${move.from} to ${move.to}`;
    }),
    run: async (caller, onProgress) => {
      await rebalanceCluster({ ...caller, cluster, plan, onProgress, waitWhilePaused: true });
      return `${slotCount} slots of cluster ${cluster} were migrated.`;
    },
  };
}

async function planDrain({ broker }: Admin, address: string): Promise<Plan> {
  const { cluster, masters } = await fetchProxy(broker, address);
  const waitMs = masters.some(({ peers }) => peers.length === 0) ? MOVE_WAIT_MS : DRAIN_WAIT_MS;
  return {
    cluster,
    summary: `Move all masters off proxy ${address}, so that its host can be restarted.`,
    steps: [
      ...masters.map((master) => describePromotion(master, 'a free server, after a full sync')),
      'Give the proxy no masters until it is undrained',
    ],
    warnings: warnOfStaleReplicas(masters, 'The drain fails unless one catches up.'),
    command: `undermoon proxy drain ${address}`,
    run: async (admin) => {
      await drainProxy({ ...admin, address, waitMs });
      return `Proxy ${address} is drained.`;
    },
  };
}

async function planUndrain({ broker }: Admin, address: string): Promise<Plan> {
  const { cluster } = await fetchProxy(broker, address);
  return {
    cluster,
    summary: `Allow proxy ${address} to have masters again.`,
    steps: ['Coordinators move its masters back once its replicas are in sync'],
    command: `undermoon proxy undrain ${address}`,
    run: async (admin) => {
      await undrainProxy({ ...admin, address });
      return `Proxy ${address} may have masters again.`;
    },
  };
}

async function planFailover({ broker }: Admin, action: Of<'failover'>): Promise<Plan> {
  const { proxy: address, node, force = false } = action;
  const { cluster, masters: all } = await fetchProxy(broker, address);
  const masters = all.filter((master) => node === undefined || master.address === node);
  if (node !== undefined && masters.length === 0) {
    throw new ConsoleError('REFUSED', `cannot fail over ${node}: it is not a master of ${address}`);
  }
  const bare = masters.find(({ peers }) => peers.length === 0);
  if (bare !== undefined && !force) {
    const message = `cannot fail over ${bare.address}: it has no replica. If its proxy is running, drain that instead`;
    throw new ConsoleError('REFUSED', message);
  }
  const dataLoss = await describeFailoverLoss(broker, action, cluster, masters.length > 0);
  const steps = masters.map((master) => describePromotion(master, 'an empty free server'));
  if (node === undefined)
    steps.push('Take the proxy out of service, and replace it if there is a spare');
  const flags = `${node === undefined ? '' : ` --node ${node}`}${force ? ' --force' : ''}`;
  return {
    cluster,
    summary: `${force ? 'Force the failover of' : 'Fail over'} ${node ? `master ${node}` : `proxy ${address}`}.`,
    steps,
    warnings: warnOfStaleReplicas(
      masters,
      force ? 'One is promoted anyway.' : 'The failover fails unless one catches up.',
    ).concat(node === undefined ? await warnOfLastSpare({ broker, proxies: [address] }) : []),
    risk: dataLoss === null ? undefined : { dataLoss, confirmText: node ?? address },
    command: `undermoon proxy failover ${address}${flags}`,
    run: async (admin) => {
      const result = await failOverProxy({ ...admin, address, node, force });
      if (node !== undefined) return `${node} is no longer a master.`;
      if (!result.isOutOfService) return `Proxy ${address} has no masters. It was not replaced.`;
      return result.replacement === null
        ? `Proxy ${address} is out of service. The topology shows whether its servers were replaced.`
        : `Proxy ${address} was replaced by ${result.replacement}.`;
    },
  };
}

async function describeFailoverLoss(
  broker: BrokerClient,
  { proxy, node, force }: Of<'failover'>,
  cluster: string | null,
  hasMasters: boolean,
): Promise<string | null> {
  if (cluster === null) return null;
  if (force === true) {
    const losses = (await broker.failovers()).blocked
      .filter((blocked) => blocked.address === proxy && (node ?? blocked.node) === blocked.node)
      .map(({ loss }) => loss);
    const loss = losses.join(', and ') || 'every write that only this proxy’s servers have';
    return `A forced failover irreversibly loses ${loss}. Make sure that the old master is really down: if it is only partitioned, it keeps serving.`;
  }
  const { config, nodes } = await fetchCluster(broker, cluster);
  if (!hasMasters || config.durability !== 'async') return null;
  if (
    nodes.some(
      ({ proxyAddress, role, sync }) =>
        proxyAddress === proxy && role === 'master' && getSyncState(sync) === 'lagging',
    )
  )
    return `A replica is lagging, so a failover can lose up to ${getLaggingLossSeconds(config)} s of writes.`;
  return 'With the durability "async", a failover can lose the writes of the last few seconds. If the proxy is healthy, drain it instead, which loses nothing.';
}

async function planConfigure({ broker }: Admin, action: Of<'configure'>): Promise<Plan> {
  const { cluster, name, value } = action;
  const settings = { [name]: value };
  const plan = planSettings((await fetchCluster(broker, cluster)).config, settings);
  const args = value === null ? ['unset', cluster, name] : ['set', cluster, name, value];
  const command = `undermoon cluster config ${args.map(quoteForShell).join(' ')}`;
  const [change] = plan.changes;
  if (!change)
    return { cluster, command, summary: 'The setting already has this value.', run: null };
  return {
    cluster,
    command,
    summary: `Change ${name} of cluster ${cluster} from ${change.from ?? 'unset'} to ${change.to ?? 'unset'}.`,
    warnings: [...plan.risks, ...plan.notes],
    run: async (admin) => {
      const { pending, warnings } = await changeSettings({ ...admin, cluster, settings });
      const rejected = warnings.find(({ code }) => code === 'REDIS_SETTING_REJECTED');
      if (rejected) throw new ConsoleError('REFUSED', `stored, but ${rejected.message}`);
      const late = pending.length > 0 ? ` Not yet confirmed by ${pending.join(', ')}.` : '';
      return `The setting of cluster ${cluster} was changed.${late}`;
    },
  };
}

async function planDelete({ broker }: Admin, cluster: string): Promise<Plan> {
  const { nodes } = await fetchCluster(broker, cluster);
  const proxies = [...new Set(nodes.map(({ proxyAddress }) => proxyAddress))];
  const dataLoss =
    'Clients lose access to all keys. The keys remain on the Redis servers, but can be overwritten as soon as these are used again.';
  return {
    cluster,
    summary: `Delete cluster ${cluster} and release its ${proxies.length} proxies.`,
    steps: proxies.map((proxy) => `Release proxy ${proxy}`),
    risk: { dataLoss, confirmText: cluster },
    command: `undermoon cluster delete ${cluster}`,
    run: async (admin) => {
      await admin.broker.deleteCluster(cluster);
      return `Cluster ${cluster} was deleted.`;
    },
  };
}

function listSteps({ addedProxies, removedProxies, tasks, shape }: ClusterPlan): string[] {
  const released = removedProxies.map((proxy) => `Release proxy ${proxy}`);
  return [
    ...(shape ? [] : released),
    ...addedProxies.map((proxy) => `Add proxy ${proxy}`),
    ...(shape ? listShardChanges(shape) : []).map(([id, change]) => `Shard ${id}: ${change}`),
    ...tasks.flatMap(({ slots }) => {
      if (slots.tag.kind === 'none') return [];
      const { srcNodeAddress: from, dstNodeAddress: to } = slots.tag.meta;
      return `Migrate ${countTaggedSlots([slots])} slots (${formatSlots([slots])}) from ${from} to ${to}`;
    }),
    ...(shape ? released : []),
  ];
}

/** `substitute` takes the place of a master that has no replica. */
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
): Promise<{ readonly cluster: string | null; readonly masters: readonly NodeMeta[] }> {
  const proxy = await broker.proxy(address);
  if (proxy === null)
    throw new ConsoleError('PROXY_NOT_FOUND', `proxy ${address} is not registered`);
  const masters = proxy.nodes.filter(isShardMaster);
  return { cluster: proxy.clusterName, masters };
}

async function fetchCluster(broker: BrokerClient, name: string): Promise<ClusterMeta> {
  const cluster = await broker.cluster(name);
  if (cluster !== null) return cluster;
  throw new ConsoleError('CLUSTER_NOT_FOUND', `cluster ${name} not found`);
}
