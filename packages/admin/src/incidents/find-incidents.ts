// Groups the timeline by cause. Causes are grouped first, by component and host. Everything else then joins the group
// that fits it best in place and time, so the order in which things were noticed does not matter.
import type { TimelineEvent } from '@undermoon/broker-api/client';

import { PROBLEM_KINDS } from '../status/problem-codes.ts';
import { describeIncident } from './describe-incident.ts';
import { isAftermath, isFailure, listFacts, type Fact } from './facts.ts';
import type { Incident } from './incident.ts';

/** Periods that are this close count as one. */
const GAP_MS = 10_000;
/** One poll of the proxies, by which the times of simultaneous things can differ. */
const SKEW_MS = 2000;
/** The consequences of a change are noticed within this time. It can also be noticed this much later than they are. */
const CONSEQUENCE_MS = 30_000;
/** The components of a host that fails are all noticed within this time. */
const ONSET_MS = 60_000;

/** What the system does after a failure, to one shard. */
const REPAIR_KINDS = /^(?:replica-|server-|shard-removed|shape-replanned)/;
/** What coordinators do about a proxy that accepts no clients. */
const PORT_KINDS = /^proxy-(?:unusable|evacuated)$/;
/** What can end a problem of a cluster. */
const REMEDY_KINDS = /^(?:config-changed|user-|cluster-deleted|metadata-restored|roles-adopted)/;

type Group = [Fact, ...Fact[]];

/**
 * Derives one incident per cause from the events of a timeline, which must be oldest first. The result is oldest first
 * too. Each event is in at most one incident, and ordinary changes are in none. Pass the whole timeline, because an
 * incident is told only as far as its events are there.
 */
export function findIncidents(events: readonly TimelineEvent[]): Incident[] {
  const facts = listFacts(events);
  const groups: Group[] = [];
  const add = (fact: Fact, group: Group | undefined): void =>
    void (group ? group.push(fact) : groups.push([fact]));
  for (const fact of facts.filter(({ part }) => part === 'cause'))
    add(
      fact,
      groups.findLast((group) => hasSameCause(fact, group)),
    );
  const failureGroups = groups.filter((group) => group.some(isFailure));
  for (const group of groups.filter(([first]) => first.hosts.length === 0 && !isFailure(first))) {
    // A problem of the control plane is a symptom if one of its members was lost at that time, as during an election.
    const symptom: Fact = { ...group[0], part: 'symptom' };
    const owner = failureGroups.find((each) =>
      each.some((fact) => isLostMember(fact, symptom.start) && !areUnrelated(symptom, fact)),
    );
    if (owner === undefined) continue;
    owner.push(...group.map((fact): Fact => ({ ...fact, part: 'symptom' })));
    groups.splice(groups.indexOf(group), 1);
  }
  for (const fact of facts) if (fact.part === 'act') groups.push([fact]);
  // Commands start to fail before the outage is found, so they are placed last.
  const isBurst = ({ name }: Fact): number => Number(name === 'commands-failed');
  const rest = facts.filter(({ part }) => part === 'symptom' || part === 'note');
  for (const fact of rest.toSorted((a, b) => isBurst(a) - isBurst(b))) {
    const group = findBestGroup(fact, groups);
    if (group !== undefined || fact.part === 'symptom') add(fact, group);
  }
  const outages = facts.filter(({ event }) => event.problem?.access);
  return groups
    .map((group) => describeIncident(group, overlapsOutage(group, outages)))
    .toSorted((a, b) => a.startedAt - b.startedAt || a.id - b.id);
}

/** Checks whether a shard was unavailable while one of its components in this group was down. */
function overlapsOutage(group: Group, outages: readonly Fact[]): boolean {
  return group
    .filter(isFailure)
    .some((fact) =>
      outages.some(
        (outage) => sharesShard(fact, outage) && fact.start < outage.end && outage.start < fact.end,
      ),
    );
}

function hasSameCause(fact: Fact, group: Group): boolean {
  const isOnset = fact.start - group[0].start <= ONSET_MS;
  // A failure starts its own incident, even if its component has long had a lesser problem.
  if (isFailure(fact) && !isOnset && !isAftermath(fact) && !group.some(isFailure)) return false;
  return group.some((earlier) => {
    const isRelated = fact.subject === earlier.subject || fact.proxy === earlier.subject;
    const isParent = fact.subject === earlier.proxy;
    if (fact.start > earlier.end + GAP_MS || areUnrelated(fact, earlier)) return false;
    // The broker's events name only the proxy. They belong to an old problem of one of its servers only if the shard matches.
    const isSameShardEvent = fact.event.problem === undefined && sharesShard(fact, earlier);
    const isLate = isAftermath(fact) || isSameShardEvent;
    if (isRelated || (isParent && (isOnset || (isLate && !isAftermath(earlier))))) return true;
    // A problem without a proxy, as of a link or a clock, is about the host as a whole.
    const isHostWide = [fact, earlier].some(({ proxy }) => proxy === null);
    const isAlike = fact.name === earlier.name || (isFailure(fact) && isFailure(earlier));
    if (!isOnset || !(isAlike || isHostWide)) return false;
    return sharesHost(fact, earlier) || fact.hosts.length + earlier.hosts.length === 0;
  });
}

/** Checks whether one of two facts is a warning that has nothing to do with the other, even in the same place. */
function areUnrelated(a: Fact, b: Fact): boolean {
  return isUnrelatedWarning(a, b) || isUnrelatedWarning(b, a);
}

