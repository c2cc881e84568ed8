// Checks the command table, key extraction and COMMAND replies against a real server.
import { Buffer } from 'node:buffer';
import { readFileSync } from 'node:fs';
import {
  BAD_ARITY,
  COMMAND_ARITY,
  COMMAND_FLAG,
  COMMAND_GROUP,
  COMMAND_GROUPS,
  COMMAND_ID,
  COMMAND_KEY_FINDER,
  COMMAND_NAMES,
  COMMAND_TEXTS,
  type CommandFrame,
  commandName,
  findKeys,
  getUnsupportedError,
  hasFlag,
  isArityOk,
  isOptional,
  KEY_FINDER,
  KEY_SPEC_KEYWORDS,
  KEY_SPEC_OFFSET,
  KEY_SPECS,
  keyErrorText,
  KeyPositions,
  locateReportedKeys,
  resolveCommand,
} from '@undermoon/commands';
import {
  encodeCommand,
  type RespValue,
  RespWriter,
  getReplyText,
  ValueDecoder,
} from '@undermoon/resp';
import {
  getEngineKind,
  RawClient,
  type RedisServer,
  startRedis,
  startScriptedPeer,
} from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { writeCommandReply } from '../src/protocol/command-reply.ts';

const SEED = 20_240_611;
const LISTS_PER_COMMAND = 80;

/** Changes in Redis 7.2, where a 7.0 server is expected to differ. */
const CHANGES = JSON.parse(
  readFileSync(new URL('../../../tools/codegen/data/changes-7.2.json', import.meta.url), 'utf8'),
) as { add: Record<string, unknown>; change: Record<string, Record<string, unknown>> };
const NEW_IN_72: readonly string[] = Object.keys(CHANGES.add);

const IDS = [...COMMAND_NAMES.keys()];
// The table also describes commands of newer servers.
const OWN = IDS.filter(
  (id) =>
    COMMAND_GROUPS[COMMAND_GROUP[id]!] === 'undermoon' ||
    isOptional(id) ||
    /^([89]|\d\d)\./.test(COMMAND_TEXTS[id]![2]),
);

let server: RedisServer;
let client: RawClient;
let serverNames: ReadonlySet<string>;

beforeAll(async () => {
  server = await startRedis();
  client = await RawClient.connect(server.address);
  serverNames = new Set(toStrings(await client.command('COMMAND', 'LIST')));
});

afterAll(async () => {
  await client.close();
  await server.stop();
});

function isKnownToServer(id: number): boolean {
  return serverNames.has(COMMAND_NAMES[id]!);
}

function getItems(value: RespValue): readonly RespValue[] {
  return 'items' in value ? value.items : [];
}

function toStrings(value: RespValue): string[] {
  return getItems(value).map((item) => getReplyText(item) ?? '');
}

/** Sends the commands in one write and returns their replies. */
async function sendPipeline(commands: readonly (readonly string[])[]): Promise<RespValue[]> {
  await client.send(Buffer.concat(commands.map((args) => encodeCommand(args))));
  return client.replies(commands.length);
}

function encodeFrame(args: readonly string[]): { bytes: Buffer; frame: CommandFrame } {
  const bytes = Buffer.from(args.join('\r'));
  let offset = 0;
  const argStart = Int32Array.from(args, (arg) => {
    const start = offset;
    offset += arg.length + 1;
    return start;
  });
  const argEnd = argStart.map((start, i) => start + args[i]!.length);
  return { bytes, frame: { argc: args.length, argStart, argEnd } };
}

/** Returns the keys that the proxy extracts, or the error that COMMAND GETKEYS would give. */
function extractKeys(args: readonly string[]): readonly string[] | string {
  const { bytes, frame } = encodeFrame(args);
  const id = resolveCommand(bytes, frame);
  const keys = new KeyPositions();
  const count = locateReportedKeys(id, bytes, frame, keys);
  if (count === BAD_ARITY) return 'ERR Invalid number of arguments specified for command';
  if (count > 0) return [...keys.indexes.subarray(0, count)].map((index) => args[index]!);
  if (hasFlag(id, COMMAND_FLAG.NO_MANDATORY_KEYS)) return [];
  return 'ERR Invalid arguments specified for command';
}

