import {
  encodeMigrationTask,
  estimateCopiedFraction,
  type MigrationProgress,
} from '@undermoon/cluster-meta';
import {
  type TransferErrorCode,
  type TransferSpeed,
  type ShardTransfer,
  type SlotTransfer,
  startShardTransfer,
} from '@undermoon/migration';
import type { ControlResult, RedisControlClient } from '@undermoon/resp/node';
import { type CancelTimer, type Outcome, err } from '@undermoon/runtime';
import type { MovedSlots } from '../../routing/moved-slots.ts';
import type { TaskEnd } from './task-end.ts';
import { withRecordEntry } from './task-record.ts';
import {
  beginSource,
  cancelSource,
  isBlocking,
  type PeerStatus,
  type SourceEffect,
  type SourceEvent,
  type SourceTask,
  stepSource,
} from './task-source.ts';
import type { MigrationContext } from './migration-context.ts';
import type { MigrationVerb } from './migration-destination.ts';

/** The protocol reuses the UMCTL subcommands of undermoon 0.6, with its own version string. */
export const MIGRATION_VERSION = 'mgr-1.0';
/** The error with which this version and undermoon 0.6 refuse each other's requests. */
export const INCOMPATIBLE_VERSION = 'switch failed: IncompatibleVersion';
const SUBCOMMANDS = {
  claim: 'PRECHECK',
  prepare: 'PRESWITCH',
  take: 'FINALSWITCH',
} as const;
/** Dry runs that warm up the JIT, so that the real handover blocks clients for less time. */
const WARMUP_ROUNDS = 10;
/** Timeout of one dry run. Clients keep writing, so the transfer may never catch up. */
const WARMUP_TIMEOUT_MS = 10;
/** Handovers that must fail before one may block clients to copy deferred values, which may be in sync by then. */
const SHORT_HANDOVERS = 5;
/** After such a handover has failed, clients are served for this many times its time limit before the next one. */
const LONG_HANDOVER_BACKOFF = 10;
/** Closing a transfer's connections takes milliseconds, so it is delayed until clients have resumed. */
const STOP_DELAY_MS = 100;
/** How much longer a handover may block clients for the sake of `expired` events. */
const EXPIRIES_TIMEOUT_MS = 100;
/** A stall is over once a transfer has run for this long. One that fails sooner must not make the status flap. */
const RECOVERY_MS = 2000;

/**
 * The source side of a slot migration. Performs the effects of the state machine in task-source.ts.
 *
 * A transfer copies the keys and forwards new writes while clients keep using the source. The handover then blocks
 * clients for a few milliseconds, flushes the last writes, and asks the destination to take the slots. Deferred values
 * are large values whose writes cannot be replayed, so that they may have to be copied during the handover.
 */
export class MigrationSource {
  /** This end (side) of the migration: its ID, its slots, and the addresses of both servers and their proxies. */
  readonly end: TaskEnd;
  readonly #context: MigrationContext;
  /** Keeps attempt names distinct from those of an earlier process. */
  readonly #prefix: string;
  /** The connection to the destination proxy. */
  readonly #peer: RedisControlClient;
  #state: SourceTask;
  /** The latest transfer, or `null` before the first and after one has failed or was cancelled. */
  #transfer: ShardTransfer | null = null;
  #speed: TransferSpeed = {};
  /** Issued by the destination, and presented to it at the handover. */
  #ticket = '';
  /** Cancels the state machine's next retry or poll. */
  #cancelTimer: CancelTimer = () => undefined;
  #isStopped = false;
  /** True once clients have been blocked for the maximum time without a reply from the destination. */
  #isWaitOver = false;
  /** The monotonic time at which clients were last blocked, for the log. */
  #blockedSince = 0;
  /** How long a handover may block clients to copy deferred values: the cluster's `migration_max_blocking_time`. */
  #maxBlockingMs = 0;
  /** When a handover last failed to copy the deferred values, by the monotonic clock. */
  #longHandoverAt = -Infinity;
  /** Phase changes that have not been logged yet. */
  readonly #unreported: { readonly task: string; readonly from: string; readonly to: string }[] =
    [];
  /** Cancels the timer that sets `#isWaitOver`. */
  #cancelWait: CancelTimer = () => undefined;
  /** Cancels the timer that clears a reported stall after `RECOVERY_MS`. */
  #cancelRecovery: CancelTimer = () => undefined;

