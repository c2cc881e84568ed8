import type { KubernetesObject, ObjectMeta } from '@undermoon/kubernetes-client';
import { UNDERMOON, type Undermoon } from './resource.ts';

/** Identifies a storage StatefulSet. */
export type Side = 'a' | 'b' | 'c';

/** All sides. A cluster of chunks has only the first two. */
export const SIDES: readonly Side[] = ['a', 'b', 'c'];

/** Value of a pod's `app.kubernetes.io/component` label. */
export type Component = 'storage' | 'broker' | 'coordinator' | 'backup' | 'restore' | 'standby';

/** Value of the `app.kubernetes.io/managed-by` label of every object that the operator creates. */
const MANAGER = 'undermoon-operator';

/** Names of the Kubernetes objects of a cluster. */
export interface Names {
  /** The Service that clients use as their seed address. */
  readonly clients: string;
  /** The Service for clients outside Kubernetes. */
  readonly external: string;
  readonly storage: string;
  readonly broker: string;
  readonly coordinator: string;
  readonly backup: string;
  readonly restore: string;
  readonly standby: string;
  readonly metadata: string;
  readonly passwords: string;
}

/** Returns the names of the objects that belong to a resource. */
export function getObjectNames({ name }: Pick<Undermoon, 'name'>): Names {
  return {
    clients: name,
    external: `${name}-external`,
    storage: `${name}-storage`,
    broker: `${name}-broker`,
    coordinator: `${name}-coordinator`,
    backup: `${name}-backup`,
    restore: `${name}-restore`,
    standby: `${name}-standby`,
    metadata: `${name}-metadata`,
    passwords: `${name}-passwords`,
  };
}

/** Returns the name of one side's StatefulSet. */
export const storageSetName = ({ name }: Pick<Undermoon, 'name'>, side: Side): string =>
  `${name}-${side}`;

/** Finds the ConfigMap with the brokers' metadata among the objects of a resource. */
export function findMetadataMap(
  resource: Undermoon,
  objects: readonly KubernetesObject[],
): KubernetesObject | undefined {
  const name = getObjectNames(resource).metadata;
  return objects.find(({ kind, metadata }) => kind === 'ConfigMap' && metadata.name === name);
}

/** Name of the broker token that the archiver's pod creates for itself. */
export const ARCHIVER_TOKEN = 'kubernetes-archiver';

/** Annotation of the metadata ConfigMap, with the stage of the restore. */
export const RESTORE_ANNOTATION = 'undermoon.io/restore';

/** Annotation of the metadata ConfigMap, with the layout of the data. The cluster chart reads it too. */
export const LAYOUT_ANNOTATION = 'undermoon.io/layout';

/** Annotation of a storage pod whose whole cluster is being deleted, with the time at which it was set. Its preStop hook reads it. */
export const SKIP_DRAIN_ANNOTATION = 'undermoon.io/skip-drain';

/** The label of a node that names its zone. */
export const ZONE_LABEL = 'topology.kubernetes.io/zone';

/** Name of the volume with a storage pod's data. Its claim is named `<volume>-<pod>`. */
export const DATA_VOLUME = 'data';

/**
 * Checks whether a workload, pod or claim has a name that the cluster uses. Labels do not prove that, because clones and
 * backups inherit them. Returns `true` for other kinds, which are only ever looked up by name or by owner.
 */
export function hasClusterName(
  { name }: Pick<Undermoon, 'name'>,
  { kind, metadata }: KubernetesObject,
): boolean {
  const matches = (prefix: string, rest: RegExp): boolean =>
    metadata.name.startsWith(prefix) && rest.test(metadata.name.slice(prefix.length));
  switch (kind) {
    case 'StatefulSet':
      return matches(name, /^-(?:[abc]|broker)$/);
    case 'Deployment':
      return matches(name, /^-(?:coordinator|backup|standby)$/);
    case 'Job':
      return matches(name, /^-restore$/);
    case 'Pod':
      return matches(name, /^-(?:(?:[abc]|broker)-\d+$|(?:coordinator|backup|restore|standby)-)/);
    case 'PersistentVolumeClaim':
      return matches(`${DATA_VOLUME}-${name}`, /^-[abc]-\d+$/);
    default:
      return true;
  }
}

/** Returns the fully qualified DNS name of a Service. */
export const serviceHost = ({ namespace, spec }: Undermoon, service: string): string =>
  `${service}.${namespace}.svc.${spec.clusterDomain}`;

/** Returns the host name that a storage pod's proxy announces to the broker and to clients. */
export const proxyHost = (resource: Undermoon, pod: string): string =>
  `${pod}.${serviceHost(resource, getObjectNames(resource).storage)}`;

/** Returns the labels that select exactly the pods of one component. */
export function getSelector(
  { name }: Pick<Undermoon, 'name'>,
  component: Component,
): Readonly<Record<string, string>> {
  return { ...getOwnerLabels(name), 'app.kubernetes.io/component': component };
}

/** Returns the component that an object belongs to, or an empty string. */
export const getComponent = ({ labels }: ObjectMeta): string =>
  labels?.['app.kubernetes.io/component'] ?? '';

/** Returns the labels shared by all objects of a resource. */
export const getOwnerLabels = (name: string): Readonly<Record<string, string>> => ({
  'app.kubernetes.io/name': 'undermoon',
  'app.kubernetes.io/instance': name,
  'app.kubernetes.io/managed-by': MANAGER,
});

/** Builds metadata for an object that is garbage-collected with the resource. */
export function ownedMeta(resource: Undermoon, name: string, component?: Component): ObjectMeta {
  return {
    ...retainedMeta(resource, name, component),
    ownerReferences: [
      {
        apiVersion: UNDERMOON.apiVersion,
        kind: UNDERMOON.kind,
        name: resource.name,
        uid: resource.uid,
        controller: true,
        blockOwnerDeletion: true,
      },
    ],
  };
}

/** Builds metadata without an owner reference, for an object that may outlive the resource. */
export function retainedMeta(resource: Undermoon, name: string, component?: Component): ObjectMeta {
  const labels =
    component === undefined ? getOwnerLabels(resource.name) : getSelector(resource, component);
  return { name, namespace: resource.namespace, labels };
}

/** Assembles a Kubernetes object from its type, metadata and remaining fields. */
export const buildObject = (
  apiVersion: string,
  kind: string,
  metadata: ObjectMeta,
  content: Readonly<Record<string, unknown>>,
): KubernetesObject => ({ apiVersion, kind, metadata, ...content });
