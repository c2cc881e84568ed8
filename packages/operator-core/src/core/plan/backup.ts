// A restore empties its cluster, so it must never meet one that has served clients:
//
// 1. Only a cluster without metadata, volumes or pods enters the stage `Pending`.
// 2. While that stage is recorded, clients can neither find the cluster nor log in.
// 3. The stage ends only when no restore pod can run any more.
//
// The stage is recorded on the metadata ConfigMap, which outlives the resource together with the data.

import type { KubernetesObject } from '@undermoon/kubernetes-client';
import * as z from 'zod';
import { ARCHIVER_TOKEN, findMetadataMap, RESTORE_ANNOTATION } from '../names.ts';
import { FINAL_EXIT_CODES, getRevision, REVISION_ANNOTATION } from '../objects/backup.ts';
import type { BackupPlan, RestoreStage } from '../objects/desired.ts';
import type { SecretValues } from '../objects/secrets.ts';
import { countPods, getShape } from '../shape.ts';
import { findProblem, select } from './archive-pods.ts';
import { findCreationFailure } from './creation-failure.ts';
import { getRole, isShapeReached, listMembers } from './members.ts';
import { hasFinished, type ObservedState, parsePod } from './observed-state.ts';
import { hasRedisSettings } from './redis-settings.ts';
import type { BackupProgress } from './status.ts';
import { type ReconcileStep, wasCreated } from './steps.ts';

type Objects = readonly KubernetesObject[];

interface BackupDecision extends BackupPlan, BackupProgress {
  readonly steps: readonly ReconcileStep[];
}

const stageSchema = z.enum(['None', 'Pending', 'Completed']).catch('None');
const jobStatusSchema = z
  .object({
    conditions: z.array(
      z.object({ type: z.string(), status: z.string(), message: z.string().default('') }),
    ),
  })
  .catch({ conditions: [] });

const hasCondition = (job: KubernetesObject | undefined, name: string): boolean =>
  jobStatusSchema
    .parse(job?.['status'])
    .conditions.some(({ type, status }) => type === name && status === 'True');

/** Decides about the archiver and the restore Job. `objects` are all objects of the resource. */
export function planBackup(
  state: ObservedState,
  objects: Objects,
  secrets: SecretValues,
): BackupDecision {
  const { backup } = state.resource.spec;
  const restore = planRestore(state, objects, secrets);
  const pods = select(objects, 'backup', 'Pod');
  const [deployment] = select(objects, 'backup', 'Deployment');
  if (backup === undefined) {
    // The token tells the operator's archiver from one that a user runs elsewhere.
    const isLeftOver = state.store?.tokens.has(ARCHIVER_TOKEN) === true;
    const isGone = deployment === undefined && pods.every(hasFinished);
    // The broker keeps the archive of a demoted cluster.
    const isDemoted = getRole(state) === 'fenced' || getRole(state) === 'demoted';
    const steps = isLeftOver && isGone && !isDemoted ? [{ kind: 'end-backup' } as const] : [];
    return { ...restore, hasArchiver: false, steps: [...restore.steps, ...steps] };
  }
  if (getRole(state) === 'standby') {
    const waiting = { is: false, phase: 'Waiting', message: 'waiting for the promotion' };
    const conditions = [...restore.conditions, { type: 'ArchiverRunning', ...waiting }];
    return { ...restore, hasArchiver: false, conditions };
  }
  const hasArchiver = wasCreated(state) && !restore.isRestoring;
  const is = pods.some((pod) => parsePod(pod, () => 0).isReady);
  const rejection = deployment && findCreationFailure(deployment, [], [], () => 0);
  const problem = is ? null : (rejection ?? findProblem(backup, pods, secrets));
  const phase = is ? 'Running' : problem === null ? 'Waiting' : 'Failed';
  const condition = { type: 'ArchiverRunning', is, phase, message: problem ?? '' };
  return { ...restore, hasArchiver, conditions: [...restore.conditions, condition] };
}

