import {
  COMMAND_ID,
  type CommandFrame,
  findKeys,
  KeyPositions,
  resolveCommand,
} from '@undermoon/commands';
import { isError } from './replies.ts';
import { Buffer } from 'node:buffer';
import { encodeCommand, PASS_THROUGH_LIMITS, RequestScanner, scanReply } from '@undermoon/resp';
import { keySlot, SLOT_COUNT } from '@undermoon/slots';

/** The part of a split command that one server gets. */
export interface FanOutPart {
  readonly target: number;
  readonly command: Buffer;
  /** Which of the command's keys are in this part. */
  readonly keys: readonly number[];
  /** Whether the client gets redirections. Left out: the proxy follows them. */
  readonly isPassedOn?: boolean;
}

/** Makes one reply of those to all parts. Some of them may be errors. */
export type Merge = (parts: readonly FanOutPart[], replies: readonly Buffer[]) => Buffer;

export interface Split {
  readonly argumentsPerKey: 1 | 2;
  readonly merge: Merge;
}

const COLON = 0x3a;
const LINE_END = 0x0a;
const EMPTY_ARRAY = Buffer.from('*0\r\n');

/** The commands that may be split, and how the replies to their parts are merged. */
const SPLIT: ReadonlyMap<number, Split> = new Map<number, Split>([
  [COMMAND_ID.MGET, { argumentsPerKey: 1, merge: unlessError(inKeyOrder) }],
  [COMMAND_ID.MSET, { argumentsPerKey: 2, merge: unlessError(firstOf) }],
  [COMMAND_ID.DEL, { argumentsPerKey: 1, merge: unlessError(sum) }],
  [COMMAND_ID.UNLINK, { argumentsPerKey: 1, merge: unlessError(sum) }],
  [COMMAND_ID.EXISTS, { argumentsPerKey: 1, merge: unlessError(sum) }],
  [COMMAND_ID.TOUCH, { argumentsPerKey: 1, merge: unlessError(sum) }],
]);

/** Null: the command cannot be split. */
export function splitOf(id: number): Split | null {
  return SPLIT.get(id) ?? null;
}

/**
 * Splits a command by the servers of its keys. A target from `peerStart` on is another proxy, which accepts keys of
 * one slot at a time. Keys that nobody serves are in parts with a negative target.
 */
export function splitByKeys(
  bytes: Buffer,
  frame: CommandFrame,
  keys: KeyPositions,
  routes: {
    slots: Int16Array;
    peerStart: number;
    argumentsPerKey: number;
    /**
     * Makes the stored form of a value. It is used for parts that go to servers, not for those that go to other
     * proxies.
     */
    store: (value: Uint8Array) => Uint8Array;
  },
): FanOutPart[] {
  const { slots, peerStart, argumentsPerKey, store } = routes;
  const name = bytes.subarray(frame.argStart[0], frame.argEnd[0]);
  const groups = new Map<string, { target: number; keys: number[]; words: Uint8Array[] }>();
  for (let i = 0; i < keys.count; i++) {
    const argument = keys.indexes[i] ?? 0;
    const slot = keySlot(bytes, frame.argStart[argument] ?? 0, frame.argEnd[argument] ?? 0);
    const target = slots[slot] ?? -1;
    const groupName = target < peerStart ? `${target}` : `${target} ${slot}`;
    let group = groups.get(groupName);
    if (group === undefined) groups.set(groupName, (group = { target, keys: [], words: [name] }));
    group.keys.push(i);
    for (let j = argument; j < argument + argumentsPerKey; j++) {
      const word = bytes.subarray(frame.argStart[j], frame.argEnd[j]);
      group.words.push(j > argument && target < peerStart ? store(word) : word);
    }
  }
  return [...groups.values()].map((group) => ({
    target: group.target,
    command: encodeCommand(group.words),
    keys: group.keys,
  }));
}

/**
 * Splits a part of a split command further, so that each command has keys of one slot. Null: it has such keys only, or
 * cannot be split.
 */
export function splitBySlot(
  command: Buffer,
): { readonly parts: readonly FanOutPart[]; readonly merge: Merge } | null {
  const scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  const keys = new KeyPositions();
  scanner.scan(command, 0, command.length);
  const id = resolveCommand(command, scanner);
  const split = splitOf(id);
  if (split === null || findKeys(id, command, scanner, keys) <= 1) return null;
  const { argumentsPerKey, merge } = split;
  // Other proxies accept keys of one slot at a time.
  const routes = { slots: new Int16Array(SLOT_COUNT), peerStart: 0, argumentsPerKey };
  const parts = splitByKeys(command, scanner, keys, { ...routes, store: (value) => value });
  return parts.length === 1 ? null : { parts, merge };
}

/** The first error among the replies; null: there is none. An error is the answer to the whole command. */
function firstError(replies: readonly Buffer[]): Buffer | null {
  return replies.find((reply) => isError(reply)) ?? null;
}

/** Merges the replies only if none of them is an error. Otherwise the result is the error. */
export function unlessError(merge: Merge): Merge {
  return (parts, replies) => firstError(replies) ?? merge(parts, replies);
}

/** For commands to which all servers answer the same. */
export function firstOf(_: readonly FanOutPart[], replies: readonly Buffer[]): Buffer {
  return replies[0] ?? EMPTY_ARRAY;
}

/** Adds up numbers. */
export function sum(_: readonly FanOutPart[], replies: readonly Buffer[]): Buffer {
  const wrong = replies.find((reply) => reply[0] !== COLON);
  if (wrong !== undefined) return wrong;
  return Buffer.from(
    `:${replies.reduce((total, reply) => total + Number(reply.toString('latin1', 1)), 0)}\r\n`,
  );
}

/** Joins lists. */
export function concatenated(_: readonly FanOutPart[], replies: readonly Buffer[]): Buffer {
  const lists = replies.map(elementsOf);
  const count = lists.reduce((total, list) => total + list.length, 0);
  return Buffer.concat([Buffer.from(`*${count}\r\n`), ...lists.flat()]);
}

/** Puts each element into the place of its key. */
function inKeyOrder(parts: readonly FanOutPart[], replies: readonly Buffer[]): Buffer {
  const elements: Buffer[] = [];
  parts.forEach(({ keys }, part) => {
    elementsOf(replies[part] ?? EMPTY_ARRAY).forEach((element, i) => {
      elements[keys[i] ?? 0] = element;
    });
  });
  return Buffer.concat([Buffer.from(`*${elements.length}\r\n`), ...elements]);
}

/** The text in a reply that is a bulk string. */
export function textIn(reply: Buffer): Buffer {
  return reply.subarray(reply.indexOf(LINE_END) + 1, -2);
}

export function elementsOf(reply: Buffer): Buffer[] {
  const elements: Buffer[] = [];
  for (let at = reply.indexOf(LINE_END) + 1; at < reply.length;) {
    const end = scanReply(reply, at, reply.length);
    if (end < 0) break;
    elements.push(reply.subarray(at, end));
    at = end;
  }
  return elements;
}
