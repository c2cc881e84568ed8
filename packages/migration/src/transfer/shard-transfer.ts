// In an undermoon cluster, a slot has its keys of database 0 and every database whose number hashes to it. Each of
// those databases gets a transfer of its own once the source has keys in it. `finish` runs while writes are blocked and
// lists them again, so a database that has no transfer by then is empty, whatever the proxies let clients select.
import { parseInfo } from '@undermoon/resp';
import { err, ok, sleep, withDeadline, type Clock, type Outcome } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { hasSlot, type KeyPlacement, SLOT_COUNT } from '@undermoon/slots';
import {
  listDatabasesInSlots,
  toClientDatabase,
  toServerDatabase,
} from '@undermoon/slots/internal';
import { validatePlacement } from '../protocol/key-selector.ts';
import { findUnresponsive, ServerLink } from '../protocol/server-link.ts';
import { SharedSource } from '../source/shared-source.ts';
import { ExpiryEvents } from './expiry-events.ts';
import {
  NO_PROGRESS,
  startSlotTransfer,
  type SlotTransfer,
  type SlotTransferOptions,
} from './slot-transfer.ts';
import {
  DEFAULT_TRANSFER_LIMITS,
  type FinishOptions,
  type TransferErrorCode,
  type TransferProgress,
  type TransferSpeed,
} from '../transfer-types.ts';

/** Options of `startShardTransfer`. */
export type ShardTransferOptions = Omit<
  SlotTransferOptions,
  'database' | 'destinationDatabase' | 'owner' | 'expiries' | 'within'
> & { readonly placement: KeyPlacement };

/** A transfer between two servers of an undermoon cluster. */
export interface ShardTransfer extends SlotTransfer {
  /**
   * Makes the source publish the `expired` events of the keys that have so far expired only on the destination. Call it
   * after the handover, while the source's events still reach subscribers. It gives up after `timeoutMs`.
   */
  publishExpiries(timeoutMs: number): Promise<void>;
}

type Result = Outcome<void, TransferErrorCode>;

/** Listing the databases this often also keeps the server from closing the connection as idle. */
const LIST_INTERVAL_MS = 500;
const STOPPED = err('STOPPED', 'the transfer was stopped');
const PHASES = ['ended', 'connecting', 'copying', 'following'] as const;

/**
 * Like `startSlotTransfer`, between two servers of an undermoon cluster: it also transfers the client databases that
 * belong to the slots. The destination must have no keys in those, and a failure in any of them ends the transfer.
 */
export function startShardTransfer(options: ShardTransferOptions): ShardTransfer {
  validatePlacement(options.placement, 'placement');
  return new DatabaseTransfers(options);
}

class DatabaseTransfers implements ShardTransfer {
  readonly ready: Promise<Result>;
  readonly #options: ShardTransferOptions;
  readonly #clock: Clock;
  readonly #shared: SharedSource;
  /** It never reconnects, so it lists the databases of the process that the transfers read. */
  readonly #link: ServerLink;
  readonly #expiries: ExpiryEvents;
  /** By client database. */
  readonly #transfers = new Map<number, SlotTransfer>();
  /** The transfers that are not ready yet. */
  readonly #copying = new Set<SlotTransfer>();
  readonly #ended: Promise<Result>;
  #settleReady: (result: Result) => void = () => undefined;
  #settleEnded: (result: Result) => void = () => undefined;
  #end: Result | null = null;
  #speed: TransferSpeed = {};
  #isPaused = false;

