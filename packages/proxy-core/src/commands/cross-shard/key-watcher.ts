// Lets all emulated blocking commands of an event loop share one check per key.
//
// A check consumes nothing. Unless it finds the key absent, the waiters are woken in the order of their arrival and
// poll for themselves, until one finds nothing. So only a client's own poll pops an element or produces an error.
//
// Invariant: a key with an idle waiter is being checked, or has a check scheduled. CLIENT TRACKING only brings that
// check forward, so a lost notification delays a waiter by one interval at most.
//
// A probe is the EXISTS that a check sends, and a link is a connection for probes. A waiter is idle between its polls.
// A key is tracked if its server will report the next change through CLIENT TRACKING.
import { groupBy, withDeadline, type CancelTimer, type Clock } from '@undermoon/runtime';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import type { ProxyContext } from '../../request/context.ts';
import type { AwaitedKeys, KeyWaiter, KeyWatch, KeyWatching } from '../../request/key-watch.ts';
import { batchKeys, KEY_STATE, ProbeLinks } from './key-probe.ts';

/** The intervals for an untracked key, which grow with the time since its last waiter arrived. */
const BACKOFF_MS = [5, 10, 25, 50, 100] as const;
/** An untracked key with this many waiters has a constant interval, since new ones keep arriving. */
const SHARED = { waiters: 4, intervalMs: 25 } as const;
/** The intervals for a tracked key. Streams cannot be checked in batches. */
const TRACKED_MS = { pop: 1000, stream: 5000 } as const;
/** Keys are tracked from this age on, because a server remembers a tracked key until it changes. */
const TRACK_AFTER_MS = 500;
/**
 * Each tracked key that is no longer awaited delays the tracking of new keys by this much more. It may never change,
 * like a queue for replies with a unique name, and a server would keep a million of them.
 */
const DELAY_PER_ABANDONED_KEY_MS = 10;
/**
 * After this many notifications in a row that brought no data, each further one suspends tracking. A server whose
 * tracking table is too small invalidates a key for every key that is tracked.
 */
const FUTILE = { notifications: 16, suspendMs: 1000 } as const;
/** How long a key older than `TRACK_AFTER_MS` is kept without waiters, for the next command of a worker. */
const RETAIN_MS = 10_000;
/** A probe or poll that takes longer is no longer waited for, so that a slow server does not delay the others' keys. */
const STALLED_MS = 250;
/** How often `tick` looks for unused keys and links. */
const SWEEP_MS = 1000;

/** A key that blocked commands (its waiters) are waiting for. All times are monotonic. */
class WatchedKey {
  readonly key: Buffer;
  /** The key as a latin1 string, for use in maps. */
  readonly name: string;
  readonly isStream: boolean;
  readonly createdMs: number;
  /** The commands that wait for this key, in the order of their arrival, each with all the keys that it awaits. */
  readonly waiters = new Map<KeyWaiter, AwaitedKeys>();
  /** When a waiter last arrived or left. */
  usedMs = 0;
  /** When the next check is due. 0 means as soon as a waiter is idle. */
  dueMs = 0;
  /** When the last check or poll that found nothing began. */
  emptyMs = Number.NEGATIVE_INFINITY;
  /** True from `#check` until `#settle` has finished. A key has at most one check at a time. */
  isChecking = false;
  /** True if it may have changed since the last check began. */
  isDirty = false;
  /** True if the last check found nothing, or woke the readers of a stream. */
  isDrained = false;
  /** True if its next change will be reported. */
  isTracked = false;
  /** Checks use CLIENT TRACKING from this time on. */
  trackFromMs = 0;
  /** The number of notifications since it last had data or, for a stream, lost a waiter. */
  futileCount = 0;

  constructor(key: Buffer, name: string, isStream: boolean, nowMs: number) {
    this.key = key;
    this.name = name;
    this.isStream = isStream;
    this.createdMs = nowMs;
  }

  get isShared(): boolean {
    return this.waiters.size >= SHARED.waiters;
  }

  /** True if the last check still stands, so that a new waiter can rely on the next check instead of polling. */
  get isUnchanged(): boolean {
    return this.isDrained && (this.isTracked || this.isShared);
  }

