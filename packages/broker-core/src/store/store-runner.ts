import { channel } from 'node:diagnostics_channel';
import type { TimelineEvent } from '@undermoon/broker-api';
import { isBrokerErrorCode } from '@undermoon/broker-api/internal';
import type { Logger } from '@undermoon/runtime';
import { apply } from '../core/operations/apply.ts';
import {
  done,
  type ApplyContext,
  type StoreCommand,
  type StoreError,
  type StoreEvent,
  type StoreStep,
} from '../core/state/command.ts';
import { findLoadError, selectLoadableEvents } from '../core/state/loadable.ts';
import type { StoreState } from '../core/state/model.ts';
import { withEvents, withValidNumbers } from '../core/state/timeline.ts';
import { BrokerError } from '../errors.ts';
import type { Mutation, Origin } from './mutation.ts';
import { describeChange, type PendingChange } from './timeline-events.ts';
import { isShared, type BrokerStorage, type SharedStorage } from '../persistence/meta-storage.ts';

/** Options for `StoreRunner`. */
export interface StoreRunnerOptions {
  readonly initial: StoreState;
  readonly storage: BrokerStorage;
  readonly logger: Logger;
  readonly queueLengthMax: number;
  /** Returns an error if the command must be rejected right now, otherwise `null`. */
  findBlocker?(command: StoreCommand): BrokerError | null;
  /**
   * Checks the result that a command on one cluster would have, before the command is queued. Returns `null` if that
   * needs no check.
   */
  checkStep?(before: StoreState, step: StoreStep): Promise<StoreError | null> | null;
  /** Fetches what `context` must contain for this command. Returns `null` if it needs nothing. */
  prepare?(state: StoreState, command: StoreCommand): Promise<void> | null;
  /** Returns the current time and settings for `apply`. */
  context(): ApplyContext;
  /** Returns the time of timeline events, in Unix milliseconds. */
  now(): number;
  /** Called for every state transition once it is saved and visible. Must not throw. */
  onCommitted?(before: StoreState, after: StoreState): void;
  /** Wraps each save, for example to time it. */
  aroundSave?(save: () => Promise<void>): Promise<void>;
  /** Called for every mutation before its caller gets the result. Must not throw. */
  onMutation?(mutation: Mutation): void;
}

interface Pending {
  readonly command: StoreCommand;
  readonly origin: Origin | null;
  readonly resolve: (step: StoreStep) => void;
  readonly reject: (error: Error) => void;
}

interface Applied {
  readonly pending: Pending;
  readonly step: StoreStep;
  readonly recorded: readonly TimelineEvent[];
}

// Maximum number of mutations per save. Under load, each save covers those that arrived during the previous one.
const BATCH_MAX = 256;

// Maximum attempts for a batch when other brokers keep changing the shared state.
const ATTEMPTS_MAX = 5;

/** The test kit subscribes to this channel, so that a decreasing epoch fails any test. */
const EPOCH_DECREASES = channel('undermoon:broker:epoch-decreased');

const WARNINGS: ReadonlySet<StoreEvent['kind']> = new Set([
  'failover-blocked',
  'master-restarted',
  'replacement-pending',
  'replica-lagging',
  'replica-out-of-sync',
  'shard-recreated',
]);

/**
 * The only writer of the state. It applies mutations in order, saves the result, and only then publishes it and
 * responds, so callers always read their own writes.
 */
export class StoreRunner {
  readonly #options: StoreRunnerOptions;
  #state: StoreState;
  #queue: Pending[] = [];
  #running: Promise<void> | null = null;
  #stopped: BrokerError | null = null;
  #saveFailure: BrokerError | null = null;
  readonly #shared: SharedStorage | null;

  constructor(options: StoreRunnerOptions) {
    this.#options = options;
    this.#state = options.initial;
    this.#shared = isShared(options.storage) ? options.storage : null;
    this.#shared?.onChange((before, after) => this.#publish(before ?? options.initial, after));
  }

