import type { KeyOwners } from '@undermoon/migration';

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

/**
 * Fetches the prefixes under which the cluster stores its databases, for sources that have keys of emulated databases.
 * Most have none and need no access to the proxies, so a failed query is reported only for such a key.
 */
export async function fetchNamespaceCheck(
  { name, nodes }: ImportTarget,
  access: NodeAccess,
): Promise<KeyOwners['checkNamespace']> {
  const prefixes = new Set<string>();
  try {
    await withClient(nodes[0]?.proxyAddress ?? '', access, async (proxy) => {
      for (let database = 1; ; database++) {
        const reply = await proxy.call('UMCTL', 'DBPREFIX', `${database}`);
        if (reply.type !== 'bulk') return;
        prefixes.add(reply.value.toString('latin1'));
      }
    });
  } catch (error) {
    if (!(error instanceof AdminError)) throw error;
    return () => `the databases of "${name}" are unknown: ${error.message}`;
  }
  const problem = `"${name}" has no database with this prefix. Give its proxies the "databases" and "databases_in_one_slot" of the source, or pass --db to leave out such keys`;
  return (prefix) => (prefixes.has(prefix) ? null : problem);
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
