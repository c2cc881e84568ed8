/**
 * This entry point is experimental: it can change in any minor release.
 * @experimental
 * @packageDocumentation
 */
// The etcd client on its own, without the broker and its HTTP server.
export { EtcdClient } from './persistence/etcd/etcd-client.ts';
export type { EtcdClientOptions, EtcdCredentials } from './persistence/etcd/etcd-client.ts';
export type {
  EtcdCompare,
  EtcdEntry,
  EtcdMember,
  EtcdOperation,
  EtcdResponse,
  EtcdStatus,
  EtcdTransaction,
} from './persistence/etcd/etcd-wire.ts';
