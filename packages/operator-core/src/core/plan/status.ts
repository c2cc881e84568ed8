import type { StoredCluster } from '@undermoon/broker-api';
import { getMaster } from '@undermoon/broker-api/internal';
import * as z from 'zod';
import { getSelector } from '../names.ts';
import type { BackupPlan, RestoreStage } from '../objects/desired.ts';
import type { Undermoon } from '../resource.ts';
import {
  countPods,
  getLayout,
  getSetSizes,
  getShape,
  listStoragePods,
  type Shape,
} from '../shape.ts';
import {
  findCluster,
  getCurrentShape,
  getRole,
  isMigrating,
  isOutdated,
  isShapeReached,
  listMembers,
  type Member,
} from './members.ts';
import type { ObservedPod, ObservedState } from './observed-state.ts';
import { hasRedisSettings } from './redis-settings.ts';
import { findRedundancyProblem } from './separation.ts';
import { isOnlyServer, mayHoldOnlyCopy, wasCreated } from './steps.ts';

/** A standard Kubernetes status condition. */
export interface Condition {
  readonly type: string;
  readonly status: 'True' | 'False';
  readonly reason: string;
  readonly message: string;
  readonly lastTransitionTime: string;
  readonly observedGeneration: number;
}

/** The `status` of an `Undermoon` resource. */
export interface UndermoonStatus {
  readonly observedGeneration: number;
  readonly phase: string;
  readonly message: string;
  readonly selector: string;
  /** `chunks` or `shards`. It never changes. */
  readonly layout: string;
  /** The current number of shards. A chunk has two. */
  readonly shards: number;
  /** The fewest replicas that any shard has, whether or not they are in sync. */
  readonly replicasPerShard: number;
  /** The current size in the unit of `kubectl scale`: chunks or shards. */
  readonly scale: number;
  readonly readyPods: string;
  readonly created: boolean;
  readonly restore: RestoreStage;
  /** `primary`, `fenced`, `demoted` or `standby`. Empty until the cluster exists. */
  readonly role: string;
  /** The value of `spec.standby.location` once the cluster has been its standby, and otherwise empty. */
  readonly standbyLocation: string;
  /** The age of a standby's point in whole seconds, such as `1s`, or empty if it has none. */
  readonly standbyLag: string;
  /** The ACL users that the operator manages. */
  readonly users: readonly string[];
  readonly conditions: readonly Condition[];
}

interface Summary {
  readonly phase: string;
  readonly message: string;
}

/** A condition without its history. */
export interface Finding {
  readonly type: string;
  readonly is: boolean;
  readonly phase: string;
  readonly message: string;
}

/** The outcome of reconciling `spec.users`. */
export interface UserReport {
  /** `Synced` if the broker has every user of the spec. */
  readonly reason: 'Synced' | 'Pending' | 'InvalidUser' | 'BrokerError';
  readonly message: string;
  /** The new value of `status.users`. */
  readonly managed: readonly string[];
}

/** The state of `spec.backup` and `spec.restore`. */
export interface BackupProgress extends Pick<BackupPlan, 'stage' | 'isRestoring'> {
  /** `Restored` and `ArchiverRunning`, each only if its field is set. `phase` becomes the reason. */
  readonly conditions: readonly Finding[];
}

/** The state of `spec.standby`. */
export interface StandbyProgress {
  /** The new value of `status.standbyLocation`. */
  readonly followed: string;
  /** `StandbyReady`, or `null` if the cluster neither is a standby nor has that field. */
  readonly condition: Finding | null;
}

/** The outcome of the actions taken in a reconcile pass. */
export interface ReconcileActions {
  /** Error message of the step that failed, or `null` if none did. */
  readonly stepError: string | null;
  /** The API server's reason for rejecting an object, or `null` if it accepted all. */
  readonly rejection: string | null;
  /** True if objects were applied, which makes their observed state stale. */
  readonly hasChanged: boolean;
  /** The reason the cluster was not shrunk as requested, or `null`. */
  readonly tooSmall: string | null;
  readonly users: UserReport;
  readonly backup: BackupProgress;
  readonly standby: StandbyProgress;
  /** `VolumesSized`, which does not affect the phase. `null` without persistence. */
  readonly volumes: Finding | null;
}

/** Checks whether a phase is one in which the cluster is as its spec says. */
export const isReadyPhase = (phase: string): boolean => phase === 'Ready' || phase === 'Standby';

