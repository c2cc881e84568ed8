// Rebuilds a cluster from the proxies' reports. The slots are those that the proxies serve. A master whose slots are not
// reported (its proxy is unreachable or runs 0.6.2) keeps the slots from the broker's state, unless another master claims
// them. Proxies do not know the layout, the desired number of replicas or the preferred masters, so those come from the
// broker's state if it has the cluster, and are inferred from the shards otherwise.

import type { StoredCluster, StoredMigration, StoredShard } from '@undermoon/broker-api';
import { REPLICAS_MAX, UNTRACKED_RECORD } from '@undermoon/broker-api/internal';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';
import {
  countSlots,
  SLOT_COUNT,
  subtractRanges,
  unionRanges,
  type SlotRanges,
} from '@undermoon/slots';
import { formsChunks } from '../state/chunks.ts';
import { addMigrations, removeMigrations } from '../state/migrations.ts';
import type { StoreState } from '../state/model.ts';
import { withRecord, withShards } from '../state/shard.ts';
import { getServerKey, type NamedServer, type ReportedShard } from './reported-shards.ts';

/** A cluster according to its proxies, and any conflicts found. */
export interface RebuiltCluster {
  readonly cluster: StoredCluster;
  readonly differences: readonly string[];
}

/** What the proxies report about one cluster. */
export interface ReportedCluster {
  readonly shards: readonly ReportedShard[];
  readonly members: readonly NodeAddress[];
}

/**
 * Replaces the shards of `before`, which has none if the broker has lost the cluster. With `isForced`, unclaimed slots
 * go to the master whose slots are unknown, if there is exactly one. That is unsafe by default, because they may belong
 * to proxies that have not been registered yet.
 */
export function rebuildShards(
  state: StoreState,
  before: StoredCluster,
  { shards: reported, members }: ReportedCluster,
  isForced: boolean,
): RebuiltCluster {
  // The slots of a migration are still those of its source.
  const old = removeMigrations(before, before.migrations, 'from');
  const problems = reported.map((shard) => findUnregistered(state, shard, reported));
  const differences = [...new Set(problems.filter((problem) => problem !== null))];
  const built = buildShards(
    state,
    old,
    reported.filter((_, index) => problems[index] === null),
  );
  const silent = new Set(
    reported.filter(({ slots }) => slots === null).map(({ master }) => master.address),
  );
  const unreported = built.filter(({ master, slots }) => slots.length === 0 && silent.has(master));
  const shards = isForced ? assignUnclaimedSlots(built, unreported) : built;
  const cluster = chooseLayout(state, before, shards, members);
  // Without IDs, the reports may be from undermoon 0.6.2, which has nothing but chunks.
  if (cluster.layout !== before.layout && reported.some(({ id }) => id === undefined)) {
    differences.push('its proxies report Redis servers or roles that do not form valid chunks');
  }
  differences.push(...slotDifferences(shards, old.shards, unreported));
  return withMigrations({ cluster, differences }, reported);
}

/** Applies the reported roles to those of the broker's shards that still have the reported servers. */
export function applyReportedRoles(
  cluster: StoredCluster,
  reported: readonly ReportedShard[],
): StoredCluster {
  const byServer = indexByServer(cluster.shards);
  const changed = reported.flatMap(({ master, servers }) => {
    const shard = byServer.get(getServerKey(master));
    const isSame = shard && servers.every((each) => byServer.get(getServerKey(each)) === shard);
    return isSame ? [{ ...shard, master: master.address }] : [];
  });
  return withShards(cluster, changed);
}

