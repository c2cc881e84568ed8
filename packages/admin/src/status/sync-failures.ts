import { formatRelease, type ServerState } from '@undermoon/cluster-meta';

import { createProblem, type Problem } from './problem.ts';
import type { ProxyStatus } from './snapshot.ts';

/** Lists the replicas whose full syncs keep failing, each with the likely cause. */
export function findSyncFailures(proxies: readonly ProxyStatus[]): Problem[] {
  const servers = proxies.flatMap(({ report }) => report?.servers ?? []);
  return servers.flatMap((master) => {
    const { address, peer, failedSyncCount } = master;
    if (failedSyncCount === undefined || peer === null) return [];
    const [cause, fix] = explain(
      master,
      servers.find((server) => server.address === peer),
    );
    return createProblem('FULL_SYNC_FAILING', 'warning', peer, {
      message: `Redis replica ${peer} has failed ${failedSyncCount} full syncs from ${address}${cause}`,
      remediation: 'The sync is retried, with pauses of up to 30 seconds',
      fix,
    });
  });
}

// Redis states the cause only in its log, so it is inferred from what the servers report.
function explain(master: ServerState, replica: ServerState | undefined): [string, string] {
  const full = [master, replica].find((server) => server?.usage?.hasSaveError === true);
  if (full !== undefined) return [`: ${full.address} cannot write to disk`, 'Free up disk space'];
  const [ours, theirs] = [master, replica].map((each) => each?.usage && formatRelease(each.usage));
  const check =
    'the logs of both servers, which name the cause. Usually the disk or the memory of the replica is full, ' +
    'or the writes during a sync exceed "client-output-buffer-limit replica" on the master';
  if (!ours || !theirs || ours === theirs) return ['', `Read ${check}`];
  return [
    `: it runs ${theirs}, which may be unable to load the data of ${ours}`,
    `Restart the replica with ${ours}. If that does not help, read ${check}`,
  ];
}
