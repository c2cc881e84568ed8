import { COMMAND_FLAG, COMMAND_FLAGS, COMMAND_ID } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';

/**
 * What a command of the source's replication stream means for the copies of its keys at the destination:
 *
 * | effect       | the command                                                                                      |
 * | ------------ | ------------------------------------------------------------------------------------------------ |
 * | `none`       | changes no key                                                                                   |
 * | `whole`      | puts something in the places of whatever its keys were                                           |
 * | `plain`      | does the same to a right copy; and where the key is not copied yet, it leaves nothing that the source has not |
 * | `ordered`    | does the same to a right copy, but takes other elements away from one that is not: those at an end, or within bounds |
 * | `joined`     | makes a key out of others, and needs right copies of all                                         |
 * | `unsure`     | depends on more than its keys, so that it cannot be done elsewhere                               |
 * | `functions`  | changes the functions                                                                            |
 * | `everything` | is about all keys at once                                                                        |
 * | `unknown`    | is not in the table: a module's, or of a later version                                           |
 *
 * The source deletes a key that has lost its last element, without a word in the stream. So where a copy may lose others
 * than the source has, something can remain of a key that is gone. After `plain` commands it cannot: a key that was not
 * copied yet has a part of the source's elements, which go when those go.
 */
export type StreamEffect =
  | 'none'
  | 'whole'
  | 'plain'
  | 'ordered'
  | 'joined'
  | 'unsure'
  | 'functions'
  | 'everything'
  | 'unknown';

/** A write that changes nothing: proxies send it to learn whether the replica has everything before it. */
export const IDLE_WRITE: Buffer = encodeCommand(['SWAPDB', '0', '0']);

export function isIdleWrite(bytes: Buffer, start: number, end: number): boolean {
  return bytes.compare(IDLE_WRITE, 0, IDLE_WRITE.length, start, end) === 0;
}

type Name = keyof typeof COMMAND_ID;

const ORDERED: readonly Name[] = [
  'LPOP',
  'RPOP',
  'LMPOP',
  'LREM',
  'LTRIM',
  'ZMPOP',
  'ZPOPMAX',
  'ZPOPMIN',
  'ZREMRANGEBYLEX',
  'ZREMRANGEBYRANK',
  'ZREMRANGEBYSCORE',
];

/** They write several keys, but each independently of the others. */
const SEPARATE: readonly Name[] = ['DEL', 'UNLINK', 'MSET'];

/** Scripts can read any key, SORT reads keys that match a pattern, and the others use other databases or servers. */
const UNSURE: readonly Name[] = ['EVAL', 'EVALSHA', 'FCALL', 'SORT', 'MOVE', 'MIGRATE'];

/** Before Redis 7 the stream contains expiries that count from the moment at which the replica reads them. */
const RELATIVE: readonly Name[] = ['EXPIRE', 'PEXPIRE', 'SETEX', 'PSETEX'];

const FUNCTIONS: readonly Name[] = [
  'FUNCTION_LOAD',
  'FUNCTION_DELETE',
  'FUNCTION_FLUSH',
  'FUNCTION_RESTORE',
];

const EVERYTHING: readonly Name[] = ['FLUSHALL', 'FLUSHDB', 'SWAPDB'];

const EFFECTS: ReadonlyMap<number, StreamEffect> = new Map([
  ...idsOf(ORDERED, 'ordered'),
  ...idsOf(SEPARATE, 'whole'),
  ...idsOf(['RESTORE'], 'whole'),
  ...idsOf([...UNSURE, ...RELATIVE], 'unsure'),
  ...idsOf(FUNCTIONS, 'functions'),
  ...idsOf(EVERYTHING, 'everything'),
]);

/** They read a field that may have expired at the destination by now. */
const FIELD_READERS: ReadonlySet<number> = new Set([COMMAND_ID.HINCRBY, COMMAND_ID.HINCRBYFLOAT]);

const EXPIRY_SETTERS: ReadonlySet<number> = new Set([
  COMMAND_ID.EXPIREAT,
  COMMAND_ID.PEXPIREAT,
  COMMAND_ID.GETEX,
  COMMAND_ID.RESTORE,
]);

/** The effect of a command with so many keys. `SET` is `plain` here, because more depends on its options. */
export function effectOf(id: number, keyCount: number): StreamEffect {
  if (id < 0) return 'unknown';
  const effect = EFFECTS.get(id);
  if (effect === 'everything' || effect === 'functions') return effect;
  // The argument of SPUBLISH in the place of a key is a channel.
  if (keyCount === 0 || (COMMAND_FLAGS[id] ?? 0) & COMMAND_FLAG.PUBSUB) return 'none';
  return effect ?? (keyCount === 1 ? 'plain' : 'joined');
}

/** Whether the command makes the new value of a hash field from the old one. */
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

/** Whether the command only changes when its key expires. */
export function onlySetsExpiry(id: number): boolean {
  return EXPIRY_ONLY.has(id);
}

function idsOf(names: readonly Name[], effect: StreamEffect): [number, StreamEffect][] {
  return names.map((name) => [COMMAND_ID[name], effect]);
}
