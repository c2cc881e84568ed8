import { randomBytes } from 'node:crypto';
import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';
import type { RedisControlClient } from '@undermoon/resp/node';
import { type Clock, type Logger, sleep } from '@undermoon/runtime';
import type { PartnerLink, ReplicationUser, UserRequest } from './partner-link.ts';
import { isRejected } from '../../sockets/is-rejected.ts';
import { readConfig } from './server-queries.ts';
import type { Connector } from '../../sockets/connector.ts';
import type { SyncPacer } from './sync-pacer.ts';

const OWN_PREFIX = 'undermoon-';
/** No master has a user of this name. */
const INVALID_USER = `${OWN_PREFIX}nobody`;
/** Attempts to get credentials from a newly assigned master, and the delay between them. */
const ATTEMPTS = 5;
const ATTEMPT_PAUSE_MS = 20;

export interface ReplicaLoginOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Its credentials are the fallback for replicas. */
  readonly servers: Connector;
}

/**
 * Configures a replica with credentials that only the current process of its master accepts. Until they are
 * available, the replica keeps its data and waits.
 */
export class ReplicaLogin {
  readonly #options: ReplicaLoginOptions;
  /** The server's original credentials, or `null` if unknown. */
  #original: ReplicationUser | null = null;
  #applied = '';
  #isAnnounced = false;
  #lastReason = '';

  constructor(options: ReplicaLoginOptions) {
    this.#options = options;
  }

  /** Sets the server's credentials for its master. Resolves to false if the master has issued none yet. */
  async prepare(
    client: RedisControlClient,
    request: UserRequest,
    partner: PartnerLink,
    pacer?: SyncPacer,
  ): Promise<boolean> {
    if (!this.#isAnnounced) await this.#announce(client, request.replica);
    const turn = pacer?.beginRequest();
    const reply = await partner.fetchUser({ ...request, turn });
    if (turn !== undefined) pacer?.endRequest(turn, reply);
    if (reply.kind === 'user') await this.#setCredentials(client, reply);
    else if (reply.kind === 'none') await this.#restore(client);
    return reply.kind === 'user' || reply.kind === 'none';
  }

  /**
   * Like `prepare`, for a server that is about to follow a new master in any case. It must not use its old
   * credentials, because the new master may have lost its data and a sync would wipe the replica too.
   */
  async prepareOrLockOut(
    client: RedisControlClient,
    request: UserRequest,
    partner: PartnerLink,
  ): Promise<void> {
    for (let attempt = 1; !(await this.prepare(client, request, partner)); attempt++) {
      if (attempt === ATTEMPTS) return this.#lockOut(client);
      await sleep(this.#options.clock, ATTEMPT_PAUSE_MS);
    }
  }

  /**
   * Discards the credentials of a replica that has connected. Its master may have saved them with ACL SAVE or
   * CONFIG REWRITE in the meantime, and would then accept them after a restart.
   */
  async discard(client: RedisControlClient): Promise<void> {
    if (this.#applied !== '' && !this.#applied.startsWith(INVALID_USER))
      await this.#lockOut(client);
  }

  /** Clears the cached credentials, since a restarted server uses those in its configuration. */
  forget(): void {
    this.#applied = '';
    this.#isAnnounced = false;
  }

  /**
   * Makes the master list the replica under its address in the metadata, even behind NAT. That is how the master's
   * proxy tells its acknowledgements from those of other replicas. See `ReplicaAcks`.
   */
  async #announce(client: RedisControlClient, replica: NodeAddress): Promise<void> {
    const replies = await Promise.all([
      client.request(['CONFIG', 'SET', 'replica-announce-ip', getAddressHost(replica)]),
      client.request(['CONFIG', 'SET', 'replica-announce-port', `${getAddressPort(replica)}`]),
    ]);
    this.#isAnnounced = replies.every((reply) => reply.ok || isRejected(reply));
  }

  #lockOut(client: RedisControlClient): Promise<void> {
    const password = randomBytes(24).toString('hex');
    return this.#setCredentials(client, { username: INVALID_USER, password });
  }

  async #setCredentials(client: RedisControlClient, user: ReplicationUser): Promise<void> {
    const { username, password } = user;
    const applied = `${username} ${password}`;
    // Read them every time: a rotation of the Redis password overwrites `masterauth` without the proxy's knowledge.
    const current = await readCredentials(client);
    if (current === null) return;
    if (!current.username.startsWith(OWN_PREFIX)) this.#original = current;
    if (applied === this.#applied && current.password === password) return;
    // Older servers accept one parameter per CONFIG SET. The credentials are briefly inconsistent, but the server
    // retries.
    const replies = await Promise.all([
      client.request(['CONFIG', 'SET', 'masterauth', password]),
      client.request(['CONFIG', 'SET', 'masteruser', username]),
    ]);
    for (const reply of replies) {
      if (isRejected(reply)) this.#warnOnce(client, reply.message);
      if (!reply.ok) return;
    }
    this.#applied = applied;
  }

  /** Restores the server's original credentials. */
  async #restore(client: RedisControlClient): Promise<void> {
    const current = await readCredentials(client);
    if (current === null || !current.username.startsWith(OWN_PREFIX)) return;
    const { credentials } = this.#options.servers;
    const username = this.#original?.username ?? credentials?.username ?? '';
    const password = this.#original?.password ?? credentials?.password ?? '';
    await client.request(['CONFIG', 'SET', 'masteruser', username]);
    await client.request(['CONFIG', 'SET', 'masterauth', password]);
    this.#applied = '';
  }

  /** Warns once per reason. The replica then uses its own configuration. */
  #warnOnce(client: RedisControlClient, reason: string): void {
    if (reason === this.#lastReason) return;
    this.#lastReason = reason;
    this.#options.logger.warn(
      { node: client.address, reason },
      'cannot set replication credentials on the replica',
    );
  }
}

/** Reads the server's current credentials for its master, or `null` if that fails. */
async function readCredentials(client: RedisControlClient): Promise<ReplicationUser | null> {
  const [username, password] = await Promise.all([
    readConfig(client, 'masteruser'),
    readConfig(client, 'masterauth'),
  ]);
  return username === null || password === null ? null : { username, password };
}