function isUnrelatedWarning(fact: Fact, other: Fact): boolean {
  const kind = PROBLEM_KINDS.get(fact.name);
  if (kind === undefined || fact.event.severity === 'critical' || fact.name === other.name)
    return false;
  if (REMEDY_KINDS.test(other.name)) return false;
  if (kind.isIndependent)
    return kind.check === 'health' || kind.check !== PROBLEM_KINDS.get(other.name)?.check;
  // A consequence is noticed at most a few polls before its cause. Only links are checked less often.
  const isConsequence = fact.part !== 'cause' || kind.trafficEffect !== undefined;
  const isFault = other.part === 'cause' || other.event.severity === 'critical';
  return (
    isConsequence && isFault && other.name !== 'LINK_DOWN' && fact.start < other.start - GAP_MS
  );
}

function isLostMember({ name, start }: Fact, time: number): boolean {
  const isMember = ['ETCD_MEMBER_DOWN', 'BROKER_DOWN', 'COORDINATOR_DOWN'].includes(name);
  return isMember && Math.abs(start - time) <= ONSET_MS;
}

function findBestGroup(fact: Fact, groups: readonly Group[]): Group | undefined {
  let best: { group?: Group; rank: number } = { rank: 0 };
  for (const group of groups) {
    if (group.every((other) => other.part === 'note' || areUnrelated(fact, other))) continue;
    const rank = Math.max(...group.map((other) => rankFit(fact, other)));
    const isLater = group[0].start >= (best.group?.[0].start ?? 0);
    if (rank > best.rank || (rank > 0 && rank === best.rank && isLater)) best = { group, rank };
  }
  return best.group;
}

/**
 * Returns how well `other` explains a symptom or a note: about 6 for the same component, 4 for the same shard, 3 for the
 * same host, 2 for the same cluster, 1 for the same time only, and 0 if it does not.
 */
function rankFit(fact: Fact, other: Fact): number {
  const { name, event, start } = fact;
  // Coordinators can act on a closed port before the broker has made a problem of it.
  const leadMs = PORT_KINDS.test(name) ? CONSEQUENCE_MS : 0;
  if (start > other.end + GAP_MS || fact.end < other.start - SKEW_MS - leadMs) return 0;
  if (other.part === 'act' && (start < other.start - SKEW_MS || !sharesShard(fact, other)))
    return 0;
  const isSameCluster = event.cluster !== null && event.cluster === other.event.cluster;
  if (event.problem === undefined) {
    // What happens to a failed component belongs to its incident, however much later.
    const isOwn =
      name === 'server-removed'
        ? fact.subject === other.subject ||
          (other.subject === other.proxy && sharesHost(fact, other))
        : name.startsWith('replica-')
          ? fact.proxy === other.subject && isFailure(other)
          : !REPAIR_KINDS.test(name) && fact.proxy !== null && fact.proxy === other.proxy;
    if (isOwn && other.part === 'cause' && start >= other.start - leadMs) return 6;
    if (REMEDY_KINDS.test(name)) {
      const hasEnded = start > other.start && start <= other.end && other.end - start <= GAP_MS;
      return hasEnded && other.part !== 'note' && event.cluster === other.event.cluster ? 1 : 0;
    }
    if (!REPAIR_KINDS.test(name)) return 0;
  }
  if (!canExplain(other, start)) return 0;
  // A cause fits better than another symptom, and what still lasts better than what is over.
  const bonus =
    (other.part === 'cause' || other.part === 'act' ? 0.5 : 0) -
    (start > other.end + SKEW_MS ? 0.75 : 0);
  if (sharesShard(fact, other)) return 4 + bonus + (sharesHost(fact, other) ? 0.2 : 0);
  const isRepair = /^(?:proxy-replaced|proxy-recovered|server-)/.test(other.name);
  if (other.part === 'note' && !isRepair) return 0;
  if (name === 'commands-failed' && other.name === 'SHARD_UNAVAILABLE' && isSameCluster) return 4;
  const isSevere = isFailure(other) || isRepair || other.event.severity === 'critical';
  if (sharesHost(fact, other) && (isSevere || name === other.name)) return 3 + bonus;
  const isAdvice = fact.part === 'note' && event.cluster === null;
  if (!isSevere || isAdvice) return 0;
  // A shard suffers only from what concerns it or its whole cluster.
  const isClusterWide =
    other.shards.length === 0 && (isRepair || other.event.problem !== undefined);
  const fitsAnyShard = fact.shards.length === 0 || name.startsWith('PROXY_');
  if (isSameCluster && (fitsAnyShard || isClusterWide)) return 2 + bonus;
  const isControlPlane = other.hosts.length === 0 && other.event.cluster === null;
  return isControlPlane || (event.cluster === null && fact.part === 'symptom') ? 1 + bonus : 0;
}

/** Checks whether a fact can explain something at `time`. A lasting warning, as of a dead host, can only near its start or end. */
function canExplain(fact: Fact, time: number): boolean {
  if (time < fact.start - CONSEQUENCE_MS) return false;
  const isAcute = fact.event.severity === 'critical' || fact.part === 'symptom';
  return isAcute || time - fact.start <= CONSEQUENCE_MS || fact.end - time <= GAP_MS;
}

function sharesHost(a: Fact, b: Fact): boolean {
  return a.hosts.some((host) => b.hosts.includes(host));
}

function sharesShard(a: Fact, b: Fact): boolean {
  return a.event.cluster === b.event.cluster && a.shards.some((shard) => b.shards.includes(shard));
}