  /** The last saved state or, with a shared storage, the last one read or written. */
  get state(): StoreState {
    return this.#shared?.current.state ?? this.#state;
  }

  /** True if this broker may apply mutations: its storage is not shared, or it is the leader. */
  get isWriter(): boolean {
    return this.#shared === null || this.#shared.writer.kind === 'self';
  }

  /** Number of queued mutations. */
  get queueLength(): number {
    return this.#queue.length;
  }

  /** The error of the last save, or `null` if it succeeded. */
  get saveFailure(): BrokerError | null {
    return this.#saveFailure;
  }

  /**
   * Applies one mutation. Rejects with OVERLOADED, SHUTTING_DOWN, ROLES_DIFFER or PERSISTENCE_IO_ERROR, leaving the
   * state unchanged.
   */
  run(command: StoreCommand, origin: Origin | null = null): Promise<StoreStep> {
    const checked = this.check(command);
    if (checked === null) return this.#enqueue(command, origin);
    return checked.then((error) => {
      if (error === null) return this.#enqueue(command, origin);
      const { state } = this;
      const epochs = { epochBefore: state.globalEpoch, epochAfter: state.globalEpoch };
      this.#options.onMutation?.({ command, origin, ...epochs, outcome: error.code });
      return { state, events: [], outcome: error };
    });
  }

  /** Runs only `prepare` and `checkStep` for a command, and changes nothing. */
  check(command: StoreCommand): Promise<StoreError | null> | null {
    const options = this.#options;
    // This follows `prepare`, whose findings decide which servers the command uses.
    const checkStep = (): Promise<StoreError | null> | null => {
      if (!('name' in command)) return null;
      return options.checkStep?.(this.state, apply(this.state, command, options.context())) ?? null;
    };
    try {
      const prepared = options.prepare?.(this.state, command) ?? null;
      return prepared === null ? checkStep() : prepared.then(checkStep);
    } catch {
      // The error is reported when the queued command is applied.
      return null;
    }
  }

