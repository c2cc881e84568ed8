// The layout of the arrays in which an event loop counts requests, errors and latencies. They are in shared memory, so
// the main thread reads them without a message. They are never reset.
import {
  LATENCY_BOUNDS_MS,
  type BackendTraffic,
  type CommandWait,
  type StuckTransaction,
  type UnfitServer,
  type ErrorClass,
  type LatencyHistogram,
  type RecentCount,
} from '@undermoon/cluster-meta';
import { COMMAND_NAMES } from '@undermoon/commands';
import { FAMILY_NAMES, INTERNAL_FAMILY } from './command-families.ts';
import { ERROR_TYPES, TYPES_BY_CLASS } from './error-classes.ts';

/** The fields of a row. A backend has one row, and the clients have one for each command family. */
export const REQUESTS = 0;
export const ERRORS = 1;
const LATENCY_SUM_MS = 2;
/** Only for a server: the keys that the proxy has looked up for itself. */
export const OWN_HITS = 3;
export const OWN_MISSES = 4;
/** The start of the latency histogram: one counter per bound, and one for everything above. */
const BUCKETS = 5;
export const ROW_LENGTH: number = BUCKETS + LATENCY_BOUNDS_MS.length + 1;

const BOUNDS_US = Int32Array.from(LATENCY_BOUNDS_MS, (ms) => Math.round(ms * 1000));

/** In the array of the clients, the rows are followed by one counter for each error type and three for each command. */
export const TYPE_ERRORS: number = FAMILY_NAMES.length * ROW_LENGTH;
/** A subcommand counts here for its container too, but its errors do not. */
export const COMMAND_REQUESTS: number = TYPE_ERRORS + ERROR_TYPES.length;
export const COMMAND_REJECTIONS: number = COMMAND_REQUESTS + COMMAND_NAMES.length;
export const COMMAND_FAILURES: number = COMMAND_REJECTIONS + COMMAND_NAMES.length;
export const CLIENTS_LENGTH: number = COMMAND_FAILURES + COMMAND_NAMES.length;

/** The name under which all other proxies count as one backend, because there can be a thousand of them. */
export const ALL_PROXIES = 'proxies';

/** The counters of one event loop. */
export interface TrafficCounters {
  readonly clients: Float64Array;
  /** The row of each backend, by the address of a server or `ALL_PROXIES`. */
  readonly backends: ReadonlyMap<string, Float64Array>;
  /** The errors and slow commands of the last seconds. Like `waits`, it is a copy rather than shared memory. */
  readonly recent?: readonly RecentCount[];
  /** The backends for which commands have recently waited long. */
  readonly waits?: readonly CommandWait[];
  readonly stuck?: readonly StuckTransaction[];
  readonly unfit?: readonly UnfitServer[];
  /** The size of each key whose copies between shards cost much. */
  readonly costlyCopies?: readonly number[];
}

/** The commands of one family that clients have sent to this proxy since it started. */
export interface FamilyStats {
  /**
   * A group of the Redis command reference, such as `string` or `hash`; `blocking` for commands that can block; or
   * `other` for module, plugin and unknown commands. `mixed` has only errors: those of clients that had commands of
   * several families in flight.
   */
  readonly family: string;
  readonly requestsTotal: number;
  readonly errorsTotal: number;
  /** From reading a pipeline of commands to its last reply. Empty for `blocking`. */
  readonly latency: LatencyHistogram;
}

/** The commands that clients have sent to this proxy, without UMCTL and those that other proxies have forwarded. */
export interface RequestStats {
  readonly families: readonly FamilyStats[];
  /** The error replies by class, whether they come from a server or from the proxy. */
  readonly errors: Readonly<Partial<Record<ErrorClass, number>>>;
  /** The same errors by type, such as `NOPERM`. Uncommon types count as `OTHER`. */
  readonly errorTypes: Readonly<Record<string, number>>;
  /** The commands by lower-case name, without unknown commands and those that were never sent. */
  readonly commands: Readonly<Record<string, number>>;
  /** The latency of all families together. */
  readonly latency: LatencyHistogram;
}

/** The calls of one command. `calls` includes `failed`, but not `rejected`. */
interface CommandCalls {
  /** In lower case, such as `get` or `client|list`. */
  readonly name: string;
  readonly calls: number;
  readonly rejected: number;
  readonly failed: number;
}

/** The commands of clients, as INFO reports them. */
export interface CallStats {
  readonly commandsTotal: number;
  /** In the last whole second. */
  readonly opsPerSecond: number;
  readonly listCommands: () => readonly CommandCalls[];
  readonly errorTypes: readonly (readonly [type: string, count: number])[];
}

/** A server's `keyspace_hits` and `keyspace_misses`, or a part of them. */
export interface Lookups {
  readonly hits: number;
  readonly misses: number;
}

export function createCounters(length: number): Float64Array {
  return new Float64Array(new SharedArrayBuffer(length * Float64Array.BYTES_PER_ELEMENT));
}

/** Records `count` commands with this latency in the row that starts at `row`. */
export function addLatency(counters: Float64Array, row: number, ms: number, count: number): void {
  const us = ms * 1000;
  let bucket = 0;
  while (bucket < BOUNDS_US.length && us > BOUNDS_US[bucket]!) bucket++;
  counters[row + BUCKETS + bucket]! += count;
  counters[row + LATENCY_SUM_MS]! += ms * count;
}

