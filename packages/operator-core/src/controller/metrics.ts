import type { HistogramValue, MetricDefinition } from '@undermoon/runtime';

/** An operator's state, and its counters since it started. */
export interface OperatorStats {
  /** Only the leader reconciles. */
  readonly isLeader: boolean;
  /** The number of reconcile passes that completed, and that ended with an error. */
  readonly reconciles: { readonly ok: number; readonly failed: number };
  /** The durations of those passes, in seconds. */
  readonly reconcileDurations: HistogramValue;
  /** The number of failed list and watch requests. */
  readonly watchErrors: number;
  /** The resources that this operator reconciles. `isReady` is true if the last pass found the phase `Ready`. */
  readonly resources: readonly {
    readonly namespace: string;
    readonly name: string;
    readonly isReady: boolean;
  }[];
}

/** The Prometheus metrics of an operator. Pass them to `formatMetrics` with `operator.stats()`. */
export const OPERATOR_METRICS: readonly MetricDefinition<OperatorStats>[] = [
  {
    name: 'undermoon_operator_is_leader',
    type: 'gauge',
    help: '1 if this operator holds the Lease and reconciles.',
    read: ({ isLeader }) => Number(isLeader),
  },
  {
    name: 'undermoon_operator_reconciles_total',
    type: 'counter',
    labels: ['outcome'],
    help: 'Reconcile passes by outcome: ok or failed.',
    read: ({ reconciles }) =>
      Object.entries(reconciles).map(([outcome, count]) => [[outcome], count]),
  },
  {
    name: 'undermoon_operator_reconcile_duration_seconds',
    type: 'histogram',
    help: 'Duration of reconcile passes, without the time in the queue.',
    read: ({ reconcileDurations }) => reconcileDurations,
  },
  {
    name: 'undermoon_operator_watch_errors_total',
    type: 'counter',
    help: 'Failed list and watch requests to the Kubernetes API.',
    read: ({ watchErrors }) => watchErrors,
  },
  {
    name: 'undermoon_operator_resource_ready',
    type: 'gauge',
    labels: ['resource_namespace', 'resource'],
    help: '1 if the last reconcile pass of an Undermoon resource found the phase Ready. Leader only.',
    read: ({ resources }) =>
      resources.map(({ namespace, name, isReady }) => [[namespace, name], Number(isReady)]),
  },
];
