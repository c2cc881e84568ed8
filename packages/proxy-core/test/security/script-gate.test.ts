// The proxy checks a client's commands, but the server checks those of its scripts, and servers differ in the keys,
// flags and categories that they find. So every command of each server, with arguments that are generated from its
// COMMAND DOCS, must fail in a script if the proxy denies it.
import { hash } from 'node:crypto';
import { ACL_CATEGORY_NAMES } from '@undermoon/commands';
import { decodeReply, encodeCommand } from '@undermoon/resp';
import {
  findRedis7,
  findRedis8,
  findValkey,
  type RawClient,
  type RedisServer,
  startRedis,
} from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { createProxyServer, type Grant, type ProxyServer } from '../../src/index.ts';
import { analyzeScript } from '../../src/lua/script-facts.ts';
import { expandArguments, getField, toText } from '../command-forms.ts';
import { connect, grantFromPassword, pipeline, send } from './tenant-fixture.ts';

const CALL = ['EVAL', 'return redis.pcall(unpack(ARGV))', '0'];
/** Hides the command from the proxy, so it runs without a wrapper, as the strict mirror. */
const UNWRAPPED_CALL = ['EVAL', 'return redis.pcall(ARGV[1], unpack(ARGV, 2))', '0'];
const KEY = '<key>';
const KEYS = ['rw:1', 'r:1', 'w:1', 'none:1'];
const KEY_RULES = [
  '+@all ~rw:* %R~r:* %W~w:* &rw:*',
  '+@all %R~* %W~w:* &*',
  '+@all %W~* &*',
  '+@all ~rw:* (+@all %R~r:* %R~w:*) (+@all %W~w:* %W~none:*)',
];
const CATEGORY_RULES = ACL_CATEGORY_NAMES.flatMap((name) => [
  `~* &* +@all -@${name} +eval`,
  `~* &* +@${name} +eval`,
]);
/** These use no data. The proxy itself needs COMMAND GETKEYS in scripts. */
const HARMLESS = /^(?:command getkeys|hotkeys help|commandlog help)/;
/** Errors that depend on the data, and so show that the command has passed the server's check. */
const DATA_ERROR = /^(?:WRONGTYPE|NOGROUP|BUSY)|no such key|requires the key|not exist/i;
const BATCH_SIZE = 500;

type Command = readonly string[];

/** Lists the forms of each command and subcommand in a reply to COMMAND DOCS. */
function listForms(docs: unknown): Command[][] {
  return [...(docs instanceof Map ? docs : [])].flatMap(([name, doc]: [unknown, unknown]) => {
    const words = toText(name).toLowerCase().split('|');
    const forms = expandArguments(getField(doc, 'arguments'), KEY);
    const own = forms.map((args) => [...words, ...args]);
    return [own, ...listForms(getField(doc, 'subcommands'))];
  });
}

/** Adds what COMMAND DOCS does not describe: missing and surplus arguments, repeated options and NUL bytes. */
function mutate(forms: readonly Command[]): Command[] {
  const [required = []] = forms;
  return forms.flatMap((form) => {
    const options = form.slice(required.length);
    const isKeyword = (arg: string): boolean => /^[A-Z]+$/.test(arg);
    return [
      ...form.map((_, i) => form.slice(0, i + 1)),
      [...form, KEY],
      form.map((arg) => (arg === '1' ? KEY : arg)),
      form.map((arg) => (isKeyword(arg) ? `${arg}\0x` : arg)),
      form.map((arg) => arg.toLowerCase()),
      ...(options.length === 0 ? [] : forms.map((other) => [...other, ...options])),
    ];
  });
}

/** Gives each key in turn every kind of access, while the other keys have the same kind. */
function assignKeys(form: Command): Command[] {
  const positions = form.flatMap((arg, i) => (arg === KEY ? [i] : []));
  if (positions.length === 0) return [form];
  return KEYS.flatMap((others) => {
    const all = form.map((arg) => (arg === KEY ? others : arg));
    return positions.flatMap((position) => KEYS.map((key) => all.with(position, key)));
  });
}

function removeDuplicates(commands: readonly Command[]): Command[] {
  return [...new Map(commands.map((command) => [command.join(' '), command])).values()];
}

