// Compares the proxy with a single Redis 8 or Valkey server, for the commands and options that Redis 7.0 lacks.
// They are generated from COMMAND DOCS, so a newer server adds its own.
import {
  ACL_CATEGORY_NAMES,
  COMMAND_ARITY,
  COMMAND_FLAG,
  COMMAND_NAMES,
  getKeyFlags,
  getUnsupportedError,
  hasFlag,
  isInCategory,
  isOptional,
} from '@undermoon/commands';
import { decodeReply } from '@undermoon/resp';
import {
  findEngine,
  findRedis8,
  findValkey,
  type RedisServer,
  startRedis,
} from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { findCommandId } from '../src/protocol/command-names.ts';
import { expandArguments, getField, toText } from './command-forms.ts';
import { connect, grantFromPassword, pipeline, send } from './security/tenant-fixture.ts';
import { keysIn, Shards, type SlotAssignment } from './shards.ts';
import { parseCommandInfo } from '../src/protocol/discovered-command.ts';

const OWNERS: readonly SlotAssignment[] = [
  ['0-8191', 0, 0],
  ['8192-16383', 1, 1],
];
const [A = '', B = ''] = keysIn('0-8191', 2);
const [C = '', D = ''] = keysIn('8192-16383', 2);
const KEY = '<key>';
const CALL = ['EVAL', 'return redis.pcall(unpack(ARGV))', '1'];
/** What differs between two servers: timestamps, and the ids and random levels of vector sets. */
const VARYING = /\d{10,}|(?<=-uid |max-level )\d+|\[\](?: \[\])*/g;
/** Creates a value for the commands of a group. The generated arguments are mostly "1". */
const VALUES: Readonly<Record<string, readonly string[]>> = {
  array: [`ARSET ${KEY} 1 1`],
  bitmap: [`SET ${KEY} 1`],
  geo: [`GEOADD ${KEY} 1 1 1`],
  hash: [`HSET ${KEY} 1 1`],
  module: [`VADD ${KEY} VALUES 1 1 1`],
  'sorted-set': [`ZADD ${KEY} 1 1`],
  stream: [`XADD ${KEY} 0-1 1 1`, `XGROUP CREATE ${KEY} 1 0`],
  string: [`SET ${KEY} 1`],
};

interface Form {
  readonly args: readonly string[];
  readonly group: string;
  readonly isNewCommand: boolean;
}

/** Returns the forms of a server's data commands, by name. */
async function readForms(address: string): Promise<ReadonlyMap<string, readonly Form[]>> {
  const client = await connect(address);
  await client.command('HELLO', '3');
  client.forgetReceived();
  await client.command('COMMAND', 'DOCS');
  const docs = decodeReply(client.receivedBytes);
  const entries: [unknown, unknown][] = docs instanceof Map ? [...docs] : [];
  return new Map(
    entries.map(([key, doc]) => {
      const name = toText(key).toLowerCase();
      const id = findCommandId(Buffer.from(name));
      const group = toText(getField(doc, 'group'));
      const forms = expandArguments(getField(doc, 'arguments'), KEY)
        .filter((args) => args.includes(KEY) && (id < 0 || getUnsupportedError(id) === ''))
        .map((args) => ({ args: [name, ...args], group, isNewCommand: id < 0 || isOptional(id) }));
      return [name, forms];
    }),
  );
}

let cachedBaseline: ReadonlyMap<string, readonly Form[]> | undefined;

/** Lists the forms of the commands that Redis 7.2 lacks, and those with a keyword that the default server lacks. */
async function listNewerForms(address: string): Promise<readonly Form[]> {
  if (cachedBaseline === undefined) {
    // UNDERMOON_ENGINE may be the server under test.
    await using redis = await startRedis({
      engine: findEngine({ PATH: process.env['PATH'] }).path,
    });
    cachedBaseline = await readForms(redis.address);
  }
  const baseline = cachedBaseline;
  return [...(await readForms(address))].flatMap(([name, forms]) => {
    const older = new Set(baseline.get(name)?.flatMap(({ args }) => args));
    const isNewer = (arg: string): boolean => /^[A-Z]/.test(arg) && !older.has(arg);
    return forms.filter(({ args, isNewCommand }) => isNewCommand || args.some(isNewer));
  });
}

