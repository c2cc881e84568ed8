// All deadlines of failure handling follow from two settings. The more a wrong reaction costs, the more evidence it needs: holding a
// command costs latency, a failover fails the writes in flight, and a replacement copies a whole shard.

import { getBrokerLeaseMs } from './shard-sync.ts';
import type { ServerHealth } from './umctl/heartbeat.ts';

/** How long a proxy, host or broker may be silent before it counts as failed, unless `failure_timeout_ms` says otherwise. */
export const DEFAULT_FAILURE_TIMEOUT_MS = 5000;

/** How long a failed server keeps its place in its shard, unless `replacement_delay_ms` says otherwise. */
export const DEFAULT_REPLACEMENT_DELAY_MS = 60_000;

/** The deadlines that follow from the failure timeout, shortest first. All count from the start of the fault. */
export interface Deadlines {
  /** A proxy that refuses connections for this long is failed over. Its process is gone, so waiting would not help. */
  readonly proxyGoneMs: number;
  /** The same for a Redis server whose proxy responds. */
  readonly serverGoneMs: number;
  /** A proxy or host that is silent for this long is failed over. This is the failure timeout itself. */
  readonly silentMs: number;
  /** A leading broker that cannot reach etcd is replaced after this long. The margin lets etcd reconnect after a stall. */
  readonly leaderLeaseMs: number;
  /**
   * The failure timeout of an established connection, such as a replication link. TCP doubles the pause between retransmissions,
   * so a connection stays silent for longer than its network was down: 6.6 s after an outage of 4 s.
   */
  readonly linkSilentMs: number;
  /** A Redis server that does not reply for this long, while its proxy does, is failed over. */
  readonly serverBusyMs: number;
  /** A proxy holds a command for this long, which outlasts each of these failovers. */
  readonly commandWaitMs: number;
}

/**
 * Derives the deadlines of proxies, coordinators and brokers from the failure timeout.
 * @param leaseMs The coordinators' `lease_ms`, or 0 without leases. A takeover can wait for a lease from the broker and
 * two of these, so commands must too.
 */
export function deriveDeadlines(
  failureTimeoutMs: number = DEFAULT_FAILURE_TIMEOUT_MS,
  leaseMs: number = 0,
): Deadlines {
  const takeoverMs = leaseMs === 0 ? 0 : getBrokerLeaseMs(leaseMs) + 2 * leaseMs;
  return {
    proxyGoneMs: Math.min(600, failureTimeoutMs / 2),
    serverGoneMs: Math.min(800, failureTimeoutMs),
    silentMs: failureTimeoutMs,
    leaderLeaseMs: 1.2 * failureTimeoutMs,
    linkSilentMs: 1.5 * failureTimeoutMs,
    serverBusyMs: 3 * failureTimeoutMs,
    commandWaitMs: 3 * failureTimeoutMs + Math.max(failureTimeoutMs, takeoverMs),
  };
}

/** Checks whether the problem of a Redis server has lasted long enough to fail it over. */
export function hasServerFailed(
  { problem, downForMs }: ServerHealth,
  deadlines: Deadlines,
): boolean {
  if (problem === null) return false;
  const deadlineMs = problem === 'unresponsive' ? deadlines.serverBusyMs : deadlines.serverGoneMs;
  return problem === 'data-loss' || downForMs >= deadlineMs;
}
