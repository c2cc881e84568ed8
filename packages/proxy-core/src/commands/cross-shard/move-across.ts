// Emulates commands that move data between keys on different servers. Both keys are checked first, so that most
// errors change nothing. The data then moves atomically to a temporary key in the source slot, so two clients never
// get the same element. See `move-journal.ts` for what happens if a later step fails.
//
// In `moves.run`, `take` moves the data to the temporary key, and `store` writes it to the destination.
//
// `store` gets `own`, the journal's client, which outlives the caller. `detail` is what a rollback needs to put the
// data back. `isNothing` matches a null reply or 0. BUSYKEY is the error of RESTORE for a destination that exists.
import { COMMAND_ID, readKeyword } from '@undermoon/commands';
import { randomBytes } from 'node:crypto';
import { encodeCommand } from '@undermoon/resp';
import { createKeyInSameSlot } from './key-in-slot.ts';
import {
  hasErrorCode,
  errorReply,
  getBulkPayload,
  isError,
  REPLY_OK,
  REPLY_SLOT_DOWN,
  REPLY_SYNTAX,
} from '../../protocol/replies.ts';
import type { Client } from '../../request/context.ts';
import type { Move } from '../../request/moves.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import {
  isNothing,
  sendByKey,
  sendEachByKey,
  restoreFrom,
  type RestoreOptions,
} from '../fan-out/send-by-key.ts';
import { replyAsync } from '../../request/reply-async.ts';
import { mayCommit } from '../../forwarding/shard-slots.ts';
import { describeCommand } from '../atomic/operation.ts';
import { runAtomically } from '../atomic/submit.ts';
import type { PollResult } from './polling-call.ts';
import { pollAcross } from './pop-across.ts';

const ONE = Buffer.from(':1\r\n');
const ZERO = Buffer.from(':0\r\n');
const NO_SUCH_KEY = errorReply('ERR no such key');
const DISCONNECTED = errorReply('ERR the client has disconnected');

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
  const keys = { source, destination, temporary: createTemporaryKey(source) };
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
      // Any other option, such as DB, is not emulated here.
      if (rest.length > (isReplacing ? 1 : 0)) return false;
      replyAsync(client, copyValue(client, keys, { isReplacing }));
      return true;
    }
    default:
      return false;
  }
}

/** Names the temporary key for one move from `source`. */
export function createTemporaryKey(source: Buffer): Buffer {
  return createKeyInSameSlot(source, `undermoon:moving:${randomBytes(8).toString('hex')}`);
}

type MovedKeys = Pick<Move, 'source' | 'destination' | 'temporary'>;

const LEFT = Buffer.from('LEFT');
const RIGHT = Buffer.from('RIGHT');

/** Emulates LMOVE and its variants. `timeout` is undefined for the non-blocking ones. */
function moveElement(
  client: Client,
  keys: MovedKeys,
  given: { from: Buffer | undefined; to: Buffer | undefined; timeout: Buffer | undefined },
): void {
  const { source, destination } = keys;
  const { from = LEFT, to, timeout = null } = given;
  if (![from, to].map(readKeyword).every((end) => end === 'LEFT' || end === 'RIGHT')) {
    client.reply(REPLY_SYNTAX);
    return;
  }
  const push = readKeyword(to) === 'LEFT' ? 'LPUSH' : 'RPUSH';
  const timeoutReply = () => encodeClientReply(client, (writer) => writer.nullArray());
  const poll = async (): Promise<PollResult> => {
    const lengths = await sendEachByKey(client, [source], [encodeCommand(['LLEN', source])]);
    // The source's slot is being handed over to another server. The poll is repeated shortly.
    if (lengths === 'blocked') return lengths;
    const [length = REPLY_SLOT_DOWN] = lengths;
    if (isNothing(length)) return 'empty';
    if (!isError(length) && mayCommit(client)) {
      const move = encodeCommand(['LMOVE', source, destination, from, to ?? LEFT]);
      const [moved = REPLY_SLOT_DOWN] = await runAtomically(client, [
        describeCommand(client, move),
      ]);
      return isNothing(moved) ? 'empty' : moved;
    }
    // LLEN finds a destination of the wrong type before anything is popped.
    const checked = isError(length)
      ? length
      : await sendByKey(client, destination, ['LLEN', destination]);
    if (isError(checked)) return checked;
    // The journal entry of an earlier attempt may not have been deleted yet, so each needs its own name.
    const temporary = createTemporaryKey(source);
    const reply = await client.context.moves.run(
      client,
      { kind: 'element', source, destination, temporary, detail: from },
      {
        take: ['LMOVE', source, temporary, from, 'RIGHT'],
        // A worker that is gone would never process the element.
        store: async (own, taken) =>
          client.isClosed
            ? DISCONNECTED
            : sendByKey(own, destination, [push, destination, getBulkPayload(taken)]),
      },
    );
    return isNothing(reply) ? 'empty' : reply;
  };
  // A poll of an absent source has no effect, so it may be skipped while the key is known to be absent.
  pollAcross(client, timeout, { keys: [source], maySkipPoll: true, poll, timeoutReply });
}

/** Emulates SMOVE. The SCARD calls find keys of the wrong type before anything has changed. */
async function moveMember(client: Client, keys: MovedKeys, member: Buffer): Promise<Buffer> {
  const { source, destination, temporary } = keys;
  const size = await sendByKey(client, source, ['SCARD', source]);
  if (isError(size) || isNothing(size)) return size;
  const checked = await sendByKey(client, destination, ['SCARD', destination]);
  if (isError(checked)) return checked;
  return client.context.moves.run(
    client,
    { kind: 'member', ...keys, detail: member },
    {
      take: ['SMOVE', source, temporary, member],
      store: (own) => sendByKey(own, destination, ['SADD', destination, member]),
    },
  );
}

/** Emulates RENAME and RENAMENX. */
async function rename(client: Client, keys: MovedKeys, isReplacing: boolean): Promise<Buffer> {
  const { source, destination, temporary } = keys;
  const found = await sendByKey(client, source, ['EXISTS', source]);
  if (!found.equals(ONE)) return isError(found) ? found : NO_SUCH_KEY;
  const checked = await sendByKey(client, destination, ['EXISTS', destination]);
  if (isError(checked)) return checked;
  if (!isReplacing && checked.equals(ONE)) return ZERO;
  const reply = await client.context.moves.run(
    client,
    { kind: 'value', ...keys },
    {
      take: ['RENAME', source, temporary],
      async store(own) {
        const stored = await restoreFrom(own, temporary, destination, { isReplacing });
        return isNothing(stored) ? NO_SUCH_KEY : stored;
      },
    },
  );
  if (hasErrorCode(reply, 'BUSYKEY')) return ZERO;
  return isReplacing || isError(reply) ? reply : ONE;
}

/** Emulates COPY. */
export async function copyValue(
  client: Client,
  { source, destination }: Pick<Move, 'source' | 'destination'>,
  options: RestoreOptions,
): Promise<Buffer> {
  return toCopyReply(await restoreFrom(client, source, destination, options));
}

/** Turns the reply to RESTORE, or that to the DUMP of a missing key, into the reply to COPY. */
export function toCopyReply(stored: Buffer): Buffer {
  if (stored.equals(REPLY_OK)) return ONE;
  // COPY replies 0 if the destination exists, or if the source does not, which gives a null reply here.
  return hasErrorCode(stored, 'BUSYKEY') || !isError(stored) ? ZERO : stored;
}
