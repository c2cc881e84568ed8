// Carries out the plan of `resend-rules.ts` after a backend connection (the source) has broken.

import { groupBy } from '@undermoon/runtime';
import type { Abandoning } from './abandoned-writes.ts';
import type { OrderedSink, LostUnit, ResendPlan } from './resend-rules.ts';
import type { RunQueue } from './run-queue.ts';
import {
  COMMANDS_LOST,
  COMMANDS_RESENT,
  COMMANDS_RETRIED,
  COMMANDS_UNREACHABLE,
} from '../stats/loop-counters.ts';
import type { BackendMeter } from '../stats/traffic-meter.ts';

/** The reason why replies will not arrive. */
export type BackendLoss =
  /** The server is unreachable; the commands were never executed. */
  | 'unreachable'
  /** The connection broke; the commands may have been executed. */
  | 'lost'
  /** No reply within the backend timeout; the commands may have been executed. */
  | 'timeout';

export interface FailedReply<Sink> {
  readonly sink: Sink;
  readonly count: number;
  readonly loss: BackendLoss;
}

/** The sender of commands that must stay in order when they are resent, usually a client. */
export interface CommandOwner<Source, Sink> extends Abandoning {
  /**
   * Resends the last in-flight commands of `source`, all of which are unexecuted or read-only. Those that cannot be
   * sent are appended to `failed`.
   */
  resendLost(source: Source, units: readonly LostUnit<Sink>[], failed: FailedReply<Sink>[]): void;
  /** Makes the sender's next command wait until it has all its replies. */
  holdInput?(): void;
}

/** A sink that is notified when its replies are lost. */
export interface LossHandler<Source, Sink> extends OrderedSink {
  /** The sender whose command order must be preserved, or `null` if order does not matter. */
  readonly owner: CommandOwner<Source, Sink> | null;
  /** True for the proxy's internal commands. Losing one causes no client error and is not counted in the metrics. */
  readonly isInternal?: boolean;
  /**
   * Reports that the next `count` replies from `source` will not arrive. `isCut` means that the first was partially
   * delivered.
   */
  onReplyLoss(source: Source, count: number, loss: BackendLoss, isCut: boolean): void;
}

/** The part of `BackendConnection` that this module needs. */
export interface Resender<Sink> {
  readonly options: { readonly counters: Float64Array };
  readonly meter: Pick<BackendMeter, 'countErrors'>;
  /** True if the connection was closed because its client disconnected. Its commands do not count as failed. */
  readonly isAbandoned: boolean;
  /** Resends lost commands. Returns `false` if the server is unreachable. */
  resend(unit: LostUnit<Sink>): boolean;
}

/**
 * Resends the commands that are safe to retry, then notifies the sinks of all others.
 * @param cutSink The sink that has received part of the reply to its first failed command, if any.
 */
export function handleConnectionLoss<
  Source extends Resender<Sink>,
  Sink extends LossHandler<Source, Sink>,
>(
  source: Source,
  { failed, again }: ResendPlan<Sink>,
  loss: BackendLoss,
  cutSink: Sink | null,
): void {
  // Resend first: a notified client may send new commands, which must not overtake the resent ones.
  const late: FailedReply<Sink>[] = [];
  for (const [owner, units] of groupBy(again, ({ sink }) => sink.owner)) {
    if (owner === null) resendAll(source, units, late);
    else owner.resendLost(source, units, late);
  }
  const failures = failed.map(({ sink, count, wasNeverSent: isNever }): FailedReply<Sink> => {
    return { sink, count, loss: isNever ? 'unreachable' : loss };
  });
  failures.push(...late);
  const cut = failures.find(({ sink }) => sink === cutSink);
  for (const failure of failures) notifyLoss(source, failure, failure === cut);
}

/** Removes the expired commands from the head of the queue and notifies their sinks. */
export function failOldest<Source extends Resender<Sink>, Sink extends LossHandler<Source, Sink>>(
  source: Source,
  queue: RunQueue<Sink>,
  late: readonly { readonly count: number; readonly wasSent: boolean }[],
): void {
  for (const { count: total, wasSent } of late) {
    for (let left = total; left > 0;) {
      const sink = queue.headSink();
      if (sink === null) return;
      const count = Math.min(left, queue.headCount());
      left -= count;
      queue.take(count);
      notifyLoss(source, { sink, count, loss: wasSent ? 'lost' : 'unreachable' }, false);
    }
  }
}

function notifyLoss<Source extends Resender<Sink>, Sink extends LossHandler<Source, Sink>>(
  source: Source,
  { sink, count, loss }: FailedReply<Sink>,
  isCut: boolean,
): void {
  const { counters } = source.options;
  const counter = loss === 'unreachable' ? COMMANDS_UNREACHABLE : COMMANDS_LOST;
  if (sink.isInternal !== true && !source.isAbandoned) {
    counters[counter] = (counters[counter] ?? 0) + count;
    source.meter.countErrors(count);
  }
  sink.onReplyLoss(source, count, loss, isCut);
}

/** Counts commands that are resent, or sent for the first time after a reconnect. */
export function countResent(
  counters: Float64Array,
  { count, wasSent }: { readonly count: number; readonly wasSent: boolean },
): void {
  const counter = wasSent ? COMMANDS_RESENT : COMMANDS_RETRIED;
  counters[counter] = (counters[counter] ?? 0) + count;
}

function resendAll<Sink>(
  source: Resender<Sink>,
  units: readonly LostUnit<Sink>[],
  failed: FailedReply<Sink>[],
): void {
  for (const unit of units) if (!source.resend(unit)) failed.push(toFailedReply(unit));
}

export function toFailedReply<Sink>({ sink, count, wasSent }: LostUnit<Sink>): FailedReply<Sink> {
  return { sink, count, loss: wasSent ? 'lost' : 'unreachable' };
}
