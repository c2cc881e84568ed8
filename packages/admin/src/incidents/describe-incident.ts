// Tells the story of one group of facts. It says that something is back only if an event says so.
import type { TimelineEvent } from '@undermoon/broker-api/client';
import { formatDuration, nameSome } from '@undermoon/runtime';

import { findEffect, isPlanned } from './effect.ts';
import { getProblemText, isAftermath, isFailure, type Fact } from './facts.ts';
import type { Incident } from './incident.ts';
import { isDownCode, PROBLEM_KINDS } from '../status/problem-codes.ts';

/** The events that put something else in the place of a failed component. */
const REPLACEMENT_KINDS = new Set(['proxy-replaced', 'server-removed', 'shard-recreated']);

/**
 * Describes a group, whose first fact is the one that it was formed around.
 * @param overlapsOutage See `findEffect`.
 */
export function describeIncident(
  group: readonly [Fact, ...Fact[]],
  overlapsOutage: boolean,
): Incident {
  const facts = group.toSorted((a, b) => a.start - b.start);
  const events = facts.flatMap((fact) => fact.events).toSorted((a, b) => a.id - b.id);
  const faults = facts.filter(({ part }) => part !== 'note');
  const found = facts.filter(({ part }) => part === 'cause' || part === 'act');
  const causes = found.length > 0 ? found : [group[0]];
  const { effect, start: effectStart, end: effectEnd } = findEffect(facts, overlapsOutage);
  // A coordinator has reported a proxy, and nothing has followed yet. Such an incident lasts until the report is withdrawn.
  const isSuspected =
    causes.every(({ name }) => name === 'proxy-down') && events.at(-1)?.kind === 'proxy-down';
  const faultEnd = isSuspected ? Infinity : Math.max(...faults.map(({ end }) => end));
  const replacedAt = facts.find(({ name }) => REPLACEMENT_KINDS.has(name))?.start ?? Infinity;
  const causeEnd = isSuspected ? Infinity : Math.max(...causes.map(({ end }) => end));
  const end = effectEnd > -Infinity ? effectEnd : Math.min(replacedAt, causeEnd);
  const startedAt = Math.min(effectStart, ...faults.map(({ start }) => start));
  const hosts = listFaultyHosts(causes);
  const { title, failed } = describeCause(causes, hosts, facts);
  const resolution = [
    ...describeSteps(facts),
    ...describeOutcome(causes, facts, { failed, startedAt, causeEnd }),
  ].join('; ');
  const hasEffect = effect.outages.length + effect.failedCommands + effect.losses.length > 0;
  const isCritical = hasEffect || facts.some((fact) => isHarmful(fact, facts));
  const impact = effect.summary === 'none' ? 'no effect on clients' : effect.summary;
  const resolvedAt = Math.max(startedAt, end, faultEnd);
  return {
    id: events[0]?.id ?? 0,
    severity: isCritical ? 'critical' : 'warning',
    state: end === Infinity ? 'ongoing' : faultEnd === Infinity ? 'mitigated' : 'resolved',
    startedAt,
    endedAt: end === Infinity ? null : Math.max(startedAt, end),
    resolvedAt: resolvedAt === Infinity ? null : resolvedAt,
    hosts,
    clusters: [...new Set(events.flatMap(({ cluster }) => cluster ?? []))],
    title,
    effect,
    resolution,
    summary: [title, impact, resolution]
      .flatMap((text) => (text ? `${capitalize(text)}.` : []))
      .join(' '),
    events,
  };
}

/** Checks for a critical fact that has cost redundancy or made commands fail. A lease that only lapsed for a moment has not. */
function isHarmful({ name, event }: Fact, facts: readonly Fact[]): boolean {
  if (event.severity !== 'critical') return false;
  // Without the control plane, no replica can take over.
  if (name === 'ERROR_RATE_HIGH' || PROBLEM_KINDS.get(name)?.group === 'control-plane') return true;
  return facts.some((fact) => isFailure(fact) || losesCopy(fact));
}

function losesCopy({ name }: Fact): boolean {
  return name === 'replica-out-of-sync' || PROBLEM_KINDS.get(name)?.losesCopy === true;
}

