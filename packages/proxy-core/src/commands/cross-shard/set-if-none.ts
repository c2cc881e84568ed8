// Emulates MSETNX across slots. Slots are written in ascending order, so that exactly one of two clients with the
// same keys succeeds. If a key exists, the earlier slots are rolled back; other clients may briefly see their
// values. MSETEX with NX or XX works in the same way.
import { readKeyword } from '@undermoon/commands';
import { keySlot } from '@undermoon/slots';
import type { Client } from '../../request/context.ts';
import { isOutcomeUnknown, sendByKey } from '../fan-out/send-by-key.ts';
import { replyAsync } from '../../request/reply-async.ts';

const COLON = 0x3a;
const ZERO = Buffer.from(':0\r\n');
const ONE = Buffer.from(':1\r\n');
/** Deletes the key only if no other client has changed it since. */
const UNDO = "return redis.call('GET',KEYS[1])==ARGV[1] and redis.call('DEL',KEYS[1]) or 0";

/** The key-value pairs of one slot. */
type Pairs = readonly (readonly [key: Buffer, value: Buffer])[];

/** Runs MSETNX. `args` is the complete command, with its arity already checked. */
export function setIfNone(client: Client, args: readonly Buffer[]): void {
  const slots = groupBySlot(args.slice(1));
  replyAsync(
    client,
    setAll(client, slots, (pairs) => ['MSETNX', ...pairs.flat()]),
  );
}

/** Runs MSETEX with a condition. `args` is the complete command, whose options start at `optionsAt`. */
export function setConditionally(
  client: Client,
  args: readonly Buffer[],
  optionsAt: number,
  condition: 'NX' | 'XX',
): void {
  const slots = groupBySlot(args.slice(2, optionsAt));
  const options = args.slice(optionsAt);
  replyAsync(
    client,
    condition === 'NX'
      ? setAll(client, slots, (pairs) => buildMsetex(pairs, options))
      : replaceAll(client, slots, options),
  );
}

function buildMsetex(pairs: Pairs, options: readonly Buffer[]): (Buffer | string)[] {
  return ['MSETEX', String(pairs.length), ...pairs.flat(), ...options];
}

/** Groups alternating keys and values by slot, in ascending order. */
function groupBySlot(args: readonly Buffer[]): readonly Pairs[] {
  const bySlot = new Map<number, Map<string, readonly [Buffer, Buffer]>>();
  for (let i = 0; i + 1 < args.length; i += 2) {
    const [key = ZERO, value = ZERO] = args.slice(i, i + 2);
    const slot = keySlot(key, 0, key.length);
    const pairs = bySlot.get(slot) ?? new Map<string, readonly [Buffer, Buffer]>();
    // For duplicate keys, the last value wins.
    bySlot.set(slot, pairs.set(key.toString('latin1'), [key, value]));
  }
  const ordered = [...bySlot].toSorted(([one], [other]) => one - other);
  return ordered.map(([, pairs]) => [...pairs.values()]);
}

function countExisting(client: Client, slots: readonly Pairs[]): Promise<Buffer[]> {
  return Promise.all(
    slots.map((pairs) =>
      sendByKey(client, getFirstKey(pairs), ['EXISTS', ...pairs.map(([key]) => key)]),
    ),
  );
}

/**
 * Overwrites the keys if all exist. Old values cannot be restored, so only the first slot can still fail the condition.
 */
async function replaceAll(
  client: Client,
  slots: readonly Pairs[],
  options: readonly Buffer[],
): Promise<Buffer> {
  const counts = await countExisting(client, slots);
  const missing = counts.find((reply, i) => String(reply) !== `:${slots[i]?.length}\r\n`);
  // An integer reply means that a key is missing. Anything else is an error, which is passed on.
  if (missing !== undefined) return missing[0] === COLON ? ZERO : missing;
  const unconditional = options.filter((option) => readKeyword(option) !== 'XX');
  for (const [i, pairs] of slots.entries()) {
    const command = buildMsetex(pairs, i === 0 ? options : unconditional);
    const reply = await sendByKey(client, getFirstKey(pairs), command);
    if (!reply.equals(ONE)) return reply;
  }
  return ONE;
}

/** Sets the keys slot by slot if none exists. If a slot fails, deletes the keys that may already have been set. */
async function setAll(
  client: Client,
  slots: readonly Pairs[],
  buildCommand: (pairs: Pairs) => readonly (Buffer | string)[],
): Promise<Buffer> {
  const counts = await countExisting(client, slots);
  const existing = counts.find((reply) => !reply.equals(ZERO));
  // An integer reply means that a key exists. Anything else is an error, which is passed on.
  if (existing !== undefined) return existing[0] === COLON ? ZERO : existing;
  for (const [i, pairs] of slots.entries()) {
    const reply = await sendByKey(client, getFirstKey(pairs), buildCommand(pairs));
    if (reply.equals(ONE)) continue;
    // If this slot's reply was lost, its keys may have been set too.
    const mayBeSet = slots.slice(0, isOutcomeUnknown(reply) ? i + 1 : i);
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
