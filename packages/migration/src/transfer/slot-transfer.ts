import { randomUUID } from 'node:crypto';
import {
  ok,
  err,
  rejectUnknownOptions,
  silentLogger,
  type Clock,
  type Logger,
  type Outcome,
} from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { countSlots, hasSlot, SLOT_COUNT, KeyPlacement, type SlotRanges } from '@undermoon/slots';
import { TransferAttempt, type AttemptEnd } from './transfer-attempt.ts';
import {
  DEFAULT_TRANSFER_LIMITS,
  type FinishOptions,
  type TransferErrorCode,
  type TransferLimits,
  type TransferProgress,
  type TransferSpeed,
} from '../transfer-types.ts';
import type { KeyOwner } from '../import/key-owners.ts';
import {
  selectSlots,
  validatePlacement,
  type KeySelector,
  type PlacedSlots,
} from '../protocol/key-selector.ts';
import type { TransferEndpoint } from '../protocol/server-link.ts';
import { SharedSource } from '../source/shared-source.ts';
import { sweepSlots, type SlotSweep } from './sweep-slots.ts';
import { validateEndpoint } from './validate-endpoint.ts';

/** Options of `startSlotTransfer`. */
export interface SlotTransferOptions {
  readonly source: TransferEndpoint;
  /** Pass the same object to all transfers from one source to share a stream and a scan. Default: not shared. */
  readonly shared?: SharedSource;
  readonly destination: TransferEndpoint;
  /** The rules that decide which keys are in `slots`. Default: none, as on plain servers and Redis Cluster. */
  readonly placement?: KeyPlacement;
  readonly slots: SlotRanges;
  /**
   * Copies only the keys that are also in these slots, for a source whose cluster has other rules than the destination's.
   * Default: all keys in `slots`.
   */
  readonly within?: PlacedSlots | undefined;
  /** The database of the source server. Default: 0. */
  readonly database?: number;
  /**
   * The database of the destination server. If it is not 0, `slots` has all slots and there is no `owner`, FLUSHDB is
   * replayed instead of restarting the transfer. Default: `database`.
   */
  readonly destinationDatabase?: number;
  /** Suffix of the client names: `um-copy-<taskId>` on the destination and `um-read-<taskId>` on the source. Default: a UUID. */
  readonly taskId?: string;
  /** Default: the system clock. */
  readonly clock?: Clock;
  /** Default: no logging. */
  readonly logger?: Logger;
  /** Set this if the destination is known to have no keys in these slots. Default: `false` (they are deleted first). */
  readonly isDestinationSwept?: boolean;
  /**
   * Set this if the destination has other keys in these slots. The transfer then never sweeps the slots, and fails if
   * another owner has one of its keys. A restart copies all keys again and then deletes those of its own that the
   * source no longer has. Losing the destination ends the transfer.
   */
  readonly owner?: KeyOwner;
  /** Called with the reason when the transfer restarts. Not called again until it has been ready. */
  readonly onRestart?: (reason: string) => void;
  /**
   * Called after the destination connection has been named and before any value is written; `false` fails the
   * transfer. To fence transfers, make this return `false` and kill the connections with that name.
   */
  readonly isAllowed?: () => Promise<boolean>;
  /**
   * With client tracking, restart if the source has executed any SWAPDB, because tracking does not report it. Disable
   * this only if clients can run no other than `SWAPDB 0 0`. Default: `true`.
   */
  readonly detectSwapDb?: boolean;
  /** Learns of keys that expire during the transfer. */
  readonly expiries?: {
    /** `check` is called only while this is set. */
    readonly isEnabled: boolean;
    /** Gets the keys that may have expired on their way, once they have arrived. */
    check(database: number, keys: Iterable<string>): void;
  };
  readonly limits?: Partial<TransferLimits>;
}

/** A transfer of slots between two Redis servers that stays in sync while clients keep writing to the source. */
export interface SlotTransfer extends AsyncDisposable {
  readonly progress: TransferProgress;
  /** Resolves when every key has been copied or deferred and the remaining lag is small, or with an error result. */
  readonly ready: Promise<Outcome<void, TransferErrorCode>>;
  /**
   * Call this after blocking writes to the slots on the source. Resolves when the destination has executed all
   * earlier writes; nothing more is written until `resume`. After `timeoutMs`, it resolves with `TIMED_OUT` and the
   * transfer continues. It also continues after `VALUE_TOO_BUSY`, the result of exceeding `deferredTimeoutMs`.
   */
  finish(options: FinishOptions): Promise<Outcome<void, TransferErrorCode>>;
  /** Stops reading values. Client writes are still forwarded so that the transfer does not fall behind. */
  pause(): void;
  /** Continues after `pause`, or after `finish` if the cut-over was abandoned. */
  resume(): void;
  /** Replaces the speed settings, with immediate effect. */
  setSpeed(speed: TransferSpeed): void;
  /** Stops the transfer. Nothing is written to the destination after the promise resolves. */
  stop(): Promise<void>;
}

