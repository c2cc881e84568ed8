import type { RawClient } from '@undermoon/testkit';
import type { RespValue } from '@undermoon/resp';

type Arg = string | Buffer;

/** Sends commands and throws on the first error reply. */
export async function run(client: RawClient, commands: readonly (readonly Arg[])[]): Promise<void> {
  for (const args of commands) checkReply(args, await client.command(...args));
}

/** Sends one command and throws on an error reply. */
export async function send(client: RawClient, ...args: readonly Arg[]): Promise<RespValue> {
  return checkReply(args, await client.command(...args));
}

function checkReply(args: readonly Arg[], reply: RespValue): RespValue {
  if (reply.type !== 'error') return reply;
  throw new Error(`${args.slice(0, 2).join(' ').slice(0, 100)}: ${reply.value}`);
}

const LIBRARY = `#!lua name=answers
redis.register_function('answer', function() return 42 end)`;

const numbers = (count: number, makeArgs: (index: number) => readonly Arg[]): Arg[] =>
  Array.from({ length: count }, (_, index) => makeArgs(index)).flat();

/** Returns incompressible bytes. */
function noise(length: number): Buffer {
  const bytes = Buffer.alloc(length);
  let state = length | 1;
  for (let at = 0; at < length; at++) {
    state = Math.imul(state, 1_103_515_245) + 12_345;
    bytes[at] = state >>> 16;
  }
  return bytes;
}

/** Fills two databases with keys of every type and encoding, and loads a function library. */
export async function fillServer(client: RawClient): Promise<void> {
  await run(client, [
    ...strings(),
    ...lists(),
    ...setsAndSortedSets(),
    ...hashes(),
    ...streams(),
    ['FUNCTION', 'LOAD', LIBRARY],
    ['SELECT', '3'],
    ['SET', 'other database', 'yes'],
    ['SELECT', '0'],
  ]);
  if (await hasCommand(client, 'HPEXPIRE')) await run(client, expiringFields());
  if (await hasCommand(client, 'ARSET')) await run(client, redis88Values());
}

export async function hasCommand(client: RawClient, name: string): Promise<boolean> {
  const [info] = getItems(await send(client, 'COMMAND', 'INFO', name));
  return info?.type !== 'null';
}

/** Arrays, vector sets, and streams with released entries and idempotent producers. */
function redis88Values(): Arg[][] {
  return [
    ['ARSET', 'array:mixed', '0', 'short', '-5', '3.5', 'long '.repeat(20), '', noise(100)],
    ['ARSET', 'array:sparse', '18446744073709551614', 'last'],
    ['ARINSERT', 'array:inserted', ...numbers(5000, (i) => [`element ${i}`])],
    ['ARRING', 'array:ring', '3', '1', '2', '3', '4'],
    ['VADD', 'vectors', 'VALUES', '2', '0.5', '1.5', 'point'],
    ['XNACK', 'stream:groups', 'first', 'FAIL', 'IDS', '2', '1-1', '7-1'],
    ['XADD', 'stream:idempotent', 'IDMP', 'producer', 'message', '*', 'field', 'value'],
  ];
}

function getItems(reply: RespValue): readonly RespValue[] {
  return 'items' in reply ? reply.items : [];
}

/** Hashes with expiring fields (Valkey 9, Redis 7.4), one for each encoding. */
function expiringFields(): Arg[][] {
  const expire = (key: string): Arg[] => {
    return ['HPEXPIRE', key, '10000000', 'FIELDS', '2', 'field 1', 'field 2'];
  };
  return [
    ['HSET', 'hash:expiring', ...numbers(1000, (i) => [`field ${i}`, `value ${i}`])],
    ['HSET', 'hash:expiring:small', ...numbers(5, (i) => [`field ${i}`, `value ${i}`])],
    expire('hash:expiring'),
    expire('hash:expiring:small'),
  ];
}

function strings(): Arg[][] {
  return [
    ['SET', 'string:empty', ''],
    ['SET', '', 'empty key'],
    ['SET', 'string:integer', '-12'],
    ['SET', 'string:integer:2', '-30000'],
    ['SET', 'string:integer:4', '2000000000'],
    ['SET', 'string:integer:8', '9000000000000000000'],
    ['SET', '1234567', 'integer key'],
    ['SET', 'k'.repeat(3000), 'packed key'],
    ['SET', noise(300), 'binary key'],
    ['SET', 'string:packed', 'abc'.repeat(10_000)],
    ['SET', 'string:binary', noise(20_000)],
    ['SET', 'string:large', noise(3_000_000)],
    ['SET', 'string:expiring', 'soon', 'PXAT', '4000000000123'],
    ['PFADD', 'hyperloglog', 'a', 'b', 'c'],
    ['SETBIT', 'bitmap', '100000', '1'],
  ];
}

function lists(): Arg[][] {
  return [
    ['RPUSH', 'list:small', 'a', '1', '-5000', noise(100)],
    ['RPUSH', 'list:nodes', ...numbers(5000, (i) => [`element ${i}`])],
    ['RPUSH', 'list:incompressible', ...numbers(100, (i) => [noise(3000 + i)])],
    ['RPUSH', 'list:plain', 'small', noise(1_500_000), 'small', 'x'.repeat(1_000_000)],
    ['PEXPIREAT', 'list:nodes', '4000000000456'],
  ];
}

function setsAndSortedSets(): Arg[][] {
  return [
    ['SADD', 'set:integers', '1', '-2', '70000', '5000000000'],
    ['SADD', 'set:small', 'a', 'b', '3'],
    ['SADD', 'set:table', ...numbers(1000, (i) => [`member ${i}`])],
    ['SADD', 'set:large', ...numbers(2000, (i) => [noise(1000 + i)])],
    ['ZADD', 'zset:small', '1', 'a', '-2.5', 'b', '+inf', 'c', '-inf', 'd'],
    ['ZADD', 'zset:list', ...numbers(1000, (i) => [`${i / 7}`, `member ${i}`])],
    ['GEOADD', 'geo', '13.361389', '38.115556', 'Palermo', '15.087269', '37.502669', 'Catania'],
  ];
}

function hashes(): Arg[][] {
  return [
    ['HSET', 'hash:small', 'field', 'value', '1', '2'],
    ['HSET', 'hash:table', ...numbers(1000, (i) => [`field ${i}`, `value ${i}`.repeat(i % 9)])],
  ];
}

function streams(): Arg[][] {
  const add = (key: string, id: string): Arg[] => ['XADD', key, id, 'field', id, 'n', '1'];
  return [
    ...Array.from({ length: 500 }, (_, i) => add('stream:groups', `${i + 1}-1`)),
    ['XDEL', 'stream:groups', '3-1', '400-1'],
    ['XGROUP', 'CREATE', 'stream:groups', 'first', '0'],
    ['XGROUP', 'CREATE', 'stream:groups', 'second', '$'],
    ['XGROUP', 'CREATECONSUMER', 'stream:groups', 'first', 'idle'],
    ['XREADGROUP', 'GROUP', 'first', 'one', 'COUNT', '100', 'STREAMS', 'stream:groups', '>'],
    ['XREADGROUP', 'GROUP', 'first', 'two', 'COUNT', '7', 'STREAMS', 'stream:groups', '>'],
    ['XACK', 'stream:groups', 'first', '5-1'],
    add('stream:empty', '5-5'),
    ['XDEL', 'stream:empty', '5-5'],
    ['XGROUP', 'CREATE', 'stream:empty', 'waiting', '0'],
  ];
}
