import type { BackupStatus, RunningBroker } from '@undermoon/broker-api/client';
import type { NodeAddress } from '@undermoon/cluster-meta';

import { sleep } from '../abort.ts';
import { checkNonNegative, runAbortable, type AdminOptions, type Context } from '../context.ts';
import { computeRates, type ProxyRates } from './rates.ts';
import { summarizeCluster } from './summarize.ts';
import type { ClusterSummary } from './view.ts';
import { withProbe } from '../node-probe.ts';
import { listCertificates } from './certificates.ts';
import { measureService } from './measure-service.ts';
import { findMargin, type Margin } from './margin.ts';
import { observeProxy } from './observe.ts';
import { orElse } from './metadata.ts';
import type { Problem } from './problem.ts';
import { findClusterProblems, findProblems, needsAttention } from './problems.ts';
import { getShape } from './shards.ts';
import {
  getRunningMigrations,
  type CertificateStatus,
  type RunningMigration,
  type Snapshot,
} from './snapshot.ts';

/** Options of `getStatus`. */
export interface StatusOptions extends AdminOptions {
  /** Measures the traffic for this long. Default: 0, with which every `traffic` is `null`. */
  readonly sampleMs?: number | undefined;
}

/** The health of one cluster. */
export interface ClusterStatus extends ClusterSummary {
  /** No shard fails reads or writes, fewer than a quarter of the commands fail, and every replica is in sync. */
  readonly isHealthy: boolean;
  /** The messages of the problems that make it unhealthy. */
  readonly problems: readonly string[];
  readonly migrations: readonly RunningMigration[];
  /** Why a change of shape may not finish by itself, or `null`. */
  readonly blocker: string | null;
  /** `null` if the cluster has no archive. A stale backup does not affect `isHealthy`. */
  readonly backup: BackupStatus | null;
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
 * Queries the broker, every proxy and every Redis server, and probes the ports for clients. That takes three seconds
 * longer while something fails. A server that does not reply is reported in the result; only a failed broker request throws. Without a broker, use `surveyProxies`.
 */
export function getStatus(options: StatusOptions): Promise<Status> {
  return runAbortable(options, ['sampleMs'], async (context) => {
    const { broker } = context;
    const { sampleMs = 0 } = options;
    checkNonNegative('sampleMs', sampleMs);
    const [brokerVersion, snapshot] = await Promise.all([
      broker.version(),
      measureService(context),
    ]);
    const rates = sampleMs === 0 ? null : await measureRates(context, snapshot, sampleMs);
    const found = findProblems(snapshot);
    const clusters = snapshot.clusters.map(async (name) => {
      const effects = found.filter(
        ({ subject, cluster, severity }) =>
          subject === name && cluster === name && severity === 'critical',
      );
      const messages = effects.map(({ message }) => message);
      const problems = [...new Set([...messages, ...findClusterProblems(snapshot, name)])];
      const migrations = getRunningMigrations(snapshot, name);
      const members = snapshot.proxies.filter(({ cluster }) => cluster === name);
      const summary = summarizeCluster(
        name,
        getShape(snapshot, name),
        members,
        (proxy) => rates?.get(proxy),
        snapshot.service,
      );
      const backup = snapshot.backups?.find(({ cluster }) => cluster === name) ?? null;
      const isChanging = summary.shape?.plannedShardCount !== null;
      const info = isChanging
        ? await orElse(null, broker.clusterInfo(name), 'CLUSTER_NOT_FOUND')
        : null;
      const blocker = info?.shape?.blocker ?? null;
      return {
        ...summary,
        isHealthy: problems.length === 0,
        problems,
        migrations,
        blocker,
        backup,
      };
    });
    return {
      brokerVersion,
      brokers: snapshot.deployment?.brokers ?? null,
      problems: found,
      margin: findMargin(snapshot),
      certificates: listCertificates(snapshot),
      clusters: await Promise.all(clusters),
      needsAttention: needsAttention(snapshot),
      snapshot,
    };
  });
}

async function measureRates(
  { access, signal }: Context,
  { proxies }: Snapshot,
  sampleMs: number,
): Promise<ReadonlyMap<NodeAddress, ProxyRates | null>> {
  await sleep(sampleMs, signal);
  const rates = proxies.map(async ({ address, cluster, report }) => {
    if (cluster === null || report === undefined || signal.aborted) return [address, null] as const;
    const later = await withProbe(address, access.proxies, observeProxy);
    return [address, computeRates(report, later.report)] as const;
  });
  return new Map(await Promise.all(rates));
}
