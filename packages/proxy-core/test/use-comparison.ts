import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll, beforeEach } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import { Shards, TextClient, TWO_EACH } from './shards.ts';

/** Four shards, and a single Redis server to compare them with. Both are empty at the start of a test. */
export interface Comparison {
  readonly shards: Shards;
  /** Connected to a standalone port of the shards. */
  readonly client: TextClient;
  /** Connected to the single server. */
  readonly direct: TextClient;
}

/** Starts the servers for the enclosing suite, and calls `onConnected` with new clients before each test. */
export function useComparison(
  options: ProxyServerOptions,
  onConnected: (comparison: Comparison) => void,
): void {
  let redis: RedisServer;
  let shards: Shards;
  let direct: TextClient;

  beforeAll(async () => {
    [redis, shards] = await Promise.all([startRedis(), Shards.start(4, options)]);
    await shards.sendMetadata(TWO_EACH);
  });

  beforeEach(async () => {
    direct = new TextClient(await RawClient.connect(redis.address));
    await direct.query('FLUSHALL');
    onConnected({ shards, client: await shards.connect(), direct });
  });

  afterEach(async () => {
    await direct.client.close();
    await shards.closeClients();
    await shards.flush();
  });

  afterAll(() => Promise.all([shards.stop(), redis.stop()]));
}
