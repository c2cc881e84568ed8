// The claim template of a StatefulSet is immutable, so it keeps its first size, and the operator sizes the claims itself.
// Recreating the StatefulSet instead would lose the replica count and the memory limit that guard against shrinking.
import type { KubernetesObject } from '@undermoon/kubernetes-client';
import * as z from 'zod';
import { buildObject, DATA_VOLUME } from '../names.ts';
import type { Undermoon } from '../resource.ts';
import type { Finding } from './status.ts';

const storageSchema = z.object({ storage: z.string() });
const claimSpecSchema = z.looseObject({ resources: z.object({ requests: storageSchema }) });
const claimSchema = z.object({
  spec: claimSpecSchema,
  status: z
    .object({
      capacity: storageSchema.optional(),
      conditions: z
        .array(z.object({ type: z.string(), message: z.string().default('') }))
        .default([]),
    })
    .default({ conditions: [] }),
});
const setSpecSchema = z.looseObject({
  replicas: z.number(),
  selector: z.object({ matchLabels: z.record(z.string(), z.string()) }),
  volumeClaimTemplates: z.tuple([z.looseObject({ spec: claimSpecSchema })]),
});

interface Volume {
  readonly metadata: KubernetesObject['metadata'];
  readonly requested: string;
  /** `null` until the claim is bound. */
  readonly capacity: string | null;
  readonly conditions: readonly { readonly type: string; readonly message: string }[];
}

/** The writes that give a cluster's volumes the size of its spec. */
export interface VolumePlan {
  /** The desired objects, in which existing StatefulSets keep the size of their template. */
  readonly objects: readonly KubernetesObject[];
  /** The claims of new pods. They must be created before `objects` are applied. */
  readonly newClaims: readonly KubernetesObject[];
  /** Patches for existing claims. */
  readonly expansions: readonly KubernetesObject[];
}

/** Plans the expansion of volumes. Whether their storage class allows it is for the API server to decide. */
export function planVolumes(
  {
    namespace,
    spec: {
      persistence: { size },
    },
  }: Undermoon,
  desired: readonly KubernetesObject[],
  owned: readonly KubernetesObject[],
): VolumePlan {
  const find = (kind: string, name: string): KubernetesObject | undefined =>
    owned.find((each) => each.kind === kind && each.metadata.name === name);
  const newClaims: KubernetesObject[] = [];
  const objects = desired.map((object) => {
    const wanted = setSpecSchema.safeParse(object['spec']).data;
    const found =
      wanted && setSpecSchema.safeParse(find(object.kind, object.metadata.name)?.['spec']).data;
    if (wanted === undefined || found === undefined) return object;
    const [template] = wanted.volumeClaimTemplates;
    const { resources } = found.volumeClaimTemplates[0].spec;
    const growth = compareSizes(size, resources.requests.storage);
    if (growth === 0) return object;
    const end = growth > 0 ? wanted.replicas : 0;
    for (let ordinal = found.replicas; ordinal < end; ordinal++) {
      const name = `${DATA_VOLUME}-${object.metadata.name}-${ordinal}`;
      if (find('PersistentVolumeClaim', name) !== undefined) continue;
      newClaims.push(
        buildClaim({ name, namespace, labels: wanted.selector.matchLabels }, template.spec),
      );
    }
    const volumeClaimTemplates = [{ ...template, spec: { ...template.spec, resources } }];
    return { ...object, spec: { ...wanted, volumeClaimTemplates } };
  });
  // A request is also lowered while it stays above the capacity, which retries a failed expansion.
  const expansions = listVolumes(owned)
    .filter((volume) => isTooSmall(volume, size) && compareSizes(volume.requested, size) !== 0)
    .map(({ metadata: { name } }) =>
      buildClaim({ name, namespace }, { resources: { requests: { storage: size } } }),
    );
  return { objects, newClaims, expansions };
}