/** Builds the shards in the order of their IDs. Each inherits what was not reported from the old shard of its servers. */
function buildShards(
  state: StoreState,
  old: StoredCluster,
  reported: readonly ReportedShard[],
): StoredShard[] {
  const byServer = indexByServer(old.shards);
  const usedIds = new Set(reported.flatMap(({ id }) => id ?? []));
  let nextId = Math.max(old.nextShardId - 1, ...usedIds) + 1;
  let taken = uniteSlots(reported);
  const shards = reported.map(({ id: reportedId, master, servers: named, slots: served }) => {
    const [previous] = named.flatMap((each) => byServer.get(getServerKey(each)) ?? []);
    const id = reportedId ?? (previous && !usedIds.has(previous.id) ? previous.id : nextId++);
    usedIds.add(id);
    const slots = served?.length ? served : subtractRanges(previous?.slots ?? [], taken);
    if (slots !== served) taken = unionRanges(taken, slots);
    const order = previous?.servers.map(getServerKey) ?? [];
    const getRank = (server: NamedServer): number =>
      order.includes(getServerKey(server)) ? order.indexOf(getServerKey(server)) : order.length;
    const servers = named
      .toSorted((left, right) => getRank(left) - getRank(right))
      .map(({ address, proxy }) => ({
        address,
        proxy,
        host: state.proxies.get(proxy)?.host ?? '',
      }));
    const shard = { id, servers, master: master.address, slots, ...UNTRACKED_RECORD };
    return withRecord(shard, previous ?? shard);
  });
  return shards.toSorted((left, right) => left.id - right.id);
}

/** A cluster consists of chunks if its shards form them, unless the broker knows that it has been converted. */
function chooseLayout(
  state: StoreState,
  before: StoredCluster,
  shards: readonly StoredShard[],
  members: readonly NodeAddress[],
): StoredCluster {
  const nextShardId = Math.max(before.nextShardId, (shards.at(-1)?.id ?? 0) + 1);
  const base = { ...before, nextShardId, migrations: [] };
  if (before.layout === 'chunks') {
    const chunks = { ...base, ...arrangeChunks(state, shards) };
    if (formsChunks(state, chunks)) return chunks;
  }
  const counts = shards.map(({ servers }) => servers.length - 1);
  const replicas =
    before.layout === 'shards'
      ? Math.max(before.replicas, Math.min(...counts))
      : Math.max(...counts);
  const current = new Set(members);
  const proxies = [...new Set([...before.proxies.filter((each) => current.has(each)), ...members])];
  return { ...base, layout: 'shards', replicas: Math.min(replicas, REPLICAS_MAX), proxies, shards };
}

/** Orders shards and servers as in chunks, where the preferred master is the first server of its proxy. */
function arrangeChunks(
  state: StoreState,
  unordered: readonly StoredShard[],
): Pick<StoredCluster, 'proxies' | 'shards'> {
  const getIndex = (server: NamedServer): number => getServerIndex(state, server);
  const chunks = groupBy(unordered, ({ servers }) =>
    servers
      .map(({ proxy }) => proxy)
      .toSorted()
      .join(),
  );
  const shards = [...chunks.values()].flat().map((shard) => ({
    ...shard,
    servers: shard.servers.toSorted((left, right) => getIndex(left) - getIndex(right)),
  }));
  return { proxies: shards.flatMap(({ servers }) => servers[0]?.proxy ?? []), shards };
}

/** Adds the running migrations. Both ends report each of them, so duplicates are skipped. */
function withMigrations(
  rebuilt: RebuiltCluster,
  reported: readonly ReportedShard[],
): RebuiltCluster {
  const ids = new Map(rebuilt.cluster.shards.map(({ master, id }) => [master, id]));
  const differences = [...rebuilt.differences];
  const seen = new Set<string>();
  const migrations: StoredMigration[] = [];
  for (const { slots } of [...new Set(reported.flatMap(({ moves }) => [...moves]))].flat()) {
    if (slots.tag.kind === 'none') continue;
    const { ranges } = slots;
    const { epoch, srcNodeAddress, dstNodeAddress } = slots.tag.meta;
    const key = `${epoch} ${ranges.join(' ')}`;
    if (seen.has(key)) continue;
    seen.add(key);
    const [from, to] = [ids.get(srcNodeAddress), ids.get(dstNodeAddress)];
    if (from === undefined || to === undefined) {
      differences.push(
        `slots are migrating from ${srcNodeAddress} to ${dstNodeAddress}, but one of them is not a master`,
      );
    } else migrations.push({ from, to, ranges, epoch, isQueued: false });
  }
  return { cluster: addMigrations(rebuilt.cluster, migrations), differences };
}

