import type { LosingSink, LostUnit, SortedOut } from './resend-rules.ts';
import type { RunQueue } from './run-queue.ts';
import {
  COMMANDS_LOST,
  COMMANDS_RESENT,
  COMMANDS_RETRIED,
  COMMANDS_UNREACHABLE,
} from '../stats/loop-counters.ts';

/** Why replies will not come. */
export type BackendLoss =
  /** The commands were never executed: the server cannot be reached. */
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

/** Whoever sent commands whose order counts, such as a client. It sends them again in the same order. */
export interface CommandOwner<Source, Sink> {
  /**
   * Sends the last commands again that `source` owes replies to. All of them were not executed, or only read. Those
   * that cannot be sent now are added to `failed`.
   */
  resendLost(source: Source, units: readonly LostUnit<Sink>[], failed: FailedReply<Sink>[]): void;
}

/** Whoever hears of lost replies. */
export interface LossTaker<Source, Sink> extends LosingSink {
  /** Whose commands these are, because they have to stay in order. Null: their order does not matter. */
  readonly owner: CommandOwner<Source, Sink> | null;
  /**
   * Whether the proxy sent the command for itself: then no client gets an error, and it is not counted as a lost
   * command.
   */
  readonly isOwnWork?: boolean;
  /** The next `count` replies of `source` will not come. `isCut`: the first of them was delivered in part. */
  onReplyLoss(source: Source, count: number, loss: BackendLoss, isCut: boolean): void;
}

export interface Resender<Sink> {
  readonly options: { readonly counters: Float64Array };
  /** Sends lost commands again. False: the server cannot be reached now. */
  resend(unit: LostUnit<Sink>): boolean;
}

/** Sends again what can be sent again, then tells everybody else that their replies are lost. */
export function concludeLoss<Source extends Resender<Sink>, Sink extends LossTaker<Source, Sink>>(
  source: Source,
  { failed, again }: SortedOut<Sink>,
  loss: BackendLoss,
  isCut: boolean,
): void {
  // These go first, because clients that hear of a loss may send new commands, which belong behind them.
  const late: FailedReply<Sink>[] = [];
  for (const [owner, units] of byOwner(again)) {
    if (owner === null) resendAll(source, units, late);
    else owner.resendLost(source, units, late);
  }
  const failures = failed.map(({ sink, count, isNever }): FailedReply<Sink> => {
    return { sink, count, loss: isNever ? 'unreachable' : loss };
  });
  failures.push(...late);
  failures.forEach((failure, index) => tell(source, failure, isCut && index === 0));
}

/** Removes the oldest replies of these commands from a queue, because they will not come. */
export function failOldest<Source extends Resender<Sink>, Sink extends LossTaker<Source, Sink>>(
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
      tell(source, { sink, count, loss: wasSent ? 'lost' : 'unreachable' }, false);
    }
  }
}

function tell<Source extends Resender<Sink>, Sink extends LossTaker<Source, Sink>>(
  source: Source,
  { sink, count, loss }: FailedReply<Sink>,
  isCut: boolean,
): void {
  const { counters } = source.options;
  const counter = loss === 'unreachable' ? COMMANDS_UNREACHABLE : COMMANDS_LOST;
  if (sink.isOwnWork !== true) counters[counter] = (counters[counter] ?? 0) + count;
  sink.onReplyLoss(source, count, loss, isCut);
}

/** Counts commands that are sent again, or late. */
export function noteResent(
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
  for (const unit of units) if (!source.resend(unit)) failed.push(failedUnit(unit));
}

export function failedUnit<Sink>({ sink, count, wasSent }: LostUnit<Sink>): FailedReply<Sink> {
  return { sink, count, loss: wasSent ? 'lost' : 'unreachable' };
}

function byOwner<Source, Sink extends LossTaker<Source, Sink>>(
  units: readonly LostUnit<Sink>[],
): ReadonlyMap<CommandOwner<Source, Sink> | null, LostUnit<Sink>[]> {
  const owners = new Map<CommandOwner<Source, Sink> | null, LostUnit<Sink>[]>();
  for (const unit of units) {
    const { owner } = unit.sink;
    const known = owners.get(owner);
    if (known === undefined) owners.set(owner, [unit]);
    else known.push(unit);
  }
  return owners;
}
