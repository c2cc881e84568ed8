import { textIn } from '../../protocol/split-command.ts';
import { encodeCommand } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import { REPLY_SLOT_DOWN } from '../../protocol/replies.ts';
import { isAnyHeld } from '../../forwarding/shard-slots.ts';
import type { AnsweredClient, Client } from '../../request/proxy-context.ts';
import { repliesTo } from './fan-out-call.ts';

const HELD_PAUSE_MS = 5;
const DOLLAR = 0x24;
const NULL_BULK = Buffer.from('$-1\r\n');

/** Answers the client's present command once the reply is known. */
export function answerWith(client: AnsweredClient, reply: Promise<Buffer>): void {
  client.deferReply();
  void reply.then((bytes) => client.replyDeferred(bytes));
}

export function pause({ context }: AnsweredClient, ms: number): Promise<void> {
  return new Promise((resolve) => {
    context.clock.after(ms, resolve);
  });
}

/** Sends a command to the server that has `key` now. */
export async function ask(
  client: Client,
  key: Buffer,
  words: readonly (string | Buffer)[],
): Promise<Buffer> {
  for (;;) {
    const replies = await askEach(client, [key], [encodeCommand(words)]);
    if (replies !== 'held') return replies[0] ?? REPLY_SLOT_DOWN;
    await pause(client, HELD_PAUSE_MS);
  }
}

/** Sends one command for each key. 'held': nothing was sent, because the slot of a key is held. */
export async function askEach(
  client: Client,
  keys: readonly Buffer[],
  commands: readonly Buffer[],
): Promise<readonly Buffer[] | 'held'> {
  const { context } = client;
  const slots = keys.map((key) => keySlot(key, 0, key.length));
  if (isAnyHeld(context, slots)) return 'held';
  const targets = slots.map((slot) => context.table.slots[slot] ?? -1);
  return repliesTo(
    client,
    commands.map((command, i) => ({ target: targets[i] ?? -1, command, keys: [] })),
  );
}

/**
 * Copies a value with DUMP and RESTORE. `ttlMs`: how long the copy exists; left out: as long as the original. Returns
 * the reply to RESTORE, or that to DUMP if there was no value.
 */
export async function restoreFrom(
  client: Client,
  source: Buffer,
  destination: Buffer,
  { isReplacing, ttlMs }: { readonly isReplacing: boolean; readonly ttlMs?: number },
): Promise<Buffer> {
  const [dump, ttl] = await Promise.all([
    ask(client, source, ['DUMP', source]),
    ttlMs === undefined ? ask(client, source, ['PTTL', source]) : Buffer.from(`:${ttlMs}`),
  ]);
  if (dump[0] !== DOLLAR || dump.equals(NULL_BULK)) return dump;
  const leftMs = Math.max(0, Number(ttl.toString('latin1', 1)) || 0);
  const restore = ['RESTORE', destination, String(leftMs), textIn(dump)];
  return ask(client, destination, isReplacing ? [...restore, 'REPLACE'] : restore);
}
