// A server that rejects a probe says why. That needs no broker, and holds whatever else is wrong with the shard.
import type { ProblemCode } from '../problem-codes.ts';

/** What an error reply of a master means. */
export interface Rejection {
  /** The problem that says the same in more detail. No other problem can be the cause. */
  readonly code: ProblemCode;
  readonly cause: string;
}

/** Explains the error of a probe, or returns `null` if it is no rejection by the master. `master` names that server. */
export function explainRejection(error: string, master: string): Rejection | null {
  switch (error.split(' ', 1)[0]) {
    case 'OOM':
      return { code: 'MEMORY_FULL', cause: `${master} has reached maxmemory` };
    case 'MISCONF':
      return { code: 'DISK_WRITE_ERROR', cause: `${master} cannot write to disk` };
    case 'BUSY':
      return {
        code: 'SERVER_BUSY',
        cause: `${master} is running a script or function that has not ended`,
      };
    case 'NOREPLICAS':
      return {
        code: 'MIN_REPLICAS_NOT_MET',
        cause: `${master} has fewer working replicas than its min-replicas-to-write`,
      };
    case 'NOAUTH':
    case 'NOPERM':
      return {
        code: 'SERVER_LOGIN_REJECTED',
        cause: `the password or the ACL of ${master} denies commands to its proxy`,
      };
    default:
      return null;
  }
}
