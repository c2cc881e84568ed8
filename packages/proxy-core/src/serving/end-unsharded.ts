// Transactions, watches and blocked commands remember the slots of their keys, to follow them in a migration. Those that
// began while `sharding` was false know only `UNSHARDED_SLOT`, so they must end before any key can leave its shard.
import { UNSHARDED_SLOT } from '../forwarding/shard-slots.ts';
import { errorReply } from '../protocol/replies.ts';
import type { Client } from '../request/context.ts';

const REPLY_SHARDED = errorReply('UNBLOCKED the cluster is adding a shard; send the command again');

/** Fails what a client may have begun before sharding was turned on. None of it has had an effect. */
export function endUnshardedCommands({ session, watching, blocked }: Client): void {
  const { transaction } = session;
  if ([...(transaction?.slots ?? [])].includes(UNSHARDED_SLOT)) transaction?.abort(REPLY_SHARDED);
  if (watching?.slots.has(UNSHARDED_SLOT) === true) watching.invalidate();
  if (blocked?.slot === UNSHARDED_SLOT) blocked.fail?.(REPLY_SHARDED);
}
