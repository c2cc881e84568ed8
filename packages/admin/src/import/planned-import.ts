// An import in two steps, for a file that the caller has written: first what it would do, then what it has done.
import { Buffer } from 'node:buffer';

import { parseServerUsage, type NodeMeta, type ServerUsage } from '@undermoon/cluster-meta';
import { MoveResolver, type LeftOut } from '@undermoon/migration';
import { encodeCommand, parseInfo } from '@undermoon/resp';
import { listSlots, type SlotRanges } from '@undermoon/slots';

import { runOperation, type ClusterOptions } from '../context.ts';
import { AdminError } from '../errors.ts';
import { withClient, type ImportClient } from './import-client.ts';
import { resolveWritableTarget } from './import-data.ts';
import type { ConflictPolicy } from './import-options.ts';
import { checkTargetOwners, type ImportTarget } from './import-session.ts';
import { getSlotRanges } from './import-source.ts';
import { addOutcome, describeRetry, NOTHING_WRITTEN } from './outcome.ts';
import { checkDatabases } from './preflight.ts';
import { trustFile, visitItems, type RdbKey, type RdbSummary } from './rdb-files.ts';
import { formatId, RdbLoader, type RdbImportReport } from './rdb-loader.ts';
import { TargetClients } from './target-clients.ts';
import { fetchTargetClock, type TargetClock } from './target-clock.ts';
import { waitUntilReplicated } from './target-replicas.ts';

/** The memory that a server needs for the keys of a file, in bytes. */
export interface MemoryEstimate {
  /** For all keys, by slot. */
  readonly bySlot: ArrayLike<number>;
  /** For one key, given its RDB type and the size of its name and encoded value. */
  estimate(type: number, bytes: number, hasExpiry: boolean): number;
}

/** Options of `planRdbImport` and `applyRdbImport`. */
export interface PlannedImportOptions extends ClusterOptions {
  /** An RDB file with no key twice and no internal key. It is not checked. */
  readonly path: string;
  readonly summary: RdbSummary;
  readonly memory: MemoryEstimate;
  /** `skip` keeps the cluster's value and `replace` overwrites it. Default: `fail`, which requires an empty cluster. */
  readonly onConflict?: ConflictPolicy | undefined;
  /** Called while keys are written, with the size of the values. */
  readonly onProgress?: ((progress: { doneBytes: number; totalBytes: number }) => void) | undefined;
}

/** The memory of one master, in bytes. */
export interface MasterMemory {
  readonly address: string;
  readonly slots: SlotRanges;
  /** What counts towards `maxmemory` now. */
  readonly usedBytes: number;
  /** An estimate of what the keys add, including the growth of the replication backlog. Negative if they free memory. */
  readonly addedBytes: number;
  /** `maxmemory`, or 0 for no limit. */
  readonly maxBytes: number;
  /** The memory of its machine, or 0 if that is unknown. */
  readonly systemBytes: number;
  /** `maxmemory-policy`. */
  readonly evictionPolicy: string;
}

/** The keys of one database of a file that will not simply be created. */
export interface DatabaseExceptions {
  /** Number of keys that the cluster has. */
  readonly existingKeys: number;
  /** Number of values that the cluster cannot read. */
  readonly rejectedKeys: number;
  /** The size of the names and values that are not written. */
  readonly unwrittenBytes: number;
}

/** The result of `planRdbImport`. */
export interface RdbImportPlan {
  /** By database. One without exceptions may be absent. */
  readonly exceptions: ReadonlyMap<number, DatabaseExceptions>;
  /** The values that the cluster cannot read, by database and name. */
  readonly rejected: ReadonlyMap<string, LeftOut>;
  readonly masters: readonly MasterMemory[];
}

/** The result of `applyRdbImport`. */
export interface AppliedImport extends RdbImportReport {
  /** Number of keys that the masters evicted meanwhile. */
  readonly evictedKeys: number;
  /** Number of the file's keys that the masters do not have afterwards, although they have not expired. */
  readonly missingKeys: number;
}

interface Master extends ServerUsage {
  readonly node: NodeMeta;
  /** How much its replication backlog can still grow. */
  readonly backlogFreeBytes: number;
}

const OPTIONS = ['cluster', 'path', 'summary', 'memory', 'onConflict', 'onProgress'] as const;
/** A master whose clock is further ahead loses keys that have not expired. */
const CLOCK_LEAD_MAX_MS = 5000;
/** Later RDB versions have the types of hashes whose fields expire. */
const RDB_VERSION_WITHOUT_FIELD_EXPIRY = 11;

