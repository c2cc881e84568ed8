// The plans for creating, scaling, configuring and deleting a cluster.
import type { BrokerClient } from '@undermoon/broker-api/client';
import { formatShape } from '@undermoon/broker-api/internal';
import { CLUSTER_DEFAULTS } from '@undermoon/cluster-meta';
import { quoteForShell } from '@undermoon/runtime';

import { createCluster, previewCreation } from '../clusters/create-cluster.ts';
import { fetchCluster } from '../clusters/fetch-cluster.ts';
import { requireShape } from '../clusters/follow-shape.ts';
import { previewScaling, scaleCluster } from '../clusters/scale-cluster.ts';
import { changeSettings, checkMemoryLimit, planSettings } from '../clusters/settings.ts';
import { checkShapeOptions } from '../clusters/shape-request.ts';
import { runOperation, type Context } from '../context.ts';
import type { Action, ActionPlan } from './action.ts';
import { confirmResult, markPending } from './confirm-result.ts';
import { describeChange, formatCommand } from './describe-change.ts';
import { previewShape, START_HOSTS_STEP } from './missing-hosts.ts';
import { warnOfScripts } from './script-warnings.ts';

export async function planCreate(
  broker: BrokerClient,
  action: Action<'create'>,
): Promise<ActionPlan> {
  const { kind: _, ...options } = action;
  const { cluster, sharding, ...given } = options;
  const flags = { ...given, noSharding: sharding === false };
  const { nodes, shards, replicas = CLUSTER_DEFAULTS.replicas } = flags;
  const serverCount = nodes ?? (shards ?? 0) * (replicas + 1);
  const { plan, startHosts } = await previewShape(broker, cluster, serverCount, (admin) =>
    previewCreation({ ...admin, ...options }),
  );
  const size = shards === undefined ? { nodeNumber: nodes } : { shards, replicas };
  const shape = size.shards === undefined ? `${nodes} Redis servers` : formatShape(size);
  const count = plan?.addedProxies.length ?? 'free';
  return {
    cluster,
    summary: `Create cluster ${cluster} with ${shape} on ${count} ${count === 1 ? 'proxy' : 'proxies'}.`,
    command: formatCommand(`cluster create ${cluster}`, flags),
    ...(plan && (await describeChange(broker, plan))),
    ...(startHosts && { steps: [START_HOSTS_STEP] }),
    run: async (admin) => {
      await startHosts?.(admin);
      const { proxies, existingKeys: keys } = await createCluster({ ...admin, ...options });
      const warning = `Existing keys on its Redis servers: ${keys}. The proxies delete those that they know to be from another cluster. Before clients connect, check with DBSIZE, and delete the rest with FLUSHALL.`;
      return {
        message: `Cluster ${cluster} was created.`,
        warnings: keys ? [warning] : [],
        details: { created: cluster, ...size, proxies, keys },
      };
    },
  };
}

export async function planScale(context: Context, action: Action<'scale'>): Promise<ActionPlan> {
  const { broker } = context;
  const { kind: _, ...options } = action;
  const { cluster, force, detach } = options;
  const isRequest = (options.shards ?? options.replicas) !== undefined;
  checkShapeOptions(options);
  const current = requireShape(await broker.clusterInfo(cluster));
  const { phase, desiredShards, desiredReplicas } = current;
  const { shards = desiredShards, replicas = desiredReplicas } = options;
  const { plan, startHosts } = await previewShape(
    broker,
    cluster,
    shards * (replicas + 1),
    async (admin) => (isRequest ? previewScaling({ ...admin, ...options }) : null),
  );
  const shape = formatShape({ shards, replicas });
  const command = formatCommand(`cluster scale ${cluster}`, { shards, replicas, force });
  const run: ActionPlan['run'] = async (admin, progress) => {
    await startHosts?.(admin);
    await scaleCluster({ ...admin, ...progress, ...options });
    const message = detach
      ? `Cluster ${cluster} is changing to ${shape}. To follow it, run "undermoon cluster scale ${cluster}".`
      : `Cluster ${cluster} has ${shape}.`;
    return { message, details: { scaled: cluster, shards, replicas } };
  };
  if (!isRequest)
    return { cluster, command, run, summary: `Wait until cluster ${cluster} has ${shape}.` };
  const change: Partial<ActionPlan> & { steps: readonly string[] } =
    plan === null ? { steps: [START_HOSTS_STEP] } : await describeChange(broker, plan);
  const common = { cluster, command, run, ...change };
  // Having no steps is not enough: such a request can still end a change in progress, or accept a missing replica.
  if (common.steps.length === 0 && phase === 'complete' && replicas === desiredReplicas)
    return { ...common, summary: `Cluster ${cluster} already has ${shape}.`, isEmpty: true };
  const dataLoss =
    replicas === 0
      ? 'Each shard keeps a single copy, so a host that fails takes its slots down, and can lose their keys.'
      : 'Each shard keeps only two copies, so two hosts that fail together can lose its keys.';
  const scripts = current.shards === 1 && shards > 1 ? await warnOfScripts(context, cluster) : [];
  const warnings = [...(common.warnings ?? []), ...scripts];
  return {
    ...common,
    ...(scripts.length > 0 && { warnings }),
    summary: `Scale cluster ${cluster} to ${shape}${plan?.slotCount ? `, and migrate ${plan.slotCount} slots` : ''}.`,
    risk: replicas < desiredReplicas ? { dataLoss, confirmText: cluster } : undefined,
  };
}

