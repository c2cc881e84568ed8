// Commands that move something between keys at different servers. The element, or value, first moves to a second key
// in the same slot, whose name begins with "undermoon:moving:". It is deleted there only after the other server has
// it. So two clients never get the same element, and if a proxy or server fails in between, nothing is lost: it stays
// at that second key.
import { COMMAND_ID } from '@undermoon/commands';
import { textIn } from '../../protocol/split-command.ts';
import { randomBytes } from 'node:crypto';
import { encodeCommand } from '@undermoon/resp';
import { keyInSlotOf } from './key-in-slot.ts';
import { REPLY_OK, REPLY_SYNTAX, isError } from '../../protocol/replies.ts';
import type { Client } from '../../request/proxy-context.ts';
import { written } from '../../request/encode-reply.ts';
import { answerWith, ask, restoreFrom } from './ask-server.ts';
import { popAcross, type Taking } from './pop-across.ts';

const COLON = 0x3a;
const ONE = Buffer.from(':1\r\n');
const ZERO = Buffer.from(':0\r\n');

/** Commands that move or copy something from their first key to their second. */
export const MOVES: ReadonlySet<number> = new Set([
  COMMAND_ID.LMOVE,
  COMMAND_ID.BLMOVE,
  COMMAND_ID.RPOPLPUSH,
  COMMAND_ID.BRPOPLPUSH,
  COMMAND_ID.SMOVE,
  COMMAND_ID.RENAME,
  COMMAND_ID.RENAMENX,
  COMMAND_ID.COPY,
]);

/** Runs a command on two keys at different servers. False: this command cannot do that. */
export function moveAcross(client: Client, id: number, args: readonly Buffer[]): boolean {
  const [, source = Buffer.alloc(0), destination = source, ...rest] = args;
  const temporary = keyInSlotOf(source, `undermoon:moving:${randomBytes(8).toString('hex')}`);
  if (temporary === null) return false;
  const keys = { source, destination, temporary };
  switch (id) {
    case COMMAND_ID.LMOVE:
    case COMMAND_ID.BLMOVE:
      moveElement(client, keys, { from: rest[0], to: rest[1], timeout: rest[2] });
      return true;
    case COMMAND_ID.RPOPLPUSH:
    case COMMAND_ID.BRPOPLPUSH:
      moveElement(client, keys, { from: RIGHT, to: LEFT, timeout: rest[0] });
      return true;
    case COMMAND_ID.SMOVE:
      answerWith(client, moveMember(client, keys, rest[0] ?? Buffer.alloc(0)));
      return true;
    case COMMAND_ID.RENAME:
    case COMMAND_ID.RENAMENX:
      answerWith(client, rename(client, keys, id === COMMAND_ID.RENAME));
      return true;
    case COMMAND_ID.COPY: {
      const isReplacing = String(rest[0]).toUpperCase() === 'REPLACE';
      if (rest.length > (isReplacing ? 1 : 0)) return false;
      answerWith(client, copy(client, keys, isReplacing));
      return true;
    }
    default:
      return false;
  }
}

interface MovedKeys {
  readonly source: Buffer;
  readonly destination: Buffer;
  /** The second key in the slot of `source`, which keeps the element or value meanwhile. */
  readonly temporary: Buffer;
}

const LEFT = Buffer.from('LEFT');
const RIGHT = Buffer.from('RIGHT');

/** LMOVE and its like. `timeout`: null for commands that do not wait. */
function moveElement(
  client: Client,
  { source, destination, temporary }: MovedKeys,
  given: { from: Buffer | undefined; to: Buffer | undefined; timeout: Buffer | undefined },
): void {
  const end = String(given.to).toUpperCase();
  const from = given.from ?? LEFT;
  if (end !== 'LEFT' && end !== 'RIGHT') {
    client.reply(REPLY_SYNTAX);
    return;
  }
  const restore = ['LMOVE', temporary, source, 'LEFT', from];
  const taking: Taking = {
    command: () => encodeCommand(['LMOVE', source, temporary, from, 'RIGHT']),
    restore: () => restore,
    nothing: () => written(client, (writer) => writer.null()),
    deliver: async (_, reply) => {
      const push = [end === 'LEFT' ? 'LPUSH' : 'RPUSH', destination, textIn(reply)];
      const pushed = await ask(client, destination, push);
      if (pushed[0] === COLON) await ask(client, temporary, ['UNLINK', temporary]);
      else if (!isUnsure(pushed)) await ask(client, source, restore);
      return pushed[0] === COLON ? reply : pushed;
    },
  };
  popAcross(client, taking, [source], given.timeout ?? null);
}

/** SMOVE. The member is in both sets for a moment. Whoever removes it from the source has moved it. */
async function moveMember(
  client: Client,
  { source, destination }: MovedKeys,
  member: Buffer,
): Promise<Buffer> {
  const isThere = await ask(client, source, ['SISMEMBER', source, member]);
  if (!isSame(isThere, ONE)) return isThere;
  const added = await ask(client, destination, ['SADD', destination, member]);
  if (added[0] !== COLON) return added;
  const removed = await ask(client, source, ['SREM', source, member]);
  if (isSame(removed, ZERO) && isSame(added, ONE)) {
    await ask(client, destination, ['SREM', destination, member]);
  }
  return removed;
}

/** RENAME and RENAMENX. */
async function rename(
  client: Client,
  { source, destination, temporary }: MovedKeys,
  isReplacing: boolean,
): Promise<Buffer> {
  const taken = await ask(client, source, ['RENAME', source, temporary]);
  if (isError(taken)) return taken;
  const stored = await restoreFrom(client, temporary, destination, { isReplacing });
  if (isSame(stored, REPLY_OK)) {
    await ask(client, temporary, ['UNLINK', temporary]);
    return isReplacing ? REPLY_OK : ONE;
  }
  // If another client wrote to the source meanwhile, that value stays, and the old one stays at the second key.
  await ask(client, source, ['RENAMENX', temporary, source]);
  return !isReplacing && isBusyKey(stored) ? ZERO : stored;
}

async function copy(
  client: Client,
  { source, destination }: MovedKeys,
  isReplacing: boolean,
): Promise<Buffer> {
  const stored = await restoreFrom(client, source, destination, { isReplacing });
  if (isSame(stored, REPLY_OK)) return ONE;
  return isBusyKey(stored) || !isError(stored) ? ZERO : stored;
}

function isSame(one: Buffer, other: Buffer): boolean {
  return one.equals(other);
}

function isBusyKey(reply: Buffer): boolean {
  return reply.toString('latin1', 0, 9) === '-BUSYKEY ';
}

/** Whether the command may have been executed although its reply is an error. */
function isUnsure(reply: Buffer): boolean {
  return isError(reply) && reply.includes('may have been executed');
}
