import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Connector } from '../sockets/connector.ts';

const TIMEOUTS = { connectTimeoutMs: 10_000, commandTimeoutMs: 10_000 };

/**
 * Clears the slow logs of servers that leave a cluster. They contain keys and values, which `SLOWLOG GET` would show to
 * the next cluster. A server that cannot be reached is skipped.
 */
export async function resetSlowLogs(
  connector: Connector,
  servers: readonly NodeAddress[],
): Promise<void> {
  await Promise.all(
    [...new Set(servers)].map(async (address) => {
      const client = connector.createClient({ address, isOwnServer: true, ...TIMEOUTS });
      await client.call(['SLOWLOG', 'RESET']);
      client.destroy();
    }),
  );
}
