import { parsePayloadText } from '@undermoon/broker-api/internal';
import { withDeadline, type CancelTimer, type Clock, type Logger } from '@undermoon/runtime';
import * as z from 'zod';
import { BrokerError } from '../../errors.ts';
import type { EtcdClient } from './etcd-client.ts';
import { base64, endOfPrefix, type EtcdEntry } from './etcd-wire.ts';
import type { Writer } from '../meta-storage.ts';

// Leader election is a single loop, woken by a timer and by the watch:
//
//     renew or grant the lease   →   read the leader key   →   campaign if there is no leader
//
// The leader key is attached to the lease and expires with it. Acting on the last value read is safe, because every
// write uses the key's create revision as a fencing token.
//
// Every broker also attaches the key `brokers/<url>` to its lease, so these keys list the running brokers.

/** Options for `EtcdLeadership`. */
export interface EtcdLeadershipOptions {
  readonly client: EtcdClient;
  readonly id: string;
  /** Prefix of all keys. */
  readonly prefix: string;
  readonly leaderKey: string;
  readonly leaseTtlSeconds: number;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Reads the leader key and passes it to `observe`. */
  refresh(): Promise<void>;
}

interface Leader {
  readonly id: string;
  readonly url: string;
  readonly createRevision: string;
  readonly modRevision: string;
}

const TICKS_PER_TTL = 4;
const BROKERS_PREFIX = 'brokers/';
const STOP_MS_MAX = 1000;
const NONE: Writer = { kind: 'none' };
const SELF: Writer = { kind: 'self' };

const leaderSchema: z.ZodType<{ readonly id: string; readonly url: string }> = z.object({
  id: z.string(),
  url: z.string().regex(/^https?:\/\/\S+$/),
});

/** Tracks the current leader and campaigns when there is none. */
export class EtcdLeadership {
  readonly #options: EtcdLeadershipOptions;
  readonly #tickMs: number;
  readonly #waiters = new Set<() => void>();
  readonly #stopping = new AbortController();
  #leader: Leader | null = null;
  #writer: Writer = NONE;
  #lease: string | null = null;
  /** The lease to which this broker's own key is attached. */
  #registeredLease: string | null = null;
  #renewedAt = Number.NEGATIVE_INFINITY;
  #wake: () => void = () => undefined;
  #watched: { readonly endpoint: string; readonly controller: AbortController } | null = null;
  #running: Promise<unknown> = Promise.resolve();
  #isFailing = false;

  constructor(options: EtcdLeadershipOptions) {
    this.#options = options;
    this.#tickMs = (options.leaseTtlSeconds * 1000) / TICKS_PER_TTL;
  }

  get writer(): Writer {
    return this.#writer;
  }

  /** The fencing token for writes, or `null` if this broker is not the leader. */
  get fence(): string | null {
    return this.#writer.kind === 'self' ? (this.#leader?.createRevision ?? null) : null;
  }

  /** Updates the known leader from the leader key, which is `null` if absent. */
  observe(entry: EtcdEntry | null): void {
    const leader = entry === null ? null : parseLeader(entry);
    if (leader?.modRevision === this.#leader?.modRevision) return;
    this.#leader = leader;
    this.#writer = this.#toWriter(leader);
    this.#options.logger.info({ writer: this.#writer }, 'leader changed');
    for (const waiter of this.#waiters) waiter();
  }

  change(current: Writer, signal: AbortSignal): Promise<void> {
    if (this.#writer !== current || signal.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const settle = (): void => {
        signal.removeEventListener('abort', settle);
        this.#waiters.delete(settle);
        resolve();
      };
      signal.addEventListener('abort', settle);
      this.#waiters.add(settle);
    });
  }

