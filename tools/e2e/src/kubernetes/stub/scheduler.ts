import type { KubernetesObject } from '@undermoon/kubernetes-client';
import { z } from 'zod';

const HOSTNAME = 'kubernetes.io/hostname';

const selectorSchema = z.object({ matchLabels: z.record(z.string(), z.string()) });
const termSchema = z.object({ topologyKey: z.string(), labelSelector: selectorSchema });

const specSchema = z.looseObject({
  nodeName: z.string().optional(),
  affinity: z
    .looseObject({
      podAntiAffinity: z.looseObject({
        preferredDuringSchedulingIgnoredDuringExecution: z.array(
          z.looseObject({ podAffinityTerm: termSchema.loose() }),
        ),
      }),
    })
    .optional(),
});

/**
 * Assigns a pod to the first node with the fewest pods that it prefers to avoid. Other constraints are ignored, so
 * pods without anti-affinity all share one node. Without nodes, the pod is returned unchanged.
 */
export function schedulePod(
  pod: KubernetesObject,
  nodes: readonly KubernetesObject[],
  pods: readonly KubernetesObject[],
): KubernetesObject {
  if (nodes.length === 0) return pod;
  const spec = specSchema.parse(pod['spec']);
  const terms =
    spec.affinity?.podAntiAffinity.preferredDuringSchedulingIgnoredDuringExecution ?? [];
  const avoided = terms
    .filter(({ podAffinityTerm }) => podAffinityTerm.topologyKey === HOSTNAME)
    .flatMap(({ podAffinityTerm: { labelSelector } }) =>
      pods.filter(({ metadata }) =>
        Object.entries(labelSelector.matchLabels).every(
          ([key, value]) => metadata.labels?.[key] === value,
        ),
      ),
    )
    .map((other) => specSchema.parse(other['spec']).nodeName);
  const countAvoided = (node: string): number => avoided.filter((name) => name === node).length;
  const [nodeName] = nodes
    .map(({ metadata }) => metadata.name)
    .toSorted((a, b) => countAvoided(a) - countAvoided(b));
  return { ...pod, spec: { ...spec, nodeName } };
}
