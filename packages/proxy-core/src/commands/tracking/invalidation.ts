import { Buffer } from 'node:buffer';

/** The beginning of a push that names changed keys. The payload follows. */
const HEAD = Buffer.from('>2\r\n$10\r\ninvalidate\r\n');
const MESSAGE = Buffer.from('*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n');
const ARRAY_MARKER = 0x2a;

/** A list of keys in RESP. A null, of RESP2 or RESP3, stands for all keys. */
export type InvalidationPayload = Uint8Array;

/** The payload of a server's push; null: the push is about something else. */
export function payloadOf(push: Buffer): InvalidationPayload | null {
  const isInvalidation = push.subarray(0, HEAD.length).equals(HEAD);
  return isInvalidation ? push.subarray(HEAD.length) : null;
}

/**
 * The payload for all keys. `protocol`: as in Redis, that of the client which tracks, not that of the one which is
 * told.
 */
export function allKeys(protocol: 2 | 3): InvalidationPayload {
  return Buffer.from(protocol === 3 ? '_\r\n' : '$-1\r\n');
}

export function isAllKeys(payload: InvalidationPayload): boolean {
  return payload[0] !== ARRAY_MARKER;
}

/** The frame for a client. Null: the client speaks RESP2 and has no subscription, so it cannot be told anything. */
export function invalidationFor(
  payload: InvalidationPayload,
  client: { readonly protocol: 2 | 3; readonly isSubscriber: boolean },
): Buffer | null {
  if (client.protocol === 3) return Buffer.concat([HEAD, payload]);
  return client.isSubscriber ? Buffer.concat([MESSAGE, payload]) : null;
}

/** Tells a client with RESP3 that the client which gets its invalidations is gone. */
export function redirectBroken(redirect: number): Buffer {
  return Buffer.from(`>2\r\n$21\r\ntracking-redir-broken\r\n:${redirect}\r\n`);
}

/**
 * Invalidations that a client of another event loop still has to get. If they take more than `bytesMax`, one for all
 * keys replaces them.
 */
export class InvalidationBacklog {
  #payloads: InvalidationPayload[] = [];
  #bytes = 0;
  readonly #bytesMax: number;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get isEmpty(): boolean {
    return this.#payloads.length === 0;
  }

  /** `protocol`: that of the client which tracks. */
  add(payload: InvalidationPayload, protocol: 2 | 3): void {
    this.#payloads.push(payload);
    this.#bytes += payload.length;
    if (this.#bytes <= this.#bytesMax) return;
    const all = allKeys(protocol);
    this.#payloads = [all];
    this.#bytes = all.length;
  }

  /** Removes and returns everything, oldest first. */
  takeAll(): readonly InvalidationPayload[] {
    const payloads = this.#payloads;
    this.#payloads = [];
    this.#bytes = 0;
    return payloads;
  }
}
