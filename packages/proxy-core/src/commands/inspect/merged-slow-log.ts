import type { SlowEntry } from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';
import { isHousekeeper, isHousekeeping } from '../../protocol/housekeeping.ts';
import { RESERVED_CHANNEL_PREFIX, RESERVED_KEY_PREFIX } from '../../protocol/reserved-names.ts';
import { splitElements } from '../../protocol/replies.ts';
import { decodeArguments } from '../../stats/slow-callers.ts';
import { selectNewest, type SlowCommand } from '../../stats/slow-log.ts';

/** Matches the start of a SLOWLOG GET entry: ID, Unix time in seconds, and duration in microseconds. */
const HEAD = /^\*\d+\r\n:(\d+)\r\n:(\d+)\r\n:(\d+)\r\n/;
const HEAD_BYTES_MAX = 80;
const RESERVED_NAME = new RegExp(
  `(?:^|\\r\\n)(?:${RESERVED_KEY_PREFIX}|${RESERVED_CHANNEL_PREFIX})`,
);
/** Maximum difference between the proxy's and a server's timestamps for the same command. */
const MATCH_TOLERANCE_SECONDS = 1;

/**
 * Merges the slow logs of the proxy and its servers, newest first, with unique IDs. A command that both have logged
 * appears once, with the proxy's timing and client address. The cluster's own commands are omitted.
 * @param replies The servers' replies to SLOWLOG GET.
 */
export function mergeSlowLogs(
  own: readonly SlowCommand[],
  replies: readonly Buffer[],
): readonly SlowEntry[] {
  // Each log numbers its own entries. `id * sourceCount + source` makes the IDs unique; the proxy is source 0.
  const sourceCount = replies.length + 1;
  const entries = selectNewest(own, own.length).map((command): SlowEntry => ({
    id: command.id * sourceCount,
    second: Math.floor(command.atMs / 1000),
    durationUs: command.durationUs,
    args: decodeArguments(command.args),
    client: command.peer,
    clientName: command.name,
    user: command.user ?? '',
  }));
  const ownByArgs = groupBy(entries, ({ args }) => JSON.stringify(args));
  replies.forEach((reply, index) => {
    /** The position reached in the proxy's entries for each command. Both logs are sorted newest first. */
    const positions = new Map<string, number>();
    for (const entry of splitElements(reply).flatMap(parseServerEntry)) {
      const { id, second, args } = entry;
      if (isInternal(entry)) continue;
      const key = JSON.stringify(args);
      const same = ownByArgs.get(key) ?? [];
      // Skip the proxy's entries that are too new. The next one is the same call if its time is close enough.
      let position = positions.get(key) ?? 0;
      while ((same[position]?.second ?? 0) > second + MATCH_TOLERANCE_SECONDS) position++;
      const isDuplicate = (same[position]?.second ?? -Infinity) >= second - MATCH_TOLERANCE_SECONDS;
      positions.set(key, isDuplicate ? position + 1 : position);
      if (!isDuplicate) entries.push({ ...entry, id: id * sourceCount + index + 1 });
    }
  });
  return entries.toSorted((a, b) => b.second - a.second);
}

/** Checks whether a server's entry is for a command that undermoon has sent for its own purposes. */
function isInternal({ args, client, clientName }: SlowEntry): boolean {
  return (
    // A command that is typical of the cluster's own work, or a connection that migrates or measures keys.
    isHousekeeping(args[0] ?? '') ||
    isHousekeeper(clientName) ||
    // Redis shows the caller of a script's command as "?:0" or not at all. The script of a client has an entry of its
    // own.
    ((client === '' || client.startsWith('?')) && /^(?:SCAN|MEMORY|TYPE)$/.test(args[0] ?? '')) ||
    args.some((arg) => RESERVED_NAME.test(arg))
  );
}

/** Returns the entry as a list of one, or an empty list if it is malformed. */
function parseServerEntry(element: Buffer): SlowEntry[] {
  const head = HEAD.exec(element.toString('latin1', 0, HEAD_BYTES_MAX));
  if (head === null) return [];
  const [, id = 0, second = 0, durationUs = 0] = head.map(Number);
  const [command, ...caller] = splitElements(element).slice(3);
  const args = command ? decodeArguments(splitElements(command).map(unwrapBulk)) : [];
  const [client = '', clientName = ''] = caller.map((bulk) => unwrapBulk(bulk).toString('latin1'));
  return [{ id, second, durationUs, args, client, clientName, user: '' }];
}

function unwrapBulk(bulk: Buffer): Buffer {
  return bulk.subarray(bulk.indexOf('\n') + 1, -2);
}
