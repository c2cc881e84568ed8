// The scale subresource of a CRD writes one fixed field, but the size is either `chunkNumber` or `shards`. So it writes
// `spec.scale`, and the operator keeps that equal to the size. An annotation with their last common value tells which
// of the two has changed.

import type { KubernetesClient, KubernetesObject } from '@undermoon/kubernetes-client';
import * as z from 'zod';
import { UNDERMOON, type Undermoon } from '../core/resource.ts';
import { getLayout, getShape } from '../core/shape.ts';

const SCALE_ANNOTATION = 'undermoon.io/scale';

const specSchema = z.looseObject({ scale: z.int().optional() });

/** Returns the object with `spec.scale` equal to its size, after updating it if necessary. */
export async function syncScale(
  kubernetes: KubernetesClient,
  resource: Undermoon,
  object: KubernetesObject,
): Promise<KubernetesObject> {
  const spec = specSchema.parse(object['spec']);
  const { annotations } = object.metadata;
  const synced = Number(annotations?.[SCALE_ANNOTATION]);
  const { size } = getShape(resource);
  if (spec.scale === size && synced === size) return object;
  // Ignore `scale` in a new resource, which has the field only if it was copied from another one.
  const isScaled = resource.generation > 1 && spec.scale !== synced;
  const scale = isScaled ? (spec.scale ?? size) : size;
  return kubernetes.replace(UNDERMOON, {
    ...object,
    metadata: {
      ...object.metadata,
      annotations: { ...annotations, [SCALE_ANNOTATION]: `${scale}` },
    },
    spec: { ...spec, scale, [getLayout(resource).field]: scale },
  });
}
