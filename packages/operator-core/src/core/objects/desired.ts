import type { KubernetesObject } from '@undermoon/kubernetes-client';
import { buildObject, DATA_VOLUME, getObjectNames, SIDES, storageSetName } from '../names.ts';
import type { Undermoon } from '../resource.ts';
import { buildControlObjects } from './control.ts';
import { buildProtectionObjects } from './protection.ts';
import { buildStorageObjects } from './storage.ts';

/** Builds every object of a cluster except the Secret with its credentials, with `replicas` pods in each storage StatefulSet. */
export function buildDesiredObjects(
  resource: Undermoon,
  replicas: number,
): readonly KubernetesObject[] {
  return [
    ...buildControlObjects(resource),
    ...buildStorageObjects(resource, replicas),
    ...buildProtectionObjects(resource, replicas),
  ];
}

/** Lists the pods and claims of the StatefulSets, by kind and name only. A StatefulSet mounts any claim that has the name. */
export function listDerivedObjects(
  resource: Undermoon,
  replicas: number,
): readonly KubernetesObject[] {
  const listPods = (set: string, length: number): string[] =>
    Array.from({ length }, (_, n) => `${set}-${n}`);
  const storage = SIDES.flatMap((side) => listPods(storageSetName(resource, side), replicas));
  const brokers = listPods(getObjectNames(resource).broker, resource.spec.brokers);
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
