import type { ControlMember } from '@undermoon/broker-api';
import { controlMembersSchema, MEMBERS_ANNOTATION } from '@undermoon/broker-api/internal';
import type { KubernetesObject } from '@undermoon/kubernetes-client';
import {
  buildObject,
  DATA_VOLUME,
  getObjectNames,
  LAYOUT_ANNOTATION,
  RESTORE_ANNOTATION,
  retainedMeta,
} from '../names.ts';
import type { Undermoon } from '../resource.ts';
import { getLayout, getSetSizes, listStoragePods, type SetSizes } from '../shape.ts';
import { buildArchiver, buildRestoreJob, buildStandby } from './backup.ts';
import { buildControlObjects } from './control.ts';
import { buildProtectionObjects, type StandbyPlan } from './protection.ts';
import { buildClientServices, buildStorageObjects } from './storage.ts';

/** How far the restore of `spec.restore` has got. It stays `None` for a cluster that existed before. */
export type RestoreStage = 'None' | 'Pending' | 'Completed';

/** The objects for `spec.backup` and `spec.restore` that are due, which depends on the state of the cluster. */
export interface BackupPlan {
  /** The stage to record. */
  readonly stage: RestoreStage;
  /** Keeps clients out. True until the end of the restore has been recorded. */
  readonly isRestoring: boolean;
  readonly createsJob: boolean;
  readonly hasArchiver: boolean;
}

const RUNNING: BackupPlan & StandbyPlan = {
  stage: 'None',
  isRestoring: false,
  createsJob: false,
  hasArchiver: true,
  isStandby: false,
  hasRunner: false,
  discards: false,
};

/**
 * Builds every object of a cluster except the Secret with its credentials. By default, these are the objects of a
 * running cluster that has the shape of its spec.
 */
export function buildDesiredObjects(
  resource: Undermoon,
  sizes: SetSizes = getSetSizes(resource),
  changes: Partial<BackupPlan & StandbyPlan> = {},
  members: readonly ControlMember[] = [],
  inSyncPods: readonly string[] = listStoragePods(resource, sizes),
): readonly KubernetesObject[] {
  const { backup, restore, standby } = resource.spec;
  const plan = { ...RUNNING, ...changes };
  const metadata = {
    ...retainedMeta(resource, getObjectNames(resource).metadata),
    annotations: {
      [RESTORE_ANNOTATION]: plan.stage,
      [LAYOUT_ANNOTATION]: getLayout(resource).name,
      [MEMBERS_ANNOTATION]: JSON.stringify(controlMembersSchema.encode([...members])),
    },
  };
  return [
    // Created empty and filled by the brokers. Like the data volumes, it outlives the resource.
    buildObject('v1', 'ConfigMap', metadata, {}),
    ...buildControlObjects(resource),
    ...buildStorageObjects(resource, sizes),
    ...(plan.isRestoring ? [] : buildClientServices(resource)),
    ...buildProtectionObjects(resource, sizes, inSyncPods, plan),
    ...(backup !== undefined && plan.hasArchiver ? [buildArchiver(resource, backup)] : []),
    ...(restore !== undefined && plan.createsJob ? [buildRestoreJob(resource, restore)] : []),
    ...(standby !== undefined && plan.hasRunner
      ? [buildStandby(resource, standby, plan.discards)]
      : []),
  ];
}

/** Lists the pods and claims of the StatefulSets, by kind and name only. A StatefulSet mounts any claim that has the name. */
export function listDerivedObjects(
  resource: Undermoon,
  sizes: SetSizes,
): readonly KubernetesObject[] {
  const storage = listStoragePods(resource, sizes);
  const { broker } = getObjectNames(resource);
  const brokers = Array.from({ length: resource.spec.brokers }, (_, n) => `${broker}-${n}`);
  const claims = resource.spec.persistence.enabled
    ? storage.map((pod) => `${DATA_VOLUME}-${pod}`)
    : [];
  return [
    ...[...storage, ...brokers].map((name) => buildObject('v1', 'Pod', { name }, {})),
    ...claims.map((name) => buildObject('v1', 'PersistentVolumeClaim', { name }, {})),
  ];
}

/**
 * Checks whether `found` contains everything in `desired`. Extra fields, such as server defaults, are ignored, so
 * this does not detect a field that was removed from the desired state.
 */
export function isSubset(desired: unknown, found: unknown): boolean {
  if (Array.isArray(desired)) {
    if (!Array.isArray(found)) return desired.length === 0 && found === undefined;
    return (
      desired.length === found.length &&
      desired.every((item, index) => isSubset(item, found[index]))
    );
  }
  if (typeof desired !== 'object' || desired === null) return desired === found;
  const entries = Object.entries(desired);
  if (typeof found !== 'object' || found === null)
    return entries.length === 0 && found === undefined;
  const fields = new Map(Object.entries(found));
  return entries.every(([key, value]) => isSubset(value, fields.get(key)));
}
