import type { NodeAddress } from '@undermoon/cluster-meta';

/**
 * Why a copy cannot go on, or not in time. The message has the words of the server.
 *
 * | code                  | meaning                                                                                 |
 * | --------------------- | --------------------------------------------------------------------------------------- |
 * | `SOURCE_LOST`         | the source cannot be reached, or was emptied or restarted again and again               |
 * | `SOURCE_REFUSED`      | it answers with an error: it is no master, or wants another password or permission      |
 * | `DESTINATION_LOST`    | the destination cannot be reached                                                       |
 * | `DESTINATION_REFUSED` | it takes no writes: memory or disk full, a replica; or it does not know the type of a value |
 * | `VALUE_TOO_LARGE`     | a value is larger than `replyBytesMax`, and cannot be copied in parts without loss       |
 * | `TOO_BUSY`            | more is written at the source than can be copied                                        |
 * | `TIMED_OUT`           | `finish` took longer than it may; the copy goes on                                      |
 * | `STOPPED`             | `stop` was called                                                                       |
 */
export type CopyFault =
  | 'SOURCE_LOST'
  | 'SOURCE_REFUSED'
  | 'DESTINATION_LOST'
  | 'DESTINATION_REFUSED'
  | 'VALUE_TOO_LARGE'
  | 'TOO_BUSY'
  | 'TIMED_OUT'
  | 'STOPPED';

/** How far a copy is. If the copy begins again, so do these figures. */
export interface CopyProgress {
  readonly phase: 'connecting' | 'copying' | 'following' | 'ended';
  /** How many keys the source has listed, of about `keysTotal`. Those that do not move are included. */
  readonly keysListed: number;
  readonly keysTotal: number;
  /** How many values were sent, including those that were sent again. */
  readonly keysCopied: number;
  readonly bytesSent: number;
  /** How many bytes of the source's stream, or of commands made from it, the destination has not executed. */
  readonly lagBytes: number;
  /** How many keys were copied again, because they were made from other keys or were changed at the destination. */
  readonly recopies: number;
  /** How many values were copied in pieces. */
  readonly largeValues: number;
  /** About how much is left of those that are known so far. */
  readonly largeBytesLeft: number;
  readonly restarts: number;
  /**
   * What the source tells of its writes: the writes themselves, or only which keys they change, where it refuses replicas. Then each
   * such key is copied again.
   */
  readonly follows: 'writes' | 'keys';
  /** A server that owes an answer, and for how long; null: both have answered lately. */
  readonly silent: { readonly address: NodeAddress; readonly ms: number } | null;
}

/** What somebody has said about the speed of a copy, in bytes of values per second. */
export interface CopySpeed {
  /** It is never faster. Default 0: there is no limit. */
  readonly limit?: number;
  /** It is so fast, whatever clients notice. Default 0: it is as fast as the clients of both servers allow. */
  readonly fixed?: number;
}

/** Bounds on the memory and batch sizes of one transfer. */
export interface CopyLimits {
  readonly connectTimeoutMs: number;
  /** How long a server may take to reply, or keep replying BUSY or LOADING. */
  readonly replyTimeoutMs: number;
  /** A larger answer of the source is not kept. */
  readonly replyBytesMax: number;
  /** No more values are read while the destination still has to execute so many bytes. */
  readonly windowBytes: number;
  /** Larger values are copied in pieces, because a server serves nobody else while it reads or writes a value. */
  readonly valueBytesMax: number;
  /** How many keys may have to be copied again. */
  readonly recopyKeysMax: number;
  /** How often a copy may begin again without having been ready in between. */
  readonly restartsMax: number;
  /** How long the copy waits before it begins again. */
  readonly restartDelayMs: number;
}

const MIB = 1024 * 1024;

export const DEFAULT_COPY_LIMITS: CopyLimits = {
  connectTimeoutMs: 5000,
  replyTimeoutMs: 60_000,
  replyBytesMax: 64 * MIB,
  windowBytes: 4 * MIB,
  valueBytesMax: MIB,
  recopyKeysMax: 500_000,
  restartsMax: 5,
  restartDelayMs: 500,
};
