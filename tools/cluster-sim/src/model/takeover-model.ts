// Replica promotion: the real decision functions, with requests sent over the simulated network.

import type { Epoch, NodeAddress, ReplPeer } from '@undermoon/cluster-meta';
import {
  beginTakeover,
  stepTakeover,
  type Position,
  type Takeover,
  type YieldReply,
} from '@undermoon/proxy-core/internal/node/replication/takeover';
import {
  isKnownToHalf,
  type Witness,
} from '@undermoon/proxy-core/internal/node/replication/witness';
import type { Network, Process } from '../engine/index.ts';
import type { RedisServer } from './redis-server.ts';
import type { ServerWatch } from './server-watch.ts';

/** The old master's proxy, or another proxy that is queried as a witness. */
export interface OtherProxy {
  readonly process: Process;
  readonly newestEpoch: Epoch;
  yieldMaster(epoch: Epoch, master: NodeAddress): RedisServer | null | 'newer';
}

export interface TakeoverWorld {
  readonly network: Network;
  readonly proxyAt: (address: NodeAddress) => OtherProxy | undefined;
  /** The replica's local proxy. */
  readonly proxy: {
    readonly process: Process;
    readonly newestEpoch: Epoch;
    readonly peers: readonly NodeAddress[];
    readonly trace: (text: () => string) => void;
  };
  /** The monitor of the replica to promote. */
  readonly watch: ServerWatch;
  /** The old master, or `null` if its proxy is unknown. */
  readonly peer: ReplPeer | null;
  readonly epoch: Epoch;
}

const ASK_MS = 100;
const TIMEOUT_MS = 500;
const LEASE_MS = 2000;

/** One takeover. */
export class TakeoverModel {
  readonly #world: TakeoverWorld;
  #state: Takeover;

  constructor(world: TakeoverWorld) {
    this.#world = world;
    this.#state = beginTakeover(this.#now(), LEASE_MS);
    this.#advance();
  }

  get isDone(): boolean {
    return this.#state.phase === 'done';
  }

  #now(): number {
    return this.#world.proxy.process.monotonicMs();
  }

  #advance(): void {
    const { proxy, watch, epoch, peer } = this.#world;
    if (this.isDone) {
      const { outcome } = this.#state;
      proxy.trace(() => `${watch.server.address} takes over from ${peer?.nodeAddress}: ${outcome}`);
      return watch.reconcile();
    }
    // Newer metadata has superseded this takeover.
    if (proxy.newestEpoch !== epoch) return;
    if (this.#state.phase === 'asking') {
      this.#askOwner();
      this.#askOthers();
    } else {
      const position = getPosition(watch.server);
      const isRefilling = watch.server.link === 'sync';
      const event = { kind: 'looked', at: this.#now(), position, isRefilling } as const;
      this.#state = stepTakeover(this.#state, event);
      if (watch.server.link === 'connect') watch.logInAt(peer);
      // The old master may have died before sending the remaining writes.
      this.#askOwner();
    }
    proxy.process.after(ASK_MS, () => this.#advance());
  }

  #askOwner(): void {
    const { network, proxy, proxyAt, peer, epoch } = this.#world;
    if (peer === null) return;
    const owner = proxyAt(peer.proxyAddress);
    const take = (answer: YieldReply): void => {
      this.#state = stepTakeover(this.#state, { kind: 'answered', at: this.#now(), answer });
    };
    if (owner === undefined) return take({ kind: 'unable' });
    network.call<YieldReply>({
      from: proxy.process,
      to: owner.process,
      timeoutMs: TIMEOUT_MS,
      handle: (answer) => {
        const server = owner.yieldMaster(epoch, peer.nodeAddress);
        if (server === 'newer') return answer({ kind: 'newer' });
        // A frozen server may still execute in-flight writes, and a restarted one has not been evaluated yet.
        const isBusy = server !== null && (server.process.isFrozen || server.mark === null);
        if (isBusy) return answer({ kind: 'busy' });
        answer({ kind: 'yielded', position: server === null ? null : getPosition(server) });
      },
      onReply: take,
      onFailure: (failure) => take({ kind: failure === 'REFUSED' ? 'gone' : 'silent' }),
    });
  }

  /** Checks that the witnesses can no longer extend the old owner's lease. */
  #askOthers(): void {
    const { network, proxy, proxyAt, peer, epoch } = this.#world;
    const others = proxy.peers.filter((address) => address !== peer?.proxyAddress);
    const witnesses: Witness[] = [];
    const take = (witness: Witness | null): void => {
      if (witness !== null) witnesses.push(witness);
      if (witnesses.length < others.length) return;
      const isKnown = isKnownToHalf(witnesses, epoch);
      this.#state = stepTakeover(this.#state, { kind: 'known', at: this.#now(), isKnown });
    };
    if (others.length === 0) return take(null);
    for (const address of others) {
      const other = proxyAt(address);
      if (other === undefined) continue;
      network.call<Epoch>({
        from: proxy.process,
        to: other.process,
        timeoutMs: TIMEOUT_MS,
        handle: (answer) => answer(other.newestEpoch),
        onReply: (newest) => take({ epoch: newest }),
        onFailure: (failure) => take(failure === 'REFUSED' ? 'gone' : 'silent'),
      });
    }
  }
}

function getPosition(server: RedisServer): Position {
  const { historyId, offset } = server.position;
  return { history: String(historyId), offset };
}
