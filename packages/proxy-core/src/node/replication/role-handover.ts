import type { ReplEntry, ReplPeer } from '@undermoon/cluster-meta';
import type { RedisControlClient, ControlCredentials } from '@undermoon/resp/node';
import type { Clock, Logger } from '@undermoon/runtime';
import { isMasterBy } from './replication-info.ts';
import { isFollowing, masterOf, type ObservedRole } from './replication.ts';
import type { PartnerLink } from './partner-link.ts';
import { TakeoverRunner, type TakeoverView } from './takeover-runner.ts';

export interface RoleHandoverOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The login for other proxies that have to give up a master. */
  readonly controlCredentials?: ControlCredentials | null;
  /** The facts that a takeover depends on. */
  readonly view: () => TakeoverView;
  /** `isAwaited` has changed. */
  readonly onAwaited?: () => void;
}

/** Decides when a server may change its role. */
export class RoleHandover {
  /**
   * Whether clients wait for it: it should be a master but is still a replica, while the old master may still serve
   * others.
   */
  isAwaited = false;
  readonly #options: RoleHandoverOptions;
  readonly #client: RedisControlClient;
  readonly #onDone: () => void;
  #wanted: ReplEntry;
  /** The master that it last had to follow. */
  #followed: ReplPeer | null;
  #takeover: TakeoverRunner | null = null;
  #source: ReplPeer | null = null;

  /** `onDone`: called when a replica may be promoted. */
  constructor(
    wanted: ReplEntry,
    client: RedisControlClient,
    options: RoleHandoverOptions,
    onDone: () => void,
  ) {
    this.#wanted = wanted;
    this.#followed = masterOf(wanted);
    this.#client = client;
    this.#options = options;
    this.#onDone = onDone;
  }

  /** The old master from which a replica that is to be promoted still needs something; null: there is none. */
  get source(): ReplPeer | null {
    return this.isAwaited ? this.#source : null;
  }

  /** `observed`: the role that the server last had. */
  want(entry: ReplEntry, observed: ObservedRole): void {
    this.#wanted = entry;
    this.#followed = masterOf(entry) ?? this.#followed;
    this.see(observed);
  }

  /** A server that is out of reach still has its last role. */
  see(observed: ObservedRole): void {
    const { role, peers } = this.#wanted;
    const isWanted = role === 'master' && peers.length > 0;
    const isReplica = observed.kind === 'replica' || (this.isAwaited && observed.kind !== 'master');
    const isAwaited = isWanted && isReplica;
    if (isAwaited === this.isAwaited) return;
    this.isAwaited = isAwaited;
    this.#options.onAwaited?.();
  }

  /** Whether the old master was given up and the replica has all of its data. If not, this starts to bring it about. */
  mayPromote(observed: ObservedRole): boolean {
    if (!this.isAwaited || observed.kind !== 'replica') return true;
    if (this.#takeover?.isOfNow !== true) {
      this.#takeover?.stop();
      // The new metadata may name another proxy than the one with the old master.
      const known = [this.#followed, this.#wanted.peers[0] ?? null];
      const owner = known.find((peer) => peer !== null && isFollowing(observed, peer.nodeAddress));
      this.#source = owner ?? null;
      this.#takeover = new TakeoverRunner({
        ...this.#options,
        client: this.#client,
        owner: owner ?? null,
        onDone: this.#onDone,
      });
    }
    return this.#takeover.isDone;
  }

  /**
   * Whether the successor of a master has become one, so that the data of the old master is not lost when it follows.
   * Without leases nobody waits for that.
   */
  async mayFollow(observed: ObservedRole, partner: PartnerLink | null): Promise<boolean> {
    const master = masterOf(this.#wanted);
    const isServing = observed.kind === 'master' && this.#options.view().leaseMs > 0;
    if (!isServing || master === null || partner === null) return true;
    const reply = await partner.sights();
    return reply !== null && isMasterBy(reply, master.nodeAddress);
  }

  stop(): void {
    this.#takeover?.stop();
  }
}
