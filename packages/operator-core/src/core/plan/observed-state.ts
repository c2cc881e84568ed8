import type { ClusterMemory, MetaStore, ReportedProblem, RoleStatus } from '@undermoon/broker-api';
import type { KubernetesObject } from '@undermoon/kubernetes-client';
import * as z from 'zod';
import { readMaxMemory } from '../objects/storage.ts';
import type { Undermoon } from '../resource.ts';

/** Whether `spec.image` can run this operator's pod templates. It is `unknown` until a broker of that image has responded. */
export type ImageSupport = 'supported' | 'too-old' | 'unknown';

/** The observed state of a pod. */
export interface ObservedPod {
  readonly name: string;
  readonly uid: string | undefined;
  readonly component: string | undefined;
  /** The StatefulSet ordinal at the end of the pod name. */
  readonly ordinal: number;
  readonly node: string | null;
  readonly ip: string | null;
  /** Creation time in Unix milliseconds. */
  readonly createdAt: number;
  /** True once all containers have passed their startup probes. */
  readonly isRunning: boolean;
  readonly isReady: boolean;
  /** True if a storage pod's proxy and Redis servers are ready, and only a container from `spec.sidecars` is not. */
  readonly isWaitingForSidecar: boolean;
  /** End of the deletion grace period in Unix milliseconds, or `null` if the pod is not terminating. */
  readonly deletionDeadline: number | null;
  /** Revision hash of the template that the pod was created from. */
  readonly revision: string | undefined;
  /** The reason Kubernetes gives for not scheduling, starting or restarting the pod, or `null` if there is none. */
  readonly problem: string | null;
  /** True if any container has ever run, so that the pod may hold data. */
  readonly hasStarted: boolean;
  /** True if a Redis container has a memory limit, also one from a LimitRange. */
  readonly hasMemoryLimit: boolean;
  /** Names of the containers whose most recent termination was `OOMKilled`. */
  readonly oomKilled: readonly string[];
}

/** The observed state of a StatefulSet or Deployment. */
export interface ObservedWorkload {
  readonly name: string;
  readonly replicas: number;
  /** True if the controller has observed the current template and no rollout is in progress. */
  readonly isUpdated: boolean;
  /** True if all replicas exist, are up to date and are ready. */
  readonly isSettled: boolean;
  /** Revision of the current template, or `null` until the controller has observed it. */
  readonly revision: string | null;
  /** The image of the template's first container. */
  readonly image: string | undefined;
  /** `maxMemory` of the spec that the template was built from, in MB, or `null` if the pods run no Redis. */
  readonly maxMemory: number | null;
}

/** The observed state of a PersistentVolumeClaim. */
export interface ObservedClaim {
  readonly name: string;
  readonly uid: string | undefined;
  /** Name of the pod that mounts the claim. */
  readonly pod: string;
}

/** A node on which the cluster's pods can be scheduled, provided that it has the capacity. */
export interface AvailableNode {
  readonly name: string;
  /** Time at which it became ready, in Unix milliseconds. */
  readonly readySince: number;
}

/** The observed state of a cluster. It is the only input to planning. */
export interface ObservedState {
  readonly resource: Undermoon;
  /** Time of the observation, in Unix milliseconds. */
  readonly now: number;
  readonly pods: readonly ObservedPod[];
  readonly sets: readonly ObservedWorkload[];
  readonly claims: readonly ObservedClaim[];
  /** Readiness of the nodes that host terminating pods, by node name. */
  readonly nodes: ReadonlyMap<string, boolean>;
  /** Fetched only while all brokers or all coordinators share a node. */
  readonly availableNodes: readonly AvailableNode[];
  /** The reason why pods cannot mount their credentials or certificates, or `null` if they can. */
  readonly secretProblem: string | null;
  /** The reason why the API server rejects the pods or claims of a workload, or `null` if it does not. */
  readonly creationFailure: string | null;
  /** Broker metadata, fetched before the pods were listed, or `null` if no broker responded. */
  readonly store: MetaStore | null;
  readonly imageSupport: ImageSupport;
  /** The progress of the cluster as a standby, or `null` if it is none or that is unknown. */
  readonly standby: RoleStatus | null;
  /** What the broker's monitor reports, as in `undermoon status`. Empty if unknown. */
  readonly problems: readonly Pick<ReportedProblem, 'code' | 'subject' | 'message'>[];
  /** Memory usage of the masters, or `null` if unknown. Fetched only while the cluster is shrinking. */
  readonly memory: ClusterMemory | null;
}

