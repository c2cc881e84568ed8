// The API server accepts a workload whose pods it will reject, for example because of a quota or Pod Security
// admission. A Deployment reports that in a condition, a StatefulSet only in Events.

import type { KubernetesObject } from '@undermoon/kubernetes-client';
import * as z from 'zod';
import type { ObservedPod } from './observed-state.ts';

/** The `reason` of the Events that `findCreationFailure` reads. */
export const FAILED_CREATE = 'FailedCreate';

const workloadSchema = z.object({
  spec: z.object({ replicas: z.number().default(1) }),
  status: z
    .object({
      conditions: z
        .array(z.object({ type: z.string(), status: z.string(), message: z.string().optional() }))
        .optional(),
    })
    .default({}),
});

const eventSchema = z.object({
  reason: z.literal(FAILED_CREATE),
  message: z.string(),
  lastTimestamp: z.string(),
  involvedObject: z.object({ uid: z.string() }),
});

const listPods = (set: KubernetesObject, pods: readonly ObservedPod[]): readonly ObservedPod[] =>
  pods.filter(({ name, ordinal }) => name === `${set.metadata.name}-${ordinal}`);

/** Checks whether a workload is a StatefulSet that has fewer pods than it should. */
export const isMissingPods = (set: KubernetesObject, pods: readonly ObservedPod[]): boolean =>
  set.kind === 'StatefulSet' &&
  listPods(set, pods).length < workloadSchema.parse(set).spec.replicas;

/**
 * Returns the API server's reason for rejecting a pod or claim of a workload, or `null` if there is none.
 * `parseTime` converts a timestamp to Unix milliseconds.
 */
export function findCreationFailure(
  workload: KubernetesObject,
  pods: readonly ObservedPod[],
  events: readonly KubernetesObject[],
  parseTime: (text: string) => number,
): string | null {
  if (!isMissingPods(workload, pods)) {
    const { conditions = [] } = workloadSchema.parse(workload).status;
    const isFailure = ({ type, status }: (typeof conditions)[number]): boolean =>
      type === 'ReplicaFailure' && status === 'True';
    return conditions.find(isFailure)?.message ?? null;
  }
  // Events outlive their cause. One that is older than the newest pod has been resolved.
  const since = Math.max(0, ...listPods(workload, pods).map(({ createdAt }) => createdAt));
  const [latest] = events
    .flatMap((event) => eventSchema.safeParse(event).data ?? [])
    .filter(({ involvedObject }) => involvedObject.uid === workload.metadata.uid)
    .map(({ message, lastTimestamp }) => ({ message, time: parseTime(lastTimestamp) }))
    .filter(({ time }) => time >= since)
    .toSorted((a, b) => b.time - a.time);
  return latest?.message ?? null;
}