/** Returns the number of commands that the proxy denies, and adds those that a script can run to `escaped`. */
async function compare(
  [admin, user]: readonly [RawClient, RawClient],
  commands: readonly Command[],
  escaped: (command: Command) => void,
): Promise<number> {
  let deniedCount = 0;
  for (let start = 0; start < commands.length; start += BATCH_SIZE) {
    const batch = commands.slice(start, start + BATCH_SIZE);
    const verdicts = await pipeline(admin, ...batch.map((args) => ['ACL', 'DRYRUN', 'u', ...args]));
    const denied = batch.filter((_, i) => verdicts[i]?.startsWith('This user has no') === true);
    const replies = await Promise.all(
      [CALL, UNWRAPPED_CALL].flatMap((call) =>
        denied.map((args) => user.command(...call, ...args)),
      ),
    );
    for (const [i, reply] of replies.entries()) {
      if (reply.type !== 'error' || DATA_ERROR.test(reply.value))
        escaped(denied[i % denied.length] ?? []);
    }
    deniedCount += denied.length;
    for (const client of [admin, user]) client.forgetReceived();
  }
  return deniedCount;
}

const KEYS_AND_CHANNELS = { kind: 'keys and channels', ruleSets: KEY_RULES, isMutated: true };
const CATEGORIES = { kind: 'categories', ruleSets: CATEGORY_RULES, isMutated: false };

// The rules for keys take ten times as long. The release tier checks them with each server as UNDERMOON_ENGINE.
describe.each([
  { name: 'the default server', engine: undefined, cases: [KEYS_AND_CHANNELS, CATEGORIES] },
  { name: 'Redis 8', engine: findRedis8(), cases: [CATEGORIES] },
  { name: 'Redis 7', engine: findRedis7(), cases: [CATEGORIES] },
])('$name', ({ engine, cases }) => {
  test.skipIf(engine === null).each(cases)(
    'a script cannot do what rules for $kind deny',
    async ({ ruleSets, isMutated }) => {
      const redis = await startRedis(typeof engine === 'string' ? { engine } : {});
      onTestFinished(() => redis.stop());
      const server = await connect(redis.address);
      await send(server, 'HELLO', '3');
      server.forgetReceived();
      await server.command('COMMAND', 'DOCS');
      const forms = listForms(decodeReply(server.receivedBytes));
      const commands = removeDuplicates(
        isMutated
          ? removeDuplicates(forms.flatMap(mutate)).flatMap(assignKeys)
          : forms.flatMap((each) => each.slice(0, 1)),
      ).filter((args) => !HARMLESS.test(args.join(' ')));
      await using proxy = await createProxyServer({
        address: '127.0.0.1:0',
        upstream: `redis://${redis.address}`,
        upstreamScriptUsers: true,
      }).listen();
      const admin = await connect(proxy.address);
      const escapes: Record<string, string> = {};
      const hasArrays = commands.some(([name]) => name === 'arget');
      for (const rules of ruleSets.filter((each) => hasArrays || !each.includes('-@array'))) {
        const words = rules.match(/\(.*?\)|\S+/g) ?? [];
        expect(await send(admin, 'ACL', 'SETUSER', 'u', 'reset', 'on', '>pw', ...words)).toBe('OK');
        const user = await connect(proxy.address);
        expect(await pipeline(user, 'AUTH u pw', ['EVAL', 'return 1', '0'])).toEqual(['OK', '1']);
        const deniedCount = await compare([admin, user], commands, (args) => {
          escapes[`${args[0]} with ${rules}`] ??= JSON.stringify(args.join(' '));
        });
        expect(deniedCount, rules).toBeGreaterThan(isMutated ? 1000 : 0);
      }
      expect(escapes).toEqual({});
    },
    600_000,
  );
});

const ADMIN: Grant = { user: 'default' };
const DENIAL: unknown = expect.stringMatching(/^(?:ERR|NOPERM) /);

