import * as z from 'zod';

/** Refers to the owner of an object, for garbage collection. */
export interface OwnerReference {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  readonly uid: string;
  readonly controller?: boolean | undefined;
  readonly blockOwnerDeletion?: boolean | undefined;
}

/** Standard object metadata. Only `name` is always present. */
export interface ObjectMeta {
  readonly name: string;
  readonly namespace?: string | undefined;
  readonly uid?: string | undefined;
  /** Changes on every write. */
  readonly resourceVersion?: string | undefined;
  /** Incremented on every change to the spec. */
  readonly generation?: number | undefined;
  readonly creationTimestamp?: string | null | undefined;
  /** Set once deletion has been requested. */
  readonly deletionTimestamp?: string | undefined;
  readonly deletionGracePeriodSeconds?: number | undefined;
  readonly labels?: Readonly<Record<string, string>> | undefined;
  readonly annotations?: Readonly<Record<string, string>> | undefined;
  readonly finalizers?: readonly string[] | undefined;
  readonly ownerReferences?: readonly OwnerReference[] | undefined;
}

/** A Kubernetes object. Only its type and metadata are validated; callers must validate other fields. */
export interface KubernetesObject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: ObjectMeta;
  readonly [field: string]: unknown;
}

/** An event from a watch. */
export interface WatchEvent {
  /**
   * `ended` means that the server closed the watch or its resourceVersion expired. List again and start a new
   * watch.
   */
  readonly type: 'added' | 'modified' | 'deleted' | 'bookmark' | 'ended';
  readonly object: KubernetesObject | null;
}

const stringMapSchema = z.record(z.string(), z.string());

const ownerSchema = z.object({
  apiVersion: z.string(),
  kind: z.string(),
  name: z.string(),
  uid: z.string(),
  controller: z.boolean().optional(),
  blockOwnerDeletion: z.boolean().optional(),
});

const metaSchema = z.looseObject({
  name: z.string().default(''),
  namespace: z.string().optional(),
  uid: z.string().optional(),
  resourceVersion: z.string().optional(),
  generation: z.number().optional(),
  creationTimestamp: z.string().nullable().optional(),
  deletionTimestamp: z.string().optional(),
  deletionGracePeriodSeconds: z.number().optional(),
  labels: stringMapSchema.optional(),
  annotations: stringMapSchema.optional(),
  finalizers: z.array(z.string()).optional(),
  ownerReferences: z.array(ownerSchema).optional(),
});

/** Schema of a single object. List items omit `apiVersion` and `kind`, so add them before parsing. */
export const objectSchema: z.ZodType<KubernetesObject> = z.looseObject({
  apiVersion: z.string(),
  kind: z.string(),
  metadata: metaSchema,
});
