// Prepares the scripts among commands whose backend was not known when they were dispatched: those of a transaction,
// and those that are resent or redirected. Nothing here can wait for a lookup, because later commands would overtake
// it.
//
// Scripts are confined by a mirror and by a wrapper, whose guard rejects keys outside the server's slots. See
// `dispatch/send-script.ts`.
import { Buffer } from 'node:buffer';
import {
  commandName,
  getArgViews,
  isFunctionCall,
  isScript,
  isScriptText,
  resolveCommand,
} from '@undermoon/commands';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { Script } from '../lua/script.ts';
import { readScriptName } from '../lua/script-name.ts';
import { WRAPPER_ARGUMENTS } from '../lua/wrapped-scripts.ts';
import type { Client, ProxyContext } from '../request/context.ts';
import { getGuardMode } from './own-slots.ts';
import { hashScript } from './script-loading.ts';
import {
  copyScriptCall,
  encodeGuardArgument,
  type ScannedCall,
  type ScriptRoute,
} from './wrap-call.ts';

export const NO_SCRIPT = 'NOSCRIPT No matching script. Please use EVAL.';
const NOT_CALLED = 'TRYAGAIN the slot has moved to this proxy, and the function was not called';
const NOT_RESENT = 'TRYAGAIN the script did not run, and the proxy no longer has its source';

const scanner = new RequestScanner(PASS_THROUGH_LIMITS);

/**
 * Returns the commands with their scripts in the form that `connection` needs, and loads those that are called by
 * digest.
 * @param commands Complete commands, which must be sent on `connection` next.
 * @param nonce Is appended to the guard's slots.
 */
export function prepareScripts(
  client: Client,
  group: BackendGroup,
  connection: BackendConnection,
  commands: Buffer,
  nonce = '',
): Buffer {
  const target = client.context.groups.indexOf(group);
  const route = { group, connection, target, needsText: true, nonce };
  const prepared: Buffer[] = [];
  let copied = 0;
  for (let start = 0, end = 0; start < commands.length; start = end) {
    end = scanner.scan(commands, start, commands.length);
    if (end < 0) throw new RangeError('incomplete command for a server');
    const id = resolveCommand(commands, scanner);
    if (id < 0 || !isScript(id)) continue;
    const call = { scanner, span: { bytes: commands, start, end }, id };
    const command = rewrap(client, call, route) ?? prepareCall(client, call, route);
    prepared.push(commands.subarray(copied, start), command);
    copied = end;
  }
  return copied === 0 ? commands : Buffer.concat([...prepared, commands.subarray(copied)]);
}

/**
 * Unwraps a call that was wrapped for another server, and wraps it for `route`. Returns `null` if it was not wrapped. A
 * client could copy the wrapper's arguments from the slow log, so the slots and prefixes in them are never reused.
 */
function rewrap(client: Client, { span, id }: ScannedCall, route: ScriptRoute): Buffer | null {
  const args = getArgViews(scanner, span.bytes);
  const { scripts } = client.context;
  // The wrapper's arguments come last, and the very last one identifies the client's original script.
  const origin = scripts.wrapped.parseOrigin(args.at(-1)?.toString('latin1', 0, 128) ?? '');
  // If the wrapper does not contain the script, the source is one more argument.
  const count = WRAPPER_ARGUMENTS + (origin?.hasSource === true ? 1 : 0);
  // The command name, the script and the key count are the 3 arguments that every call has.
  if (origin === null || args.length < 3 + count) return null;
  const script = scripts.peek(origin.digest);
  if (script === null) return encodeFailure(NOT_RESENT);
  const name = commandName(id).endsWith('_ro') ? 'EVAL_RO' : 'EVAL';
  const bytes = encodeCommand([name, script.body, ...args.slice(2, -count)]);
  const end = scanner.scan(bytes, 0, bytes.length);
  const call = { scanner, span: { bytes, start: 0, end }, id: resolveCommand(bytes, scanner) };
  // Keep the random suffix by which the sender recognizes the guard's errors. See `ScriptRoute.nonce`.
  const [nonce = ''] = / #[\da-f]{32}$/.exec(String(args.at(-WRAPPER_ARGUMENTS))) ?? [];
  return copyScriptCall(client, call, script, { ...route, nonce });
}

/**
 * Returns a client's call in the form that `route` needs, or a failing command if the call cannot be confined there.
 */
function prepareCall(client: Client, call: ScannedCall, route: ScriptRoute): Buffer {
  const { context } = client;
  const { binding, options } = route.connection;
  // Another proxy wraps the script itself.
  if (options.kind.confinesScripts) return copyScriptCall(client, call, null, route);
  const user = binding.mirror?.user ?? null;
  const guard = getGuardMode(context, encodeGuardArgument(client, route));
  if (isFunctionCall(call.id)) {
    // A function that needs the sandbox was converted to a script at dispatch. Any other fails only if security depends
    // on a wrapper here, which is not true of the guard without a control password.
    // A 'strict' mirror confines a function by its ACL rules alone, but a tenant's key prefix needs the wrapper.
    const needsWrapper =
      guard === 'all' || (user !== null && (user.kind !== 'strict' || user.tenant !== null));
    return needsWrapper ? encodeFailure(NOT_CALLED) : copyScriptCall(client, call, null, route);
  }
  const script = findScript(context, call);
  // A script cannot be confined without its source. NOSCRIPT makes the client send it.
  if (script === null && (guard !== 'none' || user !== null)) return encodeFailure(NO_SCRIPT);
  // The script of another proxy's transaction would otherwise be analyzed for every call.
  const isNew = script !== null && !context.scripts.has(script.digest);
  const cached = isNew ? context.scripts.addRun(script.digest, script.body) : script;
  return copyScriptCall(client, call, cached, route);
}

/** Returns the script of an EVAL or EVALSHA, or `null` if its digest is unknown. */
export function findScript({ scripts }: ProxyContext, call: ScannedCall): Script | null {
  const { bytes } = call.span;
  if (!isScriptText(call.id)) return scripts.peek(readScriptName(bytes, call.scanner));
  const body = bytes.subarray(call.scanner.argStart[1], call.scanner.argEnd[1]);
  // A script that has run recently is found without computing its digest.
  const seen = scripts.findRun(body, 0, body.length);
  if (seen !== null) return seen;
  const digest = hashScript(body);
  return scripts.peek(digest) ?? new Script(digest, body);
}

/**
 * Returns a command that makes the server reply with this error, so that the error keeps its place among the replies.
 */
function encodeFailure(text: string): Buffer {
  return encodeCommand(['EVAL', 'return {err=ARGV[1]}', '0', text]);
}
