import { all, byte, double, each, int, len, packed, rdb, str, time } from './rdb-builder.ts';

/** An RDB-encoded value of one type. */
export interface ValueCase {
  readonly name: string;
  readonly type: number;
  readonly kind: string;
  readonly value: Buffer;
  /** The RDB version that its DUMP payload declares. */
  readonly since: number;
  readonly isValkey?: boolean;
}

const ID = Buffer.from('0000000000000001');
const pending = all(ID, time(1_700_000_000_000), len(3));

/** Encodes a stream with two nodes and two groups. Version 2 adds counters, and version 3 adds timestamps. */
function stream(version: 1 | 2 | 3 | 4 | 5): Buffer {
  const more = version === 1 ? [] : [1, 0, 2 ** 33, 7, 500].map(len);
  const offset = version === 1 ? [] : [len(70)];
  const active = version < 3 ? [] : [time(-1)];
  const consumer = (name: string, ...ids: readonly Buffer[]): Buffer =>
    all(str(name), time(1_700_000_000_000), ...active, each(...ids));
  const group = (name: string, ...consumers: readonly Buffer[]): Buffer =>
    all(
      str(name),
      len(2n ** 63n),
      len(5),
      ...offset,
      each(pending, pending),
      each(...consumers),
      ...(version === 5 ? [each(ID, ID)] : []),
    );
  const producer = all(
    str('producer'),
    each(all(str('one'), len(5), len(6)), all(str(''), len(0), len(1))),
  );
  const idempotence = [len(100), len(1000), each(producer, producer), len(2), len(0)];
  return all(
    each(all(str(ID), str('listpack')), all(str(ID), packed('listpack', 50))),
    len(100),
    len(1_700_000_000_000),
    len(0),
    ...more,
    each(group('first', consumer('a', ID, ID), consumer('b')), group('second')),
    ...(version >= 4 ? idempotence : []),
  );
}

const pairs = each(all(str('a'), str('1')), all(int(-7, 1), str('x'.repeat(70))));
const moduleId = len(2n ** 62n + 5n);
const moduleFields = [
  all(len(2), len(7)),
  all(len(1), len(2n ** 64n - 1n)),
  all(len(3), byte(1, 2, 3, 4)),
  all(len(4), double(0.5)),
  all(len(5), str('in a module')),
  len(0),
];
const module = all(moduleId, ...moduleFields);

const elements = [
  all(len(0), len(0), str('a longer string')),
  all(len(1), len(1), time(-5)),
  all(len(70), len(2), double(3.5)),
  all(len(2n ** 64n - 2n), len(3), str('short')),
];

