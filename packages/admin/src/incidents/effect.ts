import { formatDuration, groupBy } from '@undermoon/runtime';

import { sum } from '../status/collect/rates.ts';
import { nameShards } from '../status/describe/shard-texts.ts';
import { PROBLEM_KINDS } from '../status/problem-codes.ts';
import { isFailure, type Fact } from './facts.ts';
import type { IncidentEffect, ShardOutage } from './incident.ts';

interface Period extends Omit<ShardOutage, 'durationMs'> {
  readonly start: number;
  readonly end: number;
}

/** Probes confirm an outage within this time. */
const PROBE_DELAY_MS = 15_000;
/** Probes confirm an outage within this time if the broker restarts meanwhile. */
const BROKER_RESTART_MS = 60_000;
/** How much longer than the probes a proxy may take to reach a new master. One that takes longer was cut off itself. */
const ROUTING_DELAY_MS = 5000;
/** The states of a master in which commands fail. */
const BLOCKING_CODES = /^(?:MASTER_|MEMORY_FULL|SERVER_(?:BUSY|LOADING|LOGIN_REJECTED))/;

const FAILURES = {
  all: 'be read or written',
  reads: 'be read',
  writes: 'be written',
};

/**
 * Returns what the facts of an incident have meant for clients, and when. If it never began, `start` is `Infinity` and `end` is `-Infinity`.
 * @param overlapsOutage Whether one of its shards was unavailable meanwhile, even if that is part of another incident.
 */
export function findEffect(
  facts: readonly Fact[],
  overlapsOutage: boolean,
): {
  effect: IncidentEffect;
  start: number;
  end: number;
} {
  const periods = listPeriods(facts);
  const byShard = groupBy(periods, ({ cluster, shard, access }) => `${cluster} ${shard} ${access}`);
  const outages = [...byShard.values()].map((own): ShardOutage => {
    const [{ cluster, shard, access, isInferred }] = own;
    return { cluster, shard, access, durationMs: sumDurations(own), isInferred };
  });
  const failedCommands = sum(facts.map(({ event }) => event.problem?.count ?? 0));
  const losses = [...new Set(facts.flatMap((fact) => describeLoss(fact, facts) ?? []))];
  const trafficProblems = facts.filter(({ name }) => PROBLEM_KINDS.get(name)?.trafficEffect);
  const symptoms = trafficProblems.flatMap(
    ({ name }) => PROBLEM_KINDS.get(name)?.trafficEffect ?? [],
  );
  const parts = [
    ...describeOutages(outages),
    ...(failedCommands > 0
      ? [`at least ${failedCommands} command${failedCommands === 1 ? '' : 's'} failed`]
      : []),
    ...(outages.length + failedCommands === 0 ? new Set(symptoms) : []),
    ...losses,
  ];
  // A lost replica can be the reason why the failover of another incident is blocked.
  if (parts.length === 0 && overlapsOutage)
    parts.push('this overlaps with an outage of the same shard, which is listed separately');
  // After a critical event, "none" would claim too much, because probes miss an outage of a few seconds.
  if (parts.length === 0 && facts.some(({ event }) => event.severity === 'critical'))
    parts.push('no effect on clients was observed');
  const end = Math.max(...(periods.length > 0 ? periods : trafficProblems).map((each) => each.end));
  const start = Math.min(...periods.map((each) => each.start));
  const summary = parts.join('; ') || 'none';
  return { effect: { outages, failedCommands, losses, summary }, start, end };
}

/**
 * Lists the periods in which shards were unavailable. Failed probes are the best evidence. Otherwise, a period is inferred
 * from a failover, which can be over before a probe notices it, or taken from what the proxies remember.
 */
