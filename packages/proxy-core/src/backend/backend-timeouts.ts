import { type Deadlines, deriveDeadlines } from '@undermoon/cluster-meta';
import type { BackendKind } from '../routing/backend-kind.ts';

/** The timeouts of all backend connections of an event loop. Both inputs can change at runtime. */
export class BackendTimeouts {
  /** The setting `backend_timeout`. It can lengthen the waits that `deadlines` demand, but not shorten them. */
  replyMs: number;
  /** The waits that follow from the failure timeout, so that a command can outlast a failover. */
  deadlines: Deadlines;

  constructor(options: { readonly backendTimeoutMs: number; readonly failureTimeoutMs: number }) {
    this.replyMs = options.backendTimeoutMs;
    this.deadlines = deriveDeadlines(options.failureTimeoutMs);
  }

  /** A reply is overdue after this time, and the backend is probed on another connection. */
  get overdueMs(): number {
    return this.replyMs / 3;
  }

  /** How long a backend without slots may be silent. No failover would rescue its commands. */
  get slotlessMs(): number {
    // `silentMs` is the failure timeout.
    return Math.max(this.replyMs, this.deadlines.silentMs);
  }

  /** How long a backend with slots may be silent. It is at least `commandWaitMs`, which outlasts a failover. */
  get giveUpMs(): number {
    return Math.max(5 * this.replyMs, this.deadlines.commandWaitMs);
  }

  /**
   * Returns how long one connection may go without a reply. Another proxy gives up on its own server first, and replies
   * with an error. If nothing arrives although that proxy responds to probes, the connection is dead.
   */
  getConnectionMs({ isAlwaysResponsive }: BackendKind): number {
    // `isAlwaysResponsive` marks another proxy. The margin leaves time for its error to arrive.
    return this.giveUpMs + (isAlwaysResponsive ? 2 * this.overdueMs : 0);
  }
}
