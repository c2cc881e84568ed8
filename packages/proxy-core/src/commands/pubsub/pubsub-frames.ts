// Reads and writes the RESP frames of Pub/Sub: messages, and the confirmations of subscriptions.
import { Buffer } from 'node:buffer';
import type { RespWriter } from '@undermoon/resp';
import type { TopicKind } from '../../session/subscriptions.ts';

/** Offsets into a message frame. `readMessage` fills in one reused instance to avoid allocations. */
export class MessageParts {
  kind: TopicKind = 'channel';
  /** The start of the pattern, or of the channel if there is no pattern. */
  nameStart = 0;
  nameEnd = 0;
  channelStart = 0;
  channelEnd = 0;
}

const ARRAY = 0x2a;
const PUSH = 0x3e;
const CR = 0x0d;
const ZERO = 0x30;
const THREE = 0x33;
const FOUR = 0x34;
const SEVEN = 0x37;
const EIGHT = 0x38;
const LETTER_P = 0x70;
const LETTER_S = 0x73;
/** Offsets in a RESP2 message frame: the length digit of its type, the type itself, and the element after "message". */
const LENGTH_AT = 5;
const TYPE_AT = 8;
const MESSAGE_NAME_AT = 17;

const COMMANDS = {
  channel: { on: 'subscribe', off: 'unsubscribe' },
  pattern: { on: 'psubscribe', off: 'punsubscribe' },
  shard: { on: 'ssubscribe', off: 'sunsubscribe' },
} as const;

/** Returns the name of the subscribe or unsubscribe command, which is also the first element of its confirmation. */
export function getSubscriptionCommand(kind: TopicKind, isOn: boolean): string {
  return isOn ? COMMANDS[kind].on : COMMANDS[kind].off;
}

/** Parses the name of a subscribe or unsubscribe command. Returns `null` for any other name. */
export function parseSubscriptionCommand(
  command: string,
): { readonly kind: TopicKind; readonly isOn: boolean } | null {
  for (const kind of ['channel', 'pattern', 'shard'] as const) {
    if (command === COMMANDS[kind].on) return { kind, isOn: true };
    if (command === COMMANDS[kind].off) return { kind, isOn: false };
  }
  return null;
}

/**
 * Parses a complete RESP2 frame received by a subscriber into `out`. Returns `false` if it is not a message, such
 * as a confirmation or a reply to PING.
 */
export function readMessage(bytes: Buffer, start: number, out: MessageParts): boolean {
  // The element count, and the length and first letter of the type, identify a message without decoding it: `*3 $7
  // message`, `*4 $8 pmessage` or `*3 $8 smessage`.
  const size = bytes[start + 1];
  const length = bytes[start + LENGTH_AT];
  if (bytes[start] !== ARRAY || bytes[start + LENGTH_AT + 1] !== CR) return false;
  const letter = bytes[start + TYPE_AT];
  let at = start + MESSAGE_NAME_AT;
  if (size === THREE && length === SEVEN) out.kind = 'channel';
  else if (length !== EIGHT) return false;
  else if (size === FOUR && letter === LETTER_P) {
    out.kind = 'pattern';
    at++;
  } else if (size === THREE && letter === LETTER_S) {
    out.kind = 'shard';
    at++;
  } else return false;
  at = headerEnd(bytes, at);
  out.nameStart = at;
  out.nameEnd = at + lengthBefore(bytes, at);
  if (out.kind !== 'pattern') {
    out.channelStart = out.nameStart;
    out.channelEnd = out.nameEnd;
    return true;
  }
  at = headerEnd(bytes, out.nameEnd + 2);
  out.channelStart = at;
  out.channelEnd = at + lengthBefore(bytes, at);
  return true;
}

/** Returns the payload of a parsed message that ends at `end`, as a latin1 string. */
export function readMessagePayload(bytes: Buffer, parts: MessageParts, end: number): string {
  return bytes.toString('latin1', headerEnd(bytes, parts.channelEnd + 2), end - 2);
}

/** Converts a RESP2 frame to a RESP3 push. Only the first byte differs. */
export function asPush(frame: Buffer): Buffer {
  const push = Buffer.from(frame);
  push[0] = PUSH;
  return push;
}

/** Converts the frame at `start` to RESP2 in place, if it is a push. */
export function convertPush(bytes: Buffer, start: number): void {
  if (bytes[start] === PUSH) bytes[start] = ARRAY;
}

/** Writes a subscribe or unsubscribe confirmation. `name` is `null` if there was nothing to unsubscribe from. */
export function writeConfirmation(
  writer: RespWriter,
  command: string,
  name: string | null,
  count: number,
): void {
  writer.push(3).bulk(command);
  if (name === null) writer.null();
  else writer.bulk(Buffer.from(name, 'latin1'));
  writer.integer(count);
}

/** Returns the offset just past the bulk string header that starts at `at`. */
function headerEnd(bytes: Buffer, at: number): number {
  return bytes.indexOf(CR, at) + 2;
}

/** Parses the length in the bulk string header that ends at `end`. */
function lengthBefore(bytes: Buffer, end: number): number {
  let value = 0;
  let scale = 1;
  for (let i = end - 3; ; i--) {
    const digit = (bytes[i] ?? 0) - ZERO;
    if (digit < 0 || digit > 9) return value;
    value += digit * scale;
    scale *= 10;
  }
}
