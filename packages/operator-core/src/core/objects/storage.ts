import {
  CLIENT_PORTS,
  deriveRedisSettings,
  formatRedisFlags,
  getControlPort,
  HOST_PORTS,
} from '@undermoon/cluster-meta';
import type { KubernetesObject } from '@undermoon/kubernetes-client';
import {
  buildObject,
  DATA_VOLUME,
  getObjectNames,
  getSelector,
  ownedMeta,
  proxyHost,
  serviceHost,
  SKIP_DRAIN_ANNOTATION,
  storageSetName,
  ZONE_LABEL,
  type Side,
} from '../names.ts';
import type { Undermoon } from '../resource.ts';
import { getLayout, type SetSizes, SINGLE_NODE_PORT } from '../shape.ts';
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
import { buildRedisCommand, getSocketPath, SOCKET_DIRECTORY } from './redis-script.ts';
import { buildSecretVolume, getSecretPath, mountSecrets } from './secrets.ts';

type Json = Readonly<Record<string, unknown>>;

/** Maximum time that a terminating pod waits for the replicas of its masters to be in sync. */
const DRAIN_SECONDS = 100;
/** What the drain leaves of this is for the servers' snapshots. A longer period would delay the replacement of a lost node's pods. */
const GRACE_SECONDS = DRAIN_SECONDS + 20;
/** The oldest release of Redis that `redisImage` may have. */
const OLDEST_RELEASE = 6.2;
const MAX_MEMORY_ANNOTATION = 'undermoon.io/max-memory';
const EXTERNAL_PORT = 6379;
const REDIS_SECRETS_VOLUME = 'redis-secrets';
const SOCKET_VOLUME = 'sockets';
const POD_MOUNT = { name: 'pod-info', mountPath: '/etc/undermoon/pod' };
/** Clients can use every IP family that the Kubernetes cluster has. */
const DUAL_STACK = { ipFamilyPolicy: 'PreferDualStack' };

/** Builds the storage StatefulSets and their headless Service. */
export function buildStorageObjects(resource: Undermoon, sizes: SetSizes): KubernetesObject[] {
  // Proxies must be able to resolve each other before any of them is ready.
  const headless = { clusterIP: 'None', publishNotReadyAddresses: true };
  return [
    buildProxyService(resource, getObjectNames(resource).storage, headless),
    ...getLayout(resource).sides.map((side, copy) => storageSet(resource, side, sizes[copy] ?? 0)),
  ];
}

/** Builds the Services through which clients find the cluster. */
export const buildClientServices = (resource: Undermoon): KubernetesObject[] => [
  buildProxyService(resource, getObjectNames(resource).clients, {}),
  ...buildExternalService(resource),
];

function buildProxyService(resource: Undermoon, name: string, fields: Json): KubernetesObject {
  const ports = [
    { name: 'redis', port: resource.spec.port, targetPort: resource.spec.port },
    ...CLIENT_PORTS.map((kind) => ({ name: kind, port: HOST_PORTS[kind], targetPort: kind })),
  ];
  return buildObject('v1', 'Service', ownedMeta(resource, name, 'storage'), {
    spec: { ...fields, ...DUAL_STACK, selector: getSelector(resource, 'storage'), ports },
  });
}

/** Exposes the standalone and single-node ports, which never send a client to a pod name that it cannot resolve. */
function buildExternalService(resource: Undermoon): KubernetesObject[] {
  const { externalAccess } = resource.spec;
  if (externalAccess === undefined) return [];
  const { type, annotations, loadBalancerSourceRanges, clusterAddress } = externalAccess;
  const meta = {
    ...ownedMeta(resource, getObjectNames(resource).external, 'storage'),
    annotations,
  };
  const ports: Json[] = [{ name: 'redis', port: EXTERNAL_PORT, targetPort: 'standalone' }];
  if (clusterAddress !== undefined) {
    const port = Number(clusterAddress.split(':').at(-1));
    // A named target leaves out the pods that a rollout has yet to replace.
    const nodePort = type === 'NodePort' ? { nodePort: port } : {};
    ports.push({ name: 'cluster', port, targetPort: 'single-node', ...nodePort });
  }
  const selector = getSelector(resource, 'storage');
  return [
    buildObject('v1', 'Service', meta, {
      spec: { type, ...DUAL_STACK, selector, ports, loadBalancerSourceRanges },
    }),
  ];
}

