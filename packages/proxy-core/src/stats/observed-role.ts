/** The states that Redis reports for the connection of a replica to its master. */
export type ReplicaLink = 'connected' | 'connect' | 'connecting' | 'sync' | 'handshake' | 'none';

/** A replica as its master sees it. */
export interface SeenReplica {
  readonly host: string;
  readonly port: number;
  /** The offset up to which it has acknowledged writes. */
  readonly offset: number;
}

/** The role that a Redis server reports, or the reason why it is not known. */
export type ObservedRole =
  | {
      readonly kind: 'master';
      readonly offset: number;
      readonly replicas: readonly SeenReplica[];
    }
  | {
      readonly kind: 'replica';
      readonly masterHost: string;
      readonly masterPort: number;
      readonly link: ReplicaLink;
      readonly offset: number;
    }
  /** It was not asked yet, or it answers but does not tell its role. */
  | { readonly kind: 'unknown'; readonly reason: string }
  /** There is no connection, or no reply came in time. */
  | { readonly kind: 'unreachable'; readonly reason: string };
