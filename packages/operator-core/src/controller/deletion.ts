import {
  type Kind,
  KINDS,
  type KubernetesClient,
  type KubernetesObject,
} from '@undermoon/kubernetes-client';
import {
  type Component,
  findMetadataMap,
  getComponent,
  getObjectNames,
  getOwnerLabels,
  SKIP_DRAIN_ANNOTATION,
} from '../core/names.ts';
import { isSubset } from '../core/objects/desired.ts';
import { parsePod } from '../core/plan/observed-state.ts';
import { UNDERMOON, type Undermoon } from '../core/resource.ts';
import { listOwned, type OwnedObjects } from './object-sync.ts';

/** Blocks deletion of the resource until its pods have terminated and `deletionPolicy` has been applied. */
const FINALIZER = 'undermoon.io/data';

/** How long the kubelet gets to pass an annotation on. A pod that misses it stops only after its drain has timed out. */
const ANNOTATION_DELAY_MS = 5000;
const DISCARD_GRACE_SECONDS = 10;

const CONTROL: readonly Component[] = ['broker', 'coordinator'];
/** The Job of a restore must not live to see a new cluster of the same name. */
const DATA: readonly Component[] = ['storage', 'restore'];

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
  now: number,
): Promise<boolean> {
  const { namespace, spec, finalizers } = resource;
  if (!finalizers.includes(FINALIZER)) return true;
  const owned = await listOwned(kubernetes, resource);
  const keepsData = spec.deletionPolicy === 'Retain' && spec.persistence.enabled;
  if (!(await stopPods(kubernetes, owned, { keepsData, now }))) return false;
  if (!keepsData) {
    const { passwords } = getObjectNames(resource);
    for (const { metadata } of owned.of(KINDS.persistentVolumeClaim))
      await kubernetes.remove(KINDS.persistentVolumeClaim, metadata.name, namespace);
    const map = findMetadataMap(resource, owned.all);
    if (map !== undefined) await kubernetes.remove(KINDS.configMap, map.metadata.name, namespace);
    // A Secret of the user may have the name of the generated one.
    const secret = await kubernetes.get(KINDS.secret, passwords, namespace);
    if (isSubset(getOwnerLabels(resource.name), secret?.metadata.labels)) {
      await kubernetes.remove(KINDS.secret, passwords, namespace);
    }
  }
  await setFinalizers(kubernetes, object, finalizers.toSpliced(finalizers.indexOf(FINALIZER), 1));
  return true;
}

/**
 * Shuts the cluster down so that it can resume as it was. Returns `true` once no pod uses its data.
 *
 * The brokers and coordinators stop first, or they would record the shutdown as a failure. The storage pods then skip
 * their drain, which could not succeed. It would use up the time in which Redis must stop cleanly, and a server that is
 * killed counts as having lost writes.
 */
async function stopPods(
  kubernetes: KubernetesClient,
  owned: OwnedObjects,
  { keepsData, now }: { keepsData: boolean; now: number },
): Promise<boolean> {
  const select = (kind: Kind, components: readonly Component[]): readonly KubernetesObject[] =>
    owned
      .of(kind)
      .filter(({ metadata }) => components.some((one) => one === getComponent(metadata)));
  const marks = select(KINDS.pod, ['storage']).map(async (pod) => {
    const annotations = { [SKIP_DRAIN_ANNOTATION]: `${now}`, ...pod.metadata.annotations };
    if (!isSubset(annotations, pod.metadata.annotations))
      await kubernetes.replace(KINDS.pod, { ...pod, metadata: { ...pod.metadata, annotations } });
    return Number(annotations[SKIP_DRAIN_ANNOTATION]);
  });
  const markedAt = Math.max(...(await Promise.all(marks)));
  // A pod on a lost node never terminates, but it stops being ready.
  const isManaged = select(KINDS.pod, CONTROL).some((pod) => parsePod(pod, Date.parse).isReady);
  const isEarly = isManaged || (keepsData && now - markedAt < ANNOTATION_DELAY_MS);
  const options = keepsData ? {} : { graceSeconds: DISCARD_GRACE_SECONDS };
  for (const kind of [KINDS.statefulSet, KINDS.deployment, KINDS.job, KINDS.pod]) {
    // The ReplicaSet of the coordinators would replace a deleted pod.
    const components = [...(kind === KINDS.pod ? [] : CONTROL), ...(isEarly ? [] : DATA)];
    for (const { metadata } of select(kind, components))
      await kubernetes.remove(kind, metadata.name, metadata.namespace, options);
  }
  return !isEarly && select(KINDS.pod, DATA).length === 0;
}

async function setFinalizers(
  kubernetes: KubernetesClient,
  object: KubernetesObject,
  finalizers: readonly string[],
): Promise<void> {
  const metadata = { ...object.metadata, finalizers };
  await kubernetes.replace(UNDERMOON, { ...object, metadata });
}
