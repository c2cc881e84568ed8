import { randomBytes } from 'node:crypto';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { textOf } from '@undermoon/resp';
import type { RedisControlClient, RedisCredentials } from '@undermoon/resp/node';
import type { Clock, Logger } from '@undermoon/runtime';
import type { PartnerLink, ReplicationUser } from './partner-link.ts';

const OWN_PREFIX = 'undermoon-';
/** No master has a user of this name. */
const NOBODY = `${OWN_PREFIX}nobody`;
/** How often a master that has just got its role is asked, and how long to wait in between. */
const ATTEMPTS = 5;
const ATTEMPT_PAUSE_MS = 20;

export interface ReplicaLoginOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The login for replicas if there is no better one. */
  readonly credentials: RedisCredentials | null;
}

/**
 * Gives a replica its login for its master: a user that only the present process of the master knows. As long as
 * there is none, the replica keeps its data and waits.
 */
export class ReplicaLogin {
  readonly #options: ReplicaLoginOptions;
  /** The login that the server had before; null: it is not known. */
  #before: ReplicationUser | null = null;
  #given = '';
  #lastReason = '';

  constructor(options: ReplicaLoginOptions) {
    this.#options = options;
  }

  /**
   * Prepares the server for its master. `isNew`: it had another master or none. It must not use its old login then:
   * the new master may have lost its data, and the copy here would be lost, too.
   */
  async prepare(
    client: RedisControlClient,
    { master, replica }: { readonly master: NodeAddress; readonly replica: NodeAddress },
    { partner, isNew }: { readonly partner: PartnerLink; readonly isNew: boolean },
  ): Promise<void> {
    let word = await partner.userFor(master, replica);
    const attempts = isNew ? ATTEMPTS : 1;
    for (let n = 1; word.kind === 'later' && n < attempts; n++) {
      await new Promise<void>((resolve) => {
        this.#options.clock.after(ATTEMPT_PAUSE_MS, resolve);
      });
      word = await partner.userFor(master, replica);
    }
    if (word.kind === 'user') await this.#give(client, word);
    else if (word.kind === 'none') await this.#restore(client);
    else if (isNew) {
      await this.#give(client, { username: NOBODY, password: randomBytes(24).toString('hex') });
    }
  }

  /** The server was restarted, so it has the login from its configuration. */
  forget(): void {
    this.#given = '';
  }

  async #give(client: RedisControlClient, user: ReplicationUser): Promise<void> {
    const { username, password } = user;
    const given = `${username} ${password}`;
    if (given === this.#given) return;
    if (!(await this.#keepBefore(client))) return;
    // Older servers need two commands. In between the login is wrong, but the server tries again.
    for (const [name, value] of [
      ['masterauth', password],
      ['masteruser', username],
    ] as const) {
      const reply = await client.request(['CONFIG', 'SET', name, value]);
      if (!reply.ok) return;
      if (reply.value.type === 'error') {
        this.#complain(client, reply.value.value);
        return;
      }
    }
    this.#given = given;
  }

  /** Restores the login that the server had before. */
  async #restore(client: RedisControlClient): Promise<void> {
    const current = await userOf(client);
    if (current === null || !current.username.startsWith(OWN_PREFIX)) return;
    const { credentials } = this.#options;
    const username = this.#before?.username ?? credentials?.username ?? '';
    const password = this.#before?.password ?? credentials?.password ?? '';
    await client.request(['CONFIG', 'SET', 'masteruser', username]);
    await client.request(['CONFIG', 'SET', 'masterauth', password]);
    this.#given = '';
  }

  /** False: the server has no user names. */
  async #keepBefore(client: RedisControlClient): Promise<boolean> {
    const current = await userOf(client);
    if (current === null) return false;
    if (!current.username.startsWith(OWN_PREFIX)) this.#before = current;
    return true;
  }

  /** Logs each reason once. The replica follows its master as it would without this proxy. */
  #complain(client: RedisControlClient, reason: string): void {
    if (reason === this.#lastReason) return;
    this.#lastReason = reason;
    this.#options.logger.warn(
      { node: client.address, reason },
      'a replica cannot be told how to log in',
    );
  }
}

/** The present login of the server at its master; null: the server does not tell. */
async function userOf(client: RedisControlClient): Promise<ReplicationUser | null> {
  const values: string[] = [];
  for (const name of ['masteruser', 'masterauth']) {
    const reply = await client.request(['CONFIG', 'GET', name]);
    const item = reply.ok && reply.value.type === 'array' ? reply.value.items[1] : undefined;
    const value = item === undefined ? null : textOf(item);
    if (value === null) return null;
    values.push(value);
  }
  const [username = '', password = ''] = values;
  return { username, password };
}
