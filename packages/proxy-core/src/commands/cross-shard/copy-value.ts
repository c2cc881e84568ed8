// COPY with DUMP and RESTORE, where keys cannot be locked.
import { Buffer } from 'node:buffer';
import { hasErrorCode, isError, REPLY_OK } from '../../protocol/replies.ts';
import type { Client } from '../../request/context.ts';
import { restoreFrom, type RestoreOptions } from '../fan-out/send-by-key.ts';

const ONE = Buffer.from(':1\r\n');
const ZERO = Buffer.from(':0\r\n');

export async function copyValue(
  client: Client,
  source: Buffer,
  destination: Buffer,
  options: RestoreOptions,
): Promise<Buffer> {
  return toCopyReply(await restoreFrom(client, source, destination, options));
}

/** Turns the reply to RESTORE, or that to the DUMP of a missing key, into the reply to COPY. */
export function toCopyReply(stored: Buffer): Buffer {
  if (stored.equals(REPLY_OK)) return ONE;
  // COPY replies 0 if the destination exists, or if the source does not, which gives a null reply here.
  return hasErrorCode(stored, 'BUSYKEY') || !isError(stored) ? ZERO : stored;
}