  /** True if it is to be checked at `dueMs`. Waiters that are polling need no check. */
  get needsCheck(): boolean {
    if (this.isChecking) return false;
    for (const waiter of this.waiters.keys()) if (waiter.isIdle) return true;
    return false;
  }

  /** Returns a multiple of the key's interval, so that keys are due together and share a command. */
  getNextCheckMs(nowMs: number): number {
    let intervalMs: number =
      BACKOFF_MS.findLast((ms) => ms <= nowMs - this.usedMs) ?? BACKOFF_MS[0];
    if (this.isTracked) intervalMs = this.isStream ? TRACKED_MS.stream : TRACKED_MS.pop;
    else if (this.isShared) intervalMs = SHARED.intervalMs;
    return (Math.floor(nowMs / intervalMs) + 1) * intervalMs;
  }
}

export class KeyWatcher implements KeyWatching {
  /** The number of commands that are waiting. */
  waiterCount = 0;
  readonly #getContext: () => ProxyContext;
  /** The awaited lists and sorted sets, and below them the awaited streams, by `WatchedKey.name`. */
  readonly #popKeys = new Map<string, WatchedKey>();
  readonly #streams = new Map<string, WatchedKey>();
  /** The keys that may need a check before their waiters poll again. */
  readonly #scheduled = new Set<WatchedKey>();
  /** Created on first use, and reset to `null` when the last link has been closed. */
  #ownLinks: ProbeLinks | null = null;
  /** The single timer for the earliest check in `#scheduled`, or `null` if none is set. */
  #timer: { readonly atMs: number; readonly cancel: CancelTimer } | null = null;
  /** The monotonic time at which `tick` last looked for unused keys. */
  #sweptMs = 0;
  /** The age from which new keys are tracked. It only grows: see `DELAY_PER_ABANDONED_KEY_MS`. */
  #trackAfterMs = TRACK_AFTER_MS;

  /** @param getContext Returns the context of the standalone port. */
  constructor(getContext: () => ProxyContext) {
    this.#getContext = getContext;
  }

