// A wrapped script behaves like the client's own, whether it runs as an argument of the runner or has its own wrapper.
import { hash } from 'node:crypto';
import {
  findRedis7,
  findRedis8,
  findValkey,
  type RedisServer,
  startRedis,
} from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Grant, ProxyServer } from '../src/index.ts';
import { RELAXED_TIMEOUTS, setCluster } from './fixture.ts';
import { createProxyServer } from './program-proxy.ts';
import { connect, grantFromPassword, pipeline, send } from './security/tenant-fixture.ts';
import { HALVES } from './standalone-fixture.ts';

/** A script of this size gets its own wrapper on its third call. */
const PADDING = `\n--${'x'.repeat(40_000)}`;
const FAILING = [
  "redis.call('GET')",
  "redis.call('PING', nil)",
  "local key = KEYS[1] .. ':s'\nredis.call('SET', key, 'x')\nreturn redis.call('LPUSH', key, 1)",
  "local call = redis.call\nlocal function f()\nreturn call('nosuch', ARGV[1]) end\nf()",
  "local function f() return redis.call('INCRBY', KEYS[1] .. '', 'x') end\nf()",
  "#!lua\nredis.call('GET', KEYS[1] .. '')\nredis.call('GET', KEYS[1], nil)",
  "redis.call('GET', KEYS[1] .. '')\nlocal missing\nreturn missing.field",
  "redis.call('GET', KEYS[1] .. '')\nerror('failed')",
  "local _ = _G.redis\nerror({ err = 'MINE failed' })",
  "redis.call('GET', KEYS[1] .. '')\nreturn string.rep()",
  "return {#KEYS, KEYS[1], #ARGV, ARGV[#ARGV], redis.pcall('INCR', KEYS[1] .. ':s')}",
];
const LIBRARY = `#!lua name=lib
redis.register_function('fail', function(keys)
  return redis.call('INCRBY', keys[1] .. ':n', 'x')
end)`;
const DERIVED = "return redis.call('EXISTS', KEYS[1] .. ':x')";
const ADMIN: Grant = { user: 'default' };
const CLIENTS: readonly { name: string; database: string; grant: Grant }[] = [
  { name: 'database 0', database: '0', grant: ADMIN },
  { name: 'database 1', database: '1', grant: ADMIN },
  { name: 'a restricted user', database: '1', grant: { rules: '~{* +@all' } },
  { name: 'a tenant', database: '0', grant: { keyPrefix: 't:' } },
];
/** One key on each proxy. */
const KEYS = ['{b}', '{a}'];