const OPTION_NAMES = {
  source: 0,
  shared: 0,
  destination: 0,
  placement: 0,
  slots: 0,
  within: 0,
  database: 0,
  destinationDatabase: 0,
  taskId: 0,
  clock: 0,
  logger: 0,
  isDestinationSwept: 0,
  owner: 0,
  onRestart: 0,
  isAllowed: 0,
  detectSwapDb: 0,
  expiries: 0,
  limits: 0,
} satisfies Record<keyof SlotTransferOptions, 0>;

type ResolvedOptions = SlotTransferOptions &
  Required<Pick<SlotTransferOptions, 'placement' | 'taskId' | 'clock' | 'logger'>>;

/**
 * Starts a transfer. If it fails or is stopped, the keys copied so far remain on the destination.
 * @throws RangeError with the code `INVALID_OPTION` for an unknown option or a malformed address.
 */
export function startSlotTransfer(options: SlotTransferOptions): SlotTransfer {
  rejectUnknownOptions(options, OPTION_NAMES);
  rejectUnknownOptions(options.limits ?? {}, DEFAULT_TRANSFER_LIMITS, 'limits');
  validateEndpoint(options.source, 'source');
  validateEndpoint(options.destination, 'destination');
  const { placement = new KeyPlacement([]) } = options;
  validatePlacement(placement, 'placement');
  if (options.within !== undefined) validatePlacement(options.within.placement, 'within.placement');
  const { taskId = randomUUID(), clock = systemClock, logger = silentLogger } = options;
  return new Transfer({ ...options, placement, taskId, clock, logger });
}

class Transfer implements SlotTransfer {
  readonly ready: Promise<Outcome<void, TransferErrorCode>>;
  readonly #options: ResolvedOptions;
  readonly #limits: TransferLimits;
  readonly #isMoving: KeySelector;
  readonly #running: Promise<void>;
  #settleReady: (outcome: Outcome<void, TransferErrorCode>) => void = () => undefined;
  #attempt: TransferAttempt | null = null;
  #sweep: SlotSweep | null = null;
  #cancelDelay: () => void = () => undefined;
  #restarts = 0;
  /** Reported while no attempt is running. */
  #lastProgress = NO_PROGRESS;
  #isPaused = false;
  /** True from a successful `finish` until `resume`. */
  #isFinished = false;
  #speed: TransferSpeed = {};
  #end: AttemptEnd | null = null;

