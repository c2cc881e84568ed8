// Says which multi-key commands can be split across servers, and has helpers to plan the parts and merge their replies.
// These allocate, so the hot path uses `CommandSplitter` directly.

import {
  argumentIs,
  COMMAND_ID,
  type CommandFrame,
  findKeys,
  integerArgument,
  KeyPositions,
  resolveCommand,
} from '@undermoon/commands';
import { countElements, isError } from './replies.ts';
import { Buffer } from 'node:buffer';
import { PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';
import { type KeyPlacement, SLOT_COUNT } from '@undermoon/slots';
import { BlockPool } from './block-pool.ts';
import {
  CommandSplitter,
  ReplyMerger,
  type SplitRoutes,
  type SplitRule,
} from './command-splitter.ts';

/** The part of a split command that goes to one backend. */
export interface FanOutPart {
  /** The index of the backend in the routing table. */
  readonly target: number;
  /** The slot of the part's keys, if there is exactly one. */
  readonly slot?: number | undefined;
  readonly command: Buffer;
  /** If set, redirects are returned to the client. By default the proxy follows them. */
  readonly isPassedOn?: boolean;
}

/** Merges the replies to all parts into one. Some of them may be errors. */
export type Merge = (parts: readonly FanOutPart[], replies: readonly Buffer[]) => Buffer;

/** The parts of a command, and the function that merges their replies. */
export interface Plan {
  readonly parts: readonly FanOutPart[];
  readonly merge: Merge;
}

const SPLITTER = new CommandSplitter();
const SCANNER = new RequestScanner(PASS_THROUGH_LIMITS);
const KEYS = new KeyPositions();
/** A pool without memory: each block is a new buffer that starts at offset 0, and need not be released. */
const UNPOOLED = new BlockPool();
/** Routes that yield one part per slot. All parts get the placeholder target 0. */
const BY_SLOT = { slots: new Int16Array(SLOT_COUNT), isSingleSlot: () => true };
/** The options are repeated in every part, so long ones could multiply the size of a command. */
const MSETEX_OPTIONS_BYTES_MAX = 128;
const COLON = 0x3a;
const EMPTY_ARRAY = Buffer.from('*0\r\n');

/** The commands that can be split, and how. */
const SPLIT: ReadonlyMap<number, SplitRule> = new Map<number, SplitRule>([
  [COMMAND_ID.MGET, { argumentsPerKey: 1, reply: 'elements' }],
  [COMMAND_ID.MSET, { argumentsPerKey: 2, reply: 'first' }],
  [COMMAND_ID.MSETEX, { argumentsPerKey: 2, reply: 'first' }],
  [COMMAND_ID.DEL, { argumentsPerKey: 1, reply: 'sum' }],
  [COMMAND_ID.UNLINK, { argumentsPerKey: 1, reply: 'sum' }],
  [COMMAND_ID.EXISTS, { argumentsPerKey: 1, reply: 'sum' }],
  [COMMAND_ID.TOUCH, { argumentsPerKey: 1, reply: 'sum' }],
]);

/** Returns the rule for splitting a command whose keys have been found, or `null` if it cannot be split. */
export function getSplitRule(id: number, bytes: Buffer, frame: CommandFrame): SplitRule | null {
  if (id === COMMAND_ID.MSETEX && !isUnconditional(bytes, frame)) return null;
  return SPLIT.get(id) ?? null;
}

/** Returns the index of the first key of a command that can be split, or -1 for any other command. */
export function getFirstSplitKey(id: number): number {
  if (!SPLIT.has(id)) return -1;
  return id === COMMAND_ID.MSETEX ? 2 : 1;
}

/** Checks for an MSET whose last key has no value. It passes the arity check, but must not run in part. */
export function lacksLastValue(id: number, { argc }: CommandFrame): boolean {
  return id === COMMAND_ID.MSET && argc % 2 === 0;
}

/** Returns the index at which the options of `MSETEX numkeys key value … [option …]` start. `numkeys` must be valid. */
export function findMsetexOptions(bytes: Buffer, frame: CommandFrame): number {
  return 2 + 2 * integerArgument(bytes, frame, 1);
}

/** Checks an MSETEX whose `numkeys` is valid. One whose options are too long to be valid does not count. */
function isUnconditional(bytes: Buffer, frame: CommandFrame): boolean {
  const optionsAt = findMsetexOptions(bytes, frame);
  const optionsBytes = (frame.argEnd[frame.argc - 1] ?? 0) - (frame.argEnd[optionsAt - 1] ?? 0);
  if (optionsBytes > MSETEX_OPTIONS_BYTES_MAX) return false;
  for (let i = optionsAt; i < frame.argc; i++)
    if (argumentIs('NX', bytes, frame, i) || argumentIs('XX', bytes, frame, i)) return false;
  return true;
}

/** Splits a complete command into parts that the caller may keep. Returns `null` if it cannot be split. */
export function planSplit(command: Buffer, routes: SplitRoutes): Plan | null {
  const [scanner, keys] = [SCANNER, KEYS];
  scanner.scan(command, 0, command.length);
  const id = resolveCommand(command, scanner);
  if (!SPLIT.has(id) || findKeys(id, command, scanner, keys) <= 0) return null;
  const rule = getSplitRule(id, command, scanner);
  if (rule === null || lacksLastValue(id, scanner)) return null;
  const merger = new ReplyMerger(rule, keys.count);
  const { bytes } = SPLITTER.split(command, scanner, keys, routes, merger, UNPOOLED);
  const parts: FanOutPart[] = [];
  for (let part = SPLITTER.firstPart, start = 0; part !== null; start = part.end, part = part.next)
    parts.push({ target: part.target, command: bytes.subarray(start, part.end) });
  const merge: Merge = (_, replies) => {
    const all = Buffer.concat(replies);
    const merged = merger.merge(all, 0, all.length, UNPOOLED);
    return merged.bytes.subarray(0, merged.end);
  };
  return { parts, merge };
}

/** Splits a command into one per slot. Returns `null` if all keys share a slot or the command cannot be split. */
export function splitBySlot(command: Buffer, placement: KeyPlacement): Plan | null {
  const plan = planSplit(command, { ...BY_SLOT, placement });
  return plan?.parts.length === 1 ? null : plan;
}

/** Returns a function that collects the reply to each part, and passes the merged reply on after the last. */
export function collectReplies(
  { parts, merge }: Plan,
  onReply: (reply: Buffer) => void,
): (index: number, reply: Buffer) => void {
  const replies: Buffer[] = [];
  let remaining = parts.length;
  return (index, reply) => {
    replies[index] = reply;
    if (--remaining === 0) onReply(merge(parts, replies));
  };
}

/** Returns the first error reply, or `null` if there is none. Any error fails the entire command. */
function firstError(replies: readonly Buffer[]): Buffer | null {
  return replies.find((reply) => isError(reply)) ?? null;
}

/** Wraps a merge function so that it returns the first error reply, if there is one. */
export function unlessError(merge: Merge): Merge {
  return (parts, replies) => firstError(replies) ?? merge(parts, replies);
}

/** Merges replies that are identical on all servers. */
export function pickFirstReply(_: readonly FanOutPart[], replies: readonly Buffer[]): Buffer {
  return replies[0] ?? EMPTY_ARRAY;
}

/** Merges integer replies by adding them. */
export function sum(_: readonly FanOutPart[], replies: readonly Buffer[]): Buffer {
  const wrong = replies.find((reply) => reply[0] !== COLON);
  if (wrong !== undefined) return wrong;
  return Buffer.from(
    `:${replies.reduce((total, reply) => total + Number(reply.toString('latin1', 1)), 0)}\r\n`,
  );
}

/** Merges array replies by concatenating them, without reading their elements. */
export function concatReplies(parts: readonly FanOutPart[], replies: readonly Buffer[]): Buffer {
  if (replies.length === 1) return pickFirstReply(parts, replies);
  const count = replies.reduce((total, reply) => total + countElements(reply), 0);
  const bodies = replies.map((reply) => reply.subarray(reply.indexOf('\n') + 1));
  return Buffer.concat([Buffer.from(`*${count}\r\n`), ...bodies]);
}
