import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll } from 'vitest';

/** Starts Redis servers for a test file and flushes them after each test. The array is filled in `beforeAll`. */
export function useServers(count: number): readonly RedisServer[] {
  const servers: RedisServer[] = [];
  beforeAll(async () => {
    servers.push(...(await Promise.all(Array.from({ length: count }, () => startRedis()))));
  });
  afterEach(async () => {
    for (const { address } of servers) {
      await using direct = await RawClient.connect(address);
      await direct.command('FLUSHALL');
    }
  });
  afterAll(() => Promise.all(servers.map((server) => server.stop())));
  return servers;
}
