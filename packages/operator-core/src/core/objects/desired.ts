import type { KubernetesObject } from '@undermoon/kubernetes-client';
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
