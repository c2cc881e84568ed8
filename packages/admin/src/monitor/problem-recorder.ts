// Turns the list of problems into timeline events. The broker drops those that it already has, so any broker may submit
// what it has seen, and submit it again after a failure.
import type { MonitorHost, ProblemEvent, TimelineEvent } from '@undermoon/broker-api/client';
import { formatDuration, groupBy } from '@undermoon/runtime';

import type { ProblemCode } from '../status/problem-codes.ts';
import type { ProxyStatus } from '../status/snapshot.ts';
import type { MonitorView } from '../status/view.ts';

/** A problem must be seen for this long, which takes at least two polls. */
const START_MS = 1500;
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

/** Records the start and the end of every warning and critical problem, and the outages that proxies remember. */
export class ProblemRecorder {
  readonly #host: Pick<MonitorHost, 'state' | 'getRole' | 'recordProblems'>;
  readonly #episodes = new Set<Episode>();
  #recordedOutages = new Set<string>();
  #timeline: readonly TimelineEvent[] | undefined;
  #past: ReadonlyMap<string, readonly TimelineEvent[]> = new Map();
  #storageDownAt = -Infinity;
  #isSaving = false;

  constructor(host: Pick<MonitorHost, 'state' | 'getRole' | 'recordProblems'>) {
    this.#host = host;
  }

  /** Saves what has changed in one write, or keeps it until the storage is back. */
  async update(view: MonitorView): Promise<void> {
    const { time, brokerError } = view;
    const isActive = this.#host.getRole() === 'active';
    if (brokerError !== null) this.#storageDownAt = time;
    if (!isActive && time - this.#storageDownAt > ELECTION_MS) return this.#episodes.clear();
    this.#track(view);
    if (!isActive || brokerError !== null || this.#isSaving) return;
    const started = [...this.#episodes].filter((each) => each.hasLasted && !each.isRecorded);
    const ended = [...this.#episodes].filter((each) => hasEnded(each, time));
    const outages = listOutages(view.snapshot?.proxies ?? [], time);
    const events = [
      ...started.map(({ start }) => start),
      ...ended.map(describeEnd),
      ...outages.filter(({ message }) => !this.#recordedOutages.has(message)),
    ].toSorted((a, b) => getTime(a) - getTime(b));
    if (events.length === 0) return;
    this.#isSaving = true;
    const isSaved = await this.#host.recordProblems(events);
    this.#isSaving = false;
    if (!isSaved) return;
    for (const episode of started) episode.isRecorded = true;
    for (const episode of ended) this.#episodes.delete(episode);
    this.#recordedOutages = new Set(outages.map(({ message }) => message));
  }

  // The timeline is immutable, and changes far less often than it is polled.
  #groupPastEvents(): ReadonlyMap<string, readonly TimelineEvent[]> {
    const { timeline } = this.#host.state();
    if (timeline !== this.#timeline) {
      const events = (timeline ?? []).filter(({ kind }) => kind.startsWith('problem-'));
      this.#past = groupBy(events, getKey);
      this.#timeline = timeline;
    }
    return this.#past;
  }

  #track({ time, problems }: MonitorView): void {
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
    const starts = problems
      .filter(({ severity }) => severity !== 'info')
      .map((problem) => describeStart(problem, time));
    const current = new Map(starts.map((start) => [getKey(start), start]));
    for (const episode of this.#episodes) {
      if (hasEnded(episode, time)) continue;
      if (current.delete(episode.key)) {
        episode.absence = null;
        episode.hasLasted ||= time - episode.start.problem.startedAt >= START_MS;
      } else if (episode.hasLasted) {
        const recent = past
          .get(episode.key)
          ?.filter(
            (event) => event.kind === 'problem-ended' && time - event.time < FLAPPING_WINDOW_MS,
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

function getKey({ cluster, problem }: Pick<TimelineEvent, 'cluster' | 'problem'>): string {
  return `${problem?.code} ${problem?.subject} ${cluster}`;
}

function getTime({ kind, problem }: ProblemEvent): number {
  return problem.startedAt + (kind === 'outage' ? 0 : (problem.durationMs ?? 0));
}

function hasEnded({ absence }: Episode, time: number): boolean {
  return absence !== null && time >= absence.until;
}

function formatTime(time: number): string {
  return `${new Date(time).toISOString().slice(11, 19)} UTC`;
}

function describeStart(
  { code, subject, severity, cluster, message }: MonitorView['problems'][number],
  startedAt: number,
): ProblemEvent {
  const problem = { code, subject, startedAt, durationMs: null };
  const text = `Since ${formatTime(startedAt)}: ${message}.`;
  return { kind: 'problem-started', severity, cluster, message: text, problem };
}

function describeEnd({ start, absence }: Episode): ProblemEvent {
  const durationMs = Math.max(0, (absence?.since ?? 0) - start.problem.startedAt);
  // Nobody saw it end while no broker was running.
  const duration = `${absence?.isInherited ? 'at most ' : ''}${formatDuration(durationMs)}`;
  const message = start.message.replace(/^.*?: /, `Ended after ${duration}: `);
  const problem = { ...start.problem, durationMs };
  return { kind: 'problem-ended', severity: 'info', cluster: start.cluster, message, problem };
}

// Of the reports of one outage, the broker keeps the one that starts first. It names its proxy, which may have been partitioned.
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
      message: `Up to ${slotCount} slots of cluster ${cluster} were down for ${formatDuration(durationMs)} from ${formatTime(startedAt)}, as seen by proxy ${address}.`,
      problem: {
        code: 'SLOTS_DOWN' satisfies ProblemCode,
        subject: cluster,
        startedAt: Math.floor(startedAt),
        durationMs: Math.floor(durationMs),
      },
    }));
  });
}
