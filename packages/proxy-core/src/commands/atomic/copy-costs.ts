// Limits what an attempt copies between shards, and notes the keys that cost much. See `key-stats/copied-keys.ts`.
import { formatBytes } from '@undermoon/runtime';
import { LARGE_COPY_BYTES } from '../../key-stats/copied-keys.ts';
import { suggestPrefix } from '../../key-stats/suggest-prefix.ts';
import { errorReply } from '../../protocol/replies.ts';
import type { AtomicCommand } from '../../request/atomic.ts';
import type { ProxyContext } from '../../request/context.ts';
import { splitBulks } from './messages.ts';

/** The number of values that `LEND` returns for each key. The last is its payload. */
const COPY_VALUES = 3;

/** Lists the keys of the commands that need all of theirs in one place, and use this one. */
function listTogether(commands: readonly AtomicCommand[], key: string): string[] {
  return commands.flatMap(({ keys, divides }) => (!divides && keys.includes(key) ? keys : []));
}

/** Returns the error if the copies of all lenders together are too large. */
export function checkCopies(
  context: ProxyContext,
  commands: readonly AtomicCommand[],
  keys: readonly string[],
  copies: Buffer,
): Buffer | null {
  if (copies.length < LARGE_COPY_BYTES) return null;
  const values = splitBulks(copies);
  const sized = keys
    .map((key, i) => ({ key, bytes: values[COPY_VALUES * (i + 1) - 1]?.length ?? 0 }))
    .toSorted((a, b) => b.bytes - a.bytes);
  const [largest] = sized;
  if (largest !== undefined && copies.length > context.options.borrowedBytesMax)
    return refuseCopy(context, commands, largest.key, largest.bytes);
  for (const { key, bytes } of sized) {
    if (bytes < LARGE_COPY_BYTES) break;
    const together = listTogether(commands, key);
    context.copiedKeys.add(key, { bytes, isRefused: false }, together, context.loop.nowMs);
  }
  return null;
}

/** @param key The largest of those that would be copied. A proxy of 0.2 does not name it. */
export function refuseCopy(
  { copiedKeys, loop, options, table }: ProxyContext,
  commands: readonly AtomicCommand[],
  key: string | undefined,
  bytes: number,
): Buffer {
  const together = key === undefined ? [] : listTogether(commands, key);
  if (key !== undefined) copiedKeys.add(key, { bytes, isRefused: true }, together, loop.nowMs);
  const prefix = suggestPrefix(together);
  const fix =
    prefix === null
      ? 'a single-slot database: redis://host:port/1'
      : `run "undermoon cluster prefix add ${table.clusterName} ${prefix}"`;
  return errorReply(
    `CROSSSLOT the command would copy more than ${formatBytes(options.borrowedBytesMax)} between shards; use the same {tag} in its keys, or ${fix}`,
  );
}
