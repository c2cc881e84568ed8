import assert from 'node:assert/strict';
import { RawClient } from '@undermoon/testkit';
import { encodeCommand, getReplyText, type RespValue } from '@undermoon/resp';
import type { Target } from '../targets.ts';
import { CONNECTIONS } from './program.ts';
import { ReplyConnection } from './reply-connection.ts';
import { LIBRARY } from './scripts.ts';
import { ADMIN_LOGIN, buildSetUser, LOGIN, TENANT_PREFIX, type User } from './users.ts';

const SETUP_TIMEOUT_MS = 30_000;

/** The properties by which a key is compared. */
export interface KeyInfo {
  readonly digest: string;
  /** Unix time in milliseconds, or -1 if the key does not expire. */
  readonly expiryMs: number;
}

/** One side of the comparison: the client connections and the Redis servers behind them. */
export class Side {
  /** The address that clients connect to. */
  readonly address: string;
  /** Direct connections to the servers that hold the data. */
  readonly #stores: readonly RawClient[];
  #replicas: readonly RawClient[] = [];
  /** The commands that log a new connection in and select its database. */
  readonly #setup: readonly (readonly string[])[];
  /** What the servers put in front of the keys of that user. */
  readonly #keyPrefix: string;
  #connections: ReplyConnection[] = [];

  /** @param database The database that all connections select. */
  static async open(
    { address, redisAddresses, replicaAddresses = [] }: Target,
    database: number,
    user: User,
  ): Promise<Side> {
    const stores = await Promise.all(redisAddresses.map((redis) => RawClient.connect(redis)));
    // DBSIZE counts expired keys until they are removed. Lazy expiry depends only on the commands, whereas active
    // expiry depends on timing.
    await Promise.all(stores.map((store) => sendCommand(store, 'DEBUG', 'SET-ACTIVE-EXPIRE', '0')));
    const isProxy = !redisAddresses.includes(address);
    await Promise.all(stores.map((store) => sendCommand(store, 'SELECT', `${database}`)));
    const isTenant = user === 'tenant' && isProxy;
    if (user !== 'default' && !isTenant) {
      await using client = await RawClient.connect(address);
      await sendCommand(client, ...buildSetUser(user));
    }
    const setup = [
      ...(user === 'default' ? [] : [LOGIN]),
      ...(database === 0 ? [] : [['SELECT', `${database}`]]),
    ];
    const side = new Side(address, stores, setup, isTenant ? TENANT_PREFIX : '');
    side.#replicas = await Promise.all(replicaAddresses.map((each) => RawClient.connect(each)));
    await Promise.all(
      side.#replicas.map((replica) => sendCommand(replica, 'SELECT', `${database}`)),
    );
    return side;
  }

  private constructor(
    address: string,
    stores: readonly RawClient[],
    setup: readonly (readonly string[])[],
    keyPrefix: string,
  ) {
    this.#setup = setup;
    this.#keyPrefix = keyPrefix;
    this.address = address;
    this.#stores = stores;
  }

