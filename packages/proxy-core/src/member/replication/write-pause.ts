// Freezes the replication offset of a master that has yielded, as Redis' own FAILOVER command does. No client reaches
// such a master, but it would still expire and evict keys. A single deletion that its successor has not received puts
// it ahead, and it then needs a full sync to become a replica.
//
// The pause is short and renewed, so that it ends by itself if the proxy dies. It is not needed for safety, so a
// switchover continues if the server rejects it.
//
// A master has yielded once it has stopped serving at the request of its successor.

import type { Epoch } from '@undermoon/cluster-meta';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { CancelTimer, LogOptions } from '@undermoon/runtime';
import { isRejected } from '../../sockets/is-rejected.ts';
import type { MemberDeadlines } from '../../control/member-deadlines.ts';
import { mutePings } from './replica-pings.ts';

export interface WritePauseOptions extends LogOptions {
  readonly deadlines: MemberDeadlines;
}

const PAUSE_MS_MIN = 2000;
const RENEWAL_MS = 250;

/** Pauses the writes of one server with CLIENT PAUSE WRITE. */
export class WritePause {
  readonly #client: RedisControlClient;
  readonly #options: WritePauseOptions;
  readonly #isNeeded: (epoch: Epoch) => boolean;
  /** The pause in effect, with the epoch at which the master has yielded. */
  #pause: { epoch: Epoch } | null = null;
  /** True if the server has rejected that pause. UNPAUSE could then only end one of an administrator. */
  #isRejected = false;
  /** The last change by `syncPings`. Changes are chained, because each reads a setting and then writes it. */
  #pings = Promise.resolve();
  /** Cancels the next renewal of the pause. */
  #cancelTimer: CancelTimer = () => undefined;

  /** `isNeeded` checks whether a server that has yielded at this epoch has yet to follow its successor. */
  constructor(
    client: RedisControlClient,
    options: WritePauseOptions,
    isNeeded: (epoch: Epoch) => boolean,
  ) {
    this.#client = client;
    this.#options = options;
    this.#isNeeded = isNeeded;
  }

  /** While this is true, a write would block the proxy's control connection to the server. */
  get isActive(): boolean {
    return this.#pause !== null;
  }

  /** Starts the pause if it is needed. It takes effect before the next request on the control connection. */
  begin(epoch: Epoch): void {
    if (!this.#isNeeded(epoch)) return;
    if (this.#pause === null) {
      this.#pause = { epoch };
      this.#isRejected = false;
      void this.#renew();
      this.syncPings();
    } else if (epoch > this.#pause.epoch) this.#pause.epoch = epoch;
  }

  /** Ends the pause if it is no longer needed. It would also block the stream from the server's new master. */
  update(): void {
    if (this.#pause === null || this.#isNeeded(this.#pause.epoch)) return;
    this.stop();
    if (!this.#isRejected) void this.#send('UNPAUSE');
    this.syncPings();
  }

  /**
   * Turns off the server's periodic PING to its replicas during a pause, because it would advance the offset, and turns
   * it on otherwise. Call it after each new connection and promotion too, because another proxy may have left it off.
   */
  syncPings(): void {
    this.#pings = this.#pings.then(() => mutePings(this.#client, this.isActive));
  }

  /** Lets the pause time out. */
  stop(): void {
    this.#pause = null;
    this.#cancelTimer();
  }

  async #renew(): Promise<void> {
    const pause = this.#pause;
    // The pause must outlast a stall of this proxy. Clients' commands may wait longer than this, so none fails if the
    // proxy leaves a pause behind.
    const pauseMs = Math.max(PAUSE_MS_MIN, this.#options.deadlines.current.silentMs);
    const isSupported = await this.#send('PAUSE', `${pauseMs}`, 'WRITE');
    if (this.#pause !== pause) return;
    this.#isRejected = !isSupported;
    if (isSupported)
      this.#cancelTimer = this.#options.clock.after(RENEWAL_MS, () => void this.#renew());
  }

  /** Resolves to false if the server does not support or allow the command. Never rejects. */
  async #send(...args: readonly string[]): Promise<boolean> {
    const reply = await this.#client.request(['CLIENT', ...args]);
    if (!isRejected(reply)) return true;
    this.#options.logger.warn(
      { node: this.#client.address, reason: reply.message },
      args[0] === 'PAUSE'
        ? 'cannot pause writes for a switchover; the old master may need a full sync'
        : 'cannot resume writes after a switchover; they wait until the pause times out',
    );
    return false;
  }
}
