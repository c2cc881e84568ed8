// Invariant: no entry is served while a write to one of its keys is in flight on any thread, or after such a write has
// ended since the entry's read was sent. Keys hash to buckets in shared memory, each with a version and a number of writes
// in flight. An entry has the sum of its buckets' versions from before its read, and versions only grow.
import { Buffer } from 'node:buffer';
import { isWritingScript } from '@undermoon/commands';
import type { Clock } from '@undermoon/runtime';
import { VERDICT_LIFETIME_MS } from '../auth/upstream-verdict.ts';
import { hashScript } from '../forwarding/script-loading.ts';
import { Script } from '../lua/script.ts';
import type { CacheSettings } from '../options/stock-plugin-options.ts';
import type { CommandObserver, InternalPlugin, ObservedCall } from '../plugins/command-observer.ts';
import { isError } from '../protocol/replies.ts';
import type { Client } from '../request/context.ts';
import { type Session, SLOW_PATH } from '../session/session.ts';
import type { CountEvent } from '../stats/plugin-counters.ts';
import { BUFFER_OVERHEAD_BYTES, copyToRetain } from '../protocol/retained-memory.ts';

/** Reads whose reply depends only on their arguments and the values of their keys. */
const CACHEABLE: ReadonlySet<string> = new Set(
  [
    'get mget strlen getrange getbit bitcount digest exists type',
    'arget armget argetrange arlen arcount',
    'hget hmget hgetall hkeys hvals hlen hexists hstrlen lindex lrange llen',
    'smembers sismember smismember scard',
    'zrange zrevrange zrangebyscore zrevrangebyscore zscore zmscore zcard zcount zrank zrevrank',
  ].flatMap((line) => line.split(' ')),
);
/** The bucket of the writes that may change any key. */
const ALL_KEYS = 0;
const ENTRY_OVERHEAD_BYTES = BUFFER_OVERHEAD_BYTES + 128;
/** No entry takes more than this share of the cache. */
const ENTRY_SHARE_MAX = 1 / 8;
const REQUEST_BYTES_MAX = 8192;

interface Entry {
  readonly reply: Buffer;
  /** The sum of the versions of its buckets before the read. The entry is valid only while that is unchanged. */
  readonly version: number;
  /** The monotonic time at which it expires. Its lifetime starts when the read is sent. */
  readonly expiresMs: number;
  readonly size: number;
}

/** The cache of one thread. */
export class ReadCache implements InternalPlugin {
  readonly plugin: InternalPlugin['plugin'] = { name: 'cache' };
  readonly #settings: CacheSettings;
  readonly #clock: Clock;
  readonly #count: CountEvent;
  readonly #patterns: readonly { readonly bytes: Buffer; readonly isPrefix: boolean }[];
  /** For each bucket, the number of writes that have ended. */
  readonly #versions: Uint32Array;
  /** For each bucket, the number of writes in flight. */
  readonly #writes: Uint32Array;
  /** The replies by request (the `id` in `#read`). Oldest first, which is about the order in which they expire. */
  readonly #entries = new Map<string, Entry>();
  /** The clients that have written with replies turned off, so that the end of a write is unknown. */
  readonly #untracked = new WeakSet<Session>();
  #bytes = 0;