export async function planConfigure(
  context: Context,
  { cluster, settings }: Action<'configure'>,
): Promise<ActionPlan> {
  const basic = planSettings((await fetchCluster(context.broker, cluster)).config, settings);
  const risks = [...basic.risks, ...(await checkMemoryLimit(context, cluster, basic))];
  const plan = { ...basic, risks };
  const changes = plan.changes.map(
    ({ name, from, to }, i) =>
      `${name}${i === 0 ? ` of cluster ${cluster}` : ''} from ${from ?? 'unset'} to ${to ?? 'unset'}`,
  );
  const isEmpty = changes.length === 0;
  const commands = Object.entries(settings).map(([name, value]) => {
    const args = value === null ? ['unset', cluster, name] : ['set', cluster, name, value];
    return `undermoon cluster config ${args.map(quoteForShell).join(' ')}`;
  });
  const dataLoss = plan.risks.join(' ');
  return {
    cluster,
    isEmpty,
    summary: isEmpty
      ? `Cluster ${cluster} already has these settings.`
      : `Change ${changes.join(', and ')}.`,
    command: commands.join(' && '),
    warnings: plan.notes,
    risk: dataLoss === '' ? undefined : { dataLoss, confirmText: cluster },
    details: plan,
    run: async (admin) => {
      const result = await changeSettings({ ...admin, cluster, settings });
      const { pending, warnings, unchecked } = result;
      const outcome = {
        message: `The settings of cluster ${cluster} are stored.`,
        warnings: [
          ...warnings.map(({ message, fix }) => `${message}. ${fix}.`),
          ...unchecked.map(
            (name) =>
              `No Redis server has applied ${name} yet, so its value may be invalid. Run "undermoon status".`,
          ),
        ],
        isPartial: unchecked.length + warnings.length > 0,
        details: { cluster, settings, ...plan, ...result },
      };
      return markPending(outcome, pending);
    },
  };
}

export async function planDelete(
  broker: BrokerClient,
  { cluster }: Action<'delete'>,
): Promise<ActionPlan> {
  const { nodes } = await fetchCluster(broker, cluster);
  const proxies = [...new Set(nodes.map(({ proxyAddress }) => proxyAddress))];
  const dataLoss =
    'Clients lose access to all keys. The keys remain on the Redis servers, but can be overwritten as soon as these are used again.';
  return {
    cluster,
    summary: `Delete cluster ${cluster} and release its ${proxies.length === 1 ? 'proxy' : `${proxies.length} proxies`}.`,
    command: `undermoon cluster delete ${cluster}`,
    steps: proxies.map((proxy) => `Release proxy ${proxy}`),
    risk: { dataLoss, confirmText: cluster },
    run: async (admin) => {
      const epochBefore = await runOperation(admin, [], (context) => context.broker.epoch());
      await runOperation(admin, [], (context) => context.broker.deleteCluster(cluster));
      const result = {
        message: `Cluster ${cluster} was deleted.`,
        details: { deleted: cluster, proxies },
      };
      return confirmResult(admin, result, ({ address }) => proxies.includes(address), {
        epochBefore,
      });
    },
  };
}