/** Returns the title of an incident, and the names of what went down if that is its cause. */
function describeCause(
  causes: readonly Fact[],
  hosts: readonly string[],
  facts: readonly Fact[],
): { title: string; failed?: readonly string[] } {
  const [first] = causes;
  if (first === undefined) return { title: '' };
  const place = hosts.length === 0 ? '' : ` on host ${hosts.join(' and ')}`;
  if (isPlanned(facts))
    return { title: `Proxy ${first.subject}${place} was failed over by ${first.event.actor}` };
  const down = causes.filter(({ name }) => isDownCode(name));
  // The problems that name what is down. "Marked as failed" does not, because a proxy also gets that mark for a dead server.
  const specific = down.filter((fact) => !isAftermath(fact));
  const other = causes.find((fact) => !isFailure(fact));
  const hasEarlierCause = other !== undefined && specific.every(({ start }) => start > other.start);
  const restart = causes.find(({ name }) => name === 'master-restarted');
  if (!causes.some(isFailure) || (hasEarlierCause && specific.length === 0)) {
    const { event, part } = other ?? first;
    const text = getProblemText(event);
    if (part === 'symptom' && hosts.length === 0) return { title: capitalize(text) };
    return {
      title: hosts.length === 0 ? capitalize(text) : `Host ${hosts.join(' and ')}: ${text}`,
    };
  }
  if (restart !== undefined && specific.length === 0)
    return { title: `Redis server ${restart.event.master}${place} restarted` };
  const known = specific.length > 0 ? specific : down;
  const parts = new Map(
    known.map(({ subject, name }) => [subject, PROBLEM_KINDS.get(name)?.downComponent ?? '']),
  );
  for (const { subject, proxy } of known)
    if (subject !== proxy && proxy !== null && parts.has(proxy)) parts.delete(subject);
  const names = [...parts].map(([subject, noun]) => `${noun} ${subject}`);
  const nouns = new Set(parts.values());
  const hasProxy = specific.length > 0 ? nouns.has('proxy') : causes.some(isAftermath);
  if (hosts.length > 0 && (hasProxy || nouns.size > 1)) {
    const what = names.length > 0 ? nameSome(names) : `proxy ${first.subject}`;
    const verb = isMaintenance(causes) ? 'went down during maintenance' : 'failed';
    const failed = hosts.map((host) => `host ${host}`);
    return { title: `${capitalize(nameSome(failed))} ${verb} (${what})`, failed };
  }
  const master = causes.find(({ event }) => event.master !== undefined)?.event.master;
  if (names.length === 0 && master === undefined)
    return {
      title: `Proxy ${first.subject}${place} was reported as down`,
      failed: [`proxy ${first.subject}`],
    };
  const failed = names.length > 0 ? names : [`master ${master}`];
  return { title: `${capitalize(nameSome(failed))}${place} failed`, failed };
}

/** A broken link names the hosts at both ends. If its target has turned out to be down, the other end is not at fault. */
function listFaultyHosts(causes: readonly Fact[]): string[] {
  const down = new Set(causes.flatMap(({ name, subject }) => (isDownCode(name) ? subject : [])));
  const faults = causes.filter(({ name, subject }) => name !== 'LINK_DOWN' || !down.has(subject));
  return [...new Set(faults.flatMap(({ hosts }) => hosts))];
}

/** Every proxy involved was drained, as for a reboot, and the broker did not have to act. */
function isMaintenance(causes: readonly Fact[]): boolean {
  const own = causes.filter((fact) => fact.proxy !== null && isFailure(fact));
  const isExpected = ({ name, isDrained }: Fact): boolean =>
    isDrained === true && (name === 'proxy-down' || name.endsWith('_UNREACHABLE'));
  return own.length > 0 && own.every(isExpected);
}

