// Turns the samples of one round into marks.
//
// A point normally has the offsets of one instant; see instant.ts. If none is found, its marks are _skewed_, and the rest
// of this comment applies. They are from two passes, between which lies an instant T. Each
// mark's `settledOffset` is from before T, and its `offset` from after T. A move between shards writes its destination
// before it deletes its temporary key. So if the destination's mark lacks the write, both happened after T, and a
// replay that ignores such deletions after `settledOffset` still has the data. This holds however slow a server is.
//
// A restore also moves its replays back towards T until they have whole transactions; see transactions/cut.ts. It needs
// the other shards' records of each part that ran after a `settledOffset`. Those are deleted only after that part, so
// they are in any history whose snapshot is from before the round. An earlier sample of each master provides that bound.
import {
  type ClusterMeta,
  hasVectorWrites,
  type NodeMeta,
  parseHistory,
} from '@undermoon/cluster-meta';
import { formatDuration } from '@undermoon/runtime';
import { isDeepEqual } from '@undermoon/runtime/node';
import { parseKeyCounts, toClientDatabase } from '@undermoon/slots/internal';

import type { MasterState } from '../archive/breaks.ts';
import { findMissingSlots } from '../archive/rounds.ts';
import { pickPrefixes } from '../prefix-rules.ts';
import { CLOCK_SKEW_MAX_MS } from '../time.ts';
import type { Sample } from './decisions.ts';
import type { PendingMark } from './index-writer.ts';
import type { Instant } from './instant.ts';
import { findOwnedSlots } from './owned-slots.ts';

type Samples = ReadonlyMap<string, Sample>;

/** What the archiver knows about a round apart from its samples. */
interface RoundInfo {
  readonly sequence: number;
  /** When the first pass started, on the monotonic clock. A move that ended later may be rolled back. */
  readonly firstPassAt: number;
  /** When the second pass started. */
  readonly startedAt: number;
  /** The sample whose clock counts as the servers' time. */
  readonly reference: Sample;
  /** The samples from before the first pass. Default: none. */
  readonly earliest?: Samples | null;
  /** The offsets of the first pass, or `null` if a single master needs none. */
  readonly instant: Instant | null;
  /** From `updateRejectedCounts`. Default: none. */
  readonly rejectedCounts?: ReadonlyMap<string, number>;
}

/** Returns a server's own time when it was sampled. */
export function getServerTime({ info }: Sample): number {
  return Math.floor(Number(info.get('server_time_usec')) / 1000);
}

/** Returns the sample with the median time. Between two, as with two hosts, the archiver's clock decides. */
export function findReference(samples: Samples, ownTime: number): Sample | undefined {
  const sorted = [...samples.values()].toSorted((a, b) => getServerTime(a) - getServerTime(b));
  const middle = sorted.slice(Math.floor((sorted.length - 1) / 2), sorted.length / 2 + 1);
  const getDistance = (sample: Sample): number => Math.abs(getServerTime(sample) - ownTime);
  return middle.toSorted((a, b) => getDistance(a) - getDistance(b))[0];
}

/** Describes the clocks that differ from the servers' time, by their owners. */
export function findWrongClocks(
  samples: Samples,
  reference: Sample,
  ownTime: number,
): Map<string, string> {
  const clocks = [...samples.values()].map(
    (sample) => [`Redis server ${sample.address}`, getServerTime(sample)] as const,
  );
  const wrong = new Map<string, string>();
  for (const [owner, time] of [...clocks, ['the archiver', ownTime] as const]) {
    const leadMs = time - getServerTime(reference);
    const difference = `${formatDuration(Math.abs(leadMs))} ${leadMs > 0 ? 'ahead of' : 'behind'}`;
    if (Math.abs(leadMs) > CLOCK_SKEW_MAX_MS)
      wrong.set(owner, `the clock of ${owner} is ${difference} the servers' time`);
  }
  return wrong;
}

