import { HOST_PORTS } from '@undermoon/cluster-meta';
import type { ContainerType, Undermoon, UndermoonSpec } from '../resource.ts';
import { buildTlsVariables } from './secrets.ts';

type Json = Readonly<Record<string, unknown>>;

/** Environment variables by name. Each value is a literal string or a `valueFrom` source. */
type Variables = Readonly<Record<string, string | Json>>;

/**
 * On a busy node, a container gets CPU time in proportion to its request. With too little, proxies miss lease renewals
 * and replicas lag. docs/guides/kubernetes.md has the measurements. Redis requests memory for its data on top.
 */
const DEFAULT_REQUESTS: Readonly<Record<ContainerType, { cpu: string; memoryMiB: number }>> = {
  proxy: { cpu: '150m', memoryMiB: 160 },
  redis: { cpu: '100m', memoryMiB: 64 },
  broker: { cpu: '100m', memoryMiB: 288 },
  coordinator: { cpu: '100m', memoryMiB: 128 },
  backup: { cpu: '100m', memoryMiB: 128 },
};

/** Leaves room for what `maxmemory` does not count: fragmentation, and the buffers and copied pages of a full sync. */
const REQUEST_PER_MAX_MEMORY = 1.25;

/** The user of the undermoon image. The Redis images would run as root, and both work with any user. */
const DEFAULT_USER: Json = { runAsUser: 1000, runAsGroup: 1000 };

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
  const { podSecurityContext = DEFAULT_USER } = spec;
  return {
    securityContext: {
      runAsNonRoot: true,
      // Only this group can read the Secrets and write to the volumes. A platform that assigns the user also assigns it.
      fsGroup: podSecurityContext['runAsUser'],
      fsGroupChangePolicy: 'OnRootMismatch',
      seccompProfile: { type: 'RuntimeDefault' },
      ...podSecurityContext,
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

/** Builds the metadata of a pod template. `spec.podLabels` cannot override the `labels` that select the pod. */
export const buildPodMetadata = ({ spec }: Undermoon, labels: Json): Json => ({
  labels: { ...spec.podLabels, ...labels },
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
    resources: buildResources(spec, part),
  };
}

/**
 * Adds the default request of each resource for which the spec has neither a request nor a limit. A default could
 * exceed a limit, which Kubernetes rejects. Without one, Kubernetes requests the limit.
 */
function buildResources({ resources, maxMemory }: UndermoonSpec, part: ContainerType): Json {
  const { requests, limits = {} } = resources[part] ?? {};
  const { cpu, memoryMiB } = DEFAULT_REQUESTS[part];
  const size = memoryMiB + (part === 'redis' ? Math.ceil(maxMemory * REQUEST_PER_MAX_MEMORY) : 0);
  // The API server stores this form. Any other would look like a difference in every pass.
  const memory = size % 1024 === 0 ? `${size / 1024}Gi` : `${size}Mi`;
  const defaults = Object.entries({ cpu, memory }).filter(([name]) => !(name in limits));
  return { ...resources[part], requests: { ...Object.fromEntries(defaults), ...requests } };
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

/** Returns the address for listening on all interfaces, with IPv4 and, if the node has it, IPv6. */
export const wildcardAddress = (port: number): string => `[::]:${port}`;

function omitEmpty(fields: Readonly<Record<string, object>>): Json {
  return Object.fromEntries(
    Object.entries(fields).filter(([, value]) => Object.keys(value).length > 0),
  );
}
