import type { Buffer } from 'node:buffer';

import { getKeyPlacement } from '@undermoon/cluster-meta';
import { hasSlot, unionRanges, type KeyPlacement, type SlotRanges } from '@undermoon/slots';

import { ignoreUnreadable, type Archive } from '../archive/archive.ts';
import { listOutline } from '../archive/catalog.ts';
import { listKeyCounts, type KeyCount } from '../archive/key-counts.ts';
import type { Mark } from '../archive/layout.ts';
import { selectPoint, type PointOptions, type Selection } from '../archive/select-point.ts';
import { BackupError } from '../errors.ts';
import {
  POSITION_OPTIONS,
  selectBefore,
  type PositionFacts,
  type PositionOptions,
} from '../search/select-before.ts';
import { describeKeySet, type TouchedKeys } from '../search/touched-keys.ts';
import { KeyFilter, type KeyFilterOptions } from '../archive/key-filter.ts';

type DataOptions = PointOptions & PositionOptions & KeyFilterOptions;

/** Its `marks` are those with selected keys. */
export interface DataSelection extends Selection {
  readonly keys: KeySelection;
  readonly keyCounts: readonly KeyCount[];
  /** The marks without selected keys. They are read only for unfinished transactions and moves. */
  readonly otherMarks: readonly Mark[];
  /** `null` if the data was selected by time. */
  readonly position: PositionFacts | null;
}

/**
 * Decides what a restore or an export replays, and which keys it takes.
 * @throws BackupError as `selectPoint` and `selectBefore` do
 */
export async function selectData(archive: Archive, options: DataOptions): Promise<DataSelection> {
  const filter = new KeyFilter(options);
  const { before } = options;
  checkOptions(options);
  const { touched, ...selection } =
    before === undefined
      ? { ...(await selectPoint(archive, options)), touched: null, position: null }
      : await selectBefore(archive, { ...options, before });
  const shards = [...new Set(selection.marks.map(({ shard }) => shard))];
  const unknown = options.shards?.find((shard) => !shards.includes(shard));
  if (unknown !== undefined && touched === null) {
    const message = `options.shards: the point has the shards ${shards.toSorted((a, b) => a - b).join(', ')}, but not ${unknown}`;
    throw new BackupError('INVALID_ARGUMENT', message);
  }
  const marks = selection.marks.filter((mark) => filter.hasMark(mark));
  if (marks.length === 0)
    throw new BackupError('REFUSED', 'no keys are selected: the filters exclude all of them');
  const slots = marks.reduce<SlotRanges>((all, mark) => unionRanges(all, mark.slots), []);
  const isUnfiltered = touched === null && filter.hasAllKeys && options.shards === undefined;
  const entries = await listOutline(archive);
  const newest = entries.at(-1);
  const index = newest && (await archive.readIndex(newest.name).catch(ignoreUnreadable));
  return {
    ...selection,
    keyCounts: listKeyCounts(index?.trend.keySamples ?? [], entries[0]?.first, options.databases),
    marks,
    otherMarks: selection.marks.filter((mark) => !marks.includes(mark)),
    keys: new KeySelection({
      filter,
      touched,
      placement: getKeyPlacement(marks[0] ?? {}),
      slots,
      isUnfiltered,
    }),
  };
}

function checkOptions(options: DataOptions): void {
  const given = POSITION_OPTIONS.find((name) => (options[name] ?? false) !== false);
  if (given !== undefined && given !== 'before')
    throw new BackupError('INVALID_ARGUMENT', `options.${given} needs options.before`);
  if (given !== undefined && options.at !== undefined)
    throw new BackupError('INVALID_ARGUMENT', 'pass either options.at or options.before');
}

interface SelectionParts {
  readonly filter: KeyFilter;
  readonly touched: TouchedKeys | null;
  readonly placement: KeyPlacement;
  readonly slots: SlotRanges;
  readonly isUnfiltered: boolean;
}

/** The keys that a restore or an export takes from its replays. */
export class KeySelection {
  readonly hasFunctions: boolean;
  readonly isUnfiltered: boolean;
  /** The slots of the keys at the point. All marks of a selection have the same prefixes. */
  readonly placement: KeyPlacement;
  readonly #parts: SelectionParts;

  constructor(parts: SelectionParts) {
    this.#parts = parts;
    this.placement = parts.placement;
    this.isUnfiltered = parts.isUnfiltered;
    this.hasFunctions = parts.touched?.hasFunctions ?? parts.isUnfiltered;
  }

  has(database: number, key: Buffer): boolean {
    const { filter, touched, slots } = this.#parts;
    if (!filter.hasKey(database, key)) return false;
    const slot = this.placement.getKeySlot(key, database);
    return hasSlot(slots, slot) && touched?.has(database, key, slot) !== false;
  }

  /**
   * Checks whether an unfinished move from a slot is rolled back. Keys that are restored by name are taken as clients
   * saw them, because their moves have finished since.
   */
  hasMoves(slot: number): boolean {
    const { filter, touched, slots } = this.#parts;
    return filter.hasDatabase(0) && hasSlot(slots, slot) && touched?.isFlushed(0, slot) !== false;
  }

  /** Like `has`, for a key that a replay has found. */
  take(database: number, bytes: Buffer, start: number, end: number): boolean {
    if (this.isUnfiltered) return true;
    const key = bytes.subarray(start, end);
    this.#parts.touched?.created.delete(database, key);
    return this.has(database, key);
  }

  /** Call this after the replays. */
  listWarnings(): string[] {
    const created = this.#parts.touched?.created;
    if (created === undefined || created.size === 0) return [];
    return [
      `a restore never deletes keys. To undo their creation, delete these yourself: ${describeKeySet(created)}`,
    ];
  }
}
