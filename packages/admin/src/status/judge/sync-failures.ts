import { formatRelease, type ServerState } from '@undermoon/cluster-meta';

import { createFinding, type Finding } from '../problem.ts';
import type { NodeStatus, ProxyStatus } from '../snapshot.ts';
import type { DetailsOf } from '../describe/fix-details.ts';

/** Lists the replicas whose full syncs keep failing, each with the likely cause. */
export function findSyncFailures(proxies: readonly ProxyStatus[]): Finding[] {
  const servers = proxies.flatMap(({ report }) => report?.servers ?? []);
  const nodes = proxies.flatMap((proxy) => proxy.nodes);
  const failures = servers.flatMap((master) => {
    const { address, failedSyncCount } = master;
    if (failedSyncCount === undefined) return [];
    // The master's count covers all of its replicas that are out of sync.
    const replicas = nodes.filter(
      ({ role, peers }) => role === 'replica' && peers.includes(address),
    );
    const failing = replicas.filter(({ isOutOfSync }) => isOutOfSync || replicas.length === 1);
    return failing.map(({ address: replica }) => {
      const reported = servers.find((server) => server.address === replica);
      const [cause, details] = explain(master, reported);
      const count = `${failing.length > 1 ? 'up to ' : ''}${failedSyncCount}`;
      return createFinding('FULL_SYNC_FAILING', 'warning', replica, {
        message: `Redis replica ${replica} has failed ${count} full syncs from ${address}${cause}`,
        remediation: 'The sync is retried, with pauses of up to 30 seconds',
        ...details,
      });
    });
  });
  return [...nodes.flatMap(findDeniedSync), ...failures];
}

function findDeniedSync({ address, peers: [master], deniedSync }: NodeStatus): Finding[] {
  if (deniedSync === undefined || master === undefined) return [];
  const { user, command } = deniedSync;
  const use = command === 'sync' ? ', which dual-channel replication needs,' : '';
  const message = `Redis replica ${address} cannot sync: ${master} denies the command ${command.toUpperCase()}${use} to the user ${user}`;
  return [
    createFinding('FULL_SYNC_FAILING', 'warning', address, { message, denied: { master, user } }),
  ];
}

// Redis states the cause only in its log, so it is inferred from what the servers report.
function explain(
  master: ServerState,
  replica: ServerState | undefined,
): [string, DetailsOf<'FULL_SYNC_FAILING'>] {
  const full = [master, replica].find((server) => server?.usage?.hasSaveError === true);
  if (full !== undefined) return [`: ${full.address} cannot write to disk`, { isDiskFull: true }];
  const [ours, theirs] = [master, replica].map((each) => each?.usage && formatRelease(each.usage));
  if (!ours || !theirs || ours === theirs) return ['', {}];
  return [
    `: it runs ${theirs}, which may be unable to load the data of ${ours}`,
    { masterRelease: ours },
  ];
}
