// Nothing configures how many brokers and coordinators there should be, so the leader remembers those it has seen.
// Time is counted in its own surveys: while it is stalled or cannot reach etcd, no member is declared down.
import type { ControlMember } from '@undermoon/broker-api';
import { REPORTERS_MAX } from './failure-reports.ts';

/** A member with counters that are not persisted. */
export interface TrackedMember extends ControlMember {
  /** Consecutive surveys in which it was absent. */
  misses?: number;
  /** The survey in which it first appeared. Absent once it has replaced another member. */
  joinedAt?: number | undefined;
  /** If it is down before this survey, it is forgotten. */
  leavesBy?: number;
}

const MISSES_MAX = 4;
/** Its last request keeps a stopped coordinator listed for up to this many surveys. */
const LINGER_SURVEYS = 2;
const LEAVE_SURVEYS = 30;

/**
 * Merges survey number `now` into the known members. It lists all etcd members, but only running brokers and
 * coordinators. One that is down is forgotten if another has started since, or if its host has just left etcd.
 * @param leaseSurveys The number of surveys for which its lease keeps a stopped broker listed.
 */
export function updateMembers(
  known: readonly TrackedMember[],
  survey: readonly ControlMember[],
  now: number,
  leaseSurveys: number,
): TrackedMember[] {
  const removed = known.filter((each) => each.kind === 'etcd' && !findSame(survey, each));
  const added = survey
    .filter((each) => !findSame(known, each))
    .map((each): TrackedMember => ({ ...each, isUp: true, joinedAt: now }));
  const members = [...known, ...added].slice(-REPORTERS_MAX).flatMap((old): TrackedMember[] => {
    const found = findSame(survey, old) ?? { ...old, isUp: false };
    const { host, isUp } = found;
    const misses = isUp ? 0 : (old.misses ?? 0) + 1;
    const member = { ...old, ...found, misses, isUp: isUp || (old.isUp && misses < MISSES_MAX) };
    if (removed.some((each) => each.host === host)) member.leavesBy = now + LEAVE_SURVEYS;
    return removed.includes(old) ? [] : [member];
  });
  return members.filter(({ kind, isUp, misses = 0, joinedAt = 0, leavesBy = 0 }) => {
    if (isUp || kind === 'etcd') return true;
    const since = Math.max(
      joinedAt,
      now - misses - (kind === 'broker' ? leaseSurveys : LINGER_SURVEYS),
    );
    const successor = members.find((each) => each.kind === kind && (each.joinedAt ?? 0) > since);
    if (successor) successor.joinedAt = undefined;
    return !successor && now >= leavesBy;
  });
}

function findSame(members: readonly ControlMember[], { kind, name }: ControlMember) {
  return members.find((each) => each.kind === kind && each.name === name);
}
