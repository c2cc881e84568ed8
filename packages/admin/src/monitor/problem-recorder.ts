// Turns the list of problems into timeline events. The broker drops those that it already has, so any broker may submit
// what it has seen, and submit it again after a failure.
import type { MonitorHost, ProblemEvent, TimelineEvent } from '@undermoon/broker-api/client';
import { getProblemKey } from '@undermoon/broker-api/internal';
import { formatDuration, groupBy } from '@undermoon/runtime';

import { getProblemText } from '../incidents/facts.ts';
import { isDownCode, type ProblemCode } from '../status/problem-codes.ts';
import type { Problem } from '../status/problem.ts';
import type { ProxyStatus } from '../status/snapshot.ts';
import type { MonitorView } from '../status/view.ts';
import { FailedCommands } from './failed-commands.ts';
import { ProblemLocator } from './problem-place.ts';

/** A problem must be seen for this long, which takes at least two polls. */
const START_MS = 1500;
/** How long a broken link must be seen. It outlasts two checks, because a single one can time out on a busy machine. */
const LINK_START_MS = 6000;
/** A problem has ended once it stays away for this long. The time doubles with each end after the second in an hour. */
const END_MS = 5000;
const FLAPPING_WINDOW_MS = 3_600_000;
/** A broker that takes over needs this long to find the problems that are derived from rates. */
const TAKEOVER_MS = 10_000;
/** A follower keeps what it saw without its storage for this long, in case it is elected. */
const ELECTION_MS = 60_000;
/** Limits the events of a mass failure, and the memory while nothing can be saved. */
const EPISODES_PER_CODE_MAX = 20;

/** One occurrence of a problem. */
interface Episode {
  readonly key: string;
  readonly start: ProblemEvent;
  isRecorded: boolean;
  hasLasted: boolean;
  /** When it was first missed, and when that counts as its end. */
  absence: {
    readonly since: number;
    readonly until: number;
    readonly isInherited?: boolean;
  } | null;
}

/** Records the start and the end of every warning and critical problem, the commands that failed meanwhile, and what proxies remember. */
export class ProblemRecorder {
  readonly #host: Pick<MonitorHost, 'state' | 'getRole' | 'recordProblems'>;
  readonly #episodes = new Set<Episode>();
  readonly #failed = new FailedCommands();
  #recordedReports = new Set<string>();
  #timeline: readonly TimelineEvent[] | undefined;
  #past: ReadonlyMap<string, readonly TimelineEvent[]> = new Map();
  #storageDownAt = -Infinity;
  #isSaving = false;

  constructor(host: Pick<MonitorHost, 'state' | 'getRole' | 'recordProblems'>) {
    this.#host = host;
  }

