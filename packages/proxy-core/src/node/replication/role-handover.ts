import type { ReplEntry, ReplPeer } from '@undermoon/cluster-meta';
import type { RedisControlClient, ControlCredentials } from '@undermoon/resp/node';
import type { Clock, Logger } from '@undermoon/runtime';
import { isReportedMaster } from './replication-info.ts';
import { isFollowing, getMaster, type ObservedRole } from './replication.ts';
import type { PartnerLink } from './partner-link.ts';
import { TakeoverRunner, type TakeoverView } from './takeover-runner.ts';

export interface RoleHandoverOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Credentials for the proxies that must yield a master. */
  readonly controlCredentials?: ControlCredentials | null;
  /** Returns the current inputs for a takeover. */
  readonly view: () => TakeoverView;
  /** Called when `isAwaited` has changed. */
  readonly onAwaited?: () => void;
}

/** Decides when a server may change its role. */
export class RoleHandover {
  /**
   * True while clients are blocked on this server: it should be a master but is still a replica, and the old master
   * may still be serving.
   */
  isAwaited = false;
  readonly #options: RoleHandoverOptions;
  readonly #client: RedisControlClient;
  readonly #onDone: () => void;
  #desired: ReplEntry;
  /** The master that it was last assigned to. */
  #followed: ReplPeer | null;
  #takeover: TakeoverRunner | null = null;
  #source: ReplPeer | null = null;

  /** `onDone` is called when the replica may be promoted. */
  constructor(
    desired: ReplEntry,
    client: RedisControlClient,
    options: RoleHandoverOptions,
    onDone: () => void,
  ) {
    this.#desired = desired;
    this.#followed = getMaster(desired);
    this.#client = client;
    this.#options = options;
    this.#onDone = onDone;
  }

  /** The old master that this replica must catch up with before promotion, or `null` if there is none. */
  get source(): ReplPeer | null {
    return this.isAwaited ? this.#source : null;
  }

  /** Sets the desired role. `observed` is the last observed role. */
  setDesired(entry: ReplEntry, observed: ObservedRole): void {
    this.#desired = entry;
    this.#followed = getMaster(entry) ?? this.#followed;
    this.observe(observed);
  }

  /** Records the observed role. An unreachable server is assumed to keep its last role. */
  observe(observed: ObservedRole): void {
    const { role, peers } = this.#desired;
    const isNeeded = role === 'master' && peers.length > 0;
    const isReplica = observed.kind === 'replica' || (this.isAwaited && observed.kind !== 'master');
    const isAwaited = isNeeded && isReplica;
    if (isAwaited === this.isAwaited) return;
    this.isAwaited = isAwaited;
    this.#options.onAwaited?.();
  }

  /** Checks whether the old master has been yielded and the replica has caught up. Starts the takeover if necessary. */
  mayPromote(observed: ObservedRole): boolean {
    if (!this.isAwaited || observed.kind !== 'replica') return true;
    if (this.#takeover?.isCurrent !== true) {
      this.#takeover?.stop();
      // The new metadata may name a proxy other than the old master's.
      const candidates = [this.#followed, this.#desired.peers[0] ?? null];
      const owner = candidates.find(
        (peer) => peer !== null && isFollowing(observed, peer.nodeAddress),
      );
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
   * Checks whether a master's successor has been promoted, so that demoting it loses no data. Always true without
   * leases.
   */
  async mayFollow(observed: ObservedRole, partner: PartnerLink | null): Promise<boolean> {
    const master = getMaster(this.#desired);
    const isServing = observed.kind === 'master' && this.#options.view().leaseMs > 0;
    if (!isServing || master === null || partner === null) return true;
    const reply = await partner.fetchStatuses();
    return reply !== null && isReportedMaster(reply, master.nodeAddress);
  }

  stop(): void {
    this.#takeover?.stop();
  }
}
