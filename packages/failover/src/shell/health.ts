import type { HealthReport } from '@undermoon/runtime/node';
import type { CoordinatorStatus } from '../core/status.ts';

/** What `/health` reports besides the coordinator's status. */
interface ProcessInfo {
  readonly isLoopRunning: boolean;
  readonly version: string;
  readonly uptimeMs: number;
  readonly reporterId: string;
  readonly brokers: readonly string[];
}

/** Maximum number of blocked proxies that are listed. */
const BLOCKED_MAX = 100;

/**
 * Builds the response of `/health`. Only the coordinator's own loop decides whether it is healthy: restarting it would
 * not bring back a broker or a proxy.
 */
export function buildHealthReport(info: ProcessInfo, status: CoordinatorStatus): HealthReport {
  return {
    isHealthy: info.isLoopRunning,
    details: {
      undermoon_coordinator_version: info.version,
      uptime_in_seconds: Math.floor(info.uptimeMs / 1000),
      reporter_id: info.reporterId,
      brokers: info.brokers,
      broker_state: status.brokerReach,
      broker_epoch: status.brokerEpoch,
      clusters: status.clusters.length,
      proxies: status.proxies,
      proxies_alive: status.alive,
      proxies_suspect: status.suspect,
      proxies_down: status.down,
      proxies_rejecting: status.rejecting,
      proxies_missing_masters: status.missingMasters,
      proxies_behind: status.behind,
      proxies_ahead: status.ahead,
      circuit_breaker_open: status.massFailure !== null,
      proxies_blocked: status.blocked.length,
      blocked: status.blocked.slice(0, BLOCKED_MAX),
    },
  };
}
