import { createFinding, nameFirst, type Finding } from '../problem.ts';
import type { Snapshot } from '../snapshot.ts';

/** By default, every coordinator probes every proxy five times per second, even while the broker is down. */
const COORDINATOR_TIMEOUT_MS = 5000;
/** A coordinator that has contacted a proxy this recently is running. The broker takes far longer to list one as down. */
const RUNNING_MS = 2000;

/** Lists what keeps the broker from making changes, or the coordinators from failing over. */
export function findControlPlaneProblems(snapshot: Snapshot): Finding[] {
  const massFailures = snapshot.massFailures.map(({ reporter, failing, targets }) =>
    createFinding('MASS_FAILURE', 'critical', reporter, {
      message: `coordinator ${reporter} cannot reach ${failing} of ${targets} proxies and may itself be partitioned`,
      remediation: 'It fails over a master only if it can reach the proxy of a replica',
    }),
  );
  return [
    findBrokerProblem(snapshot),
    findCoordinatorProblem(snapshot),
    findCutOffBroker(snapshot),
    ...massFailures,
  ].filter((problem) => problem !== null);
}

/** Finds a broker that no running coordinator can use. It stays the leader for as long as it reaches etcd. */
export function findCutOffBroker({ proxies, controlPlane, deployment }: Snapshot): Finding | null {
  const coordinators = controlPlane?.members.filter(({ kind }) => kind === 'coordinator') ?? [];
  if (coordinators.length === 0 || coordinators.some(({ isUp }) => isUp)) return null;
  if (proxies.every(({ coordinatorSeenMs }) => (coordinatorSeenMs ?? Infinity) > RUNNING_MS))
    return null;
  const leader = deployment?.brokers?.find(({ isLeader }) => isLeader)?.address;
  const name = leader === undefined ? 'the broker' : `the leading broker ${leader}`;
  return createFinding('BROKER_CUT_OFF', 'critical', 'broker', {
    message: `coordinators are running, but none reaches ${name}: automatic failover is unavailable`,
    broker: name,
  });
}

/** Explains that the broker has lost metadata. */
function describeMetadataConflicts(differences: readonly string[]): Finding {
  return createFinding('METADATA_LOST', 'critical', 'broker', {
    message: `the broker has lost metadata that its proxies still have, so changes and failover are disabled: ${differences.join('; ')}`,
    hasConflicts: true,
  });
}

/** Explains what it means that the broker cannot be queried. */
export function describeUnreachableBroker(reason: string): Finding {
  return createFinding('BROKER_UNREACHABLE', 'critical', 'broker', {
    message: `the broker cannot be queried: ${reason}`,
    remediation: 'There is no failover, and a master that loses its replica stops serving',
  });
}

function findBrokerProblem({ epoch, unreadiness, proxies, differences }: Snapshot): Finding | null {
  if (unreadiness !== null) {
    return createFinding('BROKER_NOT_READY', 'critical', 'broker', {
      message: `${unreadiness}; changes and failover are disabled until this is fixed`,
    });
  }
  if (differences.length > 0) return describeMetadataConflicts(differences);
  const ahead = proxies.filter((proxy) => proxy.epoch !== null && proxy.epoch > epoch);
  if (ahead[0] === undefined) return null;
  return createFinding('METADATA_LOST', 'critical', 'broker', {
    message: `proxy ${nameFirst(ahead)} reported newer metadata (epoch ${ahead[0].epoch}) and rejected the broker's`,
    hasConflicts: false,
  });
}

function findCoordinatorProblem({ proxies, controlPlane }: Snapshot): Finding | null {
  // Proxies do not notice a coordinator of undermoon 0.6.2, but it would have sent them their cluster.
  const isListed = controlPlane?.members.some(({ kind, isUp }) => kind === 'coordinator' && isUp);
  const isAbsent = !isListed && proxies.every(({ epoch }) => !epoch);
  const seen = proxies.flatMap(
    ({ coordinatorSeenMs, cluster, report }) =>
      coordinatorSeenMs ?? (isAbsent && cluster && report ? report.uptimeMs : []),
  );
  const latestMs = Math.min(...seen);
  if (seen.length === 0 || latestMs < COORDINATOR_TIMEOUT_MS) return null;
  return createFinding('NO_COORDINATOR', 'critical', 'coordinator', {
    message: `no coordinator has contacted any proxy for ${Math.round(latestMs / 1000)} s: automatic failover is unavailable, and changes do not take effect`,
  });
}
