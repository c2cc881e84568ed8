import type { HistogramValue, MetricDefinition, MetricSample } from '@undermoon/runtime';
import type { CoordinatorStatus } from '../core/status.ts';

/** The number of requests that ended with each outcome. */
export interface RequestCounts {
  readonly ok: number;
  readonly failed: number;
}

/** A coordinator's status, and its counters since it started. */
export interface CoordinatorStats extends CoordinatorStatus {
  /** Probes of proxies. One that a proxy rejects counts as failed. */
  readonly probes: RequestCounts;
  /** Pushes of metadata to proxies. */
  readonly pushes: RequestCounts;
  /** The durations of those pushes, in seconds. */
  readonly pushDurations: HistogramValue;
  /** The number of notices by kind. Kinds that have not occurred are absent. */
  readonly notices: Readonly<Record<string, number>>;
  /** When the TLS certificate or one of its CAs expires, in Unix milliseconds, or `null` without TLS. */
  readonly certificateExpiresAt: number | null;
}

function toSamples(counts: Readonly<Record<string, number>>): MetricSample[] {
  return Object.entries(counts).map(([label, count]) => [[label], count]);
}

/** The Prometheus metrics of a coordinator. Pass them to `formatMetrics` with `coordinator.stats()`. */
export const COORDINATOR_METRICS: readonly MetricDefinition<CoordinatorStats>[] = [
  {
    name: 'undermoon_coordinator_broker_up',
    type: 'gauge',
    help: '1 if the coordinator can reach a broker.',
    read: ({ brokerReach }) => Number(brokerReach === 'reachable'),
  },
  {
    name: 'undermoon_coordinator_circuit_breaker_open',
    type: 'gauge',
    help: '1 while so many proxies are unreachable that only those that share a shard with one that responds are failed over.',
    read: ({ massFailure }) => Number(massFailure !== null),
  },
  {
    name: 'undermoon_coordinator_proxies',
    type: 'gauge',
    labels: ['state'],
    help: 'Number of proxies by the result of their probes: alive, suspect, down or rejecting (usually a wrong password).',
    read: ({ alive, suspect, down, rejecting }) => toSamples({ alive, suspect, down, rejecting }),
  },
  {
    name: 'undermoon_coordinator_proxies_behind',
    type: 'gauge',
    help: 'Number of proxies whose metadata is not known to be up to date.',
    read: ({ behind }) => behind,
  },
  {
    name: 'undermoon_coordinator_proxies_ahead',
    type: 'gauge',
    help: 'Number of proxies with a higher epoch than the broker.',
    read: ({ ahead }) => ahead,
  },
  {
    name: 'undermoon_coordinator_probes_total',
    type: 'counter',
    labels: ['outcome'],
    help: 'Probes of proxies by outcome: ok or failed.',
    read: ({ probes }) => toSamples({ ...probes }),
  },
  {
    name: 'undermoon_coordinator_pushes_total',
    type: 'counter',
    labels: ['outcome'],
    help: 'Pushes of metadata to proxies by outcome: ok or failed.',
    read: ({ pushes }) => toSamples({ ...pushes }),
  },
  {
    name: 'undermoon_coordinator_push_duration_seconds',
    type: 'histogram',
    help: 'Duration of pushes, including failed ones.',
    read: ({ pushDurations }) => pushDurations,
  },
  {
    name: 'undermoon_coordinator_events_total',
    type: 'counter',
    labels: ['event'],
    help: 'Events by the kind in their log line, such as failure-reported or failover-failed. A series appears with its first event.',
    read: ({ notices }) => toSamples(notices),
  },
  {
    name: 'undermoon_coordinator_tls_certificate_expiry_timestamp_seconds',
    type: 'gauge',
    help: 'Time at which the TLS certificate or one of its CAs expires. Only with TLS.',
    read: ({ certificateExpiresAt }) =>
      certificateExpiresAt === null ? null : certificateExpiresAt / 1000,
  },
];
