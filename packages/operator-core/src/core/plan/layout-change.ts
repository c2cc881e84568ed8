import type { KubernetesObject } from '@undermoon/kubernetes-client';
import { findMetadataMap, LAYOUT_ANNOTATION } from '../names.ts';
import { getLayout } from '../shape.ts';
import { findCluster } from './members.ts';
import type { ObservedState } from './observed-state.ts';

/**
 * Explains why a resource cannot manage the existing data, which has the other layout, or returns `null`. The API server
 * rejects such an update, but knows nothing of the data that a deleted resource has left behind.
 */
export function findLayoutChange(
  state: ObservedState,
  objects: readonly KubernetesObject[],
): string | null {
  const { resource } = state;
  const { name, field } = getLayout(resource);
  const recorded =
    findCluster(state)?.layout ??
    findMetadataMap(resource, objects)?.metadata.annotations?.[LAYOUT_ANNOTATION] ??
    resource.status['layout'];
  if (recorded === undefined || recorded === name) return null;
  const original = name === 'chunks' ? 'shards' : 'chunkNumber';
  return `cannot use ${field}: the existing data was created with ${original}; recreate this resource with ${original}, or create a cluster with another name and import the data`;
}
