import {
  deriveDeadlines,
  parseNodeAddress,
  type Deadlines,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { OptionValidator, type OptionValues } from '@undermoon/runtime';
import { COORDINATOR_OPTIONS } from './option-table.ts';

export type CoordinatorValues = OptionValues<typeof COORDINATOR_OPTIONS, NodeAddress>;

/** The options without the secrets, and the tuning parameters that follow from them. */
export interface CoordinatorSettings extends Omit<
  CoordinatorValues,
  'brokerToken' | 'controlPassword'
> {
  readonly deadlines: Deadlines;
  /** Interval between probes of a proxy. */
  readonly probeIntervalMs: number;
  /** The same while the coordinator is idle. It only has to find silent proxies, because a watch reports all else. */
  readonly idleProbeIntervalMs: number;
  /** Interval between repeated reports of a dead proxy, since reports expire at the broker. */
  readonly reportIntervalMs: number;
  /** A stall of this process that is longer than this is logged, and restarts failure detection. */
  readonly stallMs: number;
  /** How long a push waits for higher-priority pushes in the same cluster. */
  readonly pushOrderWaitMs: number;
  /** The pause before retrying a request that clients may be waiting for. */
  readonly retryMs: number;
  /** Initial and maximum backoff for other requests. */
  readonly backoffMinMs: number;
  readonly backoffMaxMs: number;
  /** Concurrency limits across all proxies. */
  readonly inspectionsMax: number;
  readonly commitsMax: number;
  readonly failureRequestsMax: number;
  /** Maximum number of tracked finished migrations. */
  readonly migrationsMax: number;
}

/** Proxies and `status` conclude from two seconds without a probe that no coordinator is running. */
const IDLE_PROBE_INTERVAL_MS_MAX = 1000;

export function deriveSettings(options: CoordinatorValues): CoordinatorSettings {
  const { brokerToken: _token, controlPassword: _password, ...values } = options;
  const { tickMs, failureTimeoutMs, leaseMs } = values;
  const probeIntervalMs =
    Math.min(tickMs, failureTimeoutMs, leaseMs === 0 ? Infinity : leaseMs) / 5;
  return {
    ...values,
    deadlines: deriveDeadlines(failureTimeoutMs, leaseMs),
    probeIntervalMs,
    idleProbeIntervalMs: Math.min(tickMs, failureTimeoutMs / 5, IDLE_PROBE_INTERVAL_MS_MAX),
    reportIntervalMs: 5 * tickMs,
    stallMs: Math.max(tickMs, 1000),
    pushOrderWaitMs: tickMs / 5,
    retryMs: probeIntervalMs,
    backoffMinMs: tickMs,
    backoffMaxMs: 15 * tickMs,
    inspectionsMax: 64,
    commitsMax: 8,
    failureRequestsMax: 16,
    migrationsMax: 4096,
  };
}

/** With these, a proxy is reported 0.6 to 0.9 s after it starts refusing connections, or 5 to 6.1 s after it hangs. */
export const DEFAULT_SETTINGS: CoordinatorSettings = deriveSettings(
  new OptionValidator(Error, parseNodeAddress).resolve(COORDINATOR_OPTIONS, {}, {}),
);