  /** Removes all data and scripts, loads the test library and reconnects. */
  async reset(): Promise<void> {
    this.#closeConnections();
    await Promise.all(this.#stores.map((store) => sendCommand(store, 'FLUSHALL')));
    // Go through the proxy, because it caches scripts.
    await using client = await RawClient.connect(this.address);
    for (const args of [
      ADMIN_LOGIN,
      ['SCRIPT', 'FLUSH'],
      ['FUNCTION', 'FLUSH'],
      ['FUNCTION', 'LOAD', LIBRARY],
    ]) {
      const reply = await client.command(...args);
      if (reply.type === 'error') throw new Error(`${args.slice(0, 2).join(' ')}: ${reply.value}`);
    }
    this.#connections = await Promise.all(
      Array.from({ length: CONNECTIONS }, () => this.#connect()),
    );
  }

  connection(index: number): ReplyConnection {
    const connection = this.#connections[index];
    if (connection === undefined) throw new RangeError(`unknown connection ${index}`);
    return connection;
  }

  /** Replaces a closed connection. */
  async reconnect(index: number): Promise<void> {
    this.connection(index).close();
    this.#connections[index] = await this.#connect();
  }

  /** Resolves to `true` if any server has a blocked client. */
  async hasBlockedClient(): Promise<boolean> {
    const infos = await Promise.all(
      this.#stores.map((store) => sendCommand(store, 'INFO', 'clients')),
    );
    return infos.some((info) => /^blocked_clients:[1-9]/m.test(getReplyText(info) ?? ''));
  }

  /** Removes all expired keys. */
  async sweep(): Promise<void> {
    await Promise.all(this.#stores.map((store) => scanAll(store, '1000')));
  }

  /** Returns all keys with their digests. DEBUG DIGEST is unsuitable because it includes expired keys. */
  async keys(): Promise<Map<string, KeyInfo>> {
    const maps = await Promise.all(this.#stores.map((store) => fetchKeys(store, this.#keyPrefix)));
    return new Map(maps.flatMap((map) => [...map]));
  }

  /** Like `keys`, for the replicas once they have caught up. Resolves to `null` if there are none. */
  async replicaKeys(): Promise<Map<string, KeyInfo> | null> {
    if (this.#replicas.length === 0) return null;
    for (const store of this.#stores) {
      // WAIT covers only the writes up to the last one of its connection.
      await sendCommand(store, 'SWAPDB', '0', '0');
      await sendCommand(store, 'WAIT', `${this.#replicas.length / this.#stores.length}`, '0');
    }
    const maps = await Promise.all(this.#replicas.map((each) => fetchKeys(each, this.#keyPrefix)));
    return new Map(maps.flatMap((map) => [...map]));
  }

  /** Scans all keys through the client port, in small pages. Throws if the DBSIZE of a tenant disagrees. */
  async scanned(): Promise<string[]> {
    await using client = await RawClient.connect(this.address);
    for (const args of this.#setup) await sendCommand(client, ...args);
    const keys = await scanAll(client, '7');
    if (this.#keyPrefix === '') return keys;
    const size = await sendCommand(client, 'DBSIZE');
    assert.equal(
      size.type === 'integer' && Number(size.value),
      keys.length,
      'DBSIZE differs from SCAN',
    );
    return keys;
  }

  async close(): Promise<void> {
    this.#closeConnections();
    await Promise.all([...this.#stores, ...this.#replicas].map((store) => store.close()));
  }

  async #connect(): Promise<ReplyConnection> {
    const connection = await ReplyConnection.open(this.address);
    for (const args of this.#setup) {
      await connection.send(encodeCommand(args));
      const reply = String(await connection.take(1, SETUP_TIMEOUT_MS));
      if (reply !== '+OK\r\n') throw new Error(`${args[0]}: ${reply}`);
    }
    return connection;
  }

  #closeConnections(): void {
    for (const connection of this.#connections) connection.close();
    this.#connections = [];
  }
}

async function sendCommand(
  client: RawClient,
  ...args: readonly (string | Buffer)[]
): Promise<RespValue> {
  const reply = await client.command(...args);
  if (reply.type === 'error') throw new Error(`${String(args[0])}: ${reply.value}`);
  return reply;
}

/** Returns all keys using SCAN, which also removes the expired keys it visits. */
async function scanAll(client: RawClient, count: string): Promise<string[]> {
  const found = new Set<string>();
  let cursor = '0';
  do {
    const [next, keys] = getItems(await sendCommand(client, 'SCAN', cursor, 'COUNT', count));
    cursor = (next && getReplyText(next)) ?? '0';
    for (const key of keys === undefined ? [] : getBulkItems(keys))
      found.add(key.toString('latin1'));
  } while (cursor !== '0');
  return [...found];
}

async function fetchKeys(store: RawClient, prefix: string): Promise<Map<string, KeyInfo>> {
  const names = getBulkItems(await sendCommand(store, 'KEYS', `${prefix}*`));
  if (names.length === 0) return new Map();
  const expiryRequests = names.map((name) => encodeCommand(['PEXPIRETIME', name]));
  await store.send(
    Buffer.concat([encodeCommand(['DEBUG', 'DIGEST-VALUE', ...names]), ...expiryRequests]),
  );
  const [digests, ...expiries] = await store.replies(1 + names.length);
  const list = digests === undefined ? [] : getItems(digests);
  return new Map(
    names.map((name, i) => [
      name.toString('latin1', prefix.length),
      toKeyInfo(list[i], expiries[i]),
    ]),
  );
}

function toKeyInfo(digest: RespValue | undefined, expiry: RespValue | undefined): KeyInfo {
  return {
    digest: (digest && getReplyText(digest)) ?? '',
    expiryMs: expiry?.type === 'integer' ? Number(expiry.value) : Number.NaN,
  };
}

function getBulkItems(value: RespValue): Buffer[] {
  return getItems(value).flatMap((item) => (item.type === 'bulk' ? [item.value] : []));
}

function getItems(value: RespValue): readonly RespValue[] {
  return 'items' in value ? value.items : [];
}
