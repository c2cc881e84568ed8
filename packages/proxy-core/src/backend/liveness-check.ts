import type { NodeAddress } from '@undermoon/cluster-meta';
import type { BackendConnection } from './backend-connection.ts';
import type { BackendLoss } from './lost-replies.ts';
import { sendTextCommand } from './reply-text.ts';
import type { ReplyTimeout } from './reply-timeout.ts';

/** The error that a server returns while a script runs for longer than `busy-reply-threshold`. */
const BUSY = '-BUSY ';

/** A server with blocked or overdue commands. */
interface Watched {
  /** When the last probe was sent or completed. */
  sinceMs: number;
  isProbing: boolean;
}

interface LivenessCheckOptions {
  /** A server is probed after this much time without a reply. */
  readonly replyTimeout: ReplyTimeout;
  readonly connectTimeoutMs: number;
  readonly nowMs: () => number;
  /** Returns a connection that is used only for probes. */
  readonly control: (address: NodeAddress) => BackendConnection;
  /** Called when a probe that was sent at `sentAtMs` has got no reply. */
  readonly onUnresponsive: (address: NodeAddress, sentAtMs: number) => void;
  /** Called when the server reports that it is running a slow script. */
  readonly onBusy: (address: NodeAddress) => void;
}

/**
 * Distinguishes a server that is blocking a command such as BLPOP from one that is frozen or partitioned, by
 * sending PING on another connection.
 */
export class LivenessCheck {
  readonly #options: LivenessCheckOptions;
  readonly #watched = new Map<NodeAddress, Watched>();

  constructor(options: LivenessCheckOptions) {
    this.#options = options;
  }

  /** Probes the servers that have blocked commands or overdue replies. Called on every tick. */
  tick(waitedFor: ReadonlySet<NodeAddress>, late: ReadonlySet<NodeAddress>): void {
    const addresses = late.size === 0 ? waitedFor : new Set([...waitedFor, ...late]);
    for (const address of this.#watched.keys()) {
      if (!addresses.has(address)) this.#watched.delete(address);
    }
    const nowMs = this.#options.nowMs();
    for (const address of addresses) {
      const existing = this.#watched.get(address);
      if (existing === undefined) {
        const sinceMs = late.has(address) ? nowMs - this.#options.replyTimeout.ms : nowMs;
        this.#watched.set(address, { sinceMs, isProbing: false });
      } else if (!existing.isProbing && nowMs - existing.sinceMs >= this.#options.replyTimeout.ms) {
        this.#probe(address, existing);
      }
    }
  }

  #probe(address: NodeAddress, watched: Watched): void {
    const { control, nowMs } = this.#options;
    watched.sinceMs = nowMs();
    watched.isProbing = true;
    sendTextCommand(control(address), ['PING'], (text, loss) => {
      if (text?.startsWith(BUSY) === true) this.#options.onBusy(address);
      this.#onProbeResult(address, watched, loss ?? null);
    });
  }

  #onProbeResult(address: NodeAddress, watched: Watched, loss: BackendLoss | null): void {
    const { replyTimeout, connectTimeoutMs, nowMs, onUnresponsive } = this.#options;
    const waitedMs = nowMs() - watched.sinceMs;
    watched.isProbing = false;
    watched.sinceMs = nowMs();
    if (loss === null || this.#watched.get(address) !== watched) return;
    // A connection that is refused or closed immediately shows that the host is up.
    if (loss === 'timeout' || waitedMs >= Math.min(replyTimeout.ms, connectTimeoutMs))
      onUnresponsive(address, nowMs() - waitedMs);
  }
}