function describeSteps(facts: readonly Fact[]): string[] {
  const list = (
    kind: string,
    verb: string,
    getTarget: (event: TimelineEvent) => string | undefined,
  ): string[] => {
    const events = facts.filter(({ name }) => name === kind).map(({ event }) => event);
    if (events.length === 0) return [];
    const targets = nameSome(events.flatMap((event) => getTarget(event) ?? []));
    const actor = events.find((event) => event.actor !== null)?.actor;
    const by = actor && !isPlanned(facts) ? ` (by ${actor})` : '';
    return [`${verb} ${targets || 'other servers'}${by}`];
  };
  const last = (pattern: RegExp): string | undefined =>
    facts.findLast(({ name }) => pattern.test(name))?.name;
  const added = facts.filter(({ name }) => name === 'server-added').length;
  const remedies = facts.filter(
    ({ part, event }) =>
      part === 'note' && event.actor !== null && !event.kind.startsWith('proxy-re'),
  );
  return [
    ...(last(/^failover(?:-(?:un)?blocked)?$/) === 'failover-blocked'
      ? ['the failover is blocked']
      : []),
    ...list('failover', 'failed over', describeFailover),
    ...describeLostReplicas(facts),
    ...(last(/^proxy-evacuated$/) ? ["the proxy's masters switched over to replicas"] : []),
    ...list('shard-recreated', 'recreated empty on', ({ server }) => server),
    ...list('proxy-replaced', 'brought in the spare proxy', ({ replacement }) => replacement),
    ...list(
      'server-added',
      added > 1 ? 'started new replicas on' : 'started a new replica on',
      ({ server }) => server,
    ),
    ...(last(/^(?:spare-missing|proxy-re|server-added)/) === 'spare-missing'
      ? ['no spare was available']
      : []),
    ...remedies.slice(-1).map(({ event }) => {
      const text = getProblemText(event);
      return `${text.charAt(0).toLowerCase()}${text.slice(1)} (by ${event.actor})`;
    }),
  ];
}

/** An event that summarizes many failovers names no shard. */
function describeFailover({ shard, replica }: TimelineEvent): string {
  return `${shard === undefined ? '' : `shard ${shard} `}to ${replica ?? 'other servers'}`;
}

/** Names the shards that kept their master in a failure, but not all of their replicas. */
function describeLostReplicas(facts: readonly Fact[]): string[] {
  const listShards = (kind: string): number[] =>
    facts.flatMap(({ name, shards }) => (name === kind ? shards : []));
  const failedOver = new Set(listShards('failover'));
  const shards = [...new Set(listShards('replica-out-of-sync'))].filter(
    (id) => !failedOver.has(id),
  );
  if (shards.length === 0 || !facts.some(isFailure)) return [];
  return [`${nameSome(shards.map((id) => `shard ${id}`))} lost a replica`];
}

function describeOutcome(
  causes: readonly Fact[],
  facts: readonly Fact[],
  {
    failed,
    startedAt,
    causeEnd,
  }: { failed: readonly string[] | undefined; startedAt: number; causeEnd: number },
): string[] {
  if (causes.every(({ part }) => part === 'act')) return [];
  // The steps before this name other servers, so "it" would seem to mean one of those.
  const wentDown = failed !== undefined;
  const names = failed ?? [...new Set(causes.filter(isFailure).map(({ subject }) => subject))];
  const all = nameSome(names) || 'the affected component';
  const some = names.length > 1 ? `at least one of ${all}` : all;
  const hasProblem = causes.some(({ name, end }) => isDownCode(name) && end === Infinity);
  if (causeEnd === Infinity) {
    const isDown = causes.some(
      (fact) => fact.end === Infinity && !/^proxy.failed$/i.test(fact.name),
    );
    if (!wentDown && !hasProblem) return ['the problem continues'];
    return [`${some} is still ${wentDown && isDown ? 'down' : 'out of service'}`];
  }
  const after = `after ${formatDuration(Math.max(1000, Math.round((causeEnd - startedAt) / 1000) * 1000))}`;
  const removal = facts.findLast(({ name }) => name === 'proxy-removed')?.event;
  const final = causes
    .filter(({ event }) => event.problem !== undefined)
    .toSorted((a, b) => a.end - b.end)
    .at(-1)
    ?.events.at(-1);
  const left = facts.find(({ part, end }) => part === 'symptom' && end === Infinity);
  const rest = left === undefined ? [] : [getProblemText(left.event)];
  if (removal !== undefined || final?.problem?.isRemoved)
    return [
      `${some} was removed ${after}${removal?.actor ? ` (by ${removal.actor})` : ''}`,
      ...rest,
    ];
  const isBack = facts.some(({ name }) => name === 'proxy-recovered');
  if (!isBack && final?.kind === 'problem-changed') return [`another problem followed ${after}`];
  if (isBack || final !== undefined)
    return [`${wentDown || isBack ? `${all} came back` : 'the problem ended'} ${after}`, ...rest];
  // `proxy-up` also follows a failover, so it means a false alarm only if the report was the only cause.
  const isWithdrawn =
    causes.every(({ name }) => name === 'proxy-down') && facts.at(-1)?.name === 'proxy-up';
  return isWithdrawn ? ['the report was withdrawn', ...rest] : rest;
}

function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
