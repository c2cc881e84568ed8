/** The states of a replication link, as reported by ROLE. */
export type ReplicaLink = 'connected' | 'connect' | 'connecting' | 'sync' | 'handshake' | 'none';

/** A replica as reported by its master. */
export interface ObservedReplica {
  readonly host: string;
  readonly port: number;
  /** The replication offset that the replica has acknowledged. */
  readonly offset: number;
}

/** The role that a Redis server reports, or the reason why it is unknown. */
export type ObservedRole =
  | {
      readonly kind: 'master';
      readonly offset: number;
      readonly replicas: readonly ObservedReplica[];
    }
  | {
      readonly kind: 'replica';
      readonly masterHost: string;
      readonly masterPort: number;
      readonly link: ReplicaLink;
      readonly offset: number;
    }
  /** The server has not been queried yet, or its reply contained no role. */
  | { readonly kind: 'unknown'; readonly reason: string }
  /** The connection failed or the request timed out. */
  | { readonly kind: 'unreachable'; readonly reason: string };
