import type { MessagePort } from 'node:worker_threads';
import type { LogFields } from '@undermoon/runtime';
import type { SlotMarks } from '../routing/held-slots.ts';
import type { LoopAnswer, LoopQuestion } from '../session/loop-question.ts';
import type { PortAddresses } from '../routing/port-addresses.ts';
import type { ProxyOptions } from '../options/options.ts';
import type { ControlSession } from '../control/control-state.ts';
import type { ClientHandover } from '../request/client-handover.ts';
import type { BackendStats, DedicatedStats, PubsubStats } from '../stats/proxy-stats.ts';
import type { SharedTable } from '../routing/shared-table.ts';

/** The options that another thread needs. Functions and objects with methods cannot be sent to it. */
export type LoopOptions = Omit<ProxyOptions, 'logger' | 'clock' | 'onShutdown' | 'onFailure'>;

/** What an event loop in a thread gets at its start. */
export interface LoopBoot {
  readonly options: LoopOptions;
  /** The index of the event loop. The control loop has the index 0. */
  readonly loopIndex: number;
  /** The file descriptor through which connections come. */
  readonly connectionsFd: number;
  /** Shared memory: see `ControlSignal`. */
  readonly signalWord: Int32Array;
  /** Shared memory: see `ServingPermit`. */
  readonly permitUntil: Float64Array;
  /** For messages about routing tables and holds. */
  readonly signalPort: MessagePort;
  /** Shared memory: see `loop-counters.ts`. */
  readonly counters: Float64Array;
}

// Both ends of a thread run the same version, so nobody checks these messages.

/** Messages of the control loop that have to be read before the next chunk of input. `number`: that of the signal. */
export type SignalMessage =
  | {
      readonly kind: 'hold';
      readonly number: number;
      readonly generation: number;
      readonly slots: SlotMarks;
    }
  | { readonly kind: 'commit'; readonly number: number; readonly table: SharedTable }
  /** A client comes from the control loop. Its connection follows through the other channel. */
  | { readonly kind: 'arrival'; readonly client: Arrival }
  /** The connection of a client was lost on its way. */
  | { readonly kind: 'lost'; readonly id: number };

/** A client that moves, without its connection. */
export type Arrival = Omit<ClientHandover, 'connection'>;

/** Other messages of the control loop. */
export type LoopOrder =
  | ({ readonly kind: 'listening' } & PortAddresses)
  /** The event loop has to close its clients after their replies, and gets no new ones. */
  | { readonly kind: 'drain' }
  /** The reply to a command that this event loop has passed on. */
  | { readonly kind: 'answer'; readonly ask: number; readonly bytes: Uint8Array }
  /** A question to every event loop. The answer has to name its number. */
  | { readonly kind: 'question'; readonly number: number; readonly question: LoopQuestion }
  /** The answers of all event loops to a question of this one. */
  | { readonly kind: 'answers'; readonly ask: number; readonly answer: LoopAnswer };

/** Messages to the control loop. */
export type LoopReport =
  | { readonly kind: 'ready' }
  /** The event loop cannot serve clients, so the proxy has to do without it. */
  | { readonly kind: 'unfit'; readonly reason: string }
  /** The event loop does not use the old routing table any more. */
  | { readonly kind: 'held'; readonly generation: number }
  /** A command for the control side. */
  | ({ readonly kind: 'ask' } & LoopAsk)
  /** A question to every event loop, for a command of one of its clients. */
  | { readonly kind: 'question'; readonly ask: number; readonly question: LoopQuestion }
  /** Its own answer to a question. */
  | { readonly kind: 'answered'; readonly number: number; readonly answer: LoopAnswer }
  /** The state of its connections to the Redis servers. */
  | ({ readonly kind: 'stats' } & LoopStats)
  | {
      readonly kind: 'log';
      readonly level: 'debug' | 'info' | 'warn' | 'error';
      readonly fields: LogFields;
      readonly message: string;
    };

export interface LoopStats {
  readonly backends: readonly BackendStats[];
  readonly dedicated: DedicatedStats;
  readonly pubsub: PubsubStats;
}

export interface LoopAsk {
  /** The number of the question. It tells which client waits for the answer. */
  readonly ask: number;
  readonly frame: Uint8Array;
  readonly session: ControlSession;
}

export function isLoopBoot(value: unknown): value is LoopBoot {
  return typeof value === 'object' && value !== null && 'signalPort' in value && 'options' in value;
}