  constructor(settings: CacheSettings, clock: Clock, count: CountEvent) {
    this.#settings = settings;
    this.#clock = clock;
    this.#count = count;
    this.#patterns = settings.keys.map((key) => ({
      bytes: Buffer.from(key.replace(/\*$/, '')),
      isPrefix: key.endsWith('*'),
    }));
    const memory = new Uint32Array(settings.memory);
    this.#versions = memory.subarray(0, memory.length / 2);
    this.#writes = memory.subarray(memory.length / 2);
  }

  /**
   * Sees each command before it is sent. Returns a cached reply, an observer of its outcome, or `null` to ignore it.
   */
  observe(call: ObservedCall, client: Client): Buffer | CommandObserver | null {
    const { name, categories } = call.command;
    if (CACHEABLE.has(name))
      return this.#isCacheable(call, client) ? this.#read(call, client) : null;
    const { info } = call.type;
    const isWrite = categories.includes('@write');
    const isScript = isWritingScript(name);
    // If its source shows that a script uses only `KEYS`, only those are invalidated.
    if (isScript && findScript(call, client)?.facts.usesDeclaredKeysOnly === true)
      return this.#write(this.#findBuckets(call), client.session);
    // Other scripts and the commands of plugins can write to keys that they do not name.
    const isOpaque =
      isScript || (info?.isCustom === true && (isWrite || !categories.includes('@read')));
    if (!isOpaque && !isWrite) return null;
    const buckets = isOpaque ? [] : this.#findBuckets(call);
    return this.#write(buckets.length === 0 ? [ALL_KEYS] : buckets, client.session);
  }

  #isCacheable({ command }: ObservedCall, { session, tracking }: Client): boolean {
    // These need the server to see the read, may read from a replica, or get an error.
    const isSpecial =
      command.inTransaction ||
      (session.slowPath & SLOW_PATH.WATCH) !== 0 ||
      tracking !== null ||
      session.isReadonly ||
      session.isReader ||
      session.port === 'replica' ||
      session.isSubscriberOnly;
    if (isSpecial || this.#untracked.has(session)) return false;
    // 8 bytes approximate the framing of an argument.
    if (command.args.reduce((sum, arg) => sum + arg.length + 8, 0) > REQUEST_BYTES_MAX)
      return false;
    return command.keys.every((key) =>
      this.#patterns.some(({ bytes, isPrefix }) =>
        bytes.equals(isPrefix ? key.subarray(0, bytes.length) : key),
      ),
    );
  }

  /** Returns the cached reply, or an observer that caches the server's, or `null` while a write is in flight. */
  #read(call: ObservedCall, { session }: Client): Buffer | CommandObserver | null {
    const { user, keyPrefix, database } = call.client;
    const { name, args } = call.command;
    const words = args.map((arg) => arg.toString('latin1'));
    // Clients share an entry only if they agree in everything that can affect the reply or the right to read it.
    const id = JSON.stringify([
      user,
      keyPrefix,
      database,
      session.protocol,
      session.port,
      session.isInherited,
      name,
      words,
    ]);
    const version = this.#findVersion([ALL_KEYS, ...this.#findBuckets(call)]);
    const nowMs = this.#clock.monotonicMs();
    const entry = this.#entries.get(id);
    if (entry?.version === version && nowMs < entry.expiresMs) {
      this.#count('cacheHitsTotal');
      return entry.reply;
    }
    this.#count('cacheMissesTotal');
    if (version === null) return null;
    // A client that shares (inherits) the proxy's upstream login can lose its permission there. Only a read that
    // reaches the server shows that, so its entries expire sooner.
    const ttlMsMax = session.isInherited ? VERDICT_LIFETIME_MS : Infinity;
    const expiresMs = nowMs + Math.min(this.#settings.ttlMs, ttlMsMax);
    const onReply = (bytes: Buffer | null): void => {
      if (bytes === null || isError(bytes)) return;
      // A string takes up to two bytes per character.
      const size = bytes.length + 2 * id.length + ENTRY_OVERHEAD_BYTES;
      if (size > this.#settings.bytesMax * ENTRY_SHARE_MAX) return;
      this.#store(id, { reply: copyToRetain(bytes), version, expiresMs, size });
    };
    return { needsBytes: true, onReply, end: () => undefined };
  }

  #store(id: string, entry: Entry): void {
    this.#bytes += entry.size - (this.#entries.get(id)?.size ?? 0);
    this.#entries.delete(id);
    this.#entries.set(id, entry);
    if (this.#bytes <= this.#settings.bytesMax) return;
    // A new iterator has to skip the deleted entries, so evict many at once.
    for (const [oldest, { size }] of this.#entries) {
      if (this.#bytes <= this.#settings.bytesMax * (1 - ENTRY_SHARE_MAX)) break;
      this.#entries.delete(oldest);
      this.#bytes -= size;
    }
  }

  /** Marks a write as in flight, and returns the observer that ends it and invalidates the buckets' entries. */
  #write(buckets: readonly number[], session: Session): CommandObserver {
    for (const bucket of buckets) Atomics.add(this.#writes, bucket, 1);
    const finish = (): void => {
      for (const bucket of buckets) {
        Atomics.add(this.#versions, bucket, 1);
        Atomics.sub(this.#writes, bucket, 1);
      }
    };
    const end = (error: string | undefined): void => {
      // Ending without a reply or an error means that the write was sent, but its reply cannot be seen.
      if (error === undefined) this.#untracked.add(session);
      finish();
    };
    return { needsBytes: false, onReply: finish, end };
  }

  /** Returns `null` while a write is in flight. */
  #findVersion(buckets: readonly number[]): number | null {
    let sum = 0;
    for (const bucket of buckets) {
      if (Atomics.load(this.#writes, bucket) > 0) return null;
      sum += Atomics.load(this.#versions, bucket);
    }
    return sum;
  }

  /** Hashes the names that the servers use (FNV-1a), without the database, because COPY writes to another one. */
  #findBuckets({ command, client }: ObservedCall): number[] {
    const prefix = client.keyPrefix ?? '';
    let start = 0x81_1c_9d_c5;
    for (let i = 0; i < prefix.length; i++) start = mix(start, prefix.charCodeAt(i));
    // Bucket 0 is reserved for `ALL_KEYS`.
    const count = this.#versions.length - 1;
    return command.keys.map((key) => 1 + ((key.reduce(mix, start) >>> 0) % count));
  }
}

/** Returns `null` if the source is unknown. A function's can change before the call runs. */
function findScript({ command }: ObservedCall, { context: { scripts } }: Client): Script | null {
  const [source] = command.args;
  if (source === undefined || command.name === 'fcall') return null;
  if (command.name === 'evalsha') return scripts.peek(source.toString('latin1').toLowerCase());
  // Recently run scripts are found by their text, which saves hashing it.
  const recent = scripts.findRun(source, 0, source.length);
  if (recent !== null) return recent;
  const digest = hashScript(source);
  return scripts.peek(digest) ?? new Script(digest, source);
}

function mix(hash: number, byte: number): number {
  return Math.imul(hash ^ byte, 0x01_00_01_93);
}
