// Keeps a broker and a coordinator alive when a node is lost. The scheduler places them on different nodes if it can,
// but never moves a running pod, so the operator deletes one of those that had to share a node.

import type { KubernetesObject } from '@undermoon/kubernetes-client';
import * as z from 'zod';
import type { Undermoon } from '../resource.ts';
import type { AvailableNode, ObservedPod, ObservedState } from './observed-state.ts';

/** A pod to delete, so that it is recreated on another node. */
export interface Relocation {
  readonly pod: ObservedPod;
  readonly reason: string;
}

const COMPONENTS = ['broker', 'coordinator'] as const;

/**
 * A node that looks available may be full, and the scheduler then puts the pod back. A pod is therefore moved before
 * it is this old only for a node that became ready after it was created.
 */
const RETRY_AFTER_MS = 10 * 60_000;

/** Explains which component would not survive the loss of one node, or returns `null` if both would. */
export function findRedundancyProblem({ pods, problems }: ObservedState): string | null {
  // Kubernetes calls the pods of a dead node ready for most of a minute.
  const isUp = ({ name }: ObservedPod): boolean =>
    !problems.some(({ code, subject }) => subject === name && code.endsWith('_DOWN'));
  for (const component of COMPONENTS) {
    const ready = pods.filter((pod) => pod.component === component && isStable(pod) && isUp(pod));
    const [first] = ready;
    if (first === undefined) return `no ${component} is ready`;
    if (ready.length === 1) return `only one ${component} is ready; at least two are needed`;
    if (ready.every(({ node }) => node === first.node)) {
      return `all ${component}s are on node ${first.node}; one is moved when another node is available`;
    }
  }
  return null;
}

/**
 * Returns the newest pod of each component whose pods all share one node. Returns none while any pod is starting or
 * terminating, because the control plane may be needed for a failover.
 */
export function listColocatedPods({ pods, sets }: ObservedState): readonly ObservedPod[] {
  if (!pods.every(isStable) || !sets.every(({ isSettled }) => isSettled)) return [];
  return COMPONENTS.flatMap((component) => {
    const [newest, ...others] = pods
      .filter((pod) => pod.component === component)
      .toSorted((a, b) => b.createdAt - a.createdAt);
    if (newest === undefined || newest.node === null || others.length === 0) return [];
    return others.every(({ node }) => node === newest.node) ? [newest] : [];
  });
}

/** Chooses at most one pod to move off the node that it shares with all other pods of its component. */
export function planRelocation(state: ObservedState): Relocation | null {
  for (const pod of listColocatedPods(state)) {
    const isRetryDue = state.now - pod.createdAt >= RETRY_AFTER_MS;
    const target = state.availableNodes.find(
      ({ name, readySince }) => name !== pod.node && (isRetryDue || readySince > pod.createdAt),
    );
    if (target === undefined) continue;
    const reason = `all ${pod.component}s are on node ${pod.node}, and node ${target.name} is available`;
    return { pod, reason };
  }
  return null;
}

const isStable = ({ isReady, deletionDeadline }: ObservedPod): boolean =>
  isReady && deletionDeadline === null;

const taintSchema = z.object({
  key: z.string(),
  value: z.string().default(''),
  effect: z.string(),
});

const nodeSchema = z.object({
  spec: z
    .object({ unschedulable: z.boolean().optional(), taints: z.array(taintSchema).optional() })
    .default({}),
  status: z
    .object({
      conditions: z
        .array(
          z.object({
            type: z.string(),
            status: z.string(),
            lastTransitionTime: z.string().nullish(),
          }),
        )
        .optional(),
    })
    .default({}),
});

/**
 * Returns `null` unless a node is ready, is not cordoned, and satisfies the resource's node selector and
 * tolerations. `parseTime` converts a timestamp to Unix milliseconds.
 */
export function parseAvailableNode(
  object: KubernetesObject,
  { nodeSelector, tolerations }: Pick<Undermoon['spec'], 'nodeSelector' | 'tolerations'>,
  parseTime: (text: string) => number,
): AvailableNode | null {
  const { name, labels = {} } = object.metadata;
  const { spec, status } = nodeSchema.parse(object);
  const ready = status.conditions?.find(({ type }) => type === 'Ready');
  const isSelected = Object.entries(nodeSelector).every(([key, value]) => labels[key] === value);
  const isTolerated = (spec.taints ?? []).every(
    (taint) =>
      taint.effect === 'PreferNoSchedule' || tolerations.some((each) => tolerates(each, taint)),
  );
  if (ready?.status !== 'True' || spec.unschedulable === true || !isSelected || !isTolerated) {
    return null;
  }
  const since = ready.lastTransitionTime ?? null;
  return { name, readySince: since === null ? 0 : parseTime(since) };
}

/** Matches a toleration against a taint as Kubernetes does: an empty key or effect matches any. */
function tolerates(
  { key = '', operator, value = '', effect = '' }: Readonly<Record<string, unknown>>,
  taint: z.infer<typeof taintSchema>,
): boolean {
  if ((key !== '' && key !== taint.key) || (effect !== '' && effect !== taint.effect)) return false;
  return operator === 'Exists' || value === taint.value;
}