const conditionsSchema = z
  .array(z.object({ type: z.string(), status: z.string(), message: z.string().optional() }))
  .default([]);

const terminatedSchema = z
  .object({ reason: z.string().default('Error'), message: z.string().optional() })
  .optional();

const containersSchema = z
  .array(
    z.object({
      name: z.string(),
      started: z.boolean().optional(),
      ready: z.boolean().default(false),
      restartCount: z.number().default(0),
      lastState: z.object({ terminated: terminatedSchema }).default({}),
      state: z
        .object({
          waiting: z
            .object({ reason: z.string().optional(), message: z.string().optional() })
            .optional(),
          running: z.unknown().optional(),
          terminated: terminatedSchema,
        })
        .default({}),
    }),
  )
  .default([]);

const limitsSchema = z.object({ limits: z.record(z.string(), z.unknown()).optional() }).optional();

const podSchema = z.object({
  spec: z.object({
    nodeName: z.string().optional(),
    initContainers: z.array(z.object({ resources: limitsSchema })).default([]),
  }),
  status: z.object({
    phase: z.string().optional(),
    podIP: z.string().optional(),
    conditions: conditionsSchema,
    containerStatuses: containersSchema,
    initContainerStatuses: containersSchema,
  }),
});

/** Waiting reasons that are part of a normal pod start. */
const NORMAL_WAITING_REASONS: ReadonlySet<string> = new Set([
  'ContainerCreating',
  'PodInitializing',
]);

type ContainerStatus = z.infer<typeof containersSchema>[number];

const isOomKilled = ({ state, lastState }: ContainerStatus): boolean =>
  (state.terminated ?? lastState.terminated)?.reason === 'OOMKilled';

/** Explains why a container cannot start or keeps exiting. A single exit is not a problem, as it restarts at once. */
function findContainerProblem(container: ContainerStatus): string | null {
  const { name, state, restartCount } = container;
  const { waiting, terminated } = state;
  const isStuck = !NORMAL_WAITING_REASONS.has(waiting?.reason ?? 'PodInitializing');
  const isCrashing =
    terminated !== undefined && terminated.reason !== 'Completed' && restartCount > 0;
  if (!isStuck && !isCrashing) return null;
  if (isOomKilled(container)) return `${name}: OOMKilled`;
  return `${name}: ${waiting?.reason ?? terminated?.reason ?? ''} ${waiting?.message ?? ''}`.trim();
}

function isWaitingForSidecar({
  containerStatuses,
  initContainerStatuses,
}: z.infer<typeof podSchema>['status']): boolean {
  return (
    initContainerStatuses.every(({ ready }) => ready) &&
    containerStatuses.some(({ name, ready }) => name === 'proxy' && ready) &&
    containerStatuses.some(({ ready }) => !ready)
  );
}

/** Extracts the state of a pod. `parseTime` converts a timestamp to Unix milliseconds. */
export function parsePod(
  object: KubernetesObject,
  parseTime: (text: string) => number,
): ObservedPod {
  const { name, uid, labels, creationTimestamp = null, deletionTimestamp } = object.metadata;
  const { spec, status } = podSchema.parse(object);
  const containers = [...status.initContainerStatuses, ...status.containerStatuses];
  const problem = containers.map(findContainerProblem).find((each) => each !== null);
  const condition = (type: string): z.infer<typeof conditionsSchema>[number] | undefined =>
    status.conditions.find((entry) => entry.type === type);
  const scheduled = condition('PodScheduled');
  const unscheduled = scheduled?.status === 'False' ? (scheduled.message ?? 'unschedulable') : null;
  return {
    name,
    uid,
    component: labels?.['app.kubernetes.io/component'],
    ordinal: parseOrdinal(name),
    node: spec.nodeName ?? null,
    ip: status.podIP ?? null,
    createdAt: creationTimestamp === null ? 0 : parseTime(creationTimestamp),
    isRunning:
      status.phase === 'Running' &&
      status.containerStatuses.every(({ started }) => started === true),
    isReady: condition('Ready')?.status === 'True',
    isWaitingForSidecar: isWaitingForSidecar(status),
    deletionDeadline: deletionTimestamp === undefined ? null : parseTime(deletionTimestamp),
    revision: labels?.['controller-revision-hash'],
    problem: problem ?? unscheduled,
    hasStarted: containers.some(
      ({ state, lastState, restartCount }) =>
        state.waiting === undefined || lastState.terminated !== undefined || restartCount > 0,
    ),
    hasMemoryLimit: spec.initContainers.some(({ resources }) => resources?.limits?.['memory']),
    oomKilled: containers.filter(isOomKilled).map((container) => container.name),
  };
}

