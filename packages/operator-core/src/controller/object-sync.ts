import { createHash } from 'node:crypto';
import {
  type Kind,
  KINDS,
  type KubernetesClient,
  KubernetesError,
  type KubernetesObject,
} from '@undermoon/kubernetes-client';
import { getOwnerLabels, hasClusterName } from '../core/names.ts';
import { isSubset } from '../core/objects/desired.ts';
import type { VolumePlan } from '../core/plan/volumes.ts';
import type { Undermoon } from '../core/resource.ts';

/** The operator's field manager name for server-side apply. */
export const FIELD_MANAGER = 'undermoon-operator';

const HASH_ANNOTATION = 'undermoon.io/desired-hash';

/** Kinds that the operator creates for a cluster, plus the pods and claims that their controllers create. */
const OWNED_KINDS: readonly Kind[] = [
  KINDS.configMap,
  KINDS.serviceAccount,
  KINDS.role,
  KINDS.roleBinding,
  KINDS.service,
  KINDS.statefulSet,
  KINDS.deployment,
  KINDS.job,
  KINDS.podDisruptionBudget,
  KINDS.networkPolicy,
  KINDS.pod,
  KINDS.persistentVolumeClaim,
];

/** A snapshot of all objects that belong to one resource. */
export class OwnedObjects {
  readonly all: readonly KubernetesObject[];

  constructor(objects: readonly KubernetesObject[]) {
    this.all = objects;
  }

  of({ kind }: Kind): readonly KubernetesObject[] {
    return this.all.filter((object) => object.kind === kind);
  }

  find({ kind, metadata }: KubernetesObject): KubernetesObject | null {
    const isSame = (one: KubernetesObject): boolean =>
      one.kind === kind && one.metadata.name === metadata.name;
    return this.all.find(isSame) ?? null;
  }
}

/** Lists all objects that belong to a resource. */
export async function listOwned(
  kubernetes: KubernetesClient,
  { name, namespace }: Undermoon,
): Promise<OwnedObjects> {
  const labels = Object.entries(getOwnerLabels(name));
  const labelSelector = labels.map(([key, value]) => `${key}=${value}`).join(',');
  const objects: KubernetesObject[] = [];
  // List sequentially to limit the load on the API server when there are many clusters.
  for (const kind of OWNED_KINDS) {
    objects.push(...(await kubernetes.list(kind, { namespace, labelSelector })).items);
  }
  return new OwnedObjects(objects.filter((object) => hasClusterName({ name }, object)));
}

/** A resource cannot be reconciled, because an object or the data that exists under its name does not fit. */
export class ConflictError extends Error {
  override readonly name = 'ConflictError';
}

/**
 * Throws `ConflictError` if one of the objects exists and the resource does not own it. Otherwise the name of a
 * resource would be enough to take over a Service, a ServiceAccount or a volume with the operator's permissions.
 */
export async function checkNamesAreFree(
  kubernetes: KubernetesClient,
  resource: Undermoon,
  desired: readonly KubernetesObject[],
  owned: OwnedObjects,
): Promise<void> {
  const labels = getOwnerLabels(resource.name);
  for (const object of desired.filter((each) => owned.find(each) === null)) {
    const { name } = object.metadata;
    const found = await kubernetes.get(findKind(object), name, resource.namespace);
    if (found === null || isSubset(labels, found.metadata.labels)) continue;
    if (isControlledBy(found, resource)) continue;
    const list = Object.entries(labels).map(([key, value]) => `${key}=${value}`);
    throw new ConflictError(
      `the ${object.kind} ${name} already exists and does not belong to this cluster; ` +
        `use another name for the resource, or hand the object over with the labels ${list.join(' ')}`,
    );
  }
}

const isControlledBy = ({ metadata }: KubernetesObject, resource: Undermoon): boolean =>
  metadata.ownerReferences?.some(({ uid }) => uid === resource.uid) === true;

