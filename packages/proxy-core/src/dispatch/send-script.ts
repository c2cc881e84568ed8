// The slow path of EVAL, EVALSHA and FCALL. A script runs inside the server, beyond the proxy's checks, so two things
// limit what it can reach:
//
// - A mirror enforces the client's permissions. See `backend/mirrored-users.ts`.
// - The guard enforces the server's slots. See `lua/script-guard.ts`.
//
// Which of them a script needs depends on its facts: what a scan of its source has found. See `lua/script-policy.ts`.
import { isFunctionCall, isScriptCall, isScriptText, SLOT_NONE } from '@undermoon/commands';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { replyAsync } from '../request/reply-async.ts';
import { needsAllShards, runKeyless, type ScriptCall } from '../commands/scripts/guarded-call.ts';
import {
  cacheScriptSource,
  findMirrorKind,
  needsMirror,
  requireScript,
} from '../commands/scripts/script-calls.ts';
import { holdScript } from '../commands/scripts/held-call.ts';
import { canBorrow, classifyKeys, countHeld, holdsPipeline } from '../forwarding/script-misses.ts';
import { noteScriptCall } from '../commands/scripts/spread-scripts.ts';
import { queueForwarded } from '../commands/transactions/queue-commands.ts';
import { bindForScript, getScriptUser } from '../forwarding/bind-client.ts';
import {
  needsOrderChecks,
  parkForEarlierCommands,
  parkForReplies,
} from '../forwarding/command-order.ts';
import { forwardOne } from '../forwarding/forward-run.ts';
import { getGuardMode, getGuardSlots } from '../forwarding/own-slots.ts';
import { NO_SCRIPT } from '../forwarding/prepare-scripts.ts';
import { parkForTable } from '../forwarding/park-for-table.ts';
import { encodeScriptCall, releaseScriptCall, replaceScript } from '../forwarding/wrap-call.ts';
import type { Script } from '../lua/script.ts';
import type { ScriptFacts } from '../lua/script-facts.ts';
import { ONE_SHARD_ONLY } from '../lua/script-guard.ts';
import { readScriptName } from '../lua/script-name.ts';
import { chooseParts, type GuardMode, needsEnvelope, PART } from '../lua/script-policy.ts';
import { forwardScript, getScriptConnection } from '../peers/script-envelope.ts';
import type { MirrorKind } from '../protocol/binding.ts';
import { errorReply } from '../protocol/replies.ts';
import type { Progress } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { rejectCommand } from './validate-command.ts';

const REPLY_NO_SCRIPT = errorReply(NO_SCRIPT);
const REPLY_ONE_SHARD = errorReply(`ERR ${ONE_SHARD_ONLY}`);

/** The code that a call runs. */
interface Callee {
  /** `null` for an unknown digest, and for a function that is called as it is. */
  readonly script: Script | null;
  /** `null` if the source is unknown. */
  readonly facts: ScriptFacts | null;
}

/** Sends or queues a script or function call that has passed all other checks. */
export function sendScript(client: Client, call: ScriptCall, slot: number): Progress {
  const { context, session } = client;
  const { transaction, binding } = session;
  const { id, target } = call;
  const group = context.groups[target];
  if (group === undefined) throw new RangeError(`there is no server ${target}`);
  const slots = getGuardSlots(client, binding, target);
  // A keyless script in database 0 may end up on any server. '' stands for slots that are not known yet, whereas `null`
  // would mean that no guard is needed.
  // So may a function in a transaction, and its shard must then be able to store it as a script.
  const mayMove =
    call.isKeyless ||
    (isFunctionCall(id) && transaction?.canBeSplit === true && binding.slot === null);
  const guard = getGuardMode(context, slots ?? (mayMove && context.servers.length > 1 ? '' : null));
  const callee = findCallee(client, call, group, guard);
  if (callee === 'parked') return 'parked';
  const { script, facts } = callee;
  if (facts !== null) {
    const { scanner, span } = call;
    const name =
      script !== null && isScriptText(id) ? script.digest : readScriptName(span.bytes, scanner);
    noteScriptCall(client, name, facts, scanner, span.bytes);
  }
  // `null` if the script needs no mirror, and runs as the proxy's own user.
  const kind = findMirrorKind(client, facts);
  const isGuarded =
    facts === null ? guard !== 'none' : (chooseParts(facts, null, guard) & PART.GUARD) !== 0;
  // The script may access undeclared keys, whose slots could be in a handover.
  if (isGuarded && parkForTable(client)) return 'parked';
  // If the source shows that the guard would stop the script for keys of other shards, do not start it.
  if (isGuarded && script !== null && needsAllShards(client, locate(client, call), script))
    return reject(client, id, REPLY_ONE_SHARD);
  if (transaction !== null) return queueScript(client, call, { script, kind, slot });
  // Without its source, the script cannot be confined, even if the server has it. NOSCRIPT makes the client send it.
  if (facts === null && (kind !== null || slots !== null))
    return reject(client, id, REPLY_NO_SCRIPT);
  const held = findHeldScript(client, call, group, script);
  if (held !== null && parkForReplies(client)) return 'parked';
  // Switch the client to the backend connections of the user that runs the script.
  const error = bindForScript(client, kind);
  if (error !== null) return error === 'parked' ? error : reject(client, id, error);
  if (held !== null) countHeld(held, classifyKeys(context, call.scanner, call.span.bytes));
  // Without declared keys, the right server is found by trial.
  if (isGuarded && call.isKeyless) {
    if (parkForEarlierCommands(client)) return 'parked';
    const finish = held && holdScript(client, call.span, held);
    replyAsync(client, runKeyless(client, call, script).then(finish));
    return 'done';
  }
  const connection = getScriptConnection(client, group, slot);
  const sent = encodeScriptCall(client, call, script, { group, connection, target });
  session.heldScript = held && holdScript(client, call.span, held);
  // For a Redis Cluster node, the script may need MULTI … EXEC around it. See `peers/script-envelope.ts`.
  if (needsOrderChecks(context.table))
    forwardScript(client, connection, sent, needsEnvelope(id, sent === call.span ? facts : null));
  else forwardOne(client, sent, target, slot);
  releaseScriptCall(client, call, sent);
  if (client.pendingReplies === 0) session.heldScript = null;
  else if (held !== null) client.holdInput();
  return 'done';
}

