import process from 'node:process';
import type { Epoch, NodeAddress, ReplEntry } from '@undermoon/cluster-meta';
import type { ControlCredentials } from '@undermoon/resp/node';
import type { CancelTimer, Clock, Logger } from '@undermoon/runtime';
import type { Fields } from '../../stats/info.ts';
import { elapsedMs, type ElapsedTime, passTime, startElapsed } from './elapsed-time.ts';
import { isPermitted, type LeaseEvent, type LeaseState, stepLease, UNARMED } from './lease.ts';
import {
  getDownSlots,
  NO_SLOTS_DOWN,
  parseLeaseArgs,
  type DownSlotReports,
  recordDownSlots,
} from './lease-args.ts';
import {
  listOtherProxies,
  listPartners,
  evaluateOthers,
  evaluatePartners,
  type Witness,
  parseWitness,
} from '../replication/witness.ts';
import { EMPTY_TABLE, type RoutingTable } from '../../routing/routing-table.ts';
import { ProxyCalls } from '../replication/proxy-calls.ts';
import type { TakeoverView } from '../replication/takeover-runner.ts';
import type { ReplicationStatus } from '../replication/replication-runner.ts';

/** Time within which the Redis servers of a host exit during an orderly shutdown. */
const LEAVING_MS = 10_000;

const NOT_PERMITTED =
  'lease expired; not serving slots until a coordinator or the other proxies confirm ownership';

export interface LeaseKeeperOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly announceAddress: NodeAddress;
  readonly controlCredentials: ControlCredentials | null;
  readonly permitUntil: Float64Array;
  readonly statuses: () => readonly ReplicationStatus[];
}

/**
 * Maintains this proxy's lease. It processes renewals from coordinators, asks other proxies as a fallback, and
 * publishes the expiry to the event loops. The decisions are made in lease.ts.
 */
