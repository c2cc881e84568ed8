import { parsePayloadText } from '@undermoon/broker-api/internal';
import { deriveDeadlines } from '@undermoon/cluster-meta';
import { sleep, withDeadline, type Clock, type Logger } from '@undermoon/runtime';
import * as z from 'zod';
import { BrokerError } from '../../errors.ts';
import type { EtcdClient } from './etcd-client.ts';
import { base64, endOfPrefix, type EtcdEntry } from './etcd-wire.ts';
import type { LeaderProbe } from './leader-probe.ts';
import type { Writer } from '../meta-storage.ts';

// The election loop is woken by a timer and by the watch:
//
//     grant a lease if there is none   →   read the leader key   →   campaign if the leader is absent or lost
//
// The leader key is attached to the lease and expires with it. Acting on the last value read is safe, and so is replacing
// a leader at any time, because every write uses the key's revision as a fencing token.
//
// Every broker also attaches the key `brokers/<url>` to its lease, so these keys list the running brokers. A follower that
// cannot reach the leader sets its key to the leader's revision, as a vote. A leader is lost once all followers have voted.
// The lease alone would keep a leader that reaches only etcd, and etcd extends all leases when its own leader changes.
//
// A separate timer renews the lease and probes the leader. It waits for no response, so a slow request delays nothing.

/** Options for `EtcdLeadership`. */
export interface EtcdLeadershipOptions {
  readonly client: EtcdClient;
  readonly id: string;
  /** Prefix of all keys. */
  readonly prefix: string;
  readonly leaderKey: string;
  readonly failureTimeoutMs: number;
  readonly probe: LeaderProbe;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Reads the leader key and passes it to `observe`. */
  refresh(): Promise<void>;
}

interface Leader {
  readonly id: string;
  readonly url: string;
  readonly modRevision: string;
  /** Probes sent since the last response. Unlike elapsed time, it does not grow while this broker is stalled. */
  unansweredProbes: number;
}

