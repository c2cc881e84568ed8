// Emulates MSETNX across slots. Slots are written in ascending order, so that exactly one of two clients with the
// same keys succeeds. If a key exists, the earlier slots are rolled back; other clients may briefly see their
// values.
import { keySlot } from '@undermoon/slots';
import type { Client } from '../../request/proxy-context.ts';
import { replyAsync, sendByKey } from './send-by-key.ts';

const COLON = 0x3a;
const ZERO = Buffer.from(':0\r\n');
const ONE = Buffer.from(':1\r\n');
/** Deletes the key only if no other client has changed it since. */
const UNDO = "return redis.call('GET',KEYS[1])==ARGV[1] and redis.call('DEL',KEYS[1]) or 0";

/** The key-value pairs of one slot. */
type Pairs = readonly (readonly [key: Buffer, value: Buffer])[];

/** Runs MSETNX. `args` is the complete command, with its arity already checked. */
export function setIfNone(client: Client, args: readonly Buffer[]): void {
  const bySlot = new Map<number, Map<string, readonly [Buffer, Buffer]>>();
  for (let i = 1; i + 1 < args.length; i += 2) {
    const [key = ZERO, value = ZERO] = args.slice(i, i + 2);
    const slot = keySlot(key, 0, key.length);
    const pairs = bySlot.get(slot) ?? new Map<string, readonly [Buffer, Buffer]>();
    // For duplicate keys, the last value wins.
    bySlot.set(slot, pairs.set(key.toString('latin1'), [key, value]));
  }
  const ordered = [...bySlot].toSorted(([one], [other]) => one - other);
  replyAsync(
    client,
    setAll(
      client,
      ordered.map(([, pairs]) => [...pairs.values()]),
    ),
  );
}

async function setAll(client: Client, slots: readonly Pairs[]): Promise<Buffer> {
  const counts = await Promise.all(
    slots.map((pairs) =>
      sendByKey(client, getFirstKey(pairs), ['EXISTS', ...pairs.map(([key]) => key)]),
    ),
  );
  const existing = counts.find((reply) => !reply.equals(ZERO));
  if (existing !== undefined) return existing[0] === COLON ? ZERO : existing;
  for (const [i, pairs] of slots.entries()) {
    const reply = await sendByKey(client, getFirstKey(pairs), ['MSETNX', ...pairs.flat()]);
    if (reply.equals(ONE)) continue;
    // After an error, this slot may have been written as well.
    const mayBeSet = reply.equals(ZERO) ? slots.slice(0, i) : slots.slice(0, i + 1);
    await Promise.all(
      mayBeSet
        .flat()
        .map(([key, value]) => sendByKey(client, key, ['EVAL', UNDO, '1', key, value])),
    );
    return reply;
  }
  return ONE;
}

function getFirstKey([first]: Pairs): Buffer {
  return first?.[0] ?? ZERO;
}
