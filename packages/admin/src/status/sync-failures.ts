import { formatRelease, type ServerState } from '@undermoon/cluster-meta';

import { createProblem, type Problem } from './problem.ts';
import type { ProxyStatus } from './snapshot.ts';

/** Lists the replicas whose full syncs keep failing, each with the likely cause. */
export function findSyncFailures(proxies: readonly ProxyStatus[]): Problem[] {
  const servers = proxies.flatMap(({ report }) => report?.servers ?? []);
  const nodes = proxies.flatMap((proxy) => proxy.nodes);
  return servers.flatMap((master) => {
    const { address, failedSyncCount } = master;
    if (failedSyncCount === undefined) return [];
    // The master's count covers all of its replicas that are out of sync.
    const replicas = nodes.filter(
      ({ role, peers }) => role === 'replica' && peers.includes(address),
    );
    const failing = replicas.filter(({ isOutOfSync }) => isOutOfSync || replicas.length === 1);
    return failing.map(({ address: replica }) => {
      const reported = servers.find((server) => server.address === replica);
      const [cause, fix] = explain(master, reported);
      const count = `${failing.length > 1 ? 'up to ' : ''}${failedSyncCount}`;
      return createProblem('FULL_SYNC_FAILING', 'warning', replica, {
        message: `Redis replica ${replica} has failed ${count} full syncs from ${address}${cause}`,
        remediation: 'The sync is retried, with pauses of up to 30 seconds',
        fix,
      });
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