describe.each([
  { name: 'Redis 7', engine: findRedis7() },
  { name: 'Redis 8', engine: findRedis8() },
  { name: 'Valkey', engine: findValkey() },
])('$name', ({ engine }) => {
  describe.skipIf(engine === null)('behind two proxies', () => {
    let redis: RedisServer[];
    let proxies: ProxyServer[];

    async function logIn(database: string, grant: Grant) {
      const client = await connect(proxies[0]!.standaloneAddress, grant);
      expect(await send(client, 'SELECT', database)).toBe('OK');
      return client;
    }

    async function queryServers(...command: string[]): Promise<string[]> {
      const servers = await Promise.all(redis.slice(0, 2).map(({ address }) => connect(address)));
      return Promise.all(servers.map((server) => send(server, ...command)));
    }

    beforeAll(async () => {
      const options = typeof engine === 'string' ? { engine } : {};
      redis = await Promise.all([0, 1, 2].map(() => startRedis(options)));
      proxies = await Promise.all(
        HALVES.map(() =>
          createProxyServer({
            ...RELAXED_TIMEOUTS,
            address: '127.0.0.1:0',
            standaloneAddress: '127.0.0.1:0',
            authenticate: grantFromPassword,
            controlPassword: 'control-secret',
            databases: 2,
          }).listen(),
        ),
      );
      for (const [i, proxy] of proxies.entries()) {
        const peers = [[proxies[1 - i]!.address, HALVES[1 - i]!]] as const;
        await setCluster(proxy, [[redis[i]!.address, HALVES[i]!]], { peers });
      }
    });

    afterAll(async () => {
      for (const proxy of proxies) proxy.destroy();
      await Promise.all(redis.map((server) => server.stop()));
    });

    test.each(CLIENTS)('errors name the line and digest for $name', async ({ database, grant }) => {
      const [direct, client] = [await connect(redis[2]!.address), await logIn(database, grant)];
      for (const each of [direct, await logIn('0', ADMIN)])
        await send(each, 'FUNCTION', 'LOAD', 'REPLACE', LIBRARY);
      const commands = KEYS.flatMap((key) => [
        ...FAILING.flatMap((code) => {
          const call = (command: string, script: string) => [command, script, '1', key, 'arg'];
          const byText = call('EVAL', code + PADDING);
          const byDigest = call('EVALSHA', hash('sha1', code + PADDING));
          return [byText, byDigest, byText, byDigest, 'MULTI', byDigest, 'EXEC'];
        }),
        ['EVAL', "\nredis.call('GET', ARGV[1]", '1', key],
        ['FCALL', 'fail', '1', key],
      ]);
      // Valkey leaves out the digest, but the wrapper does not.
      const isValkey = (await send(direct, 'INFO', 'server')).includes('valkey_version');
      const omitted = isValkey ? /(?<= script: )\w+, / : '';
      const replies = (await pipeline(client, ...commands)).map((reply) =>
        reply.replace(omitted, ''),
      );
      expect(replies).toEqual(await pipeline(direct, ...commands));
    });

    test.each(CLIENTS)('a flush on the servers fails only EVALSHA for $name', async (each) => {
      const client = await logIn(each.database, each.grant);
      await send(await logIn('0', ADMIN), 'FUNCTION', 'LOAD', 'REPLACE', LIBRARY);
      const digest = hash('sha1', DERIVED);
      for (const key of KEYS) {
        const call = ['EVALSHA', digest, '1', key];
        for (const recovery of [['SCRIPT', 'LOAD', DERIVED], call]) {
          await send(client, 'SCRIPT', 'LOAD', DERIVED);
          expect(await send(client, ...call)).toBe('0');
          await queryServers('SCRIPT', 'FLUSH');
          expect(await send(client, 'FCALL', 'fail', '1', key)).toMatch(/^ERR value is not/);
          const reply = await send(client, ...recovery);
          expect(reply).toMatch(recovery === call ? /^NOSCRIPT/ : digest);
          expect(await send(client, ...call)).toBe('0');
        }
        await queryServers('SCRIPT', 'FLUSH');
        expect(await send(client, 'EVAL', DERIVED, '1', key)).toBe('0');
        await send(await logIn('0', ADMIN), 'SCRIPT', 'FLUSH');
        expect(await pipeline(client, `SCRIPT EXISTS ${digest}`, call)).toEqual([
          '[0]',
          expect.stringMatching(/^NOSCRIPT/),
        ]);
        const queued = ['MULTI', ['SCRIPT', 'LOAD', DERIVED], call, 'EXEC'];
        expect((await pipeline(client, ...queued)).at(-1)).toBe(`[${digest} 0]`);
      }
    });

    test.each(CLIENTS)('generated scripts of $name evict no loaded script', async (each) => {
      const client = await logIn(each.database, each.grant);
      await send(await logIn('0', ADMIN), 'SCRIPT', 'FLUSH');
      const digest = await send(client, 'SCRIPT', 'LOAD', DERIVED + PADDING);
      const call = ['EVALSHA', digest, '1', '{b}'];
      // In a transaction, the wrapped script is sent with EVAL.
      await pipeline(client, 'MULTI', call, call, call, call, 'EXEC', call);
      const generate = (code: string) =>
        Array.from({ length: 510 }, (_, i) => ['EVAL', `${code} + ${i}`, '1', '{b}']);
      await pipeline(client, ...generate(DERIVED));
      const sizes = (await queryServers('INFO', 'memory')).map((text) =>
        Number(/used_memory_scripts_eval:(\d+)/.exec(text)?.[1]),
      );
      expect(Math.max(...sizes)).toBeLessThan(4 * PADDING.length + 510 * 300);
      await pipeline(await logIn(each.database, ADMIN), ...generate('return 0'));
      expect(await pipeline(client, `SCRIPT EXISTS ${digest}`, call)).toEqual(['[1]', '0']);
    });

    test("a tenant's script uses its keys in every position", async () => {
      const [direct, client] = [
        await connect(redis[2]!.address),
        await logIn('1', { keyPrefix: 't:' }),
      ];
      const calls = `mset a 1 b 2,mget a b,rpush l 1 2 3 4,rpoplpush l m,brpoplpush l m 0,blpop x l 0,lmpop 2 x l left,
        zadd z 1 a,zunionstore u 2 z x,zmpop 1 u min,bitop or c a b,object refcount l,xadd s 1-1 f v,
        xread count 1 streams s 0,xgroup create s g 0,xreadgroup group g c streams s >,geoadd g 1 1 a,
        georadius g 1 1 1 km store h,rename h 7,exists 7 a x`;
      const commands = calls.split(/,\s*/).map((line) => {
        const args = line.split(' ').map((arg) => (arg === '7' ? arg : `'${arg}'`));
        return ['EVAL', `return redis.call(${args.join()})${PADDING}`, '0'];
      });
      for (const each of [direct, client]) await send(each, 'FLUSHDB');
      const repeated = [1, 2, 3].flatMap(() => [...commands, 'FLUSHDB']);
      expect(await pipeline(client, ...repeated)).toEqual(await pipeline(direct, ...repeated));
    });
  });
});