function planRestore(
  state: ObservedState,
  objects: Objects,
  secrets: SecretValues,
): Omit<BackupDecision, 'hasArchiver'> {
  const { resource } = state;
  const { restore, paused } = resource.spec;
  const [job] = select(objects, 'restore', 'Job');
  const pods = select(objects, 'restore', 'Pod');
  const isIdle = job === undefined && pods.every(hasFinished);
  const isCurrent = job?.metadata.annotations?.[REVISION_ANNOTATION] === getRevision(resource);
  const recorded = readStage(state, objects);
  let stage = recorded ?? (restore === undefined || paused ? 'None' : 'Pending');
  if (restore === undefined && isIdle) stage = 'None';
  else if (stage === 'Pending' && isCurrent && hasCondition(job, 'Complete')) stage = 'Completed';
  // A Job cannot be updated. One that has completed the restore is kept for its log.
  const isObsolete = restore === undefined || (stage !== 'Completed' && !isCurrent);
  const problem = restore === undefined ? null : findProblem(restore, pods, secrets);
  const condition = { type: 'Restored', ...describeRestore(stage, job, problem) };
  return {
    stage,
    isRestoring: stage === 'Pending' || recorded === 'Pending',
    createsJob: stage === 'Pending' && isIdle && isSettled(state),
    steps: job !== undefined && isObsolete ? [{ kind: 'delete-job', uid: job.metadata.uid }] : [],
    conditions: restore === undefined ? [] : [condition],
  };
}

/** Returns the recorded stage, or `null` for a new cluster. The status has a copy in case the ConfigMap is lost. */
function readStage(state: ObservedState, objects: Objects): RestoreStage | null {
  const map = findMetadataMap(state.resource, objects);
  const copy = stageSchema.parse(state.resource.status['restore']);
  if (map !== undefined) return stageSchema.parse(map.metadata.annotations?.[RESTORE_ANNOTATION]);
  const hasVolumes = objects.some(
    ({ kind, metadata }) => kind === 'PersistentVolumeClaim' && !metadata.deletionTimestamp,
  );
  return hasVolumes || wasCreated(state) || listMembers(state).length > 0 ? copy : null;
}

/** An import fails if slots or masters move, and its plan needs `maxmemory`. */
function isSettled(state: ObservedState): boolean {
  const ready = listMembers(state).filter(({ pod }) => pod.isReady).length;
  return (
    isShapeReached(state) && hasRedisSettings(state) && ready >= countPods(getShape(state.resource))
  );
}

function describeRestore(
  stage: RestoreStage,
  job: KubernetesObject | undefined,
  problem: string | null,
): Omit<BackupProgress['conditions'][number], 'type'> {
  if (stage === 'Completed') return { is: true, phase: stage, message: '' };
  if (stage === 'None') {
    const message = 'spec.restore applies only to a new cluster without retained data';
    return { is: false, phase: 'Skipped', message };
  }
  const outcome = job === undefined ? null : describeFinalExit(job);
  if (outcome !== null)
    return { is: false, phase: 'Failed', message: problem ? `${outcome}; ${problem}` : outcome };
  if (hasCondition(job, 'Failed')) {
    const message = `the restore failed; to retry, change the spec or delete the Job ${job?.metadata.name}`;
    return { is: false, phase: 'Failed', message: problem ? `${message}; ${problem}` : message };
  }
  if (problem !== null) return { is: false, phase: 'Retrying', message: problem };
  return { is: false, phase: 'InProgress', message: 'restoring the backup' };
}

/** Reads the exit code from the Job's conditions, because its pod may have been deleted. */
function describeFinalExit({ metadata, status }: KubernetesObject): string | null {
  const messages = jobStatusSchema.parse(status).conditions.map(({ message }) => message);
  const code = Number(/exit code (\d+)/.exec(messages.join(' '))?.[1]);
  const outcome = FINAL_EXIT_CODES.get(code);
  if (outcome === undefined) return null;
  return (
    `${outcome} (exit code ${code}) and is not retried; read "kubectl logs -n ${metadata.namespace} job/${metadata.name}", ` +
    'then remove spec.restore to serve the data as it is, or change the spec to restore again'
  );
}
