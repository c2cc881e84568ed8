// The reply to UMCTL KEYSTATS. All names are escaped with `escapeBytes`, so they consist of printable ASCII.
import { SLOT_COUNT } from '@undermoon/slots';
import type { ClusterName } from '../cluster-name.ts';
import {
  AMOUNT,
  arrayOf,
  BOOLEAN,
  CLUSTER_NAME,
  type JsonCodec,
  type JsonOutcome,
  nullable,
  objectOf,
  readJsonText,
  scalar,
} from './form.ts';

/** The number of buckets of `KeyReport.slotHeat`. Bucket `n` covers the slots from `64 * n` to `64 * n + 63`. */
export const HEAT_BUCKET_COUNT = 256;

/** The longest scan that `UMCTL KEYSTATS SCAN` accepts, in milliseconds. */
export const KEY_SCAN_MS_MAX = 60_000;

/** Estimated key accesses during the last 8 to 10 seconds. A command with three keys makes three accesses. */
export interface AccessRates {
  readonly readsPerSecond: number;
  /** Accesses by commands that are not read-only, which includes `EVAL`. */
  readonly writesPerSecond: number;
}

/** The estimated size of a group of keys. */
export interface KeyUsage {
  readonly keyCount: number;
  /** The sum of their `MEMORY USAGE`. */
  readonly bytes: number;
}

/** Identifies a key. */
export interface KeyName {
  /** The name, escaped as by redis-cli but without quotes. If it is long, it ends with `... (n more bytes)`. */
  readonly key: string;
  readonly database: number;
  readonly slot: number;
}

/** Identifies the keys that start with the same segment. */
export interface KeyPrefix {
  /** The escaped name up to and including its first colon. Empty for keys without one in their first 64 bytes. */
  readonly prefix: string;
  readonly database: number;
}

/** A frequently accessed key. */
export interface HotKey extends KeyName, AccessRates {}

/** The accesses to the keys with a prefix. */
export interface PrefixTraffic extends KeyPrefix, AccessRates {}

/** The key accesses of a user's connections. */
export interface UserTraffic extends AccessRates {
  readonly user: string;
}

/** A key that uses much memory. */
export interface BigKey extends KeyName {
  /** As reported by `TYPE`. */
  readonly type: string;
  /** As reported by `MEMORY USAGE`. */
  readonly bytes: number;
}

/** The size of the keys with a prefix. */
export interface PrefixMemory extends KeyPrefix, KeyUsage {}

/** The size of the keys that match a user's key patterns. A key can match several users, or none. */
export interface UserMemory extends KeyUsage {
  readonly user: string;
}

/** The result of scanning masters. Sizes are extrapolated to all keys. Lists are sorted, largest first. */
export interface KeyMemory extends KeyUsage {
  /** The number of keys that were measured. If it is less than `keyCount`, big keys may be missing. */
  readonly scannedKeys: number;
  readonly bigKeys: readonly BigKey[];
  readonly prefixes: readonly PrefixMemory[];
  /** Omits users that may access all keys. */
  readonly users: readonly UserMemory[];
}

/** Sampled traffic. Lists are sorted, busiest first, and have at most 100 entries. */
export interface KeyTraffic extends AccessRates {
  /** Pairs of a bucket (see `HEAT_BUCKET_COUNT`) and its accesses per second, by bucket. Idle buckets are omitted. */
  readonly slotHeat: readonly (readonly [bucket: number, perSecond: number])[];
  readonly users: readonly UserTraffic[];
  /** Empty if key names were not requested. */
  readonly hotKeys: readonly HotKey[];
  /** Empty if key names were not requested. */
  readonly prefixes: readonly PrefixTraffic[];
}

/**
 * The key statistics of one proxy. An access counts for its user on the proxy that the client is connected to, and
 * for everything else on the proxy whose server has the key. So the reports of a cluster add up.
 */
export interface KeyReport extends KeyTraffic {
  /** `null` if the proxy belongs to no cluster. */
  readonly cluster: ClusterName | null;
  /** False if `key_samples_per_second` is 0. There is no traffic to report then. */
  readonly isSampling: boolean;
  /** `null` unless a scan was requested. */
  readonly memory: KeyMemory | null;
}

const LIST_LENGTH_MAX = 100;

/** A proxy is not trusted to have escaped its names. */
export const NAME: JsonCodec<string> = scalar(
  (value) => (typeof value === 'string' && /^[ -~]{0,1024}$/.test(value) ? value : null),
  'printable ASCII',
);
const SLOT = scalar((value) => parseIndex(value, SLOT_COUNT), 'a slot');
const HEAT = scalar((value): readonly [number, number] | null => {
  const pair: readonly unknown[] = Array.isArray(value) ? value : [];
  const bucket = parseIndex(pair[0], HEAT_BUCKET_COUNT);
  return bucket === null ? null : [bucket, AMOUNT.read(pair[1])];
}, 'a bucket and its rate');

const RATES = {
  readsPerSecond: ['reads_per_second', AMOUNT],
  writesPerSecond: ['writes_per_second', AMOUNT],
} as const;
const USAGE = { keyCount: ['key_count', AMOUNT], bytes: ['bytes', AMOUNT] } as const;
const KEY = { key: ['key', NAME], database: ['database', AMOUNT], slot: ['slot', SLOT] } as const;
const PREFIX = { prefix: ['prefix', NAME], database: ['database', AMOUNT] } as const;
const USER = { user: ['user', NAME] } as const;

