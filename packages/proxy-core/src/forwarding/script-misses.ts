// Decides which scripts can run again after they have missed a key of another shard. See `commands/atomic/script-rerun.ts`.
//
// Invariant: a script runs again only if no later command of its client has started, so a pipeline keeps its order.
//
// Holding those commands back costs a client that pipelines a round trip for each script. So that is done only while a
// script is new, and once it has missed a key. Its calls on keys that stay together say nothing about those on other keys.
import type { CommandFrame } from '@undermoon/commands';
import { parseMiss } from '../lua/script-guard.ts';
import type { Keys, Script } from '../lua/script.ts';
import type { Client, ProxyContext } from '../request/context.ts';
import { hasOneShard } from '../routing/routing-table.ts';
import { findPath } from './find-path.ts';
import { isSharded } from './shard-slots.ts';

const DIGIT_ZERO = 0x30;
const OPENING_BRACE = 0x7b;
/** The number of calls for which a script is new. */
const TRIAL_CALLS: Readonly<Record<Keys, number>> = { together: 16, apart: 256 };

/** Checks whether a client's scripts can get copies of the keys that they miss. */
export function canBorrow(client: Client): boolean {
  if (hasOneShard(client.context.table) || !isSharded(client)) return false;
  return findPath(client, 'script', 'shards') === 'commit';
}

/** Says whether the first key of a call has a hash tag or a prefix rule. */
export function classifyKeys(
  { placement }: ProxyContext,
  { argc, argStart, argEnd }: CommandFrame,
  bytes: Buffer,
): Keys {
  if (argc < 4 || bytes[argStart[2] ?? 0] === DIGIT_ZERO) return 'apart';
  const key = bytes.subarray(argStart[3], argEnd[3]);
  const isPlaced = key.includes(OPENING_BRACE) || placement.findPrefix(key, 0, key.length) !== null;
  return isPlaced ? 'together' : 'apart';
}

/** Checks whether the client's later commands must wait for a call of this script. */
export function holdsPipeline(client: Client, script: Script, keys: Keys): boolean {
  if (script.facts.usesDeclaredKeysOnly) return false;
  const { context } = client;
  if (script.trial?.placement !== context.placement)
    script.trial = { placement: context.placement, together: 0, apart: 0 };
  const isNew = script.trial[keys] < TRIAL_CALLS[keys];
  return (client.isAlone || isNew || hasMissed(context, script)) && canBorrow(client);
}

/** Counts a call that holds its pipeline. */
export function countHeld({ trial }: Script, keys: Keys): void {
  if (trial !== null) trial[keys]++;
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
