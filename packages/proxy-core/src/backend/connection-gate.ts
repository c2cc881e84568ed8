// The interfaces between a backend connection and its server's gate. The gate makes commands and replies wait while the
// server has no permit, which is its time-limited right to act as a master. See `server-gate.ts`.

import type { Durability } from '@undermoon/cluster-meta';
import type { KeySources } from './command-keys.ts';
import type { HeldReplies } from './held-replies.ts';
import type { ServerRefusal } from './server-refusal.ts';
import type { AckSource } from './ack-waiter.ts';
import type { UnconfirmedKeys } from './unconfirmed-keys.ts';

/** A connection whose commands or replies wait for the permit. */
export interface GateWaiter {
  /** Number of commands that have reached the server, and whose replies have not been delivered. */
  readonly sentCount: number;
  /** True while it has a write that waits for a sign of life from the replicas. See `replica-acks.ts`. */
  readonly needsReplica: boolean;
  /** The replies that have arrived while the gate was closed. */
  readonly heldReplies: HeldReplies;
  /** Sends the held commands and delivers the held replies. */
  resume(): void;
  /** Closes the socket. Unsent commands are routed again. `loss` selects the error for those that may have run. */
  abort(loss: 'lost' | 'timeout'): void;
}

/** See `write-notices.ts`. */
export interface NoticeSource {
  readonly hasReaders: boolean;
  readonly isWorking: boolean;
  /**
   * Calls `callback`, never during the call, once the master has executed a notice for these hashes or no read lease is
   * left. They must be marked or locked already.
   */
  announce(hashes: readonly number[], callback: () => void): void;
  /** Publishes an empty notice, which updates `isWorking`. */
  probe(): void;
}

/** The part of `ServerGate` that a connection needs. */
export interface ConnectionGate {
  /** Confirms that the replicas have received writes. */
  readonly acks: AckSource;
  /** The keys whose writes the replicas may lack. */
  readonly unconfirmed: UnconfirmedKeys;
  readonly notices: NoticeSource;
  readonly keySources: KeySources;
  /** The BUSY or LOADING error with which the server currently answers all commands, if any. */
  readonly refusal: ServerRefusal;
  readonly durability: Durability;
  /** True if clients may use the server as a master. */
  readonly isOpen: boolean;
  /** False while the server may have prepared transactions whose keys are not locked. */
  readonly isRelocked: boolean;
  /** True from the demotion of a master that can have locks until the routing table shows it. It then takes no commands. */
  readonly isLeaving: boolean;
  /** True if the server is a replica, which can be read without a permit. */
  readonly isReplica: boolean;
  /** True while a demoted master may still deliver the replies that its replicas have confirmed. */
  readonly isInDemotionGrace: boolean;
  /** True once the gate has been closed for so long that commands fail instead of waiting. */
  readonly isTimedOut: boolean;
  /** The `DataLoop.runningMs` at which the server last replied on a shared connection. */
  repliedAtMs: number;
  /** Registers a connection, on which the gate later calls `resume` or `abort`. */
  wait(waiter: GateWaiter): void;
  stopWaiting(waiter: GateWaiter): void;
}
