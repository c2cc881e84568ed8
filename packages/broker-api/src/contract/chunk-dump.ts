// The form in which undermoon 0.6.2 stores a cluster. A chunk has two proxies and four nodes, of which 0 and 1 belong to
// the first proxy. Its two parts are shards: part 0 has the nodes 0 and 3, and part 1 has the nodes 2 and 1. Each
// migration is stored twice, at its source and at its destination, and names both by their position.

import { EPOCH_ZERO, pickUnknownFields } from '@undermoon/cluster-meta';
import { getOrCreate, groupBy, requireDefined } from '@undermoon/runtime';
import { SLOT_COUNT, type SlotRanges } from '@undermoon/slots';
import * as z from 'zod';
import { convert, omitDefault, pairOf, reject } from '../payloads/codecs.ts';
import {
  countSchema,
  epochSchema,
  nodeAddressSchema,
  rangesSchema,
} from '../payloads/primitives.ts';
import { storedObject, wireObject } from '../payloads/wire-object.ts';
import {
  RECORD_FIELDS,
  shardIdSchema,
  UNTRACKED_RECORD,
  type ClusterLayout,
  type StoredMigration,
  type StoredShard,
} from './stored-cluster.ts';

const PARTS = [0, 1] as const;
const partSchema = z.union([z.literal(0), z.literal(1)]);

const entrySchema = wireObject(
  {
    ranges: rangesSchema,
    /** True at the source. */
    isMigrating: z.boolean(),
    /** Not in the 0.6.2 dump; written only if true. */
    isQueued: omitDefault(z.boolean(), false),
    meta: wireObject({
      epoch: epochSchema,
      srcChunkIndex: countSchema,
      srcChunkPart: partSchema,
      dstChunkIndex: countSchema,
      dstChunkPart: partSchema,
    }),
  },
  { ranges: 'range_list', isQueued: 'queued' },
);

const stableSlotsSchema = convert(
  z.object({ range_list: rangesSchema, tag: z.literal('None') }).nullable(),
  (slots): SlotRanges => slots?.range_list ?? [],
  (ranges) => (ranges.length === 0 ? null : { range_list: ranges, tag: 'None' as const }),
);

/** The index is the sum of 1 if part 1 has failed over, and 2 if part 0 has. A 0.6.2 broker cannot load `Swapped`. */
const ROLE_POSITIONS = ['Normal', 'FirstChunkMaster', 'SecondChunkMaster', 'Swapped'] as const;

export const chunkSchema = storedObject({
  rolePosition: z.enum(ROLE_POSITIONS),
  stableSlots: pairOf(stableSlotsSchema),
  migratingSlots: pairOf(z.array(entrySchema).max(SLOT_COUNT)),
  proxyAddresses: pairOf(nodeAddressSchema),
  hosts: pairOf(z.string()),
  nodeAddresses: z.tuple([
    nodeAddressSchema,
    nodeAddressSchema,
    nodeAddressSchema,
    nodeAddressSchema,
  ]),
  /** Not in the 0.6.2 dump; written only once a master has reported. */
  shards: pairOf(storedObject(RECORD_FIELDS)).optional(),
  /** Not in the 0.6.2 dump; written only if they differ from the positions of the shards, counted from 1. */
  shardIds: pairOf(shardIdSchema).optional(),
});

type Chunk = z.output<typeof chunkSchema>;
type Entry = z.output<typeof entrySchema>;

/** Converts chunks to shards. Rejects migrations whose two entries do not match. */
export function decodeChunks(
  chunks: readonly Chunk[],
  payload: z.core.ParsePayload,
): ClusterLayout {
  const shards = chunks.flatMap(decodeShards);
  const lists = chunks.flatMap(({ migratingSlots }) => migratingSlots);
  const entries = groupBy(lists.flat(), getKey);
  for (const [position, list] of lists.entries()) {
    for (const [index, entry] of list.entries()) {
      const problem = findEntryProblem(entry, position, entries.get(getKey(entry)) ?? []);
      if (problem === null) continue;
      const path = ['chunks', position >> 1, 'migrating_slots', position % 2, index];
      return reject(payload, `the migration ${problem}`, path);
    }
  }
  const migrations = mergeOrders(lists.map((list) => list.map(getKey))).map((key) => {
    const [entry] = requireDefined(entries.get(key));
    const [from, to] = getPositions(entry);
    const { ranges, isQueued, meta } = entry;
    return {
      from: requireDefined(shards[from]).id,
      to: requireDefined(shards[to]).id,
      ranges,
      epoch: meta.epoch,
      isQueued,
    };
  });
  const proxies = chunks.flatMap(({ proxyAddresses }) => proxyAddresses);
  return { layout: 'chunks', replicas: 1, proxies, shards, migrations };
}

