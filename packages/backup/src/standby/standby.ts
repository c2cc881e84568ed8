import { Buffer } from 'node:buffer';

import type { ClusterOptions } from '@undermoon/admin';
import type { BrokerClient, PromotedShard } from '@undermoon/broker-api/client';
import { CLUSTER_DEFAULTS } from '@undermoon/cluster-meta';
import { requireDefined, type Logger } from '@undermoon/runtime';

import { isDamage, type Archive } from '../archive/archive.ts';
import { describeBreak } from '../archive/breaks.ts';
import { getMasterOffset, type ArchivedConfig, type Mark } from '../archive/layout.ts';
import { BackupError } from '../errors.ts';
import { copyConfig } from './copy-config.ts';
import { findLastCommands } from './final-cut.ts';
import { getEnd, splitTail, type LogPath, type Piece } from './log-path.ts';
import type { Point, Points } from './points.ts';
import type { StandbyLayout } from './standby-layout.ts';
import type { StandbyShard } from './standby-shard.ts';

/** The log that is downloaded for one step. A standby that is further behind goes through earlier points. */
const STEP_BYTES_MAX = 32 * 1024 * 1024;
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
  /** By shard: its offset, and the rest of its log. */
  readonly tails: ReadonlyMap<number, { readonly offset: number; readonly log: readonly Buffer[] }>;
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
  readonly tail: readonly Buffer[];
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

  constructor(options: StandbyOptions) {
    this.#options = options;
  }

  get held(): HeldPoint | null {
    const { shards } = this.#options.layout;
    const tails = [...(this.#held?.tails ?? [])];
    const isIntact = tails.every(([id, { offset }]) => shards.get(id)?.position?.offset === offset);
    return isIntact ? this.#held : null;
  }

  /** Looks after the servers. */
  async check(): Promise<void> {
    await settle([...this.#options.layout.shards.values()].map((shard) => shard.check()));
  }

  /** Has the broker provide the servers for the newest point. */
  async reserve(archive: Archive): Promise<void> {
    for await (const [{ marks, config }] of this.#options.points.list(archive)) {
      const replicas = this.#getReplicas(await this.#readConfig(archive, config));
      return await this.#options.layout.request(marks, replicas, false);
    }
  }

  /** Goes to the newest point, or towards it. */
  async advance(archive: Archive): Promise<void> {
    const { layout, points } = this.#options;
    this.isUpToDate = false;
    for (const { position } of layout.shards.values())
      this.#sequence = Math.max(this.#sequence, position?.sequence ?? 0);
    points.pass(this.#sequence);
    let isNewest = true;
    for await (const [point, isNearest] of points.list(archive)) {
      if (point.sequence !== this.held?.point.sequence) {
        const moves = await this.#plan(archive, point);
        if (moves === null) return;
        // A shard that is loaded gets the newest point, because earlier ones may have the damage that it is loaded for.
        if (!isNearest && isTooFar(moves) && moves.every(({ path }) => path !== null)) {
          isNewest = false;
          continue;
        }
        if (!(await this.#move(archive, point, moves))) return await this.advance(archive);
      }
      const { config } = this.#requireHeld();
      await layout.request(point.marks, this.#getReplicas(config), false);
      await this.copyConfig();
      this.isUpToDate = isNewest;
      return;
    }
  }

  /** Gives the cluster the settings and users of the held point. */
  async copyConfig(): Promise<void> {
    const { config } = this.#requireHeld();
    if (config === this.#copiedConfig) return;
    await copyConfig(this.#options.target, config, this.#options.logger);
    this.#copiedConfig = config;
  }

  /** Ends the replay at the held point, and makes the heads masters. */
  async finish(): Promise<PromotedShard[]> {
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
        const servers = await this.#getShard(mark).promote(requireDefined(last[i]));
        return { id: mark.shard, slots: mark.slots, servers };
      }),
    );
  }

  /** Returns `null` if a later point must be awaited. */
  async #plan(archive: Archive, point: Point): Promise<Move[] | null> {
    const moves = await settle(point.marks.map((mark) => this.#planMove(archive, mark)));
    return moves.every((move) => move !== null) ? moves : null;
  }

  async #planMove(archive: Archive, mark: Mark): Promise<Move | null> {
    const shard = this.#options.layout.shards.get(mark.shard);
    if (!shard?.position || this.#damaged.has(mark.shard)) return { mark, path: null };
    const { position, reader } = shard;
    if (this.#options.isFixed && position.sequence > mark.sequence) return { mark, path: null };
    const isSameHistory = position.replicationId === mark.replicationId;
    // The points of two archivers are only roughly in order.
    if (isSameHistory && position.offset > (mark.settledOffset ?? getMasterOffset(mark)))
      return null;
    if (isSameHistory && position.offset >= mark.offset)
      return { mark, path: { pieces: [], passesSnapshot: false } };
    const path = await reader.findPath(archive, position, mark);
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
    this.#checkBreaks(point, config);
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
    const tails = downloads.map(({ mark, tail: log }) => {
      const offset = this.#getShard(mark).position?.offset ?? -1;
      return [mark.shard, { offset, log }] as const;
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
    const [settled] = splitTail(pieces, mark);
    try {
      const parts = await this.#getShard(mark).reader.download(archive, pieces);
      const log = Buffer.concat(parts.slice(0, settled.length));
      return { mark, last: settled.at(-1), log, tail: parts.slice(settled.length) };
    } catch (error) {
      if (isDamage(error) && passesSnapshot) this.#damaged.add(mark.shard);
      throw error;
    }
  }

  /** A shard that has come back empty at the primary must not take the standby's copy with it. */
  #checkBreaks({ breaks }: Point, { settings }: ArchivedConfig): void {
    const isCache = settings['recreate_lost_shards'] === 'true';
    if (this.#options.acceptsBreaks || isCache || this.#sequence === 0) return;
    const found = breaks.find(
      ({ kind, sequence }) => kind === 'restarted' && sequence > this.#sequence,
    );
    if (found === undefined) return;
    throw new BackupError(
      'BREAK',
      `the standby keeps its data, because at the primary ${describeBreak(found)}. To use that data, run "undermoon standby promote --force". To follow the primary instead, restart the standby with options.acceptBreaks`,
    );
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
