import type { Buffer } from 'node:buffer';
import { isWrappedScript, selectGuard, usesDeclaredKeysOnly } from './script-guard.ts';
import { prependCode } from './script-sandbox.ts';

/** Scripts longer than this are not remembered in `SeenScripts`. */
const SEEN_BYTES_MAX = 65_536;

/** The share of a full cache for wrapped scripts. They can be rebuilt, and are often a hundred times as large. */
const WRAPPED_SHARE = 1 / 4;
/** The largest share for one of them, so that its versions do not evict each other. */
const SINGLE_SHARE_MAX = WRAPPED_SHARE / 4;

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
 * wrapped scripts beyond their share are evicted first, then those only run with EVAL, then the least recently used.
 */
export class ScriptCache {
  readonly #limits: ScriptCacheLimits;
  readonly #hash: (body: Buffer) => string;
  readonly #guardsAll: boolean;
  #bytes = 0;
  readonly #run = new Map<string, Buffer>();
  readonly #loaded = new Map<string, Buffer>();
  readonly #wrapped = new Map<string, Buffer>();
  #wrappedBytes = 0;
  /** Negative cache: digests that no proxy knew, with their expiry times, in order of expiry. */
  readonly #missing = new Map<string, number>();
  readonly #seen = new SeenScripts();
  /** The subset of `#seen` that uses only declared keys. */
  readonly #declaring = new SeenScripts();
  /** Maps a digest to the digest of the guarded script, or to '' if the script needs no guard. */
  readonly #guarded = new Map<string, string>();
  /** Maps a digest to the digests of the script with each wrapper, including its guard. */
  readonly #versions = new Map<string, Map<Buffer, string>>();

  /** @param guardsAll Treats every script as one that may access undeclared keys. */
  constructor(limits: ScriptCacheLimits, hash: (body: Buffer) => string, guardsAll = false) {
    this.#hash = hash;
    this.#limits = limits;
    this.#guardsAll = guardsAll;
  }

  get count(): number {
    return this.#run.size + this.#loaded.size + this.#wrapped.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  has(digest: string): boolean {
    return this.#loaded.has(digest) || this.#wrapped.has(digest) || this.#run.has(digest);
  }

  /** Returns a cached script and marks it as recently used, or returns `null` on a miss. */
  getBody(digest: string): Buffer | null {
    const store = this.#wrapped.has(digest) ? this.#wrapped : this.#loaded;
    const body = this.#drop(digest);
    if (body !== null) this.#put(store, digest, body);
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
    const cached = this.#versions.get(digest)?.get(wrapper);
    if (cached !== undefined && this.has(cached)) return cached;
    const body = this.getBody(digest);
    if (body === null || body.length + wrapper.length > this.#limits.bytesMax * SINGLE_SHARE_MAX)
      return null;
    return this.#wrap(digest, wrapper, body);
  }

  #wrap(digest: string, wrapper: Buffer, body: Buffer): string {
    const text = prependCode(wrapper, body);
    const wrapped = this.#hash(text);
    this.add(wrapped, text);
    if (this.#versions.size >= this.#limits.digestsMax) {
      this.#versions.clear();
      this.#guarded.clear();
    }
    const versions = this.#versions.get(digest) ?? new Map<Buffer, string>();
    this.#versions.set(digest, versions.set(wrapper, wrapped));
    return wrapped;
  }

  /** Has the wrapped versions of a script loaded again, in case SCRIPT FLUSH was run directly on the server. */
  expireWrapped(host: ScriptHost, digest: string): void {
    for (const wrapped of this.#versions.get(digest)?.values() ?? []) {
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
    this.#wrapped.clear();
    this.#wrappedBytes = 0;
    this.#missing.clear();
    this.#seen.clear();
    this.#declaring.clear();
    this.#guarded.clear();
    this.#versions.clear();
    this.#bytes = 0;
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
    this.#put(isWrappedScript(body) ? this.#wrapped : store, digest, body);
    while (this.#bytes > bytesMax) this.#drop(this.#oldest());
  }

  #oldest(): string {
    const wrapped = this.#wrapped;
    // The newest one is about to be sent.
    const hasExcess =
      wrapped.size > 1 && this.#wrappedBytes > this.#limits.bytesMax * WRAPPED_SHARE;
    for (const store of hasExcess ? [wrapped] : [this.#run, this.#loaded, wrapped]) {
      for (const digest of store.keys()) return digest;
    }
    return '';
  }

  #put(store: Map<string, Buffer>, digest: string, body: Buffer): void {
    store.set(digest, body);
    this.#bytes += body.length;
    if (store === this.#wrapped) this.#wrappedBytes += body.length;
  }

  #drop(digest: string): Buffer | null {
    const body = this.#loaded.get(digest) ?? this.#wrapped.get(digest) ?? this.#run.get(digest);
    if (body === undefined) return null;
    if (this.#wrapped.delete(digest)) this.#wrappedBytes -= body.length;
    this.#bytes -= body.length;
    this.#loaded.delete(digest);
    this.#run.delete(digest);
    return body;
  }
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