/** Computes the status of a resource. `time` is the current time as an RFC 3339 timestamp. */
export function computeStatus(
  state: ObservedState,
  actions: ReconcileActions,
  time: string,
): UndermoonStatus {
  const { resource } = state;
  const members = listMembers(state);
  const cluster = findCluster(state);
  const ready = members.filter((member) => isUp(state, member)).length;
  const layout = getLayout(resource);
  const shape = state.store === null ? getRecordedShape(resource) : getCurrentShape(state);
  const found = summarize(state, actions);
  // A cluster that has never been ready is still starting rather than degraded.
  const isStarting = ['Starting', undefined].some((phase) => phase === resource.status['phase']);
  const summary =
    isStarting && found.phase === 'Degraded' ? { ...found, phase: 'Starting' } : found;
  const lagMs = state.standby?.lagMs ?? null;
  const { reason, message } = actions.users;
  const phases: readonly [string, boolean][] = [
    ['Ready', isReadyPhase(summary.phase)],
    ['Available', isServing(state) && !isRestoring(state, actions)],
    ['Progressing', ['Starting', 'Restoring', 'Scaling', 'Upgrading'].includes(summary.phase)],
    ['Degraded', summary.phase === 'Degraded'],
  ];
  return {
    observedGeneration: resource.generation,
    ...summary,
    selector: Object.entries(getSelector(resource, 'storage'))
      .map(([key, value]) => `${key}=${value}`)
      .join(','),
    layout: layout.name,
    shards: shape.size * layout.redisPorts.length,
    replicasPerShard: shape.replicas,
    scale: shape.size,
    readyPods: `${ready}/${Math.max(members.length, countPods(getShape(resource)))}`,
    created: wasCreated(state) || cluster !== null,
    restore: actions.backup.stage,
    role: getRole(state) ?? '',
    standbyLocation: actions.standby.followed,
    standbyLag: lagMs === null ? '' : `${Math.ceil(lagMs / 1000)}s`,
    users: actions.users.managed,
    conditions: [
      ...phases.map(([type, is]) => ({ type, is, ...summary })),
      checkMemory(state),
      checkRedundancy(state),
      // An invalid user does not affect the phase, because the cluster and its other users work.
      { type: 'UsersSynced', is: reason === 'Synced', phase: reason, message },
      ...(actions.volumes === null ? [] : [actions.volumes]),
      ...actions.backup.conditions,
      ...(actions.standby.condition === null ? [] : [actions.standby.condition]),
    ].map((finding) => buildCondition(resource, finding, time)),
  };
}

/** Returns the recorded status with the phase `Invalid`, for a resource that cannot be reconciled. */
export function computeInvalidStatus(
  recorded: Undermoon['status'],
  generation: number,
  message: string,
  time: string,
): Undermoon['status'] {
  const summary = { phase: 'Invalid', message };
  const resource = { status: recorded, generation };
  const ready = buildCondition(resource, { type: 'Ready', is: false, ...summary }, time);
  const others = parseConditions(recorded).filter(({ type }) => type !== 'Ready');
  return { ...recorded, ...summary, conditions: [ready, ...others] };
}

/** A killed container is often running again by the time anyone checks, so this lasts until its pod is replaced. */
function checkMemory(state: ObservedState): Finding {
  const [first, ...others] = state.pods.flatMap(({ name, oomKilled }) =>
    oomKilled.map((container) => `container ${container} of pod ${name}`),
  );
  const more = others.length === 0 ? '' : ` (and ${others.length} more)`;
  const message = `${first} was OOMKilled${more}; increase its memory limit in spec.resources`;
  return first === undefined
    ? { type: 'MemorySufficient', is: true, phase: 'NoOOMKills', message: '' }
    : { type: 'MemorySufficient', is: false, phase: 'OOMKilled', message };
}

/** A single point of failure does not affect the phase, so that a single-node cluster becomes ready. */
function checkRedundancy(state: ObservedState): Finding {
  const problem = findRedundancyProblem(state);
  const phase = problem === null ? 'OnSeveralNodes' : 'SinglePointOfFailure';
  return { type: 'ControlPlaneRedundant', is: problem === null, phase, message: problem ?? '' };
}

/** The broker learns of a dead node within seconds, whereas Kubernetes calls its pods ready for most of a minute. */
const isResponding = ({ store }: ObservedState, { isReady, address }: Member): boolean =>
  isReady && !store?.failures.has(address) && !store?.failedProxies.has(address);

/** Kubernetes also calls a terminating pod ready. It serves until it has handed over its masters, but is about to go. */
const isUp = (state: ObservedState, member: Member): boolean =>
  isResponding(state, member) && member.pod.deletionDeadline === null;

/** Says why clients cannot use a shard. Its pods can be up meanwhile, as during a long script. */
const findOutage = ({ problems }: ObservedState): string | undefined =>
  problems.find(({ code }) => code === 'SHARD_UNAVAILABLE')?.message;

