// Scripts cannot share code on a server, so each one that contains the wrapper costs tens of kilobytes there. A script
// therefore starts as an argument of a shared runner, which compiles it on every call. It gets its own copy of the
// wrapper once that has cost enough, which a script with values in its text never does.
//
// `parts` selects the wrapper's features, as a bit set of `PART`.
import { Buffer } from 'node:buffer';
import type { CommandFrame } from '@undermoon/commands';
import { readDigest } from './script-name.ts';
import type { Script } from './script.ts';
import { avoidTailCalls, findCalledFunction, findCodeStart } from './script-text.ts';
import { buildInline, buildRunner } from './wrapper.ts';
import { startsWith } from '../protocol/reserved-names.ts';
import { copyToRetain } from '../protocol/retained-memory.ts';

/** The size of source that the runner compiles for a script before that gets its own wrapper. */
const COMPILED_BYTES_MAX = 65_536;
/** The fixed cost of a call through the runner, as a size of source. */
const CALL_BYTES = 512;
/** There is one runner for each set of parts and each shebang line. */
const RUNNERS_MAX = 64;
const ORIGIN = /^(undermoon-\w+-)(inline|runner):([\da-f]{40})/;

/** The number of arguments that the wrapper takes: the slots, the two prefixes and the origin. */
export const WRAPPER_ARGUMENTS = 4;

interface WrapperText {
  /** The text for EVAL. */
  readonly text: Buffer;
  /**
   * The text for SCRIPT LOAD, which differs by a final line break. Servers may evict a script that has first arrived
   * with EVAL, even if it is loaded later.
   */
  readonly loadedText: Buffer;
  /** The SHA-1 of `loadedText`, for EVALSHA. */
  readonly digest: string;
}

export interface WrappedScript extends WrapperText {
  /** The runner's argument, which precedes those of the wrapper, or `null` if the text contains the script. */
  readonly source: Buffer | null;
  /** The last argument. It has the digest of the client's script, and the name of its function if it stands for one. */
  readonly origin: string;
}

interface Usage {
  /** What the script's calls through the runner have cost so far. See `COMPILED_BYTES_MAX`. */
  compiledBytes: number;
  /** The copies of the script with their own wrapper, by the bit set of `PART`. */
  readonly inline: Map<number, WrappedScript>;
}

/** Builds and caches the wrapped forms of scripts. */
export class WrappedScripts {
  readonly #bytesMax: number;
  readonly #hash: (text: Buffer) => string;
  /** The start of every origin. The form (`inline:` or `runner:`) and the digest follow. */
  readonly #prefix: string;
  /** The size of all scripts with their own wrapper since the last `clear`. */
  #bytes = 0;
  #usages = new WeakMap<Script, Usage>();
  /** The runners, by their parts and shebang line. */
  readonly #runners = new Map<string, WrapperText>();

  /**
   * @param bytesMax The total size of the scripts with their own wrapper, at which all start again.
   * @param secret Random letters and digits. They tell a wrapped call from a client's own, whose last argument can be
   * any text.
   */
  constructor(bytesMax: number, hash: (text: Buffer) => string, secret: string) {
    this.#prefix = `undermoon-${secret}-`;
    this.#hash = hash;
    this.#bytesMax = bytesMax;
  }

  /** Returns what to send for one call of a script. */
  wrap(script: Script, parts: number): WrappedScript {
    const usage: Usage = this.#usages.get(script) ?? { compiledBytes: 0, inline: new Map() };
    return usage.inline.get(parts) ?? this.#build(script, parts, usage);
  }

  /**
   * Reads the last argument of a call. Returns `null` unless it is an `origin` from `wrap`. `digest` is that of the
   * client's script, and `hasSource` means that the call has the runner's extra argument.
   */
  parseOrigin(argument: string): { digest: string; hasSource: boolean } | null {
    const [, prefix, form, digest = ''] = ORIGIN.exec(argument) ?? [];
    return prefix === this.#prefix ? { digest, hasSource: form === 'runner' } : null;
  }

  /** Like the `digest` of `parseOrigin`, for a scanned call, and without allocating. */
  readDigest(bytes: Buffer, { argc, argStart, argEnd }: CommandFrame): string | null {
    const start = argStart[argc - 1] ?? 0;
    const isWrapped = startsWith(this.#prefix, bytes, start, argEnd[argc - 1] ?? 0);
    return isWrapped ? readDigest(bytes, start + this.#prefix.length + 'inline:'.length) : null;
  }

  clear(): void {
    this.#usages = new WeakMap();
    this.#bytes = 0;
  }

  #build(script: Script, parts: number, usage: Usage): WrappedScript {
    const { body, digest, facts } = script;
    const start = findCodeStart(body);
    const shebang = body.toString('latin1', 0, start);
    const code = body.toString('latin1', start);
    // A tail call to the wrapper's `redis.call` would lose the script's line number in errors.
    const source = avoidTailCalls(code, facts.tailCalls);
    // Set if the script was converted from an FCALL.
    const name = findCalledFunction(source);
    const label = name === undefined ? digest : `${digest}:${name}`;
    const isInline = usage.compiledBytes >= COMPILED_BYTES_MAX && body.length < this.#bytesMax;
    if (isInline && this.#bytes > this.#bytesMax) this.clear();
    this.#usages.set(script, usage);
    if (isInline) {
      const text = this.#createText(shebang + buildInline(parts, source, facts));
      const wrapped = {
        ...text,
        source: null,
        origin: `${this.#prefix}inline:${label}`,
      };
      usage.inline.set(parts, wrapped);
      // The name is a substring, which keeps the source alive.
      this.#bytes += text.loadedText.length + (name === undefined ? 0 : source.length);
      return wrapped;
    }
    usage.compiledBytes += body.length + CALL_BYTES;
    // A blank line replaces the shebang, so that the line numbers in errors stay the same.
    const argument = Buffer.from(shebang === '' ? source : `\n${source}`, 'latin1');
    const runner = this.#getRunner(parts, shebang);
    return { ...runner, source: argument, origin: `${this.#prefix}runner:${label}` };
  }

  #getRunner(parts: number, shebang: string): WrapperText {
    const key = `${parts}${shebang}`;
    const runner = this.#runners.get(key) ?? this.#createText(shebang + buildRunner(parts));
    if (this.#runners.size >= RUNNERS_MAX) this.#runners.clear();
    // The line comes from a client, and valid ones are short.
    if (shebang.length < CALL_BYTES) this.#runners.set(key, runner);
    return runner;
  }

  #createText(code: string): WrapperText {
    const loadedText = copyToRetain(Buffer.from(`${code}\n`, 'latin1'));
    return { text: loadedText.subarray(0, -1), loadedText, digest: this.#hash(loadedText) };
  }
}
