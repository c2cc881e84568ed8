import type { Buffer } from 'node:buffer';
import { createHash } from 'node:crypto';
import { selectGuard, usesDeclaredKeysOnly } from './script-guard.ts';
import { prependCode } from './script-sandbox.ts';

/** Scripts longer than this are not remembered in `SeenScripts`. */
const SEEN_BYTES_MAX = 65_536;

/** The largest share of the cache for a wrapped script, so that its versions do not evict each other. */
const WRAPPED_SHARE_MAX = 1 / 16;

/** A server into which scripts are loaded. */
export interface ScriptHost {
  /** Digests of the scripts that are known to be loaded on the server. */
  readonly scripts: Set<string>;
}

export interface ScriptCacheLimits {
  /** Maximum total size of the cached scripts. */
  readonly bytesMax: number;
  /** Maximum number of digests tracked as loaded on each server, and as missing. */
  readonly digestsMax: number;
  /** Time for which a failed lookup is cached. */
  readonly missingMs: number;
}

/**
 * Caches the scripts that clients have loaded or run through this proxy, so that they can be reloaded into a server
 * that lacks them after a restart, a failover, or a client's switch to another proxy. When the cache is full,
 * scripts that were only run with EVAL are evicted first, then the least recently used.
 */
export class ScriptCache {
  readonly #limits: ScriptCacheLimits;
  readonly #guardsAll: boolean;
  #bytes = 0;
  readonly #run = new Map<string, Buffer>();
  readonly #loaded = new Map<string, Buffer>();
  /** Negative cache: digests that no proxy knew, with their expiry times, in order of expiry. */
  readonly #missing = new Map<string, number>();
  readonly #seen = new SeenScripts();
  /** The subset of `#seen` that uses only declared keys. */
  readonly #declaring = new SeenScripts();
  /** Maps a digest to the digest of the guarded script, or to '' if the script needs no guard. */
  readonly #guarded = new Map<string, string>();
  /** Maps a digest to the digests of the script with each wrapper, including its guard. */
  readonly #wrapped = new Map<string, Map<Buffer, string>>();

  /** @param guardsAll Treats every script as one that may access undeclared keys. */
  constructor(limits: ScriptCacheLimits, guardsAll = false) {
    this.#limits = limits;
    this.#guardsAll = guardsAll;
  }

  get count(): number {
    return this.#run.size + this.#loaded.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  has(digest: string): boolean {
    return this.#loaded.has(digest) || this.#run.has(digest);
  }

  /** Returns a cached script and marks it as recently used, or returns `null` on a miss. */
  getBody(digest: string): Buffer | null {
    const body = this.#loaded.get(digest) ?? this.#run.get(digest);
    if (body === undefined) return null;
    this.#drop(digest);
    this.#put(this.#loaded, digest, body);
    return body;
  }

  /** Caches a script from SCRIPT LOAD, unless it is larger than the cache. */
  add(digest: string, body: Buffer): void {
    if (this.getBody(digest) === null) this.#keep(this.#loaded, digest, body);
  }

  /** Caches a script that was run with EVAL. */
  addRun(digest: string, body: Buffer): void {
    if (body.length <= SEEN_BYTES_MAX && !this.#seen.has(body, 0, body.length)) {
      this.#seen.add(body);
      if (!this.needsGuard(body)) this.#declaring.add(body);
    }
    if (!this.has(digest)) this.#keep(this.#run, digest, body);
  }

  /** Checks whether the script `bytes[start, end)` was run recently, in which case it need not be cached again. */
  wasRun(bytes: Buffer, start: number, end: number): boolean {
    return this.#seen.has(bytes, start, end);
  }

  /** Checks whether the script `bytes[start, end)` is known to use only its declared keys. */
  usesOnlyDeclaredKeys(bytes: Buffer, start: number, end: number): boolean {
    return this.#declaring.has(bytes, start, end);
  }

  /** Checks whether the script with this digest needs no guard. Valid only after `getGuardedDigest`. */
  needsNoGuard(digest: string): boolean {
    return this.#guarded.get(digest) === '';
  }