function listPeriods(facts: readonly Fact[]): Period[] {
  const toPeriods = ({ event, start, end }: Fact, shards: readonly (number | null)[]): Period[] =>
    shards.map((shard) => {
      const access = event.problem?.access ?? 'all';
      return { cluster: event.cluster ?? '', shard, access, start, end, isInferred: false };
    });
  const probed = facts.flatMap((fact) =>
    fact.event.problem?.access
      ? toPeriods({ ...fact, start: findStart(fact, facts) }, fact.shards)
      : [],
  );
  const down = facts.flatMap((fact) =>
    fact.name === 'outage' || fact.name === 'SLOTS_DOWN' ? toPeriods(fact, [null]) : [],
  );
  const onset = Math.min(...facts.filter(isFailure).map(({ start }) => start));
  const inferred = facts
    .filter(
      (fact) =>
        PROBLEM_KINDS.get(fact.name)?.stopsShard === true ||
        ['shard-recreated', 'master-restarted'].includes(fact.name) ||
        (fact.name === 'failover' && !isPlanned(facts)),
    )
    .flatMap((fact) => toPeriods(fact, fact.shards))
    .filter(
      ({ cluster, shard }) =>
        !probed.some((each) => each.cluster === cluster && each.shard === shard),
    )
    .map((period) => {
      const starts = down.filter(({ end }) => end >= onset).map(({ start }) => start);
      return { ...period, start: Math.min(period.start, onset, ...starts), isInferred: true };
    });
  const named = [...probed, ...inferred];
  // An outage lasts until the proxies have reached the new master too.
  const extend = (period: Period): Period => {
    const ends = down.flatMap(({ cluster, end }) =>
      cluster === period.cluster && end <= period.end + ROUTING_DELAY_MS ? end : [],
    );
    return period.access === 'all' ? { ...period, end: Math.max(period.end, ...ends) } : period;
  };
  return [
    ...named.map(extend),
    ...down.filter(({ cluster }) => named.every((each) => each.cluster !== cluster)),
  ];
}

/** Returns when a probed outage began. Probes come seconds apart, so failed commands or the master's state can show it earlier. */
function findStart({ event, start, shards }: Fact, facts: readonly Fact[]): number {
  const earlier = facts.filter((other) => {
    if (other.end < start || other.event.cluster !== event.cluster) return false;
    if (other.name === 'commands-failed') return other.start >= start - PROBE_DELAY_MS;
    return (
      BLOCKING_CODES.test(other.name) &&
      other.event.severity === 'critical' &&
      other.start >= start - BROKER_RESTART_MS &&
      shards.every((shard) => other.shards.includes(shard))
    );
  });
  return Math.min(start, ...earlier.map((other) => other.start));
}

/** Checks whether an administrator took a component out of service before anything was wrong with it. */
export function isPlanned(facts: readonly Fact[]): boolean {
  const first = facts.find(({ part }) => part === 'cause');
  return first !== undefined && first.event.actor !== null;
}

/** Adds up periods, counting overlaps once. Returns `null` if one has not ended. */
function sumDurations(periods: readonly Period[]): number | null {
  let total = 0;
  let coveredUntil = -Infinity;
  for (const { start, end } of periods.toSorted((a, b) => a.start - b.start)) {
    if (end === Infinity) return null;
    total += Math.max(0, end - Math.max(start, coveredUntil));
    coveredUntil = Math.max(coveredUntil, end);
  }
  return total;
}

function describeOutages(outages: readonly ShardOutage[]): string[] {
  const groups = groupBy(outages, (each) =>
    [each.cluster, each.access, each.durationMs === null].join(),
  );
  return [...groups.values()].map((group) => {
    const [{ cluster, access, durationMs }] = group;
    const ids = group.flatMap(({ shard }) => shard ?? []).toSorted((a, b) => a - b);
    const subject = `${ids.length === 0 ? 'some slots' : nameShards(ids.map((id) => ({ id })))} of ${cluster}`;
    if (durationMs === null) return `${subject} cannot ${FAILURES[access]}`;
    const seconds = group.map((each) => Math.round((each.durationMs ?? 0) / 1000));
    const longest = Math.max(...seconds);
    const isInferred = group.some((each) => each.isInferred);
    if (longest === 0) return `${subject} could not ${FAILURES[access]} for an unknown time`;
    const bound = Math.min(...seconds) < longest ? 'up to ' : isInferred ? 'at least ' : '';
    return `${subject} could not ${FAILURES[access]} for ${bound}${formatDuration(longest * 1000)}`;
  });
}

function describeLoss({ name, event, shards }: Fact, facts: readonly Fact[]): string | null {
  const shard = shards.length === 0 ? 'the shard' : `shard ${shards.join()}`;
  if (name === 'shard-recreated') return `all data of ${shard} was lost`;
  if (name === 'master-restarted') return `unsaved writes to ${shard} may have been lost`;
  if (name === 'direct-change') {
    const isFlush = event.problem?.code.startsWith('FLUSH');
    return isFlush ? `keys of ${shard} were deleted` : null;
  }
  if (name !== 'failover') return null;
  if (event.severity === 'critical') return 'writes may have been lost in a forced failover';
  if (event.loss !== undefined) return `${event.loss} may have been lost`;
  const isLossy = event.durability === 'async' && !isPlanned(facts);
  return isLossy ? 'the last writes may have been lost (durability async)' : null;
}
