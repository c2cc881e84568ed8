import { HOST_PORTS } from '@undermoon/cluster-meta';
import type { ContainerType, Undermoon } from '../resource.ts';
import { buildTlsVariables } from './secrets.ts';

type Json = Readonly<Record<string, unknown>>;

/** Environment variables by name. Each value is a literal string or a `valueFrom` source. */
type Variables = Readonly<Record<string, string | Json>>;

/**
 * On a busy node, a container gets CPU time in proportion to its request. With too little, proxies miss lease renewals
 * and replicas lag. docs/reference/kubernetes.md has the measurements. The memory of Redis does not cover its data.
 */
const DEFAULT_REQUESTS: Readonly<Record<ContainerType, Json>> = {
  proxy: { cpu: '150m', memory: '160Mi' },
  redis: { cpu: '100m', memory: '64Mi' },
  broker: { cpu: '100m', memory: '128Mi' },
  coordinator: { cpu: '100m', memory: '128Mi' },
  backup: { cpu: '100m', memory: '128Mi' },
};

/** All containers run as the user of the undermoon image. The Redis images work with any user. */
const USER = 1000;

/** The container port of `/metrics`. The chart's PodMonitor selects it by name. */
export const METRICS_PORT: Json = { name: 'metrics', containerPort: HOST_PORTS.proxyMetrics };

/**
 * Restarts a container whose event loop has not run for a minute. It depends on no other process, so a slow Redis
 * server or broker cannot fail it. A process that hangs would not use a grace period.
 */
export const LIVENESS_PROBE: Json = {
  httpGet: { path: '/healthz', port: HOST_PORTS.proxyMetrics },
  periodSeconds: 10,
  timeoutSeconds: 10,
  failureThreshold: 6,
  terminationGracePeriodSeconds: 1,
};

/** Builds the pod spec fields shared by all components. */
export function buildPodDefaults({ spec }: Undermoon): Json {
  return {
    securityContext: {
      runAsNonRoot: true,
      runAsUser: USER,
      runAsGroup: USER,
      fsGroup: USER,
      fsGroupChangePolicy: 'OnRootMismatch',
      seccompProfile: { type: 'RuntimeDefault' },
    },
    enableServiceLinks: false,
    ...omitEmpty({
      nodeSelector: spec.nodeSelector,
      tolerations: spec.tolerations,
      imagePullSecrets: spec.imagePullSecrets,
    }),
    ...(spec.priorityClassName === undefined ? {} : { priorityClassName: spec.priorityClassName }),
  };
}

/** Builds the metadata of a pod template. */
export const buildPodMetadata = ({ spec }: Undermoon, labels: Json): Json => ({
  labels,
  ...omitEmpty({ annotations: spec.podAnnotations }),
});

/** Adds the operator's anti-affinity terms to `spec.affinity`, which therefore cannot remove them. */
export function mergeAffinity(
  { spec }: Undermoon,
  required: readonly Json[],
  preferred: readonly Json[],
): Json {
  const own = spec.affinity.podAntiAffinity;
  const podAntiAffinity = omitEmpty({
    requiredDuringSchedulingIgnoredDuringExecution: [
      ...required,
      ...(own?.requiredDuringSchedulingIgnoredDuringExecution ?? []),
    ],
    preferredDuringSchedulingIgnoredDuringExecution: [
      ...preferred,
      ...(own?.preferredDuringSchedulingIgnoredDuringExecution ?? []),
    ],
  });
  return { ...spec.affinity, podAntiAffinity };
}

/** Builds the container fields shared by all containers. */
export function buildContainerDefaults({ spec }: Undermoon, part: ContainerType): Json {
  return {
    image: part === 'redis' ? spec.redisImage : spec.image,
    imagePullPolicy: spec.imagePullPolicy,
    securityContext: {
      allowPrivilegeEscalation: false,
      readOnlyRootFilesystem: true,
      capabilities: { drop: ['ALL'] },
    },
    resources: spec.resources[part] ?? { requests: DEFAULT_REQUESTS[part] },
  };
}

/** Builds a container's `env` list. Entries in `spec.settings` override `variables`. */
export function buildEnv(
  resource: Undermoon,
  part: 'proxy' | 'broker' | 'coordinator',
  variables: Variables,
): readonly Json[] {
  const all: Record<string, string | Json> = {
    ...variables,
    UNDERMOON_INSTALLATION: `kubernetes/${resource.namespace}/${resource.name}`,
    UNDERMOON_METRICS_ADDRESS: wildcardAddress(HOST_PORTS.proxyMetrics),
    ...buildTlsVariables(resource),
  };
  for (const [key, value] of Object.entries(resource.spec.settings[part] ?? {})) {
    all[`UNDERMOON_${key.toUpperCase()}`] = value;
  }
  return Object.entries(all).map(([name, value]) =>
    typeof value === 'string' ? { name, value } : { name, valueFrom: value },
  );
}

/** Refers to a field of the pod through the downward API. */
export const fieldRef = (fieldPath: string): Json => ({
  fieldRef: { apiVersion: 'v1', fieldPath },
});

/** Returns the address for listening on all IPv4 interfaces. */
export const wildcardAddress = (port: number): string => `0.0.0.0:${port}`;

function omitEmpty(fields: Readonly<Record<string, object>>): Json {
  return Object.fromEntries(
    Object.entries(fields).filter(([, value]) => Object.keys(value).length > 0),
  );
}
