import type { WatchChanges, WatchCursor } from '@undermoon/broker-api';
import { type Clock, iterateSnapshot } from '@undermoon/runtime';
import type { StoreState } from '../core/state/model.ts';
import { BrokerError } from '../errors.ts';
import { ChangeLog, type ChangeLogLimits } from './change-log.ts';

export interface WatchHubOptions extends ChangeLogLimits {
  readonly watchersMax: number;
  readonly clock: Clock;
}

/** A long poll or subscription that is waiting for changes. */
interface Watcher {
  cursor: WatchCursor;
  readonly isInternal?: boolean;
  onChanges(changes: WatchChanges): void;
  onClose(): void;
}

/** Notifies watchers of state changes as soon as they are saved. */
export class WatchHub {
  readonly #options: WatchHubOptions;
  readonly #log: ChangeLog;
  readonly #watchers = new Set<Watcher>();
  readonly #internalWatchers = new Set<Watcher>();
  readonly #tokenListeners = new Set<() => void>();
  readonly #eventWaiters = new Set<() => void>();
  #isClosed = false;

  constructor(initial: StoreState, options: WatchHubOptions) {
    this.#options = options;
    this.#log = new ChangeLog(initial.globalEpoch, options);
  }

  /** Number of open long polls and subscriptions, without the monitor's. */
  get watcherCount(): number {
    return this.#watchers.size - this.#internalWatchers.size + this.#eventWaiters.size;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Publishes a state transition that has been saved and is visible. */
  publish(before: StoreState, after: StoreState): void {
    if (before.tokens !== after.tokens) {
      for (const listener of iterateSnapshot(this.#tokenListeners)) listener();
    }
    if (before.timeline !== after.timeline) for (const wake of this.#eventWaiters) wake();
    if (!this.#log.add(before, after)) return;
    for (const watcher of iterateSnapshot(this.#watchers)) {
      const changes = this.#log.since(watcher.cursor);
      if (changes === null) continue;
      watcher.cursor = changes;
      watcher.onChanges(changes);
    }
  }

  /**
   * Resolves with the changes after the cursor as soon as there are any, or with an empty result after `waitMs` or
   * on shutdown. Rejects with OVERLOADED if there are too many watchers. An internal one is not counted.
   */
  next(
    cursor: WatchCursor | null,
    waitMs: number,
    signal: AbortSignal,
    isInternal = false,
  ): Promise<WatchChanges> {
    const backlog = this.#log.since(cursor);
    if (backlog !== null || waitMs === 0) {
      return Promise.resolve(backlog ?? this.#log.empty());
    }
    return new Promise((resolve) => {
      const settle = (changes: WatchChanges): void => {
        unsubscribe();
        cancelWait();
        signal.removeEventListener('abort', settleEmpty);
        resolve(changes);
      };
      const settleEmpty = (): void => settle(this.#log.empty());
      const unsubscribe = this.#join({
        cursor: this.#log.empty(),
        isInternal,
        onChanges: settle,
        onClose: settleEmpty,
      });

      const cancelWait = this.#options.clock.after(waitMs, settleEmpty);
      signal.addEventListener('abort', settleEmpty);
    });
  }

  /**
   * Calls `onChanges` with the changes after the cursor and every later change, until the returned function is
   * called. Throws OVERLOADED if there are too many watchers, and SHUTTING_DOWN after `close`.
   */
  subscribe(
    cursor: WatchCursor | null,
    onChanges: (changes: WatchChanges) => void,
    onClose: () => void,
  ): () => void {
    const backlog = this.#log.since(cursor);
    const unsubscribe = this.#join({ cursor: backlog ?? this.#log.empty(), onChanges, onClose });
    if (backlog !== null) onChanges(backlog);
    return unsubscribe;
  }

  /**
   * Resolves when the timeline may have changed, after `waitMs`, or on shutdown. Throws OVERLOADED if too many callers
   * are waiting. They have a limit of their own, because any token can wait here and must not displace a coordinator.
   */
  nextEvent(waitMs: number): Promise<void> {
    const { clock, watchersMax } = this.#options;
    if (this.#eventWaiters.size >= watchersMax) {
      throw new BrokerError(
        'OVERLOADED',
        `too many requests are waiting for events (${watchersMax})`,
      );
    }
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel();
        this.#eventWaiters.delete(wake);
        resolve();
      };
      const cancel = clock.after(waitMs, wake);
      this.#eventWaiters.add(wake);
    });
  }

  /** Calls `listener` whenever the tokens may have changed, until the returned function is called. */
  onTokenChange(listener: () => void): () => void {
    this.#tokenListeners.add(listener);
    return () => void this.#tokenListeners.delete(listener);
  }

  /** Ends all watches. */
  close(): void {
    this.#isClosed = true;
    for (const wake of this.#eventWaiters) wake();
    for (const watcher of this.#watchers) {
      this.#leave(watcher);
      watcher.onClose();
    }
  }

  #join(watcher: Watcher): () => void {
    if (this.#isClosed) throw new BrokerError('SHUTTING_DOWN', 'the broker is shutting down');
    const count = this.#watchers.size - this.#internalWatchers.size;
    if (watcher.isInternal === true) this.#internalWatchers.add(watcher);
    else if (count >= this.#options.watchersMax) {
      throw new BrokerError('OVERLOADED', `too many watchers (${count})`);
    }
    this.#watchers.add(watcher);
    return () => this.#leave(watcher);
  }

  #leave(watcher: Watcher): void {
    this.#watchers.delete(watcher);
    this.#internalWatchers.delete(watcher);
  }
}
