import { Buffer } from 'node:buffer';

import type { ClusterOptions } from '@undermoon/admin';
import type { BrokerClient, PromotedShard } from '@undermoon/broker-api/client';
import { CLUSTER_DEFAULTS } from '@undermoon/cluster-meta';
import { requireDefined, type Logger } from '@undermoon/runtime';

import { isDamage, type Archive } from '../archive/archive.ts';
import { getMasterOffset, type ArchivedConfig, type Mark } from '../archive/layout.ts';
import { BackupError } from '../errors.ts';
import { BreakGuard, createStopError, type Stop } from './break-guard.ts';
import { copyConfig } from './copy-config.ts';
import { findLastCommands } from './final-cut.ts';
import { getEnd, splitTail, type LogPath, type Piece } from './log-path.ts';
import { findPointAfter, type Point, type Points } from './points.ts';
import type { StandbyLayout } from './standby-layout.ts';
import type { StandbyShard } from './standby-shard.ts';

/** The log that is downloaded for one step. A standby that is further behind goes through earlier points. */
const STEP_BYTES_MAX = 32 * 1024 * 1024;
/** A step is not made shorter than this. */
const STEP_MS_MIN = 1000;
/** How much later than a new snapshot the archive may get the old stream up to it. Otherwise the shard is loaded again. */
const SNAPSHOT_WAIT_MS = 30_000;

export interface StandbyOptions {
  readonly target: ClusterOptions & { readonly broker: BrokerClient };
  readonly layout: StandbyLayout;
  readonly points: Points;
  readonly logger: Logger;
  /** True if it stops at one point, which may be before its data. */
  readonly isFixed: boolean;
  readonly replicas: number | undefined;
  readonly acceptsBreaks: boolean;
}

/** A point that the servers have, apart from its tails. */
export interface HeldPoint {
  readonly point: Point;
  readonly config: ArchivedConfig;
  /** By shard. */
  readonly tails: ReadonlyMap<number, Tail>;
}

/** The log from a shard's position to its mark. */
interface Tail {
  readonly offset: number;
  readonly log: readonly Buffer[];
  /** Where that is in the archive. Empty for the tail of a hold. */
  readonly pieces: readonly Piece[];
}

export interface AdvanceOptions {
  /** See `Points.fetchNewest`. */
  readonly isThorough: boolean;
  /** Whether a shard that differs is loaded again, during which the standby cannot be promoted. */
  readonly repairs: boolean;
}

/** How a shard gets to its mark. Without a path, it is loaded from a snapshot. */
interface Move {
  readonly mark: Mark;
  readonly path: LogPath | null;
}

/** The log of a move up to its tail, and from there. */
interface Download {
  readonly mark: Mark;
  readonly last: Piece | undefined;
  readonly log: Buffer;
  readonly tail: Omit<Tail, 'offset'>;
}

/**
 * Takes the servers of a standby from one point to the next. Calls must not overlap.
 *
 * Invariant: while `held` is set, the standby can be promoted without the archive. A point is downloaded whole before any
 * of it is applied, so only the load of a shard, the loss of a server or a point above `STEP_BYTES_MAX` ends that.
 */
export class Standby {
  /** True if the last step has reached the newest point. */
  isUpToDate = false;
  readonly #options: StandbyOptions;
  #held: HeldPoint | null = null;
  #config: { readonly name: string; readonly contents: ArchivedConfig } | null = null;
  #copiedConfig: ArchivedConfig | null = null;
  /** The newest point that any server has been at, or was heading for. */
  #sequence = 0;
  /** Since when each shard has found no log up to a new snapshot, on the monotonic clock. */
  readonly #waitingSince = new Map<number, number>();
  /** The shards whose log up to a new snapshot is damaged. */
  readonly #damaged = new Set<number>();
  readonly #guard = new BreakGuard();

  constructor(options: StandbyOptions) {
    this.#options = options;
  }

