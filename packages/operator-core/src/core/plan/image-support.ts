// Pod templates have probes, settings and commands that an earlier release may lack, and a tag says nothing about the
// release. So the brokers get an image first, and the other workloads follow once the brokers show that it fits.
import type { KubernetesObject } from '@undermoon/kubernetes-client';
import * as z from 'zod';
import { getObjectNames } from '../names.ts';
import type { Undermoon } from '../resource.ts';
import type { ImageSupport, ObservedState } from './observed-state.ts';

const workloadSchema = z.object({
  spec: z.looseObject({ replicas: z.number().optional(), template: z.unknown() }),
});

/** Checks whether every broker that can respond runs `spec.image`. */
export function haveBrokersImage({
  resource,
  sets,
  pods,
}: Pick<ObservedState, 'resource' | 'sets' | 'pods'>): boolean {
  const set = sets.find(({ name }) => name === getObjectNames(resource).broker);
  if (set?.image !== resource.spec.image) return false;
  const ready = pods.filter(({ component, isReady }) => component === 'broker' && isReady);
  return ready.length > 0 && ready.every(({ revision }) => revision === set.revision);
}

/** Returns the objects to apply. An existing workload whose image may not fit keeps its template, and is only scaled. */
export function holdTemplates(
  resource: Undermoon,
  support: ImageSupport,
  desired: readonly KubernetesObject[],
  findLive: (object: KubernetesObject) => KubernetesObject | null,
): readonly KubernetesObject[] {
  if (support === 'supported') return desired;
  return desired.flatMap((object) => {
    const { kind, metadata } = object;
    const live = kind === 'StatefulSet' || kind === 'Deployment' ? findLive(object) : null;
    const goesFirst = support === 'unknown' && metadata.name === getObjectNames(resource).broker;
    if (live === null || goesFirst) return object;
    const [{ spec }, { spec: liveSpec }] = [
      workloadSchema.parse(object),
      workloadSchema.parse(live),
    ];
    if (spec.replicas === liveSpec.replicas) return [];
    // The annotations describe the template.
    const annotations = live.metadata.annotations ?? {};
    return {
      ...object,
      metadata: { ...metadata, annotations },
      spec: { ...spec, template: liveSpec.template },
    };
  });
}
