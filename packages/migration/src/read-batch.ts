import { Buffer } from 'node:buffer';
import type { KeyFrames } from './key-frames.ts';
import { readRole, Replies } from './whole-replies.ts';

export interface ReadPlan {
  /** `strings`: values of other types are left out. `dumps`: all values, as DUMP returns them. */
  readonly form: 'strings' | 'dumps';
  /**
   * How to ask when keys expire. `none`: not at all, but the server tells whether any key expires. `at`: with
   * PEXPIRETIME. `in`: with PTTL and the server's clock, for servers before Redis 7.
   */
  readonly expiry: 'none' | 'at' | 'in';
  /** The most keys in one MGET. */
  readonly mgetKeys: number;
}

/** `MULTI`, `ROLE`, commands that read, and `EXEC`. */
export interface ReadTransaction {
  readonly frame: Buffer;
  /** How many replies come before that to EXEC. */
  readonly skipped: number;
}

/** The values of a batch, all as they were at one offset of the source. */
export interface BatchValues {
  readonly form: ReadPlan['form'];
  readonly offset: number;
  readonly frames: KeyFrames;
  /** Value `i` and its header are at `starts[i]` to `ends[i]`. If there is no value, `starts[i]` is -1. */
  readonly bytes: Buffer;
  readonly starts: Int32Array;
  readonly ends: Int32Array;
  /** Whether some value is a hash with fields that expire. */
  readonly hasExpiringFields: boolean;
  /** When each key expires, in Unix milliseconds; -1: never. Null: none of them expires. */
  readonly expiries: Float64Array | null;
}

/** The server is no master, or not any more; or some keys expire although the server had said that none does. */
export type ReadFault = { readonly fault: 'replica' | 'expiring' };

const HEAD = '*1\r\n$5\r\nMULTI\r\n*1\r\n$4\r\nROLE\r\n';
const KEYSPACE = '*2\r\n$4\r\nINFO\r\n$8\r\nkeyspace\r\n';
const TIME = '*1\r\n$4\r\nTIME\r\n';
const EXPIRETIME = '*2\r\n$11\r\nPEXPIRETIME\r\n';
const TTL = '*2\r\n$4\r\nPTTL\r\n';
const DUMP = '*2\r\n$4\r\nDUMP\r\n';
const EXEC = '*1\r\n$4\r\nEXEC\r\n';
const ITEM_BYTES_MAX = EXPIRETIME.length;
const EXPIRES = /^db0:.*\bexpires=([1-9])/m;
/** The first RDB type for hashes with expiring fields, which Redis 7.4 and Valkey 9 have. */
const EXPIRING_HASH_MIN = 22;
const EXPIRING_HASH_MAX = 25;
const MINUS = 45;
const CR = 13;

/** The commands that read these keys at one point of the source's stream. */
export function askBatch(frames: KeyFrames, plan: ReadPlan): ReadTransaction {
  const { count, end, bytes } = frames;
  const reads = plan.form === 'strings' ? Math.ceil(count / plan.mgetKeys) : count;
  const expiryBytes = plan.expiry === 'none' ? 0 : end + count * ITEM_BYTES_MAX;
  // Large buffers that are too large cost more in the garbage collector than all the rest.
  const request = Buffer.allocUnsafe(end + reads * ITEM_BYTES_MAX + expiryBytes + 256);
  let at = request.write(HEAD, 0, 'latin1');
  const each = (command: string): void => {
    for (let i = 0; i < count; i++) {
      at += request.write(command, at, 'latin1');
      at += bytes.copy(request, at, frames.startOf(i), frames.ends[i]);
    }
  };
  const asksClock = plan.expiry === 'at' ? '' : plan.expiry === 'in' ? TIME : KEYSPACE;
  at += request.write(asksClock, at, 'latin1');
  if (plan.form === 'strings') {
    for (let from = 0; from < count; from += plan.mgetKeys) {
      const keys = Math.min(plan.mgetKeys, count - from);
      at += request.write(`*${keys + 1}\r\n$4\r\nMGET\r\n`, at, 'latin1');
      at += bytes.copy(request, at, frames.startOf(from), frames.ends[from + keys - 1]);
    }
  } else {
    each(DUMP);
  }
  if (plan.expiry !== 'none') each(plan.expiry === 'at' ? EXPIRETIME : TTL);
  at += request.write(EXEC, at, 'latin1');
  const skipped = 2 + (asksClock === '' ? 0 : 1) + reads + (plan.expiry === 'none' ? 0 : count);
  return { frame: request.subarray(0, at), skipped };
}

/**
 * Reads the reply to EXEC, which is complete. The values are not copied.
 * @throws ReplyError if one of the commands failed
 */
export function readBatch(
  frames: KeyFrames,
  plan: ReadPlan,
  bytes: Buffer,
  start: number,
): BatchValues | ReadFault {
  const reply = new Replies(bytes, start);
  reply.header();
  const offset = readRole(reply);
  if (offset === null) return { fault: 'replica' };
  let now = 0;
  if (plan.expiry === 'in') now = readTime(reply);
  else if (plan.expiry === 'none' && EXPIRES.test(reply.text())) return { fault: 'expiring' };
  const { count } = frames;
  const starts = new Int32Array(count);
  const ends = new Int32Array(count);
  for (let i = 0; i < count; i++) {
    if (plan.form === 'strings' && i % plan.mgetKeys === 0 && reply.isList) reply.header();
    const from = reply.at;
    reply.skip();
    const isNull = bytes[from + 1] === MINUS;
    starts[i] = isNull ? -1 : from;
    ends[i] = reply.at;
  }
  const expiries =
    plan.expiry === 'none'
      ? null
      : Float64Array.from({ length: count }, () => {
          const expiry = reply.integer();
          return expiry < 0 ? -1 : now + expiry;
        });
  const hasExpiringFields = plan.form === 'dumps' && starts.some((at) => isExpiringHash(bytes, at));
  return { form: plan.form, offset, frames, bytes, starts, ends, hasExpiringFields, expiries };
}

/** Whether the payload at `at` is a hash with fields that expire. */
function isExpiringHash(bytes: Buffer, at: number): boolean {
  if (at < 0) return false;
  const type = bytes[bytes.indexOf(CR, at) + 2] ?? 0;
  return type >= EXPIRING_HASH_MIN && type <= EXPIRING_HASH_MAX;
}

function readTime(reply: Replies): number {
  reply.header();
  const seconds = Number(reply.text());
  return seconds * 1000 + Math.floor(Number(reply.text()) / 1000);
}
