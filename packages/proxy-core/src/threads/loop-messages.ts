// What the control loop, which is the event loop of the main thread, exchanges with the worker threads.
import type { MessagePort } from 'node:worker_threads';
import type { RedisCredentials } from '@undermoon/resp/node';
import type { LogFields, Variants } from '@undermoon/runtime';
import type { SharedUser } from '../auth/user-table.ts';
import type { SlotMarks } from '../routing/blocked-slots.ts';
import type { LoopResponse, LoopRequest } from '../event-loop/loop-request.ts';
import type { PortAddresses } from '../routing/port-addresses.ts';
import type { ProxyOptions } from '../options/options.ts';
import type { ControlSession } from '../control/control-state.ts';
import type { TrafficCounters } from '../stats/traffic-counters.ts';
import type { BackendStats, DedicatedStats, PubsubStats } from '../stats/proxy-stats.ts';
import type { ClientChange, ClientSnapshot } from '../serving/loop-observer.ts';
import type { SharedTable } from '../routing/shared-table.ts';
import type { SocketCheck } from '../sockets/connector.ts';
import type { DrainScope } from '../routing/connection-label.ts';

/** The proxy options that can be sent to a worker thread. Functions and objects with methods cannot be cloned. */
export type LoopOptions = Omit<
  ProxyOptions,
  'authenticator' | 'secrets' | 'users' | 'logger' | 'clock' | 'onShutdown' | 'upstreamCredentials'
>;

/** The `workerData` of an event loop thread. */
export interface LoopBoot {
  readonly options: LoopOptions;
  /** The index of the event loop. The control loop has index 0. */
  readonly loopIndex: number;
  /** The file descriptor on which the thread receives client connections. */
  readonly connectionsFd: number;
  /** The shared number of the latest `SignalMessage`, by which a loop notices one early. See `ControlSignal`. */
  readonly signalWord: Int32Array;
  /** Shared memory that says until when each local server may be used. See `ServerPermits`. */
  readonly permitMemory: Float64Array;
  /** Shared memory that says which keys have unconfirmed writes. See `KeyMarks`. */
  readonly keyMarks: Int32Array;
  /** Shared memory that orders the writes of all threads. See `OldestCommands`. */
  readonly oldestCommands: Float64Array;
  /** The port that carries `SignalMessage`s. */
  readonly signalPort: MessagePort;
  /** The port on which logins go to `authenticate`. */
  readonly loginPort: MessagePort;
  /** Shared memory behind this loop's counters. See `loop-counters.ts`. */
  readonly counters: Float64Array;
  /** A shared flag that is 1 once the loop must report its clients for the proxy's events. See `LoopObserver`. */
  readonly reportsClients: Int32Array;
}

// All threads run the same version of the code, so these messages are not validated.

/**
 * Messages from the control loop that a worker must handle before its next chunk of input. `number` is the sequence
 * number that is also written to the shared signal.
 */
export type SignalMessage = Variants<{
  /**
   * The first phase of a routing change: block the commands for these slots, and reply with `held`. `generation`
   * identifies the change, so that a late reply to an earlier one is ignored.
   */
  hold: { number: number; generation: number; slots: SlotMarks };
  /** The second phase: install the new table, and resume the blocked commands. */
  commit: { number: number; table: SharedTable };
  /**
   * Replaces the ACL users. It shares a port with the routing tables so that a cluster's users arrive before its slots.
   */
  users: { number: number; users: readonly SharedUser[]; realm: string | null };
}>;

/** All other messages from the control loop to a worker. */
export type MessageToWorker = Variants<{
  /** The actual addresses of the ports, once they are bound. */
  listening: PortAddresses;
  /** A new result of `upstreamCredentials`. */
  'upstream-login': { login: RedisCredentials };
  /** The result of checking whether the configured Unix socket leads to the same Redis server as its address. */
  'socket-check': { check: SocketCheck };
  /** Tells the loop to close each client after its pending replies, and to accept no new ones. */
  drain: { scope: DrainScope; graceMs: number };
  /** Tells the loop to destroy its remaining clients, except on the control port, and close its plugins. */
  'close-plugins': object;
  /** The reply to an admin command that this loop forwarded. */
  'admin-reply': { requestId: number; bytes: Uint8Array };
  /** A request broadcast to all loops. The response must carry the same number. */
  broadcast: { number: number; request: LoopRequest };
  /** The merged response of all loops to a broadcast that this loop started. */
  'broadcast-result': { requestId: number; response: LoopResponse };
}>;

/** Messages from a worker to the control loop. */
export type MessageFromWorker = Variants<{
  /** The loop has started. `closeMs` is the longest time that its plugins take to close. */
  ready: { closeMs: number };
  'plugins-closed': object;
  /** The loop failed to start, so the proxy has to run without it. */
  'start-failed': { reason: string };
  /** Acknowledges a hold: the loop no longer routes the affected slots by the old table. */
  held: { generation: number };
  /** An admin command that the control loop must execute. */
  'admin-request': AdminRequest;
  /** Asks the control loop to broadcast a request on behalf of a client of this loop. */
  broadcast: { requestId: number; request: LoopRequest };
  /** This loop's response to a broadcast request. */
  response: { number: number; response: LoopResponse };
  client: { change: ClientChange; client: ClientSnapshot };
  /** Statistics about this loop's backend connections. */
  stats: LoopStats;
  log: { level: 'debug' | 'info' | 'warn' | 'error'; fields: LogFields; message: string };
}>;

export interface LoopStats {
  readonly backends: readonly BackendStats[];
  readonly dedicated: DedicatedStats;
  readonly pubsub: PubsubStats;
  /** Absent before the first report. Its counters are views of shared memory, but `recent` and `waits` are copies. */
  readonly traffic?: TrafficCounters;
}

export interface AdminRequest {
  /** The request id, which identifies the client that waits for the reply. */
  readonly requestId: number;
  /** One complete command in RESP. */
  readonly frame: Uint8Array;
  readonly session: ControlSession;
}

export function isLoopBoot(value: unknown): value is LoopBoot {
  return typeof value === 'object' && value !== null && 'signalPort' in value && 'options' in value;
}
