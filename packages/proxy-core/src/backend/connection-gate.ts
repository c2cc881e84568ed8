import type { Durability } from '@undermoon/cluster-meta';
import type { PermitView } from '../event-loop/server-permits.ts';
import type { HeldReplies } from './held-replies.ts';
import type { ServerRefusal } from './server-refusal.ts';
import type { AckSource } from './unacked-replies.ts';

/** A connection whose commands or replies wait for the permit. */
export interface GateWaiter {
  /** Number of commands that have reached the server, and whose replies have not been delivered. */
  readonly sentCount: number;
  /** True while it has a write that waits for a sign of life from the replicas. See `replica-acks.ts`. */
  readonly needsReplica: boolean;
  readonly heldReplies: HeldReplies;
  /** Sends the held commands and delivers the held replies. */
  resume(): void;
  /** Closes the connection. Commands that were never sent are routed again. */
  abort(loss: 'lost' | 'timeout'): void;
}

/** The part of `ServerGate` that a connection needs. */
export interface ConnectionGate {
  readonly acks: AckSource & Pick<PermitView, 'isReplicated'>;
  readonly refusal: ServerRefusal;
  readonly durability: Durability;
  readonly isOpen: boolean;
  readonly isReplica: boolean;
  readonly isInDemotionGrace: boolean;
  readonly isTimedOut: boolean;
  /** The `DataLoop.runningMs` at which the server last replied on a shared connection. */
  repliedAtMs: number;
  wait(waiter: GateWaiter): void;
  stopWaiting(waiter: GateWaiter): void;
}
