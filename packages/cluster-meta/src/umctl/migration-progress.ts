/** The progress of a slot migration, as its source proxy reports it. */
export interface MigrationProgress {
  /** The address of the source Redis server. `to` is the destination. */
  readonly from: string;
  readonly to: string;
  /** `resolving`, `preparing`, `copying`, `paused`, `blocking`, `committing`, `handed over` or `cancelled`. */
  readonly state: string;
  /** The number of the current transfer. It increases whenever the transfer starts over. */
  readonly attempt: number;
  /** `keys` if the source server rejects replication, so that changed keys are copied again; otherwise `writes`. */
  readonly follows: string;
  /** Estimated progress from 0 to 1. It reaches 1 only after the handover. */
  readonly done: number;
  /** All keys of the source server, which the transfer scans. 0 until it has started. */
  readonly sourceKeys: number;
  /** The keys sent so far. `bytes` is the data sent. */
  readonly keys: number;
  readonly bytes: number;
  /** How far the destination is behind the source. */
  readonly lagBytes: number;
  /** Why the migration is stalled. Empty while it makes progress. */
  readonly problem: string;
}

/** The figures of a migration whose source has not reported any. */
export const NO_PROGRESS: Omit<MigrationProgress, 'from' | 'to' | 'state'> = {
  attempt: 0,
  follows: 'writes',
  done: 0,
  sourceKeys: 0,
  keys: 0,
  bytes: 0,
  lagBytes: 0,
  problem: '',
};

/** Estimates an unfinished transfer, from 0 to 0.99. Large values come last and may be most of the data. */
export function estimateCopiedFraction(
  copy: Readonly<
    Record<
      'keysListed' | 'keysTotal' | 'keysQueued' | 'keysCopied' | 'bytesSent' | 'largeBytesLeft',
      number
    >
  >,
): number {
  const { keysListed, keysTotal, keysQueued, keysCopied, bytesSent, largeBytesLeft } = copy;
  const sent = largeBytesLeft === 0 ? 1 : bytesSent / (bytesSent + largeBytesLeft);
  // The scan runs ahead, and under a rate limit can list every key before it has sent any.
  const copied = keysQueued === 0 ? 1 : keysCopied / (keysCopied + keysQueued);
  return Math.min(0.99, (sent * copied * keysListed) / Math.max(1, keysTotal));
}
