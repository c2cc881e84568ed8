// Follows the records of transactions through a snapshot and its log, without a server.
import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';

import { argumentIs, getArgViews } from '@undermoon/commands';
import { RECORD_KEY } from '@undermoon/cluster-meta';
import { parseRecord } from '@undermoon/migration/internal';
import { readRdbBatches } from '@undermoon/replication-stream';
import { PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { intersectRanges, subtractRanges, unionRanges, type SlotRanges } from '@undermoon/slots';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';

import type { Archive, History } from '../archive/archive.ts';
import { parseSelect } from '../replay/log-commands.ts';
import type { Trace } from './cut.ts';
import {
  getTransactionId,
  isRecordKey,
  parseTransactionRecord,
  readDumpFields,
  toFields,
  type RecordFields,
} from './records.ts';

/** A command in the bookkeeping database. Its offsets are those of its MULTI, if it is in one. */
interface Entry {
  readonly name: string;
  readonly args: readonly Buffer[];
  readonly from: number;
  readonly to: number;
}

/** What is needed of an archive and a history. A standby has its own, in memory. */
type LogSource = Pick<Archive, 'readLog'>;
interface Log<Root = Pick<History['root'], 'start' | 'database'>> {
  readonly root: Root;
  readonly segments: History['segments'];
}

/** Returns the IDs of the transactions whose records are written or deleted from an offset on. */
export async function listRecentIds(
  archive: LogSource,
  history: Log,
  offset: number,
): Promise<Set<string>> {
  const ids = new Set<string>();
  await visitEntries(archive, history, offset, ({ args, to }) => {
    if (to > offset) for (const key of listRecordKeys(args)) ids.add(getTransactionId(key));
  });
  return ids;
}

/**
 * Reads a whole history.
 * @param ids The transactions whose deleted records are kept.
 * @returns As `takenAt`, the offset from which the server has all of `slots`, or 0 if it has had them from the start.
 */
export async function readTraces<Root extends Log['root']>(
  archive: LogSource & { readSnapshot(root: Root): AsyncIterable<Buffer> },
  history: Log<Root>,
  { ids, slots }: { readonly ids: ReadonlySet<string>; readonly slots: SlotRanges },
): Promise<{ traces: Map<string, Trace>; takenAt: number }> {
  const traces = new Map<string, Trace>();
  let taken: SlotRanges = [];
  for await (const items of readRdbBatches(archive.readSnapshot(history.root))) {
    for (const item of items) {
      if (item.type !== 'key' || item.entry.database !== BOOKKEEPING_DATABASE) continue;
      const key = item.entry.key().toString('latin1');
      if (key === RECORD_KEY) taken = listTaken(item.entry.string());
      if (isRecordKey(BOOKKEEPING_DATABASE, key))
        store(traces, key, readDumpFields(item.entry.dump()), { from: -1, to: 0 });
    }
  }
  let takenAt = 0;
  await visitEntries(archive, history, 0, (entry) => {
    const { name, args, to } = entry;
    if (name !== 'SET' || String(args[0]) !== RECORD_KEY) return apply(traces, entry, ids);
    const next = listTaken(args[1]);
    if (intersectRanges(subtractRanges(next, taken), slots).length > 0) takenAt = to;
    taken = next;
  });
  return { traces, takenAt };
}

/**
 * Returns the effects of a prepared part as its server replicated them, starting in the bookkeeping database, or `null`
 * if the history does not have them after `offset`.
 */
export async function findEffects(
  archive: Archive,
  history: History,
  { key, offset }: { readonly key: string; readonly offset: number },
): Promise<Buffer | null> {
  const runs: Entry[] = [];
  await visitEntries(archive, history, offset, (entry) => {
    if (isRun(entry) && String(entry.args[0]) === key && entry.from >= offset) runs.push(entry);
  });
  const [run] = runs;
  if (run === undefined) return null;
  const segments = history.segments.filter(({ from, to }) => to > run.from && from < run.to);
  const parts: Buffer[] = [];
  for await (const bytes of archive.readLog(segments)) parts.push(bytes);
  const start = segments[0]?.from ?? 0;
  return Buffer.concat(parts).subarray(run.from - start, run.to - start);
}

function isRun({ name, args }: Entry): boolean {
  return name === 'HDEL' && String(args[1]) === 'part';
}

function listTaken(migrationRecord: Buffer | null | undefined): SlotRanges {
  return (parseRecord(migrationRecord?.toString('latin1') ?? '') ?? [])
    .filter(({ state }) => state === 'taken')
    .reduce<SlotRanges>((all, { ranges }) => unionRanges(all, ranges), []);
}

function listRecordKeys(args: readonly Buffer[]): string[] {
  // No key is that long, and a part can be too large for a string.
  const texts = args.map((arg) => arg.toString('latin1', 0, 256));
  return texts.filter((text) => isRecordKey(BOOKKEEPING_DATABASE, text));
}

function apply(traces: Map<string, Trace>, entry: Entry, ids: ReadonlySet<string>): void {
  const { name, args, from } = entry;
  const isDeletion = name === 'DEL' || name === 'UNLINK';
  for (const key of listRecordKeys(isDeletion ? args : args.slice(0, 1))) {
    const trace = traces.get(key);
    if (name === 'HSET') {
      // A home writes its fields one by one.
      const earlier = trace?.storedAt === from ? trace.record.fields : [];
      store(traces, key, new Map([...earlier, ...toFields(args.slice(1))]), entry);
    }
    if (trace === undefined) continue;
    if (isDeletion && !ids.has(trace.record.info.id)) traces.delete(key);
    else if (trace.ranAt !== Infinity || trace.abortedAt !== Infinity) continue;
    else if (isDeletion) traces.set(key, { ...trace, abortedAt: from });
    else if (isRun(entry)) traces.set(key, { ...trace, ranAt: from });
  }
}

function store(
  traces: Map<string, Trace>,
  key: string,
  fields: RecordFields,
  { from, to }: Pick<Entry, 'from' | 'to'>,
): void {
  const record = parseTransactionRecord(fields);
  if (record === null) return;
  const ranAt = record.part === null ? from : Infinity;
  traces.set(key, { record, storedAt: from, storedUntil: to, ranAt, abortedAt: Infinity });
}

/** Starts with the segment that has `start`. */
async function visitEntries(
  archive: LogSource,
  { root, segments }: Log,
  start: number,
  onEntry: (entry: Entry) => void,
): Promise<void> {
  const skipped = segments.filter(({ to }) => to <= start);
  const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  let selected = (skipped.at(-1) ?? root).database ?? 0;
  let segmentStart = skipped.at(-1)?.to ?? root.start;
  let multiAt: number | null = null;
  const queued: Buffer[][] = [];
  for await (const bytes of archive.readLog(segments.slice(skipped.length))) {
    for (let at = 0, end = 0; at < bytes.length; at = end) {
      end = scanner.scan(bytes, at, bytes.length);
      assert(end > at, 'a log segment ends within a command');
      if (scanner.argc === 0) continue;
      const database = parseSelect(bytes, scanner);
      if (database !== null) selected = database;
      else if (selected === BOOKKEEPING_DATABASE && scanner.argc > 1)
        queued.push(getArgViews(scanner, bytes));
      if (scanner.argc === 1 && argumentIs('MULTI', bytes, scanner, 0)) multiAt = segmentStart + at;
      const from = multiAt ?? segmentStart + at;
      if (scanner.argc === 1 && argumentIs('EXEC', bytes, scanner, 0)) multiAt = null;
      if (multiAt !== null || queued.length === 0) continue;
      for (const [name, ...args] of queued.splice(0))
        onEntry({ name: String(name).toUpperCase(), args, from, to: segmentStart + end });
    }
    segmentStart += bytes.length;
  }
}
