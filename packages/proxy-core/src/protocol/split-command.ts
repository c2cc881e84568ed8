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
import { SLOT_COUNT } from '@undermoon/slots';
import { BlockPool } from './block-pool.ts';
import {
  CommandSplitter,
  ReplyMerger,
  type SplitRoutes,
  type SplitRule,
} from './command-splitter.ts';

/** The part of a split command that goes to one backend. */
export interface FanOutPart {
  readonly target: number;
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
const UNPOOLED = new BlockPool();
const BY_SLOT: SplitRoutes = { slots: new Int16Array(SLOT_COUNT), isSingleSlot: () => true };
/** The options are repeated in every part, so long ones could multiply the size of a command. */
const MSETEX_OPTIONS_BYTES_MAX = 128;
const COLON = 0x3a;
const EMPTY_ARRAY = Buffer.from('*0\r\n');

/** The commands that can be split, and how. */
const SPLIT: ReadonlyMap<number, SplitRule> = new Map<number, SplitRule>([
  [COMMAND_ID.MGET, { argumentsPerKey: 1, reply: 'elements' }],
  [COMMAND_ID.MSET, { argumentsPerKey: 2, reply: 'first' }],
  [COMMAND_ID.DEL, { argumentsPerKey: 1, reply: 'sum' }],
  [COMMAND_ID.UNLINK, { argumentsPerKey: 1, reply: 'sum' }],
  [COMMAND_ID.EXISTS, { argumentsPerKey: 1, reply: 'sum' }],
  [COMMAND_ID.TOUCH, { argumentsPerKey: 1, reply: 'sum' }],
]);

/** Returns the rule for splitting a command, or `null` if it cannot be split. */
export function getSplitRule(id: number): SplitRule | null {
  return SPLIT.get(id) ?? null;
}

/** Like `getSplitRule`, for a complete command, whose keys it stores in `keys`. It also knows MSETEX. */
export function findSplitRule(
  bytes: Buffer,
  frame: CommandFrame,
  keys: KeyPositions,
): SplitRule | null {
  const id = resolveCommand(bytes, frame);
  if (id >= 0) {
    const rule = getSplitRule(id);
    if (rule === null || findKeys(id, bytes, frame, keys) <= 0) return null;
    return (frame.argc - 1) % rule.argumentsPerKey === 0 ? rule : null;
  }
  const msetex = parseMsetex(bytes, frame);
  if (msetex?.condition !== null) return null;
  keys.count = 0;
  for (let i = 2; i < msetex.optionsAt; i += 2) keys.add(i);
  return getSplitRule(COMMAND_ID.MSET);
}

/** Parses `MSETEX numkeys key value … [option …]`. Returns `null` for another command or if it is certainly invalid. */
export function parseMsetex(
  bytes: Buffer,
  frame: CommandFrame,
): { readonly optionsAt: number; readonly condition: 'NX' | 'XX' | null } | null {
  if (frame.argc < 4 || !argumentIs('MSETEX', bytes, frame, 0)) return null;
  const optionsAt = 2 + 2 * integerArgument(bytes, frame, 1);
  if (!(optionsAt > 2 && optionsAt <= frame.argc)) return null;
  const optionsBytes = (frame.argEnd[frame.argc - 1] ?? 0) - (frame.argEnd[optionsAt - 1] ?? 0);
  if (optionsBytes > MSETEX_OPTIONS_BYTES_MAX) return null;
  for (let i = optionsAt; i < frame.argc; i++) {
    if (argumentIs('NX', bytes, frame, i)) return { optionsAt, condition: 'NX' };
    if (argumentIs('XX', bytes, frame, i)) return { optionsAt, condition: 'XX' };
  }
  return { optionsAt, condition: null };
}

/** Splits a complete command into parts that the caller may keep. Returns `null` if it cannot be split. */
export function planSplit(command: Buffer, routes: SplitRoutes): Plan | null {
  const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  const keys = new KeyPositions();
  scanner.scan(command, 0, command.length);
  const rule = findSplitRule(command, scanner, keys);
  if (rule === null) return null;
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
export function splitBySlot(command: Buffer): Plan | null {
  const plan = planSplit(command, BY_SLOT);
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
