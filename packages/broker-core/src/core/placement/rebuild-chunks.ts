// Rebuilds chunks from the proxies' reports. The order of the halves comes from the broker's chunk if it had either
// proxy, and the slots are those that the proxies serve. A master whose slots are not reported (its proxy is
// unreachable or runs 0.6.2) keeps the slots from the broker's state, unless another master claims them.

import {
  UNTRACKED_SHARDS,
  type Chunk,
  type ChunkPart,
  type RolePosition,
  type StoredCluster,
  type StoredMigration,
} from '@undermoon/broker-api';
import type { MigrationTask, NodeAddress } from '@undermoon/cluster-meta';
import {
  countSlots,
  SLOT_COUNT,
  subtractRanges,
  unionRanges,
  type SlotRanges,
} from '@undermoon/slots';
import {
  CHUNK_PARTS,
  getMasterIndex,
  NODE_INDEXES,
  NODES_PER_CHUNK,
  otherHalf,
  getPeerIndex,
  toRolePosition,
  withEntry,
  type StoreState,
} from '../state/model.ts';
import type { ReportedPair } from './reported-pairs.ts';

/** The chunks of a cluster according to its proxies, and any conflicts found. */
export interface RebuiltChunks {
  readonly chunks: readonly Chunk[];
  readonly differences: readonly string[];
}

/**
 * Builds one chunk per pair, in the order of the broker's chunks. With `isForced`, unclaimed slots go to the master
 * whose slots are unknown, if there is exactly one. That is unsafe by default, because they may belong to proxies
 * that have not been registered yet.
 */
export function rebuildChunks(
  state: StoreState,
  before: StoredCluster | null,
  pairs: readonly ReportedPair[],
  isForced: boolean,
): RebuiltChunks {
  const old = before?.chunks ?? [];
  const differences: string[] = [];
  const placed: { readonly place: number; readonly chunk: Chunk }[] = [];
  for (const pair of pairs) {
    const place = old.findIndex((chunk) => sharesProxy(chunk, pair));
    const built = buildChunk(state, pair, old[place] ?? null);
    if (typeof built === 'string') differences.push(built);
    else placed.push({ place: place === -1 ? old.length : place, chunk: built });
  }
  const chunks = placed
    .toSorted((left, right) => left.place - right.place)
    .map(({ chunk }) => chunk);
  const merged = fillGaps(chunks, old);
  const unreported = listUnreportedMasters(merged, pairs);
  const filled = isForced ? assignUnclaimedSlots(merged, unreported) : merged;
  differences.push(...slotDifferences(filled, old, unreported));
  const moves = pairs.flatMap((pair) => pair.moves);
  return withMigrations({ chunks: filled, differences }, moves);
}

/** Applies the reported roles to those of the broker's chunks whose two proxies are still paired. */
export function applyReportedRoles(
  chunks: readonly Chunk[],
  pairs: readonly ReportedPair[],
): readonly Chunk[] {
  return chunks.map((chunk): Chunk => {
    const pair = pairs.find(({ proxies }) =>
      chunk.proxyAddresses.every((address) => proxies.includes(address)),
    );
    return pair === undefined ? chunk : { ...chunk, rolePosition: deriveRolePosition(pair, chunk) };
  });
}

/** Adds the running migrations. Both ends report each of them, so duplicates are skipped. */
function withMigrations(rebuilt: RebuiltChunks, moves: readonly MigrationTask[]): RebuiltChunks {
  const seen = new Set<string>();
  const differences = [...rebuilt.differences];
  let { chunks } = rebuilt;
  for (const { slots } of moves) {
    if (slots.tag.kind === 'none') continue;
    const { ranges } = slots;
    const { epoch, srcNodeAddress, dstNodeAddress } = slots.tag.meta;
    const key = `${epoch} ${ranges.join(' ')}`;
    if (seen.has(key)) continue;
    seen.add(key);
    const source = findMaster(chunks, srcNodeAddress);
    const destination = findMaster(chunks, dstNodeAddress);
    if (source === null || destination === null) {
      differences.push(
        `slots are migrating from ${srcNodeAddress} to ${dstNodeAddress}, but one of them is not a master`,
      );
      continue;
    }
    const meta = {
      epoch,
      srcChunkIndex: source.index,
      srcChunkPart: source.part,
      dstChunkIndex: destination.index,
      dstChunkPart: destination.part,
    };
    const entry = { ranges, isQueued: false, meta };
    chunks = withMigration(chunks, source, { ...entry, isMigrating: true });
    chunks = withMigration(chunks, destination, { ...entry, isMigrating: false });
  }
  return { chunks, differences };
}

