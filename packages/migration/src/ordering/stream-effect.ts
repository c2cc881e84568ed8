import {
  argumentIs,
  COMMAND_FLAG,
  COMMAND_FLAGS,
  COMMAND_ID,
  type CommandFrame,
  isOptional,
} from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';

/**
 * Classifies a replicated command by how it can be applied to the destination.
 *
 * | effect         | the command                                                                     |
 * | -------------- | ------------------------------------------------------------------------------- |
 * | `none`         | changes no key                                                                  |
 * | `overwrite`    | replaces or deletes its keys regardless of their previous values                |
 * | `elementwise`  | is safe to replay, even on a key that has not been copied yet                   |
 * | `positional`   | removes elements by position or range, so it is exact only on an in-sync key    |
 * | `fields`       | depends on the expiry of the hash fields that it names, and changes only those  |
 * | `multi-key`    | derives a key from other keys, all of which must be in sync                     |
 * | `unreplayable` | depends on more than its keys, or is not known to be safe to replay             |
 * | `functions`    | changes function libraries                                                      |
 * | `keyspace`     | flushes or swaps the database                                                   |
 * | `unknown`      | is not in the command table, such as a module command                           |
 *
 * The source deletes an emptied key without replicating a DEL. If a command removes different elements on the
 * destination, a remnant of a deleted key can therefore survive. This cannot happen with `elementwise` commands: a
 * key that has not been copied yet holds a subset of the source's elements, and is emptied along with them.
 */
export type StreamEffect =
  | 'none'
  | 'overwrite'
  | 'elementwise'
  | 'positional'
  | 'fields'
  | 'multi-key'
  | 'unreplayable'
  | 'functions'
  | 'keyspace'
  | 'unknown';

/** A write that changes nothing. Proxies of 0.1 send it after every round of writes, so their archives have it too. */
const NOOP_WRITE = encodeCommand(['SWAPDB', '0', '0']);

export function isNoopWrite(bytes: Buffer, start: number, end: number): boolean {
  return bytes.compare(NOOP_WRITE, 0, NOOP_WRITE.length, start, end) === 0;
}

type Name = keyof typeof COMMAND_ID;

const POSITIONAL: readonly Name[] = [
  'LPOP',
  'RPOP',
  'LMPOP',
  'LREM',
  'LTRIM',
  'ZMPOP',
  'ZPOPMAX',
  'ZPOPMIN',
  'ZREMRANGEBYRANK',
  'ZREMRANGEBYSCORE',
];

/** These commands write several keys independently of each other. */
const INDEPENDENT_KEYS: readonly Name[] = ['DEL', 'UNLINK', 'MSET'];

/** Scripts can read any key, SORT reads keys by pattern, and the others involve other databases or servers. */
const UNREPLAYABLE: readonly Name[] = ['EVAL', 'EVALSHA', 'FCALL', 'SORT', 'MOVE', 'MIGRATE'];

/** Before Redis 7, TTLs are replicated as relative times, which would drift when replayed. */
const RELATIVE_EXPIRY: readonly Name[] = ['EXPIRE', 'PEXPIRE', 'SETEX', 'PSETEX'];

const FUNCTIONS: readonly Name[] = [
  'FUNCTION_LOAD',
  'FUNCTION_DELETE',
  'FUNCTION_FLUSH',
  'FUNCTION_RESTORE',
];

const KEYSPACE: readonly Name[] = ['FLUSHALL', 'FLUSHDB', 'SWAPDB'];

const FIELDS: readonly Name[] = ['HPEXPIREAT', 'HPERSIST', 'HSETEX', 'HGETEX', 'HGETDEL'];

/** An optional command is replayed only if it is listed, which requires that its replicated forms have been tested. */
const OPTIONAL_ELEMENTWISE: readonly Name[] = [
  'XACKDEL',
  'XDELEX',
  'XNACK',
  'XCFGSET',
  'XIDMPRECORD',
];

const EFFECTS: ReadonlyMap<number, StreamEffect> = new Map([
  ...toEntries(POSITIONAL, 'positional'),
  ...toEntries(INDEPENDENT_KEYS, 'overwrite'),
  ...toEntries(['RESTORE'], 'overwrite'),
  ...toEntries([...UNREPLAYABLE, ...RELATIVE_EXPIRY], 'unreplayable'),
  ...toEntries(FIELDS, 'fields'),
  ...toEntries(OPTIONAL_ELEMENTWISE, 'elementwise'),
  ...toEntries(FUNCTIONS, 'functions'),
  ...toEntries(KEYSPACE, 'keyspace'),
]);

/** These commands read a field that may already have expired on the destination. */
const FIELD_READERS: ReadonlySet<number> = new Set([COMMAND_ID.HINCRBY, COMMAND_ID.HINCRBYFLOAT]);

const EXPIRY_SETTERS: ReadonlySet<number> = new Set([
  COMMAND_ID.EXPIREAT,
  COMMAND_ID.PEXPIREAT,
  COMMAND_ID.GETEX,
  COMMAND_ID.RESTORE,
]);

/** Classifies a command. `SET` is reported as `elementwise`; the caller refines that from its options. */
export function classifyCommand(id: number, keyCount: number): StreamEffect {
  if (id < 0) return 'unknown';
  const effect = EFFECTS.get(id);
  if (effect === 'keyspace' || effect === 'functions') return effect;
  // The key argument of SPUBLISH is a channel.
  if (keyCount === 0 || (COMMAND_FLAGS[id] ?? 0) & COMMAND_FLAG.PUBSUB) return 'none';
  if (isOptional(id)) return effect ?? 'unreplayable';
  return effect ?? (keyCount === 1 ? 'elementwise' : 'multi-key');
}

/**
 * Checks whether the command selects a lexicographical range. If scores differ, its result depends on the encoding of
 * the sorted set and on the random levels of its skip list, so it cannot be replayed.
 */
export function usesLexRange(id: number, bytes: Buffer, frame: CommandFrame): boolean {
  if (id !== COMMAND_ID.ZRANGESTORE) return id === COMMAND_ID.ZREMRANGEBYLEX;
  for (let index = 5; index < frame.argc; index++)
    if (argumentIs('BYLEX', bytes, frame, index)) return true;
  return false;
}

/** Checks whether the command derives a hash field's new value from its old one. */
export function readsField(id: number): boolean {
  return FIELD_READERS.has(id);
}

export function setsExpiry(id: number, argc: number): boolean {
  return EXPIRY_SETTERS.has(id) || (id === COMMAND_ID.SET && argc > 3);
}

const EXPIRY_ONLY: ReadonlySet<number> = new Set([
  COMMAND_ID.EXPIREAT,
  COMMAND_ID.PEXPIREAT,
  COMMAND_ID.PERSIST,
  COMMAND_ID.GETEX,
]);

/** Checks whether the command changes only the expiry of its key. */
export function onlySetsExpiry(id: number): boolean {
  return EXPIRY_ONLY.has(id);
}

function toEntries(names: readonly Name[], effect: StreamEffect): [number, StreamEffect][] {
  return names.map((name) => [COMMAND_ID[name], effect]);
}
