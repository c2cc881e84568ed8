// An import of a running source that ends early leaves outdated and partly copied values, which `skip` would take for
// the cluster's own data. So the cluster lists such a source from before the first write until after the last.
import { Buffer } from 'node:buffer';

import { AdminError } from '@undermoon/admin';
import { UNFINISHED_IMPORTS_KEY as KEY } from '@undermoon/cluster-meta';

import type { ImportClient } from './import-client.ts';
import type { ImportTarget } from './import-target.ts';
import { scanPages } from './key-digest.ts';
import { TargetClients } from './target-clients.ts';

/** Changes the set of sources whose import has not finished. */
export async function updateUnfinished(
  target: ImportTarget,
  command: 'SADD' | 'SREM' | 'UNLINK',
  sources: readonly string[] = [],
): Promise<void> {
  await withOwner(target, (client) => client.call(command, KEY, ...sources));
}

/** Lists the sources whose import has not finished. */
export function listUnfinished(target: ImportTarget): Promise<readonly string[]> {
  return withOwner(target, async (client) => {
    const sources: string[] = [];
    for await (const page of scanPages(client, ['SSCAN', KEY])) sources.push(...page.map(String));
    return sources;
  });
}

/** @throws AdminError IMPORT if an import has not finished */
export async function checkMaySkip(target: ImportTarget): Promise<void> {
  const sources = await listUnfinished(target);
  if (sources.length === 0) return;
  const address = await withOwner(target, (client) => Promise.resolve(client.address));
  throw new AdminError(
    'IMPORT',
    `cannot skip the keys of cluster ${target.name}: the import of ${sources.join(' and ')} did not finish, so they may be outdated or partly copied. Flush the cluster if it had no data of its own, or repeat that import with --on-conflict replace. If its own keys must not be replaced, delete the imported ones, and run "DEL ${KEY}" on the Redis server ${address}`,
  );
}

async function withOwner<T>(
  target: ImportTarget,
  callback: (client: ImportClient) => Promise<T>,
): Promise<T> {
  const clients = new TargetClients(target);
  return callback(clients.locate(0, Buffer.from(KEY))).finally(() => clients.close());
}
