import type { Buffer } from 'node:buffer';
import type { KeyPlacement } from '@undermoon/slots';
import { analyzeScript, type ScriptFacts } from './script-facts.ts';

/** Whether the keys of a call are likely to be in one slot. */
export type Keys = 'together' | 'apart';

/** A client's script. It is analyzed once, when that is first needed. */
export class Script {
  readonly digest: string;
  readonly body: Buffer;
  /** See `forwarding/script-misses.ts`. */
  trial: ({ readonly placement: KeyPlacement } & Record<Keys, number>) | null = null;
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
