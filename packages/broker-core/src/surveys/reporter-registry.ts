import type { ControlMember, SuspendedReporter, MassFailure } from '@undermoon/broker-api';
import type { Clock } from '@undermoon/runtime';
import { REPORTERS_MAX } from '../core/state/failure-reports.ts';

/** Coordinators poll every second. This allows for a poll that is late. */
const LATE_MS = 500;
/** A reporter counts as active for this long after its last request. */
const ACTIVE_MS = 1000 + LATE_MS;

/** Where a coordinator's last request came from, and which proxies it did not reach then. */
interface Origin {
  readonly host: string;
  readonly socket: { readonly destroyed: boolean };
  readonly unreachable?: readonly string[] | undefined;
}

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
  readonly #origins = new Map<string, Origin>();
  readonly #failureTimeoutMs: number;
  #lastRequestAt = Number.NEGATIVE_INFINITY;
  /** The coordinators that were active before the last silence of all reporters, and when they must be back. */
  #awaited: { readonly ids: readonly string[]; readonly until: number } = { ids: [], until: 0 };

  constructor(clock: Clock, failureTimeoutMs: number) {
    this.#clock = clock;
    this.#failureTimeoutMs = failureTimeoutMs;
  }

  /** `origin` is absent for undermoon 0.6.2, whose silence means nothing. */
  markActive(reporterId: string, origin?: Origin): void {
    const now = this.#clock.monotonicMs();
    // If all were silent, this broker was probably stalled or cut off. The first one back must not be a quorum on its own.
    if (now - this.#lastRequestAt >= ACTIVE_MS) {
      const ids = this.listActive(this.#lastRequestAt).filter((id) => this.#origins.has(id));
      this.#awaited = { ids, until: now + ACTIVE_MS };
    }
    this.#lastRequestAt = now;
    if (origin !== undefined) this.#origins.set(reporterId, origin);
    this.#lastSeenAt.delete(reporterId);
    this.#lastSeenAt.set(reporterId, now);
    const [oldest] = this.#lastSeenAt.keys();
    if (this.#lastSeenAt.size <= REPORTERS_MAX || oldest === undefined) return;
    this.#lastSeenAt.delete(oldest);
    this.#suspended.delete(oldest);
    this.#origins.delete(oldest);
  }

  /** Lists the IDs of the active reporters, sorted. */
  listActive(now: number = this.#clock.monotonicMs()): string[] {
    const since = now - ACTIVE_MS;
    return [...this.#lastSeenAt].flatMap(([id, at]) => (at > since ? [id] : [])).toSorted();
  }

  /**
   * Lists the reporters that count for the failure quorum: the active ones, and those that may only be stalled. One whose
   * connection has closed has probably exited, and waiting for it would delay the failover of its host.
   */
  listVoters(): string[] {
    const now = this.#clock.monotonicMs();
    const stalled = [...this.#lastSeenAt].flatMap(([id, at]) => {
      const isConnected = this.#origins.get(id)?.socket.destroyed === false;
      return isConnected && now - at < this.#failureTimeoutMs + LATE_MS ? [id] : [];
    });
    const awaited = now < this.#awaited.until ? this.#awaited.ids : [];
    return [...new Set([...this.listActive(now), ...stalled, ...awaited])].toSorted();
  }

  /** Returns the proxies that each active reporter does not reach. */
  listUnreachable(): (readonly string[])[] {
    return this.listActive().map((id) => this.#origins.get(id)?.unreachable ?? []);
  }

  /** Lists the active reporters that identify themselves in every request. */
  listMembers(): ControlMember[] {
    return this.listActive().flatMap((name) => {
      const host = this.#origins.get(name)?.host;
      return host === undefined ? [] : { kind: 'coordinator', name, host, isUp: true };
    });
  }

  /** Lists the active reporters that run undermoon 0.6.2. They are active only while they report a failure. */
  listLegacy(): string[] {
    return this.listActive().filter((name) => !this.#origins.has(name));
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
