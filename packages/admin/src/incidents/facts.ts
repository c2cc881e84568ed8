// Reads the timeline as facts: things that held for a period or happened at one time, and their part in an incident.
import type { TimelineEvent } from '@undermoon/broker-api/client';
import { getProblemKey } from '@undermoon/broker-api/internal';

import { isDownCode, PROBLEM_KINDS } from '../status/problem-codes.ts';

/** One occurrence of a problem, or a single event. */
export interface Fact {
  /** A problem code or an event kind. */
  readonly name: string;
  /**
   * - `cause`: a fault of a host or of the control plane.
   * - `symptom`: it can follow from a fault elsewhere, and is an incident of its own if none fits.
   * - `note`: it is part of an incident only if one fits.
   * - `act`: a direct change of a server, which is always an incident of its own.
   */
  readonly part: 'cause' | 'symptom' | 'note' | 'act';
  /** The first of `events`. */
  readonly event: TimelineEvent;
  readonly events: TimelineEvent[];
  /** Unix milliseconds. `end` is `Infinity` while it lasts. */
  readonly start: number;
  end: number;
  readonly subject: string;
  /** The proxy that `subject` is or belongs to. */
  readonly proxy: string | null;
  readonly hosts: readonly string[];
  readonly shards: readonly number[];
  /** Its proxy was drained when it started. */
  isDrained?: boolean;
}

/** The events at which the broker learns of a failure or acts on it. */
const FAILURE_KINDS = new Set([
  'proxy-down',
  'proxy-failed',
  'failover',
  'failover-blocked',
  'master-restarted',
  'shard-recreated',
]);

/** The checks whose warnings are faults. Those of the other checks are advice on the setup, and start no incident. */
const FAULT_CHECKS = new Set(['health', 'memory', 'persistence']);

/** Pairs the starts and ends of problems, and returns all facts in the order of their starts. */
export function listFacts(events: readonly TimelineEvent[]): Fact[] {
  const facts: Fact[] = [];
  const open = new Map<string, Fact>();
  const failed = new Map<string, Fact>();
  const drained = new Set<string | null>();
  for (const event of events) {
    const { kind, problem, proxy, time } = event;
    const key = getProblemKey(event);
    const started = kind.startsWith('problem-') ? open.get(key) : undefined;
    const fact = started ?? toFact(event);
    fact.isDrained ??= drained.has(fact.proxy);
    if (kind === 'proxy-drained') drained.add(proxy);
    else if (kind === 'proxy-undrained' || kind === 'proxy-removed') drained.delete(proxy);
    if (started === undefined) facts.push(fact);
    else started.events.push(event);
    if (kind === 'problem-started') open.set(key, fact);
    else if (started !== undefined && problem !== undefined) {
      started.end = Math.max(started.start, problem.startedAt + (problem.durationMs ?? 0));
      open.delete(key);
    }
    // A proxy that fails again must have been back in between, even if no event says so.
    const endsPreviousFailure =
      ['proxy-recovered', 'proxy-removed', 'proxy-added', 'proxy-failed'].includes(kind) ||
      (kind === 'problem-ended' && problem?.code === 'PROXY_FAILED');
    const failure = failed.get(fact.subject);
    if (endsPreviousFailure && failure?.end === Infinity && failure.start <= fact.end)
      failure.end = time;
    if (kind === 'proxy-failed' && proxy !== null) failed.set(proxy, fact);
  }
  return facts.toSorted((a, b) => a.start - b.start);
}

/** Checks whether a fact says that a component does not respond. */
export function isFailure({ name }: Fact): boolean {
  return isDownCode(name) || FAILURE_KINDS.has(name);
}

/** Checks for the state in which a component stays after the system has stopped using it. */
export function isAftermath({ name }: Fact): boolean {
  return name === 'PROXY_FAILED' || name === 'proxy-failed' || name === 'SPARE_UNREACHABLE';
}

/** Returns what a problem said, without the time that its event adds and without a final period. */
export function getProblemText({ kind, message }: Pick<TimelineEvent, 'kind' | 'message'>): string {
  return (kind.startsWith('problem-') ? message.replace(/^.*?: /, '') : message).replace(/\.$/, '');
}

function toFact(event: TimelineEvent): Fact {
  const { kind, time, problem, proxy, host, shard } = event;
  const common = { event, events: [event] };
  if (problem === undefined) {
    return {
      ...common,
      name: kind,
      // The report that a drained proxy is down has the severity `info`, and starts no incident.
      part:
        FAILURE_KINDS.has(kind) &&
        proxy !== null &&
        !(kind === 'proxy-down' && event.severity === 'info')
          ? 'cause'
          : 'note',
      start: time,
      end: kind === 'proxy-failed' ? Infinity : time,
      subject: proxy ?? event.server ?? '',
      proxy,
      hosts: host === undefined ? [] : [host],
      shards: shard === undefined ? [] : [shard],
    };
  }
  // A problem cannot start after it was recorded, but `startedAt` may come from a proxy whose clock is ahead.
  const start = Math.min(problem.startedAt, time);
  return {
    ...common,
    name: kind.startsWith('problem-') ? problem.code : kind,
    part: classifyProblem(event, problem),
    start,
    end: start + (problem.durationMs ?? Infinity),
    subject: problem.subject,
    proxy: problem.proxy ?? null,
    hosts: problem.hosts ?? [],
    shards: problem.shards ?? [],
  };
}

function classifyProblem(
  { kind, severity, cluster }: TimelineEvent,
  { code, hosts = [] }: NonNullable<TimelineEvent['problem']>,
): Fact['part'] {
  if (kind === 'direct-change') return 'act';
  if (kind === 'commands-failed' || code === 'RECENT_DATA_LOSS') return 'note';
  if (isDownCode(code)) return 'cause';
  const { check = 'health', isSymptom = false } = PROBLEM_KINDS.get(code) ?? {};
  if (severity !== 'critical' && !FAULT_CHECKS.has(check)) return 'note';
  // A problem of a cluster that names no host has its cause elsewhere.
  return isSymptom || (hosts.length === 0 && cluster !== null) ? 'symptom' : 'cause';
}
