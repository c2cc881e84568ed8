// Decides which parameters of the Redis servers clients may read and change with CONFIG through the proxy.
import type { Buffer } from 'node:buffer';
import {
  findRedisSettingName,
  findRedisSettingScope,
  OUTPUT_LIMIT_SETTING,
} from '@undermoon/cluster-meta';
import { type ConfigSource, foldName, isSameName, readOnlyParameter } from './config-table.ts';
import { splitElements } from '../protocol/replies.ts';
import {
  READ_ONLY_SERVER_PARAMETERS,
  UNSTORED_SERVER_PARAMETERS,
} from '../protocol/server-parameter-names.ts';
import type { Fields } from '../stats/proxy-stats.ts';

const SET_SEPARATELY =
  'it is a Redis server parameter: set it separately from proxy parameters and outside MULTI';
const DESCRIPTION = 'Read from the first Redis server behind the proxy.';

/** The server parameters that clients use most, as placeholders without values. */
export const SERVER_PARAMETERS: ConfigSource = [
  'appendfsync',
  'appendonly',
  'busy-reply-threshold',
  'latency-tracking',
  'lua-time-limit',
  'maxmemory',
  'maxmemory-policy',
  'notify-keyspace-events',
  'save',
].map((name) =>
  readOnlyParameter(name, () => '', { description: DESCRIPTION, reason: SET_SEPARATELY }),
);

const USE_ACL = 'use ACL SETUSER default resetpass >password, which applies to the whole cluster';
const NOT_WRITABLE = 'it cannot be changed through the proxy: set it on the Redis servers';

/** Returns the servers' name for a parameter that clients may change there, or `null`. */
export function findWritableName(name: string): string | null {
  const folded = foldName(name);
  // Either a broker cannot store it, or it stores it as a setting that only the servers apply.
  const isWritable =
    UNSTORED_SERVER_PARAMETERS.has(folded) || findRedisSettingScope(folded) === 'servers';
  return isWritable ? folded : null;
}

/** Returns the servers' name for a parameter that clients may read there, or `null`. */
export function findReadableName(name: string): string | null {
  const folded = foldName(name);
  const isReadable = READ_ONLY_SERVER_PARAMETERS.has(folded) || folded === OUTPUT_LIMIT_SETTING;
  return isReadable ? folded : findWritableName(name);
}

/** Returns the servers' name for a parameter that both they and the proxy have, or `null`. */
export function findSharedName(name: string): string | null {
  return findRedisSettingScope(name) === 'both' ? findRedisSettingName(name) : null;
}

/**
 * Returns placeholders for server parameters that CONFIG SET cannot change together with proxy parameters. Each
 * rejects writes with the reason.
 */
export function createRejectingParameters(names: readonly string[]): ConfigSource {
  return names.flatMap((name) => {
    if (isSameName('requirepass', name))
      return [readOnlyParameter(name, () => '', { reason: USE_ACL })];
    if (findReadableName(name) === null) return [];
    // A writable parameter on its own would have been forwarded to the servers.
    const reason = findWritableName(name) === null ? NOT_WRITABLE : SET_SEPARATELY;
    return [readOnlyParameter(name, () => '', { reason })];
  });
}

export function toServerParameters(values: Fields): ConfigSource {
  return values.map(([name, value]) => readOnlyParameter(name, () => String(value)));
}

/** Returns the CONFIG GET patterns to send to a server for the client's patterns. */
export function patternsForServers(patterns: readonly string[]): readonly string[] {
  return patterns.flatMap((pattern) => {
    const name = /[*?[\\]/.test(pattern) ? pattern : findReadableName(pattern);
    return name === null ? [] : [name];
  });
}

/** Parses a server's replies to CONFIG GET, one per pattern. Errors and hidden parameters are skipped. */
export function parseServerValues(replies: readonly Buffer[]): Fields {
  const values = new Map<string, string>();
  for (const reply of replies) {
    // Strip the length line and the final CRLF of each bulk string. Names and values alternate.
    const items = splitElements(reply).map((item) =>
      item.toString('latin1', item.indexOf('\n') + 1, item.length - 2),
    );
    for (let i = 0; i + 1 < items.length; i += 2) {
      const name = items[i] ?? '';
      if (findReadableName(name) !== null) values.set(name, items[i + 1] ?? '');
    }
  }
  return [...values];
}