  /** Lists the URLs of the brokers whose lease has not expired. */
  async listBrokers(): Promise<readonly string[]> {
    const prefix = `${this.#options.prefix}${BROKERS_PREFIX}`;
    const { reads } = await this.#options.client.transaction({
      compare: [],
      success: [{ request_range: { key: base64(prefix), range_end: base64(endOfPrefix(prefix)) } }],
      failure: [],
    });
    return reads.flat().map(({ key }) => key.slice(prefix.length));
  }

  start(url: string): void {
    this.#running = Promise.all([this.#work(url), this.#watch()]);
  }

  /**
   * Revokes the lease, so that another broker can take over without waiting for it to expire. Waits at most
   * `STOP_MS_MAX`. The loops end at the latest when the client is closed.
   */
  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#wake();
    this.#watched?.controller.abort();
    const lease = this.#lease;
    if (lease === null) return;
    const { client, clock, logger } = this.#options;
    const revoked = client.revokeLease(lease).catch((error: unknown) => {
      logger.warn({ error }, 'failed to revoke the etcd lease; it will expire');
    });
    await withDeadline(clock, STOP_MS_MAX, revoked, () => null);
  }

  /** Resolves once the election and watch loops have ended. */
  ended(): Promise<unknown> {
    return this.#running;
  }

  async #work(url: string): Promise<void> {
    while (!this.#stopping.signal.aborted) {
      try {
        await this.#tick(url);
        this.#isFailing = false;
      } catch (error) {
        if (!(error instanceof BrokerError)) throw error;
        if (!this.#isFailing) this.#options.logger.warn({ error }, 'etcd is unavailable');
        this.#isFailing = true;
      }
      await this.#pause(this.#tickMs);
    }
  }

  async #tick(url: string): Promise<void> {
    const { client } = this.#options;
    await this.#renew();
    // The watch may be stuck on a failed endpoint, so restart it on the current one.
    if (this.#watched !== null && this.#watched.endpoint !== client.endpoint) {
      this.#watched.controller.abort();
    }
    await this.#options.refresh();
    if (this.#leader === null && this.#lease !== null && !this.#stopping.signal.aborted) {
      await this.#campaign(url, this.#lease);
      await this.#options.refresh();
    }
    await this.#register(url);
  }

  async #register(url: string): Promise<void> {
    const { client, prefix } = this.#options;
    const lease = this.#lease;
    if (lease === null || lease === this.#registeredLease || this.#stopping.signal.aborted) return;
    const key = base64(`${prefix}${BROKERS_PREFIX}${url}`);
    const success = [{ request_put: { key, value: '', lease } }];
    await client.transaction({ compare: [], success, failure: [] });
    this.#registeredLease = lease;
  }

  async #renew(): Promise<void> {
    const { client, clock, leaseTtlSeconds } = this.#options;
    if (clock.monotonicMs() - this.#renewedAt < this.#tickMs / 2) return;
    const requestedAt = clock.monotonicMs();
    if (this.#lease !== null && (await client.keepAlive(this.#lease)) <= 0) this.#lease = null;
    this.#lease ??= await client.grantLease(leaseTtlSeconds);
    this.#renewedAt = requestedAt;
  }

  async #campaign(url: string, lease: string): Promise<void> {
    const { client, leaderKey, id } = this.#options;
    const key = base64(leaderKey);
    const value = base64(JSON.stringify({ id, url }));
    await client.transaction({
      compare: [{ key, target: 'CREATE', result: 'EQUAL', create_revision: '0' }],
      success: [{ request_put: { key, value, lease } }],
      failure: [],
    });
  }

  async #watch(): Promise<void> {
    const { client, prefix } = this.#options;
    while (!this.#stopping.signal.aborted) {
      const controller = new AbortController();
      this.#watched = { endpoint: client.endpoint, controller };
      try {
        await client.watch(prefix, () => this.#onWatch(), controller.signal);
      } catch {
        // The watch only speeds things up. The election loop also polls, so any error can be ignored.
      }
      if (!this.#stopping.signal.aborted) await this.#sleep(this.#tickMs);
    }
  }

  // The leader does not need to read back its own changes.
  #onWatch(): void {
    if (this.#writer.kind !== 'self') this.#wake();
  }

  async #pause(delayMs: number): Promise<void> {
    await new Promise<void>((resolve) => {
      let cancel: CancelTimer = () => undefined;
      this.#wake = () => {
        cancel();
        resolve();
      };
      cancel = this.#options.clock.after(delayMs, resolve);
      if (this.#stopping.signal.aborted) this.#wake();
    });
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const { signal } = this.#stopping;
      const settle = (): void => {
        cancel();
        signal.removeEventListener('abort', settle);
        resolve();
      };
      const cancel = this.#options.clock.after(delayMs, settle);
      signal.addEventListener('abort', settle);
    });
  }

  #toWriter(leader: Leader | null): Writer {
    if (leader === null) return NONE;
    return leader.id === this.#options.id ? SELF : { kind: 'other', url: leader.url };
  }
}

function parseLeader(entry: EtcdEntry): Leader {
  const parsed = parsePayloadText(leaderSchema, entry.value.toString());
  const { createRevision, modRevision } = entry;
  if (parsed.ok) return { ...parsed.value, createRevision, modRevision };
  throw new BrokerError('EXTERNAL', `invalid leader key in etcd: ${parsed.message}`);
}
