import type { NodeAddress } from '@undermoon/cluster-meta';
import { type RespValue, textOf } from '@undermoon/resp';
import {
  RedisControlClient,
  type ControlCredentials,
  type RedisControlClientOptions,
} from '@undermoon/resp/node';
import type { CancelTimer, Clock } from '@undermoon/runtime';
import { copyReportOf, type CopyReport } from './replication-info.ts';

export interface PartnerLinkOptions extends Pick<
  RedisControlClientOptions,
  'connectTimeoutMs' | 'commandTimeoutMs'
> {
  readonly clock: Clock;
  readonly checkIntervalMs: number;
  readonly controlCredentials?: ControlCredentials | null;
}

/** How often to ask while no complete copy is known. */
export const UNSURE_MS = 100;

/** The login of a replica at its master. */
export interface ReplicationUser {
  readonly username: string;
  readonly password: string;
}

/** What the proxy of a master says about this login. */
export type UserWord =
  | ({ readonly kind: 'user' } & ReplicationUser)
  /**
   * The master has no such user, or its proxy does not know of any, so the replica logs in as it would without this
   * proxy.
   */
  | { readonly kind: 'none'; readonly reason: string }
  /** The master may not be followed yet, or its proxy is silent. */
  | { readonly kind: 'later' };

/** The connection to the proxy with the other half of a master and its replica. */
export class PartnerLink {
  readonly proxy: NodeAddress;
  readonly #options: PartnerLinkOptions;
  readonly #client: RedisControlClient;
  #isStopped = false;
  #cancelTimer: CancelTimer = () => undefined;

  constructor(proxy: NodeAddress, options: PartnerLinkOptions) {
    const { clock, connectTimeoutMs, commandTimeoutMs, controlCredentials: logins } = options;
    this.proxy = proxy;
    this.#options = options;
    const timeouts = { connectTimeoutMs, commandTimeoutMs };
    this.#client = new RedisControlClient({ address: proxy, clock, logins, ...timeouts });
  }

  /**
   * Keeps asking how complete the copy at a replica is. The replica cannot tell by itself: a connection that loses
   * everything looks like one without news. `onWord` gets each answer and the time of its question, but nothing if
   * the other proxy is silent. It returns whether the copy was ever complete. Until then the next question comes
   * soon, because nobody could take over.
   */
  watchCopy(
    { master, replica }: { readonly master: NodeAddress; readonly replica: NodeAddress },
    onWord: (word: CopyReport, askedAt: number) => boolean,
  ): void {
    const { clock, checkIntervalMs } = this.#options;
    const ask = async (): Promise<void> => {
      const askedAt = clock.monotonicMs();
      const reply = await this.sights();
      if (this.#isStopped) return;
      const isSure = reply === null || onWord(copyReportOf(reply, master, replica), askedAt);
      const delayMs = isSure ? checkIntervalMs : Math.min(UNSURE_MS, checkIntervalMs);
      this.#cancelTimer = clock.after(delayMs, () => void ask());
    };
    // The promise never rejects, because failures of the proxy are values.
    void ask();
  }

  /** Asks with UMCTL INFOREPL; null: there is no answer. */
  sights(): Promise<RespValue | null> {
    return this.#request(['UMCTL', 'INFOREPL']);
  }

  /** Asks with UMCTL REPLUSER how this replica logs in to its master. */
  async userFor(master: NodeAddress, replica: NodeAddress): Promise<UserWord> {
    const reply = await this.#request(['UMCTL', 'REPLUSER', master, replica]);
    if (reply === null) return { kind: 'later' };
    if (reply.type === 'error') {
      return reply.value.startsWith('LATER')
        ? { kind: 'later' }
        : { kind: 'none', reason: reply.value };
    }
    const [username, password] = reply.type === 'array' ? reply.items.map(textOf) : [];
    if (typeof username === 'string' && typeof password === 'string') {
      return { kind: 'user', username, password };
    }
    return { kind: 'none', reason: 'the master has no user for replication' };
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
    this.#client.destroy();
  }

  async #request(words: readonly string[]): Promise<RespValue | null> {
    const reply = await this.#client.callRaw(words);
    return reply.ok ? reply.value : null;
  }
}