export const VALUE_CASES: readonly ValueCase[] = [
  { name: 'string', type: 0, kind: 'string', value: str('value'), since: 6 },
  { name: 'empty string', type: 0, kind: 'string', value: str(''), since: 6 },
  { name: 'longer string', type: 0, kind: 'string', value: str('x'.repeat(70)), since: 6 },
  { name: 'integer of 1 byte', type: 0, kind: 'string', value: int(-128, 1), since: 6 },
  { name: 'integer of 2 bytes', type: 0, kind: 'string', value: int(12_345, 2), since: 6 },
  { name: 'integer of 4 bytes', type: 0, kind: 'string', value: int(-2_000_000_000, 4), since: 6 },
  { name: 'packed string', type: 0, kind: 'string', value: packed('abcdefg', 100), since: 6 },
  { name: 'list', type: 1, kind: 'list', value: each(str('a'), str(''), int(1, 1)), since: 6 },
  { name: 'set', type: 2, kind: 'set', value: each(str('a'), str('b')), since: 6 },
  {
    name: 'sorted set with texts',
    type: 3,
    kind: 'zset',
    value: each(
      ...[str('1.5'), byte(253), byte(254), byte(255)].map((score) => all(str('m'), score)),
    ),
    since: 6,
  },
  { name: 'hash', type: 4, kind: 'hash', value: pairs, since: 6 },
  { name: 'sorted set', type: 5, kind: 'zset', value: each(all(str('m'), double(1.5))), since: 8 },
  { name: 'stream of version 5', type: 27, kind: 'stream', value: stream(5), since: 14 },
  { name: 'array', type: 28, kind: 'array', value: all(len(4), len(0), ...elements), since: 14 },
  {
    name: 'array with an insert position',
    type: 28,
    kind: 'array',
    value: all(len(4), len(1), len(70_000), ...elements),
    since: 14,
  },
  { name: 'module', type: 7, kind: 'module', value: module, since: 8 },
  { name: 'hash as zipmap', type: 9, kind: 'hash', value: str('zipmap'), since: 6 },
  { name: 'list as ziplist', type: 10, kind: 'list', value: str('ziplist'), since: 6 },
  { name: 'set of integers', type: 11, kind: 'set', value: str('intset'), since: 6 },
  { name: 'sorted set as ziplist', type: 12, kind: 'zset', value: packed('ziplist', 9), since: 6 },
  { name: 'hash as ziplist', type: 13, kind: 'hash', value: str('ziplist'), since: 6 },
  { name: 'list of ziplists', type: 14, kind: 'list', value: each(str('a'), str('b')), since: 7 },
  { name: 'stream', type: 15, kind: 'stream', value: stream(1), since: 9 },
  { name: 'hash as listpack', type: 16, kind: 'hash', value: str('listpack'), since: 10 },
  { name: 'sorted set as listpack', type: 17, kind: 'zset', value: str('listpack'), since: 10 },
  {
    name: 'list of listpacks and large elements',
    type: 18,
    kind: 'list',
    value: each(all(len(2), str('listpack')), all(len(1), str('y'.repeat(70)))),
    since: 10,
  },
  { name: 'stream of Redis 7.0', type: 19, kind: 'stream', value: stream(2), since: 10 },
  { name: 'set as listpack', type: 20, kind: 'set', value: str('listpack'), since: 11 },
  { name: 'stream of Redis 7.2', type: 21, kind: 'stream', value: stream(3), since: 11 },
  {
    name: 'hash with expiring fields, release candidate of Redis 7.4',
    type: 22,
    kind: 'hash',
    value: each(all(len(0), str('a'), str('1')), all(len(1_700_000_000_000), str('b'), str('2'))),
    since: 12,
  },
  { name: 'the same as listpack', type: 23, kind: 'hash', value: str('listpack'), since: 12 },
  {
    name: 'hash with expiring fields of Redis 7.4',
    type: 24,
    kind: 'hash',
    value: all(
      time(1_700_000_000_000),
      each(all(len(0), str('a'), str('1')), all(len(9), str('b'), str(''))),
    ),
    since: 12,
  },
  {
    name: 'the same as listpack',
    type: 25,
    kind: 'hash',
    value: all(time(0), str('lp')),
    since: 12,
  },
  { name: 'stream of Redis 8.6', type: 26, kind: 'stream', value: stream(4), since: 13 },
  {
    name: 'hash with expiring fields of Valkey 9',
    type: 22,
    kind: 'hash',
    value: each(
      all(str('a'), str('1'), time(-1)),
      all(str('b'), str('2'), time(1_700_000_000_000)),
    ),
    since: 80,
    isValkey: true,
  },
];

/** RDB items other than keys, with the event that each produces, if any. */
export const OTHER_ITEMS: readonly { readonly item: Buffer; readonly event: string | null }[] = [
  { item: all(byte(250), str('redis-ver'), str('7.2.4')), event: 'field redis-ver=7.2.4' },
  { item: all(byte(250), str('redis-bits'), int(64, 1)), event: 'field redis-bits=64' },
  {
    item: all(byte(245), packed('#!lua name=a\n', 9)),
    event: `function ${'#!lua name=a\n'.repeat(9)}`,
  },
  { item: all(byte(247), module), event: null },
  { item: all(byte(254), len(3)), event: null },
  { item: all(byte(251), len(100_000), len(7)), event: 'database 3: 100000, 7' },
  { item: all(byte(244), len(16_383), len(5), len(1)), event: null },
];

/** Opcode 243 as written by Redis and by Valkey. */
const REDIS_META: Buffer = all(byte(243), each(all(Buffer.from('meta'), len(2), len(9), len(0))));
const VALKEY_META: Buffer = all(
  byte(243),
  str('f'.repeat(40)),
  each(all(len(0), len(100)), all(len(5000), len(16_383))),
);

/** Builds a snapshot with one key per case, some of them with expiry, idle time or frequency. */
export function buildSnapshot(cases: readonly ValueCase[], isValkey: boolean): Buffer {
  const keys = cases.map(({ type, value }, index) => {
    const expiry = index % 3 === 0 ? all(byte(252), time(1_700_000_000_000 + index)) : all();
    const idle = index % 3 === 1 ? all(byte(248), len(1000 * index)) : all();
    const frequency = index % 4 === 2 ? byte(249, index) : all();
    return all(expiry, idle, frequency, byte(type), str(`key ${index}`), value);
  });
  const others = OTHER_ITEMS.map(({ item }) => item);
  const meta = isValkey ? VALKEY_META : REDIS_META;
  return rdb(isValkey ? 'VALKEY080' : 'REDIS0013', ...others, meta, ...keys);
}
