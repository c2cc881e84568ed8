import type { BlockedReasonCode, TimelineEvent } from '@undermoon/broker-api';
import type { Epoch } from '@undermoon/cluster-meta';
import type { StoreCommand, StoreEvent } from '../core/state/command.ts';
import type { BrokerFailureCode } from '../errors.ts';

/** The caller of a mutation. Everything except the actor and the socket address is supplied by the client and cannot be trusted. */
export interface Origin {
  readonly actor: string;
  /** True if the caller has the rights of a coordinator and claims to be one. */
  readonly isCoordinator?: boolean;
  /** The clusters to which the caller is limited, if it is. */
  readonly clusters?: readonly string[];
  readonly requestId: string;
  readonly remoteAddress: string;
  readonly userAgent: string | null;
}

/** An audited operation: a store command, the use of a join token, or a change to one broker's runtime configuration. */
export type AuditedCommand =
  | StoreCommand
  | { readonly kind: 'fetch-join-payload' }
  | { readonly kind: 'forget-member'; readonly member: string }
  | { readonly kind: 'set-config'; readonly replicaAddresses: readonly string[] };

/** A mutation that was applied or rejected. */
export interface Mutation {
  readonly command: AuditedCommand;
  /** The caller, or `null` for the broker's own actions. */
  readonly origin: Origin | null;
  readonly epochBefore: Epoch;
  /** Equal to `epochBefore` if the mutation changed nothing or could not be saved. */
  readonly epochAfter: Epoch;
  readonly outcome: 'ok' | BrokerFailureCode;
  /** The events of the mutation, if it was applied. */
  readonly events?: readonly StoreEvent[];
  /** The events that it added to the timeline. */
  readonly recorded?: readonly TimelineEvent[];
  /** Set only for FAILOVER_BLOCKED. */
  readonly reason?: BlockedReasonCode | undefined;
}

/** Checks whether a command is a primary broker's push to its standby. Only such a dump keeps its timeline. */
export function isStandbyPush(command: AuditedCommand): boolean {
  return command.kind === 'restore' && command.store.timeline !== undefined;
}

/** The names of the changes to a shard's record in the audit log and the metrics. */
export const SHARD_CHANGES: ReadonlyMap<StoreEvent['kind'], string> = new Map([
  ['replica-out-of-sync', 'mark-out-of-sync'],
  ['replica-lagging', 'lagging'],
  ['replica-in-sync', 'mark-in-sync'],
  ['replica-promoted', 'promotion'],
]);
