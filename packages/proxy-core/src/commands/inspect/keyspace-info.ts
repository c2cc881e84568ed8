// The servers count the keys of all emulated databases under db0, and keep the proxy's records in db1. This module
// turns their Keyspace section into the databases that clients see.
import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { NAMESPACE_PREFIX, parseNamespacedKey } from '../../protocol/key-namespace.ts';
import { getBulkPayload, isError, splitElements } from '../../protocol/replies.ts';
import { RESERVED_KEY_PREFIX } from '../../protocol/reserved-names.ts';
import { type FanOutPart } from '../../protocol/split-command.ts';
import type { ProxyContext } from '../../request/context.ts';

/** Returns about 1000 keys in hash order, which is unrelated to their names. */
const SAMPLE = encodeCommand(['SCAN', '0', 'COUNT', '1000']);
const DATABASE_LINE = /^db(\d+):keys=(\d+),expires=(\d+)(.*)\r\n/gm;

/** An INFO command for all servers, and the function that turns the replies into one INFO text per server. */
export interface InfoPlan {
  readonly parts: readonly FanOutPart[];
  readonly toTexts: (replies: readonly Buffer[]) => readonly Buffer[];
}

/**
 * Plans an INFO command. If `hasKeyspace`, local servers are also asked for a sample of their keys. Other proxies
 * sample their own servers, and the databases of an upstream are reported as they are.
 */
export function planInfo(context: ProxyContext, command: Buffer, hasKeyspace: boolean): InfoPlan {
  const { servers, options, table } = context;
  const parts = servers.map((_, target): FanOutPart => ({ target, command }));
  if (!hasKeyspace || options.upstream !== null) return { parts, toTexts: (replies) => replies };
  const local = parts.slice(0, table.peerStart);
  const samples = options.databases > 1 ? local.map((part) => ({ ...part, command: SAMPLE })) : [];
  return {
    parts: [...parts, ...samples],
    toTexts: (replies) =>
      replies
        .slice(0, parts.length)
        .map((info, i) =>
          i < local.length ? splitKeyspace(info, replies[parts.length + i]) : info,
        ),
  };
}

/**
 * Divides a server's db0 among the databases in proportion to a page of SCAN, and drops its other databases. The key
 * counts are exact if the page has all keys. Without a page, all keys stay in db0.
 */
function splitKeyspace(info: Buffer, page: Buffer | undefined): Buffer {
  const names = page === undefined || isError(page) ? undefined : splitElements(page)[1];
  const sample = names === undefined ? [] : splitElements(names).map(findDatabase);
  const counts = new Map<number, number>();
  for (const database of sample) {
    if (database !== null) counts.set(database, (counts.get(database) ?? 0) + 1);
  }
  const split = (
    line: string,
    index: string,
    keys: string,
    expires: string,
    rest: string,
  ): string => {
    if (index !== '0') return '';
    if (sample.length === 0) return line;
    const lines = [...counts].map(([database, count]) => {
      const scale = (total: string): number => Math.round((Number(total) * count) / sample.length);
      return `db${database}:keys=${scale(keys)},expires=${scale(expires)}${rest}\r\n`;
    });
    return lines.join('');
  };
  return Buffer.from(info.toString('latin1').replace(DATABASE_LINE, split), 'latin1');
}

/** Returns the database of a stored key, given as a bulk string, or `null` for an internal key. */
function findDatabase(element: Buffer): number | null {
  const name = getBulkPayload(element).toString('latin1', 0, NAMESPACE_PREFIX.length + 8);
  if (!name.startsWith(RESERVED_KEY_PREFIX)) return 0;
  return parseNamespacedKey(name)?.database ?? null;
}
