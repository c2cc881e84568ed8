// Describes a client's commands for the commit protocol.
import {
  COMMAND_FLAG,
  COMMAND_ID,
  hasFlag,
  isFunctionCall,
  isScript,
  isScriptCall,
  KeyPositions,
  locateKeys,
  readKeyword,
  resolveCommand,
} from '@undermoon/commands';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { requireDefined } from '@undermoon/runtime';
import { needsAck } from '../../backend/command-keys.ts';
import { findReach } from '../../backend/lock-rules.ts';
import { toExactWrite } from '../../forwarding/exact-writes.ts';
import { findScript } from '../../forwarding/prepare-scripts.ts';
import { getKeySlot, isSharded } from '../../forwarding/shard-slots.ts';
import { findDiscoveredKeys, resolveDiscovered } from '../../protocol/discovered-command.ts';
import { getSplitRule, lacksLastValue } from '../../protocol/split-command.ts';
import type { AtomicCommand, Operation as OperationOf } from '../../request/atomic.ts';
import type { Client } from '../../request/context.ts';
import { splitBulks } from './messages.ts';
import { CHANNELS } from '../../protocol/channel-slots.ts';

export type Operation = OperationOf<Client>;

export function listCommands(operations: readonly Operation[]): readonly AtomicCommand[] {
  const [only] = operations;
  if (only !== undefined && operations.length === 1) return only.commands;
  const all: AtomicCommand[] = [];
  for (const { commands } of operations) for (const command of commands) all.push(command);
  return all;
}

/**
 * The commands that write one key from others, with its index among their keys. They run where that key is. Those that
 * store a range are missing, because a large source is better left in place.
 */
const DESTINATIONS: ReadonlyMap<number, number> = new Map([
  ...[
    COMMAND_ID.BITOP,
    COMMAND_ID.PFMERGE,
    COMMAND_ID.SDIFFSTORE,
    COMMAND_ID.SINTERSTORE,
    COMMAND_ID.SUNIONSTORE,
    COMMAND_ID.ZDIFFSTORE,
    COMMAND_ID.ZINTERSTORE,
    COMMAND_ID.ZUNIONSTORE,
  ].map((id) => [id, 0] as const),
  ...[
    COMMAND_ID.COPY,
    COMMAND_ID.GEORADIUS,
    COMMAND_ID.GEORADIUSBYMEMBER,
    COMMAND_ID.RENAME,
    COMMAND_ID.RENAMENX,
    COMMAND_ID.SORT,
  ].map((id) => [id, 1] as const),
]);

/** The commands that move one element. They run where their source is. */
const MOVES: ReadonlySet<number> = new Set([
  COMMAND_ID.BLMOVE,
  COMMAND_ID.BRPOPLPUSH,
  COMMAND_ID.LMOVE,
  COMMAND_ID.RPOPLPUSH,
  COMMAND_ID.SMOVE,
]);

/** Returns the index of the only key whose value a command writes, if it reads others. */
export function findDestination(id: number): number | undefined {
  return DESTINATIONS.get(id);
}

const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
const positions = new KeyPositions();

/**
 * @param given One command, which must not be modified afterwards.
 * @param keylessSlots Where it runs if it has no keys.
 */
export function describeCommand(
  client: Client,
  given: Buffer,
  keylessSlots: readonly number[] = [],
): AtomicCommand {
  const { sentDiscovered } = client.context.loop;
  scanner.scan(given, 0, given.length);
  const id = resolveCommand(given, scanner);
  const discovered = id < 0 ? resolveDiscovered(sentDiscovered, given, scanner) : undefined;
  positions.count = 0;
  if (discovered !== undefined) findDiscoveredKeys(discovered, given, scanner, positions);
  else if (id >= 0) locateKeys(id, given, scanner, positions);
  const keys: string[] = [];
  const slots: number[] = [];
  for (let i = 0; i < positions.count; i++) {
    const index = requireDefined(positions.indexes[i]);
    const start = requireDefined(scanner.argStart[index]);
    const end = requireDefined(scanner.argEnd[index]);
    keys.push(given.toString('latin1', start, end));
    const isChannel = id === COMMAND_ID.SPUBLISH && isSharded(client);
    slots.push(
      isChannel ? CHANNELS.getSlot(given, start, end) : getKeySlot(client, given, start, end),
    );
  }
  const isRead = !needsAck(id, given, scanner, sentDiscovered) && id !== COMMAND_ID.SPUBLISH;
  const runsLua = id >= 0 && isScript(id);
  const span = { bytes: given, start: 0, end: given.length };
  const script =
    runsLua && !isFunctionCall(id) ? findScript(client.context, { scanner, span, id }) : null;
  const analyzeKeys = (): boolean => script?.facts.usesDeclaredKeysOnly === true;
  const sources = { discovered: sentDiscovered, analyzeKeys };
  const usesAnyKey =
    (runsLua || keys.length === 0 || id === COMMAND_ID.SORT || id === COMMAND_ID.SORT_RO) &&
    findReach({ id, bytes: given, scanner }, sources, positions) !== 'keys';
  // A script's undeclared keys are most likely next to its first one.
  const isAnchored = MOVES.has(id) || (script !== null && !script.facts.usesDeclaredKeysOnly);
  const isInexact = id === COMMAND_ID.VADD || id === COMMAND_ID.SORT;
  const exact = isInexact ? toExactWrite(client, id, scanner, span, positions).bytes : given;
  // A stored part must not depend on the script cache of any server or proxy.
  const source = script !== null && isScriptCall(id) ? script.body : null;
  return {
    id: source === null ? id : isRead ? COMMAND_ID.EVAL_RO : COMMAND_ID.EVAL,
    bytes: source === null ? withoutBlock(id, exact) : withSource(given, source, isRead),
    keys,
    slots: keys.length === 0 ? keylessSlots : slots,
    isRead,
    usesAnyKey,
    divides: id >= 0 && getSplitRule(id, given, scanner) !== null && !lacksLastValue(id, scanner),
    anchor: Math.min(isAnchored ? 0 : (findDestination(id) ?? -1), keys.length - 1),
    writesAnchorOnly: DESTINATIONS.has(id),
    needsMemory:
      !isRead &&
      (id < 0
        ? discovered?.flags.has('denyoom') === true
        : (runsLua && script?.facts.mayNeedMemory !== false) || hasFlag(id, COMMAND_FLAG.DENYOOM)),
  };
}

/** An operation never blocks, but a shard runs reads without the MULTI that would tell its server so. */
function withoutBlock(id: number, command: Buffer): Buffer {
  if (id !== COMMAND_ID.XREAD) return command;
  const args = splitBulks(command);
  for (let at = 1; at < args.length && readKeyword(args[at]) !== 'STREAMS';) {
    // The server rejects an invalid timeout, and no valid one is longer.
    const isTimeout =
      readKeyword(args[at]) === 'BLOCK' && /^(?:0|[1-9]\d{0,18})$/.test(String(args[at + 1]));
    if (isTimeout) args.splice(at, 2);
    else at += 2;
  }
  return encodeCommand(args);
}

function withSource(call: Buffer, source: Buffer, isRead: boolean): Buffer {
  return encodeCommand([isRead ? 'EVAL_RO' : 'EVAL', source, ...splitBulks(call).slice(2)]);
}
