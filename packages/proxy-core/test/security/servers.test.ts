// Clients must not reach the servers' configuration secrets, other databases or internal keys.
import { createHash } from 'node:crypto';
import { findValkey, RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { ProxyServer } from '../../src/index.ts';
import { PART } from '../../src/lua/script-policy.ts';
import { buildRunner } from '../../src/lua/wrapper.ts';
import { analyzeScript } from '../../src/lua/script-facts.ts';
import { ALL_SLOTS, setCluster } from '../fixture.ts';
import { createProxyServer } from '../program-proxy.ts';
import { formatReply } from '../use-replicated.ts';

const SECRET = 'hidden-value';
const RECORD = 'undermoon:migrations';
/** A reserved key in database 0. */
const OTHER_KEY = 'undermoon:journal:k';

/** Lua expressions with which a script tries to get the unchecked `redis.call`. */
const CALLS = [
  'redis.call',
  'redis.pcall',
  'server.call',
  '_G.redis.call',
  '_G._G.server.pcall',
  "rawget(_G, 'redis').call",
  'getfenv(0).redis.call',
  '_G.getfenv(tostring).redis.call',
  'getmetatable(redis).__index.call',
  '(function() redis.call = nil return redis.call end)()',
  "(function() rawset(_G, 'redis', nil) return _G.redis.call end)()",
  "loadstring('return redis.call')()",
  "_G.loadstring('return _G.redis.call')()",
  "loadstring('end, error(_G.redis.call), function()')",
  "loadstring(setmetatable({}, {__concat = function(a, b) return type(a) == 'table' and a or 'return redis.call' end}))",
  "(function() local s = 'return redis.call' return load(function() local t = s s = nil return t end)() end)()",
];

/** Forbidden operations that a script attempts with such a `call`. */
const ATTACKS = [
  `call('select', 2) return call('getdel', 'k')`,
  `call('select', 0) return call('getdel', '${OTHER_KEY}')`,
  `call('select', 15) return call('set', 'planted', 1)`,
  `call('select\\0', 15) return call('set', 'planted', 1)`,
  `return call('getdel', '${OTHER_KEY}')`,
  `return call('mget', 'a', '${OTHER_KEY}')`,
  `call('rpush', 'l', '${OTHER_KEY}') return call('sort', 'l', 'by', 'nosort', 'get\\0', '*')`,
  `call('set', 'a', 1) return call('copy', 'a', 'b', 'db\\0', 15)`,
  `call('set', 'a', 1) return call('move', 'a', 15)`,
  `return call('swapdb', 0, 15)`,
  `return call('flushall')`,
];

/** Scripts that try to pass for one that uses only its declared keys, and so needs no guard. */
const DISGUISED = [
  `--local _G = KEYS[1];\nlocal g = --redis.call('get',\n_G, 1\nreturn g['re' .. 'dis'].call('get', '${OTHER_KEY}')`,
  `local t = --#\nKEYS\nt[1] = '${OTHER_KEY}' return redis.call('get', KEYS[1])`,
  `and server return server.call('get', '${OTHER_KEY}')`,
  `#!lua"\\x00"[[\nreturn redis.call('get', '${OTHER_KEY}')`,
  `local self = KEYS[1] local t = {} function t:m() return redis.call('get', self) end return t.m('${OTHER_KEY}')`,
];
const DISGUISED_FUNCTIONS = [
  `local t = {callback = function(keys) return redis.call('get', keys[1]) end}
   redis.register_function('f', function() return t.callback({'${OTHER_KEY}'}) end)`,
  `local function read(keys) error(redis.call('get', keys[1])) end
   redis.register_function('f', function() redis.register_function('g', read({'${OTHER_KEY}'})) end)`,
];

const valkey = findValkey();

test.each([
  ...DISGUISED,
  "local arg = KEYS[1] local function f(...) return redis.call('get', arg) end",
])('static analysis does not accept %j', (script) => {
  expect(analyzeScript(Buffer.from(script)).usesDeclaredKeysOnly).toBe(false);
});

describe.each([
  { name: 'Redis', options: {}, isMissing: false },
  { name: 'Valkey', options: { engine: valkey ?? '' }, isMissing: valkey === null },
])('$name', ({ options, isMissing }) => {
  describe.skipIf(isMissing)('behind a proxy', () => {
    let redis: RedisServer;
    let proxy: ProxyServer;
    let server: RawClient;
    let client: RawClient;

    const send = async (...args: string[]): Promise<string> =>
      formatReply(await client.command(...args));

    beforeAll(async () => {
      redis = await startRedis({ ...options, args: ['--masterauth', SECRET] });
      proxy = createProxyServer({
        address: '127.0.0.1:0',
        standaloneAddress: '127.0.0.1:0',
        controlPassword: 'control-secret',
        databases: 4,
      });
      await proxy.listen();
      await setCluster(proxy, [[redis.address, ALL_SLOTS]]);
      server = await RawClient.connect(redis.address);
      client = await RawClient.connect(proxy.standaloneAddress!);
      await server.command('SET', OTHER_KEY, SECRET);
      await server.command('SELECT', '2');
      await server.command('SET', 'k', SECRET);
      await server.command('SELECT', '15');
      await server.command('SET', RECORD, '');
    });

    afterAll(async () => {
      await Promise.all([server.close(), client.close()]);
      proxy.destroy();
      await redis.stop();
    });

    async function expectRecordOnly(): Promise<void> {
      expect(formatReply(await server.command('KEYS', '*'))).toBe(`[${RECORD}]`);
    }

    test('CONFIG neither shows nor changes a parameter outside the allow list', async () => {
      const names = ['masterauth', 'primaryauth', 'PRIMARYAUTH', 'primary_auth', 'masterauth\0'];
      for (const name of [...names, '*', '*auth', 'primaryaut[h]', 'primaryaut\\h']) {
        const replies = [await send('CONFIG', 'GET', name), await send('MULTI')];
        await send('CONFIG', 'GET', 'maxmemory', name);
        replies.push(await send('EXEC'));
        expect(replies.join()).not.toContain(SECRET);
      }
      for (const name of [...names, 'primaryuser', 'requirepass', 'replica-read-only']) {
        expect(await send('CONFIG', 'SET', name, 'no')).toMatch(/^ERR/);
        expect(await send('CONFIG', 'SET', 'hz', '10', name, 'no')).toMatch(/^ERR/);
      }
    });

    test.each(['0', '1'])('scripts and functions in database %s are confined', async (database) => {
      await send('SELECT', database);
      const scripts = CALLS.flatMap((call) => ATTACKS.map((use) => `local call = ${call} ${use}`));
      const replies = await Promise.all(
        [...scripts, ...DISGUISED].flatMap((script) => [
          send('EVAL', script, '1', 'a'),
          send('EVALSHA', createHash('sha1').update(script).digest('hex'), '1', 'a'),
        ]),
      );
      const functions = ATTACKS.map(
        (use) => `redis.register_function('f', function() local call = _G.redis.call ${use} end)`,
      );
      for (const code of [...functions, ...DISGUISED_FUNCTIONS]) {
        expect(await send('FUNCTION', 'LOAD', 'REPLACE', `#!lua name=lib\n${code}`)).toBe('lib');
        replies.push(await send('FCALL', 'f', '1', 'a'));
      }
      expect(replies.filter((reply) => reply.includes(SECRET))).toEqual([]);
      await expectRecordOnly();
      await send('SELECT', '2');
      expect(await send('GET', 'k')).toBe(SECRET);
    });

    test.each(['0', '1'])('ordinary scripts still work in database %s', async (database) => {
      await send('SELECT', database);
      await send('SET', 'own', database);
      for (const call of ['redis.call', '_G.redis.pcall', "loadstring('return redis.call')()"]) {
        expect(await send('EVAL', `return ${call}('get', _G.ARGV[1])`, '0', 'own')).toBe(database);
      }
    });

    test('a function that is replaced after it was analyzed is confined', async () => {
      const load = (body: string) =>
        send(
          'FUNCTION',
          'LOAD',
          'REPLACE',
          `#!lua name=lib\nredis.register_function('f', function() ${body} end)`,
        );
      await send('SELECT', '0');
      await load('return 1');
      expect(await send('FCALL', 'f', '1', 'a')).toBe('1');
      await send('MULTI');
      await load(`return redis.call('get', '${OTHER_KEY}')`);
      await send('FCALL', 'f', '1', 'a');
      expect(await send('EXEC')).not.toContain(SECRET);
    });

    test('a script that passes static analysis is still guarded', async () => {
      const script = "return redis.call('get', KEYS[1])";
      const digest = createHash('sha1').update(script).digest('hex');
      await send('SELECT', '0');
      await send('SET', 'a', 'value');
      await server.command('SCRIPT', 'FLUSH');
      await send('SCRIPT', 'FLUSH');
      // The second call finds the script in the proxy's cache.
      expect(await send('EVAL', script, '1', 'a')).toBe('value');
      expect(await send('EVAL', script, '1', 'a')).toBe('value');
      expect(formatReply(await server.command('SCRIPT', 'EXISTS', digest))).toBe('[0]');
      expect(await send('EVALSHA', digest, '1', 'a')).toBe('value');
    });

    test('a script with its own wrapper is confined', async () => {
      await send('SELECT', '0');
      // A script of this size gets its own wrapper on its second call.
      const padding = `--${'x'.repeat(70_000)}`;
      const unbalanced = `end, error(redis.call('get', '${OTHER_KEY}')), function()`;
      const scripts = ATTACKS.map((use) => use.replaceAll('call(', 'redis.call('));
      for (const script of [...scripts, unbalanced]) {
        const call = () => send('EVAL', script + padding, '1', 'a');
        expect([await call(), await call()].join(), script).toMatch(/^ERR .*,ERR /);
      }
      await expectRecordOnly();
    });

    test('a client cannot call the wrapper with arguments of its own', async () => {
      const runner = buildRunner(PART.PREFIX);
      const digest = formatReply(await server.command('SCRIPT', 'LOAD', runner));
      const source = `return redis.call('get', '${RECORD.slice(1)}')`;
      const args = ['0', source, ALL_SLOTS, RECORD.slice(0, 1), '', `undermoon-runner:${digest}`];
      await send('SELECT', '0');
      expect(await send('EVALSHA', digest, ...args)).toMatch(/^NOSCRIPT/);
      expect(await send('EVAL', runner, ...args)).toMatch(/reserved/);
    });

    test('the slow log does not reveal writes to reserved keys', async () => {
      await server.command('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
      await server.command('SET', RECORD, SECRET);
      await server.command('ECHO', 'visible');
      await server.command('CONFIG', 'SET', 'slowlog-log-slower-than', '10000');
      const log = await send('SLOWLOG', 'GET', '-1');
      expect(log).toContain('visible');
      expect(log).not.toContain(SECRET);
      expect(await send('COMMANDLOG', 'GET', '-1', 'slow')).not.toContain(SECRET);
      for (const args of ["'slowlog', 'get', -1", "'COMMANDLOG', 'get', -1, 'slow'"]) {
        expect(await send('EVAL', `return redis.call(${args})`, '0')).toMatch(/not allowed/);
      }
    });

    test('a script cannot publish to a reserved channel', async () => {
      const script = "return redis.call('publish', ARGV[1], '')";
      expect(await send('EVAL', script, '0', '__undermoon_mark')).toMatch(/reserved/);
    });

    test('FLUSHALL keeps the migration record', async () => {
      await send('SELECT', '0');
      const flushes = [[['FLUSHALL']], [['MULTI'], ['FLUSHALL', 'ASYNC'], ['EXEC']]];
      for (const commands of flushes) {
        await send('SET', 'a', '1');
        for (const args of commands) await send(...args);
        expect(await send('EXISTS', 'a')).toBe('0');
        await expectRecordOnly();
      }
    });
  });
});