function mulberry(seed: number): () => number {
  let state = seed;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let t = Math.imul(state ^ (state >>> 15), 1 | state);
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t;
    return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32;
  };
}

const OPTION_ARGS =
  'STORE storedist STREAMS streams KEYS GET BY LIMIT COUNT BLOCK GROUP NOACK AUTH AUTH2 COPY REPLACE DB WEIGHTS';
const SAMPLE_ARGS: readonly string[] = [
  ...OPTION_ARGS.split(' '),
  // Omits '01' and '+1', which COMMAND GETKEYS accepts as counts but the commands do not.
  ...'a b c d {t}1 {t}2 0 1 2 3 4 -1 9223372036854775807 9223372036854775808'.split(' '),
  '',
  'a key with blanks\r\n',
];

class ArgumentLists {
  readonly #random: () => number;

  constructor(seed: number) {
    this.#random = mulberry(seed);
  }

  /** Generates arguments for the command. Two out of three lists satisfy its key specs. */
  next(id: number): string[] {
    const name = COMMAND_NAMES[id]!.split('|');
    const expected = Math.abs(COMMAND_ARITY[id]!) + this.#below(COMMAND_ARITY[id]! < 0 ? 8 : 1);
    const args = [...name];
    while (args.length < expected) args.push(this.#pick(SAMPLE_ARGS));
    if (this.#below(3) > 0) this.#fitToSpecs(id, args);
    if (this.#below(8) === 0) args.splice(this.#below(args.length - 1) + 2, 1);
    return args;
  }

  #fitToSpecs(id: number, args: string[]): void {
    for (let spec = KEY_SPEC_OFFSET[id]!; spec < KEY_SPEC_OFFSET[id + 1]!; spec++) {
      const [begin, first = 0, arg = 0, find, offset = 0] = KEY_SPECS.subarray(
        spec * 7,
        spec * 7 + 7,
      );
      if (begin === 1 && this.#below(2) > 0) {
        const from = first > 0 ? first : args.length + first;
        const at = from + this.#below(Math.max(1, args.length - from));
        args[at] = KEY_SPEC_KEYWORDS[arg]!;
        // N streams followed by N IDs.
        if (KEY_SPEC_KEYWORDS[arg] === 'STREAMS' && this.#below(4) > 0) {
          const count = 1 + this.#below(3);
          args.length = at + 1;
          for (let i = 0; i < 2 * count; i++)
            args.push(i < count ? this.#pick(SAMPLE_ARGS) : '0-0');
        }
      } else if (begin === 0 && find === 1) {
        const at = first + offset;
        args[at] = String(this.#below(Math.max(1, args.length - at)));
      }
    }
    if (id === COMMAND_ID.SORT && this.#below(2) > 0) args.push('STORE', 'dest');
    if (id === COMMAND_ID.MIGRATE && this.#below(2) > 0) args[3] = '';
  }

  #pick(list: readonly string[]): string {
    return list[this.#below(list.length)]!;
  }

  #below(limit: number): number {
    return Math.floor(this.#random() * limit);
  }
}

function withKeys(): number[] {
  const finders: readonly number[] = [KEY_FINDER.NONE, KEY_FINDER.SUBCOMMAND];
  return IDS.filter((id) => !finders.includes(COMMAND_KEY_FINDER[id]!));
}

describe('key extraction', () => {
  test(`matches COMMAND GETKEYS for ${LISTS_PER_COMMAND} argument lists per command (seed ${SEED})`, async () => {
    // These take shard channels, which have a slot but are not keys for COMMAND GETKEYS.
    const channels = ['spublish', 'ssubscribe', 'sunsubscribe'];
    const ids = withKeys().filter(
      (id) => !channels.includes(COMMAND_NAMES[id]!) && (!isOptional(id) || isKnownToServer(id)),
    );
    expect(ids.filter((id) => !isKnownToServer(id))).toEqual([]);
    const lists = new ArgumentLists(SEED);
    let found = 0;
    for (const id of ids) {
      const all = Array.from({ length: LISTS_PER_COMMAND }, () => lists.next(id));
      const asked = all.filter((args) => args.length > 1);
      const replies = await sendPipeline(asked.map((args) => ['COMMAND', 'GETKEYS', ...args]));
      const theirs = replies.map((reply) =>
        reply.type === 'error' ? reply.value : toStrings(reply),
      );
      const differing = asked
        .map((args, i) => ({ args, ours: extractKeys(args), theirs: theirs[i] }))
        // In 7.0, COMMAND GETKEYS itself requires one more argument.
        .filter(({ theirs: text }) => !String(text).includes("'command|getkeys'"))
        .filter(({ args, ours, theirs: text }) => !isSameUpToArity(id, args, ours, text));
      expect(differing).toEqual([]);
      const keyed = theirs.filter((keys) => Array.isArray(keys) && keys.length > 0).length;
      expect(keyed).toBeGreaterThan(2);
      found += keyed;
    }
    expect(found).toBeGreaterThan(ids.length * LISTS_PER_COMMAND * 0.6);
  });

  function isSameUpToArity(
    id: number,
    args: readonly string[],
    ours: unknown,
    theirs: unknown,
  ): boolean {
    if (JSON.stringify(ours) === JSON.stringify(theirs)) return true;
    // PFMERGE without a source is valid, but COMMAND GETKEYS misses its only key.
    if (id === COMMAND_ID.PFMERGE && args.length === 2) return true;
    // XREADGROUP rejects STREAMS in place of GROUP, regardless of what COMMAND GETKEYS returns.
    if (id === COMMAND_ID.XREADGROUP && args[1]?.toUpperCase() === 'STREAMS') return true;
    // MSETEX rejects a last key without a value, although COMMAND GETKEYS finds it.
    if (id === COMMAND_ID.MSETEX && args.length === 1 + 2 * Number(args[1])) return true;
    // ZRANK and ZREVRANK accept WITHSCORE since 7.2.
    return (
      CHANGES.change[COMMAND_NAMES[id]!]?.['arity'] !== undefined &&
      isArityOk(id, args.length) &&
      String(theirs).includes('Invalid number of arguments')
    );
  }

  test("gives the server's error for an invalid key count", async () => {
    const counted = 'EVAL EVAL_RO ZUNION ZINTER ZDIFF ZINTERCARD SINTERCARD LMPOP ZMPOP'.split(' ');
    const stores = ['ZUNIONSTORE', 'ZINTERSTORE', 'ZDIFFSTORE'];
    const lines = [
      'x',
      '-1',
      '0',
      '7',
      '01',
      '99999999999999999999',
      '-9223372036854775809',
    ].flatMap((count) => [
      ...counted.map((name) =>
        name.startsWith('EVAL') ? [name, 'return 1', count] : [name, count],
      ),
      ...stores.map((name) => [name, 'dest', count]),
    ]);
    const commands = lines.map((line) => [...line, 'a', 'LEFT']).filter(isInvalid);
    expect(commands.length).toBeGreaterThan(70);
    const replies = await sendPipeline(commands);
    expect(commands.map(ourError)).toEqual(replies.map((reply) => getErrorText(reply)));
  });

  test("gives the server's error when the STREAMS keyword is missing", async () => {
    const commands = [
      ['XREAD', 'COUNT', '1', 'a'],
      ['XREAD', 'a', 'b', 'c'],
      ['XREAD', 'COUNT', '1', 'STREAMS'],
      ['XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', '1', 'STREAMS'],
    ];
    const replies = await sendPipeline(commands);
    expect(commands.map(ourError)).toEqual(replies.map((reply) => getErrorText(reply)));
  });

  function findKeyCode(args: readonly string[]): { id: number; code: number } {
    const { bytes, frame } = encodeFrame(args);
    const id = resolveCommand(bytes, frame);
    return { id, code: findKeys(id, bytes, frame, new KeyPositions()) };
  }

  function ourError(args: readonly string[]): string {
    const { id, code } = findKeyCode(args);
    return keyErrorText(id, code);
  }

  /** A script without keys has its own negative code, but is valid. */
  function isInvalid(args: readonly string[]): boolean {
    return !(args[0]!.startsWith('EVAL') && args[2] === '0') && findKeyCode(args).code < 0;
  }
});

function getErrorText(reply: RespValue): string {
  return reply.type === 'error' ? reply.value : `no error but ${reply.type}`;
}

describe('command table', () => {
  test('contains only new or undermoon-specific commands that the server lacks', () => {
    const unknown = IDS.filter((id) => !isKnownToServer(id) && !OWN.includes(id));
    const names = unknown.map((id) => COMMAND_NAMES[id]!);
    // A 7.2 server knows them all.
    expect(names.filter((name) => !NEW_IN_72.includes(name))).toEqual([]);
  });

  test('agrees with the server on the arity error of every command', async () => {
    const cases: { id: number; args: string[] }[] = [];
    for (const id of IDS) {
      const arity = COMMAND_ARITY[id]!;
      const name = COMMAND_NAMES[id]!.split('|');
      const hasOtherArity = CHANGES.change[COMMAND_NAMES[id]!]?.['arity'] !== undefined;
      // EXEC is skipped because it reports a wrong arity as EXECABORT.
      if (!isKnownToServer(id) || hasOtherArity || id === COMMAND_ID.EXEC) continue;
      // Valkey accepts more arguments for SCRIPT DEBUG and some CLUSTER subcommands.
      if (getEngineKind() === 'valkey' && /^(?:cluster\||script\|debug$)/.test(COMMAND_NAMES[id]!))
        continue;
      const wrong = arity < 0 ? [-arity - 1] : [arity - 1, arity + 1];
      for (const argc of wrong) {
        if (argc < name.length || (argc === 0 && arity < 0)) continue;
        const args = [...name];
        while (args.length < argc) args.push('1');
        cases.push({ id, args });
      }
    }
    expect(cases.length).toBeGreaterThan(400);
    const replies = await sendPipeline(cases.map(({ args }) => args));
    expect(cases.filter(({ id, args }) => isArityOk(id, args.length))).toEqual([]);
    expect(cases.map(({ id }) => keyErrorText(id, BAD_ARITY))).toEqual(
      // Redis names the commands of vector sets in upper case.
      replies.map((reply) => getErrorText(reply).replace(/'V\w+'/, (name) => name.toLowerCase())),
    );
  });
});

describe('COMMAND', () => {
  /** Returns the proxy's encoded reply. */
  function ours(protocol: 2 | 3, args: readonly string[]): Buffer {
    const writer = new RespWriter(protocol);
    writeCommandReply(
      writer,
      args.map((arg) => Buffer.from(arg)),
    );
    return writer.take();
  }

  async function theirs(protocol: 2 | 3, args: readonly string[]): Promise<Buffer> {
    await using peer = await RawClient.connect(server.address);
    await peer.command('HELLO', String(protocol));
    const before = peer.receivedBytes.length;
    await peer.command(...args);
    return peer.receivedBytes.subarray(before);
  }

  // Commands that have no key spec notes and have not changed since 7.0.
  const SAMPLE =
    'append bitop copy del expire geoadd georadius get getdel hset lcs lmpop lmove lpush ' +
    'mget mset object|freq object|encoding pfadd ping rename sinterstore sintercard smismember spop sunion ' +
    'xgroup|create xinfo|stream xread xreadgroup zadd zunion zunionstore zrangestore memory|usage echo';

  test.each([2, 3] as const)(
    "matches the server's COMMAND INFO byte for byte in RESP%d",
    async (protocol) => {
      for (const name of SAMPLE.split(' ')) {
        if (name === 'sinterstore' && !serverNames.has('waitaof')) continue;
        const args = ['COMMAND', 'INFO', name];
        expect(ours(protocol, args).toString()).toBe((await theirs(protocol, args)).toString());
      }
    },
  );

  test.each([2, 3] as const)(
    "matches the server's errors and short replies byte for byte in RESP%d",
    async (p) => {
      const lines = [
        'COMMAND INFO nope',
        'COMMAND INFO xgroup|nope',
        'COMMAND INFO NOPE get|x Get',
        'COMMAND nope',
        'COMMAND COUNT x',
        'COMMAND LIST x',
        'COMMAND LIST FILTERBY x y',
        'COMMAND LIST FILTERBY MODULE x',
        'COMMAND LIST FILTERBY ACLCAT nope',
        'COMMAND LIST FILTERBY ACLCAT @geo',
        'COMMAND LIST FILTERBY PATTERN G?T',
        'COMMAND DOCS nope',
        'COMMAND GETKEYS',
        'COMMAND GETKEYS nope a',
        'COMMAND GETKEYS ping a',
        'COMMAND GETKEYS get a b',
        'COMMAND GETKEYS object nope a',
        'COMMAND GETKEYS zunion 5 a',
        'COMMAND GETKEYS eval x 0',
        'COMMAND GETKEYS mset {a}1 x {a}2 y',
        'COMMAND GETKEYSANDFLAGS set a b',
        'COMMAND GETKEYSANDFLAGS SET a b EX 1 GET',
        'COMMAND GETKEYSANDFLAGS bitfield a get u8 0 overflow sat',
        'COMMAND GETKEYSANDFLAGS bitfield a get u8 0 incrby u8 0 1',
        'COMMAND GETKEYSANDFLAGS bitfield a get u8',
        'COMMAND GETKEYSANDFLAGS georadius a 1 2 3 km store b storedist c',
        'COMMAND GETKEYSANDFLAGS zunionstore d 2 a b',
        'COMMAND GETKEYSANDFLAGS sort a limit 0 1 store b',
        'COMMAND GETKEYSANDFLAGS xread streams a b 0 0',
        'COMMAND GETKEYSANDFLAGS eval x 1 a',
        'COMMAND GETKEYSANDFLAGS rename a b',
        'COMMAND GETKEYSANDFLAGS lcs a b',
        'COMMAND GETKEYSANDFLAGS bitop and d a b',
        'COMMAND GETKEYSANDFLAGS object freq a',
      ];
      for (const line of lines) {
        const args = line.split(' ');
        expect(`${line}: ${ours(p, args).toString()}`).toBe(
          `${line}: ${(await theirs(p, args)).toString()}`,
        );
      }
    },
  );

  test('lists only supported commands', () => {
    const decoder = new ValueDecoder();
    decoder.push(ours(2, ['COMMAND', 'LIST']));
    const names = toStrings(decoder.next() ?? { type: 'null' });
    const listed = IDS.filter((id) => getUnsupportedError(id) === '' && !isOptional(id)).map(
      commandName,
    );
    expect(names).toEqual(listed);
    expect(names).toContain('object|encoding');
    expect(names).toContain('subscribe');
    expect(names).not.toContain('shutdown');
    expect(names).not.toContain('module|load');
    decoder.push(ours(3, ['COMMAND']));
    const entries = getItems(decoder.next() ?? { type: 'null' });
    expect(entries.map((entry) => getReplyText(getItems(entry)[0]))).toEqual(
      listed.filter((name) => !name.includes('|')),
    );
    expect(ours(2, ['COMMAND', 'COUNT']).toString()).toBe(`:${entries.length}\r\n`);
  });

  test('returns the same DOCS fields as the server, with its own descriptions', async () => {
    const args = ['COMMAND', 'DOCS', 'substr', 'xgroup'];
    const [mine, real] = [ours(3, args), await theirs(3, args)].map((bytes) => {
      const decoder = new ValueDecoder();
      decoder.push(bytes);
      return toPlainValue(decoder.next() ?? { type: 'null' }) as Record<
        string,
        Record<string, unknown>
      >;
    });
    const { substr, xgroup } = mine!;
    expect(Object.keys(mine!)).toEqual(['substr', 'xgroup']);
    const { since, group, doc_flags: flags, deprecated_since: deprecatedSince } = real!['substr']!;
    expect(substr).toEqual({
      summary: 'Read a part of a string',
      since,
      group,
      // Valkey no longer deprecates SUBSTR.
      ...(getEngineKind() === 'valkey'
        ? { doc_flags: ['deprecated'], deprecated_since: '2.0.0' }
        : { doc_flags: flags, deprecated_since: deprecatedSince }),
    });
    expect(Object.keys(xgroup!['subcommands'] as object).toSorted()).toEqual(
      Object.keys(real!['xgroup']!['subcommands'] as object).toSorted(),
    );
  });

  test('lists every subcommand in HELP', () => {
    const text = ours(2, ['COMMAND', 'HELP']).toString();
    for (const name of ['COUNT', 'DOCS', 'GETKEYS', 'GETKEYSANDFLAGS', 'INFO', 'LIST', 'HELP']) {
      expect(text).toContain(`+${name}\r\n`);
    }
  });
});

describe('client libraries', () => {
  const connections = Array.from({ length: 4 }, () => []);

  function reply(request: readonly Buffer[], protocol: 2 | 3): Buffer {
    const name = request[0]!.toString().toLowerCase();
    const writer = new RespWriter(protocol);
    if (name === 'command') writeCommandReply(writer, request);
    else if (name !== 'hello') writer.simple('OK');
    else if (protocol === 2) writer.error("ERR unknown command 'HELLO'");
    else writer.map(2).bulk('server').bulk('redis').bulk('proto').integer(3);
    return writer.take();
  }

  test.each([2, 3] as const)('ioredis reads COMMAND in RESP%d', async (protocol) => {
    await using peer = await startScriptedPeer({ connections, always: (r) => reply(r, protocol) });
    const redis = new Redis({ port: peer.port, enableReadyCheck: false });
    const entries = (await redis.call('COMMAND')) as [
      string,
      number,
      string[],
      number,
      number,
      number,
    ][];
    const get = entries.find(([name]) => name === 'get')!;
    expect(get.slice(0, 2)).toEqual(['get', 2]);
    expect([...get[2]]).toEqual(['readonly', 'fast']);
    expect(get.slice(3, 6)).toEqual([1, 1, 1]);
    expect(await redis.command('GETKEYS', 'mset', 'a', '1', 'b', '2')).toEqual(['a', 'b']);
    expect(await redis.command('COUNT')).toBe(entries.length);
    redis.disconnect();
  });

  test.each([2, 3] as const)('node-redis reads COMMAND in RESP%d', async (protocol) => {
    await using peer = await startScriptedPeer({ connections, always: (r) => reply(r, protocol) });
    const redis = createClient({ socket: { port: peer.port }, RESP: protocol });
    await redis.connect();
    const entries = await redis.command();
    expect(entries).toHaveLength(await redis.commandCount());
    const [info] = await redis.commandInfo(['get']);
    expect(info).toMatchObject({
      name: 'get',
      arity: 2,
      firstKeyIndex: 1,
      lastKeyIndex: 1,
      step: 1,
    });
    expect([...info!.flags]).toEqual(['readonly', 'fast']);
    expect([...info!.categories]).toEqual(['@read', '@string', '@fast']);
    expect(await redis.commandGetKeys(['EVAL', 'x', '1', 'k'])).toEqual(['k']);
    expect(await redis.commandGetKeysAndFlags(['GET', 'k'])).toMatchObject([{ key: 'k' }]);
    expect(await redis.commandList()).toContain('object|encoding');
    redis.destroy();
  });
});

/** Converts maps to objects, sequences to arrays and everything else to strings. */
function toPlainValue(value: RespValue): unknown {
  if ('items' in value) return value.items.map(toPlainValue);
  if (value.type !== 'map') return getReplyText(value);
  return Object.fromEntries(
    value.entries.map(([key, entry]) => [getReplyText(key), toPlainValue(entry)]),
  );
}
