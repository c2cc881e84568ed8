// The invalidation messages of client-side caching (CLIENT TRACKING): a push in RESP3, and a Pub/Sub message in RESP2.
import { Buffer } from 'node:buffer';
import { ARRAY_MARKER } from '../../protocol/resp-bytes.ts';

/** The prefix of an invalidation push. The payload follows it. */
const HEAD = Buffer.from('>2\r\n$10\r\ninvalidate\r\n');
const MESSAGE = Buffer.from('*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n');

/** A RESP array of keys, or a RESP2 or RESP3 null to invalidate all keys. */
export type InvalidationPayload = Uint8Array;

/** Returns the payload of an invalidation push, or `null` for any other push. */
export function parseInvalidation(push: Buffer): InvalidationPayload | null {
  const isInvalidation = push.subarray(0, HEAD.length).equals(HEAD);
  return isInvalidation ? push.subarray(HEAD.length) : null;
}

/**
 * Returns the payload that invalidates all keys.
 * @param protocol As in Redis, the protocol of the tracking client, not that of the redirect target.
 */
export function encodeAllKeysPayload(protocol: 2 | 3): InvalidationPayload {
  return Buffer.from(protocol === 3 ? '_\r\n' : '$-1\r\n');
}

export function isAllKeys(payload: InvalidationPayload): boolean {
  return payload[0] !== ARRAY_MARKER;
}

/**
 * Encodes an invalidation for a client. Returns `null` for a RESP2 client without subscriptions, which cannot
 * receive one.
 */
export function encodeInvalidation(
  payload: InvalidationPayload,
  client: { readonly protocol: 2 | 3; readonly isSubscriber: boolean },
): Buffer | null {
  if (client.protocol === 3) return Buffer.concat([HEAD, payload]);
  return client.isSubscriber ? Buffer.concat([MESSAGE, payload]) : null;
}

/** Encodes the push that notifies a RESP3 client that its redirect target has disconnected. */
export function encodeRedirectBroken(redirect: number): Buffer {
  return Buffer.from(`>2\r\n$21\r\ntracking-redir-broken\r\n:${redirect}\r\n`);
}

/**
 * A queue of undelivered invalidations. When they exceed `bytesMax`, they collapse into one invalidation of all
 * keys.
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

  /** Queues an invalidation. `protocol` is that of the tracking client. */
  add(payload: InvalidationPayload, protocol: 2 | 3): void {
    this.#payloads.push(payload);
    this.#bytes += payload.length;
    if (this.#bytes <= this.#bytesMax) return;
    const all = encodeAllKeysPayload(protocol);
    this.#payloads = [all];
    this.#bytes = all.length;
  }

  /** Drains the queue, oldest first. */
  takeAll(): readonly InvalidationPayload[] {
    const payloads = this.#payloads;
    this.#payloads = [];
    this.#bytes = 0;
    return payloads;
  }
}
