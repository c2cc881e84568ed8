import { getControlPort } from '@undermoon/cluster-meta';
import type { KubernetesObject } from '@undermoon/kubernetes-client';
import {
  type Component,
  getObjectNames,
  buildObject,
  ownedMeta,
  PORTS,
  getSelector,
} from '../names.ts';
import type { Undermoon } from '../resource.ts';

type Json = Readonly<Record<string, unknown>>;

const COMPONENTS: readonly Component[] = ['storage', 'broker', 'coordinator', 'restore'];
const REDIS_CLIENTS: readonly Component[] = ['storage', 'backup', 'restore'];

/** Builds the PodDisruptionBudgets and NetworkPolicies of a cluster with `chunks` pairs of storage pods. */
export function buildProtectionObjects(resource: Undermoon, chunks: number): KubernetesObject[] {
  const { port, externalAccess } = resource.spec;
  const clientPorts = externalAccess === undefined ? [port] : [port, PORTS.standalone];
  const controlPlane = [
    ...COMPONENTS.map((component) => selectPods(resource, component)),
    OPERATOR,
  ];
  return [
    buildNetworkPolicy(resource, 'storage', [
      { ports: clientPorts.map(tcp) },
      { from: controlPlane, ports: [tcp(getControlPort(port))] },
      { from: REDIS_CLIENTS.map((one) => selectPods(resource, one)), ports: PORTS.redis.map(tcp) },
    ]),
    buildNetworkPolicy(resource, 'broker', [
      { from: [...controlPlane, selectPods(resource, 'backup')], ports: [tcp(PORTS.broker)] },
    ]),
    buildNetworkPolicy(resource, 'coordinator', []),
    buildDisruptionBudget(resource, 'broker'),
    buildDisruptionBudget(resource, 'coordinator'),
    ...Array.from({ length: chunks }, (_, chunk) => buildChunkBudget(resource, chunk)),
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

function buildChunkBudget(resource: Undermoon, chunk: number): KubernetesObject {
  const meta = ownedMeta(resource, `${getObjectNames(resource).storage}-${chunk}`, 'storage');
  const matchLabels = {
    ...getSelector(resource, 'storage'),
    'apps.kubernetes.io/pod-index': `${chunk}`,
  };
  // maxUnavailable would be subtracted from the size of both StatefulSets, not from the two selected pods.
  return buildObject('policy/v1', 'PodDisruptionBudget', meta, {
    spec: { minAvailable: 1, selector: { matchLabels } },
  });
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
  const scrapes = allowFrom.length === 0 ? [] : [{ from: allowFrom, ports: [tcp(PORTS.metrics)] }];
  return buildObject('networking.k8s.io/v1', 'NetworkPolicy', meta, {
    spec: { podSelector, policyTypes: ['Ingress'], ingress: [...ingress, ...scrapes] },
  });
}
