/**
 * The reason a transfer failed or timed out. The accompanying message quotes the server's error, if any.
 *
 * | code                  | meaning                                                                       |
 * | --------------------- | ----------------------------------------------------------------------------- |
 * | `SOURCE_LOST`         | the source is unreachable, or was repeatedly flushed or restarted             |
 * | `SOURCE_REFUSED`      | the source is not a master, or rejected the credentials or a command          |
 * | `DESTINATION_LOST`    | the destination is unreachable                                                |
 * | `DESTINATION_REFUSED` | the destination rejects writes (OOM, MISCONF, READONLY) or a value's format   |
 * | `VALUE_TOO_LARGE`     | a value exceeds `replyBytesMax` and cannot be copied in parts without loss    |
 * | `VALUE_TOO_BUSY`      | `finish` timed out while it copied deferred values; the transfer continues    |
 * | `TOO_BUSY`            | clients write to the source faster than the transfer can follow               |
 * | `TIMED_OUT`           | `finish` timed out; the transfer continues                                    |
 * | `STOPPED`             | `stop` was called                                                             |
 */
export type TransferErrorCode =
  | 'SOURCE_LOST'
  | 'SOURCE_REFUSED'
  | 'DESTINATION_LOST'
  | 'DESTINATION_REFUSED'
  | 'VALUE_TOO_LARGE'
  | 'VALUE_TOO_BUSY'
  | 'TOO_BUSY'
  | 'TIMED_OUT'
  | 'STOPPED';

/** The progress of a transfer. The counters reset when it restarts. */
export interface TransferProgress {
  readonly phase: 'connecting' | 'copying' | 'following' | 'ended';
  /** Number of keys scanned, out of roughly `keysTotal`. Includes keys in other slots. */
  readonly keysListed: number;
  readonly keysTotal: number;
  /** Approximate number of the scanned keys that still have to be sent. The scan runs ahead of the copy. */
  readonly keysQueued: number;
  /** Number of values sent, including repeats. */
  readonly keysCopied: number;
  readonly bytesSent: number;
  /** Bytes of the replication stream, or of commands derived from it, that the destination has not executed yet. */
  readonly lagBytes: number;
  /** Number of keys copied again because a write could not be replayed or failed on the destination. */
  readonly recopies: number;
  /** Number of values copied in parts. */
  readonly largeValues: number;
  /** Large values that are out of sync and that `ready` does not wait for, because writes keep invalidating them. */
  readonly deferredValues: number;
  /** Estimated remaining size of the large values found so far. */
  readonly largeBytesLeft: number;
  readonly restarts: number;
  /**
   * `writes`: the transfer replays the replication stream. `keys`: the source rejects replicas, so the transfer
   * uses client tracking and copies each modified key again.
   */
  readonly follows: 'writes' | 'keys';
  /** The server whose reply is overdue and for how long, or `null` if both are responsive. */
  readonly unresponsive: { readonly address: string; readonly ms: number } | null;
}

/** The time limits of `finish`, in milliseconds from the call. */
export interface FinishOptions {
  readonly timeoutMs: number;
  /**
   * Replaces `timeoutMs` once only deferred values are left: large values that writes kept invalidating,
   * which `finish` has to copy. With 0, it gives up at that point instead of waiting. Default: `timeoutMs`.
   */
  readonly deferredTimeoutMs?: number;
}

/** Speed settings of a transfer, in bytes per second. */
export interface TransferSpeed {
  /** Maximum rate. Default: 0 (unlimited). */
  readonly limit?: number;
  /** Fixed rate, regardless of the impact on clients. Default: 0 (adapt to the load on both servers). */
  readonly fixed?: number;
}

/** Bounds on the memory and batch sizes of one transfer. */
export interface TransferLimits {
  readonly connectTimeoutMs: number;
  /** How long a server may take to reply, or keep replying BUSY or LOADING. */
  readonly replyTimeoutMs: number;
  /** Larger replies from the source are discarded. */
  readonly replyBytesMax: number;
  /** Reading pauses while this many bytes are in flight to the destination. */
  readonly windowBytes: number;
  /** Larger values are copied in parts, because a server blocks while it reads or writes a value. */
  readonly valueBytesMax: number;
  /** Maximum number of keys queued to be copied again. */
  readonly recopyKeysMax: number;
  /** Maximum number of consecutive restarts without becoming ready. */
  readonly restartsMax: number;
  /** Delay before a restart. */
  readonly restartDelayMs: number;
}

const MIB = 1024 * 1024;

export const DEFAULT_TRANSFER_LIMITS: TransferLimits = {
  connectTimeoutMs: 5000,
  replyTimeoutMs: 60_000,
  // The default `proto-max-bulk-len`, above which the destination would reject a RESTORE.
  replyBytesMax: 512 * MIB,
  windowBytes: 4 * MIB,
  valueBytesMax: MIB,
  recopyKeysMax: 500_000,
  restartsMax: 5,
  restartDelayMs: 500,
};