  /** Saves what has changed in one write, or keeps it until the storage is back. */
  async update(view: MonitorView, monotonicMs: number): Promise<void> {
    const { time, brokerError } = view;
    const isActive = this.#host.getRole() === 'active';
    if (brokerError !== null) this.#storageDownAt = time;
    if (!isActive && time - this.#storageDownAt > ELECTION_MS) return this.#episodes.clear();
    const locator = new ProblemLocator(view.snapshot);
    const proxies = view.snapshot?.proxies ?? [];
    this.#track(view, locator);
    this.#failed.update(proxies, { time, monotonicMs }, (since) =>
      [...this.#episodes].some(
        ({ start }) => start.severity === 'critical' || start.problem.startedAt >= since,
      ),
    );
    if (!isActive || brokerError !== null || this.#isSaving) return;
    const started = [...this.#episodes].filter((each) => each.hasLasted && !each.isRecorded);
    const ended = [...this.#episodes].filter((each) => hasEnded(each, time));
    const reports = [...listOutages(proxies, time), ...listDirectChanges(proxies, locator)];
    const failures = [...this.#failed.events];
    const events = [
      ...started.map(({ start }) => start),
      ...ended.map((episode) => describeEnd(episode, this.#findSuccessor(episode), locator)),
      ...failures,
      ...reports.filter((report) => !this.#recordedReports.has(getReportKey(report))),
    ].toSorted((a, b) => getTime(a) - getTime(b));
    if (events.length === 0) return;
    this.#isSaving = true;
    const isSaved = await this.#host.recordProblems(events);
    this.#isSaving = false;
    if (!isSaved) return;
    for (const episode of started) episode.isRecorded = true;
    for (const episode of ended) this.#episodes.delete(episode);
    for (const event of failures) this.#failed.events.delete(event);
    this.#recordedReports = new Set(reports.map(getReportKey));
  }

  /** Finds the problem that has taken the place of one that is gone, or that hides it. */
  #findSuccessor({ key, start, absence }: Episode): ProblemEvent | undefined {
    const { subject, proxy, access, shards = [] } = start.problem;
    const since = absence?.since ?? 0;
    const others = [...this.#episodes].filter((each) => each.key !== key && each.hasLasted);
    return others.find(({ start: { problem: other }, absence: end }) => {
      if (other.startedAt > since + END_MS || (end !== null && end.since <= since)) return false;
      if (isDownCode(other.code)) return other.subject === subject || other.subject === proxy;
      // A component that has another problem is no longer down.
      if (isDownCode(start.problem.code) || other.startedAt < since) return false;
      if (other.subject !== subject) return false;
      if (access === undefined) return subject !== start.cluster;
      return other.access !== undefined && shards.every((shard) => other.shards?.includes(shard));
    })?.start;
  }

  // The timeline is immutable, and changes far less often than it is polled.
  #groupPastEvents(): ReadonlyMap<string, readonly TimelineEvent[]> {
    const { timeline } = this.#host.state();
    if (timeline !== this.#timeline) {
      const events = timeline?.filter(({ kind }) => kind.startsWith('problem-'));
      this.#past = groupBy(events ?? [], getProblemKey);
      this.#timeline = timeline;
    }
    return this.#past;
  }

  #track(view: MonitorView, locator: ProblemLocator): void {
    const { time, problems } = view;
    const past = this.#groupPastEvents();
    const known = new Set([...this.#episodes].map(({ key }) => key));
    // Continues the problems whose start another broker has recorded.
    for (const [key, events] of past) {
      const last = events.at(-1);
      if (last?.problem?.durationMs !== null || known.has(key)) continue;
      const start = { ...last, kind: 'problem-started', problem: last.problem } as const;
      const absence = { since: time, until: time + TAKEOVER_MS, isInherited: true };
      this.#episodes.add({ key, start, isRecorded: true, hasLasted: true, absence });
    }
    // A server that is dropped from its shard is as down as before, although that is no longer a warning.
    const isFollowed = ({ code, subject }: Problem): boolean =>
      isDownCode(code) &&
      [...this.#episodes].some(({ start }) => start.problem.subject === subject);
    // An outage starts at its first failed probe, seconds before it is confirmed, unless an open episode covers that time.
    const getStart = ({ code, subject, failures = [] }: Problem): number =>
      failures.length > 0 &&
      [...this.#episodes].every(
        ({ start: { problem } }) => problem.code !== code || problem.subject !== subject,
      )
        ? Math.min(time, ...failures.map(({ since }) => since))
        : time;
    const starts = problems
      .filter((problem) => problem.severity !== 'info' || isFollowed(problem))
      .map((problem) => describeStart(problem, getStart(problem), locator));
    const current = new Map(starts.map((start) => [getProblemKey(start), start]));
    for (const episode of this.#episodes) {
      if (hasEnded(episode, time)) continue;
      if (current.delete(episode.key)) {
        episode.absence = null;
        const { code, startedAt } = episode.start.problem;
        episode.hasLasted ||= time - startedAt >= (code === 'LINK_DOWN' ? LINK_START_MS : START_MS);
      } else if (episode.hasLasted) {
        const recent = past
          .get(episode.key)
          ?.filter(
            (event) => event.kind !== 'problem-started' && time - event.time < FLAPPING_WINDOW_MS,
          );
        const holdMs = END_MS * 2 ** Math.max(0, (recent?.length ?? 0) - 2);
        episode.absence ??= { since: time, until: time + holdMs };
      } else this.#episodes.delete(episode);
    }
    for (const [key, start] of current) {
      const alike = [...this.#episodes].filter(
        (each) => each.start.problem.code === start.problem.code,
      );
      if (alike.length >= EPISODES_PER_CODE_MAX) continue;
      this.#episodes.add({ key, start, isRecorded: false, hasLasted: false, absence: null });
    }
  }
}

function getReportKey({ message, problem }: ProblemEvent): string {
  return `${problem.startedAt} ${message}`;
}

function getTime({ kind, problem }: ProblemEvent): number {
  return problem.startedAt + (kind.startsWith('problem-') ? (problem.durationMs ?? 0) : 0);
}

function hasEnded({ absence }: Episode, time: number): boolean {
  return absence !== null && time >= absence.until;
}

function formatTimeOfDay(time: number): string {
  return `${new Date(time).toISOString().slice(11, 19)} UTC`;
}

function describeStart(found: Problem, startedAt: number, locator: ProblemLocator): ProblemEvent {
  const { code, subject, severity, cluster, message, access } = found;
  const place = { ...locator.locate(found), ...(access && { access }) };
  const problem = { code, subject, startedAt, durationMs: null, ...place };
  const text = `Since ${formatTimeOfDay(startedAt)}: ${message}.`;
  return { kind: 'problem-started', severity, cluster, message: text, problem };
}

function describeEnd(
  { start, absence }: Episode,
  successor: ProblemEvent | undefined,
  locator: ProblemLocator,
): ProblemEvent {
  const durationMs = Math.max(0, (absence?.since ?? 0) - start.problem.startedAt);
  // A problem from an earlier broker may have ended at any time before this one took over.
  const duration = `${absence?.isInherited ? 'at most ' : ''}${formatDuration(durationMs)}`;
  const problem = { ...start.problem, durationMs };
  const common = { severity: 'info', cluster: start.cluster, problem } as const;
  const text = getProblemText(start);
  if (successor !== undefined) {
    const message = `Continues as ${successor.problem.code} after ${duration}: ${text}.`;
    return { ...common, kind: 'problem-changed', message };
  }
  if (!isDownCode(problem.code) || locator.has(problem.subject))
    return { ...common, kind: 'problem-ended', message: `Ended after ${duration}: ${text}.` };
  const message = `Removed from the installation after ${duration}: ${text}.`;
  return { ...common, kind: 'problem-ended', message, problem: { ...problem, isRemoved: true } };
}

function listDirectChanges(
  proxies: readonly ProxyStatus[],
  locator: ProblemLocator,
): ProblemEvent[] {
  return proxies.flatMap(({ cluster, report }) => {
    if (cluster === null || report?.cluster !== cluster) return [];
    return report.servers.flatMap(({ address: subject, directChanges = [] }) =>
      directChanges.map(({ command, time }): ProblemEvent => {
        const [code = ''] = command.split(' ', 1);
        return {
          kind: 'direct-change',
          severity: code === 'REPLICAOF' ? 'warning' : 'critical',
          cluster,
          message: `${command} was sent directly to Redis server ${subject} of cluster ${cluster}, bypassing its proxy.`,
          problem: {
            code,
            subject,
            startedAt: Math.floor(time),
            durationMs: 0,
            ...locator.locate({ subject }),
          },
        };
      }),
    );
  });
}

/**
 * Lists the past outages that proxies remember. Of several reports of one outage, the broker keeps the earliest. Each
 * names its proxy, because that proxy alone may have been cut off.
 */
function listOutages(proxies: readonly ProxyStatus[], time: number): ProblemEvent[] {
  return proxies.flatMap(({ address, cluster, report }) => {
    if (cluster === null || report?.cluster !== cluster) return [];
    // An outage in the future, from a wrong clock, would hide all others until then.
    const outages = (report.outages ?? []).filter(
      (each) => each.startedAt + each.durationMs <= time,
    );
    return outages.map(({ startedAt, durationMs, slotCount }): ProblemEvent => ({
      kind: 'outage',
      severity: 'critical',
      cluster,
      message: `Up to ${slotCount} slots of cluster ${cluster} were down for ${formatDuration(durationMs)} from ${formatTimeOfDay(startedAt)}, as seen by proxy ${address}.`,
      problem: {
        code: 'SLOTS_DOWN' satisfies ProblemCode,
        subject: cluster,
        startedAt: Math.floor(startedAt),
        durationMs: Math.floor(durationMs),
      },
    }));
  });
}