  constructor(options: ShardTransferOptions) {
    const { source: server, clock = systemClock, limits, taskId = 'databases' } = options;
    this.#options = options;
    this.#clock = clock;
    this.#shared = options.shared ?? new SharedSource(() => 1);
    this.ready = new Promise((resolve) => (this.#settleReady = resolve));
    this.#ended = new Promise((resolve) => (this.#settleEnded = resolve));
    const common = { ...DEFAULT_TRANSFER_LIMITS, ...limits, name: `um-read-${taskId}`, clock };
    this.#link = new ServerLink({
      ...common,
      server,
      onDown: (reason, isRejected) =>
        this.#endWith(err(isRejected ? 'SOURCE_REFUSED' : 'SOURCE_LOST', reason)),
    });
    this.#expiries = new ExpiryEvents({
      ...common,
      server: options.destination,
      source: this.#link,
      isMoving: (database, key) =>
        database === 0
          ? hasSlot(options.slots, options.placement.getLatin1Slot(key))
          : this.#transfers.has(toClientDatabase(database) ?? -1),
    });
    void this.#run();
  }

  get progress(): TransferProgress {
    const all = Array.from(this.#transfers.values(), ({ progress }) => progress);
    const [first = { ...NO_PROGRESS, restarts: 0 }] = all;
    const sum = (
      name: Exclude<keyof TransferProgress, 'phase' | 'follows' | 'unresponsive'>,
    ): number => all.reduce((total, progress) => total + progress[name], 0);
    const phase = PHASES.find((one) => all.some((progress) => progress.phase === one));
    return {
      phase: this.#end === null ? (phase ?? 'connecting') : 'ended',
      follows: first.follows,
      unresponsive:
        all.find(({ unresponsive }) => unresponsive !== null)?.unresponsive ??
        findUnresponsive([this.#link]),
      keysListed: sum('keysListed'),
      keysTotal: sum('keysTotal'),
      keysQueued: sum('keysQueued'),
      keysCopied: sum('keysCopied'),
      bytesSent: sum('bytesSent'),
      lagBytes: sum('lagBytes'),
      recopies: sum('recopies'),
      largeValues: sum('largeValues'),
      deferredValues: sum('deferredValues'),
      largeBytesLeft: sum('largeBytesLeft'),
      restarts: sum('restarts'),
    };
  }

  async finish(options: FinishOptions): Promise<Result> {
    if (this.#end !== null) return this.#end;
    const incomplete = err('TIMED_OUT', 'a database is still being copied');
    if (this.#transfers.size === 0 || this.#copying.size > 0) return incomplete;
    const transfers = [...this.#transfers.values()];
    const listed = new Promise<Result>((resolve) => {
      const cancel = this.#clock.after(options.timeoutMs, () =>
        resolve(err('TIMED_OUT', 'the source did not list its databases in time')),
      );
      void this.#addDatabases().then(() => {
        cancel();
        return resolve(this.#transfers.size === transfers.length ? ok(undefined) : incomplete);
      });
    });
    const results = await Promise.all([
      ...transfers.map((transfer) => transfer.finish(options)),
      Promise.race([listed, this.#ended]),
    ]);
    const failures = results.filter((result) => !result.ok);
    const fatal = failures.find(({ code }) => code !== 'TIMED_OUT' && code !== 'VALUE_TOO_BUSY');
    if (fatal !== undefined) this.#endWith(fatal);
    const failure = failures.find(({ code }) => code === 'VALUE_TOO_BUSY') ?? failures[0];
    if (failure === undefined) return ok(undefined);
    // Those that have finished must continue too.
    const isPaused = this.#isPaused;
    this.resume();
    if (isPaused) this.pause();
    return this.#end ?? failure;
  }

  async publishExpiries(timeoutMs: number): Promise<void> {
    if (this.#end === null && this.#expiries.isEnabled)
      await withDeadline(this.#clock, timeoutMs, this.#expiries.settle(), () => undefined);
  }

  pause(): void {
    this.#isPaused = true;
    for (const transfer of this.#transfers.values()) transfer.pause();
  }

  resume(): void {
    this.#isPaused = false;
    for (const transfer of this.#transfers.values()) transfer.resume();
  }

  setSpeed(speed: TransferSpeed): void {
    this.#speed = speed;
    const { limit = 0, fixed = 0 } = speed;
    const count = this.#copying.size || this.#transfers.size;
    for (const transfer of this.#transfers.values())
      transfer.setSpeed({ limit: limit / count, fixed: fixed / count });
  }

  async stop(): Promise<void> {
    this.#endWith(STOPPED);
    await Promise.all(Array.from(this.#transfers.values(), (transfer) => transfer.stop()));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #run(): Promise<void> {
    const opened = await this.#link.open();
    if (!opened.ok)
      this.#endWith(
        err(opened.code === 'REFUSED' ? 'SOURCE_REFUSED' : 'SOURCE_LOST', opened.message),
      );
    while (this.#end === null) {
      await this.#expiries.refresh();
      await this.#addDatabases();
      await sleep(this.#clock, LIST_INTERVAL_MS);
      // A transfer that has failed since it became ready reveals that only when it is asked to finish.
      const failed = [...this.#transfers.values()].find(
        ({ progress }) => progress.phase === 'ended',
      );
      const result = await failed?.finish({ timeoutMs: 1 });
      if (result?.ok === false) this.#endWith(result);
    }
  }

  /** Starts the transfers that are missing. If the link fails, the promise never settles. */
  async #addDatabases(): Promise<void> {
    const info = parseInfo(await this.#link.call(['INFO', 'keyspace']));
    const databases = listDatabasesInSlots(info, (slot) => hasSlot(this.#options.slots, slot));
    for (const database of [0, ...databases])
      if (this.#end === null && !this.#transfers.has(database)) void this.#transfer(database);
  }

  async #transfer(database: number): Promise<void> {
    const transfer = startSlotTransfer({
      ...this.#options,
      shared: this.#shared,
      expiries: this.#expiries,
      database: toServerDatabase(database),
      ...(database !== 0 && { slots: [[0, SLOT_COUNT - 1]], isDestinationSwept: true }),
    });
    if (database !== 0) this.#shared.extraTransferCount += 1;
    this.#transfers.set(database, transfer);
    this.#copying.add(transfer);
    if (this.#isPaused) transfer.pause();
    this.setSpeed(this.#speed);
    const ready = await transfer.ready;
    if (!ready.ok) return this.#endWith(ready);
    this.#copying.delete(transfer);
    this.setSpeed(this.#speed);
    if (this.#copying.size === 0) this.#settleReady(ready);
  }

  #endWith(end: Result): void {
    if (this.#end !== null) return;
    this.#end = end;
    this.#link.destroy();
    this.#expiries.close();
    this.#shared.extraTransferCount -= Math.max(0, this.#transfers.size - 1);
    for (const transfer of this.#transfers.values()) void transfer.stop();
    this.#settleReady(end);
    this.#settleEnded(end);
  }
}