function storageSet(resource: Undermoon, side: Side, replicas: number): KubernetesObject {
  const { persistence } = resource.spec;
  const selector = { ...getSelector(resource, 'storage'), 'undermoon.io/side': side };
  const metadata = {
    ...ownedMeta(resource, storageSetName(resource, side), 'storage'),
    annotations: { [MAX_MEMORY_ANNOTATION]: `${resource.spec.maxMemory}` },
  };
  return buildObject('apps/v1', 'StatefulSet', metadata, {
    spec: {
      replicas,
      serviceName: getObjectNames(resource).storage,
      podManagementPolicy: 'Parallel',
      // The operator deletes each pod itself, after its proxy has been drained.
      updateStrategy: { type: 'OnDelete' },
      selector: { matchLabels: selector },
      template: {
        metadata: buildPodMetadata(resource, selector),
        spec: podSpec(resource),
      },
      ...(persistence.enabled ? { volumeClaimTemplates: [claimTemplate(resource)] } : {}),
    },
  });
}

function claimTemplate({ spec }: Undermoon): Json {
  const { size, storageClassName } = spec.persistence;
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: DATA_VOLUME },
    spec: {
      accessModes: ['ReadWriteOnce'],
      resources: { requests: { storage: size } },
      ...(storageClassName === undefined ? {} : { storageClassName }),
    },
  };
}

function podSpec(resource: Undermoon): Json {
  const { persistence } = resource.spec;
  const skipDrain = fieldRef(`metadata.annotations['${SKIP_DRAIN_ANNOTATION}']`);
  return {
    ...buildPodDefaults(resource),
    automountServiceAccountToken: false,
    terminationGracePeriodSeconds: GRACE_SECONDS,
    affinity: buildAffinity(resource),
    // Sidecars start before the proxy and stop after it, so Redis is still up while the proxy drains.
    initContainers: getLayout(resource).redisPorts.map((port, index) =>
      redisContainer(resource, port, index + 1),
    ),
    containers: [proxyContainer(resource), ...resource.spec.sidecars],
    volumes: [
      buildSecretVolume(resource, [
        'password',
        'control-password',
        'redis-password',
        'broker-token',
      ]),
      buildSecretVolume(resource, ['redis-password'], REDIS_SECRETS_VOLUME),
      { name: SOCKET_VOLUME, emptyDir: { medium: 'Memory' } },
      { name: POD_MOUNT.name, downwardAPI: { items: [{ path: 'skip-drain', ...skipDrain }] } },
      ...(persistence.enabled ? [] : [{ name: DATA_VOLUME, emptyDir: {} }]),
    ],
  };
}

/** Keeps the pods of a shard or chunk (same ordinal) on different nodes and, if possible, in different zones. */
function buildAffinity(resource: Undermoon): Json {
  const sameOrdinal = (topologyKey: string): Json => ({
    topologyKey,
    labelSelector: { matchLabels: getSelector(resource, 'storage') },
    matchLabelKeys: ['apps.kubernetes.io/pod-index'],
  });
  const isRequired = resource.spec.separateNodes === 'Required';
  const preferences = [
    ...(isRequired
      ? []
      : [{ weight: 100, podAffinityTerm: sameOrdinal('kubernetes.io/hostname') }]),
    { weight: 50, podAffinityTerm: sameOrdinal(ZONE_LABEL) },
  ];
  return mergeAffinity(
    resource,
    isRequired ? [sameOrdinal('kubernetes.io/hostname')] : [],
    preferences,
  );
}

