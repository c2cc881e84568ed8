// What the clients of a running source rely on besides its keys. An import copies none of it.
import type { Context } from '@undermoon/admin/internal';
import type { LeftOut } from '@undermoon/migration';
import { getReplyItems, getReplyText, parseInfo } from '@undermoon/resp';
import { nameSome } from '@undermoon/runtime';

import { withClient, type ImportClient } from './import-client.ts';
import type { ImportTarget } from './import-target.ts';
import type { ImportSource } from './import-source.ts';
import type { SourceServer } from './source-server.ts';

const NAMED_MAX = 10;

/** Returns warnings about the cached scripts of a source, and about its ACL users that the cluster lacks. */
export async function describeLeftBehind(
  source: ImportSource,
  servers: readonly SourceServer[],
  { name: cluster }: ImportTarget,
  { broker }: Context,
): Promise<string[]> {
  const users = [await source.users?.()];
  let scriptCount = 0;
  for (const server of servers) {
    await withClient(server.address, server, async (client) => {
      const info = parseInfo(await client.callText('INFO', 'memory'));
      // Proxies run scripts of their own on a shard, but only with EVAL.
      const calls = server.isShard === true ? await client.callText('INFO', 'commandstats') : null;
      if (calls === null || /^cmdstat_(?:evalsha|script\|load)/m.test(calls))
        scriptCount = Math.max(scriptCount, Number(info.get('number_of_cached_scripts') ?? 0));
      // The users of a cluster's servers are its proxies.
      if (server.isShard !== true) users.push(await fetchUsers(client));
    });
  }
  const warnings: string[] = [];
  if (scriptCount > 0)
    warnings.push(
      'the source has cached Lua scripts, which cannot be read and are not imported. If clients call EVALSHA without handling NOSCRIPT, load their scripts with SCRIPT LOAD on a proxy before you switch them',
    );
  const missing = new Set(users.flatMap((names) => names ?? []));
  missing.delete('default');
  // Without the permission to list the cluster's users, all are named.
  const existing = missing.size > 0 ? await broker.users(cluster).catch(() => null) : null;
  for (const { name } of existing?.users ?? []) missing.delete(name);
  const advice = `Before you switch clients, create those that they need with "undermoon user set ${cluster} <name> <rules>"; ACL LIST on the source shows the rules`;
  if (missing.size > 0) {
    const names = Array.from(missing, (name) => JSON.stringify(name));
    warnings.push(
      `the source's ACL users are not imported: ${nameSome(names, NAMED_MAX)}. ${advice}`,
    );
  }
  if (users.includes(null))
    warnings.push(`the source's ACL users are not imported, and cannot be listed. ${advice}`);
  return warnings;
}

/** Lists the search indexes of a source that a master lacks. Their definitions are not keys. */
export async function findMissingIndexes(
  servers: readonly SourceServer[],
  target: ImportTarget,
): Promise<LeftOut[]> {
  const lists = servers.map((server) => withClient(server.address, server, fetchIndexes));
  return describeMissingIndexes(new Set((await Promise.all(lists)).flat()), target);
}

/** Describes those of the named search indexes that a master lacks. Without a target, all are missing. */
export async function describeMissingIndexes(
  names: ReadonlySet<string>,
  target: Pick<ImportTarget, 'nodes' | 'access'> | undefined,
): Promise<LeftOut[]> {
  if (names.size === 0) return [];
  const lists = target?.nodes.map(({ address }) =>
    withClient(address, target.access, fetchIndexes),
  );
  const existing = await Promise.all(lists ?? []);
  return [...names]
    .filter((name) => target === undefined || existing.some((list) => !list.includes(name)))
    .map((name) => {
      const message = `left out the search index ${JSON.stringify(name)}: create it in the cluster with FT.CREATE`;
      return { database: null, key: null, command: null, message };
    });
}

async function fetchIndexes(client: ImportClient): Promise<readonly string[]> {
  if (!/^module:name=search,/m.test(await client.callText('INFO', 'modules'))) return [];
  const reply = await client.tryCall('FT._LIST');
  return reply.ok ? getReplyItems(reply.value).flatMap((item) => getReplyText(item) ?? []) : [];
}

/** Returns `null` if the server has ACLs, but does not list its users. */
async function fetchUsers(client: ImportClient): Promise<readonly string[] | null> {
  const reply = await client.tryCall('ACL', 'USERS');
  if (reply.ok) return getReplyItems(reply.value).flatMap((item) => getReplyText(item) ?? []);
  return reply.message.startsWith('ERR unknown command') ? [] : null;
}