// Cold path: once per call of `stats()`.
/** Sums the client counters of all event loops. */
export function readRequests(loops: readonly TrafficCounters[]): RequestStats {
  const sums = sumClients(loops);
  const rows = FAMILY_NAMES.map((family, index) => ({
    family,
    row: sums.subarray(index * ROW_LENGTH, (index + 1) * ROW_LENGTH),
  })).filter((_, index) => index !== INTERNAL_FAMILY);
  const total = sumArrays(
    rows.map(({ row }) => row),
    ROW_LENGTH,
  );
  const errorTypes = Object.fromEntries(
    ERROR_TYPES.map((type, i) => [type, sums[TYPE_ERRORS + i]!]),
  );
  const sumTypes = (types: string) =>
    types.split(' ').reduce((sum, type) => sum + errorTypes[type]!, 0);
  const commands = COMMAND_NAMES.map((name, id) => [name, sums[COMMAND_REQUESTS + id]!] as const);
  return {
    families: rows.map(({ family, row }) => ({ family, ...readRow(row) })),
    errors: Object.fromEntries(
      Object.entries(TYPES_BY_CLASS).map(([name, types]) => [name, sumTypes(types)]),
    ),
    errorTypes,
    commands: Object.fromEntries(
      commands.filter(([name, count]) => count > 0 && !name.includes('|')),
    ),
    latency: readRow(total).latency,
  };
}

// Cold path: once per call of `stats()`.
/** Sums the arrays of the clients of all event loops. */
export function sumClients(loops: readonly TrafficCounters[]): Float64Array {
  return sumArrays(
    loops.map(({ clients }) => clients),
    CLIENTS_LENGTH,
  );
}

// Cold path: once per call of `stats()`.
/** @param baseline An earlier result of `sumClients`, which is subtracted. */
export function readCalls(loops: readonly TrafficCounters[], baseline: Float64Array): CallStats {
  const read = (index: number): number => {
    let sum = -baseline[index]!;
    for (const { clients } of loops) sum += clients[index]!;
    return sum;
  };
  // These rows count all commands of an event loop per second, newest first.
  const totals = loops
    .flatMap(({ recent = [] }) => recent)
    .filter(({ type, backend }) => type === 'all' && backend === '');
  return {
    commandsTotal: FAMILY_NAMES.reduce(
      (sum, _, family) =>
        sum + (family === INTERNAL_FAMILY ? 0 : read(family * ROW_LENGTH + REQUESTS)),
      0,
    ),
    opsPerSecond: totals.reduce((sum, { counts }) => sum + (counts[0] ?? 0), 0),
    listCommands: () => listCalls(read),
    errorTypes: ERROR_TYPES.map((type, i) => [type, read(TYPE_ERRORS + i)] as const).filter(
      ([, count]) => count > 0,
    ),
  };
}

// Cold path: once per INFO with statistics about commands.
function listCalls(read: (index: number) => number): CommandCalls[] {
  const requests = new Map<string, { id: number; count: number }>();
  for (const [id, name] of COMMAND_NAMES.entries())
    if (read(COMMAND_REQUESTS + id) > 0)
      requests.set(name, { id, count: read(COMMAND_REQUESTS + id) });
  // A subcommand such as `client|list` was counted for `client` too. INFO reports each call once.
  for (const [name, { count }] of requests) {
    const container = name.includes('|') ? requests.get(name.split('|')[0]!) : undefined;
    if (container !== undefined) container.count -= count;
  }
  const commands = Array.from(requests, ([name, { id, count }]) => {
    const rejected = read(COMMAND_REJECTIONS + id);
    const failed = read(COMMAND_FAILURES + id);
    return { name, calls: Math.max(0, count - rejected), rejected, failed };
  });
  return commands.filter(({ calls, rejected }) => calls + rejected > 0);
}

// Cold path: once per check of a server.
/** Sums the keys that all event loops have looked up on a server for themselves. */
export function readLookups(loops: readonly TrafficCounters[], server: string): Lookups {
  const row = sumArrays(
    loops.map(({ backends }) => backends.get(server)),
    ROW_LENGTH,
  );
  return { hits: row[OWN_HITS]!, misses: row[OWN_MISSES]! };
}

// Cold path: once per call of `stats()`.
/** Sums the counters of one backend over all event loops. */
export function readBackend(loops: readonly TrafficCounters[], name: string): BackendTraffic {
  const rows = loops.map(({ backends }) => backends.get(name));
  return readRow(sumArrays(rows, ROW_LENGTH));
}

// Cold path: once per call of `stats()`.
function readRow(row: Float64Array): BackendTraffic {
  return {
    requestsTotal: row[REQUESTS]!,
    errorsTotal: row[ERRORS]!,
    latency: { counts: Array.from(row.subarray(BUCKETS)), sumMs: row[LATENCY_SUM_MS]! },
  };
}

// Cold path: once per call of `stats()`.
function sumArrays(arrays: readonly (Float64Array | undefined)[], length: number): Float64Array {
  const sums = new Float64Array(length);
  for (const array of arrays) for (let i = 0; i < length; i++) sums[i]! += array?.[i] ?? 0;
  return sums;
}
