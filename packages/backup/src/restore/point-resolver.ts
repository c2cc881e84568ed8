import { Buffer } from 'node:buffer';

import type { LeftOut } from '@undermoon/migration';
import {
  createLeftOut,
  formatTransactionKey,
  type TransactionInfo,
} from '@undermoon/migration/internal';

import { ignoreUnreadable, type Archive, type History } from '../archive/archive.ts';
import type { Mark } from '../archive/layout.ts';
import { GAP_MS } from '../archive/rounds.ts';
import type { DataSelection } from './select-data.ts';
import { Cut, type Bounds, type ShardRecords } from '../transactions/cut.ts';
import { findEffects, listRecentIds, readTraces } from '../transactions/read-traces.ts';
import { hasScripts, joinCommands, type TransactionRecord } from '../transactions/records.ts';
import { applyEffects, fetchPrepared, runPart, type Replayed } from '../transactions/run-part.ts';

/** The history of a mark up to its highest bound, and the transactions between its bounds. */
interface Window {
  readonly history: History;
  readonly bounds: Bounds;
  readonly ids: ReadonlySet<string>;
}

interface Analysis {
  readonly cut: Cut;
  readonly shards: ReadonlyMap<Mark, ShardRecords>;
}

const UNREADABLE =
  'it is in a transaction across shards whose outcome is in an unreadable part of the archive';
const REFUSED = 'the scratch server refused its transaction across shards. It may lack a module';
const CONFINED =
  "the archive ends before a restricted user's script in its transaction across shards has run. Choose an earlier point";
const TORN = 'the other shards lack their parts of its transaction. Choose another point';

/**
 * Makes the replays of a selection end with whole transactions. If one is in flight on a selected shard, that takes
 * one more read of all histories, including those of the other shards.
 */
export class PointResolver {
  /** The selected keys of the transactions that are not whole. */
  readonly leftOut: LeftOut[] = [];
  readonly warnings: string[] = [];
  readonly #archive: Archive;
  readonly #selection: DataSelection;
  readonly #windows = new Map<Mark, Window | null>();
  #analysis: Analysis | null = null;

  constructor(archive: Archive, selection: DataSelection) {
    this.#archive = archive;
    this.#selection = selection;
  }