/** Checks whether all slots are served, for which every pod that hosts masters must be up. Without broker metadata, all pods must be. */
function isServing(state: ObservedState): boolean {
  if (getRole(state) === 'standby') return false;
  const shards = findCluster(state)?.shards ?? [];
  const ready = listMembers(state).filter((member) => isResponding(state, member));
  if (state.store === null) {
    return (
      wasCreated(state) && ready.length >= Math.max(1, countPods(getRecordedShape(state.resource)))
    );
  }
  if (findOutage(state) !== undefined) return false;
  const addresses = new Set(ready.map(({ address }) => address));
  return shards.length > 0 && shards.every((shard) => addresses.has(getMaster(shard).proxy));
}

const countSchema = z.int().catch(0);

/** Returns the shape last recorded in the status. */
const getRecordedShape = ({ status }: Undermoon): Shape => ({
  size: countSchema.parse(status['scale']),
  replicas: countSchema.parse(status['replicasPerShard']),
});

function describeScaling(state: ObservedState, cluster: StoredCluster): string {
  if (isMigrating(cluster)) return 'slot migration in progress';
  const [from, to] = [getCurrentShape(state), getShape(state.resource)];
  if (from.size !== to.size) return `scaling from ${from.size} to ${to.size} ${cluster.layout}`;
  return from.replicas === to.replicas
    ? 'waiting for servers to sync or to be removed'
    : `scaling from ${from.replicas} to ${to.replicas} replicas per shard`;
}

/** Explains why a rollout does not continue by itself, or returns an empty string. */
function describeHeldRollout(state: ObservedState, outdated: readonly Member[]): string {
  const next = outdated.at(-1);
  if (next === undefined || getShape(state.resource).replicas > 0) return '';
  return isOnlyServer(state, next) && mayHoldOnlyCopy(state, next)
    ? `; ${next.pod.name} is not updated because it holds the only copy of its data; set replicasPerShard to 1, or delete the pod to accept the loss`
    : '';
}

function describeProblem(state: ObservedState, pod: ObservedPod): string {
  const member = listMembers(state).find((each) => each.pod === pod);
  const isKept =
    member !== undefined &&
    !pod.isWaitingForSidecar &&
    isOutdated(state, member) &&
    mayHoldOnlyCopy(state, member);
  const choice = isKept
    ? '; it is not updated because it may hold the only copy of its data; delete the pod to accept the loss'
    : '';
  return `pod ${pod.name}: ${pod.problem}${choice}`;
}

function describeUnready(state: ObservedState, member: Member | undefined): string {
  if (member === undefined) return 'a storage pod is not ready';
  const { name, isWaitingForSidecar, deletionDeadline } = member.pod;
  if (deletionDeadline !== null) return `${name} is terminating`;
  if (!member.isReady) return `${isWaitingForSidecar ? 'a sidecar of ' : ''}${name} is not ready`;
  return `${name} is ${isUp(state, member) ? 'not in sync' : 'reported as down'}`;
}

/** A restore is over once clients can log in again. */
const isRestoring = ({ resource }: ObservedState, { backup, users }: ReconcileActions): boolean =>
  backup.isRestoring ||
  (resource.status['phase'] === 'Restoring' && ['Pending', 'BrokerError'].includes(users.reason));

