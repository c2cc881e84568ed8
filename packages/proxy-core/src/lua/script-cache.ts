import type { Buffer } from 'node:buffer';
import { type CommandFrame, isScriptCall, isScriptText } from '@undermoon/commands';
import { readScriptName } from './script-name.ts';
import { Script } from './script.ts';
import { WrappedScripts } from './wrapped-scripts.ts';
import { copyToRetain } from '../protocol/retained-memory.ts';

/** Scripts longer than this are not remembered in `SeenScripts`. */
const SEEN_BYTES_MAX = 65_536;

/** The memory for wrapped scripts, in addition to the cache and relative to its size. */
const WRAPPED_SHARE = 1 / 4;

/** The memory of an entry beyond its source: its buffer, digest and facts, and its usage in `WrappedScripts`. */
export const SCRIPT_OVERHEAD_BYTES = 1024;

/** A full cache is reduced to this share, because each eviction pass has to skip the entries deleted before. */
const TRIMMED_SHARE = 63 / 64;

/** A server into which scripts are loaded. */
export interface ScriptHost {
  /** Digests of the scripts that are known to be loaded on the server. */
  readonly scripts: Set<string>;
}

export interface ScriptCacheLimits {
  /** Maximum memory of the cached scripts. */
  readonly bytesMax: number;
  /** Maximum number of digests tracked as loaded on each server, and as missing. */
  readonly digestsMax: number;
  /** Time for which a failed lookup is cached. */
  readonly missingMs: number;
}

/**
 * Caches the scripts that clients have loaded or run through this proxy, so that they can be reloaded into a server
 * that lacks them after a restart, a failover, or a client's switch to another proxy. When the cache is full,
 * those only run with EVAL are evicted first, then the least recently used.
 */
export class ScriptCache {
  /** The scripts as they are sent when they need the wrapper: Lua code around them that checks their commands. */
  readonly wrapped: WrappedScripts;
  readonly #limits: ScriptCacheLimits;
  /** The sum of `getSize` over `#run` and `#loaded`. */
  #bytes = 0;
  /** The scripts that were only run with EVAL, by digest, oldest first. */
  readonly #run = new Map<string, Script>();
  /** The scripts that were loaded or fetched by digest, least recently used first. No script is in both maps. */
  readonly #loaded = new Map<string, Script>();
  /** Negative cache: digests that no proxy knew, with their expiry times, in order of expiry. */
  readonly #missing = new Map<string, number>();
  readonly #seen = new SeenScripts();
  /** The digests of wrapped scripts that are marked as loaded on any server. */
  readonly #marked = new Set<string>();

  /** @param secret Random text that marks the calls of wrapped scripts, so that clients cannot imitate them. */
  constructor(limits: ScriptCacheLimits, hash: (body: Buffer) => string, secret: string) {
    this.#limits = limits;
    this.wrapped = new WrappedScripts(limits.bytesMax * WRAPPED_SHARE, hash, secret);
  }

  get count(): number {
    return this.#run.size + this.#loaded.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  has(digest: string): boolean {
    return this.peek(digest) !== null;
  }

  /** Returns a cached script without marking it as used. */
  peek(digest: string): Script | null {
    return this.#loaded.get(digest) ?? this.#run.get(digest) ?? null;
  }

  /** Returns a cached script and marks it as recently used, or returns `null` on a miss. */
  get(digest: string): Script | null {
    const script = this.#drop(digest);
    if (script !== null) this.#keep(this.#loaded, script);
    return script;
  }

  getBody(digest: string): Buffer | null {
    return this.get(digest)?.body ?? null;
  }

  /** Caches a script from SCRIPT LOAD, unless it is larger than the cache. */
  add(digest: string, body: Buffer): Script {
    return this.get(digest) ?? this.#keep(this.#loaded, new Script(digest, copyToRetain(body)));
  }

  /** Caches a script that was run with EVAL. */
  addRun(digest: string, body: Buffer): Script {
    const script =
      this.peek(digest) ?? this.#keep(this.#run, new Script(digest, copyToRetain(body)));
    if (body.length <= SEEN_BYTES_MAX) this.#seen.add(script);
    return script;
  }

  /** Returns the script `bytes[start, end)` if it was run recently, in which case it need not be cached again. */
  findRun(bytes: Buffer, start: number, end: number): Script | null {
    return this.#seen.find(bytes, start, end);
  }

  /** Returns the client's script that a call for a server runs, wrapped or not. It is `null` if that is not known. */
  findCalled(id: number, bytes: Buffer, frame: CommandFrame): Script | null {
    const origin = this.wrapped.readDigest(bytes, frame);
    if (origin !== null) return this.peek(origin);
    if (isScriptCall(id)) return this.peek(readScriptName(bytes, frame));
    const [start, end] = [frame.argStart[1] ?? 0, frame.argEnd[1] ?? 0];
    return isScriptText(id) ? this.findRun(bytes, start, end) : null;
  }

  /** Removes a script that failed to compile. */
  forget(digest: string): void {
    this.#drop(digest);
  }