interface MasterPosition {
  readonly index: number;
  readonly part: ChunkPart;
}

function findMaster(chunks: readonly Chunk[], node: NodeAddress): MasterPosition | null {
  for (const [index, { rolePosition, nodeAddresses }] of chunks.entries()) {
    const part = CHUNK_PARTS.find(
      (each) => nodeAddresses[getMasterIndex(rolePosition, each)] === node,
    );
    if (part !== undefined) return { index, part };
  }
  return null;
}

// Migrating slots are not stable slots of either end.
function withMigration(
  chunks: readonly Chunk[],
  { index, part }: MasterPosition,
  entry: StoredMigration,
): readonly Chunk[] {
  return chunks.map((chunk, at): Chunk => {
    if (at !== index) return chunk;
    const stable = subtractRanges(chunk.stableSlots[part] ?? [], entry.ranges);
    return {
      ...chunk,
      stableSlots: withEntry(chunk.stableSlots, part, stable.length === 0 ? null : stable),
      migratingSlots: withEntry(chunk.migratingSlots, part, [...chunk.migratingSlots[part], entry]),
    };
  });
}

function sharesProxy({ proxyAddresses }: Chunk, { proxies }: ReportedPair): boolean {
  return proxyAddresses.some((address) => proxies.includes(address));
}

// Builds the chunk for a pair, or returns a message that describes the conflict.
function buildChunk(state: StoreState, pair: ReportedPair, old: Chunk | null): Chunk | string {
  const [reporter, partner] = pair.proxies;
  const isSwapped = old?.proxyAddresses[0] === partner || old?.proxyAddresses[1] === reporter;
  const proxyAddresses = isSwapped ? ([partner, reporter] as const) : pair.proxies;
  const [first, second] = proxyAddresses.map((address) => state.proxies.get(address));
  if (first === undefined || second === undefined) return describeUnregistered(state, pair);
  const nodeAddresses = [...first.nodeAddresses, ...second.nodeAddresses] as const;
  const rolePosition = deriveRolePosition(pair, { proxyAddresses, nodeAddresses });
  const isPaired = pair.servers.every(({ node, peer }) => {
    const index = NODE_INDEXES.find((each) => nodeAddresses[each] === node);
    return index !== undefined && nodeAddresses[getPeerIndex(index)] === peer?.node;
  });
  if (!isPaired || pair.servers.length !== NODES_PER_CHUNK / 2) {
    return `${reporter} and ${partner} report Redis servers or roles that do not form a valid chunk`;
  }
  const served = new Map(
    [...pair.servers, ...pair.partnerServers].map(({ node, slots }) => [node, slots] as const),
  );
  const [slots0, slots1] = CHUNK_PARTS.map((part) => {
    const slots = served.get(nodeAddresses[getMasterIndex(rolePosition, part)]) ?? [];
    return slots.length === 0 ? null : slots;
  });
  return {
    rolePosition,
    shards: old?.shards ?? UNTRACKED_SHARDS,
    stableSlots: [slots0 ?? null, slots1 ?? null],
    migratingSlots: [[], []],
    proxyAddresses,
    hosts: [first.host, second.host],
    nodeAddresses,
  };
}

/** Derives the role position from the responding proxy's report. */
function deriveRolePosition(
  { proxies: [reporter], servers }: ReportedPair,
  { proxyAddresses, nodeAddresses }: Pick<Chunk, 'proxyAddresses' | 'nodeAddresses'>,
): RolePosition {
  const half = proxyAddresses[0] === reporter ? 0 : 1;
  const masters = servers.filter(({ role }) => role === 'master').map(({ node }) => node);
  const findMasterHalf = (part: ChunkPart): ChunkPart => {
    const first = getMasterIndex('Normal', part);
    const nodes = [nodeAddresses[first], nodeAddresses[getPeerIndex(first)]];
    return nodes.some((node) => masters.includes(node)) ? half : otherHalf(half);
  };
  return toRolePosition([findMasterHalf(0), findMasterHalf(1)]);
}

function describeUnregistered(
  state: StoreState,
  { proxies: [reporter, partner], servers }: ReportedPair,
): string {
  const own = state.proxies.get(reporter)?.nodeAddresses;
  if (own === undefined) return `${reporter} is not registered`;
  // Servers are paired crosswise: the first of one proxy with the second of the other.
  const redis = own
    .toReversed()
    .map((node) => servers.find((each) => each.node === node)?.peer?.node);
  return (
    `${partner}, the partner of ${reporter}, is not registered: ` +
    `"undermoon proxy add ${partner} --redis ${redis.join(',')}"`
  );
}

