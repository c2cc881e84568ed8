// Operations that were accepted before a proxy turned out to lack the commit protocol. They are dispatched again, and
// then run as all later ones do: divided, and without locks.
import { requireDefined } from '@undermoon/runtime';
import { EXEC, MULTI } from './exchange.ts';
import { isError, splitElements } from '../../protocol/replies.ts';
import type { ProxyContext } from '../../request/context.ts';
import type { Operation } from './operation.ts';

export async function runUnlocked(
  context: ProxyContext,
  operations: readonly Operation[],
): Promise<void> {
  for (const operation of operations) {
    const { commands, isTransaction, watched, inputs, finish } = operation;
    const needsLocks = (watched ?? inputs) !== null;
    if (needsLocks || commands.length === 0) {
      finish(needsLocks ? null : []);
      continue;
    }
    const bodies = commands.map(({ bytes }) => bytes);
    const replies = await context.dispatchAgain(
      operation,
      isTransaction ? [MULTI, ...bodies, EXEC] : bodies,
    );
    const last = requireDefined(replies.at(-1));
    if (!isTransaction) finish(replies);
    else
      finish(
        isError(last) ? (replies.find((reply) => isError(reply)) ?? last) : splitElements(last),
      );
  }
}
