// The stored data of 0.1 or 0.2 can have a move between slots that a crash has interrupted.
import { encodeCommand } from '@undermoon/resp';
import { RawClient, type RedisServer, startRedis, until } from '@undermoon/testkit';
import { describe, test, type TestContext } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import { RELAXED_TIMEOUTS, setCluster } from './fixture.ts';
import { createProxyServer } from './program-proxy.ts';
import { TextClient } from './shards.ts';
import { HALVES } from './standalone-fixture.ts';

/** Recovery takes about 6 s. The rest is for a loaded machine. */
const PATIENT = { timeoutMs: 40_000, intervalMs: 200 };
/** It is in the first half of the slots, as `{b}` is. `{a}` is in the second. */
const JOURNAL = 'undermoon:journal:{2}';

async function connect(context: TestContext, address: string | null): Promise<TextClient> {
  const client = await RawClient.connect(address ?? '');
  context.onTestFinished(() => client.close());
  return new TextClient(client);
}

async function startServers(context: TestContext): Promise<readonly RedisServer[]> {
  const args = ['--appendonly', 'yes', '--appendfsync', 'always'];
  const servers = await Promise.all(HALVES.map(() => startRedis({ args })));
  for (const server of servers) context.onTestFinished(() => server.stop());
  return servers;
}

/** Starts a proxy in front of the servers, and connects to it. */
async function startProxy(
  context: TestContext,
  mode: 'cluster' | 'upstream',
  servers: readonly RedisServer[],
): Promise<TextClient> {
  const options: ProxyServerOptions =
    mode === 'cluster'
      ? { standaloneAddress: '127.0.0.1:0', threads: 2 }
      : { upstream: { shards: servers.map(({ address }) => `redis://${address}`) } };
  // A move then expires after two polls.
  const timeouts = { ...RELAXED_TIMEOUTS, failureTimeoutMs: 1333 };
  const proxy = createProxyServer({ ...timeouts, address: '127.0.0.1:0', ...options });
  context.onTestFinished(() => proxy.destroy());
  await proxy.listen();
  if (mode === 'upstream') return connect(context, proxy.address);
  await setCluster(
    proxy,
    servers.map(({ address }, i) => [address, HALVES[i]!]),
  );
  return connect(context, proxy.standaloneAddress);
}

/** Returns the commands that leave a move from `{b}name` to `{a}name` with its data in the temporary key. */
function interrupt(kind: string, name: string, fill: string, detail = ''): (string | Buffer)[][] {
  const temporary = `undermoon:moving:${name}:{b}`;
  const entry = encodeCommand([kind, `{b}${name}`, `{a}${name}`, temporary, detail]);
  return [['HINCRBY', JOURNAL, entry, '1'], fill.replace('$', temporary).split(' ')];
}

describe.concurrent('an interrupted move', { timeout: 120_000 }, () => {
  test.for(['cluster', 'upstream'] as const)(
    'in an AOF loses nothing, and overwrites no newer write: %s',
    async (mode, context) => {
      const { expect } = context;
      const servers = await startServers(context);
      await (
        await connect(context, servers[0]!.address)
      ).query(
        ...interrupt('element', 'list', 'RPUSH $ x', 'RIGHT'),
        ...interrupt('member', 'set', 'SADD $ x', 'x'),
        ...interrupt('value', 'back', 'SET $ x'),
        ...interrupt('value', 'on', 'SET $ x PX 900000'),
        ...interrupt('value', 'aside', 'SET $ x'),
        ...interrupt('copy', 'copy', 'RPUSH $ x'),
        'RPUSH {b}list first',
        'MSET {b}on new {b}aside new',
      );
      await (await connect(context, servers[1]!.address)).query('SET {a}aside new');
      await servers[0]!.kill();
      await servers[0]!.restart();
      const client = await startProxy(context, mode, servers);
      const direct = await connect(context, servers[0]!.address);
      const isOver = async () => (await direct.query(`EXISTS ${JOURNAL}`))[0] === '0';
      await until('the journal is empty', isOver, PATIENT);
      const values = 'MGET {b}back {a}back {b}on {a}on {b}aside {a}aside';
      expect(await client.query('LRANGE {b}list 0 -1', 'SMEMBERS {b}set', values)).toEqual([
        '[first x]',
        '[x]',
        '[x (nil) new x new new]',
      ]);
      expect(Number(await client.query('PTTL {a}on'))).toBeGreaterThan(0);
      const kept = 'undermoon:conflict:undermoon:moving:aside:{b}';
      expect(await direct.query('KEYS undermoon:*', `GET ${kept}`)).toEqual([`[${kept}]`, 'x']);
    },
  );

  test('is not rolled back while its proxy works on it', async (context) => {
    const { expect } = context;
    const servers = await startServers(context);
    const direct = await connect(context, servers[0]!.address);
    const [renew, fill] = interrupt('element', 'list', 'RPUSH $ x', 'LEFT');
    await direct.query(renew!, fill!);
    const client = await startProxy(context, 'cluster', servers);
    const isPolled = async () =>
      /cmdstat_hgetall:calls=[4-9]/.test(String(await direct.query(renew!, 'INFO commandstats')));
    await until('the journal has been polled four times', isPolled, PATIENT);
    expect(await client.query('LLEN {b}list')).toEqual(['0']);
    // The first server has eight journals, and no counter of transactions. What is missing was looked for once.
    const [info = ''] = await direct.query('INFO commandstats');
    const count = (name: string) => Number(new RegExp(`${name}:calls=(\\d+)`).exec(info)?.[1]);
    expect(count('memory\\|usage') - count('hgetall')).toBeOneOf([8, 9]);
  });
});
