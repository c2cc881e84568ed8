// Handles script-related errors on their way from a server to a client.

import { Buffer } from 'node:buffer';
import type { BackendConnection } from '../backend/backend-connection.ts';
import { startsWith } from '../protocol/reserved-names.ts';
import { hideMirrorName } from '../protocol/script-user.ts';
import type { ProxyContext } from '../request/context.ts';

/** After NOSCRIPT, has all scripts loaded again: the server has evicted one, or someone has flushed it directly. */
export function checkForNoScript(
  { groups }: ProxyContext,
  source: BackendConnection,
  bytes: Buffer,
  start: number,
  end: number,
): void {
  if (!startsWith('-NOSCRIPT ', bytes, start, end)) return;
  groups.find(({ address }) => address === source.options.address)?.scripts.clear();
}

/** Returns an error of a mirror's connection with the name of the client's user in place of the mirror's. */
export function hideMirror(bytes: Buffer, start: number, end: number): Buffer {
  return Buffer.from(hideMirrorName(bytes.toString('latin1', start, end)), 'latin1');
}
