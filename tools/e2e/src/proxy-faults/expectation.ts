import type { RespValue } from '@undermoon/resp';
import type { Operation } from '@undermoon/testkit';

/** What a reply says about its command. */
export type Verdict =
  /** It is the right one. */
  | 'right'
  /** An error: nothing was executed. */
  | 'never'
  /** An error: it may have been executed. */
  | 'maybe'
  /** It belongs to no such command. */
  | 'wrong';

/** Errors that a proxy may return during a fault, for a command that was not executed. */
export const NOT_EXECUTED: RegExp = /^(EXECABORT .* LOADING |CLUSTERDOWN |LOADING |MASTERDOWN )/;
/** The same for a command whose outcome is unknown. */
export const MAY_HAVE_EXECUTED: RegExp =
  /(was lost, the command may have been executed|^ERR no reply from )/;

/** Judges a reply to a command whose only right one `isRight` knows. */
export function judge(reply: RespValue, isRight: (reply: RespValue) => boolean): Verdict {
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

export function numberOf(reply: RespValue | undefined): number {
  return reply?.type === 'integer' ? Number(reply.value) : Number.NaN;
}

/** A list to which one client appends, each value once. */
export class ListLedger {
  readonly key: string;
  readonly pushes: Operation[] = [];
  /** The longest length that a reply told. */
  length = 0;

  constructor(key: string) {
    this.key = key;
  }

  /** Whether `length` can be that of the list after one more value, or of a read, at this time. */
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