  get #clock(): Clock {
    return this.#getContext().clock;
  }

  get #links(): ProbeLinks {
    return (this.#ownLinks ??= new ProbeLinks(this.#getContext(), (names) =>
      this.#onChange(names),
    ));
  }

  /**
   * Registers a waiter until it calls `end` on the result. It must call `onIdle` whenever it starts to wait, with the
   * time at which its last poll began. `isConfirmed` means that every key has been found empty since this call.
   */
  watch(waiter: KeyWaiter, awaited: AwaitedKeys): KeyWatch {
    const startMs = this.#clock.monotonicMs();
    const keys = awaited.keys.map((key) => this.#add(key, waiter, awaited, startMs));
    this.waiterCount++;
    return {
      get isUnchanged() {
        return keys.every(({ isUnchanged }) => isUnchanged);
      },
      get isConfirmed() {
        return keys.every(({ emptyMs }) => emptyMs >= startMs);
      },
      onIdle: (polledMs) => {
        for (const key of keys) {
          key.emptyMs = Math.max(key.emptyMs, polledMs);
          this.#schedule(key);
        }
      },
      end: () => this.#remove(waiter, keys),
    };
  }

  findAbsent(keys: readonly Buffer[]): readonly Promise<boolean>[] {
    const results: Promise<boolean>[] = [];
    const indexed = keys.map((key, index) => ({ key, index }));
    for (const { group, items } of batchKeys(this.#getContext(), indexed)) {
      const probe = this.#probe(group, items, false);
      for (const [i, { index }] of items.entries())
        results[index] = probe.then((states) => states[i] === KEY_STATE.ABSENT);
    }
    return results;
  }

  /** Forgets the keys and closes the links that are no longer used. */
  tick(): void {
    if (this.#ownLinks === null && this.#popKeys.size + this.#streams.size === 0) return;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#sweptMs < SWEEP_MS) return;
    this.#sweptMs = nowMs;
    for (const keys of [this.#popKeys, this.#streams]) {
      for (const { name, waiters, usedMs, trackFromMs } of keys.values()) {
        if (waiters.size > 0 || nowMs - usedMs < RETAIN_MS) continue;
        keys.delete(name);
        // The key was awaited long enough to be tracked, so its server may still remember it.
        if (usedMs >= trackFromMs) this.#trackAfterMs += DELAY_PER_ABANDONED_KEY_MS;
      }
    }
    if (this.#ownLinks?.sweep() === 0) this.#ownLinks = null;
  }

  #add(bytes: Buffer, waiter: KeyWaiter, awaited: AwaitedKeys, nowMs: number): WatchedKey {
    // Only the readers of streams have a position.
    const isStream = awaited.getPosition !== undefined;
    const keys = isStream ? this.#streams : this.#popKeys;
    const name = bytes.toString('latin1');
    let key = keys.get(name);
    if (key === undefined) {
      key = new WatchedKey(bytes, name, isStream, nowMs);
      key.trackFromMs = nowMs + this.#trackAfterMs;
      keys.set(name, key);
    }
    key.waiters.set(waiter, awaited);
    key.usedMs = nowMs;
    // A new waiter restarts the backoff of an untracked key, but never delays a check that others are waiting for.
    if (key.isTracked) return key;
    const dueMs = key.getNextCheckMs(nowMs);
    key.dueMs = key.waiters.size === 1 ? dueMs : Math.min(key.dueMs, dueMs);
    return key;
  }

  #remove(waiter: KeyWaiter, keys: readonly WatchedKey[]): void {
    const nowMs = this.#clock.monotonicMs();
    for (const key of keys) {
      if (key.isStream) key.futileCount = 0;
      if (!key.waiters.delete(waiter) || key.waiters.size > 0) continue;
      this.#scheduled.delete(key);
      key.usedMs = nowMs;
      // A key this young was never tracked, so there is nothing worth keeping. `tick` removes the older ones.
      if (nowMs - key.createdMs < TRACK_AFTER_MS)
        (key.isStream ? this.#streams : this.#popKeys).delete(key.name);
    }
    if (--this.waiterCount > 0) return;
    this.#timer?.cancel();
    this.#timer = null;
  }

  /** Handles an invalidation by checking the named keys at once, or all keys if `names` is `null`. */
  #onChange(names: readonly string[] | null): void {
    const changed = [this.#popKeys, this.#streams].flatMap((keys) =>
      names === null ? [...keys.values()] : names.flatMap((name) => keys.get(name) ?? []),
    );
    const nowMs = this.#clock.monotonicMs();
    for (const key of changed) {
      if (names !== null && ++key.futileCount > FUTILE.notifications)
        key.trackFromMs = nowMs + FUTILE.suspendMs;
      key.isDirty = true;
      key.isDrained = key.isTracked = false;
      key.dueMs = 0;
    }
    // The caller may be in the middle of closing a connection or installing a routing table.
    queueMicrotask(() => this.#check(changed));
  }

  #schedule(key: WatchedKey): void {
    if (!key.needsCheck) return;
    if (key.dueMs === 0) return this.#check([key]);
    this.#scheduled.add(key);
    this.#setTimer(key.dueMs);
  }

  /** Sets the timer for the monotonic time `atMs`, unless it already fires by then. */
  #setTimer(atMs: number): void {
    if (atMs >= (this.#timer?.atMs ?? Number.POSITIVE_INFINITY)) return;
    this.#timer?.cancel();
    const delayMs = Math.max(0, Math.ceil(atMs - this.#clock.monotonicMs()));
    this.#timer = { atMs, cancel: this.#clock.after(delayMs, () => this.#onTimer()) };
  }

  #onTimer(): void {
    this.#timer = null;
    const nowMs = this.#clock.monotonicMs();
    const due: WatchedKey[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const key of this.#scheduled) {
      if (key.dueMs <= nowMs) due.push(key);
      else nextMs = Math.min(nextMs, key.dueMs);
    }
    this.#setTimer(nextMs);
    this.#check(due);
  }

  /** Starts a check of those keys that need one, in batches per server. Each check ends in `#settle`. */
  #check(keys: readonly WatchedKey[]): void {
    for (const key of keys) this.#scheduled.delete(key);
    const startMs = this.#clock.monotonicMs();
    const needed = keys.filter(({ needsCheck }) => needsCheck);
    for (const key of needed) {
      key.isChecking = true;
      key.isDirty = false;
    }
    const byAge = groupBy(needed, ({ trackFromMs }) => startMs >= trackFromMs);
    for (const [mayTrack, aged] of byAge) {
      for (const { group, items } of batchKeys(this.#getContext(), aged)) {
        const isTracked = mayTrack && group !== undefined && this.#links.prepareTracking(group);
        // A probe tells nothing about a stream. It only starts tracking it.
        const probed = items.filter(({ isStream }) => isTracked || !isStream);
        for (const key of items)
          if (!isTracked && key.isStream) void this.#settle(key, KEY_STATE.UNKNOWN, false, startMs);
        if (probed.length === 0) continue;
        const probe = this.#probe(group, probed, isTracked);
        for (const [i, key] of probed.entries())
          void probe.then((states) =>
            this.#settle(key, states[i] ?? KEY_STATE.UNKNOWN, isTracked, startMs),
          );
      }
    }
  }

  /**
   * Asks one backend which keys exist. `group` is `undefined` if their slots are being handed over or have no owner.
   * Then, as after a late reply, no states are returned, and the waiters poll for themselves.
   */
  async #probe(
    group: BackendGroup | undefined,
    keys: readonly { readonly key: Buffer }[],
    isTracked: boolean,
  ): Promise<string> {
    if (group === undefined) return '';
    const names = keys.map(({ key }) => key);
    const probe = this.#links.probe(group, names, isTracked);
    return withDeadline(this.#clock, STALLED_MS, probe, () => '');
  }

  /**
   * Completes the check of a key, and schedules the next.
   * @param state The `KEY_STATE` that the check has found.
   * @param isTracked True if the probe used CLIENT TRACKING.
   */
  async #settle(
    key: WatchedKey,
    state: string,
    isTracked: boolean,
    startMs: number,
  ): Promise<void> {
    const isEmpty = state === KEY_STATE.ABSENT && !key.isStream;
    if (isEmpty) key.emptyMs = Math.max(key.emptyMs, startMs);
    else {
      if (!key.isStream) key.isDrained = false;
      if (!key.isStream && state === KEY_STATE.PRESENT) key.futileCount = 0;
      // Readers at different positions of a stream get different results, so each position has its own queue.
      const queues = groupBy(key.waiters.keys(), (one) =>
        key.waiters.get(one)?.getPosition?.(key.name),
      );
      await Promise.all(Array.from(queues.values(), (queue) => this.#wakeInOrder(key, queue)));
    }
    key.isChecking = false;
    // After a change during the check, its result is stale. `dueMs` then stays 0, so the key is checked again.
    if (!key.isDirty) {
      key.isDrained = isEmpty || key.isStream;
      key.isTracked = key.isDrained && isTracked && state !== KEY_STATE.UNKNOWN;
      key.dueMs = key.getNextCheckMs(this.#clock.monotonicMs());
    }
    this.#schedule(key);
  }

  /** Wakes 1, 1, 2, 4, ... waiters at a time until one finds nothing. Busy ones are not waited for, but poll again. */
  async #wakeInOrder(key: WatchedKey, queue: readonly KeyWaiter[]): Promise<void> {
    let polls: Promise<boolean>[] = [];
    let wokenCount = 0;
    for (const waiter of queue) {
      if (!key.waiters.has(waiter)) continue;
      const { isIdle } = waiter;
      const poll = waiter.wake();
      if (isIdle) polls.push(poll);
      if (polls.length < Math.max(1, wokenCount)) continue;
      const foundNothing = await withDeadline(
        this.#clock,
        STALLED_MS,
        Promise.all(polls),
        () => null,
      );
      if (foundNothing?.includes(true) === true) return;
      wokenCount += polls.length;
      polls = [];
    }
  }
}