/** A server-side apply that cannot be decoded, such as one with an invalid quantity, fails with 500. */
const REJECTION_STATUSES: ReadonlySet<number> = new Set([400, 403, 413, 422, 500]);

/** Returns the status message for a write that the API server rejected. Rethrows any other error. */
export function describeRejection({ kind, metadata }: KubernetesObject, error: unknown): string {
  if (!(error instanceof KubernetesError) || !REJECTION_STATUSES.has(error.status)) throw error;
  return `the API server rejected ${kind} ${metadata.name}: ${error.message}`;
}

/**
 * Applies the objects that differ from their desired state. A rejected object does not stop the others.
 * @returns The names of the objects that changed, and the first rejection or `null`.
 */
export async function applyDesired(
  kubernetes: KubernetesClient,
  desired: readonly KubernetesObject[],
  owned: OwnedObjects,
): Promise<{ readonly changed: readonly string[]; readonly rejection: string | null }> {
  const changed: string[] = [];
  const rejections: string[] = [];
  for (const object of desired) {
    const annotated = withHash(object);
    const found = owned.find(object);
    if (isSubset(annotated, found)) continue;
    try {
      const { metadata } = await kubernetes.apply(findKind(object), annotated, {
        fieldManager: FIELD_MANAGER,
      });
      // The API server normalizes values (1024Mi becomes 1Gi), so an object can differ and yet be up to date.
      if (metadata.resourceVersion === found?.metadata.resourceVersion) continue;
      changed.push(`${object.kind} ${metadata.name}`);
    } catch (error) {
      rejections.push(describeRejection(object, error));
    }
  }
  return { changed, rejection: rejections[0] ?? null };
}

/** Creates and expands claims. Returns the first rejection, which does not stop the others, or `null`. */
export async function applyClaims(
  kubernetes: KubernetesClient,
  { newClaims, expansions }: VolumePlan,
): Promise<string | null> {
  const kind = KINDS.persistentVolumeClaim;
  const rejections: string[] = [];
  for (const claim of [...newClaims, ...expansions]) {
    // If a new claim were applied, a later expansion would remove all its other fields.
    const write = newClaims.includes(claim)
      ? kubernetes.create(kind, claim)
      : kubernetes.apply(kind, claim, { fieldManager: FIELD_MANAGER });
    await write.catch((error: unknown) => rejections.push(describeRejection(claim, error)));
  }
  return rejections[0] ?? null;
}

/** Deletes the disruption budgets that are no longer needed, and the objects of features that are turned off. */
export async function removeSurplus(
  kubernetes: KubernetesClient,
  resource: Undermoon,
  desired: readonly KubernetesObject[],
  owned: OwnedObjects,
): Promise<void> {
  const kept = new OwnedObjects(desired);
  for (const kind of [
    KINDS.podDisruptionBudget,
    KINDS.service,
    KINDS.deployment,
    KINDS.networkPolicy,
  ]) {
    for (const object of owned.of(kind)) {
      // Labels are not proof of ownership: a user may have copied them to a Service of their own.
      if (kept.find(object) !== null || !isControlledBy(object, resource)) continue;
      const { name, uid } = object.metadata;
      await kubernetes.remove(kind, name, resource.namespace, { uid });
    }
  }
}

/** Annotates an object with a hash of its desired state, so that removing a field also counts as a change. */
function withHash(object: KubernetesObject): KubernetesObject {
  const hash = createHash('sha256').update(JSON.stringify(object)).digest('hex').slice(0, 16);
  const { metadata } = object;
  return {
    ...object,
    metadata: { ...metadata, annotations: { ...metadata.annotations, [HASH_ANNOTATION]: hash } },
  };
}

function findKind({ apiVersion, kind }: KubernetesObject): Kind {
  const found = OWNED_KINDS.find((one) => one.kind === kind && one.apiVersion === apiVersion);
  if (found === undefined) throw new Error(`unsupported object kind: ${apiVersion} ${kind}`);
  return found;
}
