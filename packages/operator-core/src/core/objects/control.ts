import { HOST_PORTS } from '@undermoon/cluster-meta';
import type { KubernetesObject } from '@undermoon/kubernetes-client';
import {
  buildObject,
  getObjectNames,
  getSelector,
  ownedMeta,
  serviceHost,
  ZONE_LABEL,
} from '../names.ts';
import type { Undermoon } from '../resource.ts';
import {
  buildContainerDefaults,
  buildEnv,
  wildcardAddress,
  fieldRef,
  buildPodDefaults,
  buildPodMetadata,
  LIVENESS_PROBE,
  mergeAffinity,
  METRICS_PORT,
} from './containers.ts';
import { buildSecretVolume, getSecretPath, mountSecrets } from './secrets.ts';

type Json = Readonly<Record<string, unknown>>;
type ControlComponent = 'broker' | 'coordinator';

const HOSTNAME = 'kubernetes.io/hostname';

/** Evicts a pod without local state from a failed node quickly. */
export const FAST_EVICTION_TOLERATIONS: readonly Json[] = ['not-ready', 'unreachable'].map(
  (state) => ({
    key: `node.kubernetes.io/${state}`,
    operator: 'Exists',
    effect: 'NoExecute',
    tolerationSeconds: 15,
  }),
);

/** Returns one address per broker pod, so that clients can fail over to the next broker. */
export function brokerAddresses(resource: Undermoon): readonly string[] {
  const { broker } = getObjectNames(resource);
  const host = serviceHost(resource, broker);
  const { brokers } = resource.spec;
  return Array.from({ length: brokers }, (_, n) => `${broker}-${n}.${host}:${HOST_PORTS.broker}`);
}

/** Builds the control plane: the brokers with their RBAC objects, and the coordinators. */
export function buildControlObjects(resource: Undermoon): KubernetesObject[] {
  return [
    ...buildBrokerRbac(resource),
    buildObject('v1', 'Service', ownedMeta(resource, getObjectNames(resource).broker, 'broker'), {
      spec: {
        clusterIP: 'None',
        selector: getSelector(resource, 'broker'),
        ports: [{ name: 'http', port: HOST_PORTS.broker, targetPort: HOST_PORTS.broker }],
      },
    }),
    buildBrokerSet(resource),
    buildCoordinatorDeployment(resource),
  ];
}

/** It is on the node's disk. A claim would tie the broker to a node or a zone, and keep it from being replaced. */
const AUDIT_MOUNT = { name: 'audit', mountPath: '/var/lib/undermoon' };

function buildBrokerRbac(resource: Undermoon): KubernetesObject[] {
  const { broker, metadata } = getObjectNames(resource);
  const group = 'rbac.authorization.k8s.io';
  const meta = ownedMeta(resource, broker, 'broker');
  return [
    buildObject('v1', 'ServiceAccount', meta, {}),
    buildObject(`${group}/v1`, 'Role', meta, {
      rules: [
        {
          apiGroups: [''],
          resources: ['configmaps'],
          resourceNames: [metadata],
          verbs: ['get', 'patch'],
        },
      ],
    }),
    buildObject(`${group}/v1`, 'RoleBinding', meta, {
      roleRef: { apiGroup: group, kind: 'Role', name: broker },
      subjects: [{ kind: 'ServiceAccount', name: broker, namespace: resource.namespace }],
    }),
  ];
}

function buildBrokerSet(resource: Undermoon): KubernetesObject {
  const { broker, metadata } = getObjectNames(resource);
  const labels = getSelector(resource, 'broker');
  const endpoint = {
    port: HOST_PORTS.broker,
    scheme: resource.spec.tls === undefined ? 'HTTP' : 'HTTPS',
  };
  const container = {
    name: 'broker',
    ...buildContainerDefaults(resource, 'broker'),
    command: ['undermoon-broker'],
    env: buildEnv(resource, 'broker', {
      UNDERMOON_ADDRESS: wildcardAddress(HOST_PORTS.broker),
      UNDERMOON_STORAGE_TYPE: 'kubernetes',
      UNDERMOON_KUBERNETES_CONFIG_MAP: metadata,
      UNDERMOON_KUBERNETES_NAMESPACE: resource.namespace,
      UNDERMOON_AUDIT_FILE: `${AUDIT_MOUNT.mountPath}/audit.log`,
      UNDERMOON_ENABLE_ORDERED_PROXY: 'true',
      UNDERMOON_TOKEN_FILE: getSecretPath('broker-token'),
      UNDERMOON_CONTROL_PASSWORD_FILE: getSecretPath('control-password'),
    }),
    ports: [{ name: 'http', containerPort: HOST_PORTS.broker }, METRICS_PORT],
    readinessProbe: {
      httpGet: { path: '/readyz', ...endpoint },
      periodSeconds: 2,
      timeoutSeconds: 5,
    },
    // A broker listens only after it has loaded the metadata and queried the proxies. Restarting it would not make
    // that faster.
    startupProbe: {
      httpGet: { path: '/healthz', ...endpoint },
      periodSeconds: 2,
      timeoutSeconds: 5,
      failureThreshold: 300,
    },
    livenessProbe: { ...LIVENESS_PROBE, httpGet: { path: '/healthz', ...endpoint } },
  };
  return buildObject('apps/v1', 'StatefulSet', ownedMeta(resource, broker, 'broker'), {
    spec: {
      replicas: resource.spec.brokers,
      serviceName: broker,
      podManagementPolicy: 'Parallel',
      selector: { matchLabels: labels },
      template: {
        metadata: buildPodMetadata(resource, labels),
        spec: { ...statelessPod(resource, 'broker', container), serviceAccountName: broker },
      },
    },
  });
}