/**
 * Works out what `applyRdbImport` would do, without changing any data. It reads the file only if the cluster has keys,
 * or a value is not portable.
 * @throws AdminError IMPORT if the cluster would refuse the import; INVALID_ARGUMENT, BROKER or INTERRUPTED
 */
export function planRdbImport(options: PlannedImportOptions): Promise<RdbImportPlan> {
  return runOperation(options, OPTIONS, async (context) => {
    const { summary, memory, onConflict } = options;
    const target = await resolveWritableTarget(context, options);
    await checkDatabases(target, context.access.proxies, [...summary.databases]);
    const rejected = new Map<string, LeftOut>();
    const step = {
      ...options,
      ...(await fetchTargetClock(target)),
      signal: context.signal,
      target,
      rejected,
    };
    if (!summary.isPortable) await addOutcome(load(step, true), NOTHING_WRITTEN);
    const masters = await fetchMasters(target);
    const added = Float64Array.from(memory.bySlot);
    const exceptions = new Map<number, Record<keyof DatabaseExceptions, number>>();
    const isReplacing = onConflict === 'replace';
    const onKey = (key: ProbedKey, reply: number): void => {
      const isRejected = rejected.size > 0 && rejected.has(formatId(key));
      if (reply === 0 && !isRejected) return;
      const counts = exceptions.get(key.database) ?? {
        existingKeys: 0,
        rejectedKeys: 0,
        unwrittenBytes: 0,
      };
      exceptions.set(key.database, counts);
      counts[isRejected ? 'rejectedKeys' : 'existingKeys'] += 1;
      const isWritten = isReplacing && !isRejected;
      if (!isWritten) counts.unwrittenBytes += key.bytes;
      const saved = isWritten ? reply : memory.estimate(key.type, key.bytes, key.expiresAt !== -1);
      added[key.slot] = (added[key.slot] ?? 0) - saved;
    };
    if (rejected.size > 0 || masters.some(({ keyCount }) => keyCount > 0))
      await probeKeys(step, isReplacing ? ['MEMORY', 'USAGE'] : ['EXISTS'], onKey);
    return {
      exceptions,
      rejected,
      masters: masters.map(({ node, backlogFreeBytes, ...usage }) => {
        const slots = getSlotRanges(node);
        const sumSlots = (values: ArrayLike<number>): number =>
          Math.round(listSlots(slots).reduce((total, slot) => total + (values[slot] ?? 0), 0));
        const sentBytes = sumSlots(isReplacing ? memory.bySlot : added);
        const addedBytes = sumSlots(added) + Math.min(backlogFreeBytes, sentBytes);
        const { usedBytes, maxBytes, systemBytes, evictionPolicy } = usage;
        const limits = { maxBytes, systemBytes, evictionPolicy };
        return { address: node.address, slots, usedBytes, addedBytes, ...limits };
      }),
    };
  });
}

/**
 * Writes the keys, waits for the replicas, and checks that the masters have the keys. It reads the file again only if
 * their key counts do not add up, as when clients write meanwhile.
 * @throws AdminError IMPORT, INVALID_ARGUMENT, BROKER or INTERRUPTED
 */
export function applyRdbImport(
  options: PlannedImportOptions,
  plan: RdbImportPlan,
): Promise<AppliedImport> {
  return runOperation(options, OPTIONS, async (context) => {
    const { signal } = context;
    // The cluster may have changed since the plan.
    const target = await resolveWritableTarget(context, options);
    const step = {
      ...options,
      ...(await fetchTargetClock(target)),
      signal,
      target,
      rejected: new Map(plan.rejected),
    };
    const existing = [...plan.exceptions.values()].map(({ existingKeys }) => existingKeys);
    const overwrittenKeys = options.onConflict === 'replace' ? sum(existing) : 0;
    const apply = async (): Promise<AppliedImport> => {
      const before = await fetchMasters(target);
      const report = await load(step, false);
      await waitUntilReplicated(target, signal);
      const after = await fetchMasters(target);
      const getGrowth = (name: 'keyCount' | 'expiredKeysTotal' | 'evictedKeysTotal'): number =>
        sum(after.map((master) => master[name])) - sum(before.map((master) => master[name]));
      const createdKeys = getGrowth('keyCount') + getGrowth('expiredKeysTotal');
      const evictedKeys = getGrowth('evictedKeysTotal');
      const addsUp =
        evictedKeys === 0 &&
        step.leadMs <= CLOCK_LEAD_MAX_MS &&
        createdKeys === report.keys - overwrittenKeys;
      const missingKeys = addsUp ? 0 : await countMissingKeys(step);
      await checkTargetOwners(target);
      return { ...report, evictedKeys, missingKeys };
    };
    return addOutcome(apply(), describeRetry(options.onConflict));
  });
}

