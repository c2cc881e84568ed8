import type { LoadStats } from '../cluster-load.ts';

/** Limits on the impact of a migration on clients. */
export const CLIENT_GOALS = { shareOfThroughput: 0.8, timesP99: 2, heldMs: 20 } as const;

/** The initial contents of the source server. */
export interface DataSet {
  readonly name: string;
  readonly title: string;
  readonly keys: number;
  /** Size of each string, or `null` for a mix of 20-element hashes, sorted sets and streams. */
  readonly valueBytes: number | null;
  /** Number of closed-loop clients that read and write during the migration. Default: none. */
  readonly clients?: number;
}

export const DATA_SETS: readonly DataSet[] = [
  { name: 'small', title: '2,097,152 strings of 512 B', keys: 2_097_152, valueBytes: 512 },
  { name: 'large', title: '131,072 strings of 16 KiB', keys: 131_072, valueBytes: 16_384 },
  { name: 'mixed', title: '524,288 hashes, sorted sets, streams', keys: 524_288, valueBytes: null },
  {
    name: 'busy',
    title: '2,097,152 strings of 512 B, used by 50 clients,',
    keys: 2_097_152,
    valueBytes: 512,
    clients: 50,
  },
];

/** Measurements of one migration. Times are in seconds. */
export interface MigrationResult {
  readonly elapsed: number;
  /** CPU time of the source server, the destination server and the migration tool. */
  readonly sourceCpu: number;
  readonly destinationCpu: number;
  readonly migratorCpu: number;
  readonly clients: ClientStats | null;
}

/** Client statistics before and during a migration. */
export interface ClientStats {
  readonly before: LoadStats;
  readonly during: LoadStats;
  /** Duration of each handover pause. Empty if the subject does not report it. */
  readonly heldMs: readonly number[];
}

/** A method of migrating half the slots of a server to an empty one. */
export interface MigrationSubject {
  readonly name: string;
  readonly title: string;
  /** Names of the data sets to measure with. Default: all. */
  readonly only?: readonly string[];
  /** Runs one migration on new servers. */
  move(data: DataSet): Promise<MigrationResult>;
}
