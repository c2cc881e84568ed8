import { createProblem, nameFirst, type Problem } from './problem.ts';
import type { Snapshot } from './snapshot.ts';

/** By default, every coordinator probes every proxy five times per second, even while the broker is down. */
const COORDINATOR_TIMEOUT_MS = 5000;
/** Well below the time after which the broker lists a coordinator as down. */
const RUNNING_MS = 2000;

/** Lists what keeps the broker from making changes, or the coordinators from failing over. */
export function findControlPlaneProblems(snapshot: Snapshot): Problem[] {
  const massFailures = snapshot.massFailures.map(({ reporter, failing, targets }) =>
    createProblem('MASS_FAILURE', 'critical', reporter, {
      message: `coordinator ${reporter} cannot reach ${failing} of ${targets} proxies and may itself be partitioned`,
      remediation: 'It fails over only the proxies whose partner responds',
      fix: 'Restart the proxies or restore connectivity',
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
export function findCutOffBroker({ proxies, controlPlane, deployment }: Snapshot): Problem | null {
  const coordinators = controlPlane?.members.filter(({ kind }) => kind === 'coordinator') ?? [];
  if (coordinators.length === 0 || coordinators.some(({ isUp }) => isUp)) return null;
  if (proxies.every(({ coordinatorSeenMs }) => (coordinatorSeenMs ?? Infinity) > RUNNING_MS))
    return null;
  const leader = deployment?.brokers?.find(({ isLeader }) => isLeader)?.address;
  const name = leader === undefined ? 'the broker' : `the leading broker ${leader}`;
  return createProblem('BROKER_CUT_OFF', 'critical', 'broker', {
    message: `coordinators are running, but none reaches ${name}: automatic failover is unavailable`,
    fix: `Allow connections to ${name}, or stop it if another can take over. If it is reachable, check the coordinators' broker address and token`,
  });
}

/** Explains that the broker has lost metadata, and how to recover it. */
function describeMetadataConflicts(differences: readonly string[]): Problem {
  return createProblem('METADATA_LOST', 'critical', 'broker', {
    message: `the broker has lost metadata that its proxies still have, so changes and failover are disabled: ${differences.join('; ')}`,
    fix:
      'Do not create a cluster: the existing keys are still there. Register all previous proxies with "undermoon proxy add <address> --redis <servers> --skip-check", ' +
      'then run "undermoon recover" to see what is still missing',
  });
}

/** Explains what it means that the broker cannot be queried. */
export function describeUnreachableBroker(reason: string): Problem {
  return createProblem('BROKER_UNREACHABLE', 'critical', 'broker', {
    message: `the broker cannot be queried: ${reason}`,
    remediation: 'There is no failover, and a master that loses its replica stops serving',
    fix: 'Start a broker, or restore its storage or connectivity',
  });
}

function findBrokerProblem({ epoch, unreadiness, proxies, differences }: Snapshot): Problem | null {
  if (unreadiness !== null) {
    return createProblem('BROKER_NOT_READY', 'critical', 'broker', {
      message: `${unreadiness}; changes and failover are disabled until this is fixed`,
      fix: "Restore the broker's storage; its log has the details",
    });
  }
  if (differences.length > 0) return describeMetadataConflicts(differences);
  const ahead = proxies.filter((proxy) => proxy.epoch !== null && proxy.epoch > epoch);
  if (ahead[0] === undefined) return null;
  return createProblem('BROKER_BEHIND', 'critical', 'broker', {
    message: `proxy ${nameFirst(ahead)} reported newer metadata (epoch ${ahead[0].epoch}) and rejected the broker's`,
    fix: 'Run "undermoon recover" to rebuild the broker metadata from the proxies',
  });
}

function findCoordinatorProblem({ proxies }: Snapshot): Problem | null {
  const seen = proxies.flatMap(({ coordinatorSeenMs }) => coordinatorSeenMs ?? []);
  const latestMs = Math.min(...seen);
  if (seen.length === 0 || latestMs < COORDINATOR_TIMEOUT_MS) return null;
  return createProblem('NO_COORDINATOR', 'critical', 'coordinator', {
    message: `no coordinator has contacted any proxy for ${Math.round(latestMs / 1000)} s: automatic failover is unavailable`,
    fix: 'Start undermoon-coordinator',
  });
}
