import { AdminError, createClusterAccess, type AccessOptions } from '@undermoon/admin';
import { checkOptionNames } from '@undermoon/admin/internal';

import { resolveSource, type ImportOptions } from './import-data.ts';
import type { ImportSource } from './import-source.ts';
import { findReplicas } from './source-replicas.ts';
import {
  checkSourceServer,
  retryWhileStalled,
  SourceIsReplicaError,
  type SourceServer,
} from './source-server.ts';
import { SourceWrites } from './source-writes.ts';

/** Options of `undoCutOver`. They mean the same as for `importData`. */
export interface UndoCutOverOptions
  extends
    Pick<ImportOptions, 'source' | 'sourcePassword' | 'sentinelPassword' | 'sourceToken'>,
    Pick<AccessOptions, 'tls' | 'backendTls'> {}

/** The result of `undoCutOver`. */
export interface UndoCutOverReport {
  /** The addresses of the masters and replicas whose settings were restored. */
  readonly servers: readonly string[];
  /** Describes each replica that could not be checked, and may reject writes once it is promoted. */
  readonly unreachable: readonly string[];
}

const OPTIONS: readonly (keyof UndoCutOverOptions)[] = [
  'source',
  'sourcePassword',
  'sentinelPassword',
  'sourceToken',
  'tls',
  'backendTls',
];

/**
 * Makes the masters and replicas of a source accept writes again, with the settings that they had before the cut-over.
 * It can be repeated, and needs no access to the cluster. Writes to the cluster are not copied back.
 * @throws AdminError IMPORT, SOURCE_SLOW or BROKER if a server may still reject writes
 */
export async function undoCutOver(options: UndoCutOverOptions): Promise<UndoCutOverReport> {
  checkOptionNames(options, OPTIONS);
  const access = createClusterAccess(options);
  const sources = [options.source]
    .flat()
    .map((source) => resolveSource({ ...options, source }, { access }));
  const masters = (await Promise.all(sources.map(findMasters))).flat();
  const { replicas, problems } = await findReplicas(masters);
  const servers: string[] = [];
  const failures: string[] = [];
  for (const server of [...masters, ...replicas]) {
    const writes = new SourceWrites(server);
    try {
      if (await retryWhileStalled(() => writes.adoptRejection())) servers.push(server.address);
      const failure = await writes.allow();
      if (failure !== null) failures.push(failure);
    } finally {
      await writes.close();
    }
  }
  if (failures.length > 0) throw new AdminError('IMPORT', failures.join('; '));
  // Only a broker lists servers that are not running, and those have no saved fence.
  return { servers, unreachable: problems.filter((problem) => !problem.includes('ECONNREFUSED')) };
}

/** After a failover, the server of the cut-over may have become a replica. */
async function findMasters(source: ImportSource): Promise<readonly SourceServer[]> {
  try {
    return await retryWhileStalled(() => source.servers());
  } catch (error) {
    if (!(error instanceof SourceIsReplicaError) || error.master === null) throw error;
    const master = await checkSourceServer(error.master);
    if (master.replicationIds?.includes(error.replicationId ?? '') === true) return [master];
    // During a full sync, it lacks its master's ID. Without either proof, the address may lead to an unrelated server.
    const { replicas } = await findReplicas([master]);
    if (replicas.some(({ address }) => address === error.address)) return [master];
    const message = `the source ${error.address} has become a replica, and is not in sync with ${master.address}. Undo the cut-over with the address of the current master`;
    throw new AdminError('IMPORT', message);
  }
}
