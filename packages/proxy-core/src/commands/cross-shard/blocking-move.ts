// BLMOVE and BRPOPLPUSH for keys in different slots. The proxy waits for an element, and then commits an LMOVE.
import { Buffer } from 'node:buffer';
import { COMMAND_ID, readKeyword } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { isError, REPLY_SLOT_DOWN, REPLY_SYNTAX } from '../../protocol/replies.ts';
import type { Client } from '../../request/context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import { describeCommand } from '../atomic/operation.ts';
import { runAtomically } from '../atomic/submit.ts';
import { isNothing, sendEachByKey } from '../fan-out/send-by-key.ts';
import type { PollResult } from './polling-call.ts';
import { pollAcross } from './pop-across.ts';

const EMPTY = Buffer.alloc(0);
const RIGHT_TO_LEFT = [Buffer.from('RIGHT'), Buffer.from('LEFT')];

export function isBlockingMove(id: number): boolean {
  return id === COMMAND_ID.BLMOVE || id === COMMAND_ID.BRPOPLPUSH;
}

/** `args` is the complete command, with its arity already checked. */
export function runBlockingMove(client: Client, id: number, args: readonly Buffer[]): void {
  const [, source = EMPTY, destination = EMPTY] = args;
  const ends = id === COMMAND_ID.BLMOVE ? args.slice(3, 5) : RIGHT_TO_LEFT;
  if (!ends.map(readKeyword).every((end) => end === 'LEFT' || end === 'RIGHT'))
    return client.reply(REPLY_SYNTAX);
  const timeoutReply = (): Buffer => encodeClientReply(client, (writer) => writer.nullArray());
  const poll = async (): Promise<PollResult> => {
    const lengths = await sendEachByKey(client, [source], [encodeCommand(['LLEN', source])]);
    // The source's slot is being handed over to another server. The poll is repeated shortly.
    if (lengths === 'blocked') return lengths;
    const [length = REPLY_SLOT_DOWN] = lengths;
    if (isError(length)) return length;
    if (isNothing(length)) return 'empty';
    const move = describeCommand(client, encodeCommand(['LMOVE', source, destination, ...ends]));
    const [moved = REPLY_SLOT_DOWN] = await runAtomically(client, [move]);
    return isNothing(moved) ? 'empty' : moved;
  };
  // A poll of an absent source has no effect, so it may be skipped while the key is known to be absent.
  pollAcross(client, args.at(-1) ?? EMPTY, {
    keys: [source],
    maySkipPoll: true,
    poll,
    timeoutReply,
  });
}
