import { randomBytes } from 'node:crypto';
import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Logger } from '@undermoon/runtime';
import type { PartnerLink, ReplicationUser, UserRequest } from './partner-link.ts';
import { isRejected } from '../../sockets/is-rejected.ts';
import { readConfig } from './server-queries.ts';
import type { Connector } from '../../sockets/connector.ts';
import type { SyncPacer } from './sync-pacer.ts';

const OWN_PREFIX = 'undermoon-';
/** No master has a user of this name. */
const INVALID_USER = `${OWN_PREFIX}nobody`;

export interface ReplicaLoginOptions {
  readonly logger: Logger;
  /** Its credentials are the fallback for replicas. */
  readonly servers: Connector;
}

/**
 * Configures a replica with credentials that only the current process of its master accepts (see `MasterGuard`). Until
 * they are available, the replica keeps its data and waits. Once connected, it is locked out: it gets invalid
 * credentials, which leave the link up but keep it from reconnecting by itself to a master that has restarted empty.
 */
export class ReplicaLogin {
  readonly #options: ReplicaLoginOptions;
  /** The server's original credentials, or `null` if unknown. */
  #original: ReplicationUser | null = null;
  /** The user name and password that this proxy last set, joined by a space. Empty if it has set none. */
  #applied = '';
  /** The last of `adopt` and `release` that has completed, so that neither is repeated at every check. */
  #handover: 'adopted' | 'released' | null = null;
  /** True once `#announce` has completed on the current connection. */
  #isAnnounced = false;
  /** The reason that `#warnOnce` last logged. */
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
    // The pacer limits concurrent full syncs. The reply is `queued` while this one has to wait.
    const turn = pacer?.beginRequest();
    const reply = await partner.fetchUser({ ...request, turn });
    if (turn !== undefined) pacer?.endRequest(turn, reply);
    // `none` means that the master issues no credentials, so the replica needs its own.
    if (reply.kind === 'user') await this.#setCredentials(client, reply);
    else if (reply.kind === 'none') await this.#restore(client);
    return reply.kind === 'user' || reply.kind === 'none';
  }

  /** Locks out a replica that has connected with its own credentials, which a restarted master would accept too. */
  async adopt(
    client: RedisControlClient,
    request: UserRequest,
    partner: PartnerLink,
  ): Promise<void> {
    if (this.#applied !== '' || this.#handover === 'adopted') return;
    this.#handover = null;
    const owner = await readLoginOwner(client);
    // If the master issues no credentials (`none`), the replica's own are its only way to reconnect.
    if (owner === 'server' && (await partner.fetchUser(request)).kind !== 'none')
      await this.#lockOut(client);
    else if (owner !== 'unknown') this.#handover = 'adopted';
  }

  /** Gives a server its own credentials back, so that it can replicate without this proxy. */
  async release(client: RedisControlClient): Promise<void> {
    if (this.#handover !== 'released' && (await this.#restore(client))) this.#handover = 'released';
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
    this.#handover = null;
    this.#isAnnounced = false;
  }

  /**
   * Makes the master list the replica under its address in the metadata, even behind NAT. That is how the master's
   * proxy tells which of its replicas are connected.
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

  /** Sets `masteruser` and `masterauth` unless they are current, and saves the server's own values for `#restore`. */
  async #setCredentials(client: RedisControlClient, user: ReplicationUser): Promise<void> {
    const { username, password } = user;
    const applied = `${username} ${password}`;
    // Read them every time: a rotation of the Redis password overwrites `masterauth` without the proxy's knowledge.
    const current = await readCredentials(client);
    if (current === null) return;
    if (!current.username.startsWith(OWN_PREFIX)) this.#original = current;
    if (applied === this.#applied && current.password === password) return;
    this.#handover = null;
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

  /** Restores the server's original credentials. Resolves to false if that must be tried again. */
  async #restore(client: RedisControlClient): Promise<boolean> {
    const owner = await readLoginOwner(client);
    if (owner !== 'proxy') return owner !== 'unknown';
    const { credentials } = this.#options.servers;
    const username = this.#original?.username ?? credentials?.username ?? '';
    const password = this.#original?.password ?? credentials?.password ?? '';
    this.#applied = '';
    // The user goes last, because it shows whether anything is left to restore.
    if (!(await client.request(['CONFIG', 'SET', 'masterauth', password])).ok) return false;
    return (await client.request(['CONFIG', 'SET', 'masteruser', username])).ok;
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

/** Finds out who has set the server's credentials for its master. */
export async function readLoginOwner(
  client: RedisControlClient,
): Promise<'proxy' | 'server' | 'unsupported' | 'unknown'> {
  const reply = await client.request(['CONFIG', 'GET', 'masteruser']);
  if (!reply.ok) return isRejected(reply) ? 'unsupported' : 'unknown';
  const username = getReplyText(getReplyItems(reply.value)[1]);
  if (username === null) return 'unsupported';
  return username.startsWith(OWN_PREFIX) ? 'proxy' : 'server';
}

/** Reads the server's current credentials for its master, or `null` if that fails. */
async function readCredentials(client: RedisControlClient): Promise<ReplicationUser | null> {
  const [username, password] = await Promise.all([
    readConfig(client, 'masteruser'),
    readConfig(client, 'masterauth'),
  ]);
  return username === null || password === null ? null : { username, password };
}