  /**
   * `isOwner` means that the destination cannot have taken the slots. Otherwise clients wait until it has been asked.
   */
  constructor(end: TaskEnd, context: MigrationContext, isOwner: boolean, prefix: string) {
    this.end = end;
    this.#context = context;
    this.#prefix = prefix;
    this.#peer = context.peers.createClient({
      ...context,
      address: end.meta.dstProxyAddress,
      onDown: () => undefined,
    });
    const { state, effects } = beginSource(isOwner);
    this.#state = state;
    this.#blockedSince = context.clock.monotonicMs();
    this.#limitWait();
    // Deferred so that the caller can read this object's routes first.
    setImmediate(() => {
      for (const effect of effects) this.#perform(effect);
    });
  }

  /**
   * Overrides the owner of the slots, or `null` to follow the metadata. `open` blocks commands; `unknown` fails them.
   */
  get owner(): MovedSlots['owner'] | null {
    if (isBlocking(this.#state)) return { kind: this.#isWaitOver ? 'unknown' : 'open' };
    if (this.#state.phase !== 'handed-over') return null;
    const { srcProxyAddress, dstProxyAddress: address } = this.end.meta;
    // A proxy must not become its own peer. If the destination is local, it routes the slots for as long as it owns
    // them.
    return address === srcProxyAddress ? { kind: 'unknown' } : { kind: 'proxy', address };
  }

  get progress(): Omit<MigrationProgress, 'problem'> {
    const copy = this.#transfer?.progress;
    const { phase, attempt, isPaused } = this.#state;
    return {
      from: this.end.meta.srcNodeAddress,
      to: this.end.meta.dstNodeAddress,
      state: isPaused && (phase === 'preparing' || phase === 'copying') ? 'paused' : phase,
      attempt,
      // Whether the transfer replays the replication stream (`writes`), or copies changed keys again (`keys`).
      follows: copy?.follows ?? 'writes',
      done: copy === undefined ? 0 : estimateCopiedFraction(copy),
      sourceKeys: copy?.keysTotal ?? 0,
      keys: copy?.keysCopied ?? 0,
      bytes: copy?.bytesSent ?? 0,
      lagBytes: copy?.lagBytes ?? 0,
      ...(phase === 'handed-over' && { state: 'handed over', done: 1 }),
    };
  }

  /** The reason why the transfer is currently stalled, or `null` if none is known. */
  get stallReason(): string | null {
    const unresponsive = this.#transfer?.progress.unresponsive ?? null;
    if (unresponsive === null) return null;
    return `${unresponsive.address} has not responded for ${Math.floor(unresponsive.ms / 1000)} s`;
  }

  /** True if the server has keys of slots that are served elsewhere. */
  get hasStrayKeys(): boolean {
    return this.#state.phase === 'handed-over';
  }

  setSpeed(speed: TransferSpeed): void {
    this.#speed = speed;
    this.#transfer?.setSpeed(speed);
  }

  /** Limits how long a handover may block clients to copy large values whose writes cannot be replayed. */
  setMaxBlockingTime(ms: number): void {
    // A new limit may be enough, so it is tried without the backoff.
    if (ms !== this.#maxBlockingMs) this.#longHandoverAt = -Infinity;
    this.#maxBlockingMs = ms;
  }

  /** While paused, no values are transferred and no handover starts. Client writes are still forwarded. */
  setPaused(isPaused: boolean): void {
    if (this.#state.isPaused === isPaused) return;
    if (isPaused) this.#transfer?.pause();
    // The transfer must not write once the handover has begun. A failed handover resumes it by itself.
    else if (this.#state.phase === 'copying') this.#transfer?.resume();
    this.#dispatch({ kind: isPaused ? 'paused' : 'resumed' });
  }

  /** True if the destination cannot have taken the slots. */
  get isConfirmedOwner(): boolean {
    const { phase } = this.#state;
    return phase !== 'resolving' && phase !== 'committing' && phase !== 'handed-over';
  }

  /** Cancels the migration. Returns `committed` if it is too late, or `null` if the slot owner is not known yet. */
  cancel(): 'cancelled' | 'committed' | null {
    const step = cancelSource(this.#state);
    if (step === null) return null;
    this.#applyStep(step);
    return step.isCancelled ? 'cancelled' : 'committed';
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
    this.#cancelWait();
    this.#cancelRecovery();
    this.#peer.destroy();
    void this.#transfer?.stop();
  }

  #dispatch(event: SourceEvent): void {
    if (!this.#isStopped) this.#applyStep(stepSource(this.#state, event));
  }

  #applyStep({ state, effects }: ReturnType<typeof stepSource>): void {
    const before = this.#state;
    this.#state = state;
    if (before.phase !== state.phase) this.#onPhase(before);
    for (const effect of effects) this.#perform(effect);
    if (before.phase !== state.phase) this.#report(before);
  }

  /** Handles a change of phase. Routes are published again if clients must now be blocked, resumed or redirected. */
  #onPhase(before: SourceTask): void {
    const isHandedOver = this.#state.phase === 'handed-over';
    const isBlocked = isBlocking(this.#state);
    this.#cancelTimer();
    if (isOwnerUnknown(this.#state) !== isOwnerUnknown(before)) this.#limitWait();
    if (isBlocked && !isBlocking(before)) this.#blockedSince = this.#context.clock.monotonicMs();
    const hasRouteChanged =
      isBlocked !== isBlocking(before) || isHandedOver !== (before.phase === 'handed-over');
    if (hasRouteChanged) this.#context.onRoutes();
  }

  /**
   * Logs phase changes once clients are no longer blocked, because writing a log line can take milliseconds on a
   * busy CPU.
   */
  #report(before: SourceTask): void {
    const { clock, logger } = this.#context;
    const { phase } = this.#state;
    const task = this.end.id;
    this.#unreported.push({ task, from: before.phase, to: phase });
    if (isBlocking(this.#state)) return;
    const blockedMs = Math.round(clock.monotonicMs() - this.#blockedSince);
    const steps = this.#unreported.splice(0);
    setImmediate(() => {
      if (isBlocking(before))
        logger.info({ task, phase, blockedMs }, 'unblocked commands for migrating slots');
      for (const step of steps) logger.info(step, 'slot migration changed phase');
    });
    // The destination has already executed everything, so stopping can wait until clients have resumed.
    const transfer = this.#transfer;
    if (before.phase === 'committing') clock.after(STOP_DELAY_MS, () => void transfer?.stop());
  }

  /** None of these promises reject: remote failures are returned as results. */
  #perform(effect: SourceEffect): void {
    if (this.#isStopped) return;
    switch (effect.kind) {
      case 'call':
        void this.#call(effect.verb);
        break;
      case 'pause':
        this.#cancelTimer();
        this.#cancelTimer = this.#context.clock.after(effect.ms, () =>
          this.#dispatch({ kind: 'timer' }),
        );
        break;
      case 'copy':
        void this.#startTransfer();
        break;
      case 'stop-copy':
        void this.#transfer?.stop();
        this.#transfer = null;
        break;
      case 'finish':
        if (this.#transfer === null)
          this.#dispatch({ kind: 'copy-failed', attempt: this.#state.attempt });
        else void this.#finish(this.#transfer, effect.ms);
        break;
    }
  }

  /** Restarts the timer after which blocked clients get errors, if it is unknown who owns the slots. */
  #limitWait(): void {
    this.#cancelWait();
    this.#isWaitOver = false;
    if (!isOwnerUnknown(this.#state)) return;
    this.#cancelWait = this.#context.clock.after(
      this.#context.deadlines.current.commandWaitMs,
      () => {
        this.#isWaitOver = true;
        this.#reportStall('the destination has not confirmed whether it owns the slots');
        this.#context.onRoutes();
      },
    );
  }

  /** Sends a request to the destination, and passes its reply to the state machine. */
  async #call(verb: MigrationVerb): Promise<void> {
    const stateAtCall = this.#state;
    const { status, ticket, problem } = await (verb === 'prepare'
      ? this.#prepare()
      : this.#request(verb));
    if (problem !== '') this.#reportStall(problem);
    // Once the routes change, subscribers no longer get this server's events for the slots.
    if (status === 'taken') await this.#transfer?.publishExpiries(EXPIRIES_TIMEOUT_MS);
    const isAwaited =
      this.#state.phase === stateAtCall.phase && this.#state.attempt === stateAtCall.attempt;
    // The state has changed in the meantime, so this reply is stale.
    if (!isAwaited) return;
    if (status === 'ready') this.#ticket = ticket;
    this.#dispatch({ kind: 'replied', status });
  }

  async #request(verb: MigrationVerb): Promise<PeerReply> {
    const taskArgs = encodeMigrationTask(this.end.task).split(' ');
    // The destination issues one ticket per attempt name, so repeating `prepare` returns the same ticket.
    const arg = verb === 'take' ? this.#ticket : `${this.#prefix}-${this.#state.attempt}`;
    const command = ['UMCTL', SUBCOMMANDS[verb], MIGRATION_VERSION, ...taskArgs, arg];
    const reply = await this.#peer.call(command);
    if (reply.ok || reply.code === 'ERROR_REPLY') return parsePeerReply(reply);
    // `#limitWait` reports the other requests if they get no reply.
    if (verb !== 'prepare' || this.#isStopped) return NO_REPLY;
    const problem = `the destination proxy ${this.end.meta.dstProxyAddress} is unreachable`;
    return { ...NO_REPLY, problem };
  }

  /**
   * Asks the destination to prepare. Once it has agreed, records on the source server that the slots are being handed
   * over, so that whichever proxy manages it later deletes the leftover keys. A refused migration leaves no record.
   */
  async #prepare(): Promise<PeerReply> {
    const { ranges, meta } = this.end;
    // Do not copy from a server that may have lost its data, or may have been replaced by a failover.
    if (this.#context.getRunId(meta.srcNodeAddress) === null) return PENDING;
    if (!this.#context.isServing(meta.srcNodeAddress)) return PENDING;
    const reply = await this.#request('prepare');
    if (this.#isStopped || (reply.status !== 'ready' && reply.status !== 'taken')) return reply;
    // Only a destination's entries have a ticket (`attempt`) and a run ID.
    const entry = { ranges, state: 'handed-over', attempt: '', run: '' } as const;
    const store = this.#context.getStore(meta.srcNodeAddress);
    const written = await store.change((record) => withRecordEntry(record, entry));
    return written.ok ? reply : { ...PENDING, problem: written.message };
  }

  /** Copies the keys under the current ticket, and tells the state machine whether the handover can begin. */
  async #startTransfer(): Promise<void> {
    const { clock, logger, servers } = this.#context;
    const { meta, ranges: slots } = this.end;
    const { attempt } = this.#state;
    const taskId = this.#ticket;
    const transfer = startShardTransfer({
      // The proxy rejects SWAPDB from clients.
      detectSwapDb: false,
      // A server that was restarted without its data has nothing to copy.
      source: {
        ...servers.getOwnTransferEndpoint(meta.srcNodeAddress),
        runId: this.#context.getRunId(meta.srcNodeAddress),
      },
      shared: this.#context.getSharedSource(meta.srcNodeAddress),
      destination: servers.getTransferEndpoint(meta.dstNodeAddress),
      placement: this.#context.getPlacement(),
      slots,
      taskId,
      clock,
      logger,
      // The destination has deleted its old keys of these slots during `prepare`.
      isDestinationSwept: true,
      // A restart would delete the keys on the destination, which may own the slots by then.
      limits: { restartsMax: 0 },
      // Checked before the first write, so that a transfer whose ticket was revoked writes nothing.
      isAllowed: async () => (await this.#request('prepare')).ticket === taskId,
    });
    this.#transfer = transfer;
    this.#cancelRecovery();
    this.#cancelRecovery = clock.after(RECOVERY_MS, () => this.#context.clearStall(this.end));
    transfer.setSpeed(this.#speed);
    if (this.#state.isPaused) transfer.pause();
    const ready = await transfer.ready;
    if (ready.ok) await this.#warmUp(transfer);
    else if (!this.#isStopped) this.#reportStall(ready.message);
    this.#dispatch({ kind: ready.ok ? 'copied' : 'copy-failed', attempt });
  }

  /** Dry-runs the handover before clients are blocked, because cold code takes several times as long. */
  async #warmUp(transfer: SlotTransfer): Promise<void> {
    for (let count = 0; count < WARMUP_ROUNDS; count++) {
      this.#context.onRoutes();
      // A dry run allows no time for deferred values.
      await this.#catchUp(transfer, WARMUP_TIMEOUT_MS, 0);
      this.#resumeTransfer(transfer);
      if (this.#isStopped || this.#transfer !== transfer) return;
      const { status } = await this.#request('prepare');
      // The real handover will detect and handle the problem.
      if (this.#isStopped || status !== 'ready') return;
    }
  }

  /**
   * Lets the destination catch up while clients are blocked, for at most `ms`. After repeated failures, an occasional
   * long handover may take up to `#maxBlockingMs` to copy deferred values. A timeout resumes the transfer.
   */
  async #finish(transfer: SlotTransfer, ms: number): Promise<void> {
    const { clock } = this.#context;
    const { attempt, failures } = this.#state;
    const longAt = this.#longHandoverAt + LONG_HANDOVER_BACKOFF * this.#maxBlockingMs;
    const isLong = failures >= SHORT_HANDOVERS && clock.monotonicMs() >= longAt;
    const finished = await this.#catchUp(transfer, ms, isLong ? this.#maxBlockingMs : 0);
    // Deferred values could not be copied in time.
    const isTooBusy = !finished.ok && finished.code === 'VALUE_TOO_BUSY';
    if (isTooBusy && isLong) {
      this.#longHandoverAt = clock.monotonicMs();
      const advice = 'To allow more time, raise migration_max_blocking_time of the cluster.';
      this.#reportStall(`${finished.message} ${advice}`);
    }
    // A master without a permit may have a successor with newer writes, so it must not hand over.
    const isTimedOut = finished.ok
      ? !this.#context.isServing(this.end.meta.srcNodeAddress)
      : isTooBusy || finished.code === 'TIMED_OUT';
    if (isTimedOut) this.#resumeTransfer(transfer);
    else if (!finished.ok) this.#reportStall(finished.message);
    this.#dispatch({
      kind: isTimedOut ? 'timed-out' : finished.ok ? 'finished' : 'copy-failed',
      attempt,
    });
  }

  /**
   * Flushes the writes of all commands sent to the source so far to the destination, then suspends the transfer. The
   * time limit is `ms`, or `deferredMs` once only deferred values are left.
   */
  async #catchUp(
    transfer: SlotTransfer,
    ms: number,
    deferredMs: number,
  ): Promise<Outcome<void, TransferErrorCode>> {
    const { clock } = this.#context;
    const startedAt = clock.monotonicMs();
    const isSettled = await new Promise<boolean>((resolve) => {
      clock.after(ms, () => resolve(false));
      // Waits until all event loops have the latest routes, and the server has answered their earlier commands.
      void this.#context.settle(this.end.meta.srcNodeAddress).then(resolve);
    });
    const elapsedMs = clock.monotonicMs() - startedAt;
    const timeoutMs = ms - elapsedMs;
    const deferredTimeoutMs = Math.max(0, deferredMs - elapsedMs);
    if (isSettled && timeoutMs > 0) return transfer.finish({ timeoutMs, deferredTimeoutMs });
    return err('TIMED_OUT', 'the source still has commands in flight');
  }

  #reportStall(reason: string): void {
    this.#cancelRecovery();
    this.#context.reportStall(this.end, reason);
  }

  /** Continues a transfer that `#catchUp` has suspended, without lifting an administrator's pause. */
  #resumeTransfer(transfer: SlotTransfer): void {
    transfer.resume();
    if (this.#state.isPaused) transfer.pause();
  }
}

/**
 * Checks whether the destination may have taken the slots: it is being asked whether it has (`resolving`), or to do so
 * (`committing`). Unlike `blocking`, these phases have no time limit.
 */
function isOwnerUnknown({ phase }: SourceTask): boolean {
  return phase === 'resolving' || phase === 'committing';
}

interface PeerReply {
  readonly status: PeerStatus;
  /** The ticket if the attempt is ready, otherwise empty. */
  readonly ticket: string;
  /** Why the destination cannot accept the slots, otherwise empty. */
  readonly problem: string;
}

const NOTHING = { ticket: '', problem: '' } as const;
const NO_REPLY: PeerReply = { ...NOTHING, status: 'no-reply' };
const PENDING: PeerReply = { ...NOTHING, status: 'pending' };

/** Parses a `MigrationReply`. `NOT_READY_FOR_SWITCHING` means that the destination's metadata lacks the migration. */
function parsePeerReply(reply: ControlResult): PeerReply {
  if (!reply.ok) {
    const isPending = reply.message.startsWith('NOT_READY_FOR_SWITCHING');
    const problem =
      reply.message === INCOMPATIBLE_VERSION
        ? 'the destination proxy runs undermoon 0.6; see docs/guides/upgrade-from-0.6.md'
        : `destination proxy: ${reply.message}`;
    return isPending ? PENDING : { ...NO_REPLY, problem };
  }
  const [status, ...args] = reply.value.type === 'simple' ? reply.value.value.split(' ') : [];
  const [ticket = ''] = args;
  if (status === 'READY' && ticket !== '') return { status: 'ready', ticket, problem: '' };
  if (status === 'PENDING') return { ...PENDING, problem: args.join(' ') };
  if (status === 'FREE') return { ...NOTHING, status: 'free' };
  return status === 'TAKEN' ? { ...NOTHING, status: 'taken' } : PENDING;
}