/** Checks whether all containers of a pod have exited for good. */
export const hasFinished = (pod: KubernetesObject): boolean =>
  ['Succeeded', 'Failed'].includes(podSchema.parse(pod).status.phase ?? '');

const ERROR_LINES = 3;

/** Returns the last lines of a container that has failed, or `null` if none has. */
export function findLastError(pod: KubernetesObject): string | null {
  const { status } = podSchema.parse(pod);
  const containers = [...status.containerStatuses, ...status.initContainerStatuses];
  // A restore that loses its scratch server reports only a closed connection.
  const killed = containers.find(isOomKilled);
  if (killed !== undefined) return `${killed.name}: OOMKilled`;
  for (const { name, state, lastState } of containers) {
    const { reason = 'Completed', message = reason } =
      state.terminated ?? lastState.terminated ?? {};
    if (reason === 'Completed') continue;
    return `${name}: ${message.trim().split('\n').slice(-ERROR_LINES).join(' ')}`;
  }
  return null;
}

const setSchema = z.object({
  metadata: z.object({ generation: z.number().default(0) }),
  spec: z.object({
    replicas: z.number().default(1),
    updateStrategy: z.object({ type: z.string().optional() }).optional(),
    template: z
      .object({ spec: z.object({ containers: z.array(z.object({ image: z.string() })) }) })
      .optional(),
  }),
  status: z
    .object({
      observedGeneration: z.number().optional(),
      replicas: z.number().default(0),
      readyReplicas: z.number().default(0),
      updatedReplicas: z.number().default(0),
      currentRevision: z.string().optional(),
      updateRevision: z.string().optional(),
    })
    .default({ replicas: 0, readyReplicas: 0, updatedReplicas: 0 }),
});

/** Extracts the state of a StatefulSet or Deployment. */
export function parseWorkload(object: KubernetesObject): ObservedWorkload {
  const { metadata, spec, status } = setSchema.parse(object);
  const isObserved = (status.observedGeneration ?? -1) >= metadata.generation;
  // With the OnDelete strategy, Kubernetes never advances `currentRevision`.
  const isReplacing =
    object.kind === 'Deployment'
      ? status.updatedReplicas < status.replicas
      : spec.updateStrategy?.type !== 'OnDelete' &&
        status.currentRevision !== status.updateRevision;
  const counts = [status.replicas, status.readyReplicas, status.updatedReplicas];
  return {
    name: object.metadata.name,
    replicas: spec.replicas,
    isUpdated: isObserved && !isReplacing,
    isSettled: isObserved && counts.every((count) => count === spec.replicas),
    revision: isObserved ? (status.updateRevision ?? null) : null,
    image: spec.template?.spec.containers[0]?.image,
    maxMemory: readMaxMemory(object),
  };
}

/** Extracts the state of a storage pod's claim, which is named `<volume>-<pod>`. */
export function parseClaim(object: KubernetesObject): ObservedClaim {
  const { name, uid } = object.metadata;
  return { name, uid, pod: name.slice(name.indexOf('-') + 1) };
}

/** Checks whether a node's Ready condition is true. */
export function isNodeReady(object: KubernetesObject): boolean {
  const { status } = z.object({ status: z.object({ conditions: conditionsSchema }) }).parse(object);
  return status.conditions.some(({ type, status: is }) => type === 'Ready' && is === 'True');
}

const parseOrdinal = (name: string): number => Number(name.slice(name.lastIndexOf('-') + 1));