/**
 * Returns the condition `VolumesSized`, from the capacity that the claims report, or `null` without persistence.
 * @param rejection Why the API server rejected a write of the plan.
 */
export function checkVolumes(
  {
    spec: {
      persistence: { enabled, size },
    },
  }: Undermoon,
  owned: readonly KubernetesObject[],
  rejection: string | null,
): Finding | null {
  if (!enabled) return null;
  const [phase, message] =
    rejection === null
      ? describeVolumes(listVolumes(owned), size)
      : [
          'ExpansionRejected',
          `${rejection}; check that the storage class has allowVolumeExpansion: true and that the quota allows ${size} per volume, or restore the previous persistence.size`,
        ];
  return { type: 'VolumesSized', is: phase === 'CapacityReached', phase, message };
}

function describeVolumes(
  volumes: readonly Volume[],
  size: string,
): [reason: string, message: string] {
  const larger = volumes.find(
    (each) => compareSizes(each.requested, size) > 0 && !isTooSmall(each, size),
  );
  if (larger !== undefined) {
    const { metadata, requested, capacity } = larger;
    const allowed = isTooSmall(larger, requested) ? `more than ${capacity}` : requested;
    return [
      'CannotShrink',
      `${metadata.name} requests ${requested}, and Kubernetes cannot shrink it to ${size}; set persistence.size to ${allowed}, or create a new cluster and import the data`,
    ];
  }
  const small = volumes.filter((volume) => isTooSmall(volume, size));
  for (const { metadata, conditions } of small) {
    const failure = conditions.find(({ type }) => type.endsWith('ResizeError'));
    if (failure === undefined) continue;
    return [
      'ExpansionFailed',
      `cannot expand ${metadata.name} to ${size}: ${failure.message}; fix the cause, or try a smaller persistence.size`,
    ];
  }
  const [first] = small;
  if (first !== undefined) {
    const { name, namespace } = first.metadata;
    const advice = first.conditions.some(({ type }) => type === 'FileSystemResizePending')
      ? `${name} waits for its node to resize the file system; if the driver cannot do that online, delete its pod`
      : `for progress, run "kubectl describe -n ${namespace} pvc/${name}"`;
    return [
      'Expanding',
      `${small.length} of ${volumes.length} volumes have less than ${size}; ${advice}`,
    ];
  }
  return volumes.length === 0 || volumes.some(({ capacity }) => capacity === null)
    ? ['Pending', 'waiting for volumes to be bound']
    : ['CapacityReached', ''];
}

function listVolumes(owned: readonly KubernetesObject[]): readonly Volume[] {
  return owned
    .filter(({ kind, metadata }) => kind === 'PersistentVolumeClaim' && !metadata.deletionTimestamp)
    .map((claim) => {
      const { spec, status } = claimSchema.parse(claim);
      return {
        metadata: claim.metadata,
        requested: spec.resources.requests.storage,
        capacity: status.capacity?.storage ?? null,
        conditions: status.conditions,
      };
    });
}

const buildClaim = (metadata: KubernetesObject['metadata'], spec: object): KubernetesObject =>
  buildObject('v1', 'PersistentVolumeClaim', metadata, { spec });

const isTooSmall = ({ capacity }: Volume, size: string): boolean =>
  capacity !== null && compareSizes(capacity, size) < 0;

const compareSizes = (a: string, b: string): number => parseBytes(a) - parseBytes(b);

/** Parses a Kubernetes quantity. The API server rewrites 1.5Gi as 1536Mi, and 1.1Gi in thousandths of a byte. */
function parseBytes(quantity: string): number {
  const [, number, prefix, binary] = /^(.+?)(?:([mkKMGTPE])(i)?)?$/.exec(quantity) ?? [];
  const exponent = prefix === 'm' ? -1 : ' KMGTPE'.indexOf(prefix?.toUpperCase() ?? ' ');
  return Math.round(Number(number) * (binary === undefined ? 1000 : 1024) ** exponent);
}
