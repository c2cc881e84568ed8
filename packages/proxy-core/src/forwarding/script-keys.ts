import { isScriptText } from '@undermoon/commands';
import type { Call } from '../backend/lock-rules.ts';
import type { ScriptCache } from '../lua/script-cache.ts';
import { analyzeScript } from '../lua/script-facts.ts';
import { COMPARE } from '../protocol/compressed-arguments.ts';
import { KEYED_WRITE_SCRIPTS } from './exact-writes.ts';

/** The proxy's own scripts that stand for a client's command. */
const OWN_SCRIPTS: ReadonlySet<string> = new Set([COMPARE, ...KEYED_WRITE_SCRIPTS]);

/** Checks whether a call uses only the keys in `KEYS`, from the cache or else from its text. */
export function analyzeKeys(scripts: ScriptCache, { id, bytes, scanner }: Call): boolean {
  if (scripts.findCalled(id, bytes, scanner)?.facts.usesDeclaredKeysOnly === true) return true;
  if (!isScriptText(id)) return false;
  const body = bytes.subarray(scanner.argStart[1], scanner.argEnd[1]);
  if (OWN_SCRIPTS.has(String(body))) return true;
  return (
    scripts.findCalled(id, bytes, scanner) === null && analyzeScript(body).usesDeclaredKeysOnly
  );
}
