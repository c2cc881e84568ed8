// Decides what a script call needs before it can be forwarded. A server runs a script's commands without the proxy
// seeing them, so two mechanisms restrict them:
//
// - A mirror enforces the client's permissions (`lua/mirror-rules.ts`).
// - The guard rejects keys of other shards (`lua/script-guard.ts`).

import {
  COMMAND_ID,
  isFunctionCall,
  isScript,
  isScriptText,
  readLowerCaseArg,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import type { Transaction } from '../../session/transaction.ts';
import { readScriptName } from '../../lua/script-name.ts';
import type { Client } from '../../request/context.ts';
import { hashScript } from '../../forwarding/script-loading.ts';
import { canBorrow, classifyKeys, holdsPipeline } from '../../forwarding/script-misses.ts';
import { noteScriptCall } from './spread-scripts.ts';
import { Script } from '../../lua/script.ts';
import type { ScriptFacts } from '../../lua/script-facts.ts';
import { chooseMirror, chooseParts, needsEnvelope } from '../../lua/script-policy.ts';
import { getRemovedCommands } from '../../lua/mirror-rules.ts';
import { isBoundFor } from '../../forwarding/bind-client.ts';
import { needsOrderChecks } from '../../forwarding/command-order.ts';
import { getGuardSlots, getGuardMode, isAnyGuarded } from '../../forwarding/own-slots.ts';
import type { MirrorKind } from '../../protocol/binding.ts';
import { isSharded } from '../../forwarding/shard-slots.ts';

/** Checks whether the client's scripts run as a mirror. In a sharded database, the guard confines a user with all rights. */
export function needsMirror(client: Client): boolean {
  const { context, session } = client;
  // The client has ACL restrictions, or is another proxy that forwards the scripts of a restricted user.
  if (session.acl !== null || session.boundUser !== null) return true;
  // An inherited login gets its rights from the upstream server. A mirror would keep those that are revoked there.
  return !isSharded(client) && context.mirrors.isEnabled && !session.isInherited;
}

/** Checks whether the proxy has to read the client's scripts, so that a digest alone is not enough to run one. */
export function needsSources(client: Client): boolean {
  return needsMirror(client) || (client.session.database === 0 && isAnyGuarded(client.context));
}

/** Returns the mirror for a client's script, or `null` for the proxy's own user. */
export function findMirrorKind(client: Client, facts: ScriptFacts | null): MirrorKind | null {
  const { acl, tenant } = client.session;
  return needsMirror(client) ? chooseMirror(facts, getRemovedCommands(acl, tenant)) : null;
}

/** What the last call of `chooseScriptPath` for a script has found. Returning it would allocate. */
export const chosenScript = { usesDeclaredKeysOnly: false };

/**
 * Returns how the fast path can forward a command to server `target`. It is left to the slow path if its script is
 * unknown, needs a wrapper there, or cannot use the client's current binding.
 */
export function chooseScriptPath(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
  target: number,
): 'unchanged' | 'envelope' | 'slow' {
  if (!isScript(id)) return 'unchanged';
  const { context, session } = client;
  const { scripts, functions, groups } = context;
  // A script may reach other databases, which matters for the order of commands. See `database-order.ts`.
  session.mayCrossDatabases = true;
  const group = groups[target]!;
  const isManaged = context.options.upstream === null;
  // What the analysis of the source has found, or `null` if the proxy lacks the source.
  let facts: ScriptFacts | null;
  let script: Script | null = null;
  let name: string;
  if (isScriptText(id)) {
    // EVAL and EVAL_RO: only a source that was run recently is recognized without hashing it.
    script = scripts.findRun(bytes, scanner.argStart[1]!, scanner.argEnd[1]!);
    if (script === null) return 'slow';
    facts = script.facts;
    name = script.digest;
  } else {
    name = readScriptName(bytes, scanner);
    if (isFunctionCall(id)) {
      facts = functions.getFacts(client, group, name);
      // It may have writes that replicate inexactly.
      if (facts === null && isManaged) return 'slow';
      if (facts?.usesDeclaredKeysOnly === false && canBorrow(client)) return 'slow';
    } else if (group.scripts.has(name)) {
      script = scripts.peek(name);
      facts = script?.facts ?? null;
    } else return 'slow';
  }
  if (facts !== null && context.isStandalone) noteScriptCall(client, name, facts, scanner, bytes);
  // A function's library can be replaced at any time.
  chosenScript.usesDeclaredKeysOnly = facts?.usesDeclaredKeysOnly === true && !isFunctionCall(id);
  const kind = findMirrorKind(client, facts);
  if (!isBoundFor(session, kind)) return 'slow';
  // Without a control password, such a script needs no wrapper for the guard.
  const isPlain =
    facts?.usesDeclaredKeysOnly === true &&
    facts.passesWordCheck &&
    context.options.secrets.control === null;
  const guard = isPlain
    ? 'none'
    : getGuardMode(context, getGuardSlots(client, session.binding, target));
  // `needsOrderChecks` is true if the servers are Redis Cluster nodes.
  const path =
    needsOrderChecks(context.table) && needsEnvelope(id, facts) ? 'envelope' : 'unchanged';
  // Without the source, the call can be forwarded only if it needs neither a mirror nor the guard.
  if (facts === null) return kind === null && guard === 'none' ? path : 'slow';
  if (
    script?.facts.usesDeclaredKeysOnly === false &&
    holdsPipeline(client, script, classifyKeys(context, scanner, bytes))
  )
    return 'slow';
  // Another proxy wraps scripts itself. See `sendScript` for functions.
  if (group.isProxy && !isFunctionCall(id)) return path;
  // `chooseParts` returns the parts of the Lua wrapper that the script needs. 0 means that it needs no wrapper.
  return chooseParts(facts, session.binding.mirror?.user ?? null, guard, isManaged) === 0
    ? path
    : 'slow';
}

/** Parks the client, and returns `true`, if SCRIPT EXISTS must first look up any of its scripts. */
export function parkForScripts(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
): boolean {
  if (id !== COMMAND_ID.SCRIPT_EXISTS) return false;
  // `null` means that all servers need the scripts.
  return client.context.scriptLookup.parkForLookup(client, readDigests(scanner, bytes), null);
}

/** Records the scripts that a queued SCRIPT command refers to. */
export function recordQueuedScripts(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
): void {
  if (id === COMMAND_ID.SCRIPT_LOAD) cacheScriptSource(client, scanner, bytes, 2);
  if (id !== COMMAND_ID.SCRIPT_EXISTS) return;
  for (const digest of readDigests(scanner, bytes)) requireScript(client, digest);
}

/** Records a script that must be loaded before EXEC. */
export function requireScript(client: Client, digest: string): void {
  const { transaction } = client.session;
  if (transaction?.isAborted === false && client.context.scripts.has(digest))
    transaction.scripts.push(digest);
}

/**
 * Returns the script whose source is argument `index`, and caches it. In a transaction, that is deferred until EXEC.
 */
export function cacheScriptSource(
  client: Client,
  scanner: RequestScanner,
  bytes: Buffer,
  index: number,
): Script {
  const { scripts } = client.context;
  const start = scanner.argStart[index] ?? 0;
  const end = scanner.argEnd[index] ?? 0;
  const seen = scripts.findRun(bytes, start, end);
  if (seen !== null) return seen;
  const body = Buffer.from(bytes.subarray(start, end));
  const digest = hashScript(body);
  const { transaction } = client.session;
  if (transaction === null) return scripts.addRun(digest, body);
  if (!transaction.isAborted) transaction.scriptTexts.push(transaction.retain(body));
  return scripts.peek(digest) ?? new Script(digest, body);
}

/** Caches the script sources of a transaction that is being executed. */
export function cacheTransactionScripts({ context }: Client, { scriptTexts }: Transaction): void {
  for (const body of scriptTexts) context.scripts.addRun(hashScript(body), body);
}

function readDigests(scanner: RequestScanner, bytes: Buffer): string[] {
  const digests: string[] = [];
  for (let i = 2; i < scanner.argc; i++) digests.push(readLowerCaseArg(bytes, scanner, i));
  return digests;
}
