import type { Buffer } from 'node:buffer';

import type { NodeAccess } from '@undermoon/admin';
import { getConnectOptions } from '@undermoon/admin/internal';
import { getAddressHost, getAddressPort, OWNER_KEY, STANDBY_KEY } from '@undermoon/cluster-meta';
import { TRANSACTION_PREFIX } from '@undermoon/migration/internal';
import { getReplyItems, getReplyText, parseInfo, type RespValue } from '@undermoon/resp';
import { RedisControlClient } from '@undermoon/resp/node';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';

import { readAll } from '../archive/archive.ts';
import { BackupError } from '../errors.ts';

const TIMEOUTS = { connectTimeoutMs: 1000, commandTimeoutMs: 3000 };

type Info = ReadonlyMap<string, string>;

/** The control connection to one Redis server of a standby. Its methods throw a `BackupError` with the code REPLAY. */
export class StandbyServer {
  readonly address: string;
  readonly #access: NodeAccess;
  readonly #client: RedisControlClient;

  constructor(address: string, access: NodeAccess) {
    this.address = address;
    this.#access = access;
    const { credentials } = access;
    const logins = credentials && (() => [credentials]);
    this.#client = new RedisControlClient({
      ...getConnectOptions(address, access),
      ...TIMEOUTS,
      logins,
    });
  }

  async fetchInfo(): Promise<Info> {
    const sections = ['server', 'replication', 'persistence', 'stats', 'keyspace'];
    return parseInfo(getReplyText(await this.#call('INFO', ...sections)) ?? '');
  }

  async fetchPosition(): Promise<string | null> {
    return getReplyText(await this.#callInBookkeeping('GET', STANDBY_KEY));
  }

  /** Checks whether its data is that of a cluster, rather than of another application. */
  async hasOwner(): Promise<boolean> {
    return getReplyText(await this.#callInBookkeeping('GET', OWNER_KEY)) !== null;
  }

  /** Returns each record of a transaction across shards as its key, followed by its fields and values. */
  async fetchRecords(): Promise<Buffer[][]> {
    const keys = toBuffers(await this.#callInBookkeeping('KEYS', `${TRANSACTION_PREFIX}*`));
    const read = async (key: Buffer): Promise<Buffer[]> => [
      key,
      ...toBuffers(await this.#callInBookkeeping('HGETALL', key)),
    ];
    return await readAll(keys, read);
  }

  /** Returns the address from which the server sees this process connect. */
  async fetchClientHost(): Promise<string> {
    const line = getReplyText(await this.#call('CLIENT', 'INFO')) ?? '';
    return getAddressHost(/ addr=(\S+)/.exec(line)?.[1] ?? '');
  }

  /** Throws unless the server has a database. A failed SELECT in the log would send writes to another one. */
  async checkDatabase(database: number): Promise<void> {
    await this.#call('SELECT', `${database}`);
  }

  async configure(settings: Readonly<Record<string, string>>): Promise<void> {
    for (const setting of Object.entries(settings)) await this.#call('CONFIG', 'SET', ...setting);
  }

  /** Makes it a replica. It logs in as this process does, unless `login` is given. */
  async follow(host: string, port: number, login = this.#access.credentials): Promise<void> {
    await this.#setLogin(login);
    await this.#call('REPLICAOF', host, `${port}`);
  }

  followServer({ address }: StandbyServer): Promise<void> {
    return this.follow(getAddressHost(address), getAddressPort(address));
  }

  async promote(): Promise<void> {
    await this.#call('REPLICAOF', 'NO', 'ONE');
    await this.#setLogin(this.#access.credentials);
  }

  createError(problem: string): BackupError {
    return new BackupError('REPLAY', `Redis server ${this.address} ${problem}`);
  }

  close(): void {
    this.#client.destroy();
  }

  #setLogin(login: NodeAccess['credentials']): Promise<void> {
    return this.configure({ masteruser: login?.username ?? '', masterauth: login?.password ?? '' });
  }

  async #callInBookkeeping(name: string, key: string | Buffer): Promise<RespValue> {
    const select = this.#call('SELECT', `${BOOKKEEPING_DATABASE}`);
    return (await Promise.all([select, this.#call(name, key)]))[1];
  }

  async #call(name: string, ...args: (string | Buffer)[]): Promise<RespValue> {
    const reply = await this.#client.call([name, ...args]);
    if (reply.ok) return reply.value;
    throw this.createError(`failed to run ${name}: ${reply.message}`);
  }
}

/** Checks whether a server is set to replicate from another, whether or not its link is up. */
export function isFollowing(info: Info, { address }: StandbyServer): boolean {
  return (
    info.get('master_host') === getAddressHost(address) &&
    info.get('master_port') === `${getAddressPort(address)}`
  );
}

function toBuffers(reply: RespValue): Buffer[] {
  return getReplyItems(reply).flatMap((item) => (item.type === 'bulk' ? [item.value] : []));
}
