// Decides whether a restarted master may serve its data, using the proxy's real decision functions.

import type { ReplEntry } from '@undermoon/cluster-meta';
import {
  decideLocally,
  classifyReplica,
  decideByReplica,
  type RestartDecision,
} from '@undermoon/proxy-core/internal/node/replication/restarted-master';
import type { ObservedRole } from '@undermoon/proxy-core/internal/node/replication/replication';
import type { RespValue } from '@undermoon/resp';
import type { RedisServer } from './redis-server.ts';

/** A server that started this long before the proxy was not restarted together with it. */
const OLDER_MS_MIN = 60_000;

/** The guard's dependencies. */
export interface GuardWorld {
  readonly startedAt: number;
  readonly isWatched: () => boolean;
  readonly isAlone: () => boolean;
  /** Sends UMCTL INFOREPL to the partner proxy. The reply is `null` if it is unreachable. */
  readonly askPartner: (onReply: (reply: RespValue | null) => void) => void;
  readonly trace: (text: () => string) => void;
}

/** Guards one master against serving after a restart with data loss. */
export class MemoryGuard {
  readonly #server: RedisServer;
  readonly #world: GuardWorld;
  /** The process generation whose data was accepted. */
  #accepted: number | null = null;
  #verdict: RestartDecision = 'serve';

  constructor(server: RedisServer, world: GuardWorld) {
    this.#server = server;
    this.#world = world;
  }

  /** `true` if clients may use the current server process. */
  get isServed(): boolean {
    return this.#accepted === this.#server.process.life;
  }

  /** `true` if the replica is known to be ahead of this master. */
  isBehindReplica = false;

  get isLost(): boolean {
    return this.#verdict !== 'serve';
  }

  accept(): void {
    this.#accepted = this.#server.process.life;
    this.#verdict = 'serve';
  }

  forget(): void {
    this.#accepted = null;
    this.#verdict = 'serve';
  }

  /** Evaluates a new server process and, if it is accepted, lets the replica connect. */
  evaluate(desired: ReplEntry, observed: ObservedRole, onEnd: () => void): void {
    const end = (): void => {
      if (this.isServed && observed.kind === 'master') this.#server.letIn();
      onEnd();
    };
    if (this.isServed) return end();
    const [peer] = desired.peers;
    const { mark, process } = this.#server;
    if (peer === undefined || mark === 'on') {
      this.accept();
      return end();
    }
    const { startedAt, isWatched, isAlone, askPartner, trace } = this.#world;
    const isFollowed = observed.kind === 'master' && observed.replicas.length > 0;
    const own = decideLocally({
      isWatched: isWatched(),
      isPromoted: observed.kind === 'replica',
      isFollowed,
      isOld:
        mark !== 'off' &&
        this.#accepted === null &&
        startedAt - this.#server.startedAt >= OLDER_MS_MIN,
      isPersistent: this.#server.isPersistent,
      keyCount: this.#server.keyCount,
    });
    if (own === 'serve') {
      this.accept();
      return end();
    }
    const { life } = process;
    // Sample the key count at the time of the request.
    const pair = {
      master: desired.nodeAddress,
      replica: peer.nodeAddress,
      contents: {
        keyCount: this.#server.keyCount,
        isLoading: false,
        history: this.#server.history,
      },
      seenMs: Infinity,
    };
    askPartner((reply) => {
      if (process.life !== life) return onEnd();
      const replicaStatus = classifyReplica(reply, pair);
      this.isBehindReplica = replicaStatus === 'ahead';
      const verdict = decideByReplica(replicaStatus, {
        isAlone: isAlone(),
        keyCount: this.#server.keyCount,
      });
      if (verdict === null) return onEnd();
      if (verdict === 'serve') {
        this.accept();
        return end();
      }
      if (verdict !== this.#verdict) {
        trace(
          () => `${desired.nodeAddress} restarted without its data and is not served: ${verdict}`,
        );
      }
      this.#server.mark = 'off';
      this.#verdict = verdict;
      onEnd();
    });
  }
}
