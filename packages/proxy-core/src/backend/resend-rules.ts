// Decides, without I/O, which commands are safe to send again after a backend connection has broken. Here, a run is an
// entry of `RunQueue`: consecutive commands with one sink.
//
// All times are in `DataLoop.runningMs`.

import { Buffer } from 'node:buffer';
import { COMMAND_FLAG, hasFlag, resolveCommand } from '@undermoon/commands';
import { PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { skipDelimiter } from './reply-delimiters.ts';
import { isCopyingRead } from '../protocol/copying-read.ts';
import { type DiscoveredByName, resolveDiscovered } from '../protocol/discovered-command.ts';

export interface OrderedSink {
  /** The sender whose command order must be preserved. If `null`, order matters only within this sink. */
  readonly owner: object | null;
  /** Number of commands that are resent together or not at all, as in a transaction. Defaults to 1. */
  readonly unitSize?: number;
  /** True if its commands are resent like reads, although they may then run twice. */
  readonly isRepeatable?: boolean;
}

/** Complete commands that are written to the socket together. */
export interface CommandBatch {
  readonly bytes: Buffer;
  /** Number of bytes that may have reached the server. */
  readonly sentBytes: number;
  /** When a reply to these commands was first lost, or -1 if none was. */
  readonly lostAtMs: number;
  /** True if the commands may have reached the server on an earlier connection. */
  readonly wasSent: boolean;
}

/** The commands retained from a broken connection. */
export interface RetainedCommands {
  readonly batches: readonly CommandBatch[];
  /**
   * Number of leading commands that already have their replies. If negative, that many earlier commands are still
   * in flight but were not retained.
   */
  readonly repliedCount: number;
}

export interface PendingRun<Sink> {
  /** `null` for commands that have had their replies, although earlier ones have not. */
  readonly sink: Sink | null;
  readonly count: number;
}

export interface ResendRules {
  readonly nowMs: number;
  /** How long commands wait for an unreachable server. 0 disables resending. */
  readonly waitMs: number;
  /** Allows resending read-only commands that may already have been executed. */
  readonly canRepeatReads: boolean;
  /** The number of leading commands that fail in any case, as one does whose client has received part of the reply. */
  readonly failedCount: number;
  /** Describes the commands that are not in the command table. Any other counts as a write. */
  readonly discovered: DiscoveredByName;
}

/** Commands that are resent together: a single command, or a transaction from MULTI to EXEC. */
export interface LostUnit<Sink> {
  readonly sink: Sink;
  readonly bytes: Buffer;
  readonly count: number;
  /** The command counts of the original requests. Replies to different requests must be delivered separately. */
  readonly parts: readonly number[];
  /** When a reply to the unit was first lost, or -1 if none was. */
  readonly lostAtMs: number;
  /** True if the unit may have reached a server, so that a later failure cannot be reported as "not executed". */
  readonly wasSent: boolean;
}

/** Consecutive commands of one sink that will get no reply. */
export interface FailedRun<Sink> {
  readonly sink: Sink;
  readonly count: number;
  readonly wasNeverSent: boolean;
}

/** Both lists are in command order. Each owner's failed commands precede its resent ones. */
export interface ResendPlan<Sink> {
  readonly failed: readonly FailedRun<Sink>[];
  readonly again: readonly LostUnit<Sink>[];
}

/** One retained command, at `batch.bytes[start, end)`. */
interface Frame {
  readonly start: number;
  readonly end: number;
  readonly batch: CommandBatch;
  readonly isReadOnly: boolean;
}

/**
 * What happens to a unit. 'again': it is resent. 'never': it fails, and was certainly not executed. 'maybe': it fails,
 * and may have been executed.
 */
type Outcome = 'again' | 'never' | 'maybe';

/** A command or a transaction. `frames` has fewer than `count` entries if some commands were not retained. */
interface Unit<Sink> {
  readonly sink: Sink;
  readonly count: number;
  readonly parts: readonly number[];
  readonly frames: readonly Frame[];
  readonly outcome: Outcome;
}

/**
 * Decides which commands of a broken connection to resend. A command may have been executed once its last byte
 * reached the kernel; from then on it is resent only if it is read-only. Each owner's order is preserved: commands
 * that precede a failed one also fail, because a resent read could observe a later write.
 */
export function planResend<Sink extends OrderedSink>(
  runs: readonly PendingRun<Sink>[],
  remains: RetainedCommands,
  rules: ResendRules,
): ResendPlan<Sink> {
  const units = readUnits(runs, remains, rules);
  // For each sender, the index of its last unit that cannot be resent.
  const lastFailed = new Map<object, number>();
  units.forEach(({ sink, outcome }, index) => {
    if (outcome !== 'again') lastFailed.set(sink.owner ?? sink, index);
  });
  const failed: FailedRun<Sink>[] = [];
  const again: LostUnit<Sink>[] = [];
  units.forEach((unit, index) => {
    const isAfter = index > (lastFailed.get(unit.sink.owner ?? unit.sink) ?? -1);
    if (isAfter) again.push(toLostUnit(unit, rules.nowMs));
    else addFailed(failed, unit);
  });
  return { failed, again };
}

/** Pairs the pending replies with the retained commands, groups them into units, and decides the outcome of each. */
function readUnits<Sink extends OrderedSink>(
  runs: readonly PendingRun<Sink>[],
  remains: RetainedCommands,
  rules: ResendRules,
): Unit<Sink>[] {
  const reader = new FrameReader(remains, rules.discovered);
  const units: Unit<Sink>[] = [];
  for (let i = 0; i < runs.length; i++) {
    const run = runs[i];
    if (run === undefined) break;
    const { sink } = run;
    if (sink === null) reader.take(run.count);
    else if (sink.unitSize === undefined) {
      for (let left = run.count; left > 0; left--) units.push(readUnit(sink, [1], reader, rules));
    } else {
      // All consecutive runs of such a sink form one unit.
      const parts = [run.count];
      for (; runs[i + 1]?.sink === sink; i++) parts.push(runs[i + 1]?.count ?? 0);
      units.push(readUnit(sink, parts, reader, rules));
    }
  }
  let before = 0;
  return units.map((unit) => {
    const isFailed = before < rules.failedCount;
    before += unit.count;
    return isFailed ? { ...unit, outcome: 'maybe' } : unit;
  });
}

function readUnit<Sink extends OrderedSink>(
  sink: Sink,
  parts: readonly number[],
  reader: FrameReader,
  rules: ResendRules,
): Unit<Sink> {
  const count = parts.reduce((sum, part) => sum + part, 0);
  const frames = reader.take(count);
  // A transaction is incomplete if some of its commands were not retained, or already have their replies.
  const isComplete = frames.length === count && count === (sink.unitSize ?? 1);
  const outcome = decideOutcome(sink, frames.at(-1), isComplete, rules);
  return { sink, count, parts, frames, outcome };
}

/** Decides whether to resend a unit, given its last command. */
function decideOutcome(
  sink: OrderedSink,
  last: Frame | undefined,
  isComplete: boolean,
  rules: ResendRules,
): Outcome {
  // The command was written and not retained, so it may have run and cannot be repeated.
  if (last === undefined) return 'maybe';
  const { batch, end } = last;
  const isHarmless = last.isReadOnly || sink.isRepeatable === true;
  const isSent = end <= batch.sentBytes;
  if (!isSent && !batch.wasSent) return isComplete && rules.waitMs > 0 ? 'again' : 'never';
  // The command may have run, so only a read is repeated, and only within `waitMs` of its first loss.
  const isInTime = batch.lostAtMs < 0 || rules.nowMs - batch.lostAtMs < rules.waitMs;
  const isRepeated = isHarmless && (rules.canRepeatReads || !isSent) && isInTime;
  return isRepeated && rules.waitMs > 0 ? 'again' : 'maybe';
}

function toLostUnit<Sink>(
  { sink, frames, count, parts }: Unit<Sink>,
  nowMs: number,
): LostUnit<Sink> {
  const bytes = Buffer.concat(
    frames.map(({ batch, start, end }) => batch.bytes.subarray(start, end)),
  );
  const last = frames.at(-1);
  const wasSent = last !== undefined && (last.batch.wasSent || last.end <= last.batch.sentBytes);
  const lostAtMs = last?.batch.lostAtMs ?? -1;
  return {
    sink,
    bytes,
    count,
    parts,
    wasSent,
    lostAtMs: wasSent && lostAtMs < 0 ? nowMs : lostAtMs,
  };
}

/** Appends a unit to `failed`, and merges it with the last entry if the sink and the kind of failure are the same. */
function addFailed<Sink>(failed: FailedRun<Sink>[], { sink, count, outcome }: Unit<Sink>): void {
  const isNever = outcome === 'never';
  const last = failed.at(-1);
  if (last?.sink === sink && last.wasNeverSent === isNever) {
    failed[failed.length - 1] = { sink, count: last.count + count, wasNeverSent: isNever };
  } else failed.push({ sink, count, wasNeverSent: isNever });
}

/** Splits batches into individual commands. */
class FrameReader {
  readonly #scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  readonly #batches: readonly CommandBatch[];
  readonly #discovered: DiscoveredByName;
  /** The next command is in the batch with this index, at the offset `#pos`. */
  #index = 0;
  #pos = 0;
  /** Number of commands in flight before the first retained one that `take` has yet to skip. */
  #unknownCount: number;

  constructor({ batches, repliedCount }: RetainedCommands, discovered: DiscoveredByName) {
    this.#discovered = discovered;
    this.#batches = batches;
    this.#unknownCount = Math.max(0, -repliedCount);
    for (let i = 0; i < repliedCount; i++) this.#next();
  }

  /** Consumes the next `count` commands and returns those that were retained, which are always the last ones. */
  take(count: number): Frame[] {
    const frames: Frame[] = [];
    for (let i = 0; i < count; i++) {
      if (this.#unknownCount > 0) {
        this.#unknownCount--;
        continue;
      }
      const frame = this.#next();
      if (frame !== null) frames.push(frame);
    }
    return frames;
  }

  #next(): Frame | null {
    const batch = this.#batches[this.#index];
    if (batch === undefined) return null;
    const { bytes } = batch;
    const start = this.#pos;
    const end = this.#scanner.scan(bytes, start, bytes.length);
    if (end < 0) throw new Error('retained command is incomplete or malformed');
    const id = resolveCommand(bytes, this.#scanner);
    // Leave out the marker command that follows a script. The next connection adds its own.
    this.#pos = skipDelimiter(bytes, end);
    if (this.#pos === bytes.length) {
      this.#index++;
      this.#pos = 0;
    }
    // A negative id is not in the command table, so use the flags that the server has reported for it.
    const isReadOnly =
      id >= 0
        ? hasFlag(id, COMMAND_FLAG.READONLY) || isCopyingRead(id, bytes, this.#scanner)
        : resolveDiscovered(this.#discovered, bytes, this.#scanner)?.flags.has('readonly') === true;
    return { start, end, batch, isReadOnly };
  }
}
