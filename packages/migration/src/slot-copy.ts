import { accept, refuse, type Clock, type Logger, type Outcome } from '@undermoon/runtime';
import { SLOT_COUNT, type SlotRanges } from '@undermoon/slots';
import { CopyAttempt, type AttemptEnd } from './copy-attempt.ts';
import {
  DEFAULT_COPY_LIMITS,
  type CopyFault,
  type CopyLimits,
  type CopyProgress,
  type CopySpeed,
} from './copy-types.ts';
import type { CopyServer } from './server-link.ts';
import { SharedSource } from './shared-source.ts';
import { sweepSlots, type SlotSweep } from './sweep-slots.ts';

/** Options of `startSlotCopy`. */
export interface SlotCopyOptions {
  readonly source: CopyServer;
  /** The same object for all copies from this source. Default: this is the only one. */
  readonly shared?: SharedSource;
  readonly destination: CopyServer;
  readonly slots: SlotRanges;
  /** Connections are named `um-copy-` at the destination and `um-read-` at the source, followed by this. */
  readonly taskId: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Whether `finish` also waits until a replica of the destination has everything. Default false. */
  readonly waitForReplica?: boolean;
  /** Whether the destination surely has no key of these slots. Default false: they are deleted first. */
  readonly isDestinationSwept?: boolean;
  /**
   * It is called when the connection to the destination is open and has its name, but before anything is written.
   * Whoever wants to forbid copies closes connections with such names first, so that a late copy cannot write any
   * more.
   */
  readonly isAllowed?: () => Promise<boolean>;
  /**
   * With client tracking, restart if the source has executed any SWAPDB, because tracking does not report it. Disable
   * this only if clients cannot run SWAPDB and the source receives `IDLE_WRITE`. Default: `true`.
   */
  readonly detectSwapDb?: boolean;
  readonly limits?: Partial<CopyLimits>;
}

/** One copy of slots from one Redis server to another. It stays exact while clients go on writing at the source. */
export interface SlotCopy {
  readonly progress: CopyProgress;
  /**
   * Resolves when every key was copied and so little is left that it can be done within a short pause; or with the
   * fault.
   */
  readonly ready: Promise<Outcome<void, CopyFault>>;
  /**
   * Has to be called when the source executes no more writes to these slots. Resolves when the destination has
   * executed all of them. After that nothing is written there until `resume`. If it takes longer than `timeoutMs`,
   * the result is a refusal and the copy goes on.
   */
  finish(options: { readonly timeoutMs: number }): Promise<Outcome<void, CopyFault>>;
  /** Stops reading values. Writes of clients at the source are still sent on, so that the copy does not fall behind. */
  pause(): void;
  /** Goes on after `pause`, or after `finish` if the slots stay where they are. */
  resume(): void;
  setSpeed(speed: CopySpeed): void;
  /** Stops the copy. Nothing is written to the destination after the promise resolves. */
  stop(): Promise<void>;
}

/** Starts a copy. If it fails or is stopped, the keys that were copied stay at the destination. */
export function startSlotCopy(options: SlotCopyOptions): SlotCopy {
  return new Copy(options);
}

class Copy implements SlotCopy {
  readonly ready: Promise<Outcome<void, CopyFault>>;
  readonly #options: SlotCopyOptions;
  readonly #limits: CopyLimits;
  readonly #isMoving: (slot: number) => boolean;
  readonly #running: Promise<void>;
  #settleReady: (outcome: Outcome<void, CopyFault>) => void = () => undefined;
  #attempt: CopyAttempt | null = null;
  #sweep: SlotSweep | null = null;
  #cancelDelay: () => void = () => undefined;
  #restarts = 0;
  /** What counts while there is no attempt. */
  #lastProgress = NO_PROGRESS;
  #isPaused = false;
  #speed: CopySpeed = {};
  #end: AttemptEnd | null = null;

