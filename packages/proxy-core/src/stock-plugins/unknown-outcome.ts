import { isOutcomeUnknown } from '../commands/fan-out/send-by-key.ts';
import { errorReply } from '../protocol/replies.ts';

/** Checks whether a command may have run, given the argument of `CommandObserver.end`. */
export function mayHaveRun(error: string | undefined): boolean {
  return (
    error === undefined || error === 'connection closed' || isOutcomeUnknown(errorReply(error))
  );
}
