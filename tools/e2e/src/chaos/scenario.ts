import type { CheckedWriter, SeededRandom } from '@undermoon/testkit';
import type { ChaosCluster, ChaosClusterOptions } from './chaos-cluster.ts';
import type { DataHost } from './data-host.ts';
import type { Stock } from './stock.ts';

/**
 * Time in which a write reaches the replica on a busy machine. Replication is asynchronous: when a server takes over, what its
 * master acknowledged in that time before the fault may be gone.
 */
const LAG_MS = 1000;

/** For how long an owner that is cut off may go on: the default of the coordinators' setting `lease`. */
const LEASE_MS = 2000;

/** Which acknowledged writes a fault may cost. */
export interface Allowance {
  /** For people. */
  readonly why: string;
  /** Those acknowledged so long before a fault. */
  readonly beforeMs: number;
  /** Those acknowledged so long after it. */
  readonly afterMs: number;
}

/** Each write is acknowledged once two hosts have it. */
export const NOTHING: Allowance = { why: 'nothing', beforeMs: 0, afterMs: 0 };

/** The owner has everything and lives on, or comes back. */
export const OWNER_LIVES: Allowance = {
  why: 'the owner has everything and is there again: only what was on its way to the replica at the moment of the fault',
  beforeMs: LAG_MS,
  afterMs: 0,
};

/** The owner's data never comes back. */
export const OWNER_IS_LOST: Allowance = {
  why: "an owner's data is gone for good: only what was on its way to the replica at the moment of the fault",
  beforeMs: LAG_MS,
  afterMs: 0,
};

/** The owner goes on for some clients, and cannot know at once that another one takes over. */
export const OWNER_IS_CUT_OFF: Allowance = {
  why: 'an owner that is cut off accepts writes until its lease is over: what was on its way to the replica, and those',
  beforeMs: LAG_MS,
  afterMs: LEASE_MS,
};

/** How far a copy may be behind that takes over at once. */
const COPY_GAP_MS = 4000;

/** The replica got nothing for a while, and then its master is struck, too. */
export const COPY_IS_OLD: Allowance = {
  why: 'a copy may take over that is up to 4 s old: what the replica did not get because its link was down',
  beforeMs: LAG_MS,
  afterMs: COPY_GAP_MS,
};

/** A kind of fault, and what it may do. */
export interface Scenario {
  readonly name: string;
  /** What happens. */
  readonly title: string;
  readonly allowance: Allowance;
  /** The same when another fault comes with it. Default: `OWNER_IS_CUT_OFF`. */
  readonly pairAllowance?: Allowance;
  /** For how long some slots may not be writable, in all. */
  readonly outageMsMax: number;
  /** What the cluster is made of; chosen anew for each round. */
  readonly cluster?: (random: SeededRandom) => ChaosClusterOptions;
  /** Whether hosts come back with their data although they were lost. Default: no. */
  readonly keepsData?: boolean;
  /** Breaks something, and takes as long as that lasts. What is broken then is mended afterwards. */
  strike(stage: Stage): Promise<void>;
}

/** Where a scenario happens. */
export interface Stage {
  readonly cluster: ChaosCluster;
  readonly random: SeededRandom;
  readonly stock: Stock;
  readonly writers: CheckedWriter;
  /** Notes that something breaks now. Returns the time. */
  readonly fault: () => number;
  /** Ends all on a host for good. Its data is gone, unless other faults happen at the same time. */
  readonly lose: (host: DataHost) => Promise<void>;
  /** Notes a promise as broken unless it is kept. */
  readonly expect: (isKept: boolean, promise: string) => void;
}
