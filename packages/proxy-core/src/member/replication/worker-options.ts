import type { NodeAddress } from '@undermoon/cluster-meta';
import type { DedicatedLimit } from '../../control/control-state.ts';
import type { ServerPermits } from '../../event-loop/server-permits.ts';
import type { ShardRunnerOptions } from '../lease/shard-runner.ts';
import type { MemberDeadlines } from '../../control/member-deadlines.ts';
import type { ClientLimitOptions } from './client-limits.ts';
import type { DataGuardOptions } from './data-guard.ts';
import type { DirectChangeOptions } from './direct-changes.ts';
import type { UsageOptions } from './server-usage.ts';
import type { SyncHost } from './sync-pacer.ts';

export interface NodeWorkerOptions
  extends
    UsageOptions,
    DataGuardOptions,
    ShardRunnerOptions,
    ClientLimitOptions,
    DirectChangeOptions {
  readonly deadlines: MemberDeadlines;
  readonly syncHost: SyncHost;
  /** Interval between role checks of a healthy server. */
  readonly checkIntervalMs: number;
  readonly connectTimeoutMs: number;
  readonly commandTimeoutMs: number;
  /** Delay after the first failure. It doubles up to `checkIntervalMs`. */
  readonly retryMinMs: number;
  readonly permits: Pick<ServerPermits, 'set' | 'delete'>;
  readonly reportedServers?: ReadonlySet<NodeAddress>;
  readonly dedicatedLimit?: DedicatedLimit;
  /** Called when `capacity` may have changed. */
  readonly onCapacity?: () => void;
  /** Called when `isSynced` has changed. */
  readonly onReplicas?: () => void;
  /** Called when `isAwaited` or the trusted run ID has changed. */
  readonly onRoutes?: () => void;
}
