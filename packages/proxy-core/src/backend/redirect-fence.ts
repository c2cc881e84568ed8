// The sender's half of the protocol that keeps a client's commands in order on a connection to another proxy.
//
// A proxy that has redirected a command keeps redirecting its slot on that connection, even if it gains the slot, until
// it reads UMCTL FENCE (`forwarding/sticky-redirects.ts`). The sender sends that fence after it has seen a redirect,
// and stops every client with commands in flight on the connection until that client has all its replies.
//
// Invariant: no fence lies between two commands that one client has in flight. So if the first is redirected, the
// second is too if it has the same slot, and `peers/ordered-retries.ts` resends them in order.
import { encodeCommand } from '@undermoon/resp';
import type { RunQueue } from './run-queue.ts';

const FENCE = encodeCommand(['UMCTL', 'FENCE']);

interface PendingSink {
  /** The client that sent the command, if any. `holdInput` delays its next command until it has all its replies. */
  readonly owner: { holdInput?(): void } | null;
}

/** The part of `BackendConnection` that the fence needs. */
interface Connection {
  send(sink: RedirectFence, command: Buffer): boolean;
}

/** Sends the fences of one connection, one at a time, and receives their replies. */
export class RedirectFence {
  readonly owner = null;
  readonly isInternal = true;
  #isInFlight = false;

  /** Stops the clients in `pending` and sends a fence. Returns `false` instead if the previous one is in flight. */
  send(connection: Connection, pending: Pick<RunQueue<PendingSink>, 'listRuns'>): boolean {
    if (this.#isInFlight) return false;
    for (const owner of new Set(pending.listRuns().map(({ sink }) => sink.owner)))
      owner?.holdInput?.();
    this.#isInFlight = connection.send(this, FENCE);
    return true;
  }

  onReplyBytes(
    _source: unknown,
    _bytes: Buffer,
    _start: number,
    _end: number,
    count: number,
  ): void {
    if (count > 0) this.#isInFlight = false;
  }

  onReplyLoss(): void {
    this.#isInFlight = false;
  }
}
