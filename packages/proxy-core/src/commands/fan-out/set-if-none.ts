// MSETNX of keys in several slots. They are set slot by slot, always in the same order, so that of two clients with
// the same keys exactly one succeeds. What was set before a key that exists is removed again; others may see it for a
// moment.
import { keySlot } from '@undermoon/slots';
import type { Client } from '../../request/proxy-context.ts';
import { answerWith, ask } from './ask-server.ts';

const COLON = 0x3a;
const ZERO = Buffer.from(':0\r\n');
const ONE = Buffer.from(':1\r\n');
/** Somebody else may have written to the key since. */
const UNDO = "return redis.call('GET',KEYS[1])==ARGV[1] and redis.call('DEL',KEYS[1]) or 0";

/** The keys of one slot, each with its value. */
type Pairs = readonly (readonly [key: Buffer, value: Buffer])[];

/** `words`: the whole command. Its number of words was checked. */
export function setIfNone(client: Client, words: readonly Buffer[]): void {
  const bySlot = new Map<number, Map<string, readonly [Buffer, Buffer]>>();
  for (let i = 1; i + 1 < words.length; i += 2) {
    const [key = ZERO, value = ZERO] = words.slice(i, i + 2);
    const slot = keySlot(key, 0, key.length);
    const pairs = bySlot.get(slot) ?? new Map<string, readonly [Buffer, Buffer]>();
    // The last value of a key counts.
    bySlot.set(slot, pairs.set(key.toString('latin1'), [key, value]));
  }
  const ordered = [...bySlot].toSorted(([one], [other]) => one - other);
  answerWith(
    client,
    setAll(
      client,
      ordered.map(([, pairs]) => [...pairs.values()]),
    ),
  );
}

async function setAll(client: Client, slots: readonly Pairs[]): Promise<Buffer> {
  const known = await Promise.all(
    slots.map((pairs) => ask(client, keyOf(pairs), ['EXISTS', ...pairs.map(([key]) => key)])),
  );
  const existing = known.find((reply) => !reply.equals(ZERO));
  if (existing !== undefined) return existing[0] === COLON ? ZERO : existing;
  for (const [i, pairs] of slots.entries()) {
    const reply = await ask(client, keyOf(pairs), ['MSETNX', ...pairs.flat()]);
    if (reply.equals(ONE)) continue;
    // After an error it is not known whether these were set, too.
    const mayBeSet = reply.equals(ZERO) ? slots.slice(0, i) : slots.slice(0, i + 1);
    await Promise.all(
      mayBeSet.flat().map(([key, value]) => ask(client, key, ['EVAL', UNDO, '1', key, value])),
    );
    return reply;
  }
  return ONE;
}

function keyOf([first]: Pairs): Buffer {
  return first?.[0] ?? ZERO;
}
