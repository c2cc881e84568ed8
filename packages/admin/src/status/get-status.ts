import type { RunningBroker } from '@undermoon/broker-api/client';
import type { ClusterName } from '@undermoon/cluster-meta';

import { runAbortable, type AdminOptions } from '../context.ts';
import {
  findCertificateWarnings,
  listCertificates,
  type CertificateStatus,
  type CertificateWarning,
} from './certificates.ts';
import { takeSnapshot } from './inspector.ts';
import {
  fetchRunningBrokers,
  findIndirectWarnings,
  findLeaseWarnings,
  findRedundancyWarnings,
  type RedundancyWarning,
} from './redundancy.ts';
import { findSettingWarnings } from './setting-warnings.ts';
import {
  describeMassFailures,
  findBrokerProblem,
  findClusterProblems,
  findCoordinatorProblem,
  getRunningMigrations,
  type RunningMigration,
  type Snapshot,
} from './snapshot.ts';
import { fetchUserWarnings } from './user-warnings.ts';

/** The health of one cluster. */
export interface ClusterStatus {
  readonly name: ClusterName;
  readonly isHealthy: boolean;
  /** One sentence per problem. */
  readonly problems: readonly string[];
  readonly migrations: readonly RunningMigration[];
}

/** The result of `getStatus`. */
export interface Status {
  readonly brokerVersion: string;
  /** The running brokers, or `null` if their storage does not track them. */
  readonly brokers: readonly RunningBroker[] | null;
  /** Single points of failure, unenforced ACL users or Redis settings, and expiring certificates. They affect neither `isHealthy` nor `needsAttention`. */
  readonly warnings: readonly (RedundancyWarning | CertificateWarning)[];
  /** The TLS certificates of the proxies and of the brokers in `broker`, in the order in which they expire. */
  readonly certificates: readonly CertificateStatus[];
  /** Why the broker cannot make changes, or `null`. */
  readonly brokerProblem: string | null;
  /** Set if no coordinator appears to be running. */
  readonly coordinatorProblem: string | null;
  /** One sentence per coordinator that limits failover because most proxies fail at once. */
  readonly massFailureProblems: readonly string[];
  readonly clusters: readonly ClusterStatus[];
  /** Automatic failover is blocked or unavailable until an administrator acts. */
  readonly needsAttention: boolean;
  /** The observations that the other fields are derived from. */
  readonly snapshot: Snapshot;
}

/**
 * Queries the broker, every proxy and every Redis server. A server that does not reply is
 * reported in the result; only a failed broker request throws. Without a broker, use `surveyProxies`.
 */
export function getStatus(options: AdminOptions): Promise<Status> {
  return runAbortable(options, [], async ({ broker, access }) => {
    const [brokerVersion, brokers, store, snapshot, expiries] = await Promise.all([
      broker.version(),
      fetchRunningBrokers(broker),
      broker.topology(),
      takeSnapshot(broker, access),
      broker.certificateExpiries(),
    ]);
    const certificates = listCertificates(expiries, snapshot);
    const clusters = snapshot.clusters.map((name) => {
      const problems = findClusterProblems(snapshot, name);
      const migrations = getRunningMigrations(snapshot, name);
      return { name, isHealthy: problems.length === 0, problems, migrations };
    });
    const brokerProblem = findBrokerProblem(snapshot);
    const coordinatorProblem = findCoordinatorProblem(snapshot);
    const massFailureProblems = describeMassFailures(snapshot);
    const needsAttention =
      snapshot.blocked.length > 0 ||
      massFailureProblems.length > 0 ||
      coordinatorProblem !== null ||
      brokerProblem !== null;
    return {
      brokerVersion,
      brokers,
      warnings: [
        ...findRedundancyWarnings(store, brokers),
        ...findLeaseWarnings(snapshot),
        ...findIndirectWarnings(snapshot),
        ...findSettingWarnings(snapshot.proxies),
        ...(await fetchUserWarnings(broker, store)),
        ...findCertificateWarnings(certificates, Date.now() / 1000),
      ],
      certificates,
      brokerProblem,
      coordinatorProblem,
      massFailureProblems,
      clusters,
      needsAttention,
      snapshot,
    };
  });
}
