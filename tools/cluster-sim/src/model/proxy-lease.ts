// Whether a proxy may serve: the real decisions, and the questions to other proxies over the simulated network.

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
  verdictOfOthers,
  verdictOfPartners,
  type Witness,
} from '@undermoon/proxy-core/internal/node/replication/witness';
import type { Network, Process } from '../engine/index.ts';

/** Another proxy, as far as it can be asked. */
export interface WitnessProxy {
  readonly process: Process;
  readonly newestEpoch: Epoch;
}

/** What the lease depends on besides itself. */
export interface LeaseWorld {
  readonly network: Network;
  readonly process: Process;
  readonly proxyAt: (address: NodeAddress) => WitnessProxy | undefined;
  /** Proxies with the replicas of the masters here. */
  readonly partners: () => readonly NodeAddress[];
  /** The other proxies of the cluster. */
  readonly others: () => readonly NodeAddress[];
  /** A replica follows one of the masters here. */
  readonly hasReplica: () => boolean;
}

/** The permission of one process of a proxy. */
export class ProxyLease {
  readonly #world: LeaseWorld;
  #state: LeaseState = UNARMED;
  #time: ElapsedTime;
  /** On the wall clock, which every read of a socket is compared with. */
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

  /** Whether clients must not use the masters here now. */
  get isOver(): boolean {
    return this.#permitUntil !== Infinity && this.#world.process.now() >= this.#permitUntil;
  }

  /** UMCTL LEASE. Returns the new token. */
  onLease({ token, leaseMs, epoch, isAlone }: LeaseGrant): number {
    const at = this.#now();
    this.#take({ kind: 'leased', at, token, leaseMs, epoch, isAlone });
    this.#schedule();
    return Math.floor(at);
  }

  onMetadata(epoch: Epoch): void {
    this.#take({ kind: 'metadata', at: this.#now(), epoch });
  }

  #now(): number {
    const { process } = this.#world;
    this.#time = passTime(this.#time, process.monotonicMs(), process.now());
    return elapsedMs(this.#time);
  }

  #take(event: LeaseEvent): void {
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
      this.#look();
      this.#schedule();
    });
  }

  #look(): void {
    const { partners, hasReplica } = this.#world;
    this.#take({ kind: 'looked', at: this.#now(), hasReplica: hasReplica() });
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
    const askedAt = this.#now();
    const witnesses: Witness[] = [];
    const take = (witness: Witness): void => {
      witnesses.push(witness);
      if (witnesses.length === proxies.length) end();
    };
    const end = (): void => {
      const verdictOf = by === 'partner' ? verdictOfPartners : verdictOfOthers;
      const verdict = verdictOf(witnesses, this.#state.epoch);
      this.#take({ kind: 'witnessed', at: this.#now(), askedAt, by, verdict });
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
        onAnswer: (epoch) => take({ epoch }),
        onFailure: (failure) => take(failure === 'REFUSED' ? 'gone' : 'silent'),
      });
    }
  }
}
