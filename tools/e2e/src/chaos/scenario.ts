import type { CheckedWriter, SeededRandom } from '@undermoon/testkit';
import type { ChaosCluster, ChaosClusterOptions } from './chaos-cluster.ts';
import type { DataHost } from './data-host.ts';
import type { PreloadedKeys } from './preloaded-keys.ts';

/**
 * Replication lag on a busy machine. Replication is asynchronous, so a failover can lose the writes acknowledged
 * within this time before the fault.
 */
const LAG_MS = 1000;

/** Time that a partitioned owner may keep accepting writes: the default of the coordinator setting `lease`. */
const LEASE_MS = 2000;

/** The time window around a fault in which acknowledged writes may be lost. */
export interface Allowance {
  /** Explanation shown in reports. */
  readonly why: string;
  /** Length of the window before the fault. */
  readonly beforeMs: number;
  /** Length of the window after the fault. */
  readonly afterMs: number;
}

/** For `replicated` durability: a write is acknowledged only once two hosts have it. */
export const NOTHING: Allowance = { why: 'nothing', beforeMs: 0, afterMs: 0 };

/** The owner keeps all its data, and either stays up or returns. */
export const OWNER_SURVIVES: Allowance = {
  why: 'writes not yet replicated at the time of the fault (the owner keeps its data)',
  beforeMs: LAG_MS,
  afterMs: 0,
};

/** The owner's data is lost permanently. */
export const OWNER_IS_LOST: Allowance = {
  why: "writes not yet replicated at the time of the fault (the owner's data is lost)",
  beforeMs: LAG_MS,
  afterMs: 0,
};

/** The owner stays reachable for some clients and cannot detect the failover immediately. */
export const OWNER_IS_CUT_OFF: Allowance = {
  why: 'writes not yet replicated, and writes that the partitioned owner accepts until its lease expires',
  beforeMs: LAG_MS,
  afterMs: LEASE_MS,
};

/** Maximum lag of a replica that is promoted immediately. */
const REPLICA_LAG_MS_MAX = 4000;

/** Replication is interrupted for a while, and then the master fails. */
export const REPLICA_IS_STALE: Allowance = {
  why: 'writes that the replica missed while its link was down (a replica up to 4 s behind may be promoted)',
  beforeMs: LAG_MS,
  afterMs: REPLICA_LAG_MS_MAX,
};

/** A fault and the limits on its impact. */
export interface Scenario {
  readonly name: string;
  readonly title: string;
  readonly allowance: Allowance;
  /** The allowance when combined with another fault. Default: `OWNER_IS_CUT_OFF`. */
  readonly pairAllowance?: Allowance;
  /** Longest tolerated write outage for any slot. */
  readonly outageMsMax: number;
  /** Chooses the cluster setup for each round. */
  readonly cluster?: (random: SeededRandom) => ChaosClusterOptions;
  /** Lost hosts return with their data. Default false. */
  readonly keepsData?: boolean;
  /** Injects the fault and resolves when it has lasted long enough. Any remaining damage is repaired afterwards. */
  inject(stage: Stage): Promise<void>;
}

/** The context in which a scenario runs. */
export interface Stage {
  readonly cluster: ChaosCluster;
  readonly random: SeededRandom;
  readonly preloaded: PreloadedKeys;
  readonly writers: CheckedWriter;
  /** Records that a fault starts now, and returns the time. */
  readonly fault: () => number;
  /** Kills a host permanently and deletes its data. In combined scenarios, the host returns with its data. */
  readonly lose: (host: DataHost) => Promise<void>;
  /** Records a violation if the condition is false. */
  readonly expect: (isMet: boolean, description: string) => void;
}
