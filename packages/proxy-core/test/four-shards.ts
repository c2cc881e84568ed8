// Four shards behind two proxies, with the default durability, and a plain server to compare them with.
import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import { keysIn, Shards, type SlotAssignment, TextClient, TWO_EACH } from './shards.ts';
import { freeze } from './use-replicated.ts';

export const REPLICATED = { config: [['durability', 'replicated']] as [string, string][] };
/** One key on each of the four shards. */
export const [A = '', B = '', C = '', D = ''] = TWO_EACH.flatMap(([range]) => keysIn(range, 1));
export const [, NEXT_TO_A = ''] = keysIn(TWO_EACH[0]![0], 2);

export type Line = string | readonly (string | Buffer)[];

export async function ask({ address }: RedisServer, ...lines: Line[]): Promise<string[]> {
  await using client = await RawClient.connect(address);
  return await new TextClient(client).query(...lines);
}

/** Lists the prepared and committed records of a server. */
export async function listRecords(server: RedisServer): Promise<string> {
  const script = `return (function(found) for _, key in ipairs(redis.call('KEYS', 'undermoon:txn:*')) do
    if redis.call('HEXISTS', key, 'info') == 1 then table.insert(found, key) end end return found end)({})`;
  return (await ask(server, 'SELECT 15', ['EVAL', script, '0']))[1]!;
}

export interface FourShards {
  /** The masters of the shards, followed by the plain server. */
  readonly servers: readonly RedisServer[];
  readonly start: (
    options?: ProxyServerOptions,
    owners?: readonly SlotAssignment[],
  ) => Promise<Shards>;
  readonly expectNoRecords: () => Promise<void>;
  /** Starts a transaction that stays prepared on the first shard, because the last one is frozen until `thaw`. */
  readonly stick: (
    client: TextClient,
    ...lines: Line[]
  ) => Promise<{ thaw: () => void; replies: Promise<string[]> }>;
}

/** Registers the hooks that start and empty the servers. */
export function useFourShards(args: readonly string[] = []): FourShards {
  const servers: RedisServer[] = [];
  beforeAll(async () => {
    servers.push(...(await Promise.all(Array.from({ length: 5 }, () => startRedis({ args })))));
  });
  afterAll(() => Promise.all(servers.map((server) => server.stop())));
  beforeEach(async () => {
    for (const server of servers)
      await ask(server, 'CONFIG SET maxmemory 0 maxmemory-policy noeviction', 'FLUSHALL');
  });
  const expectNoRecords = async (): Promise<void> => {
    const list = () => Promise.all(servers.slice(0, 4).map((server) => listRecords(server)));
    await expect.poll(list, { timeout: 20_000 }).toEqual(['[]', '[]', '[]', '[]']);
  };
  return {
    servers,
    expectNoRecords,
    async start(options = {}, owners = TWO_EACH) {
      const shards = await Shards.startProxies(servers.slice(0, 4), options);
      onTestFinished(async () => {
        await shards.closeClients();
        for (const proxy of shards.proxies) proxy.destroy();
      });
      if (owners.length > 0) await shards.sendMetadata(owners, REPLICATED);
      return shards;
    },
    async stick(client, ...lines) {
      await client.query(`DEL {${A}}none {${D}}none`);
      await expectNoRecords();
      const thaw = freeze(servers[3]!);
      onTestFinished(thaw);
      const replies = client.query(...lines);
      replies.catch(() => undefined);
      await expect.poll(() => listRecords(servers[0]!)).not.toBe('[]');
      return { thaw, replies };
    },
  };
}
