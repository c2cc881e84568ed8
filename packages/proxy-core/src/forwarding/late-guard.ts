import {
  commandName,
  getArgViews,
  isFunctionCall,
  isScript,
  isScriptText,
  readLowerCaseArg,
  resolveCommand,
} from '@undermoon/commands';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { ProxyContext } from '../request/context.ts';
import { buildGuardedScript, isGuardedScript } from '../lua/script-guard.ts';
import { ownSlots } from './own-slots.ts';

const UNKNOWN = 'NOSCRIPT No matching script. Please use EVAL.';
const NOT_CALLED = 'TRYAGAIN the slot has moved to this proxy, and the function was not called';

/**
 * Guards the scripts that were meant for another proxy, which would have guarded them, if a slot migration or a failover
 * brings them to a local server instead. Without a control password the guard is no boundary, so a call whose source is
 * not at hand is sent as it is.
 * @param commands Complete commands that are about to be sent on `connection`.
 */
export function guardLate(
  context: ProxyContext,
  connection: BackendConnection,
  commands: Buffer,
): Buffer {
  const { address, kind } = connection.options;
  // Any other database is whole on one server.
  if (connection.binding.database !== 0) return commands;
  // A Redis Cluster node is never in a routing table with proxies, so its scripts are guarded already.
  if (kind.confinesScripts || kind.redirectsPerCommand) return commands;
  const target = context.groups.findIndex((group) => group.address === address);
  const own = target < 0 ? null : ownSlots(context, target);
  if (own === null && context.options.secrets.control === null) return commands;
  const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  const guarded: Buffer[] = [];
  for (let start = 0; start < commands.length;) {
    const end = scanner.scan(commands, start, commands.length);
    if (end < 0) throw new RangeError('incomplete command for a server');
    guarded.push(
      guardCommand(context, scanner, commands, own ?? '') ?? commands.subarray(start, end),
    );
    start = end;
  }
  return Buffer.concat(guarded);
}

/** Returns the replacement for the command that was scanned last, or `null` if it needs none. */
function guardCommand(
  { scripts, options }: ProxyContext,
  scanner: RequestScanner,
  bytes: Buffer,
  own: string,
): Buffer | null {
  const id = resolveCommand(bytes, scanner);
  if (id < 0 || !isScript(id)) return null;
  const fail = (text: string) => (options.secrets.control === null ? null : encodeFailure(text));
  // Looking up the function's source would let the client's later commands overtake it.
  if (isFunctionCall(id)) return fail(NOT_CALLED);
  const [, text = null, ...rest] = getArgViews(scanner, bytes);
  const source = isScriptText(id) ? text : scripts.getBody(readLowerCaseArg(bytes, scanner, 1));
  if (source === null) return fail(UNKNOWN);
  // A script that needs no guard has no namespace wrapper either, so a guard would reject its prefixed keys.
  if (isGuardedScript(source) || !scripts.needsGuard(source)) return null;
  const name = commandName(id).endsWith('_ro') ? 'EVAL_RO' : 'EVAL';
  return encodeCommand([name, buildGuardedScript(source), ...rest, own]);
}

function encodeFailure(text: string): Buffer {
  return encodeCommand(['EVAL', 'return {err=ARGV[1]}', '0', text]);
}
