import { CLIENT_PORTS, getControlPort, HOST_PORTS } from '@undermoon/cluster-meta';
import type { KubernetesObject } from '@undermoon/kubernetes-client';
import { buildObject, getObjectNames, getSelector, ownedMeta, type Component } from '../names.ts';
import type { Undermoon } from '../resource.ts';
import {
  getLayout,
  listStoragePods,
  type SetSizes,
  SINGLE_NODE_PORT,
  STANDBY_PORT,
} from '../shape.ts';

/** The objects for `spec.standby` that are due, which depends on the role of the cluster. */
export interface StandbyPlan {
  readonly isStandby: boolean;
  /** True if the pod that replays the archive should run. */
  readonly hasRunner: boolean;
  /** True if that may replace data which the archive lacks. */
  readonly discards: boolean;
}

type Json = Readonly<Record<string, unknown>>;

const COMPONENTS: readonly Component[] = ['storage', 'broker', 'coordinator', 'restore'];
const REDIS_CLIENTS: readonly Component[] = ['storage', 'backup', 'restore'];

/** Builds the PodDisruptionBudgets and NetworkPolicies of a cluster. */
export function buildProtectionObjects(
  resource: Undermoon,
  sizes: SetSizes,
  inSyncPods: readonly string[],
  { isStandby, hasRunner }: StandbyPlan,
): KubernetesObject[] {
  const { redisPorts } = getLayout(resource);
  const { port } = resource.spec;
  const select = (components: readonly Component[]): Json[] =>
    [...components, ...(hasRunner ? (['standby'] as const) : [])].map((component) =>
      selectPods(resource, component),
    );
  const controlPlane = [...select(COMPONENTS), OPERATOR];
  const replication = { from: [selectPods(resource, 'storage')], ports: [tcp(STANDBY_PORT)] };
  const clientPorts = CLIENT_PORTS.map((name) => HOST_PORTS[name]);
  return [
    buildNetworkPolicy(resource, 'storage', [
      { ports: [port, ...clientPorts, SINGLE_NODE_PORT].map(tcp) },
      { from: controlPlane, ports: [tcp(getControlPort(port))] },
      { from: select(REDIS_CLIENTS), ports: redisPorts.map(tcp) },
    ]),
    buildNetworkPolicy(resource, 'broker', [
      { from: [...controlPlane, selectPods(resource, 'backup')], ports: [tcp(HOST_PORTS.broker)] },
    ]),
    buildNetworkPolicy(resource, 'coordinator', []),
    ...(hasRunner ? [buildNetworkPolicy(resource, 'standby', [replication])] : []),
    buildDisruptionBudget(resource, 'broker'),
    buildDisruptionBudget(resource, 'coordinator'),
    // The pods of a standby are never ready, so a budget would block every eviction. The archive has their data.
    ...(isStandby ? [] : buildStorageBudgets(resource, sizes, inSyncPods)),
  ];
}

/** Selects the pods of an application in all namespaces. */
const selectApplication = (name: string): Json => ({
  namespaceSelector: {},
  podSelector: { matchLabels: { 'app.kubernetes.io/name': name } },
});

const OPERATOR = selectApplication('undermoon-operator');
const PROMETHEUS = selectApplication('prometheus');

const tcp = (port: number): Json => ({ protocol: 'TCP', port });

const selectPods = (resource: Undermoon, component: Component): Json => ({
  podSelector: { matchLabels: getSelector(resource, component) },
});

function buildDisruptionBudget(resource: Undermoon, component: Component): KubernetesObject {
  const meta = ownedMeta(resource, getObjectNames(resource)[component], component);
  const selector = { matchLabels: getSelector(resource, component) };
  return buildObject('policy/v1', 'PodDisruptionBudget', meta, {
    spec: { maxUnavailable: 1, selector },
  });
}

/**
 * Limits evictions to one pod of each shard or chunk. A single pod gets no budget, which would block its node forever.
 * Kubernetes counts a pod as available once it is ready, which is before it has synced. So no ready pod may be evicted
 * until all are in sync.
 */
function buildStorageBudgets(
  resource: Undermoon,
  sizes: SetSizes,
  inSyncPods: readonly string[],
): KubernetesObject[] {
  const allPods = listStoragePods(resource, sizes);
  return Array.from({ length: Math.max(...sizes) }, (_, ordinal) => {
    const meta = ownedMeta(resource, `${getObjectNames(resource).storage}-${ordinal}`, 'storage');
    const matchLabels = {
      ...getSelector(resource, 'storage'),
      'apps.kubernetes.io/pod-index': `${ordinal}`,
    };
    const pods = allPods.filter((name) => name.endsWith(`-${ordinal}`));
    const behind = pods.filter((name) => !inSyncPods.includes(name));
    const spec = {
      // maxUnavailable would be subtracted from the size of all StatefulSets, not from the selected pods.
      minAvailable: behind.length > 0 ? pods.length : pods.length - 1,
      selector: { matchLabels },
      // A single broken pod must not block its node.
      ...(behind.length === 1 && { unhealthyPodEvictionPolicy: 'AlwaysAllow' }),
    };
    return pods.length > 1 ? [buildObject('policy/v1', 'PodDisruptionBudget', meta, { spec })] : [];
  }).flat();
}

function buildNetworkPolicy(
  resource: Undermoon,
  component: Component,
  ingress: readonly Json[],
): KubernetesObject {
  const meta = ownedMeta(resource, getObjectNames(resource)[component], component);
  const podSelector = { matchLabels: getSelector(resource, component) };
  const { allowFrom = [PROMETHEUS] } = resource.spec.metrics;
  // A rule with an empty `from` would admit everyone.
  const scrapes =
    allowFrom.length === 0 ? [] : [{ from: allowFrom, ports: [tcp(HOST_PORTS.proxyMetrics)] }];
  return buildObject('networking.k8s.io/v1', 'NetworkPolicy', meta, {
    spec: { podSelector, policyTypes: ['Ingress'], ingress: [...ingress, ...scrapes] },
  });
}