/** Describes the first server of a shard that the broker does not know, or returns `null` if it knows all. */
function findUnregistered(
  state: StoreState,
  { reporter, servers }: ReportedShard,
  all: readonly ReportedShard[],
): string | null {
  const unknown = [reporter, ...servers].find((each) => getServerIndex(state, each) === -1);
  if (unknown === undefined) return null;
  const { address, proxy } = unknown;
  if (state.proxies.has(proxy)) return `${address} is not a registered server of ${proxy}`;
  // In a chunk, the first server of one proxy is paired with the second of the other.
  const redis = all
    .filter((shard) => shard.servers.some((each) => each.proxy === proxy))
    .toSorted(
      (left, right) => getServerIndex(state, right.reporter) - getServerIndex(state, left.reporter),
    )
    .flatMap((shard) => shard.servers.filter((each) => each.proxy === proxy))
    .map((each) => each.address);
  return (
    `${proxy}, which shares a shard with ${reporter.proxy}, is not registered: ` +
    `"undermoon proxy add ${proxy} --redis ${redis.join(',')}"`
  );
}

function getServerIndex(state: StoreState, { address, proxy }: NamedServer): number {
  return state.proxies.get(proxy)?.nodeAddresses.indexOf(address) ?? -1;
}

function indexByServer(shards: readonly StoredShard[]): ReadonlyMap<string, StoredShard> {
  return new Map(
    shards.flatMap((shard) => shard.servers.map((each) => [getServerKey(each), shard])),
  );
}

function assignUnclaimedSlots(
  shards: readonly StoredShard[],
  unreported: readonly StoredShard[],
): readonly StoredShard[] {
  if (unreported.length !== 1) return shards;
  const slots = subtractRanges([[0, SLOT_COUNT - 1]], uniteSlots(shards));
  return shards.map((shard) => (shard === unreported[0] ? { ...shard, slots } : shard));
}

function uniteSlots(shards: readonly { readonly slots: SlotRanges | null }[]): SlotRanges {
  return shards.reduce<SlotRanges>((all, { slots }) => unionRanges(all, slots ?? []), []);
}

function slotDifferences(
  shards: readonly StoredShard[],
  old: readonly StoredShard[],
  unreported: readonly StoredShard[],
): string[] {
  const owned = uniteSlots(shards);
  const differences: string[] = [];
  const twice = countSlots(shards.flatMap(({ slots }) => slots)) - countSlots(owned);
  if (twice > 0) differences.push(`${twice} slots are served by two proxies`);
  const missing = subtractRanges([[0, SLOT_COUNT - 1]], owned);
  if (missing.length === 0) return differences;
  const had = old.filter(
    ({ slots }) => countSlots(subtractRanges(missing, slots)) < countSlots(missing),
  );
  const formerOwners = new Set(had.flatMap(({ servers }) => servers.map(({ proxy }) => proxy)));
  const text = `${countSlots(missing)} slots, starting at ${missing[0]?.[0] ?? 0}, have no reachable owner`;
  const [master, ...others] = unreported.map((shard) => shard.master);
  if (formerOwners.size > 0) {
    differences.push(`${text}: start ${[...formerOwners].join(' and ')}, which had them`);
  } else if (master === undefined || others.length > 0) differences.push(text);
  else {
    differences.push(
      `${text}: register the missing proxies and start the proxy of ${master}, or force the recovery to assign the slots to ${master}`,
    );
  }
  return differences;
}
