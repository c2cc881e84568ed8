// The wire format of a receipt (see `backend/replica-acks.ts`): a message on a reserved channel, whose payload is the
// ID of a stream and the receipt's number, in a fixed number of digits.
//
// The channel is a shard channel, which no pattern matches. So no client's PSUBSCRIBE gets a receipt, through whichever
// proxy, and the servers compare it with no patterns. Redis 6 has only ordinary channels.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { encodeCommand } from '@undermoon/resp';
import { BOOKKEEPING_DATABASE, toServerDatabase } from '@undermoon/slots/internal';
import { buildMarkerCommand } from './commit-marker.ts';
import { RESERVED_CHANNEL_PREFIX } from './reserved-names.ts';

export type PublishCommand = 'SPUBLISH' | 'PUBLISH';

/** The digits are the 32 characters from `0` to `O`. */
const BASE = 32;
const ZERO = 0x30;
const STREAM_DIGITS = 2;
const NUMBER_DIGITS = 10;
const PLACEHOLDER = '0'.repeat(STREAM_DIGITS + NUMBER_DIGITS);
/** The distances from the end of a command or message, which is CRLF, to the ends of the two fields. */
const AFTER_NUMBER = 2;
const AFTER_STREAM = AFTER_NUMBER + NUMBER_DIGITS;

export const STREAMS_MAX: number = BASE ** STREAM_DIGITS;

/** The channel of one event loop's receipts from one master. */
export class ReceiptChannel {
  readonly name: string;
  readonly #shardMessage: Buffer;
  readonly #message: Buffer;

  /** @param id Must be random, so that no other channel has the same name. */
  constructor(id: string) {
    this.name = RESERVED_CHANNEL_PREFIX + id;
    this.#shardMessage = encodeCommand(['smessage', this.name, PLACEHOLDER]);
    this.#message = encodeCommand(['message', this.name, PLACEHOLDER]);
  }

  /** Returns the command that publishes a receipt. `writeReceipt` fills it in. */
  encode(command: PublishCommand): Buffer {
    return encodeCommand([command, this.name, PLACEHOLDER]);
  }

  /** Checks whether the frame `bytes[start, end)` on a subscription to this channel is a receipt. */
  isReceipt(bytes: Buffer, start: number, end: number): boolean {
    const model = end - start === this.#message.length ? this.#message : this.#shardMessage;
    if (end - start !== model.length) return false;
    const headLength = model.length - AFTER_STREAM - STREAM_DIGITS;
    for (let i = 0; i < headLength; i++) if (bytes[start + i] !== model[i]) return false;
    return true;
  }
}

// Cold path: once per version of the shard's record.
/**
 * Returns the commands that advance the commit marker on a connection to a client's `database`. They are a transaction,
 * because a server that became BUSY in between would leave the connection in the wrong database.
 */
export function encodeMarker(master: NodeAddress, version: number, database: number): Buffer[] {
  return [
    ['MULTI'],
    ['SELECT', `${BOOKKEEPING_DATABASE}`],
    buildMarkerCommand(master, version),
    ['SELECT', `${toServerDatabase(database)}`],
    ['EXEC'],
  ].map((command) => encodeCommand(command));
}

/** Fills in the receipt with which `commands` end. */
export function writeReceipt(commands: Buffer, stream: number, number: number): void {
  writeDigits(commands, commands.length - AFTER_STREAM, STREAM_DIGITS, stream);
  writeDigits(commands, commands.length - AFTER_NUMBER, NUMBER_DIGITS, number);
}

/** Returns the stream of the receipt that ends at `end`. */
export function readStream(bytes: Buffer, end: number): number {
  return readDigits(bytes, end - AFTER_STREAM, STREAM_DIGITS);
}

/** Returns the number of the receipt that ends at `end`. */
export function readNumber(bytes: Buffer, end: number): number {
  return readDigits(bytes, end - AFTER_NUMBER, NUMBER_DIGITS);
}

function writeDigits(bytes: Buffer, end: number, count: number, value: number): void {
  for (let at = end - 1, rest = value; at >= end - count; at--, rest = Math.floor(rest / BASE))
    bytes[at] = ZERO + (rest % BASE);
}

function readDigits(bytes: Buffer, end: number, count: number): number {
  let value = 0;
  for (let at = end - count; at < end; at++) value = value * BASE + (bytes[at] ?? ZERO) - ZERO;
  return value;
}
