// A master writes PING to its replication stream every few seconds, even during CLIENT PAUSE. If another replica is
// still attached after its successor was promoted, that puts both ahead of the successor, and both need a full sync.
//
// The pings are muted by adding a large number to their period. The server itself thus remembers the original value,
// and any proxy can restore it, also after a crash.

import type { RedisControlClient } from '@undermoon/resp/node';
import { readConfig } from './server-queries.ts';

const SETTING = 'repl-ping-replica-period';
const MUTED_SECONDS = 1_000_000_000;

/**
 * Stops or resumes the pings of a master. Does nothing if the server lacks the setting or denies CONFIG. Never rejects.
 */
export async function mutePings(client: RedisControlClient, isMuted: boolean): Promise<void> {
  const seconds = Number((await readConfig(client, SETTING)) ?? Number.NaN);
  const wanted = (seconds % MUTED_SECONDS) + (isMuted ? MUTED_SECONDS : 0);
  if (wanted > 0 && wanted !== seconds)
    await client.request(['CONFIG', 'SET', SETTING, `${wanted}`]);
}