function summarize(state: ObservedState, actions: ReconcileActions): Summary {
  const { stepError, rejection, hasChanged, backup } = actions;
  const { resource, store, pods, secretProblem } = state;
  const { paused } = resource.spec;
  const members = listMembers(state);
  const cluster = findCluster(state);
  const errorSuffix = formatSuffix(stepError);
  if (resource.isDeleted) return { phase: 'Deleting', message: 'waiting for pods to terminate' };
  if (paused) return { phase: 'Paused', message: 'reconciliation is paused' };
  const rejected = rejection ?? state.creationFailure;
  if (rejected !== null) return { phase: 'Degraded', message: rejected };
  const stuck = pods.find(({ problem }) => problem !== null);
  const problem = stuck === undefined ? null : describeProblem(state, stuck);
  if (secretProblem !== null) {
    return { phase: 'Degraded', message: `${secretProblem}; pods cannot start without it` };
  }
  if (store === null)
    return { phase: 'Degraded', message: problem ?? `no broker is reachable${errorSuffix}` };
  const { condition: standby } = actions.standby;
  // Without this image, the standby cannot start, which would hide the reason.
  if (resource.spec.standby !== undefined && state.imageSupport === 'too-old')
    return describeOldImage(resource);
  if (cluster === null) {
    const waiting = wasCreated(state)
      ? 'metadata was lost; the broker will rebuild it once all proxies respond'
      : (standby?.message ?? 'waiting for pods to start');
    return { phase: 'Degraded', message: problem ?? `${waiting}${errorSuffix}` };
  }
  const blocked = [...store.failures].find(([, failure]) => failure.blocked.length > 0);
  if (blocked !== undefined) {
    const [address, failure] = blocked;
    const message = `failover blocked for ${address} (${failure.blocked[0]?.reason})`;
    return { phase: 'Degraded', message: problem === null ? message : `${message}; ${problem}` };
  }
  if (problem !== null) return { phase: 'Degraded', message: problem };
  if (isRestoring(state, actions)) {
    const { phase, message = '' } = backup.conditions.find(({ type }) => type === 'Restored') ?? {};
    return { phase: phase === 'Failed' ? 'Degraded' : 'Restoring', message };
  }
  const outdated = members.filter((member) => isOutdated(state, member));
  const held = describeHeldRollout(state, outdated);
  if (cluster.config.role === 'standby' && standby?.is === false) {
    const isPlanned = outdated.length > 0 && state.standby?.isRunning === true;
    const message = `${standby.message}${errorSuffix}`;
    return { phase: isPlanned ? 'Upgrading' : 'Degraded', message };
  }
  if (!isShapeReached(state)) {
    return { phase: 'Scaling', message: `${describeScaling(state, cluster)}${held}${errorSuffix}` };
  }
  const unready =
    members.find((member) => !isUp(state, member)) ?? members.find(({ isInSync }) => !isInSync);
  if (outdated.length > 0) {
    const message = `outdated pods remaining: ${outdated.length}${unready === undefined ? held : `; ${describeUnready(state, unready)}`}`;
    return { phase: 'Upgrading', message: `${message}${errorSuffix}` };
  }
  const replaced = state.sets.find(({ isUpdated }) => !isUpdated);
  // A failure changes objects too, such as the disruption budgets.
  if ((hasChanged && unready === undefined) || replaced !== undefined) {
    const what = replaced === undefined ? 'objects' : `pods of ${replaced.name}`;
    return { phase: 'Upgrading', message: `updating ${what}${errorSuffix}` };
  }
  // The pods that a scale-in has left are no failure.
  const wanted = listStoragePods(resource, getSetSizes(resource));
  if (unready !== undefined && !wanted.includes(unready.pod.name))
    return { phase: 'Scaling', message: `${describeUnready(state, unready)}${errorSuffix}` };
  if (unready !== undefined || members.length < wanted.length) {
    return { phase: 'Degraded', message: `${describeUnready(state, unready)}${errorSuffix}` };
  }
  return summarizeSettled(state, actions);
}

/** Summarizes a cluster whose pods are all up and current. */
function summarizeSettled(state: ObservedState, actions: ReconcileActions): Summary {
  const {
    stepError,
    tooSmall,
    standby: { condition: standby },
  } = actions;
  const { resource } = state;
  const role = findCluster(state)?.config.role;
  const errorSuffix = formatSuffix(stepError);
  if (!hasRedisSettings(state))
    return { phase: 'Upgrading', message: `updating Redis settings${errorSuffix}` };
  const { image } = resource.spec;
  if (state.imageSupport === 'unknown')
    return { phase: 'Upgrading', message: `waiting for the brokers to run ${image}${errorSuffix}` };
  if (state.imageSupport === 'too-old') return describeOldImage(resource);
  if (tooSmall !== null) return { phase: 'TooSmall', message: tooSmall };
  if (role === 'standby') return { phase: 'Standby', message: stepError ?? '' };
  if (role !== undefined) {
    const message = `the cluster refuses writes${standby === null ? '' : `; ${standby.message}`}`;
    return { phase: role === 'fenced' ? 'Fenced' : 'Demoted', message };
  }
  const outage = findOutage(state);
  if (outage !== undefined) return { phase: 'Degraded', message: outage };
  return { phase: 'Ready', message: stepError ?? '' };
}

const formatSuffix = (error: string | null): string => (error === null ? '' : `: ${error}`);

function describeOldImage({ spec: { image } }: Undermoon): Summary {
  const message = `${image} is too old for this operator, so pods keep their templates; set spec.image to undermoon 0.2 or later, or remove it`;
  return { phase: 'ImageTooOld', message };
}

function buildCondition(
  resource: Pick<Undermoon, 'status' | 'generation'>,
  { type, is, phase, message }: Finding,
  time: string,
): Condition {
  const status = is ? 'True' : 'False';
  const before = parseConditions(resource.status).find((condition) => condition.type === type);
  const since = before?.status === status ? before.lastTransitionTime : undefined;
  return {
    type,
    status,
    reason: phase,
    message,
    lastTransitionTime: since ?? time,
    observedGeneration: resource.generation,
  };
}

const conditionsSchema = z
  .array(z.looseObject({ type: z.string(), status: z.string(), lastTransitionTime: z.string() }))
  .catch([]);

const parseConditions = (status: Undermoon['status']): z.infer<typeof conditionsSchema> =>
  conditionsSchema.parse(status['conditions']);
