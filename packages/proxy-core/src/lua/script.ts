import type { Buffer } from 'node:buffer';
import { analyzeScript, type ScriptFacts } from './script-facts.ts';

/** A client's script. It is analyzed once, when that is first needed. */
export class Script {
  readonly digest: string;
  readonly body: Buffer;
  /** See `forwarding/script-misses.ts`. */
  heldCount = 0;
  missedWithRules: string | null = null;
  #facts: ScriptFacts | null = null;

  constructor(digest: string, body: Buffer) {
    this.digest = digest;
    this.body = body;
  }

  get facts(): ScriptFacts {
    return (this.#facts ??= analyzeScript(this.body));
  }
}
