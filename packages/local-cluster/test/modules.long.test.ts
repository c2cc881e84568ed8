import path from 'node:path';

import { compileModule, findProgram, SEARCH_MODULE } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished } from 'vitest';

import { startCluster } from '../src/index.ts';

/** `TINY.COUNT key` is a write that replies with the number of the module's arguments. */
const MODULE = `
static int (*get)(const char *, void *), (*reply)(void *, long long), (*replicate)(void *), count;
static int run(void *context) { replicate(context); return reply(context, count); }
int RedisModule_OnLoad(void **context, void *argv, int argc) {
  void (*describe)(void *, const char *, int, int);
  int (*create)(void *, const char *, void *, const char *, int, int, int);
  get = context[0];
  count = argc;
  get("RedisModule_SetModuleAttribs", &describe);
  get("RedisModule_CreateCommand", &create);
  get("RedisModule_ReplyWithLongLong", &reply);
  get("RedisModule_ReplicateVerbatim", &replicate);
  describe(context, "tiny", 1, 1);
  return create(context, "tiny.count", run, "write", 1, 1, 1);
}`;

async function count(address: string): Promise<unknown> {
  const client = new Redis(address);
  return client.call('TINY.COUNT', 'key').finally(() => client.disconnect());
}

it.runIf(findProgram('cc'))(
  'loads modules on every server, also after a resume',
  { timeout: 90_000 },
  async () => {
    const file = compileModule(MODULE);
    const options = {
      directory: path.join(path.dirname(file), 'run'),
      keepData: true,
      shards: 1,
      replicas: 0,
    };
    const modules = [[path.relative('.', file), 'one argument', 'another']];

    await using first = await startCluster({ ...options, modules });
    expect(await count(first.url)).toBe(2);
    expect(await count((await first.addHost()).redis[0].address)).toBe(2);
    await first.stop();

    await expect(startCluster(options)).rejects.toThrow('Its data is intact, but needs');
    await expect(startCluster({ modules: ['absent.so'] })).rejects.toThrow('got "absent.so"');
    await using second = await startCluster({ ...options, modules: [file] });
    expect(await count(second.url)).toBe(0);
  },
);

it.runIf(findProgram('cc'))(
  'searches one shard through a failover, and keeps it from being split',
  { timeout: 90_000 },
  async () => {
    const modules = [compileModule(SEARCH_MODULE)];
    await using cluster = await startCluster({ shards: 1, replicas: 1, spareProxies: 2, modules });
    const { nodes = [] } = (await cluster.brokerClient.cluster(cluster.name)) ?? {};
    const owner = cluster.proxies.findIndex(({ address }) =>
      nodes.some(({ role, proxyAddress }) => role === 'master' && proxyAddress === address),
    );
    const client = new Redis(cluster.proxies[owner === 0 ? 1 : 0]!.standaloneAddress);
    onTestFinished(() => client.disconnect());
    await client.call('FT.CREATE', 'notes');
    for (let n = 0; n < 20; n++) await client.hset(`note:${n}`, 'kind', 'memo');
    await expect(
      cluster.brokerClient.changeShape(cluster.name, { shards: 2, replicas: 1 }),
    ).rejects.toThrow('notes');

    await cluster.killHost(owner);
    expect(await client.call('FT.SEARCH', 'notes', '*')).toBe(20);
  },
);
