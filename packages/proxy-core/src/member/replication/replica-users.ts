import { randomBytes } from 'node:crypto';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import { isRejected } from '../../sockets/is-rejected.ts';
import type { ReplicationUser } from './partner-link.ts';

/** The commands that a replica sends to its master. Valkey's dual-channel replication gets the snapshot with SYNC. */
const REPLICA_PERMISSIONS = ['+psync', '+sync', '+replconf', '+ping'] as const;

/** A replica in the master's metadata. */
export interface ReplicaAccess {
  readonly replica: NodeAddress;
  readonly isConnected: boolean;
  /** True while it gets a snapshot. It is not connected yet, and may still have to log in on a second channel. */
  readonly isReceiving?: boolean;
  /** Withholds its password for a while, because its full syncs keep failing. See `SyncBackoff`. */
  readonly isPaused: boolean;
}

interface Login {
  /** The user's valid password. `null` once it has been removed, and `undefined` while an unknown one may be valid. */
  password: string | null | undefined;
  /** True from when the replica requests credentials until they are issued. */
  isRequested: boolean;
  /** The last password that the replica was given. */
  disclosed?: string;
}

/**
 * The ACL users of the replicas of one master process. Each replica has its own, so that it can be disconnected
 * alone. A user has a password only until its replica has connected.
 */
export class ReplicaUsers {
  readonly runId: string;
  readonly #client: RedisControlClient;
  readonly #logins = new Map<NodeAddress, Login>();
  /** The replicas of the last successful `retain`, joined by spaces, or `null` if it has to run again. */
  #retained: string | null = null;

  constructor(client: RedisControlClient, runId: string) {
    this.#client = client;
    this.runId = runId;
  }

  /**
   * Returns a replica's credentials, or `undefined` until `update` has issued them. A replica that requests new ones
   * is not connected, so a connection of its user is dead or from a replaced server.
   */
  request(replica: NodeAddress): ReplicationUser | undefined {
    const login = this.#getLogin(replica);
    const { password } = login;
    if (typeof password === 'string') {
      login.disclosed = password;
      return { username: this.#getName(replica), password };
    }
    login.isRequested = true;
    return undefined;
  }

  /** Checks whether a replica was disconnected by a new password, and has not been given that yet. */
  isLockedOut(replica: NodeAddress): boolean {
    const { password, disclosed } = this.#getLogin(replica);
    return typeof password === 'string' && password !== disclosed;
  }

  /** Deletes the users of all other replicas, including those that an earlier proxy created. That disconnects them. */
  async retain(replicas: readonly NodeAddress[]): Promise<void> {
    if (this.#retained === replicas.join(' ')) return;
    this.#retained = null;
    for (const replica of this.#logins.keys())
      if (!replicas.includes(replica)) this.#logins.delete(replica);
    const listed = await this.#client.request(['ACL', 'USERS']);
    const kept = new Set(replicas.map((replica) => this.#getName(replica)));
    const removed = (listed.ok ? getReplyItems(listed.value) : [])
      .map((name) => getReplyText(name) ?? '')
      .filter((name) => name.startsWith(this.#getName('')) && !kept.has(name));
    const reply =
      removed.length === 0 ? listed : await this.#client.request(['ACL', 'DELUSER', ...removed]);
    if (reply.ok || isRejected(reply)) this.#retained = replicas.join(' ');
  }

  /**
   * Gives a replica's user a password until the replica has connected, then removes it. A new password disconnects the
   * replica, so one that is receiving a snapshot gets none unless it asks.
   */
  async update({ replica, isConnected, isReceiving, isPaused }: ReplicaAccess): Promise<void> {
    const [login, name] = [this.#getLogin(replica), this.#getName(replica)];
    if (isPaused || (isConnected && !login.isRequested)) {
      if (login.password !== null && (await this.#setPassword(name, null))) login.password = null;
    } else if (typeof login.password === 'string') {
      // Repeated while the replica is missing, because ACL LOAD deletes the user.
      await this.#setPassword(name, login.password);
    } else if (login.isRequested || isReceiving !== true) {
      // The replicas rarely sync together, so a full sync does not wait for others. If CONFIG SET is denied, the
      // default delay of five seconds applies.
      await this.#client.request(['CONFIG', 'SET', 'repl-diskless-sync-delay', '0']);
      const password = randomBytes(24).toString('hex');
      // If a reply below is lost, the server may or may not have the new password.
      login.password = undefined;
      if (!(await this.#setPassword(name, password))) return;
      // Any connection that is left used a revoked password, so it cannot come back.
      const killed = await this.#client.request([
        'CLIENT',
        'KILL',
        'TYPE',
        'replica',
        'USER',
        name,
      ]);
      if (!killed.ok && !isRejected(killed)) return;
      login.password = password;
      login.isRequested = false;
    }
  }

  /** Creates or updates a user. With `null`, it cannot log in, but stays connected. Resolves to true on success. */
  async #setPassword(name: string, password: string | null): Promise<boolean> {
    const rules = ['on', ...REPLICA_PERMISSIONS, 'resetpass'];
    if (password !== null) rules.push(`>${password}`);
    return (await this.#client.request(['ACL', 'SETUSER', name, ...rules])).ok;
  }

  #getLogin(replica: NodeAddress): Login {
    const login = this.#logins.get(replica) ?? { password: undefined, isRequested: false };
    this.#logins.set(replica, login);
    return login;
  }

  #getName(replica: string): string {
    return `${getMarkerUser(this.runId)}-${replica}`;
  }
}

/** Returns the name of the user that marks a server process as trusted or rejected. It cannot log in. */
export function getMarkerUser(runId: string): string {
  return `undermoon-${runId}`;
}
