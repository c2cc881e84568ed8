import { COMMAND_ID } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import { elementsOf, textIn } from '../../protocol/split-command.ts';
import { errorReply, REPLY_SLOT_DOWN, REPLY_SYNTAX, isError } from '../../protocol/replies.ts';
import { askOver } from '../../backend/reply-text.ts';
import { written } from '../../request/encode-reply.ts';
import type { Client } from '../../request/proxy-context.ts';
import { askEach } from './ask-server.ts';
import { type Found, RepeatedCall } from './repeated-call.ts';

/** How elements are taken from a key, and what is done with them. */
export interface Taking {
  readonly command: (key: Buffer) => Buffer;
  /** The command that puts an element back, because its client is gone. */
  readonly restore: (key: Buffer, reply: Buffer) => readonly (string | Buffer)[];
  /** The client's reply when the time is over. */
  readonly nothing: () => Buffer;
  /** The client's reply when there is an element. */
  readonly deliver: (key: Buffer, reply: Buffer) => Buffer | Promise<Buffer>;
}

const DOLLAR = 0x24;
/** What a server says of a key that has no elements. */
const NOTHING = /^(?:[$*]-1|_|\*0)\r\n$/;
const NO_TIMEOUT = errorReply('ERR timeout is not a float or out of range');
const NEGATIVE_TIMEOUT = errorReply('ERR timeout is negative');

/** A command that takes elements of the first of its keys that has some. */
interface Pop {
  readonly taking: Taking;
  readonly keys: readonly Buffer[];
  /** How many seconds it waits; null: it does not wait. */
  readonly timeout: Buffer | null;
}

/** Null: something is missing in the command. */
type ReadPop = (client: Client, args: readonly Buffer[]) => Pop | null;

const POPS: ReadonlyMap<number, ReadPop> = new Map<number, ReadPop>([
  [COMMAND_ID.BLPOP, (client, args) => popOne(args, elementOfList(client, 'L'))],
  [COMMAND_ID.BRPOP, (client, args) => popOne(args, elementOfList(client, 'R'))],
  [COMMAND_ID.BZPOPMIN, (client, args) => popOne(args, elementOfSortedSet(client, 'ZPOPMIN'))],
  [COMMAND_ID.BZPOPMAX, (client, args) => popOne(args, elementOfSortedSet(client, 'ZPOPMAX'))],
  [COMMAND_ID.LMPOP, (client, args) => popSeveral(client, 'LMPOP', args.slice(1), null)],
  [COMMAND_ID.ZMPOP, (client, args) => popSeveral(client, 'ZMPOP', args.slice(1), null)],
  [COMMAND_ID.BLMPOP, (client, args) => popSeveral(client, 'LMPOP', args.slice(2), args[1])],
  [COMMAND_ID.BZMPOP, (client, args) => popSeveral(client, 'ZMPOP', args.slice(2), args[1])],
]);

/** Whether a command takes elements of the first key that has some, among keys that may be at several servers. */
export function isPop(id: number): boolean {
  return POPS.has(id);
}

/** Runs such a command for keys at several servers. */
export function popOfKeys(client: Client, id: number, args: readonly Buffer[]): void {
  const pop = POPS.get(id)?.(client, args) ?? null;
  if (pop === null) client.reply(REPLY_SYNTAX);
  else popAcross(client, pop.taking, pop.keys, pop.timeout);
}

/** BLPOP key… timeout, and its like. */
function popOne(args: readonly Buffer[], taking: Taking): Pop {
  return { taking, keys: args.slice(1, -1), timeout: args.at(-1) ?? null };
}

function elementOfList(client: Client, side: 'L' | 'R'): Taking {
  return {
    command: (key) => encodeCommand([`${side}POP`, key]),
    restore: (key, reply) => [`${side}PUSH`, key, wordOf(reply)],
    nothing: () => written(client, (writer) => writer.nullArray()),
    deliver: (key, reply) =>
      Buffer.concat([written(client, (writer) => writer.array(2).bulk(key)), reply]),
  };
}

function elementOfSortedSet(client: Client, name: string): Taking {
  return {
    command: (key) => encodeCommand([name, key]),
    restore: (key, reply) => ['ZADD', key, ...elementsOf(reply).map(wordOf).toReversed()],
    nothing: () => written(client, (writer) => writer.nullArray()),
    deliver: (key, reply) =>
      Buffer.concat([written(client, (writer) => writer.array(3).bulk(key)), ...elementsOf(reply)]),
  };
}

/** LMPOP and ZMPOP. `words`: the number of keys, the keys, and what is to be taken. */
function popSeveral(
  client: Client,
  name: 'LMPOP' | 'ZMPOP',
  [count, ...words]: readonly Buffer[],
  timeout: Buffer | null = null,
): Pop | null {
  const keysEnd = Number(count);
  const what = words.slice(keysEnd);
  if (what.length === 0) return null;
  const side = String(what[0]).toLowerCase() === 'left' ? 'LPUSH' : 'RPUSH';
  const taking: Taking = {
    command: (key) => encodeCommand([name, '1', key, ...what]),
    restore(key, reply) {
      const elements = elementsOf(elementsOf(reply)[1] ?? reply).toReversed();
      if (name === 'LMPOP') return [side, key, ...elements.map(wordOf)];
      const scored = elements.flatMap((pair) => elementsOf(pair).map(wordOf).toReversed());
      return ['ZADD', key, ...scored];
    },
    nothing: () => written(client, (writer) => writer.nullArray()),
    deliver: (_, reply) => reply,
  };
  return { taking, keys: words.slice(0, keysEnd), timeout };
}

/** The text in a reply: a bulk string, or a number of RESP3. */
function wordOf(reply: Buffer): Buffer {
  return reply[0] === DOLLAR ? textIn(reply) : reply.subarray(1, -2);
}

/**
 * Takes an element of the first of these keys that has one. They may be at several servers, which are asked one after
 * another, in the order of the keys. `given`: the client's timeout in seconds; null: each server is asked once.
 */
export function popAcross(
  client: Client,
  taking: Taking,
  keys: readonly Buffer[],
  given: Buffer | null,
): void {
  const timeout = given === null ? 0 : Number(given);
  if (!Number.isFinite(timeout)) client.reply(NO_TIMEOUT);
  else if (timeout < 0) client.reply(NEGATIVE_TIMEOUT);
  else {
    const call = new RepeatedCall(client, taking.nothing);
    call.begin(given === null ? null : timeout * 1000, () => popOnce(client, taking, keys, call));
  }
}

async function popOnce(
  client: Client,
  taking: Taking,
  keys: readonly Buffer[],
  call: RepeatedCall,
): Promise<Found> {
  for (const key of keys) {
    const replies = await askEach(client, [key], [taking.command(key)]);
    if (replies === 'held') return replies;
    const [reply = REPLY_SLOT_DOWN] = replies;
    if (isError(reply)) return reply;
    if (!isNothingIn(reply)) {
      if (!client.isClosed) return taking.deliver(key, reply);
      putBack(client, key, taking.restore(key, reply));
    }
    if (call.isOver) break;
  }
  return 'nothing';
}

/** Puts the element back, because the client left while the server was asked. */
function putBack({ context }: Client, key: Buffer, words: readonly (string | Buffer)[]): void {
  const group = context.groups[context.table.slots[keySlot(key, 0, key.length)] ?? -1];
  if (group !== undefined) askOver(context.dedicated.control(group.address), words);
}

/** Whether a reply says that there are no elements. */
export function isNothingIn(reply: Buffer): boolean {
  return NOTHING.test(reply.toString('latin1', 0, 6));
}