function fillGaps(chunks: readonly Chunk[], old: readonly Chunk[]): readonly Chunk[] {
  let taken = allSlots(chunks);
  return chunks.map((chunk): Chunk => {
    const [first, second] = CHUNK_PARTS.map((part): SlotRanges | null => {
      if (chunk.stableSlots[part] !== null) return chunk.stableSlots[part];
      const master = getMasterIndex(chunk.rolePosition, part);
      const nodes = [chunk.nodeAddresses[master], chunk.nodeAddresses[getPeerIndex(master)]];
      const free = subtractRanges(slotsOfPair(old, nodes), taken);
      taken = unionRanges(taken, free);
      return free.length === 0 ? null : free;
    });
    return { ...chunk, stableSlots: [first ?? null, second ?? null] };
  });
}

/** Lists the masters that have no slots so far and whose slots were not reported. */
function listUnreportedMasters(
  chunks: readonly Chunk[],
  pairs: readonly ReportedPair[],
): readonly NodeAddress[] {
  const servers = pairs.flatMap((pair) => [...pair.servers, ...pair.partnerServers]);
  const reported = new Set(servers.filter(({ slots }) => slots !== null).map(({ node }) => node));
  return chunks.flatMap(({ rolePosition, nodeAddresses, stableSlots }) =>
    CHUNK_PARTS.filter((part) => stableSlots[part] === null)
      .map((part) => nodeAddresses[getMasterIndex(rolePosition, part)])
      .filter((node) => !reported.has(node)),
  );
}

function assignUnclaimedSlots(
  chunks: readonly Chunk[],
  unreported: readonly NodeAddress[],
): readonly Chunk[] {
  const [master] = unreported;
  const place = master === undefined || unreported.length > 1 ? null : findMaster(chunks, master);
  const rest = subtractRanges([[0, SLOT_COUNT - 1]], allSlots(chunks));
  if (place === null || rest.length === 0) return chunks;
  return chunks.map((chunk, index) =>
    index === place.index
      ? { ...chunk, stableSlots: withEntry(chunk.stableSlots, place.part, rest) }
      : chunk,
  );
}

/** Returns the slots that the broker had assigned to a replication pair, one server of which may have been replaced. */
function slotsOfPair(chunks: readonly Chunk[], nodes: readonly NodeAddress[]): SlotRanges {
  for (const chunk of chunks) {
    for (const part of CHUNK_PARTS) {
      const master = getMasterIndex(chunk.rolePosition, part);
      const pair = [chunk.nodeAddresses[master], chunk.nodeAddresses[getPeerIndex(master)]];
      if (pair.some((node) => nodes.includes(node))) return ownedSlots(chunk, part);
    }
  }
  return [];
}

function ownedSlots(chunk: Chunk, part: 0 | 1): SlotRanges {
  return chunk.migratingSlots[part]
    .filter(({ isMigrating }) => isMigrating)
    .reduce((ranges, entry) => unionRanges(ranges, entry.ranges), chunk.stableSlots[part] ?? []);
}

function allSlots(chunks: readonly Chunk[]): SlotRanges {
  const parts = chunks.flatMap(({ stableSlots }) => stableSlots);
  return parts.reduce<SlotRanges>((ranges, part) => unionRanges(ranges, part ?? []), []);
}

function slotDifferences(
  chunks: readonly Chunk[],
  old: readonly Chunk[],
  unreported: readonly NodeAddress[],
): string[] {
  const owned = allSlots(chunks);
  const differences: string[] = [];
  const total = chunks
    .flatMap(({ stableSlots }) => stableSlots)
    .reduce((sum, part) => sum + countSlots(part ?? []), 0);
  const twice = total - countSlots(owned);
  if (twice > 0) differences.push(`${twice} slots are served by two proxies`);
  const missing = subtractRanges([[0, SLOT_COUNT - 1]], owned);
  if (missing.length === 0) return differences;
  const had = old.filter((chunk) =>
    CHUNK_PARTS.some(
      (part) => subtractRanges(missing, ownedSlots(chunk, part)).join() !== missing.join(),
    ),
  );
  const formerOwners = had.map(({ proxyAddresses }) => proxyAddresses.join(' and ')).join(', ');
  const text = `${countSlots(missing)} slots, starting at ${missing[0]?.[0] ?? 0}, have no reachable owner`;
  const [master, ...others] = unreported;
  if (formerOwners !== '') differences.push(`${text}: start ${formerOwners}, which had them`);
  else if (master === undefined || others.length > 0) differences.push(text);
  else {
    differences.push(
      `${text}: register the missing proxies and start the proxy of ${master}, or force the recovery to assign the slots to ${master}`,
    );
  }
  return differences;
}
