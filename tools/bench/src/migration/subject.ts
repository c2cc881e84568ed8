import type { LoadFigures } from '../cluster-load.ts';

/** What may become of clients while slots move. */
export const CLIENT_GOALS = { shareOfThroughput: 0.8, timesP99: 2, heldMs: 20 } as const;

/** What the server is filled with that half of the keys are moved from. */
export interface DataSet {
  readonly name: string;
  readonly title: string;
  readonly keys: number;
  /** Strings of this size; null: hashes, sorted sets and streams of 20 elements in turn. */
  readonly valueBytes: number | null;
  /** So many clients read and write meanwhile, as fast as they are answered. Default: none. */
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

/** What one move took, in seconds. */
export interface MoveFigures {
  readonly elapsed: number;
  /** CPU time of the server that had the data, of the one that got it, and of the program that moved it. */
  readonly sourceCpu: number;
  readonly destinationCpu: number;
  readonly moverCpu: number;
  readonly clients: ClientFigures | null;
}

/** What clients saw of a move. */
export interface ClientFigures {
  readonly before: LoadFigures;
  readonly during: LoadFigures;
  /** For how long commands were held at each hand-over; empty: the subject does not tell. */
  readonly heldMs: readonly number[];
}

/** A way to move half the slots from one server to an empty one. */
export interface MoveSubject {
  readonly name: string;
  readonly title: string;
  /** The data sets that it is measured with. Default: all. */
  readonly only?: readonly string[];
  /** With new servers each time. */
  move(data: DataSet): Promise<MoveFigures>;
}