const MEMORY = objectOf<KeyMemory>({
  ...USAGE,
  scannedKeys: ['scanned_keys', AMOUNT],
  bigKeys: [
    'big_keys',
    listOf(objectOf<BigKey>({ ...KEY, type: ['type', NAME], bytes: USAGE.bytes })),
  ],
  prefixes: ['prefixes', listOf(objectOf<PrefixMemory>({ ...PREFIX, ...USAGE }))],
  users: ['users', listOf(objectOf<UserMemory>({ ...USER, ...USAGE }))],
});

const REPORT = objectOf<KeyReport>({
  cluster: ['cluster', nullable(CLUSTER_NAME)],
  isSampling: ['is_sampling', BOOLEAN],
  ...RATES,
  slotHeat: ['slot_heat', arrayOf(HEAT, HEAT_BUCKET_COUNT)],
  users: ['users', listOf(objectOf<UserTraffic>({ ...USER, ...RATES }))],
  hotKeys: ['hot_keys', listOf(objectOf<HotKey>({ ...KEY, ...RATES }))],
  prefixes: ['prefixes', listOf(objectOf<PrefixTraffic>({ ...PREFIX, ...RATES }))],
  memory: ['memory', nullable(MEMORY)],
});

/** Encodes the reply to `UMCTL KEYSTATS` as JSON. */
export function encodeKeyReport(report: KeyReport): string {
  return JSON.stringify(REPORT.write(report));
}

/** Parses the reply to `UMCTL KEYSTATS`. A name that is not printable ASCII is an error. */
export function parseKeyReport(text: string): JsonOutcome<KeyReport> {
  return readJsonText(REPORT, text);
}

/** Adds up the traffic of several proxies or threads. Each list keeps its `count` busiest entries (default: 100). */
export function mergeKeyTraffic(
  parts: readonly KeyTraffic[],
  count: number = LIST_LENGTH_MAX,
): KeyTraffic {
  const heat = new Float64Array(HEAT_BUCKET_COUNT);
  for (const [bucket, rate] of parts.flatMap(({ slotHeat }) => slotHeat)) {
    heat[bucket] = (heat[bucket] ?? 0) + rate;
  }
  const merge = <T extends Named & AccessRates>(getList: (part: KeyTraffic) => readonly T[]): T[] =>
    mergeByName(parts.flatMap(getList), addRates)
      .toSorted((a, b) => getTotalRate(b) - getTotalRate(a))
      .slice(0, count);
  return {
    ...parts.reduce(addRates, { readsPerSecond: 0, writesPerSecond: 0 }),
    slotHeat: [...heat.entries()]
      .filter(([, rate]) => rate > 0)
      .map(([bucket, rate]) => [bucket, round(rate)]),
    users: merge(({ users }) => users),
    hotKeys: merge(({ hotKeys }) => hotKeys),
    prefixes: merge(({ prefixes }) => prefixes),
  };
}

/** Adds up the scans of several masters. Each list keeps its `count` largest entries (default: 100). */
export function mergeKeyMemory(
  parts: readonly KeyMemory[],
  count: number = LIST_LENGTH_MAX,
): KeyMemory {
  const merge = <T extends Named & { readonly bytes: number }>(
    getList: (part: KeyMemory) => readonly T[],
    add: (a: T, b: T) => Partial<T> | KeyUsage,
  ): T[] =>
    mergeByName(parts.flatMap(getList), add)
      .toSorted((a, b) => b.bytes - a.bytes)
      .slice(0, count);
  return {
    ...parts.reduce(addUsage, { keyCount: 0, bytes: 0 }),
    scannedKeys: parts.reduce((sum, { scannedKeys }) => sum + scannedKeys, 0),
    // During a slot migration, two masters have the same key.
    bigKeys: merge(
      ({ bigKeys }) => bigKeys,
      (a, b) => ({ bytes: Math.max(a.bytes, b.bytes) }),
    ),
    prefixes: merge(({ prefixes }) => prefixes, addUsage),
    users: merge(({ users }) => users, addUsage),
  };
}

type Named = Partial<KeyName & KeyPrefix & { readonly user: string }>;

function mergeByName<T extends Named>(entries: readonly T[], add: (a: T, b: T) => object): T[] {
  const merged = new Map<string, T>();
  for (const entry of entries) {
    const id = `${entry.database} ${entry.slot} ${entry.key ?? entry.prefix ?? entry.user}`;
    const existing = merged.get(id);
    merged.set(id, existing === undefined ? entry : { ...existing, ...add(existing, entry) });
  }
  return [...merged.values()];
}

function addRates(a: AccessRates, b: AccessRates): AccessRates {
  return {
    readsPerSecond: round(a.readsPerSecond + b.readsPerSecond),
    writesPerSecond: round(a.writesPerSecond + b.writesPerSecond),
  };
}

function addUsage(a: KeyUsage, b: KeyUsage): KeyUsage {
  return { keyCount: a.keyCount + b.keyCount, bytes: a.bytes + b.bytes };
}

function getTotalRate({ readsPerSecond, writesPerSecond }: AccessRates): number {
  return readsPerSecond + writesPerSecond;
}

function round(rate: number): number {
  return Math.round(100 * rate) / 100;
}

function listOf<T>(codec: JsonCodec<T>): JsonCodec<readonly T[]> {
  return arrayOf(codec, LIST_LENGTH_MAX);
}

function parseIndex(value: unknown, count: number): number | null {
  const isIndex = typeof value === 'number' && Number.isInteger(value) && value >= 0;
  return isIndex && value < count ? value : null;
}
