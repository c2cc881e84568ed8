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

const COMPONENTS: readonly Component[] = ['storage', 'broker', 'coordinator'];

/** Builds the PodDisruptionBudgets and NetworkPolicies of a cluster. */
export function buildProtectionObjects(resource: Undermoon): KubernetesObject[] {
  return [
    ...COMPONENTS.map((component) => buildDisruptionBudget(resource, component)),
    buildNetworkPolicy(resource, 'storage', [
      { ports: [tcp(resource.spec.port)] },
      { from: [selectPods(resource, 'storage')], ports: PORTS.redis.map(tcp) },
    ]),
    buildNetworkPolicy(resource, 'broker', [
      {
        from: [...COMPONENTS.map((component) => selectPods(resource, component)), OPERATOR],
        ports: [tcp(PORTS.broker)],
      },
    ]),
    buildNetworkPolicy(resource, 'coordinator', []),
  ];
}

const OPERATOR: Json = {
  namespaceSelector: {},
  podSelector: { matchLabels: { 'app.kubernetes.io/name': 'undermoon-operator' } },
};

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

function buildNetworkPolicy(
  resource: Undermoon,
  component: Component,
  ingress: readonly Json[],
): KubernetesObject {
  const meta = ownedMeta(resource, getObjectNames(resource)[component], component);
  const podSelector = { matchLabels: getSelector(resource, component) };
  return buildObject('networking.k8s.io/v1', 'NetworkPolicy', meta, {
    spec: { podSelector, policyTypes: ['Ingress'], ingress },
  });
}
