import { Buffer } from 'node:buffer';
import { createView, encodeText, type KeyFrames } from '../protocol/key-frames.ts';
import { readRole, ReplyReader } from '../protocol/reply-reader.ts';

export interface ReadPlan {
  /** `strings`: read with MGET, which skips other types. `dumps`: read all types with DUMP. */
  readonly form: 'strings' | 'dumps';
  /**
   * `none`: only check that no key has a TTL. `at`: use PEXPIRETIME. `in`: use PTTL and TIME, for servers before
   * Redis 7.
   */
  readonly expiry: 'none' | 'at' | 'in';
  /** Maximum number of keys per MGET. */
  readonly keysPerCommand: number;
}

/** `MULTI`, `ROLE`, the read commands, and `EXEC`. */
export interface ReadTransaction {
  readonly frame: Buffer;
  /** Number of replies that precede the EXEC reply. */
  readonly skipped: number;
}

/** The values of a batch, read atomically at one source offset. */
export interface BatchValues {
  readonly form: ReadPlan['form'];
  readonly offset: number;
  readonly frames: KeyFrames;
  /** Value `i`, including its RESP header, spans `starts[i]` to `ends[i]`. `starts[i]` is -1 for a missing value. */
  readonly bytes: Buffer;
  readonly starts: Int32Array;
  readonly ends: Int32Array;
  /** True if any value is a hash with field TTLs. */
  readonly hasExpiringFields: boolean;
  /** Expiry of each key in Unix milliseconds (-1 for none), or `null` if no key expires. */
  readonly expiries: Float64Array | null;
}

/** `replica`: the server is not a master. `expiring`: keys have TTLs, but the plan did not read them. */
export type ReadError = { readonly error: 'replica' | 'expiring' };

const HEAD = '*1\r\n$5\r\nMULTI\r\n*1\r\n$4\r\nROLE\r\n';
const KEYSPACE = '*2\r\n$4\r\nINFO\r\n$8\r\nkeyspace\r\n';
const TIME = '*1\r\n$4\r\nTIME\r\n';
const EXPIRETIME = encodeText('*2\r\n$11\r\nPEXPIRETIME\r\n');
const TTL = encodeText('*2\r\n$4\r\nPTTL\r\n');
const DUMP = encodeText('*2\r\n$4\r\nDUMP\r\n');
const MEMORY_USAGE = encodeText('*3\r\n$6\r\nMEMORY\r\n$5\r\nUSAGE\r\n');
const EXEC = '*1\r\n$4\r\nEXEC\r\n';
const ITEM_BYTES_MAX = EXPIRETIME.byteLength;
const EXPIRES = /^db0:.*\bexpires=([1-9])/m;
/** The range of RDB types for hashes with field TTLs (Redis 7.4, Valkey 9). */
const EXPIRING_HASH_MIN = 22;
const EXPIRING_HASH_MAX = 25;
const STREAM_TYPES: ReadonlySet<number> = new Set([15, 19, 21]);
const MINUS = 45;
const CR = 13;

/** Builds one MEMORY USAGE per key. */
export function buildSizeRead(frames: KeyFrames): Buffer {
  const request = Buffer.allocUnsafe(frames.end + frames.count * MEMORY_USAGE.byteLength);
  frames.writeCommands(MEMORY_USAGE, createView(request), 0);
  return request;
}

/** Builds the transaction that reads the keys at a single replication offset. */
export function buildBatchRead(frames: KeyFrames, plan: ReadPlan): ReadTransaction {
  const { count, end } = frames;
  const reads = plan.form === 'strings' ? Math.ceil(count / plan.keysPerCommand) : count;
  const expiryBytes = plan.expiry === 'none' ? 0 : end + count * ITEM_BYTES_MAX;
  // Size the buffer tightly: oversized buffers make garbage collection the dominant cost.
  const request = Buffer.allocUnsafe(end + reads * ITEM_BYTES_MAX + expiryBytes + 256);
  let at = request.write(HEAD, 0, 'latin1');
  const view = createView(request);
  const extraCommand = plan.expiry === 'at' ? '' : plan.expiry === 'in' ? TIME : KEYSPACE;
  at += request.write(extraCommand, at, 'latin1');
  at =
    plan.form === 'strings'
      ? frames.writeMultiKeyCommands('MGET', plan.keysPerCommand, request, at)
      : frames.writeCommands(DUMP, view, at);
  if (plan.expiry !== 'none')
    at = frames.writeCommands(plan.expiry === 'at' ? EXPIRETIME : TTL, view, at);
  at += request.write(EXEC, at, 'latin1');
  const skipped = 2 + (extraCommand === '' ? 0 : 1) + reads + (plan.expiry === 'none' ? 0 : count);
  return { frame: request.subarray(0, at), skipped };
}

/**
 * Parses a complete EXEC reply without copying the values.
 * @throws ReplyError if one of the commands failed
 */
export function readBatch(
  frames: KeyFrames,
  plan: ReadPlan,
  bytes: Buffer,
  start: number,
): BatchValues | ReadError {
  const reply = new ReplyReader(bytes, start);
  reply.header();
  const offset = readRole(reply);
  if (offset === null) return { error: 'replica' };
  let now = 0;
  if (plan.expiry === 'in') now = reply.timeMs();
  else if (plan.expiry === 'none' && EXPIRES.test(reply.text())) return { error: 'expiring' };
  const { count } = frames;
  const starts = new Int32Array(count);
  const ends = new Int32Array(count);
  for (let i = 0; i < count; i++) {
    if (plan.form === 'strings' && i % plan.keysPerCommand === 0 && reply.isArray) reply.header();
    const from = reply.at;
    reply.skip();
    const isNull = bytes[from + 1] === MINUS;
    starts[i] = isNull ? -1 : from;
    ends[i] = reply.at;
  }
  const expiries =
    plan.expiry === 'none'
      ? null
      : Float64Array.from({ length: count }, () => Math.max(-1, reply.expiryMs(now)));
  const hasExpiringFields = plan.form === 'dumps' && starts.some((at) => isExpiringHash(bytes, at));
  return { form: plan.form, offset, frames, bytes, starts, ends, hasExpiringFields, expiries };
}

/** Returns the keys of a batch that are streams, or of a type that is too new to tell. */
export function listStreams({ form, frames, bytes, starts }: BatchValues): string[] {
  if (form === 'strings') return [];
  return [...starts].flatMap((at, index) => {
    const type = getDumpType(bytes, at);
    return STREAM_TYPES.has(type) || type > EXPIRING_HASH_MAX ? [frames.key(index)] : [];
  });
}

/** Checks whether the DUMP payload at `at` is a hash with field TTLs. */
function isExpiringHash(bytes: Buffer, at: number): boolean {
  const type = getDumpType(bytes, at);
  return type >= EXPIRING_HASH_MIN && type <= EXPIRING_HASH_MAX;
}

/** Returns the RDB type of the DUMP payload at `at`, or -1 for a missing value. */
function getDumpType(bytes: Buffer, at: number): number {
  if (at < 0) return -1;
  // The header has only a few digits, so this beats the native `indexOf`.
  let end = at;
  while (bytes[end] !== CR) end++;
  return bytes[end + 2] ?? 0;
}
