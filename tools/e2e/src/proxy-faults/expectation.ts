import type { RespValue } from '@undermoon/resp';
import type { Operation } from '@undermoon/testkit';

/** Classification of a reply. */
export type ReplyClass =
  /** The expected reply. */
  | 'right'
  /** An error that guarantees the command was not executed. */
  | 'never'
  /** An error after which the command may have been executed. */
  | 'maybe'
  /** A reply that this command cannot produce. */
  | 'wrong';

/** Errors that a proxy may return during a fault, for a command that was not executed. */
export const NOT_EXECUTED: RegExp = /^(EXECABORT .* LOADING |CLUSTERDOWN |LOADING |MASTERDOWN )/;
/** Errors that a proxy may return during a fault, for a command whose outcome is unknown. */
export const MAY_HAVE_EXECUTED: RegExp =
  /(was lost, the command may have been executed|^ERR no reply from )/;

/** Classifies a reply. `isRight` recognizes the command's successful reply. */
export function judge(reply: RespValue, isRight: (reply: RespValue) => boolean): ReplyClass {
  if (isRight(reply)) return 'right';
  if (reply.type !== 'error') return 'wrong';
  if (NOT_EXECUTED.test(reply.value)) return 'never';
  return MAY_HAVE_EXECUTED.test(reply.value) ? 'maybe' : 'wrong';
}

export function isText(reply: RespValue | undefined, text: string): boolean {
  return (
    reply !== undefined &&
    (reply.type === 'bulk' || reply.type === 'simple') &&
    reply.value.toString() === text
  );
}

export function toNumber(reply: RespValue | undefined): number {
  return reply?.type === 'integer' ? Number(reply.value) : Number.NaN;
}

/** Tracks a list to which a single client appends unique values. */
export class ListLedger {
  readonly key: string;
  readonly pushes: Operation[] = [];
  /** The greatest length seen in a reply. */
  length = 0;

  constructor(key: string) {
    this.key = key;
  }

  /** Checks that `length` neither decreases nor exceeds the number of pushes, and records it. */
  accepts(length: number): boolean {
    if (!(length >= this.length && length <= this.pushes.length)) return false;
    this.length = length;
    return true;
  }

  /** Records a push. Its outcome is unknown until the caller sets it. */
  push(value: string): Operation {
    const push: Operation = {
      command: 'RPUSH',
      value,
      outcome: 'unknown',
      reply: null,
      endedAt: 0,
      mayRepeat: false,
    };
    this.pushes.push(push);
    return push;
  }
}