  constructor(options: SlotCopyOptions) {
    this.#options = options;
    this.#limits = { ...DEFAULT_COPY_LIMITS, ...options.limits };
    const moving = new Uint8Array(SLOT_COUNT);
    for (const [start, end] of options.slots) moving.fill(1, start, end + 1);
    this.#isMoving = (slot) => moving[slot] === 1;
    this.ready = new Promise((resolve) => (this.#settleReady = resolve));
    this.#running = this.#run();
  }

  get progress(): CopyProgress {
    const progress = this.#attempt?.progress ?? this.#lastProgress;
    const phase = this.#end === null ? progress.phase : 'ended';
    return { ...progress, phase, restarts: this.#restarts };
  }

  async finish({ timeoutMs }: { readonly timeoutMs: number }): Promise<Outcome<void, CopyFault>> {
    const { clock, waitForReplica = false } = this.#options;
    const attempt = this.#attempt;
    if (this.#end !== null) return refuse(this.#end.code, this.#end.message);
    if (attempt === null) return refuse('TIMED_OUT', 'the copy is only beginning');
    const startedAt = clock.monotonicMs();
    if (!(await attempt.finish(timeoutMs))) {
      return this.#explainUnfinished(
        attempt,
        `the rest could not be copied within ${timeoutMs} ms`,
      );
    }
    if (!waitForReplica) return accept(undefined);
    const left = timeoutMs - (clock.monotonicMs() - startedAt);
    if (await attempt.isReplicated(left)) return accept(undefined);
    attempt.resume();
    const reason = `no replica of the destination had all within ${timeoutMs} ms`;
    return this.#explainUnfinished(attempt, reason);
  }

  #explainUnfinished({ end }: CopyAttempt, timeoutReason: string): Outcome<void, CopyFault> {
    if (end === null) return refuse('TIMED_OUT', timeoutReason);
    return refuse(end.isFinal ? end.code : 'TIMED_OUT', end.message);
  }

  pause(): void {
    this.#isPaused = true;
    this.#attempt?.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#attempt?.resume();
  }

  setSpeed(speed: CopySpeed): void {
    this.#speed = speed;
    this.#attempt?.setSpeed(speed);
  }

  async stop(): Promise<void> {
    this.#finally({ code: 'STOPPED', message: 'the copy was stopped', isFinal: true });
    this.#cancelDelay();
    this.#sweep?.stop();
    await this.#attempt?.halt();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { logger, taskId, isDestinationSwept = false } = this.#options;
    let isSwept = isDestinationSwept;
    for (let failures = 0; this.#end === null;) {
      const end = await this.#try(isSwept);
      if (this.#end !== null) return;
      isSwept = false;
      failures = end.wasReady ? 1 : failures + 1;
      if (end.isFinal || failures > this.#limits.restartsMax) {
        this.#finally(end);
        return;
      }
      logger.warn({ taskId, reason: end.message }, 'the copy of slots begins anew');
      this.#restarts += 1;
      await this.#delay();
    }
  }

  async #try(isSwept: boolean): Promise<AttemptEnd & { readonly wasReady: boolean }> {
    const { source, destination, taskId, clock, logger } = this.#options;
    const name = `um-copy-${taskId}`;
    if (!isSwept) {
      this.#sweep = sweepSlots({ server: destination, isSwept: this.#isMoving, name, clock });
      const swept = await this.#sweep.done;
      this.#sweep = null;
      if (!swept.ok) {
        const isFinal = swept.code === 'REFUSED';
        const code = isFinal ? 'DESTINATION_REFUSED' : 'DESTINATION_LOST';
        return { code, message: `the destination: ${swept.message}`, isFinal, wasReady: false };
      }
    }
    if (this.#end !== null) return { ...this.#end, wasReady: false };
    const attempt = new CopyAttempt({
      source,
      shared: this.#options.shared ?? new SharedSource(() => 1),
      destination,
      isMoving: this.#isMoving,
      name,
      sourceName: `um-read-${taskId}`,
      clock,
      limits: this.#limits,
      detectSwapDb: this.#options.detectSwapDb ?? true,
      isAllowed: this.#options.isAllowed ?? (() => Promise.resolve(true)),
      onLibraryReplaced: (library) =>
        logger.warn({ taskId, library }, "replaced a function library with the source's version"),
    });
    this.#attempt = attempt;
    if (this.#isPaused) attempt.pause();
    attempt.setSpeed(this.#speed);
    void attempt.ready.then(() => this.#settleReady(accept(undefined)));
    void attempt.begin();
    const end = await attempt.ended;
    // What a copy has done stays to be seen after it was stopped.
    if (this.#end !== null) this.#lastProgress = { ...attempt.progress, lagBytes: 0, silent: null };
    this.#attempt = null;
    await attempt.halt();
    return { ...end, wasReady: attempt.isReady };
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

  #finally(end: AttemptEnd): void {
    this.#end ??= end;
    this.#settleReady(refuse(end.code, end.message));
  }
}

const NO_PROGRESS: Omit<CopyProgress, 'restarts'> = {
  phase: 'connecting',
  keysListed: 0,
  keysTotal: 0,
  keysCopied: 0,
  bytesSent: 0,
  lagBytes: 0,
  recopies: 0,
  largeValues: 0,
  largeBytesLeft: 0,
  follows: 'writes',
  silent: null,
};
