// Expiry times are copied as they are, so the clocks of both sides must agree. Shifting them would be wrong for those
// that clients have set by their own clocks, as with EXPIREAT.
import { AdminError, type NodeAccess } from '@undermoon/admin';
import { parseInfo } from '@undermoon/resp';
import { formatDuration } from '@undermoon/runtime';

import { withClient } from './import-client.ts';
import { fetchTimeMs } from './key-digest.ts';
import { listSourceDatabases, type SourceServer } from './source-server.ts';
import type { TargetServers } from './target-clients.ts';

const SKEW_MS_MAX = 2000;
/** The fields of `INFO keyspace` that count keys, or hashes with fields, that expire. */
const EXPIRING = /\b(?:expires|subexpiry|keys_with_volatile_items)=[1-9]/;

/** How far a server's clock is ahead of this process's monotonic clock, give or take `errorMs`. */
interface ClockReading {
  readonly address: string;
  readonly offsetMs: number;
  readonly errorMs: number;
}

/** @throws AdminError IMPORT if a source has keys that expire, and its clock differs from that of a master */
export async function checkClocks(
  servers: readonly SourceServer[],
  { nodes, access }: TargetServers,
): Promise<void> {
  const isExpiring = await Promise.all(servers.map(hasExpiringKeys));
  const expiring = servers.filter((_, index) => isExpiring[index]);
  if (expiring.length === 0) return;
  const [sources, masters] = await Promise.all([
    Promise.all(expiring.map((server) => readClock(server.address, server))),
    Promise.all(nodes.map(({ address }) => readClock(address, access))),
  ]);
  for (const source of sources) {
    for (const master of masters) {
      const leadMs = source.offsetMs - master.offsetMs;
      if (Math.abs(leadMs) <= SKEW_MS_MAX + source.errorMs + master.errorMs) continue;
      const skew = formatDuration(1000 * Math.round(Math.abs(leadMs) / 1000));
      const [relation, effect] = leadMs < 0 ? ['behind', 'early'] : ['ahead of', 'late'];
      throw new AdminError(
        'IMPORT',
        `the clock of the source ${source.address} is ${skew} ${relation} that of the master ${master.address}, so keys would expire that much too ${effect}. Synchronize the clocks, or accept that with --allow-clock-skew`,
      );
    }
  }
}

async function hasExpiringKeys(server: SourceServer): Promise<boolean> {
  const info = await withClient(server.address, server, (one) => one.callText('INFO', 'keyspace'));
  const keyspace = parseInfo(info);
  return listSourceDatabases([server]).some(({ serverDatabase }) =>
    EXPIRING.test(keyspace.get(`db${serverDatabase}`) ?? ''),
  );
}

function readClock(address: string, access: NodeAccess): Promise<ClockReading> {
  return withClient(address, access, async (client) => {
    // Keeps the time to connect out of the measurement.
    await client.call('PING');
    const sentAt = performance.now();
    const timeMs = await fetchTimeMs(client);
    const errorMs = (performance.now() - sentAt) / 2;
    return { address, offsetMs: timeMs - sentAt - errorMs, errorMs };
  });
}
