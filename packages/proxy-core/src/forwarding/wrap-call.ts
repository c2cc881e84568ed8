// Gives a script call the form that its backend needs. Only a call for a server is wrapped: another proxy gets the
// client's own command, and learns its user from UMCTL BIND on that connection.
//
// EVALSHA stays a call by digest. Every other call carries its source, because its client does not expect NOSCRIPT.
//
// The wrapper is Lua code around the client's script. Its parts include the guard, which rejects keys outside the
// server's slots. It gets the slots and the tenant's prefixes as extra arguments after those of the client.
import { Buffer } from 'node:buffer';
import { COMMAND_ID, isFunctionCall, isScriptCall } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { Script } from '../lua/script.ts';
import {
  ALL_SLOTS,
  CLUSTER_MARK,
  HAS_COPIES,
  RETURNS_COPIES,
  WHOLE_NODE,
} from '../lua/script-guard.ts';
import { readScriptName } from '../lua/script-name.ts';
import { chooseParts, chooseUndoParts, PART } from '../lua/script-policy.ts';
import { WRAPPER_ARGUMENTS } from '../lua/wrapped-scripts.ts';
import { Block, LINE_BYTES_MAX } from '../protocol/block-pool.ts';
import type { Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { isInCluster } from '../request/routes.ts';
import { isPeerProxy } from './escaped-errors.ts';
import { getGuardMode, confinesDatabases, getGuardSlots } from './own-slots.ts';
import { ensureScriptLoaded } from './script-loading.ts';
import { hasMissed } from './script-misses.ts';
import { ARRAY_MARKER, BULK_MARKER } from '../protocol/resp-bytes.ts';

const CRLF = Buffer.from('\r\n');

/** A command that runs a script or a function, and the scanner that is positioned on it. */
export interface ScannedCall {
  readonly scanner: RequestScanner;
  readonly span: Span;
  readonly id: number;
}

export interface ScriptRoute {
  readonly group: BackendGroup;
  /** The call must be sent on it next, because its script may be loaded first. */
  readonly connection: BackendConnection;
  /** The index of `group` in the client's context. If it is negative, the guard allows only the first key's slot. */
  readonly target: number;
  /** A random suffix for the guard's slots. The guard repeats it in its error, so a script cannot forge that error. */
  readonly nonce?: string;
  /** Sends the source even for EVALSHA. A transaction needs that, because NOSCRIPT would fail only a part of it. */
  readonly needsText?: boolean;
}

/**
 * Returns the command to send for a call. Pass it to `releaseScriptCall` afterwards.
 * @param script What the call runs, or `null` if it is known to need no wrapper. For a function, the equivalent script.
 */
export function encodeScriptCall(
  client: Client,
  call: ScannedCall,
  script: Script | null,
  route: ScriptRoute,
): Span {
  const { context } = client;
  const { group, connection } = route;
  // The user whose rights confine scripts on this connection, or `null` if it has the proxy's own login.
  const user = connection.binding.mirror?.user ?? null;
  const slots = encodeGuardArgument(client, route);
  // A backend that `confinesScripts` is another proxy, which wraps the script itself.
  const mayWrap = script !== null && !connection.options.kind.confinesScripts;
  const isManaged = context.options.upstream === null;
  // A bit set of the wrapper's parts that this call needs. With 0, the script runs unwrapped.
  let parts = mayWrap
    ? chooseParts(script.facts, user, getGuardMode(context, slots), isManaged) |
      (route.nonce === RETURNS_COPIES ? PART.LOG_WRITES : 0)
    : 0;
  if (script === null || parts === 0) {
    // EVALSHA needs its script on the server. A function that has been converted to a script is sent as EVAL.
    if (isScriptCall(call.id))
      ensureScriptLoaded(client, group, connection, readScriptName(call.span.bytes, call.scanner));
    return script !== null && isFunctionCall(call.id)
      ? replaceScript(client, call, script.body)
      : call.span;
  }
  if ((parts & PART.GUARD) !== 0 && slots?.startsWith(ALL_SLOTS) === false) {
    const hasCopies = route.nonce?.startsWith(HAS_COPIES) === true;
    parts |= chooseUndoParts(script.facts, user, hasCopies || hasMissed(context, script));
  }
  // `text` is for EVAL, and `loadedText` for SCRIPT LOAD. If they are a shared runner that does not contain the script,
  // `source` passes it as one more argument. `origin` identifies the client's script, in case the call is resent.
  const { text, loadedText, digest, source, origin } = context.scripts.wrapped.wrap(script, parts);
  const isByDigest = isScriptCall(call.id) && route.needsText !== true;
  if (isByDigest) ensureScriptLoaded(client, group, connection, digest, loadedText);
  const { keyPrefix = '', channelPrefix = '' } = user?.tenant ?? {};
  const extra = [source ?? '', slots ?? '', keyPrefix, channelPrefix, origin];
  return replaceScript(
    client,
    call,
    isByDigest ? digest : text,
    source === null ? extra.slice(-WRAPPER_ARGUMENTS) : extra,
  );
}

/** Returns the result of `encodeScriptCall` to the block pool, if it came from there. */
export function releaseScriptCall({ context }: Client, call: ScannedCall, sent: Span): void {
  if (sent !== call.span && sent instanceof Block) context.loop.arena.blocks.release(sent);
}

/** Like `encodeScriptCall`, for a caller that keeps the command. */
export function copyScriptCall(
  client: Client,
  call: ScannedCall,
  script: Script | null,
  route: ScriptRoute,
): Buffer {
  const sent = encodeScriptCall(client, call, script, route);
  const command = Buffer.from(sent.bytes.subarray(sent.start, sent.end));
  releaseScriptCall(client, call, sent);
  return command;
}

/**
 * Checks whether the client expects KEYS to cover only the server `target`, as a node of Redis Cluster does. After a
 * failover, a node can have two servers. Another proxy's clients expect the whole cluster.
 */
export function isWholeNode(client: Client, target: number): boolean {
  const { servers, groups } = client.context;
  const isOnlyServer = servers.length === 1 && servers[0] === groups[target];
  return isOnlyServer && isInCluster(client) && !isPeerProxy(client);
}

/**
 * Encodes what the Lua guard needs to know: the server's slots, whether it is the client's whole node, the cluster's
 * name, and the nonce.
 * @returns `null` if no script needs the guard on this route.
 */
export function encodeGuardArgument(
  client: Client,
  { connection, target, nonce = '' }: ScriptRoute,
): string | null {
  const { context } = client;
  const slots = getGuardSlots(client, connection.binding, target);
  if (slots === null) return null;
  // A server with all slots counts as the whole node too, unless scripts must stay in their database.
  const isAll = slots === ALL_SLOTS && !confinesDatabases(context.options);
  const { clusterName } = context.table;
  const isNamed = slots !== ALL_SLOTS && clusterName !== null && context.options.upstream === null;
  const cluster = isNamed ? CLUSTER_MARK + clusterName : '';
  return slots + (isAll || isWholeNode(client, target) ? WHOLE_NODE : '') + cluster + nonce;
}

/**
 * Copies a call with another script, given by its digest (a string) or its text (a buffer), and with further arguments.
 */
export function replaceScript(
  { context }: Client,
  { scanner, span, id }: ScannedCall,
  script: string | Buffer,
  extra: readonly (string | Buffer)[] = [],
): Block {
  // The arguments after the script (the key count, keys and values) are copied as they are.
  const restStart = (scanner.argEnd[1] ?? 0) + CRLF.length;
  // An upper bound, with room for the array header, the command name, and the framing of each new argument.
  let size = (6 + 2 * extra.length) * LINE_BYTES_MAX + script.length + span.end - restStart;
  for (const argument of extra) size += argument.length;
  const out = context.loop.arena.blocks.acquire(size);
  out.appendLine(ARRAY_MARKER, scanner.argc + extra.length);
  const isReadOnly =
    id === COMMAND_ID.EVAL_RO || id === COMMAND_ID.EVALSHA_RO || id === COMMAND_ID.FCALL_RO;
  if (typeof script === 'string') appendBulk(out, isReadOnly ? 'EVALSHA_RO' : 'EVALSHA');
  else appendBulk(out, isReadOnly ? 'EVAL_RO' : 'EVAL');
  appendBulk(out, script);
  out.append(span.bytes, restStart, span.end);
  for (const argument of extra) appendBulk(out, argument);
  return out;
}

/** Appends a bulk string. A `string` must be ASCII. Strings are short here, so a loop is faster than a native call. */
function appendBulk(out: Block, value: string | Buffer): void {
  out.appendLine(BULK_MARKER, value.length);
  if (typeof value === 'string') {
    const { bytes, end } = out;
    for (let i = 0; i < value.length; i++) bytes[end + i] = value.charCodeAt(i);
    out.end += value.length;
  } else out.append(value, 0, value.length);
  out.append(CRLF, 0, CRLF.length);
}
