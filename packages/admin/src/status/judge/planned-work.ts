// Planned work passes through states that would otherwise be problems, such as a replica that is not in sync yet. They
// are progress until the work stalls or anything else is wrong with the cluster. The evidence is the broker's timeline,
// so a command that has just started reaches the same result as a monitor that has seen everything.
import { affectsHealth } from './health.ts';
import { findHostName } from './links.ts';
import { getProblemKind, isDownCode } from '../problem-codes.ts';
import type { Finding, Problem } from '../problem.ts';
import { getShape } from './shards.ts';
import type { PlannedWork, Snapshot } from '../snapshot.ts';

/** How long the proxies may take to apply a step, such as new roles. */
const STEP_MS_MAX = 30_000;
/** How long a sync may take, or a drained proxy may be down. */
const WORK_MS_MAX = 600_000;

/** The errors of a probe while a new master waits for its slots or for its first lease. */
const STARTUP_ERROR = /does not serve the slots|cannot confirm/;

/** Marks the findings that are normal stages of planned work. */
export function markProgress(snapshot: Snapshot, findings: readonly Finding[]): readonly Finding[] {
  // Planned work cannot continue without the broker and the coordinators.
  if (findings.some(({ code }) => getProblemKind(code).group === 'control-plane')) return findings;
  const stages = new Set(
    snapshot.plannedWork?.flatMap((work) => {
      const related = findings.filter(({ cluster }) => (cluster ?? work.cluster) === work.cluster);
      if (related.length === 0) return [];
      const expected = [
        ...selectSteps(snapshot, work, related),
        ...selectRestarts(snapshot, work, related),
      ];
      const hasFault = related.some(
        (each) => affectsHealth(each, work.cluster) && !expected.includes(each),
      );
      return hasFault ? [] : expected;
    }),
  );
  return findings.map((finding) => {
    if (!stages.has(finding)) return finding;
    const { failures: _, ...stage } = finding;
    return {
      ...stage,
      severity: 'info',
      isProgress: true,
      message: `during planned work, ${finding.message}`,
    };
  });
}

/** Treats the failed probes of a cluster that is still starting as unconfirmed, so that its shards and metrics show no outage. */
export function withoutStartupFailures(snapshot: Snapshot, problems: readonly Problem[]): Snapshot {
  const starting = problems.filter(
    ({ code, isProgress }) => isProgress && code === 'SHARD_UNAVAILABLE',
  );
  if (snapshot.service === undefined || starting.length === 0) return snapshot;
  const clusters = snapshot.service.clusters.map((each) =>
    starting.some(({ cluster }) => cluster === each.cluster)
      ? { ...each, failures: [], unconfirmed: [...each.unconfirmed, ...each.failures] }
      : each,
  );
  return { ...snapshot, service: { ...snapshot.service, clusters } };
}

/** The broker's clock may be ahead of ours, so a time in the near future counts too. */
function isRecent({ time }: Snapshot, at: number | undefined, limitMs: number): boolean {
  return at !== undefined && Math.abs(time - at) < limitMs;
}

/** Selects the findings that follow from the last step: new roles, and the syncs that they cause. */
function selectSteps(
  snapshot: Snapshot,
  work: PlannedWork,
  findings: readonly Finding[],
): Finding[] {
  if (!isRecent(snapshot, work.lastStepAt, WORK_MS_MAX)) return [];
  const isApplying = isRecent(snapshot, work.lastStepAt, STEP_MS_MAX);
  const isChanging = getShape(snapshot, work.cluster).plannedShardCount !== null;
  const proxies = snapshot.proxies.filter(({ cluster }) => cluster === work.cluster);
  const nodes = proxies.flatMap((proxy) => proxy.nodes);
  const reports = proxies.flatMap(({ report }) => report?.servers ?? []);
  return findings.filter(({ code, subject, remediation, shards, failures }) => {
    const ids = shards ?? [nodes.find(({ address }) => address === subject)?.shard];
    if (work.degradedShards.some((id) => ids.includes(id))) return false;
    if (failures !== undefined) {
      const isNew = isRecent(snapshot, work.createdAt, STEP_MS_MAX);
      return isNew && failures.every(({ error }) => STARTUP_ERROR.test(error));
    }
    const server = reports.find(({ address }) => address === subject);
    // A server seems to be down until its proxy has checked it for the first time.
    if (isDownCode(code) || code === 'SHARD_DOWN')
      return isApplying && server?.observedRole === 'unknown' && server.downForMs === 0;
    // The system does nothing about it, as when a broken link is the cause.
    if (remediation === null) return false;
    if (code === 'REPLICA_MISSING') return isChanging;
    const isLinked =
      server?.fullSync !== undefined || server?.link === 'sync' || server?.link === 'connected';
    if (isLinked && (code === 'REPLICA_OUT_OF_SYNC' || code === 'REPLICA_LAGGING')) return true;
    return isApplying && getProblemKind(code).occursInRoleChange === true;
  });
}

/** Selects the findings about drained proxies without slots, their servers, and the control plane on their hosts. */
function selectRestarts(
  snapshot: Snapshot,
  work: PlannedWork,
  findings: readonly Finding[],
): Finding[] {
  const { proxies, controlPlane, time } = snapshot;
  return proxies.flatMap(({ address, cluster, host, nodes, isDrained, drainedUntil }) => {
    if (!isDrained || cluster !== work.cluster || nodes.some(({ slotCount }) => slotCount > 0))
      return [];
    const isOnTime =
      drainedUntil === undefined
        ? isRecent(snapshot, work.drainedAt[address], WORK_MS_MAX)
        : time < drainedUntil * 1000;
    // A drain does not turn an earlier failure into planned work.
    const wasDegraded = nodes.some(({ shard }) => work.degradedShards.includes(shard ?? -1));
    if (!isOnTime || wasDegraded) return [];
    const members = controlPlane?.members.filter(
      (each) => findHostName(proxies, each.host) === host,
    );
    return findings.filter(({ code, subject }) =>
      subject === address || nodes.some((node) => node.address === subject)
        ? getProblemKind(code).occursInRestart || getProblemKind(code).occursInRoleChange
        : isDownCode(code) && members?.some(({ name }) => name === subject),
    );
  });
}
