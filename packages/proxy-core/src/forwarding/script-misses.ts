// Decides which scripts can run again after they have missed a key of another shard. See `commands/atomic/script-rerun.ts`.
//
// Invariant: a script runs again only if no later command of its client has started, so a pipeline keeps its order.
//
// Holding those commands back costs a client that pipelines a round trip for each script. So that is done only while a
// script is new, and once it has missed a key.
import { parseMiss } from '../lua/script-guard.ts';
import type { Script } from '../lua/script.ts';
import type { Client, ProxyContext } from '../request/context.ts';
import { hasOneShard } from '../routing/routing-table.ts';
import { findPath } from './find-path.ts';
import { isSharded } from './shard-slots.ts';

/** The number of calls for which a script is new. */
const TRIAL_CALLS = 16;

/** Checks whether a client's scripts can get copies of the keys that they miss. */
export function canBorrow(client: Client): boolean {
  if (hasOneShard(client.context.table) || !isSharded(client)) return false;
  return findPath(client, 'script', 'shards') === 'commit';
}

/** Checks whether the client's later commands must wait for a call of this script. */
export function holdsPipeline(client: Client, script: Script): boolean {
  if (script.facts.usesDeclaredKeysOnly) return false;
  const isWary =
    client.isAlone || script.heldCount < TRIAL_CALLS || hasMissed(client.context, script);
  return isWary && canBorrow(client);
}

/** Checks whether a script has missed a key since the cluster's prefix rules last changed. */
export function hasMissed({ placement }: ProxyContext, { missedWithRules }: Script): boolean {
  return missedWithRules !== null && missedWithRules === placement.prefixes.join(' ');
}

/**
 * Remembers the script if a reply says that it has missed keys. Returns those if it has had no effect.
 * @param script By default, the one that the reply names.
 */
export function noteMiss(
  context: ProxyContext,
  reply: Buffer,
  script: Script | null = null,
): readonly string[] | null {
  const miss = parseMiss(reply);
  if (miss === null) return null;
  const known = script ?? context.scripts.peek(miss.digest);
  if (known !== null) known.missedWithRules = context.placement.prefixes.join(' ');
  return miss.isUndone ? miss.keys : null;
}
