// The interfaces for following MOVED and ASK on a client's behalf. `peers/` implements them.

import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Redirection } from '../routing/read-redirection.ts';
import type { BackendConnection, ReplySink } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { Routes } from './routes.ts';

/** An unexecuted command or transaction that another proxy redirected because the routing tables differ. */
export interface Redirected<Client> {
  readonly client: Client;
  /** The slots of its keys. Only a transaction can have more than one. */
  readonly slots: Iterable<number>;
  readonly retryBudget: RetryBudget;
  /**
   * Retries on the given server, which may be the same one.
   * @param isAsking Set after ASK. The command must then directly follow ASKING.
   */
  retry(group: BackendGroup, isAsking?: boolean): void;
  /** Splits the command among the servers in `routes` and sends the parts. Returns `false` if no split is needed. */
  splitAgain?(routes: Routes): boolean;
  /** Fails the command with the given error reply. */
  reject(reply: Buffer): void;
}

/** A command that another proxy could not execute because it had no server for it. */
export interface Repeated<Client> {
  readonly client: Client;
  readonly retryBudget: RetryBudget;
  /** Sends the command to the same backend once more. */
  again(): void;
  /** Fails the command with an error reply. */
  giveUp(): void;
}

/** Limits how long a command's redirections are followed. */
export interface RetryBudget {
  /** The `DataLoop.runningMs` at which the command fails instead of being retried. */
  readonly untilMs: number;
  /** Number of redirections that have been followed so far. */
  hops: number;
  /** The last error of a Redis Cluster node. */
  cause?: string | undefined;
  /** True if the last proxy has redirected to itself. It keeps doing that only for a key with a lasting lock. */
  isLocked?: boolean;
}

/** Follows redirections from other proxies and Redis Cluster nodes. */
export interface RedirectedCommands<Client> {
  /** True while a command waits for `wake`. */
  readonly hasWaiting: boolean;
  /** Returns the sink for a client's replies from a backend that redirects. */
  getSink(client: Client, backend: BackendConnection): FollowingSink;
  /** Creates the budget for a command's first redirection. */
  createRetryBudget(client: Client): RetryBudget;
  /** Follows a redirection that came from `source`. */
  follow(
    redirected: Redirected<Client>,
    source: { readonly address: NodeAddress },
    to: Redirection,
  ): void;
  /** Retries the command according to this proxy's routing table. */
  again(redirected: Redirected<Client>): void;
  /** Like `again`, but at the next `wake`. For callers that may run in the middle of a routing table change. */
  defer(redirected: Redirected<Client>): void;
  /** Retries on the same proxy after a short delay, until the deadline. */
  repeat(repeated: Repeated<Client>): void;
  /** Retries the waiting commands in arrival order. Called periodically and when the routing table changes. */
  wake(): void;
}

/** Transforms a backend's reply into the client's. `isFromPeer` is true if another proxy sent it. */
export type FinishReply = (reply: Buffer, isFromPeer: boolean) => Buffer;

/** A command that a backend redirected instead of executing it. */
export interface RedirectedRequest {
  readonly command: Buffer;
  readonly redirection: Redirection;
}

/**
 * Receives the final reply to a command.
 * @param isFromPeer Set if the reply came from another proxy.
 * @param isAbandoned Set if the reply is this proxy's own error because no backend accepted the command.
 */
export type ReplyCallback = (reply: Buffer, isFromPeer: boolean, isAbandoned?: boolean) => void;

/** A command or transaction that was not executed. */
export interface Retry {
  readonly redirection: Redirection;
  /** The slots of the keys. A command without exactly one slot has a negative number instead. */
  readonly slots: readonly number[];
  /** The command and the reply to its first attempt, or `null` for a transaction. */
  readonly rejected: { readonly command: Buffer; readonly error: Buffer } | null;
  /** Sends it again. `usesTable` is set if the redirection is outdated, so that the routing table should be used. */
  readonly send: (usesTable: boolean, onDone: ReplyCallback) => void;
  /** Receives the argument of `onDone`, or an error if the retry fails without being sent. */
  readonly onReply: ReplyCallback;
}

/** Receives the final reply to a redirected transaction. */
export interface ReservedSink extends ReplySink {
  /** Fails the transaction, and the retries that wait for it, because no backend has accepted it. */
  abandon(error: Buffer): void;
}

/** A sink that follows redirections and delivers the replies in order. */
export interface FollowingSink extends ReplySink {
  /** Creates a sink for commands whose redirections are returned to the client instead of being followed. */
  createVerbatimSink(): ReplySink;
  /**
   * Like `onReplyBytes`, for replies that are known not to be redirections.
   * @param transactionSlot Set if the reply is that of a transaction.
   */
  relay(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    count: number,
    transactionSlot?: number,
  ): void;
  /**
   * Keeps the place of a redirected transaction among the client's replies and retries.
   * @param send Called when it is the transaction's turn, unless it fails before. With `usesTable`, the redirection is
   * outdated.
   */
  reserve(
    source: BackendConnection,
    slots: readonly number[],
    redirection: Redirection,
    send: (output: ReservedSink, usesTable: boolean) => void,
  ): void;
  /** Schedules a retry in its order among those of the client, whose later commands wait. It keeps no place for a reply. */
  retry(source: BackendConnection, retry: Retry): void;
  /**
   * Accepts a complete reply that another sink received from `source`, and delivers it in order.
   * @param request The command to follow if the reply is a redirection, or else `null`.
   */
  take(
    source: BackendConnection,
    reply: Buffer,
    request: RedirectedRequest | null,
    finish?: FinishReply,
  ): void;
}
