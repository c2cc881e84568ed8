import {
  argumentIs,
  COMMAND_ID,
  type CommandFrame,
  findKeys,
  integerArgument,
  KeyPositions,
  resolveCommand,
} from '@undermoon/commands';
import { isError } from './replies.ts';
import { Buffer } from 'node:buffer';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner, scanReply } from '@undermoon/resp';
import { keySlot, SLOT_COUNT } from '@undermoon/slots';

/** The part of a split command that goes to one backend. */
export interface FanOutPart {
  readonly target: number;
  readonly command: Buffer;
  /** The positions of this part's keys among the keys of the original command. */
  readonly keys: readonly number[];
  /** If set, redirects are returned to the client. By default the proxy follows them. */
  readonly isPassedOn?: boolean;
}

/** Merges the replies to all parts into one. Some of them may be errors. */
export type Merge = (parts: readonly FanOutPart[], replies: readonly Buffer[]) => Buffer;

export interface SplitRule {
  readonly argumentsPerKey: 1 | 2;
  readonly merge: Merge;
}

const COLON = 0x3a;
const LINE_END = 0x0a;
const EMPTY_ARRAY = Buffer.from('*0\r\n');

/** The commands that can be split, with the function that merges their replies. */
const SPLIT: ReadonlyMap<number, SplitRule> = new Map<number, SplitRule>([
  [COMMAND_ID.MGET, { argumentsPerKey: 1, merge: unlessError(mergeInKeyOrder) }],
  [COMMAND_ID.MSET, { argumentsPerKey: 2, merge: unlessError(pickFirstReply) }],
  [COMMAND_ID.DEL, { argumentsPerKey: 1, merge: unlessError(sum) }],
  [COMMAND_ID.UNLINK, { argumentsPerKey: 1, merge: unlessError(sum) }],
  [COMMAND_ID.EXISTS, { argumentsPerKey: 1, merge: unlessError(sum) }],
  [COMMAND_ID.TOUCH, { argumentsPerKey: 1, merge: unlessError(sum) }],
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

/** Parses `MSETEX numkeys key value … [option …]`. Returns `null` for another command or an invalid `numkeys`. */
export function parseMsetex(
  bytes: Buffer,
  frame: CommandFrame,
): { readonly optionsAt: number; readonly condition: 'NX' | 'XX' | null } | null {
  if (frame.argc < 4 || !argumentIs('MSETEX', bytes, frame, 0)) return null;
  const optionsAt = 2 + 2 * integerArgument(bytes, frame, 1);
  if (!(optionsAt > 2 && optionsAt <= frame.argc)) return null;
  for (let i = optionsAt; i < frame.argc; i++) {
    if (argumentIs('NX', bytes, frame, i)) return { optionsAt, condition: 'NX' };
    if (argumentIs('XX', bytes, frame, i)) return { optionsAt, condition: 'XX' };
  }
  return { optionsAt, condition: null };
}

/**
 * Splits a command by the backends of its keys. A backend that accepts only one slot per command gets one part
 * per slot. Keys without an owner go into parts with a negative target.
 */
export function splitByKeys(
  bytes: Buffer,
  frame: CommandFrame,
  keys: KeyPositions,
  routes: {
    slots: Int16Array;
    getKind: (target: number) => { isSingleSlot: boolean; decompressesValues: boolean };
    argumentsPerKey: number;
    /** Converts a value to its stored form. Applied to parts for local servers, not to parts for other proxies. */
    store: (value: Uint8Array) => Uint8Array;
  },
): FanOutPart[] {
  const { slots, getKind, argumentsPerKey, store } = routes;
  const getArg = (index: number): Buffer =>
    bytes.subarray(frame.argStart[index], frame.argEnd[index]);
  const name = getArg(0);
  // MSETEX has the number of keys before them, and options after them that apply to every part.
  const isCounted = keys.indexes[0] === 2;
  const options: Buffer[] = [];
  if (isCounted) for (let i = 2 + 2 * keys.count; i < frame.argc; i++) options.push(getArg(i));
  const groups = new Map<string, { target: number; keys: number[]; args: Uint8Array[] }>();
  for (let i = 0; i < keys.count; i++) {
    const argument = keys.indexes[i] ?? 0;
    const slot = keySlot(bytes, frame.argStart[argument] ?? 0, frame.argEnd[argument] ?? 0);
    const target = slots[slot] ?? -1;
    const { isSingleSlot, decompressesValues } = getKind(target);
    const groupName = isSingleSlot ? `${target} ${slot}` : `${target}`;
    let group = groups.get(groupName);
    if (group === undefined) groups.set(groupName, (group = { target, keys: [], args: [name] }));
    group.keys.push(i);
    for (let j = argument; j < argument + argumentsPerKey; j++) {
      const arg = getArg(j);
      group.args.push(j > argument && !decompressesValues ? store(arg) : arg);
    }
  }
  return [...groups.values()].map((group) => ({
    target: group.target,
    command: encodeCommand(
      isCounted
        ? [name, String(group.keys.length), ...group.args.slice(1), ...options]
        : group.args,
    ),
    keys: group.keys,
  }));
}

/**
 * Splits a part further into one command per slot. Returns `null` if all keys share a slot or the command cannot be
 * split.
 */
export function splitBySlot(
  command: Buffer,
): { readonly parts: readonly FanOutPart[]; readonly merge: Merge } | null {
  const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  const keys = new KeyPositions();
  scanner.scan(command, 0, command.length);
  const split = findSplitRule(command, scanner, keys);
  if (split === null || keys.count <= 1) return null;
  const { argumentsPerKey, merge } = split;
  const getKind = () => ({ isSingleSlot: true, decompressesValues: true });
  const routes = { slots: new Int16Array(SLOT_COUNT), getKind, argumentsPerKey };
  const parts = splitByKeys(command, scanner, keys, { ...routes, store: (value) => value });
  return parts.length === 1 ? null : { parts, merge };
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

/** Merges array replies by concatenating them. */
export function concatReplies(_: readonly FanOutPart[], replies: readonly Buffer[]): Buffer {
  const lists = replies.map(splitElements);
  const count = lists.reduce((total, list) => total + list.length, 0);
  return Buffer.concat([Buffer.from(`*${count}\r\n`), ...lists.flat()]);
}

/** Merges array replies in the order of the original keys. */
function mergeInKeyOrder(parts: readonly FanOutPart[], replies: readonly Buffer[]): Buffer {
  const elements: Buffer[] = [];
  parts.forEach(({ keys }, part) => {
    splitElements(replies[part] ?? EMPTY_ARRAY).forEach((element, i) => {
      elements[keys[i] ?? 0] = element;
    });
  });
  return Buffer.concat([Buffer.from(`*${elements.length}\r\n`), ...elements]);
}

/** Returns the payload of a bulk string reply. */
export function getBulkPayload(reply: Buffer): Buffer {
  return reply.subarray(reply.indexOf(LINE_END) + 1, -2);
}

export function splitElements(reply: Buffer): Buffer[] {
  const elements: Buffer[] = [];
  for (let at = reply.indexOf(LINE_END) + 1; at < reply.length;) {
    const end = scanReply(reply, at, reply.length);
    if (end < 0) break;
    elements.push(reply.subarray(at, end));
    at = end;
  }
  return elements;
}
