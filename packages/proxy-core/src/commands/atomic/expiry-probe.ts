// Asks a server when the first of some keys expires. A read across shards shows one instant only if none of the keys that
// it has found expires before its last shard has answered.
import { toServerDatabase } from '@undermoon/slots/internal';
import { MEASURE_EXPIRY } from '../../protocol/commit-scripts.ts';
import { splitElements } from '../../protocol/replies.ts';
import type { Response } from './messages.ts';
import { encodeScript } from './server-calls.ts';

type Expiry = Pick<Response, 'atMs' | 'expiresAtMs'>;

/** @param database Omitted if the connection has selected it. */
export function encodeExpiryProbe(keys: readonly string[], database = 0): Buffer {
  return encodeScript(MEASURE_EXPIRY, keys, database === 0 ? [] : [toServerDatabase(database)]);
}

export function parseExpiry(reply: Buffer): Expiry {
  const [atMs, expiresAtMs] = splitElements(reply).map((each) =>
    Number(each.toString('latin1', 1)),
  );
  return { atMs, expiresAtMs: expiresAtMs || undefined };
}

/** Returns for how many microseconds after the probe was sent no key expires. A server counts whole milliseconds. */
export function measureLifeUs({ atMs = 0, expiresAtMs = Infinity }: Expiry): number {
  return Math.max(0, expiresAtMs - atMs - 1) * 1000;
}
