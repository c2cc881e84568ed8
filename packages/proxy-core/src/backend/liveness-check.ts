import type { NodeAddress } from '@undermoon/cluster-meta';
import { getOrCreate } from '@undermoon/runtime';
import type { BackendConnection } from './backend-connection.ts';
import type { BackendTimeouts } from './backend-timeouts.ts';
import type { BackendLoss } from './lost-replies.ts';
import { sendTextCommand } from './reply-text.ts';

/** Marks the PING that probes another proxy, which may then reply with DELAYED. */
export const PROBE_MESSAGE = 'undermoon-probe';
/**
 * The replies to PING while a script runs for longer than `busy-reply-threshold`, and while a proxy pauses its clients
 * or waits for its own server. That proxy applies the timeout itself.
 */
const EXPLAINED_DELAY = /^(?:-BUSY |\+DELAYED)/;

/** A server with blocked or overdue commands. The times are on the clock of `nowMs`. */
interface Watched {
  /** When the last probe was sent or completed. */
  sinceMs: number;
  /** True while a PING is in flight. */
  isProbing: boolean;
  /** When the first probe since the last reply was sent, if it has timed out. Otherwise `null`. */
  silentSinceMs: number | null;
}

interface LivenessCheckOptions {
  readonly timeouts: BackendTimeouts;
  readonly connectTimeoutMs: number;
  readonly nowMs: () => number;
  /** Returns a connection that is used only for probes. */
  readonly control: (address: NodeAddress) => BackendConnection;
  /** Called on every tick while no probe since `sinceMs` has got a reply. */
  readonly onSilent: (address: NodeAddress, sinceMs: number) => void;
  /** Called when the server reports that it delays commands on purpose. */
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

  /** Probes the servers that have blocked commands (`waitedFor`) or overdue replies (`late`). Called on every tick. */
  tick(waitedFor: ReadonlySet<NodeAddress>, late: ReadonlySet<NodeAddress>): void {
    const addresses = late.size === 0 ? waitedFor : new Set([...waitedFor, ...late]);
    for (const address of this.#watched.keys()) {
      if (!addresses.has(address)) this.#watched.delete(address);
    }
    const nowMs = this.#options.nowMs();
    const { timeouts, onSilent } = this.#options;
    for (const address of addresses) {
      const watched = getOrCreate(this.#watched, address, () => ({
        // A server with overdue replies is probed at once, and one with blocked commands after `overdueMs`.
        sinceMs: late.has(address) ? -Infinity : nowMs,
        isProbing: false,
        silentSinceMs: null,
      }));
      const { sinceMs, isProbing, silentSinceMs } = watched;
      if (isProbing || silentSinceMs !== null) onSilent(address, silentSinceMs ?? sinceMs);
      // A silent server is probed again at once, and any other every `overdueMs`.
      const isDue = silentSinceMs !== null || nowMs - sinceMs >= timeouts.overdueMs;
      if (!isProbing && isDue) this.#probe(address, watched);
    }
  }

  #probe(address: NodeAddress, watched: Watched): void {
    const { control, nowMs } = this.#options;
    watched.sinceMs = nowMs();
    watched.isProbing = true;
    const connection = control(address);
    const command = connection.options.kind.isProxy ? ['PING', PROBE_MESSAGE] : ['PING'];
    sendTextCommand(connection, command, (text, loss) => {
      if (EXPLAINED_DELAY.test(text ?? '')) this.#options.onBusy(address);
      this.#onProbeResult(watched, loss ?? null);
    });
  }

  /** Records the end of a probe. `loss` is `null` if the server has replied. */
  #onProbeResult(watched: Watched, loss: BackendLoss | null): void {
    const { timeouts, connectTimeoutMs, nowMs } = this.#options;
    // A connection that is refused or closed immediately shows that the host is up. A failure within half of the
    // shorter timeout cannot have been caused by either of them.
    const isPrompt = nowMs() - watched.sinceMs < Math.min(timeouts.replyMs, connectTimeoutMs) / 2;
    if (loss === null) watched.silentSinceMs = null;
    else if (loss === 'timeout' || !isPrompt) watched.silentSinceMs ??= watched.sinceMs;
    watched.isProbing = false;
    watched.sinceMs = nowMs();
  }
}