  /**
   * Builds and caches the guarded version of a script.
   * @returns Its digest, '' if the script needs no guard, or `null` if the script is not cached.
   */
  getGuardedDigest(digest: string): string | null {
    const cached = this.#guarded.get(digest);
    if (cached === '' || (cached !== undefined && this.has(cached))) return cached;
    const body = this.getBody(digest);
    if (body === null) return null;
    const guarded = this.needsGuard(body) ? this.#wrap(digest, selectGuard(body), body) : '';
    if (this.#guarded.size >= this.#limits.digestsMax) this.#guarded.clear();
    this.#guarded.set(digest, guarded);
    return guarded;
  }

  /**
   * Builds and caches a script with `wrapper` in front of it.
   * @returns Its digest, or `null` if the script is not cached, or is too large to be cached in all its versions.
   */
  getWrappedDigest(digest: string, wrapper: Buffer): string | null {
    const cached = this.#wrapped.get(digest)?.get(wrapper);
    if (cached !== undefined && this.has(cached)) return cached;
    const body = this.getBody(digest);
    if (body === null || body.length + wrapper.length > this.#limits.bytesMax * WRAPPED_SHARE_MAX)
      return null;
    return this.#wrap(digest, wrapper, body);
  }

  #wrap(digest: string, wrapper: Buffer, body: Buffer): string {
    const text = prependCode(wrapper, body);
    const wrapped = hashScript(text);
    this.add(wrapped, text);
    if (this.#wrapped.size >= this.#limits.digestsMax) {
      this.#wrapped.clear();
      this.#guarded.clear();
    }
    const versions = this.#wrapped.get(digest) ?? new Map<Buffer, string>();
    this.#wrapped.set(digest, versions.set(wrapper, wrapped));
    return wrapped;
  }

  /** Has the wrapped versions of a script loaded again, in case SCRIPT FLUSH was run directly on the server. */
  expireWrapped(host: ScriptHost, digest: string): void {
    for (const wrapped of this.#wrapped.get(digest)?.values() ?? []) {
      host.scripts.delete(wrapped);
      this.expireWrapped(host, wrapped);
    }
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
    this.#declaring.clear();
    this.#guarded.clear();
    this.#wrapped.clear();
    this.#bytes = 0;
  }

  /** Returns a cached script if the server lacks it, and marks it as loaded there. The caller must load it. */
  claimForLoading(host: ScriptHost, digest: string): Buffer | null {
    if (host.scripts.has(digest)) return null;
    const body = this.getBody(digest);
    if (body !== null) this.markLoaded(host, digest);
    return body;
  }

  markLoaded({ scripts }: ScriptHost, digest: string): void {
    // Clearing only causes some scripts to be loaded again, which is harmless.
    if (scripts.size >= this.#limits.digestsMax) scripts.clear();
    scripts.add(digest);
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

  /** Analyzes a script, whether it is cached or not. */
  needsGuard(body: Buffer): boolean {
    return this.#guardsAll || !usesDeclaredKeysOnly(body);
  }

  #keep(store: Map<string, Buffer>, digest: string, body: Buffer): void {
    const { bytesMax } = this.#limits;
    if (body.length > bytesMax) return;
    this.#missing.delete(digest);
    this.#put(store, digest, body);
    while (this.#bytes > bytesMax) this.#drop(this.#oldest());
  }

  #oldest(): string {
    for (const digest of this.#run.keys()) return digest;
    for (const digest of this.#loaded.keys()) return digest;
    return '';
  }

  #put(store: Map<string, Buffer>, digest: string, body: Buffer): void {
    store.set(digest, body);
    this.#bytes += body.length;
  }

  #drop(digest: string): void {
    const body = this.#loaded.get(digest) ?? this.#run.get(digest);
    if (body === undefined) return;
    this.#bytes -= body.length;
    this.#loaded.delete(digest);
    this.#run.delete(digest);
  }
}

/** Returns the SHA-1 digest that identifies a script in EVALSHA. */
export function hashScript(body: Buffer): string {
  return createHash('sha1').update(body).digest('hex');
}

const BUCKET_COUNT = 64;
/** Up to this size, a loop is faster than a native call. */
const COMPARE_LOOP_MAX = 96;

/**
 * A direct-mapped cache of recent script bodies, used to recognize a script without computing its digest. A script
 * replaces any earlier one in the same bucket.
 */
export class SeenScripts {
  readonly #buckets: (Buffer | null)[] = Array.from({ length: BUCKET_COUNT }, () => null);

  /** Checks whether `bytes[start, end)` is in the cache. */
  has(bytes: Buffer, start: number, end: number): boolean {
    const seen = this.#buckets[getBucketIndex(bytes, start, end)] ?? null;
    if (seen === null || seen.length !== end - start) return false;
    if (seen.length > COMPARE_LOOP_MAX)
      return bytes.compare(seen, 0, seen.length, start, end) === 0;
    for (let i = 0; i < seen.length; i++) if (seen[i] !== bytes[start + i]) return false;
    return true;
  }

  /** Adds a script body. The buffer is retained, not copied. */
  add(body: Buffer): void {
    this.#buckets[getBucketIndex(body, 0, body.length)] = body;
  }

  clear(): void {
    this.#buckets.fill(null);
  }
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