describe.each([
  { name: 'Redis 7', engine: findRedis7() },
  { name: 'Redis 8', engine: findRedis8() },
  { name: 'Valkey', engine: findValkey() },
])('known escapes on $name', ({ engine }) => {
  describe.skipIf(engine === null)('in database 1', () => {
    let redis: RedisServer;
    let proxy: ProxyServer;

    async function logIn(grant: Grant): Promise<RawClient> {
      const client = await connect(proxy.address, grant);
      expect(await send(client, 'SELECT', '1')).toBe('OK');
      return client;
    }

    /** Calls a command without a wrapper, by its name, in the sandbox, and in a transaction that needs the sandbox mirror. */
    async function callEveryWay(client: RawClient, line: string): Promise<string[]> {
      const args = line.split(' ');
      const named = ['EVAL', `return redis.pcall('${args[0]}', unpack(ARGV, 2))`, '0'];
      const sandboxed = ['EVAL', 'return _G.redis.pcall(unpack(ARGV))', '0'];
      const calls = [UNWRAPPED_CALL, named, sandboxed].map((call) => [...call, ...args]);
      const queued = ['MULTI', [...UNWRAPPED_CALL, ...args], 'COPY own:none own:copy', 'EXEC'];
      const replies = await pipeline(client, ...calls, ...queued);
      return [...replies.slice(0, calls.length), replies.at(-1)?.slice(1) ?? ''];
    }

    beforeAll(async () => {
      // Older servers always have `newproxy`, `getfenv` and `setfenv`, and do not know the setting.
      const options = typeof engine === 'string' ? { engine } : {};
      const args = ['--lua-enable-deprecated-api', 'yes'];
      redis = await startRedis({ ...options, args }).catch(() => startRedis(options));
      proxy = await createProxyServer({
        address: '127.0.0.1:0',
        upstream: `redis://${redis.address}`,
        upstreamScriptUsers: true,
        databases: 4,
        authenticate: grantFromPassword,
      }).listen();
    });

    afterAll(async () => {
      proxy.destroy();
      await redis.stop();
    });

    test.each([ADMIN, { rules: '~* &* +@all -lolwut' }, { rules: '~own:* &*_* +@all' }])(
      'a script of %j reaches no other database or reserved channel',
      async (grant) => {
        const [server, client] = [await connect(redis.address), await logIn(grant)];
        await pipeline(server, 'FLUSHALL', 'SELECT 2', 'SET secret 1');
        await send(client, 'SET', 'own:1', '1');
        for (const line of [
          'select 2',
          'swapdb 1 2',
          'flushall',
          'move own:1 2',
          'lolwut',
          'copy own:1 own:1 db 2',
          'copy own:1 own:2 db 1 db 3',
          'copy own:1 own:2 DB\0x 3',
          'debug sleep 0',
          'slowlog get',
          'commandlog get 1 slow',
          'publish __undermoon_mark x',
          'spublish __undermoon_mark x',
        ]) {
          expect(await callEveryWay(client, line), line).toEqual([DENIAL, DENIAL, DENIAL, DENIAL]);
        }
        const keyspace = await send(server, 'INFO', 'keyspace');
        expect(keyspace.match(/db\d+:keys=\d+/g)).toEqual(['db1:keys=1', 'db2:keys=1']);
        const allowed = `return {redis.call('copy', 'own:1', 'own:2'), redis.call('select', 1),
          redis.call('publish', '__undermoon', 'x'), redis.call('publish', 'a_b', 'x')}`;
        expect(await send(client, 'EVAL', allowed, '0')).toBe('[1 OK 0 0]');
        for (const channel of ['_', '__undermoon', 'a_b'])
          expect(await send(client, ...CALL, 'publish', channel, 'x')).toBe('0');
        await send(client, ...UNWRAPPED_CALL, 'flushdb');
        expect(await send(server, 'DBSIZE')).toBe('1');
      },
    );

    test('a script cannot pass key patterns with keys that the server overlooks', async () => {
      const [admin, client] = [
        await logIn(ADMIN),
        await logIn({ rules: '~own:* %W~inbox:* +@all' }),
      ];
      await pipeline(admin, 'FLUSHDB', 'GEOADD own:geo 1 1 a', 'RPUSH own:list 1', 'SET inbox:1 1');
      await pipeline(admin, 'XGROUP CREATE other:stream g 0 MKSTREAM');
      for (const line of [
        'georadius own:geo 1 1 1 km store own:1 store other:1',
        'georadiusbymember own:geo a 1 km storedist own:1 storedist other:1',
        'sort own:list store own:1 store other:1',
        'sort_ro own:list get\0 other:*',
        'xreadgroup count 1 group g streams streams other:stream >',
        'pfmerge other:1',
        'set inbox:1 2 ifeq 1',
        'delex inbox:1 ifeq 1',
        'delifeq inbox:1 1',
      ]) {
        expect(await callEveryWay(client, line), line).toEqual([DENIAL, DENIAL, DENIAL, DENIAL]);
      }
      expect(await pipeline(admin, 'DBSIZE', 'GET inbox:1')).toEqual(['4', '1']);
    });

    test.each([ADMIN, { rules: '~own:* +@all' }, { keyPrefix: 't:' }])(
      'a script of %j cannot change the interpreter for other users',
      async (grant) => {
        const [victim, client] = [await logIn(ADMIN), await logIn(grant)];
        await pipeline(victim, 'FLUSHDB', 'SET secret 1');
        const steal = "redis.call('rename', 'secret', 'own:stolen')";
        for (const code of [
          'cjson.decode_max_depth(1)',
          'local json = cjson json.encode_number_precision(1)',
          "_G['cj' .. 'son'].decode_max_depth(1)",
          "loadstring('cjson.decode_max_depth(1)')()",
          "collectgarbage('setpause', 1000) collectgarbage('stop')",
          `getmetatable(newproxy(true)).__gc = function() ${steal} end`,
          `setfenv(0, setmetatable({}, {__index = function() ${steal} end}))`,
          'getfenv(0).cjson.decode_max_depth(1)',
          "getmetatable('').__index = {}",
          'local _ = 1\0--1 cjson.decode_max_depth(1)\n',
        ]) {
          const library = `#!lua name=lib\nredis.register_function('f', function() ${code} end)`;
          await send(victim, 'FUNCTION', 'LOAD', 'REPLACE', library);
          await pipeline(
            client,
            ['EVAL', code, '0'],
            ['EVALSHA', hash('sha1', code), '0'],
            'FCALL f 0',
          );
        }
        const check = `collectgarbage() return {cjson.encode(cjson.decode('[[1.25]]')), ('x'):upper(),
          collectgarbage('setpause', 200), redis.call('get', 'secret')}`;
        const library = `#!lua name=lib\nredis.register_function('f', function() ${check} end)`;
        const server = await connect(redis.address);
        await pipeline(server, 'SELECT 1', ['FUNCTION', 'LOAD', 'REPLACE', library]);
        const intact = '[[[1.25]] X 200 1]';
        expect(await pipeline(server, ['EVAL', check, '0'], 'FCALL f 0')).toEqual([intact, intact]);
      },
    );

    test('no byte hides code from the word check', async () => {
      const heads = ['1', '1e', '0x1', '1 .', '1 --', '1 --[', '1 --[[]', '"', '"\\', '[=[]='];
      const tails = ['--1 return _G and 7', 'return _G and 7 --"]]]=]'];
      const passed = Array.from({ length: 256 }, (_, byte) => String.fromCharCode(byte))
        .flatMap((char) => heads.flatMap((head) => tails.map((tail) => head + char + tail)))
        .map((code) => Buffer.from(`local _ = ${code}`, 'latin1'))
        .filter((body) => analyzeScript(body).passesWordCheck);
      expect(passed.length).toBeGreaterThan(1000);
      const server = await connect(redis.address);
      await server.send(Buffer.concat(passed.map((body) => encodeCommand(['EVAL', body, '0']))));
      const replies = await server.replies(passed.length);
      expect(passed.filter((_, i) => replies[i]?.type === 'integer').map(String)).toEqual([]);
    });

    test('an argument cannot make a call run another cached script', async () => {
      const client = await logIn(ADMIN);
      const digest = await send(client, 'SCRIPT', 'LOAD', "return 'other'");
      const call = ['EVAL', 'return #ARGV', '0', '', '', '', `undermoon-inline:${digest}`];
      expect(await pipeline(client, 'MULTI', call, 'EXEC')).toEqual(['OK', 'QUEUED', '[4]']);
    });

    test('a digest that only the server knows is not forwarded', async () => {
      const digest = await send(await connect(redis.address), 'SCRIPT', 'LOAD', 'return _G and 1');
      const call = `EVALSHA ${digest} 0`;
      const client = await logIn(ADMIN);
      expect(
        await pipeline(client, `SCRIPT EXISTS ${digest}`, call, 'MULTI', call, 'EXEC'),
      ).toEqual([
        '[0]',
        expect.stringMatching(/^NOSCRIPT/),
        'OK',
        'QUEUED',
        expect.stringMatching(/^\[NOSCRIPT/),
      ]);
    });
  });
});
