import type { Buffer } from 'node:buffer';
import { guardedScript, usesDeclaredKeysOnly } from './script-guard.ts';

/** Longer scripts are not compared with earlier ones. */
const SEEN_BYTES_MAX = 65_536;

/** A server that scripts are loaded into. */
export interface ScriptHost {
  /** The digests of the scripts that it surely has. */
  readonly scripts: Set<string>;
}

export interface ScriptCacheLimits {
  /** How many bytes of scripts are kept. */
  readonly bytesMax: number;
  /** How many digests are remembered as loaded into each server, and how many as missing. */
  readonly digestsMax: number;
  /** For how long a digest counts as missing. */
  readonly missingMs: number;
}

/**
 * The scripts that clients have loaded or run through this proxy. They are kept because a server may lack them after
 * a restart, a failover, or when a client uses another proxy. If there is no more room, scripts that were only run
 * with EVAL go first, then those that were not used for the longest time.
 */
export class ScriptCache {
  readonly #limits: ScriptCacheLimits;
  #bytes = 0;
  readonly #run = new Map<string, Buffer>();
  readonly #loaded = new Map<string, Buffer>();
  /**
   * Digests that no proxy knew, and until when nobody is asked for them again. They are in the order of these times.
   */
  readonly #missing = new Map<string, number>();
  readonly #seen = new SeenScripts();
  /** Scripts among them that use only the keys that they are given. */
  readonly #declaring = new SeenScripts();
  /** For each digest, that of the same script with a guard in front; '': it needs no guard. */
  readonly #guarded = new Map<string, string>();

  constructor(limits: ScriptCacheLimits) {
    this.#limits = limits;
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

  /** Returns a script if it is kept here. It then counts as just used. */
  bodyOf(digest: string): Buffer | null {
    const body = this.#loaded.get(digest) ?? this.#run.get(digest);
    if (body === undefined) return null;
    this.#drop(digest);
    this.#put(this.#loaded, digest, body);
    return body;
  }

  /** Keeps a script that was loaded, unless it is larger than the whole cache. */
  add(digest: string, body: Buffer): void {
    if (this.bodyOf(digest) === null) this.#keep(this.#loaded, digest, body);
  }

  /** Keeps a script that was run with EVAL. */
  addRun(digest: string, body: Buffer): void {
    if (body.length <= SEEN_BYTES_MAX && !this.#seen.has(body, 0, body.length)) {
      this.#seen.add(body);
      if (usesDeclaredKeysOnly(body)) this.#declaring.add(body);
    }
    if (!this.has(digest)) this.#keep(this.#run, digest, body);
  }

  /** Whether the script `bytes[start, end)` was run a short while ago, so that nothing needs to be done. */
  wasRun(bytes: Buffer, start: number, end: number): boolean {
    return this.#seen.has(bytes, start, end);
  }

  /** Whether the script is known to use only the keys that it is given. */
  isDeclaring(bytes: Buffer, start: number, end: number): boolean {
    return this.#declaring.has(bytes, start, end);
  }

  /** The same for a digest. `guardedOf` has to be called first. */
  needsNoGuard(digest: string): boolean {
    return this.#guarded.get(digest) === '';
  }

  /**
   * The digest of the script with a guard in front. That script is also kept. '': it needs no guard. Null: the script
   * is not known here. `digestOf`: computes digests.
   */
  guardedOf(digest: string, digestOf: (body: Buffer) => string): string | null {
    const known = this.#guarded.get(digest);
    if (known === '' || (known !== undefined && this.has(known))) return known;
    const body = this.bodyOf(digest);
    if (body === null) return null;
    const text = usesDeclaredKeysOnly(body) ? null : guardedScript(body);
    const guarded = text === null ? '' : digestOf(text);
    if (text !== null) this.add(guarded, text);
    if (this.#guarded.size >= this.#limits.digestsMax) this.#guarded.clear();
    this.#guarded.set(digest, guarded);
    return guarded;
  }

  /** Forgets a text that has turned out not to be a valid script. */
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
    this.#bytes = 0;
  }

  /**
   * Returns a script if it is kept here and the server does not have it. From then on the server counts as having it.
   */
  missingAt(host: ScriptHost, digest: string): Buffer | null {
    if (host.scripts.has(digest)) return null;
    const body = this.bodyOf(digest);
    if (body !== null) this.markLoaded(host, digest);
    return body;
  }

  markLoaded({ scripts }: ScriptHost, digest: string): void {
    // Then some scripts are loaded once more than needed, which does no harm.
    if (scripts.size >= this.#limits.digestsMax) scripts.clear();
    scripts.add(digest);
  }

  /** Remembers that no proxy knows this script. */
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
   * Whether nothing more needs to be found out about a script. `host`: the server that is to run it. Null: the text
   * of the script is needed, even if the servers have it.
   */
  isSettled(host: ScriptHost | null, digest: string, nowMs: number): boolean {
    if (host?.scripts.has(digest) === true || this.has(digest)) return true;
    return (this.#missing.get(digest) ?? 0) > nowMs;
  }

  #keep(among: Map<string, Buffer>, digest: string, body: Buffer): void {
    const { bytesMax } = this.#limits;
    if (body.length > bytesMax) return;
    this.#missing.delete(digest);
    this.#put(among, digest, body);
    while (this.#bytes > bytesMax) this.#drop(this.#oldest());
  }

  #oldest(): string {
    for (const digest of this.#run.keys()) return digest;
    for (const digest of this.#loaded.keys()) return digest;
    return '';
  }

  #put(among: Map<string, Buffer>, digest: string, body: Buffer): void {
    among.set(digest, body);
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

const PLACES = 64;

/**
 * Remembers the texts of the last scripts, so that a known text is recognised without computing its digest. Each text
 * has one place, and a later text with the same place replaces it.
 */
export class SeenScripts {
  readonly #places: (Buffer | null)[] = Array.from({ length: PLACES }, () => null);

  /** Whether `bytes[start, end)` was added and not replaced since. */
  has(bytes: Buffer, start: number, end: number): boolean {
    const seen = this.#places[placeOf(bytes, start, end)] ?? null;
    if (seen === null || seen.length !== end - start) return false;
    return bytes.compare(seen, 0, seen.length, start, end) === 0;
  }

  /** Adds a text, which is kept, not copied. */
  add(body: Buffer): void {
    this.#places[placeOf(body, 0, body.length)] = body;
  }

  clear(): void {
    this.#places.fill(null);
  }
}

/**
 * The place depends on the length and on some bytes in the middle, because the scripts of one program often begin and
 * end in the same way.
 */
function placeOf(bytes: Buffer, start: number, end: number): number {
  const length = end - start;
  let hash = length;
  for (let i = 1; i < 8; i++) hash = (hash * 31 + (bytes[start + ((length * i) >> 3)] ?? 0)) | 0;
  return (hash ^ (hash >>> 8)) & (PLACES - 1);
}