  clear(): void {
    this.#run.clear();
    this.#loaded.clear();
    this.#missing.clear();
    this.#seen.clear();
    this.wrapped.clear();
    this.#bytes = 0;
  }

  /** Records that a server has a script. `isWrapped` means that `digest` is of a wrapped form, for `expireWrapped`. */
  markLoaded({ scripts }: ScriptHost, digest: string, isWrapped = false): void {
    const { digestsMax } = this.#limits;
    // Clearing only causes some scripts to be loaded again, which is harmless.
    if (scripts.size >= digestsMax) scripts.clear();
    if (isWrapped && this.#marked.size >= digestsMax) this.#marked.clear();
    scripts.add(digest);
    if (isWrapped) this.#marked.add(digest);
  }

  /** Has the wrapped scripts loaded again, in case SCRIPT FLUSH was run directly on a server. */
  expireWrapped(hosts: readonly ScriptHost[]): void {
    for (const digest of this.#marked) for (const { scripts } of hosts) scripts.delete(digest);
    this.#marked.clear();
  }

  /** Records that no proxy knows this script. */
  markMissing(digest: string, nowMs: number): void {
    const { digestsMax, missingMs } = this.#limits;
    this.#missing.delete(digest);
    this.#missing.set(digest, nowMs + missingMs);
    for (const [oldest, untilMs] of this.#missing) {
      if (untilMs > nowMs && this.#missing.size <= digestsMax) break;
      this.#missing.delete(oldest);
    }
  }

  /**
   * Checks whether a script needs no lookup, because it is available or known to be missing.
   * @param host The server that will run it, or `null` if the body is needed even if the servers have it.
   */
  isSettled(host: ScriptHost | null, digest: string, nowMs: number): boolean {
    if (host?.scripts.has(digest) === true || this.has(digest)) return true;
    return (this.#missing.get(digest) ?? 0) > nowMs;
  }

  /** Adds a script to `store` unless it is too large, and evicts the oldest scripts if the cache is then full. */
  #keep(store: Map<string, Script>, script: Script): Script {
    const { bytesMax } = this.#limits;
    const trimmedBytes = bytesMax * TRIMMED_SHARE;
    if (getSize(script) > trimmedBytes) return script;
    this.#missing.delete(script.digest);
    store.set(script.digest, script);
    this.#bytes += getSize(script);
    if (this.#bytes <= bytesMax) return script;
    for (const scripts of [this.#run, this.#loaded]) {
      for (const oldest of scripts.keys()) {
        if (this.#bytes <= trimmedBytes) break;
        this.#drop(oldest);
      }
      // Scripts that are only run must not displace loaded ones.
      if (this.#bytes <= bytesMax) break;
    }
    return script;
  }

  #drop(digest: string): Script | null {
    const script = this.peek(digest);
    if (script === null) return null;
    this.#bytes -= getSize(script);
    this.#loaded.delete(digest);
    this.#run.delete(digest);
    return script;
  }
}

function getSize({ body }: Script): number {
  return body.length + SCRIPT_OVERHEAD_BYTES;
}

const BUCKET_COUNT = 64;
/** Up to this size, a loop is faster than a native call. */
const COMPARE_LOOP_MAX = 96;

/**
 * A direct-mapped cache of recent script bodies, used to recognize a script without computing its digest. A script
 * replaces any earlier one in the same bucket.
 */
export class SeenScripts {
  readonly #buckets: (Script | null)[] = Array.from({ length: BUCKET_COUNT }, () => null);
  /** A pipeline often repeats one script. */
  #last: Script | null = null;

  /** Returns the script whose body is `bytes[start, end)`, or `null` if it is not in the cache. */
  find(bytes: Buffer, start: number, end: number): Script | null {
    if (this.#last !== null && hasBody(this.#last, bytes, start, end)) return this.#last;
    const script = this.#buckets[getBucketIndex(bytes, start, end)] ?? null;
    if (script === null || !hasBody(script, bytes, start, end)) return null;
    return (this.#last = script);
  }

  add(script: Script): void {
    this.#last = null;
    this.#buckets[getBucketIndex(script.body, 0, script.body.length)] = script;
  }

  clear(): void {
    this.#last = null;
    this.#buckets.fill(null);
  }
}

function hasBody({ body }: Script, bytes: Buffer, start: number, end: number): boolean {
  const { length } = body;
  if (length !== end - start) return false;
  if (length > COMPARE_LOOP_MAX) return bytes.compare(body, 0, length, start, end) === 0;
  for (let i = 0; i < length; i++) if (body[i] !== bytes[start + i]) return false;
  return true;
}

/**
 * Hashes the length and a few bytes from the middle, because the scripts of one application often share a prefix
 * and a suffix.
 */
function getBucketIndex(bytes: Buffer, start: number, end: number): number {
  const length = end - start;
  let hash = length;
  for (let i = 1; i < 8; i++) hash = (hash * 31 + (bytes[start + ((length * i) >> 3)] ?? 0)) | 0;
  return (hash ^ (hash >>> 8)) & (BUCKET_COUNT - 1);
}
