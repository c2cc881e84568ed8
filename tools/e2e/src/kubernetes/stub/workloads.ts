import { createHash } from 'node:crypto';
import type { KubernetesObject } from '@undermoon/kubernetes-client';
import { z } from 'zod';

const templateSchema = z.looseObject({
  metadata: z.looseObject({ labels: z.record(z.string(), z.string()) }),
  spec: z.looseObject({}),
});

const workloadSchema = z.object({
  spec: z.looseObject({
    replicas: z.number().default(1),
    serviceName: z.string().optional(),
    updateStrategy: z.object({ type: z.string() }).optional(),
    template: templateSchema,
    selector: z.object({ matchLabels: z.record(z.string(), z.string()) }),
    volumeClaimTemplates: z
      .array(z.looseObject({ metadata: z.object({ name: z.string() }) }))
      .default([]),
  }),
});

/** A StatefulSet or Deployment and its desired pods. */
export interface Workload {
  readonly name: string;
  readonly isReplacing: boolean;
  /** Changes whenever the pod template changes. */
  readonly revision: string;
  readonly pods: readonly KubernetesObject[];
  readonly claims: readonly KubernetesObject[];
}

/** Derives the pods and volume claims that Kubernetes would create for a StatefulSet or Deployment. */
export function expandWorkload(object: KubernetesObject): Workload {
  const { spec } = workloadSchema.parse(object);
  const { metadata, kind, apiVersion } = object;
  const { name, uid = '', namespace } = metadata;
  const template = JSON.stringify(spec.template);
  const hash = createHash('sha256').update(template).digest('hex').slice(0, 10);
  const isStateful = kind === 'StatefulSet';
  const revision = `${name}-${hash}`;
  const owner = { apiVersion, kind, name, uid, controller: true };
  const numbers = Array.from({ length: spec.replicas }, (_, number) => number);
  const getPodName = (number: number): string =>
    isStateful ? `${name}-${number}` : `${revision}-${number}`;
  const inNamespace = namespace === undefined ? {} : { namespace };
  const pods = numbers.map((number) => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      name: getPodName(number),
      ...inNamespace,
      labels: {
        ...spec.template.metadata.labels,
        'controller-revision-hash': revision,
        'apps.kubernetes.io/pod-index': `${number}`,
      },
      ownerReferences: [owner],
    },
    spec: spec.template.spec,
  }));
  const claims = numbers.flatMap((number) =>
    spec.volumeClaimTemplates.map((claim) => ({
      ...claim,
      apiVersion: 'v1',
      kind: 'PersistentVolumeClaim',
      metadata: {
        name: `${claim.metadata.name}-${name}-${number}`,
        ...inNamespace,
        labels: spec.selector.matchLabels,
      },
    })),
  );
  const isReplacing = spec.updateStrategy?.type !== 'OnDelete';
  return { name, isReplacing, revision, pods, claims };
}
