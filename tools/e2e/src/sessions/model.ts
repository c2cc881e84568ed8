// What the servers must contain after the session fuzzer has run. Each list has one client, which appends increasing
// numbers that no other list gets.
import { getOrCreate } from '@undermoon/runtime';
import { type ClusterDocument, findMaster } from '../broker-http.ts';
import { withClient } from '../chaos/contents.ts';
import { getKeySlot, getServerDatabase } from '../databases.ts';

/** The expected contents of a list. */
export class ListModel {
  readonly database: number;
  /** With the prefix of its tenant. */
  readonly key: string;
  /** The length according to the last acknowledged write. */
  length = 0;
  /** The acknowledged values, and the lengths that their writes returned, if any. */
  readonly #acknowledged = new Map<string, number | null>();
  /** The values that may be in the list once, at any position. */
  readonly #possible = new Set<string>();

  constructor(database: number, key: string) {
    this.database = database;
    this.key = key;
  }

  /** Returns the problem with the reply to a write, or `null`. `length` is `null` if the reply does not have it. */
  acknowledge(value: string, length: number | null): string | null {
    this.#acknowledged.set(value, length);
    this.length += 1;
    const problem = length === null ? null : this.checkLength(length);
    this.length = Math.max(this.length, length ?? 0);
    return problem;
  }

  allow(value: string): void {
    this.#possible.add(value);
  }

  /** Returns the problem with a length that a server has reported after all earlier writes, or `null`. */
  checkLength(length: number): string | null {
    const isRight =
      length >= this.length && length <= this.#acknowledged.size + this.#possible.size;
    return isRight ? null : `expected the length ${this.length}`;
  }

  clear(): void {
    this.length = 0;
    this.#acknowledged.clear();
    this.#possible.clear();
  }

  /** Returns the first problem with the final contents, or `null`. */
  check(values: readonly string[]): string | null {
    const foreign = values.find(
      (each) => !this.#acknowledged.has(each) && !this.#possible.has(each),
    );
    if (foreign !== undefined) return `has ${foreign}, which was denied, failed or sent elsewhere`;
    const indexes = new Map(values.map((value, index) => [value, index]));
    if (indexes.size < values.length) return 'has a value twice';
    let last = -1;
    for (const [value, length] of this.#acknowledged) {
      const index = indexes.get(value);
      if (index === undefined) return `has lost ${value}`;
      if (index < last || index + 1 !== (length ?? index + 1)) return `has ${value} out of order`;
      last = index;
    }
    return null;
  }
}

export class Model {
  /** By `<server database>/<key>`. */
  readonly #lists = new Map<string, ListModel>();

  getList(database: number, key: string): ListModel {
    const name = `${getServerDatabase(database)}/${key}`;
    return getOrCreate(this.#lists, name, () => new ListModel(database, key));
  }

  flush(database: number): void {
    for (const list of this.#lists.values()) if (list.database === database) list.clear();
  }

  /** Compares the model with every master and replica, and returns the differences. */
  async compare(cluster: ClusterDocument): Promise<string[]> {
    const problems: string[] = [];
    for (const { address, repl } of cluster.nodes) {
      const master = repl.role === 'master' ? address : repl.peers[0]?.node_address;
      const stored = await readServer(address);
      for (const [name, list] of this.#lists) {
        if (findMaster(cluster, getKeySlot(list.database, list.key))?.address !== master) continue;
        const problem = list.check(stored.get(name) ?? []);
        if (problem !== null) problems.push(`${name} on ${address} ${problem}`);
        stored.delete(name);
      }
      for (const name of stored.keys()) problems.push(`${name} does not belong on ${address}`);
    }
    return problems;
  }
}

/** Reads the lists in all databases of a server, by `<database>/<key>`. */
function readServer(address: string): Promise<Map<string, readonly string[]>> {
  return withClient(address, async (client) => {
    const lists = new Map<string, readonly string[]>();
    for (const [, database = ''] of (await client.info('keyspace')).matchAll(/^db(\d+)/gm)) {
      await client.select(database);
      const keys = (await client.keys('*')).filter((key) => !key.startsWith('undermoon:'));
      await Promise.all(
        keys.map(async (key) => lists.set(`${database}/${key}`, await client.lrange(key, 0, -1))),
      );
    }
    return lists;
  });
}
