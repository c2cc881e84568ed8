import type { ImportClient } from './import-client.ts';

/**
 * Notices that a database of a server is flushed, without writing to it.
 *
 * The command statistics count the flushes of all databases together. To rule out those of other databases, it also
 * runs WATCH on one key of its own: if that key exists and stays untouched, its database was not flushed.
 */
export class FlushWatch {
  readonly client: ImportClient;
  /** As the cluster's clients number it. */
  readonly database: number;
  #flushCount: number | null = null;
  #isWatching = false;

  /** @param client A connection of its own, to that database. */
  constructor(client: ImportClient, database: number) {
    this.client = client;
    this.database = database;
  }

  /** Checks whether the database may have been flushed since the previous call. Calls must not overlap. */
  async poll(): Promise<boolean> {
    const { client } = this;
    const key = await client.call('RANDOMKEY');
    const before = await countFlushes(client);
    const [, executed] = await Promise.all([client.tryCall('MULTI'), client.tryCall('EXEC')]);
    const isUntouched = this.#isWatching && executed.ok && executed.value.type === 'array';
    this.#isWatching =
      key.type === 'bulk' &&
      (await client.tryCall('WATCH', key.value)).ok &&
      (await client.callText('EXISTS', key.value)) === '1';
    const after = await countFlushes(client);
    const previous = this.#flushCount;
    this.#flushCount = after;
    if (previous === null) return false;
    // No key was being watched between the two counts.
    return hasFlushed(before, after) || (hasFlushed(previous, before) && !isUntouched);
  }
}

/** Counts the flushes of all databases since the server has started. */
export async function countFlushes(client: ImportClient): Promise<number> {
  const stats = await client.callText('INFO', 'commandstats');
  const calls = Array.from(stats.matchAll(/^cmdstat_flush(?:all|db):calls=(\d+)/gm));
  return calls.reduce((sum, [, count]) => sum + Number(count), 0);
}

/** CONFIG RESETSTAT sets the count to 0. */
function hasFlushed(earlierCount: number, laterCount: number): boolean {
  return laterCount !== earlierCount && laterCount > 0;
}
