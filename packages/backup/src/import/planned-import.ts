// The one way to load RDB files into a cluster: plan, let the caller check the plan, write, and verify.
import { Buffer } from 'node:buffer';

import type { Context } from '@undermoon/admin/internal';
import type { ClientKey, LeftOut } from '@undermoon/migration';
import { groupBy } from '@undermoon/runtime';
import { listSlots, SLOT_COUNT } from '@undermoon/slots';

import { Duplicates } from './duplicates.ts';
import { FileKey } from './file-key.ts';
import type { CommonImportOptions } from './import-options.ts';
import { checkTargetOwners } from './import-session.ts';
import { KeyList } from './key-list.ts';
import { estimateEntry, fetchEncodings } from './key-memory.ts';
import { addOutcome, describeRetry, NOTHING_WRITTEN } from './outcome.ts';
import { checkDatabases, checkLibraries } from './preflight.ts';
import type { CheckedFile } from './rdb-files.ts';
import {
  formatId,
  listFileDatabases,
  RdbLoader,
  type Load,
  type Pass,
  type RdbImportReport,
  type RoutedKey,
} from './rdb-loader.ts';
import { fetchTargetClock } from './target-clock.ts';
import type { LeaseKind, TargetLease } from './target-lease.ts';
import {
  canLoseKeys,
  fetchMasters,
  MemoryGuard,
  projectMemory,
  SMALL_VALUE_BYTES,
  type Master,
  type MasterMemory,
} from './target-memory.ts';
import { waitUntilReplicated } from './target-replicas.ts';
import { resolveWritableTarget, withLeasedTarget } from './writable-target.ts';

/** The memory that a server needs for the keys of a file, in bytes. */
export interface MemoryEstimate {
  /** For all keys, by slot. */
  readonly bySlot: ArrayLike<number>;
  /** For one key, given its RDB type and the size of its name and encoded value. */
  estimate(type: number, bytes: number, hasExpiry: boolean): number;
}

interface LoadOptions extends CommonImportOptions, Pick<Pass, 'onWarning' | 'onProgress'> {
  readonly files: readonly CheckedFile[];
  /** Measured by the caller. Default: the dry run estimates it. */
  readonly memory?: MemoryEstimate;
  readonly skipUnsupported?: boolean | undefined;
}

/** The keys of one database of the files that will not simply be created. */
interface DatabaseExceptions {
  /** Number of keys that the cluster has. */
  existingKeys: number;
  /** Number of values that the cluster cannot read. */
  rejectedKeys: number;
  /** The size of the names and values that are not written. */
  unwrittenBytes: number;
}

export interface LoadPlan {
  /** By database. One without exceptions may be absent. */
  readonly exceptions: ReadonlyMap<number, DatabaseExceptions>;
  /** The keys that the cluster has. */
  readonly existing: KeyList;
  /** The values that the cluster cannot read. */
  readonly rejected: readonly LeftOut[];
  readonly masters: readonly MasterMemory[];
  /**
   * Takes the cluster's lease, writes the keys, waits for the replicas, and checks that the masters have the keys. Check
   * `masters` first.
   */
  apply(kind: LeaseKind): Promise<LoadResult>;
}

export interface LoadResult extends RdbImportReport {
  /** Number of keys that the masters evicted meanwhile. */
  readonly evictedKeys: number;
  /** The keys that were skipped or had expired. */
  readonly unwritten: KeyList;
  /** The keys that the masters do not have afterwards, although they have not expired. */
  readonly missing: KeyList;
}

/** A master whose clock is further ahead loses keys that have not expired. */
const CLOCK_LEAD_MAX_MS = 5000;
/** Later RDB versions have the types of hashes whose fields expire. */
const RDB_VERSION_WITHOUT_FIELD_EXPIRY = 11;

/** With more than one, a master that is slow for a moment does not leave the others idle. */
const BATCHES_IN_FLIGHT_MAX = 4;

const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);

/** A master that would evict its own keys gets one batch at a time, so that the import can stop before it is full. */
function countBatchesInFlight(masters: readonly Master[]): number {
  return masters.some(canLoseKeys) ? 1 : BATCHES_IN_FLIGHT_MAX;
}

/**
 * Works out what loading the files would do, without changing any data.
 * @throws AdminError IMPORT if the cluster would refuse them; INVALID_ARGUMENT, BROKER or INTERRUPTED
 */
