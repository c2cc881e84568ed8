import process from 'node:process';
import type { Epoch, NodeAddress, ReplEntry } from '@undermoon/cluster-meta';
import type { ControlCredentials } from '@undermoon/resp/node';
import type { CancelTimer, Clock, Logger } from '@undermoon/runtime';
import type { Fields } from '../../stats/info.ts';
import { elapsedMs, type ElapsedTime, passTime, startElapsed } from './elapsed-time.ts';
import { isPermitted, type LeaseEvent, type LeaseState, stepLease, UNARMED } from './lease.ts';
import {
  downSlotsOf,
  NO_SLOTS_DOWN,
  parseLeaseWords,
  type ToldSlots,
  tookSlots,
} from './lease-words.ts';
import {
  othersOf,
  partnersOf,
  verdictOfOthers,
  verdictOfPartners,
  type Witness,
  witnessOf,
} from '../replication/witness.ts';
import { EMPTY_TABLE, type RoutingTable } from '../../routing/routing-table.ts';
import { ProxyCalls } from '../replication/proxy-calls.ts';
import type { TakeoverView } from '../replication/takeover-runner.ts';
import type { ReplicationStatus } from '../replication/replication-runner.ts';

/** In this time the Redis servers of a host end that is stopped in order. */
const LEAVING_MS = 10_000;

const NOT_PERMITTED =
  'may not serve its slots: neither a coordinator nor the other proxies say that it still owns them';

export interface LeaseKeeperOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly announceAddress: NodeAddress;
  readonly controlCredentials: ControlCredentials | null;
  readonly permitUntil: Float64Array;
  readonly statuses: () => readonly ReplicationStatus[];
}

/**
 * Keeps the lease of this proxy. It reads what coordinators send, asks other proxies if no coordinator does, and
 * tells the event loops until when they may serve. `core/lease/` decides.
 */