export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  /** Added to tokens so that they keep increasing across process restarts. */
  readonly #originMs: number;
  #time: ElapsedTime;
  #state: LeaseState = UNARMED;
  #table: RoutingTable = EMPTY_TABLE;
  #calls: ProxyCalls | null = null;
  #isAsking = false;
  #isStopped = false;
  #cancelTimer: CancelTimer | null = null;
  /** Time of the last UMCTL LEASE, or `null` if there has been none. */
  #lastLeaseAt: number | null = null;
  #reportedDownSlots: DownSlotReports = NO_SLOTS_DOWN;
  /** Time at which the lease expired, or `null` while it is valid. */
  #fencedAt: number | null = null;

  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
    const { clock } = options;
    const [seconds, nanoseconds] = process.hrtime();
    this.#originMs = seconds * 1000 + nanoseconds / 1e6 - clock.monotonicMs();
    this.#time = startElapsed(clock.monotonicMs(), clock.now());
  }

  /** True once coordinators use leases, which implies that they support the related features too. */
  get isArmed(): boolean {
    return this.#state.leaseMs > 0;
  }

  /** The lease duration, or 0 if no lease is required. */
  get leaseMs(): number {
    return this.#state.leaseMs;
  }

  /** Returns the inputs for a takeover at this metadata epoch. */
  viewAt(epoch: Epoch): TakeoverView {
    const others = listOtherProxies(this.#table, [this.#options.announceAddress]);
    return { leaseMs: this.leaseMs, epoch, others };
  }

  /** True if the broker knows of no proxy that could take over. */
  get isAlone(): boolean {
    return this.#state.isAlone;
  }

  /** True if this proxy must not serve its own slots right now. */
  get isFenced(): boolean {
    return !isPermitted(this.#state, this.#now());
  }

  /** The number of other proxies' slots that coordinators report as down. */
  get downSlots(): number {
    return getDownSlots(this.#reportedDownSlots);
  }

  /** Handles UMCTL LEASE. Returns the new token, or `null` if the arguments are invalid. */
  onLease(args: readonly string[]): number | null {
    const parsed = parseLeaseArgs(args);
    if (parsed === null) return null;
    const { token, leaseMs, epoch, isAlone, downSlots } = parsed;
    const at = this.#now();
    this.#lastLeaseAt = at;
    this.#reportedDownSlots = recordDownSlots(this.#reportedDownSlots, downSlots, at);
    const tokenAt = token === 0 ? 0 : token - this.#originMs;
    this.#dispatch({ kind: 'leased', at, token: tokenAt, leaseMs, epoch, isAlone });
    this.#schedule();
    return Math.floor(at + this.#originMs);
  }

  /** Records that the partner proxy is shutting down, and its replicas possibly with it. */
  onLeave(): void {
    const { permitUntil, clock } = this.#options;
    permitUntil[1] = clock.now() + LEAVING_MS;
  }

  /** Applies new routing metadata. */
  onTable(table: RoutingTable): void {
    this.#table = table;
    this.#dispatch({ kind: 'metadata', at: this.#now(), epoch: table.epoch });
  }

  /** Returns the lease fields for INFO. */
  infoFields(): Fields {
    const { leaseMs, until, giver } = this.#state;
    const at = this.#now();
    const fencedMs = this.#fencedAt === null ? 0 : Math.max(1, Math.round(at - this.#fencedAt));
    return [
      ['lease_ms', leaseMs],
      ['lease_remaining_ms', leaseMs === 0 ? 0 : Math.max(0, Math.round(until - at))],
      ['lease_from', giver],
      ['fenced_ms', fencedMs],
      ['coordinator_seen_ms', this.#lastLeaseAt === null ? -1 : Math.round(at - this.#lastLeaseAt)],
    ];
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    this.#calls?.retain([]);
  }

  #now(): number {
    const { clock } = this.#options;
    this.#time = passTime(this.#time, clock.monotonicMs(), clock.now());
    return elapsedMs(this.#time);
  }

  #dispatch(event: LeaseEvent): void {
    const before = this.#state;
    this.#state = stepLease(before, event);
    this.#publishExpiry(event.at);
    if (before.leaseMs !== this.#state.leaseMs) {
      const { leaseMs } = this.#state;
      this.#options.logger.info({ leaseMs }, leaseMs > 0 ? 'lease enabled' : 'lease disabled');
      this.#calls?.retain([]);
      this.#calls = null;
    }
    this.#logTransition(event.at);
  }

  #publishExpiry(at: number): void {
    const { permitUntil, clock } = this.#options;
    const { leaseMs, until } = this.#state;
    permitUntil[0] = leaseMs === 0 ? Infinity : clock.now() + (until - at);
  }

  /** Logs the loss and the recovery of the lease. */
  #logTransition(at: number): void {
    const { logger, statuses } = this.#options;
    const { until, giver } = this.#state;
    if (isPermitted(this.#state, at)) {
      if (this.#fencedAt === null) return;
      const forMs = Math.round(at - this.#fencedAt);
      this.#fencedAt = null;
      logger.warn({ forMs, from: giver }, 'lease restored; serving slots again');
    } else if (this.#fencedAt === null) {
      this.#fencedAt = until > 0 ? until : at;
      const masters = filterMasters(statuses()).length;
      if (masters > 0) logger.warn({ masters, lastFrom: giver }, NOT_PERMITTED);
    }
  }

  #schedule(): void {
    const { leaseMs } = this.#state;
    if (this.#cancelTimer !== null || this.#isStopped || leaseMs === 0) return;
    this.#cancelTimer = this.#options.clock.after(Math.max(leaseMs / 4, 10), () => {
      this.#cancelTimer = null;
      this.#poll();
      this.#schedule();
    });
  }

  #poll(): void {
    const masters = filterMasters(this.#options.statuses());
    const hasReplica = masters.some(
      ({ observed }) => observed.kind === 'master' && observed.replicas.length > 0,
    );
    this.#dispatch({ kind: 'looked', at: this.#now(), hasReplica });
    const desired = masters.map((master) => master.desired);
    // Never rejects: failures of other proxies are treated as results.
    if (!this.#isAsking && desired.length > 0) void this.#queryWitnesses(desired);
  }

  /**
   * Asks the partner proxies to confirm the lease. The other proxies are asked only if the partners are
   * unresponsive and the lease is about to expire.
   */
  async #queryWitnesses(masters: readonly ReplEntry[]): Promise<void> {
    const partners = listPartners(masters);
    this.#isAsking = true;
    const witnesses = await this.#ask('partner', partners);
    const { leaseMs, until } = this.#state;
    const isSilent = witnesses.length > 0 && witnesses.every((witness) => witness === 'silent');
    if (!isSilent) this.#calls?.retain(partners);
    else if (until - this.#now() < leaseMs / 2) {
      await this.#ask(
        'others',
        listOtherProxies(this.#table, [...partners, this.#options.announceAddress]),
      );
    }
    this.#isAsking = false;
  }

  async #ask(
    by: 'partner' | 'others',
    proxies: readonly NodeAddress[],
  ): Promise<readonly Witness[]> {
    const { leaseMs, epoch } = this.#state;
    if (this.#isStopped || leaseMs === 0) return [];
    this.#calls ??= new ProxyCalls(
      this.#options.clock,
      leaseMs / 4,
      this.#options.controlCredentials,
    );
    const calls = this.#calls;
    const args = ['UMCTL', 'WITNESS', this.#table.clusterName ?? '', `${epoch}`];
    const requestedAt = this.#now();
    const replies = await Promise.all(proxies.map((proxy) => calls.call(proxy, args)));
    const witnesses = replies.map(parseWitness);
    if (this.#isStopped) return [];
    const verdictOf = by === 'partner' ? evaluatePartners : evaluateOthers;
    const verdict = verdictOf(witnesses, this.#state.epoch);
    this.#dispatch({ kind: 'witnessed', at: this.#now(), requestedAt, by, verdict });
    return witnesses;
  }
}

function filterMasters(statuses: readonly ReplicationStatus[]): readonly ReplicationStatus[] {
  return statuses.filter(({ desired }) => desired.role === 'master');
}