  get held(): HeldPoint | null {
    const { shards } = this.#options.layout;
    const tails = [...(this.#held?.tails ?? [])];
    const isIntact = tails.every(([id, { offset }]) => shards.get(id)?.position?.offset === offset);
    return isIntact ? this.#held : null;
  }

  /** Why its data differs from the primary's, or `null`. */
  get difference(): string | null {
    const shards = [...this.#options.layout.shards.values()];
    return shards.find(({ difference }) => difference !== null)?.difference ?? null;
  }

  /** Names the point of an earlier process. After a restart or a promotion, the servers may have it without a position. */
  recall(sequence: number): void {
    this.#sequence = Math.max(this.#sequence, sequence);
  }

  /** Looks after the servers. */
  async check(): Promise<void> {
    await settle([...this.#options.layout.shards.values()].map((shard) => shard.check()));
  }

  /** Has the broker provide the servers for the newest point. */
  async reserve(archive: Archive): Promise<void> {
    const { marks, config } = await this.#options.points.fetchNewest(archive);
    const replicas = this.#getReplicas(await this.#readConfig(archive, config));
    await this.#options.layout.request(marks, replicas, false);
  }

  /**
   * Goes to the newest point, or towards it.
   * @throws BackupError BREAK once it is at the last point before a break
   */
  async advance(archive: Archive, { isThorough, repairs }: AdvanceOptions): Promise<void> {
    const { layout, points } = this.#options;
    this.isUpToDate = false;
    for (const { position } of layout.shards.values())
      this.#sequence = Math.max(this.#sequence, position?.sequence ?? 0);
    await this.#resumeHold();
    const newest = await points.fetchNewest(archive, isThorough);
    const stop = await this.#findStop(archive, newest);
    if (stop === null) {
      this.isUpToDate = await this.#approach(archive, newest, repairs);
      return;
    }
    // The servers may have the only copy now, so no shard is given up for a repair.
    const isReached = await (
      stop.point ? this.#approach(archive, stop.point, false) : Promise.resolve(true)
    ).catch((error: unknown) => {
      if (!isDamage(error)) throw error;
      return true;
    });
    if (isReached) await this.#hold(stop);
  }

  /** Gives the cluster the settings and users of the held point. */
  async copyConfig(): Promise<void> {
    const { config } = this.#requireHeld();
    if (config === this.#copiedConfig) return;
    await copyConfig(this.#options.target, config, this.#options.logger);
    this.#copiedConfig = config;
  }

  /**
   * Applies as much of the tails as every cut has, so that `difference` covers it. For a final point, that includes all
   * acknowledged writes. The standby can still go on to later points.
   */
  async applyTails(): Promise<void> {
    const held = this.#requireHeld();
    const { marks } = held.point;
    // A hold is stored with its tail.
    if (marks.some((mark) => this.#getShard(mark).position?.hold)) return;
    // Otherwise, the cut needs the records that were deleted during the round.
    const isInstant = marks.every(({ settledOffset }) => settledOffset === undefined);
    this.#held = null;
    const tails = await settle(
      marks.map(async (mark) => {
        const tail = requireDefined(held.tails.get(mark.shard));
        const to = Math.min(mark.offset, isInstant ? Infinity : (mark.earliestOffset ?? 0));
        return [mark.shard, await this.#applyTail(mark, tail, to)] as const;
      }),
    );
    this.#held = { ...held, tails: new Map(tails) };
    await settle(marks.map((mark) => this.#getShard(mark).checkHead()));
  }

  /**
   * Ends the replay at the held point, and makes the heads masters.
   * @param mustMatch Fails if a server rejects one of the last commands.
   */
  async finish(mustMatch: boolean): Promise<PromotedShard[]> {
    const { point, tails } = this.#requireHeld();
    const settled = await settle(
      point.marks.map(async (mark) => {
        const { offset, log } = requireDefined(tails.get(mark.shard));
        return {
          slots: mark.slots,
          hasStrayKeys: !point.cleanShards.includes(mark.shard),
          records: await this.#getShard(mark).fetchRecords(),
          tail: Buffer.concat(log),
          settledBytes: Math.max(0, Math.min(mark.settledOffset ?? Infinity, mark.offset) - offset),
          database: this.#getShard(mark).position?.database ?? 0,
        };
      }),
    );
    const last = await findLastCommands(settled);
    this.#held = null;
    return await settle(
      point.marks.map(async (mark, i) => {
        const servers = await this.#getShard(mark).promote(requireDefined(last[i]), mustMatch);
        return { id: mark.shard, slots: mark.slots, servers };
      }),
    );
  }

  /** Applies a tail up to an offset, and returns the rest. */
  async #applyTail(mark: Mark, tail: Tail, to: number): Promise<Tail> {
    const last = tail.pieces.findLast(({ from }) => from < to);
    if (last === undefined || to <= tail.offset) return tail;
    const [log, bytes] = [Buffer.concat(tail.log), to - tail.offset];
    await this.#getShard(mark).apply(
      log.subarray(0, bytes),
      getEnd({ ...last, to }),
      mark.sequence,
    );
    return { offset: to, log: [log.subarray(bytes)], pieces: tail.pieces };
  }

  /** Takes one step. Returns true if it has reached the goal. */
  async #approach(archive: Archive, goal: Point, repairs: boolean): Promise<boolean> {
    const { layout } = this.#options;
    const reloaded = new Set(this.#damaged);
    for (const mark of repairs ? goal.marks : [])
      if (await layout.shards.get(mark.shard)?.canRepair(archive, mark)) reloaded.add(mark.shard);
    let point = goal;
    if (goal.sequence !== this.held?.point.sequence || reloaded.size > 0) {
      point = await this.#chooseStep(archive, goal);
      let moves = await this.#plan(archive, point, reloaded);
      // A shard that is loaded gets the newest point, because earlier ones may have the damage that it is loaded for.
      if (point !== goal && moves?.some(({ path }) => path === null) === true)
        moves = await this.#plan(archive, (point = goal), reloaded);
      if (moves === null) return false;
      if (!(await this.#move(archive, point, moves)))
        return await this.#approach(archive, goal, repairs);
    }
    const { config } = this.#requireHeld();
    await layout.request(point.marks, this.#getReplicas(config), false);
    await this.copyConfig();
    return point === goal;
  }

  /** Returns a point on the way whose log fits in memory. The offsets tell that, so no log is listed. */
  async #chooseStep(archive: Archive, goal: Point): Promise<Point> {
    if (this.#options.isFixed || this.#sequence === 0) return goal;
    let point = goal;
    for (let spanMs = goal.sequence - this.#sequence; spanMs > STEP_MS_MIN;) {
      const bytes = this.#countBytes(point);
      if (bytes <= STEP_BYTES_MAX) break;
      spanMs *= (0.75 * STEP_BYTES_MAX) / bytes;
      const nearer = await findPointAfter(archive, this.#sequence + Math.max(spanMs, STEP_MS_MIN));
      if (nearer === null || nearer.sequence >= point.sequence) break;
      point = nearer;
    }
    return point;
  }

  /** Returns the size of the log from the held point, or else from the positions. */
  #countBytes({ marks }: Point): number {
    const held = this.held?.point.marks ?? [];
    return marks.reduce((sum, { shard, offset }) => {
      const from =
        held.find((mark) => mark.shard === shard) ??
        this.#options.layout.shards.get(shard)?.position;
      return sum + Math.max(0, offset - (from?.offset ?? offset));
    }, 0);
  }

  /** Returns `null` if a later point must be awaited. */
  async #plan(
    archive: Archive,
    point: Point,
    reloaded: ReadonlySet<number>,
  ): Promise<Move[] | null> {
    const moves = await settle(
      point.marks.map(async (mark) =>
        reloaded.has(mark.shard) ? { mark, path: null } : this.#planMove(archive, mark),
      ),
    );
    return moves.every((move) => move !== null) ? moves : null;
  }

  async #planMove(archive: Archive, mark: Mark): Promise<Move | null> {
    const shard = this.#options.layout.shards.get(mark.shard);
    if (!shard?.position) {
      if (shard !== undefined && !shard.isEmpty) this.#guard.checkReplacement(mark.shard);
      return { mark, path: null };
    }
    const { position, reader } = shard;
    if (this.#options.isFixed && position.sequence > mark.sequence) return { mark, path: null };
    const isSameHistory = position.replicationId === mark.replicationId;
    // The points of two archivers are only roughly in order.
    if (isSameHistory && position.offset > (mark.settledOffset ?? getMasterOffset(mark)))
      return null;
    if (isSameHistory && position.offset >= mark.offset)
      return { mark, path: { pieces: [], passesSnapshot: false } };
    const path = await reader.findPath(archive, position, mark);
    if (path === null && !isSameHistory) this.#guard.checkReplacement(mark.shard);
    if (path !== null || !isSameHistory) {
      this.#waitingSince.delete(mark.shard);
      return { mark, path };
    }
    const since = this.#waitingSince.get(mark.shard) ?? performance.now();
    this.#waitingSince.set(mark.shard, since);
    return performance.now() - since < SNAPSHOT_WAIT_MS ? null : { mark, path };
  }

  /** Returns false if the moves must be planned again. */
  async #move(archive: Archive, point: Point, moves: readonly Move[]): Promise<boolean> {
    const { layout } = this.#options;
    const config = await this.#readConfig(archive, point.config);
    await layout.request(point.marks, this.#getReplicas(config), true);
    // The broker has taken the head of a shard. A replica must take over before that server gets other data.
    if (moves.some(({ mark, path }) => path !== null && this.#getShard(mark).position === null)) {
      await this.check();
      return false;
    }
    const isStreamed = isTooFar(moves);
    const all = await settle(
      moves.map(async (move) => (isStreamed || !move.path ? this.#stream(archive, move) : move)),
    );
    const downloads = await settle(all.map((move) => this.#download(archive, move)));
    this.#held = null;
    await settle(
      downloads.map(async ({ mark, last, log }) => {
        if (last !== undefined) await this.#getShard(mark).apply(log, getEnd(last), point.sequence);
      }),
    );
    const tails = downloads.map(({ mark, tail }) => {
      const offset = this.#getShard(mark).position?.offset ?? -1;
      return [mark.shard, { ...tail, offset }] as const;
    });
    this.#held = { point, config, tails: new Map(tails) };
    this.#sequence = point.sequence;
    if (moves.some(({ path }) => path === null)) await this.check();
    return true;
  }

  /** Applies a move up to its tail as it is downloaded, and returns the rest. */
  async #stream(archive: Archive, { mark, path }: Move): Promise<Move> {
    const shard = this.#getShard(mark);
    const { reader } = shard;
    if (path === null) await shard.load(archive, mark);
    if (this.#held?.tails.has(mark.shard) === true) this.#held = null;
    this.#damaged.delete(mark.shard);
    this.#waitingSince.delete(mark.shard);
    const { position } = shard;
    const rest = path ?? (position && (await reader.findPath(archive, position, mark)));
    const { pieces } = requireDefined(rest ?? undefined);
    const [settled, tail] = splitTail(pieces, mark);
    for await (const [piece, log] of reader.read(archive, settled))
      await shard.apply(log, getEnd(piece), mark.sequence);
    return { mark, path: { pieces: tail, passesSnapshot: false } };
  }

  async #download(archive: Archive, { mark, path }: Move): Promise<Download> {
    const { pieces = [], passesSnapshot = false } = path ?? {};
    const [settled, rest] = splitTail(pieces, mark);
    try {
      const parts = await this.#getShard(mark).reader.download(archive, pieces);
      const log = Buffer.concat(parts.slice(0, settled.length));
      const tail = { log: parts.slice(settled.length), pieces: rest };
      return { mark, last: settled.at(-1), log, tail };
    } catch (error) {
      if (isDamage(error) && passesSnapshot) this.#damaged.add(mark.shard);
      throw error;
    }
  }

  async #findStop(archive: Archive, newest: Point): Promise<Stop | null> {
    const { acceptsBreaks, isFixed } = this.#options;
    if (acceptsBreaks || isFixed || this.#sequence === 0) return null;
    return await this.#guard.findStop(archive, this.#sequence, newest);
  }

  /** Stores the held point in the servers, where it outlasts this process and the archive's retention. */
  async #hold({ reason }: Stop): Promise<never> {
    const { held } = this;
    if (held === null) throw createStopError(reason, null);
    const { point, config, tails } = held;
    await settle(
      point.marks.map((mark) => {
        const tail = Buffer.concat(tails.get(mark.shard)?.log ?? []).toString('base64');
        return this.#getShard(mark).hold({ reason, point, config, tail });
      }),
    );
    throw createStopError(reason, this.#options.layout.cluster);
  }

  /** Throws if all shards have the same point from `#hold`, and makes that the held one. */
  async #resumeHold(): Promise<void> {
    const { layout, acceptsBreaks, isFixed } = this.#options;
    const holding = [...layout.shards.values()].filter(({ position }) => position?.hold);
    if (acceptsBreaks || isFixed)
      return void (await settle(holding.map((shard) => shard.hold(undefined))));
    const hold = holding[0]?.position?.hold;
    if (hold === undefined) return;
    const { reason, point, config } = hold;
    const tails = point.marks.flatMap(({ shard }) => {
      const { offset = 0, hold: own } = layout.shards.get(shard)?.position ?? {};
      if (own?.point.sequence !== point.sequence) return [];
      return [[shard, { offset, log: [Buffer.from(own.tail, 'base64')], pieces: [] }] as const];
    });
    if (tails.length < point.marks.length) return;
    if (this.held?.point.sequence !== point.sequence)
      this.#held = { point, config, tails: new Map(tails) };
    throw createStopError(reason, this.#options.layout.cluster);
  }

  async #readConfig(archive: Archive, name: string): Promise<ArchivedConfig> {
    if (this.#config?.name !== name)
      this.#config = { name, contents: await archive.readConfig(name) };
    return this.#config.contents;
  }

  #getReplicas(config: ArchivedConfig): number {
    return this.#options.replicas ?? Math.min(config.replicas ?? CLUSTER_DEFAULTS.replicas, 2);
  }

  #getShard({ shard }: Mark): StandbyShard {
    return requireDefined(this.#options.layout.shards.get(shard));
  }

  #requireHeld(): HeldPoint {
    const { held } = this;
    if (held !== null) return held;
    throw new BackupError('NOT_COVERED', 'the standby has no complete point yet');
  }
}

function isTooFar(moves: readonly Move[]): boolean {
  const pieces = moves.flatMap(({ mark, path }) => splitTail(path?.pieces ?? [], mark)[0]);
  return pieces.reduce((sum, { from, to }) => sum + to - from, 0) > STEP_BYTES_MAX;
}

/** Like `Promise.all`, but nothing is still running when it rejects. */
async function settle<T>(promises: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(promises);
  return await Promise.all(promises);
}
