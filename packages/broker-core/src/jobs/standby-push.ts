import { metaStoreToJson } from '@undermoon/broker-api';
import { createBrokerClient } from '@undermoon/broker-api/client';
import type { CancelTimer, Clock, Logger } from '@undermoon/runtime';
import type { Secret, TlsContext } from '@undermoon/runtime/node';
import type { StoreState } from '../core/state/model.ts';

/** Options for `Replicator`. */
export interface ReplicatorOptions {
  /** Interval between pushes, or 0 to disable them. */
  readonly intervalSeconds: number;
  /** Timeout for one push to one standby broker. */
  readonly timeoutMs: number;
  /** Bearer token for the standby brokers. */
  readonly token: Secret | null;
  readonly tls: TlsContext;
  readonly clock: Clock;
  readonly logger: Logger;
  state(): StoreState;
}

/**
 * Periodically pushes the entire state to standby brokers. A failed push is logged and not retried until the next
 * interval.
 */
export class Replicator {
  replicas: readonly string[];
  readonly #options: ReplicatorOptions;
  #cancelTimer: CancelTimer = () => undefined;
  #isStopped = false;

  constructor(replicas: readonly string[], options: ReplicatorOptions) {
    this.replicas = replicas;
    this.#options = options;
  }

  start(): void {
    if (this.#isStopped || this.#options.intervalSeconds === 0) return;
    const delayMs = this.#options.intervalSeconds * 1000;
    this.#cancelTimer = this.#options.clock.after(delayMs, () => {
      void this.#pushAll().then(() => this.start());
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
  }

  async #pushAll(): Promise<void> {
    if (this.replicas.length === 0) return;
    const dump = metaStoreToJson(this.#options.state());
    await Promise.all(this.replicas.map((replica) => this.#push(replica, dump)));
  }

  async #push(replica: string, dump: unknown): Promise<void> {
    const { timeoutMs, token, tls } = this.#options;
    const client = createBrokerClient({ brokers: [replica], timeoutMs, token, tls });
    try {
      await client.restoreMetadata(dump, { isStandby: true });
    } catch (error) {
      this.#options.logger.warn({ replica, error }, 'failed to push metadata to a standby broker');
    } finally {
      await client.close();
    }
  }
}
