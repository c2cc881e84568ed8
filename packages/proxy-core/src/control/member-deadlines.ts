import { type Deadlines, deriveDeadlines } from '@undermoon/cluster-meta';

/** A coordinator counts as being in contact for this long after its last heartbeat. */
export const COORDINATOR_CONTACT_MS = 3000;

/** The deadlines of a proxy. They follow from the coordinators' settings, so that commands outlast their failovers. */
export class MemberDeadlines {
  current: Deadlines;
  readonly #onChange: (deadlines: Deadlines) => void;
  /** The `nowMs` of the last heartbeat that named the current failure timeout. */
  #confirmedAtMs = -Infinity;

  /** @param failureTimeoutMs Applies until the first heartbeat. */
  constructor(failureTimeoutMs: number, onChange: (deadlines: Deadlines) => void) {
    this.current = deriveDeadlines(failureTimeoutMs);
    this.#onChange = onChange;
  }

  /** Accepts the failure timeout in a heartbeat. While coordinators disagree, the longest one applies. */
  onHeartbeat(failureTimeoutMs: number, leaseMs: number, nowMs: number): void {
    const { silentMs, commandWaitMs } = this.current;
    // `silentMs` is the failure timeout in force. Keep it while a coordinator still confirms this longer value.
    if (failureTimeoutMs < silentMs && nowMs - this.#confirmedAtMs < COORDINATOR_CONTACT_MS) return;
    this.#confirmedAtMs = nowMs;
    const next = deriveDeadlines(failureTimeoutMs, leaseMs);
    // `commandWaitMs`, how long a command waits for a failover, can also change with the lease duration.
    if (failureTimeoutMs === silentMs && next.commandWaitMs === commandWaitMs) return;
    this.current = next;
    this.#onChange(next);
  }
}
