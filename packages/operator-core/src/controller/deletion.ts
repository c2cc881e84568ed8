import {
  type Kind,
  KINDS,
  type KubernetesClient,
  type KubernetesObject,
  type RemoveOptions,
} from '@undermoon/kubernetes-client';
import {
  getComponent,
  getObjectNames,
  getOwnerLabels,
  SIDES,
  storageSetName,
} from '../core/names.ts';
import { isSubset } from '../core/objects/desired.ts';
import { UNDERMOON, type Undermoon } from '../core/resource.ts';
import { listOwned } from './object-sync.ts';

/** Blocks deletion of the resource until its pods have terminated and `deletionPolicy` has been applied. */
const FINALIZER = 'undermoon.io/data';

/** Long enough for Redis to flush its data. Draining is pointless when the entire cluster is deleted. */
const GRACE_SECONDS = 10;

/** Adds the finalizer, so that the API server keeps the resource until `deleteCluster` has finished. */
export async function addFinalizer(
  kubernetes: KubernetesClient,
  resource: Undermoon,
  object: KubernetesObject,
): Promise<void> {
  if (resource.finalizers.includes(FINALIZER)) return;
  await setFinalizers(kubernetes, object, [...resource.finalizers, FINALIZER]);
}

/** Performs the next deletion step. Returns `true` once the finalizer has been removed. */
export async function deleteCluster(
  kubernetes: KubernetesClient,
  resource: Undermoon,
  object: KubernetesObject,
): Promise<boolean> {
  const { namespace, spec, finalizers } = resource;
  if (!finalizers.includes(FINALIZER)) return true;
  const owned = await listOwned(kubernetes, resource);
  const remove = (kind: Kind, name: string, options?: RemoveOptions): Promise<void> =>
    kubernetes.remove(kind, name, namespace, options);
  const removeIfOwned = async (kind: Kind, name: string): Promise<void> => {
    if (owned.of(kind).some(({ metadata }) => metadata.name === name)) await remove(kind, name);
  };
  const sets = new Set(SIDES.map((side) => storageSetName(resource, side)));
  for (const { metadata } of owned.of(KINDS.statefulSet)) {
    // Orphan the pods. A cascading delete would give each one its full grace period, which it would spend waiting
    // for a drain that cannot succeed.
    if (sets.has(metadata.name)) {
      await remove(KINDS.statefulSet, metadata.name, { orphanDependents: true });
    }
  }
  // The Job must not live to see a new cluster of the same name.
  await removeIfOwned(KINDS.job, getObjectNames(resource).restore);
  const pods = owned
    .of(KINDS.pod)
    .filter(({ metadata }) => ['storage', 'restore'].includes(getComponent(metadata)));
  for (const { metadata } of pods) {
    const grace = metadata.deletionGracePeriodSeconds ?? Number.POSITIVE_INFINITY;
    if (grace > GRACE_SECONDS)
      await remove(KINDS.pod, metadata.name, { graceSeconds: GRACE_SECONDS });
  }
  if (pods.length > 0) return false;
  if (spec.deletionPolicy === 'Delete' || !spec.persistence.enabled) {
    const { broker, metadata, passwords } = getObjectNames(resource);
    for (const claim of owned.of(KINDS.persistentVolumeClaim)) {
      await remove(KINDS.persistentVolumeClaim, claim.metadata.name);
    }
    // Delete the brokers first, or they would write the metadata again.
    await removeIfOwned(KINDS.statefulSet, broker);
    await removeIfOwned(KINDS.configMap, metadata);
    // A Secret of the user may have the name of the generated one.
    const secret = await kubernetes.get(KINDS.secret, passwords, namespace);
    if (isSubset(getOwnerLabels(resource.name), secret?.metadata.labels)) {
      await remove(KINDS.secret, passwords);
    }
  }
  await setFinalizers(
    kubernetes,
    object,
    finalizers.filter((finalizer) => finalizer !== FINALIZER),
  );
  return true;
}

async function setFinalizers(
  kubernetes: KubernetesClient,
  object: KubernetesObject,
  finalizers: readonly string[],
): Promise<void> {
  const metadata = { ...object.metadata, finalizers };
  await kubernetes.replace(UNDERMOON, { ...object, metadata });
}