  constructor(options: ResolvedOptions) {
    this.#options = options;
    this.#limits = { ...DEFAULT_TRANSFER_LIMITS, ...options.limits };
    const isInSlots = selectSlots(options);
    const isWithin = options.within && selectSlots(options.within);
    this.#isMoving =
      isWithin === undefined
        ? isInSlots
        : (bytes, start, end) => isInSlots(bytes, start, end) && isWithin(bytes, start, end);
    this.ready = new Promise((resolve) => (this.#settleReady = resolve));
    this.#running = this.#run();
  }

  get progress(): TransferProgress {
    const progress = this.#attempt?.progress ?? this.#lastProgress;
    const phase = this.#end === null ? progress.phase : 'ended';
    return { ...progress, phase, restarts: this.#restarts };
  }

  async finish(options: FinishOptions): Promise<Outcome<void, TransferErrorCode>> {
    const attempt = this.#attempt;
    if (this.#end !== null) return err(this.#end.code, this.#end.message);
    if (attempt === null) return err('TIMED_OUT', 'the transfer is still starting');
    const finished = await attempt.finish(options);
    if (finished.ok) this.#isFinished = true;
    const { end } = attempt;
    if (finished.ok || end === null) return finished;
    return err(end.isFinal ? end.code : 'TIMED_OUT', end.message);
  }

  pause(): void {
    this.#isPaused = true;
    this.#attempt?.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#isFinished = false;
    this.#attempt?.resume();
  }

  setSpeed(speed: TransferSpeed): void {
    this.#speed = speed;
    this.#attempt?.setSpeed(speed);
  }

  async stop(): Promise<void> {
    this.#endWith({ code: 'STOPPED', message: 'the transfer was stopped', isFinal: true });
    this.#cancelDelay();
    this.#sweep?.stop();
    await this.#attempt?.halt();
    await this.#running;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #run(): Promise<void> {
    const { logger, taskId, owner, onRestart, isDestinationSwept = false } = this.#options;
    let isSwept = isDestinationSwept;
    for (let failures = 0; this.#end === null;) {
      const end = await this.#runAttempt(isSwept || owner !== undefined);
      if (this.#end !== null) return;
      isSwept = false;
      failures = end.wasReady ? 1 : failures + 1;
      // The destination may have lost the keys of other owners too.
      const isFinal = end.isFinal || (owner !== undefined && end.code === 'DESTINATION_LOST');
      if (isFinal || failures > this.#limits.restartsMax) {
        this.#endWith(end);
        return;
      }
      logger.warn({ taskId, reason: end.message }, 'restarting slot transfer');
      this.#restarts += 1;
      if (failures === 1) onRestart?.(end.message);
      await this.#delayRestart();
    }
  }

  async #runAttempt(isSwept: boolean): Promise<AttemptEnd & { readonly wasReady: boolean }> {
    const { source, destination, taskId, clock, logger } = this.#options;
    const { slots, owner = null, database = 0, destinationDatabase = database } = this.#options;
    const name = `um-copy-${taskId}`;
    if (!isSwept) {
      this.#sweep = sweepSlots({
        server: destination,
        database: destinationDatabase,
        placement: this.#options.placement,
        isSwept: (slot) => hasSlot(slots, slot),
        name,
        clock,
      });
      const swept = await this.#sweep.done;
      this.#sweep = null;
      if (!swept.ok) {
        const isFinal = swept.code === 'REFUSED';
        const code = isFinal ? 'DESTINATION_REFUSED' : 'DESTINATION_LOST';
        return { code, message: `destination error: ${swept.message}`, isFinal, wasReady: false };
      }
    }
    if (this.#end !== null) return { ...this.#end, wasReady: false };
    const attempt = new TransferAttempt({
      source,
      shared: this.#options.shared ?? new SharedSource(() => 1),
      destination,
      isMoving: this.#isMoving,
      database,
      destinationDatabase,
      ownsDatabase: destinationDatabase !== 0 && owner === null && countSlots(slots) === SLOT_COUNT,
      owner,
      isRestart: this.#restarts > 0,
      name,
      sourceName: `um-read-${taskId}`,
      clock,
      limits: this.#limits,
      detectSwapDb: this.#options.detectSwapDb ?? true,
      expiries: this.#options.expiries,
      isAllowed: this.#options.isAllowed ?? (() => Promise.resolve(true)),
      onLibraryReplaced: (library) =>
        logger.warn({ taskId, library }, "replaced a function library with the source's version"),
    });
    this.#attempt = attempt;
    if (this.#isPaused) attempt.pause();
    attempt.setSpeed(this.#speed);
    void attempt.ready.then(() => this.#settleReady(ok(undefined)));
    void attempt.begin();
    const end = await attempt.ended;
    // Keep the final progress visible after `stop`.
    if (this.#end !== null)
      this.#lastProgress = { ...attempt.progress, lagBytes: 0, unresponsive: null };
    this.#attempt = null;
    await attempt.halt();
    return { ...end, wasReady: attempt.isReady };
  }

  /** An owner's keys are complete after `finish`, and a restart that is stopped midway would leave them incomplete. */
  async #delayRestart(): Promise<void> {
    do await this.#delay();
    while (this.#isFinished && this.#options.owner !== undefined && this.#end === null);
  }

  #delay(): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#options.clock.after(this.#limits.restartDelayMs, resolve);
      this.#cancelDelay = () => {
        cancel();
        resolve();
      };
    });
  }

  #endWith(end: AttemptEnd): void {
    this.#end ??= end;
    this.#settleReady(err(end.code, end.message));
  }
}

export const NO_PROGRESS: Omit<TransferProgress, 'restarts'> = {
  phase: 'connecting',
  keysListed: 0,
  keysTotal: 0,
  keysQueued: 0,
  keysCopied: 0,
  bytesSent: 0,
  lagBytes: 0,
  recopies: 0,
  largeValues: 0,
  deferredValues: 0,
  largeBytesLeft: 0,
  follows: 'writes',
  unresponsive: null,
};