const TICKS_PER_TIMEOUT = 10;
const TICK_MS_MAX = 500;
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
  /** See `SharedStorage.upgradeReason`. Meanwhile this broker holds no lease. */
  upgradeReason: string | undefined;
  readonly #options: EtcdLeadershipOptions;
  readonly #tickMs: number;
  readonly #leaseSeconds: number;
  readonly #waiters = new Set<() => void>();
  readonly #stopping = new AbortController();
  #leader: Leader | null = null;
  #writer: Writer = NONE;
  #lease: string | null = null;
  /** The lease, the vote and the leader with which this broker's own key was last written. */
  #registration: string | null = null;
  #renewedAt = Number.NEGATIVE_INFINITY;
  /** A former leader abstains until it has reached a successor. Otherwise brokers that cannot reach each other would take turns. */
  #isAbstaining = false;
  /** The leader that an earlier process with this broker's URL has left behind. */
  #predecessor: Leader | null = null;
  #wake: () => void = () => undefined;
  #watched: { readonly endpoint: string; readonly controller: AbortController } | null = null;
  #running: Promise<unknown> = Promise.resolve();
  #isFailing = false;

  constructor(options: EtcdLeadershipOptions) {
    this.#options = options;
    this.#tickMs = Math.min(options.failureTimeoutMs / TICKS_PER_TIMEOUT, TICK_MS_MAX);
    this.#leaseSeconds = Math.ceil(deriveDeadlines(options.failureTimeoutMs).leaderLeaseMs / 1000);
  }

  get writer(): Writer {
    return this.#writer;
  }

  get isLeaseExpired(): boolean {
    return this.#options.clock.monotonicMs() - this.#renewedAt > 1000 * this.#leaseSeconds;
  }

  /** The fencing token for writes, or `null` if this broker is not the leader. */
  get fence(): string | null {
    return this.#writer.kind === 'self' ? (this.#leader?.modRevision ?? null) : null;
  }

  /** Updates the known leader from the leader key, which is `null` if absent. */
  observe(entry: EtcdEntry | null): void {
    const leader = entry === null ? null : parseLeader(entry);
    if (leader?.modRevision === this.#leader?.modRevision) return;
    this.#isAbstaining ||= this.#writer.kind === 'self';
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
    return (await this.#listVotes()).map(({ url }) => url);
  }

  async #listVotes(): Promise<{ readonly url: string; readonly vote: string }[]> {
    const prefix = `${this.#options.prefix}${BROKERS_PREFIX}`;
    const { reads } = await this.#options.client.transaction({
      compare: [],
      success: [{ request_range: { key: base64(prefix), range_end: base64(endOfPrefix(prefix)) } }],
      failure: [],
    });
    return reads
      .flat()
      .map(({ key, value }) => ({ url: key.slice(prefix.length), vote: value.toString() }));
  }

  start(url: string): void {
    if (this.#leader?.url === url) this.#predecessor = this.#leader;
    this.#running = Promise.all([this.#work(url), this.#sendHeartbeats(), this.#watch()]);
  }

  /**
   * Revokes the lease, so that another broker can take over without waiting for it to expire. Waits at most
   * `STOP_MS_MAX`. The loops end at the latest when the client is closed.
   */
  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#wake();
    this.#watched?.controller.abort();
    await this.#revoke(this.#lease);
  }

  /** A broker that cannot read the state must neither lead nor keep the others from replacing a leader. */
  async #resign(reason: string): Promise<void> {
    if (reason !== this.upgradeReason)
      this.#options.logger.error({ reason }, 'upgrade this broker');
    this.upgradeReason = reason;
    const lease = this.#lease;
    this.#lease = null;
    this.observe(null);
    await this.#revoke(lease);
  }

  async #revoke(lease: string | null): Promise<void> {
    if (lease === null) return;
    const { client, clock, logger } = this.#options;
    const revoked = client.revokeLease(lease).catch((error: unknown) => {
      logger.warn({ error }, 'failed to revoke the etcd lease; it will expire');
    });
    await withDeadline(clock, STOP_MS_MAX, revoked, () => null);
  }

  /** Resolves once all loops have ended. */
  ended(): Promise<unknown> {
    return this.#running;
  }

  async #work(url: string): Promise<void> {
    while (!this.#stopping.signal.aborted) {
      // A wake-up during the tick skips the pause after it.
      const woken = new Promise<void>((resolve) => (this.#wake = resolve));
      try {
        await this.#tick(url);
        this.#isFailing = false;
        this.upgradeReason = undefined;
      } catch (error) {
        if (!(error instanceof BrokerError)) throw error;
        if (error.code === 'STORE_TOO_NEW') await this.#resign(String(error.cause));
        else if (!this.#isFailing) this.#options.logger.warn({ error }, 'etcd is unavailable');
        this.#isFailing = true;
      }
      await withDeadline(this.#options.clock, this.#tickMs, woken, () => undefined);
    }
  }

  async #tick(url: string): Promise<void> {
    const { client, clock } = this.#options;
    if (this.#lease === null) {
      if (this.upgradeReason !== undefined) await this.#options.refresh();
      this.#lease = await client.grantLease(this.#leaseSeconds);
      this.#renewedAt = clock.monotonicMs();
    }
    const lease = this.#lease;
    // The watch may be stuck on a failed endpoint, so restart it on the current one.
    if (this.#watched !== null && this.#watched.endpoint !== client.endpoint) {
      this.#watched.controller.abort();
    }
    await this.#options.refresh();
    await this.#register(url, lease);
    const leader = this.#leader;
    if ((leader === null || (await this.#isLost(leader))) && !this.#stopping.signal.aborted) {
      await this.#campaign(url, lease, leader);
      await this.#options.refresh();
    }
  }

  /** Returns the leader's revision if this broker cannot reach it, and otherwise an empty string. */
  #getVote(): string {
    const leader = this.#leader;
    if (leader === null || this.#isAbstaining) return '';
    const isUnreachable = leader.unansweredProbes * this.#tickMs > this.#options.failureTimeoutMs;
    return isUnreachable ? leader.modRevision : '';
  }

  async #isLost(leader: Leader): Promise<boolean> {
    if (leader === this.#predecessor) return true;
    if (this.#getVote() !== leader.modRevision) return false;
    const votes = await this.#listVotes();
    return votes.every(({ url, vote }) => url === leader.url || vote === leader.modRevision);
  }

  async #register(url: string, lease: string): Promise<void> {
    const { client, prefix, logger } = this.#options;
    const vote = this.#getVote();
    const registration = [lease, vote, this.#leader?.modRevision].join();
    if (registration === this.#registration || this.#stopping.signal.aborted) return;
    const key = base64(`${prefix}${BROKERS_PREFIX}${url}`);
    const success = [{ request_put: { key, value: base64(vote), lease } }];
    // A request that fails may still be applied.
    this.#registration = null;
    await client.transaction({ compare: [], success, failure: [] });
    this.#registration = registration;
    if (vote !== '')
      logger.warn({ leader: this.#leader?.url }, 'cannot reach the leader; voted to replace it');
  }

  async #sendHeartbeats(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      if (this.#lease !== null) void this.#renew(this.#lease);
      if (this.#leader !== null && this.#writer.kind === 'other') void this.#probe(this.#leader);
      await sleep(this.#options.clock, this.#tickMs, signal);
    }
    await this.#options.probe.close();
  }

  async #renew(lease: string): Promise<void> {
    const { client, clock } = this.#options;
    // The election loop logs an outage.
    const ttlSeconds = await client.keepAlive(lease).catch(() => null);
    if (ttlSeconds === null || lease !== this.#lease) return;
    if (ttlSeconds > 0) this.#renewedAt = clock.monotonicMs();
    else this.#lease = null;
  }

  async #probe(leader: Leader): Promise<void> {
    leader.unansweredProbes++;
    if (this.#getVote() !== '') this.#wake();
    const result = await this.#options.probe.check(leader.url);
    if (result === 'reached') {
      leader.unansweredProbes = 0;
      this.#isAbstaining = false;
    } else if (result === 'refused') {
      leader.unansweredProbes = Infinity;
      this.#wake();
    }
  }

  async #campaign(url: string, lease: string, replaced: Leader | null): Promise<void> {
    const { client, prefix, leaderKey, id } = this.#options;
    const key = base64(leaderKey);
    const value = base64(JSON.stringify({ id, url }));
    // A lost leader should not count as running until its lease expires. If it is alive, it registers again.
    const deletions =
      replaced === null || replaced.url === url
        ? []
        : [{ request_delete_range: { key: base64(`${prefix}${BROKERS_PREFIX}${replaced.url}`) } }];
    await client.transaction({
      compare: [
        { key, target: 'MOD', result: 'EQUAL', mod_revision: replaced?.modRevision ?? '0' },
      ],
      success: [{ request_put: { key, value, lease } }, ...deletions],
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
      await sleep(this.#options.clock, this.#tickMs, this.#stopping.signal);
    }
  }

  // The leader does not need to read back its own changes.
  #onWatch(): void {
    if (this.#writer.kind !== 'self') this.#wake();
  }

  #toWriter(leader: Leader | null): Writer {
    if (leader === null) return NONE;
    return leader.id === this.#options.id ? SELF : { kind: 'other', url: leader.url };
  }
}

function parseLeader(entry: EtcdEntry): Leader {
  const parsed = parsePayloadText(leaderSchema, entry.value.toString());
  if (parsed.ok) return { ...parsed.value, modRevision: entry.modRevision, unansweredProbes: 0 };
  throw new BrokerError('EXTERNAL', `invalid leader key in etcd: ${parsed.message}`);
}