  #enqueue(command: StoreCommand, origin: Origin | null): Promise<StoreStep> {
    const rejection = this.#stopped ?? this.#options.findBlocker?.(command) ?? null;
    if (rejection !== null) return Promise.reject(rejection);
    if (this.#queue.length >= this.#options.queueLengthMax) {
      const message = `too many queued mutations (${this.#queue.length})`;
      return Promise.reject(new BrokerError('OVERLOADED', message));
    }
    return new Promise((resolve, reject) => {
      this.#queue.push({ command, origin, resolve, reject });
      this.#running ??= this.#work();
    });
  }

  /** Stops accepting mutations and resolves once the queued ones have finished. */
  async drain(): Promise<void> {
    this.#stopped ??= new BrokerError('SHUTTING_DOWN', 'the broker is shutting down');
    await this.#running;
  }

  /** Stops accepting mutations and rejects the queued ones. A save in progress is completed. */
  async abort(reason: Error): Promise<void> {
    this.#stopped ??= new BrokerError('SHUTTING_DOWN', 'the broker was stopped', { cause: reason });
    for (const pending of this.#queue.splice(0)) pending.reject(this.#stopped);
    await this.#running;
  }

  async #work(): Promise<void> {
    // Batch the mutations that arrive in the same tick.
    await Promise.resolve();
    while (this.#queue.length > 0) await this.#runBatch(this.#queue.splice(0, BATCH_MAX));
    this.#running = null;
  }

  async #runBatch(batch: readonly Pending[]): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const rejection = await this.#catchUp();
      if (rejection !== null) {
        for (const pending of batch) this.#reject(pending, rejection);
        return;
      }
      const { before, save } = this.#beginChange();
      const { applied, after } = this.#applyAll(before, batch);
      const failure = after === null ? null : await this.#save(() => save(after));
      // Nothing was saved, so reapply the batch to the state that the other broker wrote.
      if (this.#shared !== null && failure?.code === 'RETRY' && attempt < ATTEMPTS_MAX) continue;
      if (failure === null && after !== null) {
        this.#state = after;
        this.#publish(before, after);
      }
      this.#settle(applied, before, failure);
      return;
    }
  }

  // Binds the save to the version of the state that the change is computed from.
  #beginChange(): { before: StoreState; save: (after: StoreState) => Promise<void> } {
    const { storage, initial } = this.#options;
    if (!isShared(storage)) return { before: this.#state, save: (after) => storage.save(after) };
    const base = storage.current;
    return { before: base.state ?? initial, save: (after) => storage.compareAndSwap(base, after) };
  }

  // Every transition passes here, whichever broker made it.
  #publish(before: StoreState, after: StoreState): void {
    if (after.globalEpoch < before.globalEpoch) {
      const fields = { before: before.globalEpoch, now: after.globalEpoch };
      this.#options.logger.error(fields, 'the epoch in the store decreased');
      EPOCH_DECREASES.publish(fields);
    }
    this.#options.onCommitted?.(before, after);
  }

  #settle(applied: readonly Applied[], before: StoreState, failure: BrokerError | null): void {
    let epochBefore = before.globalEpoch;
    for (const { pending, step, recorded } of applied) {
      // A mutation that changed nothing is unaffected by a failed save.
      const lost = step.state === before ? null : failure;
      const epochAfter = lost === null ? step.state.globalEpoch : before.globalEpoch;
      const outcome = lost?.code ?? getOutcomeCode(step);
      const reason = step.outcome.ok ? undefined : step.outcome.reason;
      const result = lost === null ? { events: step.events, recorded } : {};
      this.#reportMutation(pending, { epochBefore, epochAfter, outcome, reason, ...result });
      epochBefore = epochAfter;
      if (lost !== null) {
        pending.reject(lost);
        continue;
      }
      this.#log(step.events, recorded);
      pending.resolve(step);
    }
  }

  #reject(pending: Pending, rejection: BrokerError): void {
    const epoch = this.state.globalEpoch;
    this.#reportMutation(pending, {
      epochBefore: epoch,
      epochAfter: epoch,
      outcome: rejection.code,
    });
    pending.reject(rejection);
  }

  // Refresh first, so that rejections and no-ops, which skip the save, are also based on the latest state.
  async #catchUp(): Promise<BrokerError | null> {
    if (this.#shared === null) return null;
    try {
      await this.#shared.refresh(0);
    } catch (error) {
      if (error instanceof BrokerError) return error;
      throw error;
    }
    if (this.#shared.writer.kind === 'self') return null;
    return new BrokerError('RETRY', 'this broker is no longer the leader; try again');
  }

  // `after` is null if there is nothing to save. Otherwise a broker can load it.
  #applyAll(
    before: StoreState,
    batch: readonly Pending[],
    checksEach = false,
  ): { readonly applied: readonly Applied[]; readonly after: StoreState | null } {
    const applied: Applied[] = [];
    const context = this.#options.context();
    let state = before;
    for (const pending of batch) {
      const step = this.#apply(state, pending, context);
      if (step === null || (checksEach && !this.#admit(pending, state, step.state))) continue;
      const { command, origin } = pending;
      const recorded = this.#describe({ command, origin, before: state, step });
      state = withEvents(step.state, recorded);
      applied.push({ pending, step: { ...step, state }, recorded });
    }
    // One check covers the batch. If it fails, only the mutations at fault are rejected.
    if (!checksEach && state !== before && findLoadError(before, state) !== null) {
      const remaining = applied.map(({ pending }) => pending);
      return this.#applyAll(before, remaining, true);
    }
    // After a failed save, save even an unchanged state to find out whether the storage has recovered.
    const isUnchanged = state === before && this.#saveFailure === null;
    return { applied, after: isUnchanged ? null : state };
  }

  /** Rejects a mutation, and returns `false`, if its result could not be loaded. */
  #admit(pending: Pending, before: StoreState, after: StoreState): boolean {
    const reason = findLoadError(before, after);
    if (reason === null) return true;
    const fields = { command: pending.command.kind, reason };
    this.#options.logger.error(fields, 'mutation rejected; its result is invalid metadata');
    const message = `the change was not applied, because a broker could not load the result: ${reason}`;
    this.#reject(pending, new BrokerError('INTERNAL', message));
    return false;
  }

  #apply(
    state: StoreState,
    { command, origin, reject }: Pending,
    context: ApplyContext,
  ): StoreStep | null {
    if (this.#isStalePush(state, command)) return done(state, []);
    try {
      return apply(state, command, { ...context, callerClusters: origin?.clusters });
    } catch (cause) {
      const { kind } = command;
      this.#options.logger.error({ command: kind, error: cause }, 'mutation failed');
      reject(new BrokerError('INTERNAL', `the mutation ${kind} failed`, { cause }));
      return null;
    }
  }

  // A bug in the timeline must not stop a failover.
  #describe(change: PendingChange): readonly TimelineEvent[] {
    try {
      const events = describeChange(change, this.#options.now()).map(withValidNumbers);
      const valid = selectLoadableEvents(events);
      if (valid.length < events.length) {
        const fields = { command: change.command.kind, count: events.length - valid.length };
        this.#options.logger.error(fields, 'invalid timeline events dropped');
      }
      return valid;
    } catch (error) {
      const fields = { command: change.command.kind, error };
      this.#options.logger.error(fields, 'failed to record timeline events');
      return [];
    }
  }

  #isStalePush(state: StoreState, command: StoreCommand): boolean {
    if (command.kind !== 'restore' || this.#shared === null) return false;
    return this.#shared.ignoresPushes && command.store.globalEpoch <= state.globalEpoch;
  }

  async #save(save: () => Promise<void>): Promise<BrokerError | null> {
    try {
      await (this.#options.aroundSave?.(save) ?? save());
      this.#saveFailure = null;
      return null;
    } catch (cause) {
      const failure = toSaveError(cause);
      if (failure.code === 'RETRY') return failure;
      this.#options.logger.error({ error: cause }, 'failed to save metadata');
      // Not tracked for a shared storage: every read checks its health, and another broker may be the leader by
      // now.
      if (this.#shared === null) this.#saveFailure = failure;
      return failure;
    }
  }

  #reportMutation(
    { command, origin }: Pending,
    result: Omit<Mutation, 'command' | 'origin'>,
  ): void {
    this.#options.onMutation?.({ command, origin, ...result });
  }

  /** The timeline decides whether a change is a fault, or a step of planned work such as a drain. */
  #log(events: readonly StoreEvent[], recorded: readonly TimelineEvent[]): void {
    const isFault = recorded.some(({ severity }) => severity !== 'info');
    for (const { kind, ...fields } of events) {
      const level = isFault && WARNINGS.has(kind) ? 'warn' : 'info';
      this.#options.logger[level]({ event: kind, ...fields }, kind.replaceAll('-', ' '));
    }
    // A failure report has no store event.
    for (const { kind: event, severity, proxy: address } of recorded)
      if (event === 'proxy-down')
        this.#options.logger[severity === 'info' ? 'info' : 'warn'](
          { event, address },
          'proxy down',
        );
  }
}

function getOutcomeCode({ outcome }: StoreStep): Mutation['outcome'] {
  return outcome.ok ? 'ok' : outcome.code;
}

function toSaveError(cause: unknown): BrokerError {
  if (cause instanceof BrokerError && isBrokerErrorCode(cause.code)) return cause;
  const message = 'the change could not be saved and was not applied';
  return new BrokerError('PERSISTENCE_IO_ERROR', message, { cause });
}