interface Step extends PlannedImportOptions, TargetClock {
  readonly signal: AbortSignal;
  readonly target: ImportTarget;
  readonly rejected: Map<string, LeftOut>;
}

const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);

function load(step: Step, isDryRun: boolean): Promise<RdbImportReport> {
  const { path, summary, target, signal, rejected, onConflict = 'fail', onProgress } = step;
  return new RdbLoader({
    databases: [...summary.databases],
    onConflict,
    signal,
    isDryRun,
    isTrusted: true,
    duplicates: null,
    clockOffsetMs: step.clockOffsetMs,
    resolver: new MoveResolver([], () => true),
    rejected,
    onWarning: undefined,
    onProgress,
  }).load([trustFile(path, summary)], target);
}

function fetchMasters({ nodes, access }: ImportTarget): Promise<Master[]> {
  return Promise.all(
    nodes.map(async (node) => {
      const info = parseInfo(await withClient(node.address, access, (one) => one.callText('INFO')));
      const read = (name: string): number => Number(info.get(name) ?? 0);
      const free = read('repl_backlog_size') - read('repl_backlog_histlen');
      return {
        ...parseServerUsage(info, null),
        node,
        backlogFreeBytes: Math.max(0, free) * read('repl_backlog_active'),
      };
    }),
  );
}

async function countMissingKeys(step: Step): Promise<number> {
  let count = 0;
  const expiryTimes: number[] = [];
  await probeKeys(step, ['EXISTS'], (key, reply) => {
    if (reply > 0 || key.hasExpiringFields || step.rejected.has(formatId(key))) return;
    if (key.expiresAt === -1) count += 1;
    else expiryTimes.push(key.expiresAt);
  });
  const now = Date.now() + step.clockOffsetMs + CLOCK_LEAD_MAX_MS;
  return count + expiryTimes.filter((time) => time > now).length;
}

/** What is still known of a key when its reply arrives. */
interface ProbedKey extends Pick<RdbKey, 'database' | 'key' | 'slot'> {
  readonly type: number;
  /** The size of its name and value. */
  readonly bytes: number;
  readonly expiresAt: number;
  readonly hasExpiringFields: boolean;
}

/** Sends a command for each key of the file to its master. `onReply` gets the integer reply, or 0 for null. */
async function probeKeys(
  { path, target, signal }: Step,
  command: readonly string[],
  onReply: (key: ProbedKey, reply: number) => void,
): Promise<void> {
  const clients = new TargetClients(target);
  const batches = new Map<ImportClient, { keys: ProbedKey[]; commands: Buffer[] }>();
  const add = ({ database, key, slot, entry }: RdbKey): void => {
    const name = entry.key();
    const client = clients.locate(database, name);
    const batch = batches.get(client) ?? { keys: [], commands: [] };
    batches.set(client, batch);
    const { type, expiresAt, kind, typeSince } = entry;
    const bytes = key.length + entry.valueEnd - entry.valueStart;
    const hasExpiringFields = kind === 'hash' && typeSince > RDB_VERSION_WITHOUT_FIELD_EXPIRY;
    batch.keys.push({ database, key, slot, type, bytes, expiresAt, hasExpiringFields });
    batch.commands.push(encodeCommand([...command, name]));
  };
  const flush = async (): Promise<void> => {
    const sent = [...batches].map(async ([client, { keys, commands }]) => {
      let end = 0;
      const ends = commands.map(({ length }) => (end += length));
      const replies = await client.tryCallAll(Buffer.concat(commands), ends);
      for (const [index, key] of keys.entries()) {
        const reply = replies[index];
        if (reply?.ok !== true) {
          const message = `${command.join(' ')} failed on ${client.address}: ${reply?.message}`;
          throw new AdminError('IMPORT', message);
        }
        onReply(key, reply.value.type === 'integer' ? Number(reply.value.value) : 0);
      }
    });
    batches.clear();
    await Promise.all(sent);
  };
  try {
    await visitItems(path, signal, (item) => void (item.type === 'key' && add(item)), flush);
  } finally {
    clients.close();
  }
}
