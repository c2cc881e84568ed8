import { AdminError } from '../errors.ts';
import type { NodeAccess } from '../node-probe.ts';
import { withClient } from './import-client.ts';
import type { DatabaseMap } from './import-options.ts';
import type { ImportTarget } from './import-session.ts';

/**
 * Fetches the key prefix of each database from the proxies, which store all databases in database 0 of the servers.
 * @returns The prefixes by source database.
 * @throws AdminError IMPORT if a proxy lacks one of the databases, or the proxies disagree
 */
export async function fetchKeyPrefixes(
  target: ImportTarget,
  access: NodeAccess,
  databases: readonly number[],
  map: DatabaseMap = {},
): Promise<ReadonlyMap<number, string>> {
  const prefixes = await queryProxies(
    target,
    access,
    databases.map((from) => map[from] ?? from),
  );
  return new Map(databases.map((from) => [from, prefixes.get(map[from] ?? from) ?? '']));
}

async function queryProxies(
  { name, nodes }: ImportTarget,
  access: NodeAccess,
  databases: readonly number[],
): Promise<ReadonlyMap<number, string>> {
  const prefixes = new Map([[0, '']]);
  const others = databases.filter((database) => database !== 0);
  if (others.length === 0) return prefixes;
  for (const address of new Set(nodes.map(({ proxyAddress }) => proxyAddress))) {
    await withClient(address, access, async (proxy) => {
      for (const database of others) {
        const reply = await proxy.call('UMCTL', 'DBPREFIX', `${database}`);
        if (reply.type !== 'bulk') {
          throw new AdminError(
            'IMPORT',
            `Cannot import database ${database} into "${name}": the proxy ${address} does not have it. Set "databases" to at least ${Math.max(...others) + 1} on all proxies, and "standalone_address" so that clients can select it.`,
          );
        }
        const prefix = reply.value.toString('latin1');
        if ((prefixes.get(database) ?? prefix) !== prefix) {
          throw new AdminError(
            'IMPORT',
            `Cannot import database ${database} into "${name}": its proxies store it differently. Give them the same "databases_in_one_slot".`,
          );
        }
        prefixes.set(database, prefix);
      }
    });
  }
  return prefixes;
}
