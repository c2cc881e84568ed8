// Emulates commands that move data between keys on different servers. The element or value first moves to a
// temporary key in the source slot, prefixed "undermoon:moving:", which is deleted only after the destination has
// stored it. Two clients therefore never get the same element, and after a crash the data remains in the temporary
// key.
import { COMMAND_ID, readKeyword } from '@undermoon/commands';
import { getBulkPayload } from '../../protocol/split-command.ts';
import { randomBytes } from 'node:crypto';
import { encodeCommand } from '@undermoon/resp';
import { createKeyInSameSlot } from './key-in-slot.ts';
import { REPLY_OK, REPLY_SYNTAX, isError } from '../../protocol/replies.ts';
import type { Client } from '../../request/proxy-context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import { replyAsync, sendByKey, restoreFrom } from './send-by-key.ts';
import { popAcross, type PopStrategy } from './pop-across.ts';

const COLON = 0x3a;
const ONE = Buffer.from(':1\r\n');
const ZERO = Buffer.from(':0\r\n');

/** Commands that move or copy data from their first key to their second. */
export const MOVE_COMMANDS: ReadonlySet<number> = new Set([
  COMMAND_ID.LMOVE,
  COMMAND_ID.BLMOVE,
  COMMAND_ID.RPOPLPUSH,
  COMMAND_ID.BRPOPLPUSH,
  COMMAND_ID.SMOVE,
  COMMAND_ID.RENAME,
  COMMAND_ID.RENAMENX,
  COMMAND_ID.COPY,
]);

/** Runs a command whose two keys are on different servers. Returns `false` if it cannot be emulated. */
export function moveAcross(client: Client, id: number, args: readonly Buffer[]): boolean {
  const [, source = Buffer.alloc(0), destination = source, ...rest] = args;
  const temporary = createKeyInSameSlot(
    source,
    `undermoon:moving:${randomBytes(8).toString('hex')}`,
  );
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
      replyAsync(client, moveMember(client, keys, rest[0] ?? Buffer.alloc(0)));
      return true;
    case COMMAND_ID.RENAME:
    case COMMAND_ID.RENAMENX:
      replyAsync(client, rename(client, keys, id === COMMAND_ID.RENAME));
      return true;
    case COMMAND_ID.COPY: {
      const isReplacing = readKeyword(rest[0]) === 'REPLACE';
      if (rest.length > (isReplacing ? 1 : 0)) return false;
      replyAsync(client, copy(client, keys, isReplacing));
      return true;
    }
    default:
      return false;
  }
}

interface MovedKeys {
  readonly source: Buffer;
  readonly destination: Buffer;
  /** A key in the slot of `source` that stores the element or value in transit. */
  readonly temporary: Buffer;
}

const LEFT = Buffer.from('LEFT');
const RIGHT = Buffer.from('RIGHT');

/** Emulates LMOVE and its variants. `timeout` is undefined for the non-blocking ones. */
function moveElement(
  client: Client,
  { source, destination, temporary }: MovedKeys,
  given: { from: Buffer | undefined; to: Buffer | undefined; timeout: Buffer | undefined },
): void {
  const end = readKeyword(given.to);
  const from = given.from ?? LEFT;
  if (end !== 'LEFT' && end !== 'RIGHT') {
    client.reply(REPLY_SYNTAX);
    return;
  }
  const restore = ['LMOVE', temporary, source, 'LEFT', from];
  const strategy: PopStrategy = {
    command: () => encodeCommand(['LMOVE', source, temporary, from, 'RIGHT']),
    restore: () => restore,
    timeoutReply: () => encodeClientReply(client, (writer) => writer.null()),
    deliver: async (_, reply) => {
      const push = [end === 'LEFT' ? 'LPUSH' : 'RPUSH', destination, getBulkPayload(reply)];
      const pushed = await sendByKey(client, destination, push);
      if (pushed[0] === COLON) await sendByKey(client, temporary, ['UNLINK', temporary]);
      else if (!isOutcomeUnknown(pushed)) await sendByKey(client, source, restore);
      return pushed[0] === COLON ? reply : pushed;
    },
  };
  popAcross(client, strategy, [source], given.timeout ?? null);
}

/** Emulates SMOVE. The member is briefly in both sets. If clients race, the one whose SREM succeeds has moved it. */
async function moveMember(
  client: Client,
  { source, destination }: MovedKeys,
  member: Buffer,
): Promise<Buffer> {
  const isMember = await sendByKey(client, source, ['SISMEMBER', source, member]);
  if (!isSame(isMember, ONE)) return isMember;
  const added = await sendByKey(client, destination, ['SADD', destination, member]);
  if (added[0] !== COLON) return added;
  const removed = await sendByKey(client, source, ['SREM', source, member]);
  if (isSame(removed, ZERO) && isSame(added, ONE)) {
    await sendByKey(client, destination, ['SREM', destination, member]);
  }
  return removed;
}

/** Emulates RENAME and RENAMENX. */
async function rename(
  client: Client,
  { source, destination, temporary }: MovedKeys,
  isReplacing: boolean,
): Promise<Buffer> {
  const renamed = await sendByKey(client, source, ['RENAME', source, temporary]);
  if (isError(renamed)) return renamed;
  const stored = await restoreFrom(client, temporary, destination, { isReplacing });
  if (isSame(stored, REPLY_OK)) {
    await sendByKey(client, temporary, ['UNLINK', temporary]);
    return isReplacing ? REPLY_OK : ONE;
  }
  // Roll back. If another client has written to the source meanwhile, its value wins and the old one stays in the
  // temporary key.
  await sendByKey(client, source, ['RENAMENX', temporary, source]);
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

/** Checks for an error reply that leaves the outcome of the command unknown. */
function isOutcomeUnknown(reply: Buffer): boolean {
  return isError(reply) && reply.includes('may have been executed');
}