/** A replay cannot be moved back across a handover, so a round during which a server took slots has no marks. */
export function hasHandover(earliest: Samples | null, samples: Samples): boolean {
  return [...(earliest?.values() ?? [])].some(
    ({ address, taken }) => !isDeepEqual(taken, samples.get(address)?.taken ?? taken),
  );
}

export function createMarks(
  { nodes, config }: ClusterMeta,
  samples: Samples,
  { sequence, firstPassAt, startedAt, reference, earliest, instant, rejectedCounts }: RoundInfo,
): PendingMark[] {
  const settled = instant?.offsets;
  const owners = nodes.flatMap((node) => {
    const sample = samples.get(node.address);
    const slots = findOwnedSlots(node, samples);
    if (sample === undefined || slots.length === 0 || settled?.has(node.address) === false)
      return [];
    return { node, sample, slots };
  });
  const isComplete = findMissingSlots(owners).length === 0;
  // The reference read its clock between `startedAt` and its reply. Both bounds are rounded outwards, so that a mark
  // never contains a write that happened after its time.
  const isExact = isComplete && instant?.isExact === true;
  const endedAt = isExact ? startedAt : Math.max(...owners.map(({ sample }) => sample.repliedAt));
  const startTime = Math.floor(getServerTime(reference) - (reference.repliedAt - firstPassAt));
  const time = Math.ceil(getServerTime(reference) + (endedAt - startedAt)) + 1;
  return owners.map(({ node, sample, slots }) => {
    const state = { ...readState(node, sample), slots };
    const { shard, replicationId } = state;
    const settledOffset = isComplete ? (settled?.get(node.address) ?? state.offset) : state.offset;
    const offset = isExact ? settledOffset : state.offset;
    const earliestInfo = isComplete ? earliest?.get(node.address)?.info : undefined;
    return {
      sequence,
      startTime,
      time,
      serverTime: getServerTime(sample),
      shard,
      replicationId,
      offset,
      ...(settledOffset < offset && { settledOffset }),
      ...(isComplete && instant?.isExact === false && { isSkewed: true as const }),
      ...(earliestInfo && { earliestOffset: Number(earliestInfo.get('master_repl_offset')) }),
      slots,
      ...pickPrefixes(config),
      keys: state.databases,
      bytes: Number(sample.info.get('used_memory_dataset') ?? 0),
      rejectedCount: rejectedCounts?.get(node.address) ?? 0,
      ...(hasVectorWrites(sample.info) && { hasVectorWrites: true as const }),
      state,
    };
  });
}

function readState(node: NodeMeta, sample: Sample): Omit<MasterState, 'slots'> {
  const { address, info } = sample;
  const isMigrating = node.slots.some(({ tag }) => tag.kind !== 'none');
  const databases = [...info.keys()].filter(
    (name) => /^db\d+$/.test(name) && toClientDatabase(Number(name.slice(2))) !== null,
  );
  const sum = (names: readonly string[], pattern: RegExp): number =>
    names.reduce((total, name) => total + Number(pattern.exec(info.get(name) ?? '')?.[1] ?? 0), 0);
  const history = parseHistory(info);
  return {
    shard: node.shard ?? 0,
    address,
    inSync: node.sync?.inSync?.map((replica) => replica.node) ?? [],
    runId: info.get('run_id') ?? '',
    replicationId: history?.id ?? '',
    offset: history?.offset ?? Number.NaN,
    fork: { replicationId: history?.older?.id ?? '', offset: history?.older?.offset ?? -1 },
    hasAof: info.get('aof_enabled') === '1',
    keys: sum(databases, /^keys=(\d+)/),
    databases: Object.fromEntries(parseKeyCounts(info)),
    flushCount: sum(['cmdstat_flushall', 'cmdstat_flushdb'], /^calls=(\d+)/),
    ...((isMigrating || sample.hasStrayKeys === true) && { hasStrayKeys: true }),
  };
}