  /**
   * Returns what to replay for each selected mark.
   * @throws BackupError an error of `Archive.read`
   */
  async findHistories(): Promise<Map<Mark, History>> {
    const { marks, otherMarks, position } = this.#selection;
    for (const mark of this.#isUndo ? [] : [...marks, ...(position ? otherMarks : [])]) {
      const window = await this.#readWindow(mark);
      if (window !== null && window.ids.size > 0) await this.#analyze();
    }
    const histories = new Map<Mark, History>();
    for (const mark of marks) {
      const offset = this.#getOffset(mark);
      const history =
        this.#windows.get(mark)?.history ??
        (await this.#archive.findHistory(mark.timeline, mark.offset, mark.settledOffset));
      histories.set(mark, truncateHistory(history, offset));
      if (offset < mark.offset && position?.stops.includes(mark) === true)
        this.warnings.push(
          `shard ${mark.shard} stops before an earlier transaction, which another shard does not have at its stop`,
        );
    }
    return histories;
  }

  /** Completes the transactions that are prepared at the end of a mark's replay, unless they abort. */
  async resolve(mark: Mark, replayed: Replayed): Promise<void> {
    for (const record of this.#isUndo ? [] : await fetchPrepared(replayed.server)) {
      const { info } = record;
      const decision = (await this.#analyze()).cut.decide(info);
      if (decision === 'abort') continue;
      const problem = decision === null ? UNREADABLE : await this.#commit(mark, record, replayed);
      if (problem !== null) this.#leaveOut(info, problem);
      else if (info.id === this.#selection.position?.transactionId)
        this.warnings.push(
          'the result includes the write, because another shard had run its part of the same transaction long before. Choose an earlier point',
        );
    }
  }

  /** Returns the reason if the part cannot be run. */
  async #commit(mark: Mark, record: TransactionRecord, replayed: Replayed): Promise<string | null> {
    const { info } = record;
    const commands = joinCommands(record, (await this.#analyze()).cut.findHome(info));
    if (commands === null) return UNREADABLE;
    // Only a proxy can confine a script. Its keys stayed locked, so its later effects apply to the point as well.
    if (hasScripts(commands)) {
      const effects = await this.#findEffects(mark, info).catch(ignoreUnreadable);
      if (effects !== null) return applyEffects(replayed, effects).then(() => null);
      if ((info.user?.rules ?? info.user?.tenant ?? null) !== null) return CONFINED;
    }
    return (await runPart(replayed, info, commands)) ? null : REFUSED;
  }

  async #findEffects(mark: Mark, info: TransactionInfo): Promise<Buffer | null> {
    const { timeline, offset, sequence } = mark;
    const segments = await this.#archive.listSegments(timeline);
    const last = segments.find((one) => one.sequence > sequence + GAP_MS) ?? segments.at(-1);
    const history = await this.#archive.findHistory(timeline, Math.max(offset, last?.to ?? 0));
    const key = formatTransactionKey(info);
    return findEffects(this.#archive, history, { key, offset: this.#getOffset(mark) });
  }

  #getOffset(mark: Mark): number {
    const shard = this.#analysis?.shards.get(mark);
    return (shard && this.#analysis?.cut.getOffset(shard)) ?? mark.offset;
  }

  /** An undo takes its keys as clients saw them, because their transactions have finished since. */
  get #isUndo(): boolean {
    return this.#selection.position?.isUndo === true;
  }

  async #analyze(): Promise<Analysis> {
    if (this.#analysis !== null) return this.#analysis;
    const { marks, otherMarks, position } = this.#selection;
    const ids = new Set<string>();
    for (const mark of [...marks, ...otherMarks])
      for (const id of (await this.#readWindow(mark))?.ids ?? []) ids.add(id);
    const shards = new Map<Mark, ShardRecords>();
    for (const [mark, window] of this.#windows) {
      const { slots, offset } = mark;
      const read =
        window &&
        (await this.#unlessUnneeded(
          mark,
          readTraces(this.#archive, window.history, { ids, slots }),
        ));
      const bounds = window?.bounds ?? getExactBounds(offset);
      // Before a handover, a server lacks some of the data of its slots.
      const lowest = Math.max(bounds.lowest, read?.takenAt ?? 0);
      shards.set(mark, { ...bounds, lowest, slots, traces: read?.traces ?? null });
    }
    const cut = new Cut([...shards.values()], position?.transactionId ?? null);
    for (const info of cut.torn) this.#leaveOut(info, TORN);
    return (this.#analysis = { cut, shards });
  }

  async #readWindow(mark: Mark): Promise<Window | null> {
    const read = async (): Promise<Window> => {
      const { timeline, offset, settledOffset } = mark;
      const highest = this.#selection.position?.laterOffsets.get(mark) ?? offset;
      const history = await this.#archive.findHistory(timeline, highest, settledOffset);
      const bounds = this.#findBounds(mark, history, highest);
      return { history, bounds, ids: await listRecentIds(this.#archive, history, bounds.lowest) };
    };
    if (!this.#windows.has(mark)) this.#windows.set(mark, await this.#unlessUnneeded(mark, read()));
    return this.#windows.get(mark) ?? null;
  }

  #findBounds(mark: Mark, { root }: History, highest: number): Bounds {
    const { isMixed, position } = this.#selection;
    const { offset, settledOffset = offset } = mark;
    // Shards from different times have no instant in common, and the caller wants the newest data of each.
    if (isMixed) return getExactBounds(offset);
    const settled = position?.baseOffsets.get(mark) ?? Math.min(settledOffset, offset);
    return { lowest: Math.max(settled, root.start), settled, wanted: offset, highest };
  }

  /** Damage to a shard that is not selected must not prevent the restore of the others. */
  #unlessUnneeded<T>(mark: Mark, reading: Promise<T>): Promise<T | null> {
    return this.#selection.marks.includes(mark) ? reading : reading.catch(ignoreUnreadable);
  }

  #leaveOut({ database, keys }: TransactionInfo, reason: string): void {
    for (const key of keys) {
      if (this.#selection.keys.has(database, Buffer.from(key, 'latin1')))
        this.leftOut.push(createLeftOut({ database, key }, reason, 'EXEC'));
    }
  }
}

function getExactBounds(offset: number): Bounds {
  return { lowest: offset, settled: offset, wanted: offset, highest: offset };
}

function truncateHistory(history: History, offset: number): History {
  const segments = history.segments.filter(({ from }) => from < offset);
  const last = segments.pop();
  if (last !== undefined) segments.push({ ...last, to: Math.min(last.to, offset) });
  return { ...history, segments };
}