/** Converts the shards of a cluster with the layout `chunks`. */
export function encodeChunks({ shards, migrations }: ClusterLayout): Chunk[] {
  const entries = encodeMigrations(shards, migrations);
  return Array.from({ length: shards.length / 2 }, (_, index): Chunk => {
    const pair = [
      requireDefined(shards[2 * index]),
      requireDefined(shards[2 * index + 1]),
    ] as const;
    const [first, second] = pair;
    const [node0, node3] = [requireDefined(first.servers[0]), requireDefined(first.servers[1])];
    const [node2, node1] = [requireDefined(second.servers[0]), requireDefined(second.servers[1])];
    const position =
      (first.master === node0.address ? 0 : 2) + (second.master === node2.address ? 0 : 1);
    const hasDefaultIds = first.id === 2 * index + 1 && second.id === 2 * index + 2;
    return {
      ...pickUnknownFields(first),
      rolePosition: requireDefined(ROLE_POSITIONS[position]),
      stableSlots: [first.slots, second.slots],
      migratingSlots: [entries.get(first.id) ?? [], entries.get(second.id) ?? []],
      proxyAddresses: [node0.proxy, node2.proxy],
      hosts: [node0.host, node2.host],
      nodeAddresses: [node0.address, node1.address, node2.address, node3.address],
      shards: pair.every(({ sync }) => sync.version === EPOCH_ZERO) ? undefined : pair,
      shardIds: hasDefaultIds ? undefined : [first.id, second.id],
    };
  });
}

function decodeShards(chunk: Chunk, index: number): StoredShard[] {
  const getServer = (node: 0 | 1 | 2 | 3) => {
    const half = node < 2 ? 0 : 1;
    const { nodeAddresses, proxyAddresses, hosts } = chunk;
    return { address: nodeAddresses[node], proxy: proxyAddresses[half], host: hosts[half] };
  };
  const position = ROLE_POSITIONS.indexOf(chunk.rolePosition);
  return PARTS.map((part) => {
    const servers = (part === 0 ? ([0, 3] as const) : ([2, 1] as const)).map(getServer);
    return {
      ...pickUnknownFields(chunk),
      id: chunk.shardIds?.[part] ?? 2 * index + part + 1,
      servers,
      master: requireDefined(servers[part === 0 ? position >> 1 : position % 2]).address,
      slots: chunk.stableSlots[part],
      ...(chunk.shards?.[part] ?? UNTRACKED_RECORD),
    };
  });
}

function encodeMigrations(
  shards: readonly StoredShard[],
  migrations: readonly StoredMigration[],
): ReadonlyMap<number, readonly Entry[]> {
  const positions = new Map(shards.map(({ id }, position) => [id, position]));
  const entries = new Map<number, Entry[]>();
  for (const { from, to, ranges, epoch, isQueued } of migrations) {
    const [source, destination] = [
      requireDefined(positions.get(from)),
      requireDefined(positions.get(to)),
    ];
    const meta = {
      epoch,
      srcChunkIndex: source >> 1,
      srcChunkPart: requireDefined(PARTS[source % 2]),
      dstChunkIndex: destination >> 1,
      dstChunkPart: requireDefined(PARTS[destination % 2]),
    };
    getOrCreate(entries, from, () => []).push({ ranges, isMigrating: true, isQueued, meta });
    getOrCreate(entries, to, () => []).push({ ranges, isMigrating: false, isQueued, meta });
  }
  return entries;
}

function findEntryProblem(entry: Entry, position: number, equal: readonly Entry[]): string | null {
  if (getPositions(entry)[entry.isMigrating ? 0 : 1] !== position) return 'belongs to another part';
  const isPaired = equal.length === 2 && equal[0]?.isMigrating !== equal[1]?.isMigrating;
  return isPaired ? null : 'does not have exactly one counterpart';
}

function getPositions({ meta }: Entry): readonly [source: number, destination: number] {
  return [2 * meta.srcChunkIndex + meta.srcChunkPart, 2 * meta.dstChunkIndex + meta.dstChunkPart];
}

/** Both entries of a migration have the same key. */
function getKey(entry: Entry): string {
  return JSON.stringify([getPositions(entry), entry.meta.epoch, entry.isQueued, entry.ranges]);
}

/** Sorts topologically (Kahn), so that each list keeps its order. Keys whose lists contradict each other come last. */
function mergeOrders(lists: readonly (readonly string[])[]): string[] {
  const waiting = new Map<string, number>();
  const successors = new Map<string, string[]>();
  for (const list of lists) {
    for (const [index, key] of list.entries()) {
      const previous = list[index - 1];
      waiting.set(key, (waiting.get(key) ?? 0) + (previous === undefined ? 0 : 1));
      if (previous !== undefined) getOrCreate(successors, previous, () => []).push(key);
    }
  }
  const order = new Set([...waiting.keys()].filter((key) => waiting.get(key) === 0));
  for (const key of order) {
    for (const next of successors.get(key) ?? []) {
      waiting.set(next, requireDefined(waiting.get(next)) - 1);
      if (waiting.get(next) === 0) order.add(next);
    }
  }
  return [...new Set([...order, ...waiting.keys()])];
}
