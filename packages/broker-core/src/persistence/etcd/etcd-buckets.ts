import { promisify } from 'node:util';
import { constants, gunzip, gzip } from 'node:zlib';
import {
  metaStoreSchema,
  metaStoreToJson,
  type MetaStore,
  type ReportedFailure,
  type StoredBackup,
  type StoredCluster,
  type StoredProxy,
  type StoredToken,
  type TimelineEvent,
} from '@undermoon/broker-api';
import {
  chooseMetaStoreVersion,
  epochSchema,
  parsePayloadText,
} from '@undermoon/broker-api/internal';
import {
  pickUnknownFields,
  type ClusterName,
  type Epoch,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import * as z from 'zod';
import { emptyStore } from '../../core/state/model.ts';
import { BrokerError, createTooNewError } from '../../errors.ts';
import { checkReadableSize } from '../meta-storage.ts';

// The state is sharded across keys, so that a change writes little and a large state stays below etcd's request
// size limit. Each cluster, backup, token, and proxy with its failure state, is in the bucket given by the hash of its name.
// Global fields are in the head, which every change rewrites. The timeline has buckets of its own, so that an event
// rewrites only a small part of it.
//
//     <prefix>head          {"format":1,"buckets":64,"epoch":…,"enable_ordered_proxy":…,"writer":…}
//     <prefix>bucket/00…63  gzipped JSON in the dump format
//     <prefix>bucket/64…79  the same, with only timeline events
//
// The format is 2 while the state needs the dump version 0.3, so that a broker that cannot read it rejects the head.
// A change is written in a single transaction, which etcd limits to 128 operations by default.

const gzipAsync = promisify(gzip);
const gunzipAsync = promisify(gunzip);

const BUCKET_COUNT = 64;
const TIMELINE_BUCKET_COUNT = 16;
/** The format of the head, by the dump version that the entire state needs. */
const FORMATS = { 'mem-broker-0.2': 1, 'mem-broker-0.3': 2 } as const;

/** Key of the head, relative to the prefix. */
export const HEAD_KEY = 'head';
/** Common start of the bucket keys, relative to the prefix. */
export const BUCKET_PREFIX = 'bucket/';

/** The global fields stored in the head. */
export interface StateHead {
  readonly globalEpoch: Epoch;
  readonly enableOrderedProxy: boolean;
  /** Identifies the write, so that a broker that got no response can tell whether it was applied. */
  readonly writeId: string;
}

/** The part of a state that is stored in one bucket. */
export type Bucket = Pick<
  MetaStore,
  'clusters' | 'proxies' | 'failedProxies' | 'failures' | 'tokens' | 'backups' | 'timeline'
>;

const EMPTY_DUMP = metaStoreToJson(emptyStore(false));

const headSchema: z.ZodType<StateHead> = z
  .looseObject({
    format: z.literal(Object.values(FORMATS), { error: 'expected format 1 or 2' }),
    buckets: z.literal(BUCKET_COUNT),
    epoch: epochSchema,
    enable_ordered_proxy: z.boolean(),
    writer: z.string(),
  })
  .transform(({ format: _format, buckets: _buckets, epoch, writer, ...globals }) => ({
    // The other fields of the head are those at the top of a dump, including any that a newer release has added.
    ...pickUnknownFields(metaStoreSchema.safeParse({ ...globals, ...EMPTY_DUMP }).data),
    globalEpoch: epoch,
    enableOrderedProxy: globals.enable_ordered_proxy,
    writeId: writer,
  }));

export function encodeHead(state: MetaStore, writeId: string): string {
  const globals = metaStoreToJson({ ...emptyStore(false), ...pickUnknownFields(state) });
  return JSON.stringify({
    ...Object.fromEntries(Object.entries(globals).filter(([name]) => !(name in EMPTY_DUMP))),
    format: FORMATS[chooseMetaStoreVersion(state)],
    buckets: BUCKET_COUNT,
    epoch: state.globalEpoch,
    enable_ordered_proxy: state.enableOrderedProxy,
    writer: writeId,
  });
}

/** Parses the head. Throws STORE_DAMAGED or STORE_TOO_NEW. */
export function decodeHead(bytes: Buffer): StateHead {
  return decode(bytes.toString(), headSchema, HEAD_KEY);
}

export async function encodeBucket(bucket: Bucket, bytesMax: number = Infinity): Promise<Buffer> {
  const json = JSON.stringify(metaStoreToJson({ ...emptyStore(false), ...bucket }));
  checkReadableSize(json, bytesMax);
  return await gzipAsync(json, { level: constants.Z_BEST_SPEED });
}

/** Decompresses and parses a bucket. Throws STORE_DAMAGED or STORE_TOO_NEW. */
export async function decodeBucket(bytes: Buffer, bytesMax: number): Promise<Bucket> {
  let text: string;
  try {
    text = (await gunzipAsync(bytes, { maxOutputLength: bytesMax })).toString();
  } catch (cause) {
    throw new BrokerError('STORE_DAMAGED', 'cannot decompress a bucket from etcd', { cause });
  }
  return decode(text, metaStoreSchema, BUCKET_PREFIX);
}

/** Returns the key of a bucket, relative to the prefix. */
export function bucketKey(index: number): string {
  return `${BUCKET_PREFIX}${String(index).padStart(2, '0')}`;
}

/** Returns the buckets in which two states differ. Unchanged entries are compared by reference. */
export function changedBuckets(before: MetaStore | null, after: MetaStore): ReadonlySet<number> {
  const changed = new Set<number>();
  if (before?.timeline !== after.timeline) {
    const removed = new Set(before?.timeline);
    const added = (after.timeline ?? []).filter((event) => !removed.delete(event));
    for (const event of [...added, ...removed]) changed.add(getEventBucketIndex(event));
  }
  if (before === null) {
    return new Set([...Array.from({ length: BUCKET_COUNT }, (_, index) => index), ...changed]);
  }
  const compare = <V>(old: ReadonlyMap<string, V>, now: ReadonlyMap<string, V>): void => {
    for (const [key, value] of now) if (old.get(key) !== value) changed.add(getBucketIndex(key));
    for (const key of old.keys()) if (!now.has(key)) changed.add(getBucketIndex(key));
  };
  compare(before.clusters, after.clusters);
  compare(before.proxies, after.proxies);
  compare(before.failures, after.failures);
  compare(before.tokens, after.tokens);
  compare(before.backups ?? new Map(), after.backups ?? new Map());
  const failed = [...after.failedProxies, ...before.failedProxies];
  for (const key of failed) {
    if (after.failedProxies.has(key) !== before.failedProxies.has(key))
      changed.add(getBucketIndex(key));
  }
  return changed;
}

/** Extracts the contents of the given buckets from a state. They keep the unknown fields that they have in `stored`. */
export function splitState(
  state: MetaStore,
  indexes: ReadonlySet<number>,
  stored?: ReadonlyMap<number, Bucket>,
): Map<number, Bucket> {
  const split = new Map<number, MutableBucket>();
  for (const index of indexes)
    split.set(index, Object.assign(new MutableBucket(), pickUnknownFields(stored?.get(index))));
  for (const [name, cluster] of state.clusters)
    split.get(getBucketIndex(name))?.clusters.set(name, cluster);
  for (const [address, proxy] of state.proxies) {
    split.get(getBucketIndex(address))?.proxies.set(address, proxy);
  }
  for (const [address, failure] of state.failures) {
    split.get(getBucketIndex(address))?.failures.set(address, failure);
  }
  for (const address of state.failedProxies)
    split.get(getBucketIndex(address))?.failedProxies.add(address);
  for (const [name, token] of state.tokens)
    split.get(getBucketIndex(name))?.tokens.set(name, token);
  for (const [name, backup] of state.backups ?? [])
    split.get(getBucketIndex(name))?.backups.set(name, backup);
  for (const event of state.timeline ?? [])
    split.get(getEventBucketIndex(event))?.timeline.push(event);
  return split;
}

/** Assembles a state from its head and buckets. */
export function joinState(head: StateHead, buckets: Iterable<Bucket>): MetaStore {
  const { clusters, proxies, failedProxies, failures, tokens, backups, timeline } =
    new MutableBucket();
  for (const bucket of buckets) {
    for (const [name, cluster] of bucket.clusters) clusters.set(name, cluster);
    for (const [address, proxy] of bucket.proxies) proxies.set(address, proxy);
    for (const [address, failure] of bucket.failures) failures.set(address, failure);
    for (const address of bucket.failedProxies) failedProxies.add(address);
    for (const [name, token] of bucket.tokens) tokens.set(name, token);
    for (const [name, backup] of bucket.backups ?? []) backups.set(name, backup);
    timeline.push(...(bucket.timeline ?? []));
  }
  timeline.sort((left, right) => left.id - right.id);
  const { globalEpoch, enableOrderedProxy } = head;
  return {
    ...pickUnknownFields(head),
    globalEpoch,
    enableOrderedProxy,
    clusters,
    proxies,
    failedProxies,
    failures,
    tokens,
    ...(backups.size > 0 && { backups }),
    timeline,
  };
}

class MutableBucket implements Bucket {
  readonly clusters = new Map<ClusterName, StoredCluster>();
  readonly proxies = new Map<NodeAddress, StoredProxy>();
  readonly failedProxies = new Set<NodeAddress>();
  readonly failures = new Map<NodeAddress, ReportedFailure>();
  readonly tokens = new Map<string, StoredToken>();
  readonly backups = new Map<ClusterName, StoredBackup>();
  readonly timeline: TimelineEvent[] = [];
}

function decode<T>(text: string, schema: z.ZodType<T>, key: string): T {
  const parsed = parsePayloadText(schema, text);
  if (parsed.ok) return parsed.value;
  if (parsed.isUnknownValue) throw createTooNewError('the metadata in etcd', parsed.message);
  throw new BrokerError('STORE_DAMAGED', `invalid data in etcd at ${key}: ${parsed.message}`);
}

// The events of one change have consecutive IDs, and so tend to share a bucket.
function getEventBucketIndex({ id }: TimelineEvent): number {
  return BUCKET_COUNT + (Math.floor(id / 8) % TIMELINE_BUCKET_COUNT);
}

// FNV-1a. The hash is part of the storage format and must not change.
function getBucketIndex(name: string): number {
  let hash = 0x811c9dc5;
  for (let index = 0; index < name.length; index++) {
    hash = Math.imul(hash ^ name.charCodeAt(index), 0x01000193);
  }
  return (hash >>> 0) % BUCKET_COUNT;
}