function proxyContainer(resource: Undermoon): Json {
  const { port, tls, externalAccess: { clusterAddress } = {} } = resource.spec;
  const broker = `${serviceHost(resource, getObjectNames(resource).broker)}:${HOST_PORTS.broker}`;
  const host = proxyHost(resource, '$(POD_NAME)');
  const first = proxyHost(resource, `${storageSetName(resource, 'a')}-0`);
  return {
    name: 'proxy',
    ...buildContainerDefaults(resource, 'proxy'),
    command: ['undermoon-proxy'],
    env: buildEnv(resource, 'proxy', {
      POD_NAME: fieldRef('metadata.name'),
      UNDERMOON_ADDRESS: wildcardAddress(port),
      UNDERMOON_READY_ADDRESS: wildcardAddress(HOST_PORTS.ready),
      ...Object.fromEntries(
        CLIENT_PORTS.map((name) => [
          `UNDERMOON_${name.toUpperCase()}_ADDRESS`,
          wildcardAddress(HOST_PORTS[name]),
        ]),
      ),
      UNDERMOON_ANNOUNCE_ADDRESS: `${host}:${port}`,
      UNDERMOON_ANNOUNCE_REPLICA_ADDRESS: `${host}:${HOST_PORTS.replica}`,
      ...(clusterAddress !== undefined && {
        UNDERMOON_SINGLE_NODE_ADDRESS: wildcardAddress(SINGLE_NODE_PORT),
        UNDERMOON_ANNOUNCE_SINGLE_NODE_ADDRESS: clusterAddress,
      }),
      UNDERMOON_DEFAULT_REDIRECTION_ADDRESS: `${first}:${port}`,
      UNDERMOON_PASSWORD_FILE: getSecretPath('password'),
      UNDERMOON_CONTROL_PASSWORD_FILE: getSecretPath('control-password'),
      UNDERMOON_BACKEND_PASSWORD_FILE: getSecretPath('redis-password'),
      ...(tls === undefined
        ? {}
        : {
            UNDERMOON_BACKEND_TLS: 'true',
            UNDERMOON_BACKEND_SOCKET_PATH: getSocketPath('{port}'),
          }),
      // Used by the drain command in the preStop hook.
      UNDERMOON_BROKER: `${tls === undefined ? 'http' : 'https'}://${broker}`,
      UNDERMOON_BROKER_TOKEN_FILE: getSecretPath('broker-token'),
    }),
    volumeMounts: [
      mountSecrets(),
      { name: SOCKET_VOLUME, mountPath: SOCKET_DIRECTORY, readOnly: true },
      POD_MOUNT,
    ],
    ports: [
      { name: 'redis', containerPort: port },
      { name: 'control', containerPort: getControlPort(port) },
      METRICS_PORT,
      ...CLIENT_PORTS.map((name) => ({ name, containerPort: HOST_PORTS[name] })),
      ...(clusterAddress === undefined
        ? []
        : [{ name: 'single-node', containerPort: SINGLE_NODE_PORT }]),
    ],
    // The operator registers a proxy only once it listens. Otherwise the coordinators would report it as down.
    startupProbe: {
      tcpSocket: { port },
      periodSeconds: 1,
      timeoutSeconds: 5,
      failureThreshold: 300,
    },
    // Four failures span more than the failure timeout, so a stall does not take the pod out of its Service.
    readinessProbe: {
      httpGet: { port: HOST_PORTS.ready },
      periodSeconds: 2,
      timeoutSeconds: 2,
      failureThreshold: 4,
    },
    livenessProbe: LIVENESS_PROBE,
    lifecycle: { preStop: { exec: { command: ['sh', '-c', drainCommand(port)] } } },
  };
}

// Kubernetes does not expand variables in hook commands, so the command runs in a shell.
const drainCommand = (port: number): string =>
  `[ -s ${POD_MOUNT.mountPath}/skip-drain ] || exec undermoon proxy drain "\${UNDERMOON_ANNOUNCE_ADDRESS%:*}:${port}" --wait ${DRAIN_SECONDS}`;

/** Returns the `maxMemory` (in MB) of the spec that a StatefulSet was built from, or `null` if it runs no Redis. */
export function readMaxMemory({ metadata }: KubernetesObject): number | null {
  const text = metadata.annotations?.[MAX_MEMORY_ANNOTATION];
  return text === undefined ? null : Number(text);
}

/** Lists the Redis parameters that the resource puts on the command line, and that clients therefore must not change. */
export const listRedisParameters = (resource: Undermoon): readonly string[] => [
  'appendonly',
  'save',
  ...resource.spec.redisArgs.flatMap((arg) => /^--([\w.-]+)/.exec(arg)?.[1] ?? []),
];

function redisContainer(resource: Undermoon, port: number, number: number): Json {
  const { persistence, redisArgs, tls } = resource.spec;
  const name = `redis-${number}`;
  const flags = {
    ...(tls === undefined ? { port: String(port) } : buildRedisTlsFlags(port)),
    ...deriveRedisSettings({ isPersistent: persistence.enabled, release: OLDEST_RELEASE }),
  };
  return {
    name,
    ...buildContainerDefaults(resource, 'redis'),
    restartPolicy: 'Always',
    command: buildRedisCommand(name, port, tls !== undefined),
    args: [...formatRedisFlags(flags), ...redisArgs],
    ports: [{ name, containerPort: port }],
    volumeMounts: [
      { name: DATA_VOLUME, mountPath: '/data' },
      { name: SOCKET_VOLUME, mountPath: SOCKET_DIRECTORY },
      mountSecrets(REDIS_SECRETS_VOLUME),
    ],
  };
}

const buildRedisTlsFlags = (port: number): Readonly<Record<string, string>> => ({
  port: '0',
  'tls-port': String(port),
  'tls-cert-file': getSecretPath('tls.crt'),
  'tls-key-file': getSecretPath('tls.key'),
  'tls-ca-cert-file': getSecretPath('ca.crt'),
  'tls-auth-clients': 'no',
  'tls-replication': 'yes',
});
