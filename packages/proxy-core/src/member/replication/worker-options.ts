import type { NodeAddress } from '@undermoon/cluster-meta';
import type { DedicatedLimit, CheckTiming } from '../../control/control-state.ts';
import type { ServerPermits } from '../../event-loop/server-permits.ts';
import type { ShardRunnerOptions } from '../lease/shard-runner.ts';
import type { MemberDeadlines } from '../../control/member-deadlines.ts';
import type { ClientLimitOptions } from './client-limits.ts';
import type { DataGuardOptions } from './data-guard.ts';
import type { DirectChangeOptions } from './direct-changes.ts';
import type { UsageOptions } from './server-usage.ts';
import type { SyncHost } from './sync-pacer.ts';

/** What `ReplicationRunner` gives to the `NodeWorker` of each local server. The callbacks name that worker's fields. */
export interface NodeWorkerOptions
  extends
    CheckTiming,
    UsageOptions,
    DataGuardOptions,
    ShardRunnerOptions,
    ClientLimitOptions,
    DirectChangeOptions {
  readonly deadlines: MemberDeadlines;
  /** The queues of full syncs, which all servers of this proxy share. */
  readonly syncHost: SyncHost;
  /** Tells the event loops until when they may use each server as a master. */
  readonly permits: Pick<
    ServerPermits,
    'set' | 'delete' | 'isHurried' | 'refusesReaders' | 'countPromotion'
  >;
  /** The servers that the broker knows to have keys of an earlier cluster. See `Ownership`. */
  readonly reportedServers?: ReadonlySet<NodeAddress>;
  /** The limit of connections that serve a single client. It is lowered to fit the servers' `maxclients`. */
  readonly dedicatedLimit?: DedicatedLimit;
  /** Called when the number of connections that the server has room for may have changed. */
  readonly onCapacity?: () => void;
  /** Called when a replica has completed its sync, or no longer counts as synced. */
  readonly onReplicas?: () => void;
  /** Called when clients start or stop waiting for the server's promotion, or its trusted run ID has changed. */
  readonly onRoutes?: () => void;
}