export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  /** It is added to tokens, so that they go on rising after a restart of the process. */
  readonly #originMs: number;
  #time: ElapsedTime;
  #state: LeaseState = UNARMED;
  #table: RoutingTable = EMPTY_TABLE;
  #calls: ProxyCalls | null = null;
  #isAsking = false;
  #isStopped = false;
  #cancelTimer: CancelTimer | null = null;
  /** When a coordinator last sent a lease; null: none ever has. */
  #spokenAt: number | null = null;
  #toldSlots: ToldSlots = NO_SLOTS_DOWN;
  /** Since when there is no lease; null: there is one. */
  #fencedAt: number | null = null;

  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
    const { clock } = options;
    const [seconds, nanoseconds] = process.hrtime();
    this.#originMs = seconds * 1000 + nanoseconds / 1e6 - clock.monotonicMs();
    this.#time = startElapsed(clock.monotonicMs(), clock.now());
  }

  /** Whether coordinators have begun with leases. Then they also support everything else that belongs to them. */
  get isArmed(): boolean {
    return this.#state.leaseMs > 0;
  }

  /** How long a lease lasts; 0: none is needed. */
  get leaseMs(): number {
    return this.#state.leaseMs;
  }

  /** The facts that a takeover by metadata of this epoch depends on. */
  viewAt(epoch: Epoch): TakeoverView {
    const others = othersOf(this.#table, [this.#options.announceAddress]);
    return { leaseMs: this.leaseMs, epoch, others };
  }

  /** Whether nobody could take over, as far as the broker knows. */
  get isAlone(): boolean {
    return this.#state.isAlone;
  }

  /** Whether this proxy must not serve its own slots now. */
  get isFenced(): boolean {
    return !isPermitted(this.#state, this.#now());
  }

  /** How many slots of other proxies nobody serves, as far as coordinators see. */
  get downSlots(): number {
    return downSlotsOf(this.#toldSlots);
  }

  /** UMCTL LEASE. Returns the new token; null: the words are wrong. */
  onLease(words: readonly string[]): number | null {
    const parsed = parseLeaseWords(words);
    if (parsed === null) return null;
    const { token, leaseMs, epoch, isAlone, downSlots } = parsed;
    const at = this.#now();
    this.#spokenAt = at;
    this.#toldSlots = tookSlots(this.#toldSlots, downSlots, at);
    const tokenAt = token === 0 ? 0 : token - this.#originMs;
    this.#take({ kind: 'leased', at, token: tokenAt, leaseMs, epoch, isAlone });
    this.#schedule();
    return Math.floor(at + this.#originMs);
  }

  /** The proxy beside the replicas stops, and maybe they do. */
  onLeave(): void {
    const { permitUntil, clock } = this.#options;
    permitUntil[1] = clock.now() + LEAVING_MS;
  }

  /** The routing metadata has changed. */
  onTable(table: RoutingTable): void {
    this.#table = table;
    this.#take({ kind: 'metadata', at: this.#now(), epoch: table.epoch });
  }

  /** The lines for INFO. */
  facts(): Fields {
    const { leaseMs, until, giver } = this.#state;
    const at = this.#now();
    const fencedMs = this.#fencedAt === null ? 0 : Math.max(1, Math.round(at - this.#fencedAt));
    return [
      ['lease_ms', leaseMs],
      ['lease_remaining_ms', leaseMs === 0 ? 0 : Math.max(0, Math.round(until - at))],
      ['lease_from', giver],
      ['fenced_ms', fencedMs],
      ['coordinator_seen_ms', this.#spokenAt === null ? -1 : Math.round(at - this.#spokenAt)],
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

  #take(event: LeaseEvent): void {
    const before = this.#state;
    this.#state = stepLease(before, event);
    this.#tellLoops(event.at);
    if (before.leaseMs !== this.#state.leaseMs) {
      const { leaseMs } = this.#state;
      this.#options.logger.info(
        { leaseMs },
        leaseMs > 0 ? 'serves by lease' : 'serves without a lease',
      );
      this.#calls?.retain([]);
      this.#calls = null;
    }
    this.#note(event.at);
  }

  #tellLoops(at: number): void {
    const { permitUntil, clock } = this.#options;
    const { leaseMs, until } = this.#state;
    permitUntil[0] = leaseMs === 0 ? Infinity : clock.now() + (until - at);
  }

  /** Logs when the lease is lost, and when there is one again. */
  #note(at: number): void {
    const { logger, statuses } = this.#options;
    const { until, giver } = this.#state;
    if (isPermitted(this.#state, at)) {
      if (this.#fencedAt === null) return;
      const forMs = Math.round(at - this.#fencedAt);
      this.#fencedAt = null;
      logger.warn({ forMs, from: giver }, 'may serve its slots again');
    } else if (this.#fencedAt === null) {
      this.#fencedAt = until > 0 ? until : at;
      const masters = mastersOf(statuses()).length;
      if (masters > 0) logger.warn({ masters, lastFrom: giver }, NOT_PERMITTED);
    }
  }

  #schedule(): void {
    const { leaseMs } = this.#state;
    if (this.#cancelTimer !== null || this.#isStopped || leaseMs === 0) return;
    this.#cancelTimer = this.#options.clock.after(Math.max(leaseMs / 4, 10), () => {
      this.#cancelTimer = null;
      this.#look();
      this.#schedule();
    });
  }

  #look(): void {
    const masters = mastersOf(this.#options.statuses());
    const hasReplica = masters.some(
      ({ observed }) => observed.kind === 'master' && observed.replicas.length > 0,
    );
    this.#take({ kind: 'looked', at: this.#now(), hasReplica });
    const wanted = masters.map((master) => master.wanted);
    // The promise never rejects, because failures of other proxies count as answers.
    if (!this.#isAsking && wanted.length > 0) void this.#askAround(wanted);
  }

  /**
   * Asks the proxies with the replicas. The other proxies are only asked if those are silent and the lease is about
   * to end.
   */
  async #askAround(masters: readonly ReplEntry[]): Promise<void> {
    const partners = partnersOf(masters);
    this.#isAsking = true;
    const witnesses = await this.#ask('partner', partners);
    const { leaseMs, until } = this.#state;
    const isSilent = witnesses.length > 0 && witnesses.every((witness) => witness === 'silent');
    if (!isSilent) this.#calls?.retain(partners);
    else if (until - this.#now() < leaseMs / 2) {
      await this.#ask(
        'others',
        othersOf(this.#table, [...partners, this.#options.announceAddress]),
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
    const words = ['UMCTL', 'WITNESS', this.#table.clusterName ?? '', `${epoch}`];
    const askedAt = this.#now();
    const answers = await Promise.all(proxies.map((proxy) => calls.call(proxy, words)));
    const witnesses = answers.map(witnessOf);
    if (this.#isStopped) return [];
    const verdictOf = by === 'partner' ? verdictOfPartners : verdictOfOthers;
    const verdict = verdictOf(witnesses, this.#state.epoch);
    this.#take({ kind: 'witnessed', at: this.#now(), askedAt, by, verdict });
    return witnesses;
  }
}

function mastersOf(statuses: readonly ReplicationStatus[]): readonly ReplicationStatus[] {
  return statuses.filter(({ wanted }) => wanted.role === 'master');
}
