// How a script is confined. The client's proxy chooses the mirror, and the proxy that sends the call to a server
// chooses the wrapper.
//
// Invariant: `chooseParts` is safe for any mirror. So it does not matter which proxy has chosen that, or when.
//
// See `mirror-rules.ts` and `wrapper.ts`. The word check finds names through which a script could reach global state.
import { isFunctionCall } from '@undermoon/commands';
import type { MirrorKind, ScriptUser } from '../protocol/binding.ts';
import { readsAllKeys } from './mirror-rules.ts';
import { BUILT_IN, type ScriptFacts } from './script-facts.ts';

/** The parts of the wrapper. A script that needs none runs as it is. */
export const PART = {
  /** Adds the prefixes of a tenant. */
  PREFIX: 1,
  /** Keeps a script in database 0 away from other servers' keys, reserved names and other databases. */
  GUARD: 2,
  /** Hides the global table and the settings of the interpreter. */
  SANDBOX: 4,
  /** Checks the commands that only the sandbox mirror has. */
  ACCESS: 8,
  /** Modifies `ACCESS` for a user who may read every key. */
  READS_ALL_KEYS: 16,
  /** Replicates the writes that Redis itself replicates inexactly. */
  EXACT_WRITES: 32,
  /** Returns the script's writes along with its result. */
  LOG_WRITES: 64,
  /** Undoes the script's writes if the guard stops it. The following modify it. */
  UNDO: 128,
  /** The script's user may lack some commands of the undo. */
  RESTRICTED: 256,
  /** See `ScriptFacts.ignoresReplies`. */
  IGNORES_REPLIES: 512,
  /** The script is refused rather than going on after a write that cannot be undone. */
  SAVES_ALL: 1024,
} as const;

/** Which scripts need the guard on a server. 'undeclared' means those that seem to use keys outside `KEYS`. */
export type GuardMode = 'none' | 'undeclared' | 'all';

/**
 * Chooses the strict mirror if ACL rules alone can confine the script. The sandbox mirror allows more commands, whose
 * arguments the wrapper checks.
 * @param facts `null` if the source is not known yet.
 * @param removedGroups The groups of commands that the user's strict mirror lacks.
 */
export function chooseMirror(facts: ScriptFacts | null, removedGroups: number): MirrorKind {
  const isStrict = facts?.passesWordCheck === true && (facts.commandGroups & removedGroups) === 0;
  return isStrict ? 'strict' : 'sandbox';
}

/**
 * Returns the bit set of `PART` that a script needs.
 * @param user Whose mirror runs it, or `null` for the proxy's own user.
 * @param isManaged True if the proxy is responsible for the server's replicas, which it is not in upstream mode.
 */
export function chooseParts(
  facts: ScriptFacts,
  user: ScriptUser | null,
  guard: GuardMode,
  isManaged = false,
): number {
  if (facts === BUILT_IN && user === null) return 0;
  let parts = isManaged && facts.namesInexactWrite ? PART.EXACT_WRITES : 0;
  if (guard === 'all' || (guard === 'undeclared' && !facts.usesDeclaredKeysOnly))
    parts |= PART.GUARD;
  // Without a mirror and a guard, the script has all of the proxy's rights anyway.
  if (!facts.passesWordCheck && (user !== null || guard !== 'none')) parts |= PART.SANDBOX;
  if (user === null) return parts;
  if (user.tenant !== null) parts |= PART.PREFIX;
  if (user.kind === 'sandbox')
    parts |= PART.ACCESS | (readsAllKeys(user) ? PART.READS_ALL_KEYS : 0);
  return parts;
}

/**
 * Returns the parts that a guarded script needs on a server that lacks some slots.
 * @param isLikelyToMiss True if the script is known to use keys of several shards.
 */
export function chooseUndoParts(
  facts: ScriptFacts,
  user: ScriptUser | null,
  isLikelyToMiss: boolean,
): number {
  if (facts.usesDeclaredKeysOnly) return 0;
  return (
    PART.UNDO |
    (user === null ? 0 : PART.RESTRICTED) |
    (facts.ignoresReplies ? PART.IGNORES_REPLIES : 0) |
    (isLikelyToMiss ? PART.SAVES_ALL : 0)
  );
}

/**
 * Checks whether a call for a Redis Cluster node needs the envelope (`peers/script-envelope.ts`). A function always
 * does, because its library can be replaced at any time.
 * @param facts `null` if the source is unknown, or if the script is wrapped.
 */
export function needsEnvelope(id: number, facts: ScriptFacts | null): boolean {
  return facts === null || facts.mayForgeErrors || isFunctionCall(id);
}
