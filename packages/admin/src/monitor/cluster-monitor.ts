import type { BrokerClient } from '@undermoon/broker-api/client';

import type { ClusterAccess } from '../cluster-access.ts';
import type { MonitorView } from './view.ts';

/** Options of `ClusterMonitor`. */
export interface MonitorOptions {
  /** Called once per interval, and as soon as the broker's metadata has changed. */
  readonly onUpdate: (view: MonitorView) => void;
  /** Time between updates. Default: 1000. */
  readonly intervalMs?: number | undefined;
}

/** Continuously polls the broker and the proxies of all clusters, and derives rates and latencies per shard. */
export class ClusterMonitor {
  // oxlint-disable-next-line no-useless-constructor
  constructor(_broker: BrokerClient, _access: ClusterAccess, _options: MonitorOptions) {}

  /** Polls until the signal is aborted, then closes its connections. It survives outages of the broker and the proxies. */
  run(_signal: AbortSignal): Promise<void> {
    return Promise.resolve();
  }
}
