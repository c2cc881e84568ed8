// The serving lease: the real decision functions, with witness requests sent over the simulated network.

import type { Epoch, NodeAddress } from '@undermoon/cluster-meta';
import type { LeaseGrant } from '@undermoon/failover/core/effect';
import {
  elapsedMs,
  passTime,
  startElapsed,
  type ElapsedTime,
} from '@undermoon/proxy-core/internal/node/lease/elapsed-time';
import {
  stepLease,
  UNARMED,
  type LeaseEvent,
  type LeaseState,
} from '@undermoon/proxy-core/internal/node/lease/lease';
import {
  evaluateOthers,
  evaluatePartners,
  type Witness,
} from '@undermoon/proxy-core/internal/node/replication/witness';
import type { Network, Process } from '../engine/index.ts';

/** The view of another proxy that witness requests need. */
export interface WitnessProxy {
  readonly process: Process;
  readonly newestEpoch: Epoch;
}

/** The lease's dependencies. */
export interface LeaseWorld {
  readonly network: Network;
  readonly process: Process;
  readonly proxyAt: (address: NodeAddress) => WitnessProxy | undefined;
  /** The proxies that host the replicas of the local masters. */
  readonly partners: () => readonly NodeAddress[];
  /** The other proxies of the cluster. */
  readonly others: () => readonly NodeAddress[];
  /** `true` if a replica is connected to a local master. */
  readonly hasReplica: () => boolean;
}

/** The lease of one proxy process. */
export class ProxyLease {
  readonly #world: LeaseWorld;
  #state: LeaseState = UNARMED;
  #time: ElapsedTime;
  /** Expiry time on the wall clock, which the proxy checks on every socket read. */
  #permitUntil = Infinity;
  #isAsking = false;
  #isScheduled = false;

  constructor(world: LeaseWorld) {
    this.#world = world;
    this.#time = startElapsed(world.process.monotonicMs(), world.process.now());
  }

  get isArmed(): boolean {
    return this.#state.leaseMs > 0;
  }

  get isAlone(): boolean {
    return this.#state.isAlone;
  }

  /** `true` if the lease has expired and the local masters must not be served. */
  get isOver(): boolean {
    return this.#permitUntil !== Infinity && this.#world.process.now() >= this.#permitUntil;
  }

  /** UMCTL LEASE. Returns the new token. */
  onLease({ token, leaseMs, epoch, isAlone }: LeaseGrant): number {
    const at = this.#now();
    this.#apply({ kind: 'leased', at, token, leaseMs, epoch, isAlone });
    this.#schedule();
    return Math.floor(at);
  }

  onMetadata(epoch: Epoch): void {
    this.#apply({ kind: 'metadata', at: this.#now(), epoch });
  }

  #now(): number {
    const { process } = this.#world;
    this.#time = passTime(this.#time, process.monotonicMs(), process.now());
    return elapsedMs(this.#time);
  }

  #apply(event: LeaseEvent): void {
    this.#state = stepLease(this.#state, event);
    const { leaseMs, until } = this.#state;
    this.#permitUntil = leaseMs === 0 ? Infinity : this.#world.process.now() + until - event.at;
  }

  #schedule(): void {
    const { leaseMs } = this.#state;
    if (this.#isScheduled || leaseMs === 0) return;
    this.#isScheduled = true;
    this.#world.process.after(leaseMs / 4, () => {
      this.#isScheduled = false;
      this.#poll();
      this.#schedule();
    });
  }

  #poll(): void {
    const { partners, hasReplica } = this.#world;
    this.#apply({ kind: 'looked', at: this.#now(), hasReplica: hasReplica() });
    const asked = partners();
    if (this.#isAsking || asked.length === 0) return;
    this.#isAsking = true;
    this.#ask('partner', asked, (witnesses) => {
      const { leaseMs, until } = this.#state;
      const isSilent = witnesses.every((witness) => witness === 'silent');
      if (!isSilent || until - this.#now() >= leaseMs / 2) {
        this.#isAsking = false;
        return;
      }
      const others = this.#world.others().filter((address) => !asked.includes(address));
      this.#ask('others', others, () => {
        this.#isAsking = false;
      });
    });
  }

  #ask(
    by: 'partner' | 'others',
    proxies: readonly NodeAddress[],
    onEnd: (witnesses: readonly Witness[]) => void,
  ): void {
    const requestedAt = this.#now();
    const witnesses: Witness[] = [];
    const take = (witness: Witness): void => {
      witnesses.push(witness);
      if (witnesses.length === proxies.length) end();
    };
    const end = (): void => {
      const verdictOf = by === 'partner' ? evaluatePartners : evaluateOthers;
      const verdict = verdictOf(witnesses, this.#state.epoch);
      this.#apply({ kind: 'witnessed', at: this.#now(), requestedAt, by, verdict });
      onEnd(witnesses);
    };
    if (proxies.length === 0) return end();
    for (const address of proxies) {
      const proxy = this.#world.proxyAt(address);
      if (proxy === undefined) {
        take('silent');
        continue;
      }
      this.#world.network.call<Epoch>({
        from: this.#world.process,
        to: proxy.process,
        timeoutMs: this.#state.leaseMs / 4,
        handle: (answer) => answer(proxy.newestEpoch),
        onReply: (epoch) => take({ epoch }),
        onFailure: (failure) => take(failure === 'REFUSED' ? 'gone' : 'silent'),
      });
    }
  }
}