/** Returns the script of a call that is to run again if it misses keys of other shards. */
function findHeldScript(
  client: Client,
  { scanner, span, id, isKeyless }: ScriptCall,
  group: BackendGroup,
  known: Script | null,
): Script | null {
  let script = known;
  // Another proxy gets a function by its name.
  if (script === null && isFunctionCall(id) && canBorrow(client)) {
    const { functions } = client.context;
    const name = readScriptName(span.bytes, scanner);
    if (functions.getFacts(client, group, name)?.usesDeclaredKeysOnly === false)
      script = functions.convert(client, group, name);
  }
  if (script === null || script.facts.usesDeclaredKeysOnly) return null;
  // The input waits for a script without keys anyway.
  if (isKeyless) return canBorrow(client) ? script : null;
  const keys = classifyKeys(client.context, scanner, span.bytes);
  return holdsPipeline(client, script, keys) ? script : null;
}

/** Finds the script or function of a call. Returns 'parked' if the client was parked while the source is looked up. */
function findCallee(
  client: Client,
  { scanner, span, id }: ScriptCall,
  group: BackendGroup,
  guard: GuardMode,
): Callee | 'parked' {
  const { scripts, scriptLookup } = client.context;
  // EVAL has the source as argument 1. The other calls have a digest or a function name there.
  if (isScriptText(id)) return toCallee(cacheScriptSource(client, scanner, span.bytes, 1));
  const name = readScriptName(span.bytes, scanner);
  if (isFunctionCall(id)) return findFunction(client, group, name, guard);
  return scriptLookup.parkForLookup(client, [name], group) ? 'parked' : toCallee(scripts.get(name));
}

/**
 * Finds the callee of FCALL. A function cannot be wrapped, so one that needs a wrapper runs as an equivalent script.
 * Any other is called by name, although its library may be replaced meanwhile. That gains an attacker nothing: whoever
 * can replace a library already controls the code that other users call.
 */
function findFunction(
  client: Client,
  group: BackendGroup,
  name: string,
  guard: GuardMode,
): Callee | 'parked' {
  const { context, session } = client;
  const { functions } = context;
  const isManaged = context.options.upstream === null;
  const isUnconfined = !needsMirror(client) && guard === 'none';
  if (isUnconfined && !isManaged) return toCallee(null);
  if (functions.parkForLookup(client, group)) return 'parked';
  const facts = functions.getFacts(client, group, name);
  if (isUnconfined && facts?.namesInexactWrite !== true) return toCallee(null);
  const user = getScriptUser(session, findMirrorKind(client, facts));
  // The mirror of a transaction is not known before EXEC, and neither is its server.
  const isOpen = user !== null && session.transaction !== null;
  // 0 means that the function needs no part of the wrapper.
  if (facts !== null && !isOpen && chooseParts(facts, user, guard, isManaged) === 0)
    return { script: null, facts };
  return toCallee(functions.convert(client, group, name));
}

function toCallee(script: Script | null): Callee {
  return { script, facts: script?.facts ?? null };
}

/**
 * Returns the call with its real target: a keyless script in a transaction runs on the server of the other commands.
 */
function locate({ context, session }: Client, call: ScriptCall): ScriptCall {
  const slot = session.transaction?.slot ?? SLOT_NONE;
  if (!call.isKeyless || slot === SLOT_NONE) return call;
  return { ...call, target: context.table.slots[slot] ?? 0 };
}

/** Queues a call in the open transaction. It is wrapped only when the transaction is sent. See `prepareScripts`. */
function queueScript(
  client: Client,
  call: ScriptCall,
  { script, kind, slot }: { script: Script | null; kind: MirrorKind | null; slot: number },
): Progress {
  const { transaction } = client.session;
  const { id, span } = call;
  // Fails if mirrors are disabled.
  const error = kind === null ? null : client.context.mirrors.check();
  if (error !== null) return reject(client, id, error);
  if (transaction !== null) {
    transaction.hasScripts = true;
    // The whole transaction runs as one mirror, which must be the sandbox if any of its scripts needs that. A sandbox
    // mirror allows more commands than a strict one, and relies on the wrapper to check them.
    if (transaction.mirrorKind !== 'sandbox') transaction.mirrorKind = kind;
  }
  // The script of an EVALSHA must be loaded into the server before EXEC.
  if (script !== null && isScriptCall(id)) requireScript(client, script.digest);
  const queued =
    script !== null && isFunctionCall(id) ? replaceScript(client, call, script.body) : span;
  queueForwarded(client, id, queued, slot);
  releaseScriptCall(client, call, queued);
  return 'done';
}

function reject(client: Client, id: number, error: Buffer): Progress {
  rejectCommand(client, id, error);
  return 'done';
}
