import type { Buffer } from 'node:buffer';

/** A blocking command that the proxy emulates, because its keys are in several slots. */
export interface KeyWaiter {
  /** True between polls. During a poll, the waiter may miss a change to a key that it has already checked. */
  readonly isIdle: boolean;
  /** Makes it poll its keys once more. Resolves with `true` if that poll found nothing in any of them. */
  wake(): Promise<boolean>;
}

/** The keys that a command waits for. They are in database 0, and include the prefix of their tenant. */
export interface AwaitedKeys {
  readonly keys: readonly Buffer[];
  /**
   * Set for streams, which may exist without having anything new. Returns where the command reads in a stream, given
   * its name in latin1. If one reader finds nothing, neither would any other with the same position.
   */
  readonly getPosition?: (name: string) => string;
}

/** One waiter's registration for its keys. */
export interface KeyWatch {
  /** True if the last check found nothing in any key, and a change would be noticed promptly. */
  readonly isUnchanged: boolean;
  /** True if every key has been found empty since the watch began. */
  readonly isConfirmed: boolean;
  /**
   * Must be called whenever the waiter becomes idle.
   * @param polledMs When it began the poll that found nothing, on the monotonic clock.
   */
  onIdle(polledMs: number): void;
  end(): void;
}

/** Wakes the emulated blocking commands of one event loop when their keys may have data. */
export interface KeyWatching {
  /** Must be called before the waiter's first poll, so that no change is missed. */
  watch(waiter: KeyWaiter, awaited: AwaitedKeys): KeyWatch;
  /** Asks all servers at once which of the keys exist. Each promise resolves with `true` if its key is absent. */
  findAbsent(keys: readonly Buffer[]): readonly Promise<boolean>[];
}
