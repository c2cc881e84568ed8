// Whether a master that was started again may go on with what it has. The decisions are the real ones.

import type { ReplEntry } from '@undermoon/cluster-meta';
import {
  ownVerdict,
  replicaSightOf,
  verdictBy,
  type MemoryVerdict,
} from '@undermoon/proxy-core/internal/node/replication/restarted-master';
import type { ObservedRole } from '@undermoon/proxy-core/internal/node/replication/replication';
import type { RespValue } from '@undermoon/resp';
import type { RedisServer } from './redis-server.ts';

/** A server that ran for so long before this proxy is not one that was started with it. */
const OLDER_MS_MIN = 60_000;

/** What the guard has to know besides the server. */
export interface GuardWorld {
  readonly startedAt: number;
  readonly isWatched: () => boolean;
  readonly isAlone: () => boolean;
  /** The partner's reply to UMCTL INFOREPL; null: it is silent. */
  readonly askPartner: (onReply: (reply: RespValue | null) => void) => void;
  readonly tell: (text: () => string) => void;
}

/** Watches over one master. */
export class MemoryGuard {
  readonly #server: RedisServer;
  readonly #world: GuardWorld;
  /** The process whose data counts. */
  #accepted: number | null = null;
  #verdict: MemoryVerdict = 'serve';

  constructor(server: RedisServer, world: GuardWorld) {
    this.#server = server;
    this.#world = world;
  }

  /** Clients may use the process that runs now. */
  get isServed(): boolean {
    return this.#accepted === this.#server.process.life;
  }

  /** Its replica surely has more. */
  isOutdone = false;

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

  /** Judges a process that is not known, and lets the replica in. */
  look(wanted: ReplEntry, observed: ObservedRole, onEnd: () => void): void {
    const end = (): void => {
      if (this.isServed && observed.kind === 'master') this.#server.letIn();
      onEnd();
    };
    if (this.isServed) return end();
    const [peer] = wanted.peers;
    const { mark, process } = this.#server;
    if (peer === undefined || mark === 'on') {
      this.accept();
      return end();
    }
    const { startedAt, isWatched, isAlone, askPartner, tell } = this.#world;
    const isFollowed = observed.kind === 'master' && observed.replicas.length > 0;
    const own = ownVerdict({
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
    // The keys are counted as they are asked for.
    const pair = {
      master: wanted.nodeAddress,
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
      const sight = replicaSightOf(reply, pair);
      this.isOutdone = sight === 'ahead';
      const verdict = verdictBy(sight, { isAlone: isAlone(), keyCount: this.#server.keyCount });
      if (verdict === null) return onEnd();
      if (verdict === 'serve') {
        this.accept();
        return end();
      }
      if (verdict !== this.#verdict) {
        tell(
          () => `${wanted.nodeAddress} came back without its data and is not served: ${verdict}`,
        );
      }
      this.#server.mark = 'off';
      this.#verdict = verdict;
      onEnd();
    });
  }
}