export async function planLoad(context: Context, options: LoadOptions): Promise<LoadPlan> {
  const { files, onConflict = 'fail' } = options;
  const target = await resolveWritableTarget(context, options);
  await checkDatabases(target, context.access.proxies, listFileDatabases(files, target));
  const load: Load = {
    files,
    target,
    onConflict,
    signal: context.signal,
    clock: await fetchTargetClock(target),
    encodings: await fetchEncodings(target.nodes[0]?.address ?? '', target.access),
    duplicates: files.length > 1 || options.databases !== undefined ? new Duplicates() : null,
    rejected: options.skipUnsupported === true ? new Map() : null,
  };
  const plan = await addOutcome(preview(load, options), NOTHING_WRITTEN);
  const overwrittenKeys = onConflict === 'replace' ? plan.existing.count : 0;
  // The cluster may have changed since the plan.
  const apply = (kind: LeaseKind): Promise<LoadResult> =>
    withLeasedTarget(context, options, kind, async (current) => {
      const updated = { ...load, target: current, clock: await fetchTargetClock(current) };
      const writing = write(updated, current.lease, overwrittenKeys, options);
      return addOutcome(writing, describeRetry(onConflict));
    });
  return { ...plan, apply };
}

async function preview(load: Load, options: LoadOptions): Promise<Omit<LoadPlan, 'apply'>> {
  const { target, onConflict, rejected } = load;
  const masters = await fetchMasters(target);
  const { bySlot, oversized } = await runDry(load, masters, options);
  const added = Float64Array.from(bySlot);
  const exceptions = new Map<number, DatabaseExceptions>();
  const existing = new KeyList();
  const isReplacing = onConflict === 'replace';
  const onReply = (key: ProbedKey, reply: number): void => {
    const isRejected = rejected?.has(formatId(key)) === true;
    if (reply === 0 && !isRejected) return;
    const counts = exceptions.get(key.database) ?? {
      existingKeys: 0,
      rejectedKeys: 0,
      unwrittenBytes: 0,
    };
    exceptions.set(key.database, counts);
    counts[isRejected ? 'rejectedKeys' : 'existingKeys'] += 1;
    if (!isRejected) existing.add(key);
    const isWritten = isReplacing && !isRejected;
    if (!isWritten) counts.unwrittenBytes += key.bytes;
    added[key.slot] = (added[key.slot] ?? 0) - (isWritten ? reply : key.memoryBytes);
  };
  if ((rejected?.size ?? 0) > 0 || masters.some(({ keyCount }) => keyCount > 0))
    await probeKeys(load, isReplacing ? ['MEMORY', 'USAGE'] : ['EXISTS'], onReply, options.memory);
  // A cluster without keys can still have function libraries.
  const libraries = onConflict === 'fail' ? await checkLibraries([], target) : null;
  if (libraries?.isEmpty === false) {
    const onLibrary = (code: Buffer): void => libraries.addCode('the new data', code);
    await new RdbLoader(load, { mode: 'read', onLibrary }).run();
  }
  await checkTargetOwners(target);
  return {
    exceptions,
    existing,
    rejected: [...(rejected?.values() ?? [])],
    masters: masters.map((master) => {
      const sumSlots = (values: ArrayLike<number>): number =>
        sum(listSlots(master.slots).map((slot) => values[slot] ?? 0));
      const dataBytes = Math.max(sumSlots(added), oversized.get(master.address) ?? -Infinity);
      return projectMemory(master, dataBytes, sumSlots(isReplacing ? bySlot : added));
    }),
  };
}

/** Returns the memory of the keys, and by master, the size of a value that it has no room even to receive. */
async function runDry(
  load: Load,
  masters: readonly Master[],
  { memory, onDuplicate, onWarning }: LoadOptions,
): Promise<{ bySlot: ArrayLike<number>; oversized: ReadonlyMap<string, number> }> {
  const oversized = new Map<string, number>();
  const known = load.duplicates === null ? (load.files[0]?.stringMemory ?? null) : null;
  if (known !== null) return { bySlot: known, oversized };
  const bySlot = new Float64Array(SLOT_COUNT);
  const free = new Map(
    masters.map((one) => [one.address, (one.maxBytes || Infinity) - one.usedBytes]),
  );
  const onKey = ({ item, slot, client }: RoutedKey): boolean => {
    const bytes = measureKey(item);
    if (memory === undefined) bySlot[slot] = (bySlot[slot] ?? 0) + estimateKey(item, load);
    // A server evicts keys to make room for its query buffer, which it can allocate at twice the size.
    const fits = bytes <= SMALL_VALUE_BYTES || 2 * bytes <= (free.get(client.address) ?? 0);
    if (!fits) oversized.set(client.address, 2 * bytes);
    return fits;
  };
  if (load.files.some(({ isPortable }) => !isPortable))
    await new RdbLoader(load, {
      mode: 'dry-run',
      onKey,
      onWarning,
      batchesInFlightMax: countBatchesInFlight(masters),
    }).run();
  load.duplicates?.report(onDuplicate, onWarning);
  return { bySlot: memory?.bySlot ?? bySlot, oversized };
}

