export { loadInClusterConnection } from './connection.ts';
export type { KubernetesConnection } from './connection.ts';
export { KubernetesError } from './errors.ts';
export { createKubernetesClient } from './client.ts';
export type {
  ApplyOptions,
  KubernetesClient,
  ListOptions,
  RemoveOptions,
  WatchOptions,
} from './client.ts';
export { KINDS } from './kinds.ts';
export type { Kind, KindName } from './kinds.ts';
export type { KubernetesObject, ObjectMeta, OwnerReference, WatchEvent } from './objects.ts';