function buildCoordinatorDeployment(resource: Undermoon): KubernetesObject {
  const { coordinator } = getObjectNames(resource);
  const labels = getSelector(resource, 'coordinator');
  const container = {
    name: 'coordinator',
    ...buildContainerDefaults(resource, 'coordinator'),
    command: ['undermoon-coordinator'],
    env: buildEnv(resource, 'coordinator', {
      UNDERMOON_BROKER_ADDRESS: brokerAddresses(resource).join(','),
      UNDERMOON_REPORTER_ID: fieldRef('metadata.name'),
      UNDERMOON_AUTO_RECOVER_EPOCHS: 'true',
      UNDERMOON_BROKER_TOKEN_FILE: getSecretPath('broker-token'),
      UNDERMOON_CONTROL_PASSWORD_FILE: getSecretPath('control-password'),
    }),
    ports: [METRICS_PORT],
    readinessProbe: {
      httpGet: { path: '/health', port: HOST_PORTS.proxyMetrics },
      periodSeconds: 5,
      timeoutSeconds: 5,
    },
    livenessProbe: LIVENESS_PROBE,
  };
  return buildObject('apps/v1', 'Deployment', ownedMeta(resource, coordinator, 'coordinator'), {
    spec: {
      replicas: resource.spec.coordinators,
      selector: { matchLabels: labels },
      template: {
        metadata: buildPodMetadata(resource, labels),
        spec: {
          ...statelessPod(resource, 'coordinator', container),
          automountServiceAccountToken: false,
        },
      },
    },
  });
}

function statelessPod(resource: Undermoon, component: ControlComponent, container: Json): Json {
  const mounts = component === 'broker' ? [AUDIT_MOUNT] : [];
  return {
    ...buildPodDefaults(resource),
    ...buildPlacement(resource, component),
    tolerations: [...resource.spec.tolerations, ...FAST_EVICTION_TOLERATIONS],
    terminationGracePeriodSeconds: 10,
    containers: [{ ...container, volumeMounts: [mountSecrets(), ...mounts] }],
    volumes: [
      buildSecretVolume(resource, ['broker-token', 'control-password']),
      ...mounts.map(({ name }) => ({ name, emptyDir: {} })),
    ],
  };
}

/**
 * Spreads the pods of a component over nodes and zones. The preferences use anti-affinity, because the scheduler
 * skips all soft topology spread constraints for a node that lacks one of their labels, such as the zone.
 */
function buildPlacement(resource: Undermoon, component: ControlComponent): Json {
  const { brokers, coordinators, separateNodes } = resource.spec;
  const replicas = component === 'broker' ? brokers : coordinators;
  const labelSelector = { matchLabels: getSelector(resource, component) };
  const affinity = mergeAffinity(
    resource,
    [],
    [
      { weight: 100, podAffinityTerm: { labelSelector, topologyKey: HOSTNAME } },
      { weight: 50, podAffinityTerm: { labelSelector, topologyKey: ZONE_LABEL } },
    ],
  );
  if (separateNodes === 'Preferred' || replicas === 1) return { affinity };
  // No node may have all replicas. Unlike required anti-affinity, this lets three coordinators run on two nodes.
  const notAllOnOneNode = {
    maxSkew: replicas - 1,
    minDomains: 2,
    topologyKey: HOSTNAME,
    whenUnsatisfiable: 'DoNotSchedule',
    labelSelector,
    // Pods that a rollout is about to remove must not count.
    ...(component === 'coordinator' ? { matchLabelKeys: ['pod-template-hash'] } : {}),
  };
  return { affinity, topologySpreadConstraints: [notAllOnOneNode] };
}
