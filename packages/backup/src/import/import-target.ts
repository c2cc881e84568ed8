import type { ClusterName, NodeMeta } from '@undermoon/cluster-meta';
import type { KeyOwners } from '@undermoon/migration';

import type { DuplicatePolicy } from './import-options.ts';
import type { TargetServers } from './target-clients.ts';
import type { TargetLease } from './target-lease.ts';

/** The cluster to import into. */
export interface ImportTarget extends TargetServers {
  readonly name: ClusterName;
  /** The keys that the cluster already has. Default: it is empty. */
  readonly owners?: KeyOwners;
  /** Default: `fail`. */
  readonly onDuplicate?: DuplicatePolicy | undefined;
  readonly lease?: TargetLease;
  /** Called once in sync and after the last write. Throws if the cluster may lack data. */
  readonly verify?: () => Promise<void>;
  /** Called when a source is synced again, and for each unfinished move that is resolved. */
  readonly onWarning?: (message: string) => void;
  /**
   * Fetches its current masters.
   * @throws BrokerClientError if the broker cannot be queried, or PrefixChangeError if `placement` is outdated
   */
  masters(): Promise<readonly NodeMeta[]>;
}