/** Reads the files again only if the masters' key counts do not add up, as after a flush or clients' writes. */
async function write(
  load: Load,
  lease: TargetLease,
  overwrittenKeys: number,
  { force, onProgress }: LoadOptions,
): Promise<LoadResult> {
  const { target, signal, clock } = load;
  const [unwritten, missing] = [new KeyList(), new KeyList()];
  const before = await fetchMasters(target);
  const guard = new MemoryGuard(target, force === true ? [] : before);
  const loader = new RdbLoader(load, {
    mode: 'write',
    batchesInFlightMax: countBatchesInFlight(before),
    onProgress,
    onUnwritten: (key) => unwritten.add(key),
    onBatch: () => lease.confirm().then(() => guard.check()),
  });
  const report = await loader.run().finally(() => guard.close());
  await waitUntilReplicated(target, signal);
  const after = await fetchMasters(target);
  const getGrowth = (name: 'keyCount' | 'expiredKeysTotal' | 'evictedKeysTotal'): number =>
    sum(after.map((master) => master[name])) - sum(before.map((master) => master[name]));
  const createdKeys = getGrowth('keyCount') + getGrowth('expiredKeysTotal');
  const evictedKeys = getGrowth('evictedKeysTotal');
  const addsUp =
    evictedKeys === 0 &&
    clock.leadMs <= CLOCK_LEAD_MAX_MS &&
    createdKeys === report.keys - overwrittenKeys;
  if (!addsUp) {
    await probeKeys(load, ['EXISTS'], (key, reply) => {
      if (reply > 0 || key.hasExpiringFields || load.rejected?.has(formatId(key))) return;
      const now = Date.now() + clock.clockOffsetMs + CLOCK_LEAD_MAX_MS;
      if (key.expiresAt === -1 || key.expiresAt > now) missing.add(key);
    });
  }
  await checkTargetOwners(target);
  await lease.check();
  return { ...report, evictedKeys, unwritten, missing };
}

/** Describes the keys that the cluster lost during a load, one sentence per kind. */
export function listLosses({ evictedKeys, missing }: LoadResult): string[] {
  const losses: string[] = [];
  if (evictedKeys !== 0) losses.push(`the masters evicted ${evictedKeys} keys. Increase maxmemory`);
  if (missing.count > 0)
    losses.push(
      `the masters no longer have ${missing.count} keys of the plan, because of eviction or deletion: ${missing.format(100)}`,
    );
  return losses;
}

/** What is still known of a key when its reply arrives. */
interface ProbedKey extends ClientKey, Omit<RoutedKey, 'item'> {
  /** The size of its name and encoded value. */
  readonly bytes: number;
  readonly memoryBytes: number;
  readonly expiresAt: number;
  readonly hasExpiringFields: boolean;
}

/** Returns the size of a key's name and encoded value. */
function measureKey(item: RoutedKey['item']): number {
  return item instanceof FileKey
    ? item.keyLength + item.entry.valueEnd - item.entry.valueStart
    : item.key.length + item.payload.length;
}

function estimateKey(
  item: RoutedKey['item'],
  { encodings }: Load,
  memory?: MemoryEstimate,
): number {
  if (!(item instanceof FileKey)) return measureKey(item);
  const { entry } = item;
  return (
    memory?.estimate(entry.type, measureKey(item), entry.expiresAt !== -1) ??
    estimateEntry(entry, encodings)
  );
}

function describeKey(
  { item, slot, client }: RoutedKey,
  load: Load,
  memory?: MemoryEstimate,
): ProbedKey {
  const { database, key } = item;
  const entry = item instanceof FileKey ? item.entry : null;
  const { expiresAt } = item instanceof FileKey ? item.entry : item;
  const [bytes, memoryBytes] = [measureKey(item), estimateKey(item, load, memory)];
  const hasExpiringFields =
    entry?.kind === 'hash' && entry.typeSince > RDB_VERSION_WITHOUT_FIELD_EXPIRY;
  return { database, key, slot, client, bytes, memoryBytes, expiresAt, hasExpiringFields };
}

/** Sends a command for each key of the files to its master. `onReply` gets the integer reply, or 0 for null. */
async function probeKeys(
  load: Load,
  command: readonly string[],
  onReply: (key: ProbedKey, reply: number) => void,
  memory?: MemoryEstimate,
): Promise<void> {
  const batch: ProbedKey[] = [];
  const onKey = (key: RoutedKey): void => void batch.push(describeKey(key, load, memory));
  const onBatch = async (): Promise<void> => {
    const byClient = groupBy(batch.splice(0), ({ client }) => client);
    const sent = [...byClient].map(async ([client, keys]) => {
      const names = keys.map(({ key }) => Buffer.from(key, 'latin1'));
      const replies = await client.callForKeys(command, names);
      for (const [index, key] of keys.entries()) {
        const reply = replies[index];
        onReply(key, reply?.type === 'integer' ? Number(reply.value) : 0);
      }
    });
    await Promise.all(sent);
  };
  await new RdbLoader(load, { mode: 'read', onKey, onBatch }).run();
}