/** Returns the commands that create the values for a form, and the form with its keys. */
function prepare({ args, group }: Form, keys: readonly string[]): [string[], string[]] {
  const setup = keys.flatMap((key) => [
    `DEL ${key}`,
    ...(VALUES[group] ?? []).map((line) => line.replace(KEY, key)),
  ]);
  let count = 0;
  return [setup, args.map((arg) => (arg === KEY ? (keys[count++ % keys.length] ?? '') : arg))];
}

describe.each([
  ['Redis 8', findRedis8()],
  ['Valkey', findValkey()],
])('%s', (_, engine) => {
  describe.skipIf(engine === null)('behind the standalone port', () => {
    let redis: RedisServer;
    let shards: Shards;
    let forms: readonly Form[] | undefined;
    const getAddress = (): string | null => shards.proxies[0]?.standaloneAddress ?? null;

    beforeAll(async () => {
      const options = {
        databases: 4,
        authenticate: grantFromPassword,
        controlPassword: 'control-secret',
      };
      [redis, shards] = await Promise.all([
        startRedis({ engine: engine ?? '' }),
        Shards.start(2, options, {}, engine ?? undefined),
      ]);
      await shards.sendMetadata(OWNERS);
    });
    afterEach(() => shards.flush());
    afterAll(() => Promise.all([shards.stop(), redis.stop()]));

    async function listStoredKeys(database: number): Promise<string[]> {
      const servers = await Promise.all(shards.redis.map(({ address }) => connect(address)));
      await Promise.all(servers.map((server) => send(server, 'SELECT', `${database}`)));
      const lists = await Promise.all(servers.map((server) => send(server, 'KEYS', '*')));
      return lists.join('').match(/[^[\] ]+/g) ?? [];
    }

    test.each([
      { name: 'in database 0', grant: { rules: '~* &* +@all' }, database: 0, prefix: '' },
      {
        name: 'in database 3',
        grant: { rules: '~* &* +@all' },
        database: 3,
        prefix: '',
      },
      { name: 'for a restricted user', grant: { rules: '~key:* +@all' }, database: 0, prefix: '' },
      {
        name: 'for a tenant',
        grant: { keyPrefix: 'a:' },
        database: 3,
        prefix: 'a:',
      },
    ])('newer commands reply like the server $name', async ({ grant, database, prefix }) => {
      forms ??= await listNewerForms(redis.address);
      expect(forms.map(({ args }) => args[0])).toEqual(
        expect.arrayContaining(['hexpire', 'msetex']),
      );
      const [direct, client] = [await connect(redis.address), await connect(getAddress(), grant)];
      expect(await send(client, 'SELECT', String(database))).toBe('OK');
      const [expected, actual]: [string[], string[]] = [[], []];
      for (const [i, form] of forms.entries()) {
        // Alternate between the proxy's own server and that of its peer.
        const [setup, spread] = prepare(form, i % 2 === 0 ? [A, C] : [C, A]);
        const [nearSetup, near] = prepare(form, [`key:{${i}}1`, `key:{${i}}2`]);
        const commands = [...setup, spread, ...nearSetup, 'MULTI', near, 'EXEC'];
        // With a prefix, scripts cannot run commands that return key names.
        if (prefix === '' || near[0] !== 'xreadgroup')
          commands.push(...nearSetup, [...CALL, `key:{${i}}1`, ...near]);
        const format = (replies: readonly string[]): string => {
          // Whether DEL finds a key depends on when the previous form's value expires.
          const kept = replies.filter((_reply, at) => !String(commands[at]).startsWith('DEL '));
          return `${spread.join(' ')}: ${kept.join(', ').replaceAll(VARYING, 'N')}`;
        };
        const replies = await Promise.all(
          [direct, client].map((each) => pipeline(each, ...commands)),
        );
        expected.push(format(replies[0] ?? []));
        actual.push(format(replies[1] ?? []));
      }
      expect(actual).toEqual(expected);
      const stored = await listStoredKeys(database);
      expect(stored.length).toBeGreaterThan(0);
      expect(stored.filter((key) => !key.startsWith(`${prefix}key:`))).toEqual([]);
    });

    test('the gate sees every key of a newer command', async () => {
      forms ??= await listNewerForms(redis.address);
      const client = await connect(getAddress(), { rules: '~key:* +@all' });
      const commands = forms.flatMap(({ args }) =>
        args.flatMap((arg, i) =>
          arg === KEY ? [args.with(i, 'other').map((each) => (each === KEY ? A : each))] : [],
        ),
      );
      commands.push(['MSETEX', '2', A, '1', 'other', '1']);
      const replies = await pipeline(client, ...commands);
      expect(
        commands.filter((_args, i) => !/^NOPERM|^ERR wrong number/.test(replies[i] ?? '')),
      ).toEqual([]);
    });

    test('the command table has a matching row for every data command', async () => {
      // To fix a failure, run tools/codegen/src/import-commands.mjs.
      const commands = parseCommandInfo(await (await connect(redis.address)).command('COMMAND'))
        .flatMap((command) => (command === null ? [] : [command, ...command.subcommands.values()]))
        .filter(({ specs }) => specs?.some(({ flags }) => !flags.includes('not_key')) ?? true);
      expect(commands.length).toBeGreaterThan(190);
      expect(
        commands.map(({ name }) => name).filter((name) => !COMMAND_NAMES.includes(name)),
      ).toEqual([]);
      const flagNames = ['WRITE', 'READONLY', 'DENYOOM', 'BLOCKING', 'NOSCRIPT', 'ADMIN'] as const;
      for (const { name, arity, flags, categories, specs } of commands) {
        const id = COMMAND_NAMES.indexOf(name);
        if (!isOptional(id)) continue;
        const row = {
          arity: COMMAND_ARITY[id],
          flags: flagNames.filter((flag) => hasFlag(id, COMMAND_FLAG[flag])),
          categories: new Set(ACL_CATEGORY_NAMES.filter((each) => isInCategory(id, each))),
        };
        expect(row, name).toEqual({
          arity,
          flags: flagNames.filter((flag) => flags.has(flag.toLowerCase())),
          categories: new Set(categories.map((category) => category.slice(1))),
        });
        expect(getKeyFlags(id, 1, 2), name).toEqual(expect.arrayContaining([...specs![0]!.flags]));
      }
    });

    test('MONITOR and INFO commandstats show every newer command', async () => {
      forms ??= await listNewerForms(redis.address);
      const byName = new Map(
        forms
          .filter((form) => form.isNewCommand)
          .map((form) => [form.args[0], prepare(form, [A])[1]]),
      );
      const grant = { rules: '~* &* +@all' };
      const [monitor, client] = [
        await connect(getAddress(), grant),
        await connect(getAddress(), grant),
      ];
      await send(monitor, 'MONITOR');
      await pipeline(client, ...byName.values(), 'ECHO last');
      await expect.poll(() => String(monitor.receivedBytes)).toContain('"last"');
      const stats = await send(client, 'INFO', 'commandstats');
      for (const name of byName.keys()) {
        expect(String(monitor.receivedBytes)).toContain(`] "${name}"`);
        expect(stats).toContain(`cmdstat_${name}:`);
      }
    });

    test('MSETEX with an invalid number of keys writes nothing', async () => {
      const client = await connect(getAddress(), { keyPrefix: 'a:' });
      const counts = ['x', '0', '-1', '3', '4'];
      const lines = counts.map((count) => `MSETEX ${count} ${A} 1 ${C} 2 ${D}`);
      for (const reply of await pipeline(client, ...lines)) expect(reply).toMatch(/^ERR /);
      expect(await listStoredKeys(0)).toEqual([]);
    });

    test('a command that the servers lack is hidden, and aborts a transaction on every shard', async () => {
      const name = engine === findValkey() ? 'delex' : 'delifeq';
      const commands = [
        `${name} ${A} v`,
        `${name} ${C} v`,
        `COMMAND INFO ${name}`,
        `COMMAND DOCS ${name}`,
        `COMMAND GETKEYS ${name} k v`,
        `COMMAND LIST FILTERBY PATTERN ${name}`,
        'COMMAND LIST FILTERBY PATTERN httl',
        `ACL DRYRUN default ${name} k v`,
        ...[A, C].flatMap((key) => [
          'MULTI',
          `${name} ${key} v`,
          `SET ${B} 1`,
          `SET ${D} 1`,
          'EXEC',
        ]),
        `EXISTS ${B} ${D}`,
      ];
      const direct = await connect(redis.address);
      await send(direct, 'FLUSHALL');
      const client = await connect(getAddress(), { rules: '~* &* +@all' });
      expect(await pipeline(client, ...commands)).toEqual(await pipeline(direct, ...commands));
      expect(await send(client, name)).toMatch(/^ERR unknown command/);
      expect((await send(client, 'ACL', 'CAT')).includes('array')).toBe(engine !== findValkey());
    });

    test.each([0, 3])('MSETEX works across servers in database %i', async (database) => {
      const read = [`MGET ${A} ${B} ${C} ${D}`, ...[A, C, D].map((key) => `EXPIRETIME ${key}`)];
      const commands = [
        [`MSETEX 2 ${A} 0 ${C} 0 XX`, `MSETEX 2 ${A} 0 ${C} 0 EX x`],
        [`MSETEX 3 ${A} 1 ${C} 2 ${A} 3 NX EXAT 9000000001`],
        [`MSETEX 2 ${B} 4 ${C} 4 NX`, `MSETEX 2 ${A} 5 ${D} 5 XX`],
        [`MSETEX 2 ${A} 6 ${C} 7 XX KEEPTTL`, `MSETEX 2 ${A} 0 ${C} 0 XX NX`],
        [`MSETEX 4 ${A} NX ${C} XX ${B} 8 ${D} 9 EXAT 9000000002`],
        ['MULTI', `MSETEX 4 ${A} a ${C} c ${B} b ${D} d EXAT 9000000003`, `GET ${D}`, 'EXEC'],
        ['MULTI', `MSETEX 2 ${C} e ${D} f`, 'EXEC'],
      ].flatMap((step) => [...step, ...read]);
      const direct = await connect(redis.address);
      await send(direct, 'FLUSHALL');
      const client = await connect(getAddress(), { rules: '~* &* +@all' });
      const all = [`SELECT ${database}`, ...commands];
      expect(await pipeline(client, ...all)).toEqual(await pipeline(direct, ...all));
    });

    test('CLIENT KILL with MAXAGE spares younger clients', async () => {
      await send(await connect(shards.proxies[1]?.standaloneAddress ?? null), 'PING');
      const commands = ['100000 SKIPME no', '0', 'x'].map((age) => `CLIENT KILL MAXAGE ${age}`);
      const client = await connect(getAddress(), { rules: '~* &* +@all' });
      const direct = await connect(redis.address);
      expect(await pipeline(client, ...commands)).toEqual(await pipeline(direct, ...commands));
    });

    test('compression applies to newer commands that write or compare values', async () => {
      const client = await connect(getAddress(), { rules: '~* &* +@all' });
      const direct = await connect(redis.address);
      const before = ['FLUSHALL', `MSET ${A} old ${C} old`];
      await Promise.all([direct, client].map((each) => pipeline(each, ...before)));
      await shards.sendMetadata(OWNERS, { config: [['compression_strategy', 'set_get_only']] });
      onTestFinished(() => shards.sendMetadata(OWNERS));
      const remove = engine === findValkey() ? 'DELIFEQ @' : 'DELEX @ IFEQ';
      const lines = `SET @ a IFNE old,SET @ a IFEQ old GET,SET @ b IFEQ x,SET @ GET IFEQ a,SET @ c IFEQ GET GET,SET @ d IFNE c,
        ${remove} x,GET @,MULTI,SET @ e IFEQ c GET,${remove} e,MSETEX 1 @ f EX 1000,EXEC,GET @,SET @ g IFEQ,SET @ g IFEQ f NX`;
      const commands = [A, C].flatMap((key) => lines.replaceAll('@', key).split(/,\s*/));
      commands.push(`MSETEX 2 ${B} h ${D} i EX 1000`, `MGET ${B} ${D}`);
      expect(await pipeline(client, ...commands)).toEqual(await pipeline(direct, ...commands));
      for (const [i, keys] of [
        [A, B],
        [C, D],
      ].entries()) {
        const server = await connect(shards.redis[i]?.address ?? null);
        expect(await pipeline(server, ...keys.map((key) => `GETRANGE ${key} 0 0`))).toEqual([
          '(',
          '(',
        ]);
      }
      if (engine === findValkey()) return;
      const digest = await send(client, 'DIGEST', A);
      expect(await pipeline(client, `SET ${A} j IFDEQ ${digest} GET`, `INCREX ${A}`)).toEqual([
        'f',
        expect.stringMatching(/^ERR unsupported string command/),
      ]);
    });

    test('only the keys of a newer command can be reserved names', async () => {
      const client = await connect(getAddress(), { rules: '~* &* +@all' });
      const name = 'undermoon:x';
      const allowed = [`HSETEX ${A} FIELDS 1 ${name} ${name}`, `MSETEX 1 ${C} ${name}`];
      expect(await pipeline(client, ...allowed)).toEqual(['1', '1']);
      const denied = [
        `HSETEX ${name} FIELDS 1 f v`,
        `MSETEX 2 ${A} v ${name} v`,
        `MY.SET ${A} ${name}`,
      ];
      for (const reply of await pipeline(client, ...denied)) expect(reply).toMatch(/^NOPERM/);
    });

    test("a tenant's rules apply to newer commands in its scripts", async () => {
      const client = await connect(getAddress(), {
        keyPrefix: 'a:',
        rules: '~key:* +@all -@write',
      });
      const call = (line: string) => [...CALL, 'key:{x}', ...line.split(' ')];
      const lines = [
        'HTTL key:{x} FIELDS 1 f',
        'HPERSIST key:{x} FIELDS 1 f',
        'HTTL other{x} FIELDS 1 f',
      ];
      const denied: unknown = expect.stringMatching(/ACL|NOPERM/);
      expect(await pipeline(client, ...lines.map(call))).toEqual(['[-2]', denied, denied]);
    });

    test.skipIf(engine !== findValkey())('CLIENT LIST has the filters of Valkey', async () => {
      const filters =
        `NAME one,NOT-NAME one,DB 3,NOT-DB 3,LIB-NAME lib,NOT-LIB-NAME lib,LIB-VER 1,NOT-LIB-VER 1,CAPA r,
        NOT-CAPA r,FLAGS r,NOT-FLAGS e,FLAGS e,FLAGS Ne,IP 127.0.0.1,NOT-IP 127.0.0.1,TYPE primary,NOT-TYPE pubsub,
        NOT-ADDR x,NOT-LADDR x,ID @ NAME one,NOT-ID @ 9999999,SKIPME yes,IDLE 100000,MAXAGE 100000,DB 3 DB 0,
        NOT-USER default ID 9999999,USER nobody,IDLE 0,DB x,FLAGS z,NOT-CAPA z,NOT-TYPE x,NOT-ID 0,NAME`.split(
          /,\s*/,
        );
      const run = async (
        first: string | null,
        second: string | null,
        grant?: { rules: string },
      ) => {
        const [one, two] = [await connect(first, grant), await connect(second, grant)];
        const setup = [
          'SETNAME one',
          'SETINFO LIB-NAME lib',
          'SETINFO LIB-VER 1',
          'CAPA redirect',
          'NO-EVICT on',
        ];
        await pipeline(one, 'SELECT 3', ...setup.map((line) => `CLIENT ${line}`));
        await send(two, 'CLIENT', 'SETNAME', 'two');
        const id = await send(one, 'CLIENT', 'ID');
        const lists = await pipeline(
          two,
          ...filters.map((line) => `CLIENT LIST ${line.replace('@', id)}`),
        );
        const names = lists.map(
          (list) =>
            /^ERR.*/.exec(list)?.[0] ??
            list
              .match(/ name=(?:one|two)/g)
              ?.toSorted()
              .join(''),
        );
        return [
          ...names.map((text, i) => `${filters[i]}: ${text}`),
          await send(two, 'CLIENT', 'KILL', 'NAME', 'one', 'NOT-DB', '0'),
        ];
      };
      const other = shards.proxies[1]?.standaloneAddress ?? null;
      expect(await run(other, getAddress(), { rules: '~* &* +@all' })).toEqual(
        await run(redis.address, redis.address),
      );
    });

    test.skipIf(engine !== findValkey())('SCRIPT SHOW returns the source', async () => {
      const client = await connect(getAddress(), { rules: '~* &* +@all' });
      const sha = await send(client, 'SCRIPT', 'LOAD', 'return 1');
      expect(await pipeline(client, `SCRIPT SHOW ${sha}`, `SCRIPT SHOW ${'0'.repeat(40)}`)).toEqual(
        ['return 1', expect.stringMatching(/^NOSCRIPT/)],
      );
    });

    test.skipIf(engine !== findRedis8())(
      'XREADGROUP with CLAIM blocks and spans servers',
      async () => {
        const client = await connect(getAddress(), { rules: '~key:* +@all' });
        const read = 'XREADGROUP GROUP g c CLAIM 0 BLOCK 1 STREAMS';
        await pipeline(client, ...[A, C].map((key) => `XGROUP CREATE ${key} g 0 MKSTREAM`));
        const replies = await pipeline(
          client,
          `XADD ${C} 1-1 f v`,
          `${read} ${C} >`,
          `${read} ${A} ${C} > >`,
          `${read} other >`,
        );
        expect(replies.slice(1)).toEqual([
          expect.stringContaining('1-1 [f v]'),
          expect.stringContaining('1-1 [f v]'),
          expect.stringMatching(/^NOPERM/),
        ]);
      },
    );
  });
});
