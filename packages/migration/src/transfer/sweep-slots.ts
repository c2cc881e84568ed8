import { Buffer } from 'node:buffer';
import { TAGGED_COMMANDS } from '@undermoon/cluster-meta';
import { type Clock, err, ok, type Outcome, rejectUnknownOptions } from '@undermoon/runtime';
import { getDatabaseSlot, listDatabasesInSlots, toServerDatabase } from '@undermoon/slots/internal';
import { parseInfo } from '@undermoon/resp';
import type { KeyPlacement } from '@undermoon/slots';
import { createLatencyProbe } from '../pacing/latency-probe.ts';
import { RateController } from '../pacing/rate-controller.ts';
import type { ScanPartition } from '../source/scan-partitions.ts';
import { fetchSourceInfo } from '../source/source-info.ts';
import { ScannedKeys } from '../source/scanned-keys.ts';
import type { KeyFrames } from '../protocol/key-frames.ts';
import { ReplyReader } from '../protocol/reply-reader.ts';
import { PACE_MIN } from '../pacing/transfer-pace.ts';
import { validatePlacement } from '../protocol/key-selector.ts';
import { DEFAULT_TRANSFER_LIMITS } from '../transfer-types.ts';
import { ServerLink, type TransferEndpoint } from '../protocol/server-link.ts';
import { validateEndpoint } from './validate-endpoint.ts';
import { selectDatabase } from '../protocol/select-database.ts';

/** Why a sweep ended early: the server is unreachable, it rejected a command, or `stop` was called. */
export type SweepErrorCode = 'LOST' | 'REFUSED' | 'STOPPED';

/** Options of `sweepSlots`. */
export interface SweepOptions {
  readonly server: TransferEndpoint;
  /** The cluster's rules for the slot of a key. Plain servers have `new KeyPlacement([])`. */
  readonly placement: KeyPlacement;
  /** Selects the slots whose keys are deleted. */
  readonly isSwept: (slot: number) => boolean;
  /** The server database whose keys are deleted. Default: 0. */
  readonly database?: number;
  /** Also deletes the client databases of an undermoon cluster that belong to the selected slots. Default: false. */
  readonly includesDatabases?: boolean;
  /** The name of the connection in CLIENT LIST. */
  readonly name: string;
  readonly clock: Clock;
}

/** A running deletion of the keys in some slots. */
export interface SlotSweep extends AsyncDisposable {
  /** Resolves with the number of deleted keys once all keys that existed at the start are gone. */
  readonly done: Promise<Outcome<number, SweepErrorCode>>;
  readonly progress: { readonly keysListed: number; readonly keysDeleted: number };
  /** Stops the sweep. `done` resolves after the in-flight commands have completed. */
  stop(): void;
}

const OPTION_NAMES = {
  server: 0,
  placement: 0,
  isSwept: 0,
  database: 0,
  includesDatabases: 0,
  name: 0,
  clock: 0,
} satisfies Record<keyof SweepOptions, 0>;
const KEYS_MAX = 200;
const COMMAND_HEAD_BYTES_MAX = 32;
const PAGE_KEYS = 512;
/** The most pages in flight. Clients wait for all of them, so there is only one per multiple of the minimum pace. */
const PAGES_MAX = 8;
/** A smaller database is swept in less time than it takes to measure the load. */
const PACED_KEYS_MIN = 10_000;
/** The pace is in bytes copied. A page counts as this many per key, for its deleted or its scanned keys, whichever is more. */
const BYTES_PER_KEY = { deleted: 64, scanned: 16 } as const;

/**
 * Deletes all keys in the selected slots, which must not receive writes in the meantime. Like a transfer, it runs at full
 * speed on an idle server, and otherwise as fast as the server's clients tolerate.
 */
export function sweepSlots(options: SweepOptions): SlotSweep {
  rejectUnknownOptions(options, OPTION_NAMES);
  validateEndpoint(options.server, 'server');
  validatePlacement(options.placement, 'placement');
  return new Sweep(options);
}

class Sweep implements SlotSweep {
  readonly done: Promise<Outcome<number, SweepErrorCode>>;
  readonly #options: SweepOptions;
  readonly #link: ServerLink;
  readonly #rate: RateController;
  #isPaced = false;
  #resume: () => void = () => undefined;
  #keysPerCommand = KEYS_MAX;
  #keysListed = 0;
  #keysDeleted = 0;
  #isStopped = false;
  #settleLost: (end: Outcome<number, SweepErrorCode>) => void = () => undefined;

