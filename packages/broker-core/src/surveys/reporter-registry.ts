import type { ControlMember, SuspendedReporter, MassFailure } from '@undermoon/broker-api';
import type { Clock } from '@undermoon/runtime';
import { REPORTERS_MAX } from '../core/state/failure-reports.ts';

/**
 * A reporter counts as active for this long after its last request. Coordinators poll every second, and one that
 * fails together with a proxy delays the quorum until this has passed.
 */
const ACTIVE_MS = 1500;

/**
 * Tracks the active failure reporters. Coordinators identify themselves in every request, or only in their reports
 * if they run undermoon 0.6.2. The registry is not persisted: a restarted or newly elected broker relearns it
 * within a second.
 */
export class ReporterRegistry {
  readonly #clock: Clock;
  /** Time of each reporter's last request, least recent first. */
  readonly #lastSeenAt = new Map<string, number>();
  /** The reporters that have suspended reporting, with their reason. */
  readonly #suspended = new Map<string, MassFailure>();
  readonly #hosts = new Map<string, string>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** `host` is absent for undermoon 0.6.2, whose silence means nothing. */
  markActive(reporterId: string, host?: string): void {
    if (host !== undefined) this.#hosts.set(reporterId, host);
    this.#lastSeenAt.delete(reporterId);
    this.#lastSeenAt.set(reporterId, this.#clock.monotonicMs());
    const [oldest] = this.#lastSeenAt.keys();
    if (this.#lastSeenAt.size <= REPORTERS_MAX || oldest === undefined) return;
    this.#lastSeenAt.delete(oldest);
    this.#suspended.delete(oldest);
    this.#hosts.delete(oldest);
  }

  /** Lists the IDs of the active reporters, sorted. */
  listActive(): string[] {
    const since = this.#clock.monotonicMs() - ACTIVE_MS;
    return [...this.#lastSeenAt].flatMap(([id, at]) => (at > since ? [id] : [])).toSorted();
  }

  /** Lists the active reporters that identify themselves in every request. */
  listMembers(): ControlMember[] {
    return this.listActive().flatMap((name) => {
      const host = this.#hosts.get(name);
      return host === undefined ? [] : { kind: 'coordinator', name, host, isUp: true };
    });
  }

  /** Lists the active reporters that run undermoon 0.6.2. They are active only while they report a failure. */
  listLegacy(): string[] {
    return this.listActive().filter((name) => !this.#hosts.has(name));
  }

  /** Records that a known reporter has suspended reporting, or resumed it if `massFailure` is `null`. */
  setMassFailure(reporterId: string, massFailure: MassFailure | null): void {
    if (massFailure === null) this.#suspended.delete(reporterId);
    else if (this.#lastSeenAt.has(reporterId)) this.#suspended.set(reporterId, massFailure);
  }

  /** Lists the active reporters that have suspended reporting. */
  listSuspended(): SuspendedReporter[] {
    return this.listActive().flatMap((reporter) => {
      const massFailure = this.#suspended.get(reporter);
      return massFailure === undefined ? [] : [{ reporter, ...massFailure }];
    });
  }
}
