// Finds the scripts that a second shard would refuse or slow down. See `key-stats/seen-scripts.ts`.
import type { SpreadScript } from '@undermoon/cluster-meta';
import type { RequestScanner } from '@undermoon/resp';
import { isPeerProxy } from '../../forwarding/escaped-errors.ts';
import { judgeCall, type KeySize, type SeenCall } from '../../key-stats/seen-scripts.ts';
import type { ScriptFacts } from '../../lua/script-facts.ts';
import { isError } from '../../protocol/replies.ts';
import type { Client, ProxyContext } from '../../request/context.ts';
import { hasOneShard } from '../../routing/routing-table.ts';
import { sendByKey } from '../fan-out/send-by-key.ts';

/** Further keys of a call, and longer ones, are left out. */
const KEYS_MAX = 16;
const KEY_BYTES_MAX = 512;

/** Samples the call whose keys are in `context.keys`. */
export function noteScriptCall(
  client: Client,
  name: string,
  facts: ScriptFacts,
  scanner: RequestScanner,
  bytes: Buffer,
): void {
  const { context, session } = client;
  if (facts.usesDeclaredKeysOnly && context.keys.count < 2) return;
  if (session.database !== 0 || !context.isStandalone || !hasOneShard(context.table)) return;
  if (context.recentCalls.isDue(name, context.loop.nowMs) && !isPeerProxy(client))
    context.recentCalls.add(describeCall(context, name, facts, scanner, bytes));
}

// Cold path: once a second for each script.
function describeCall(
  { keys, loop }: ProxyContext,
  name: string,
  { usesDeclaredKeysOnly, keyspaceUse }: ScriptFacts,
  { argStart, argEnd }: RequestScanner,
  bytes: Buffer,
): SeenCall {
  const names = Array.from(keys.indexes.subarray(0, Math.min(keys.count, KEYS_MAX)))
    .map((index) => bytes.subarray(argStart[index], argEnd[index]))
    .flatMap((key) => (key.length > KEY_BYTES_MAX ? [] : key.toString('latin1')));
  return { name, keys: [...new Set(names)], usesDeclaredKeysOnly, keyspaceUse, atMs: loop.nowMs };
}

/** Measures the keys of the sampled calls, and judges them. Returns `null` if a server does not tell. */
export async function findSpreadScripts(context: ProxyContext): Promise<SpreadScript[] | null> {
  if (!hasOneShard(context.table)) return [];
  const client = context.createInternalClient(0);
  let hasFailed = false;
  const measure = async (name: string): Promise<KeySize> => {
    const key = Buffer.from(name, 'latin1');
    const [usage, type] = await Promise.all([
      sendByKey(client, key, ['MEMORY', 'USAGE', key]),
      sendByKey(client, key, ['TYPE', key]),
    ]);
    hasFailed ||= isError(usage) || isError(type);
    const bytes = Math.max(0, Number(usage.toString('latin1', 1)) || 0);
    return { bytes, type: type.toString('latin1', 1).trim() };
  };
  const limits = {
    placement: context.placement,
    borrowedBytesMax: context.options.borrowedBytesMax,
  };
  const judged = await Promise.all(
    context.recentCalls
      .list()
      .map(async (call) => judgeCall(call, await Promise.all(call.keys.map(measure)), limits)),
  );
  return hasFailed ? null : judged.filter((script) => script !== null);
}
