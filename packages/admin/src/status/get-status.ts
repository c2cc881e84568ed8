import type { BackupStatus, RoleStatus, RunningBroker } from '@undermoon/broker-api/client';

import { checkNonNegative, runAbortable, type AdminOptions } from '../context.ts';
import type { ClusterView } from './view.ts';
import { listCertificates } from './judge/certificates.ts';
import { findMargin, type Margin } from './judge/margin.ts';
import { ignoreDeletedCluster } from './collect/metadata.ts';
import { nameCopiedKeys } from './name-copied-keys.ts';
import type { Problem } from './problem.ts';
import { needsAttention } from './judge/problems.ts';
import type { CertificateStatus, Snapshot } from './snapshot.ts';
import { withMonitor } from '../monitor/cluster-monitor.ts';
import { judgeCluster, type ClusterHealth } from './judge/health.ts';

/** Options of `getStatus`. */
export interface StatusOptions extends AdminOptions {
  /** Measures the traffic for this long. Default: 0, with which `traffic` is normally `null`. */
  readonly sampleMs?: number | undefined;
}

/** The health of one cluster. */
export interface ClusterStatus extends ClusterView {
  readonly health: ClusterHealth;
  /** `health` is `healthy`. Wait for this before you restart anything. */
  readonly isHealthy: boolean;
  /** The messages of the problems that make it unhealthy. */
  readonly problems: readonly string[];

  /** Why a change of shape may not finish by itself, or `null`. */
  readonly blocker: string | null;
  /** `null` if the cluster has no archive. A stale backup does not affect `isHealthy`. */
  readonly backup: BackupStatus | null;
  /** Present if the cluster is not a primary. For a standby, it has the lag. */
  readonly role?: RoleStatus;
}

/** The result of `getStatus`. */
export interface Status {
  readonly brokerVersion: string;
  /** The running brokers, or `null` if their storage does not track them. */
  readonly brokers: readonly RunningBroker[] | null;
  /** The result of `findProblems`. */
  readonly problems: readonly Problem[];
  /** The result of `findMargin`. */
  readonly margin: Margin | null;
  /** The TLS certificates of the proxies and of the brokers in `broker`, in the order in which they expire. */
  readonly certificates: readonly CertificateStatus[];
  readonly clusters: readonly ClusterStatus[];
  /** There is a critical problem: clients fail, or automatic failover is blocked or unavailable. */
  readonly needsAttention: boolean;
  /** The observations that the other fields are derived from. */
  readonly snapshot: Snapshot;
}

/**
 * Queries the broker and every proxy, and probes the ports for clients. That takes three seconds
 * longer while something fails. A server that does not reply is reported in the result; only a failed broker request throws. Without a broker, use `surveyProxies`.
 */
export function getStatus(options: StatusOptions): Promise<Status> {
  return runAbortable(options, ['sampleMs'], async (context) => {
    const { broker } = context;
    const { sampleMs = 0 } = options;
    checkNonNegative('sampleMs', sampleMs);
    const [brokerVersion, view] = await Promise.all([
      broker.version(),
      withMonitor(context, (monitor) => monitor.inspect(sampleMs)),
    ]);
    const { snapshot } = view;
    const clusters = view.clusters.map(async (summary) => {
      const { name } = summary;
      const { health, problems } = judgeCluster(view.problems, name);
      const backup = snapshot.backups?.find(({ cluster }) => cluster === name) ?? null;
      const isChanging = summary.shape?.plannedShardCount !== null;
      const info = isChanging ? await broker.clusterInfo(name).catch(ignoreDeletedCluster) : null;
      const blocker = info?.shape?.blocker ?? null;
      const role = snapshot.roles?.find(({ cluster }) => cluster === name);
      const isHealthy = health === 'healthy';
      return { ...summary, health, isHealthy, problems, blocker, backup, ...(role && { role }) };
    });
    return {
      brokerVersion,
      brokers: snapshot.deployment?.brokers ?? null,
      problems: await nameCopiedKeys(context, snapshot, view.problems),
      margin: findMargin(snapshot),
      certificates: listCertificates(snapshot),
      clusters: await Promise.all(clusters),
      needsAttention: needsAttention(snapshot, view.problems),
      snapshot,
    };
  });
}