  constructor(options: SweepOptions) {
    this.#options = options;
    const { server, name, clock } = options;
    const lost = new Promise<Outcome<number, SweepErrorCode>>((resolve) => {
      this.#settleLost = resolve;
    });
    const onDown = (reason: string, isRejected: boolean): void =>
      this.#settleLost(err(isRejected ? 'REFUSED' : 'LOST', reason));
    this.#link = new ServerLink({
      ...DEFAULT_TRANSFER_LIMITS,
      server,
      name,
      requiresName: true,
      clock,
      onDown,
    });
    const probe = createLatencyProbe(server, { name, clock, limits: DEFAULT_TRANSFER_LIMITS });
    const watched = { link: this.#link, transfers: this.#link, probe };
    this.#rate = new RateController(clock, [watched], () => this.#resume());
    this.done = Promise.race([this.#run(), lost]).finally(() => {
      this.#rate.end();
      this.#link.destroy();
    });
  }

  get progress(): SlotSweep['progress'] {
    return { keysListed: this.#keysListed, keysDeleted: this.#keysDeleted };
  }

  stop(): void {
    this.#isStopped = true;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.stop();
    await this.done;
  }

  async #run(): Promise<Outcome<number, SweepErrorCode>> {
    const { placement, isSwept, database: first = 0, includesDatabases = false } = this.#options;
    const opened = await this.#link.open();
    if (!opened.ok) {
      return err(opened.code === 'REFUSED' ? 'REFUSED' : 'LOST', opened.message);
    }
    const info = parseInfo(includesDatabases ? await this.#link.call(['INFO', 'keyspace']) : '');
    const others = listDatabasesInSlots(info, isSwept).map(
      (database) => [toServerDatabase(database), () => isSwept(getDatabaseSlot(database))] as const,
    );
    for (const [serverDatabase, isSelected] of [[first, isSwept] as const, ...others]) {
      const lack = await selectDatabase(this.#link, serverDatabase);
      if (lack !== null) return err('REFUSED', lack);
      const { isLikeRedis, keysTotal, keysPerCommand } = await fetchSourceInfo(this.#link);
      this.#keysPerCommand = keysPerCommand;
      if (keysTotal >= PACED_KEYS_MIN && !this.#isPaced) {
        this.#isPaced = true;
        void this.#rate.run();
      }
      const keys = new ScannedKeys(
        (bytes, start, end) => isSelected(placement.getSlot(bytes, start, end)),
        isLikeRedis ? keysTotal : 0,
      );
      await this.#sweepDatabase(keys);
      if (this.#isStopped) return err('STOPPED', 'the sweep was stopped');
    }
    return ok(this.#keysDeleted);
  }

  async #sweepDatabase(keys: ScannedKeys): Promise<void> {
    while (!keys.partitions.isEnded && !this.#isStopped) {
      if (!this.#rate.mayRead()) {
        await new Promise<void>((resolve) => (this.#resume = resolve));
        continue;
      }
      const length = Math.min(PAGES_MAX, Math.floor((this.#rate.pace ?? Infinity) / PACE_MIN));
      const parts = Array.from({ length }, () => keys.partitions.next(PAGE_KEYS)).filter(
        (part) => part !== null,
      );
      await Promise.all(parts.map((part) => this.#sweepPage(keys, part)));
    }
  }

  async #sweepPage(keys: ScannedKeys, part: ScanPartition): Promise<void> {
    const page = await this.#link.call(['SCAN', part.cursor, 'COUNT', `${part.pageKeys}`]);
    const listed = keys.scannedCount;
    keys.onPage(part, Buffer.from(`${page}\r\n`, 'latin1'), 0, KEYS_MAX);
    const scanned = keys.scannedCount - listed;
    this.#keysListed += scanned;
    if (this.#isStopped) return;
    const batches: KeyFrames[] = [];
    for (let batch = keys.next(); batch !== null; batch = keys.next()) batches.push(batch);
    const deleted = batches.reduce((sum, { count }) => sum + count, 0);
    this.#rate.charge(Math.max(deleted * BYTES_PER_KEY.deleted, scanned * BYTES_PER_KEY.scanned));
    await Promise.all(batches.map((batch) => this.#delete(batch)));
  }

  #delete(frames: KeyFrames): Promise<void> {
    const keysMax = this.#keysPerCommand;
    const commands = Math.ceil(frames.count / keysMax);
    const request = Buffer.allocUnsafe(frames.end + commands * COMMAND_HEAD_BYTES_MAX);
    const end = frames.writeMultiKeyCommands(TAGGED_COMMANDS.sweepKeys, keysMax, request, 0);
    const onCount = (bytes: Buffer, start: number): void => {
      this.#keysDeleted += new ReplyReader(bytes, start).integer();
    };
    const options = { skipped: commands - 1, onSkipped: onCount };
    return new Promise((resolve) => {
      const onReply = (bytes: Buffer, start: number): void => {
        onCount(bytes, start);
        resolve();
      };
      this.#link.send(request.subarray(0, end), onReply, options);
    });
  }
}
