import type { Buffer } from 'node:buffer';
import { type ConfigSource, foldName, isSameName, readOnlyParameter } from './config-table.ts';
import { elementsOf } from '../protocol/split-command.ts';
import {
  READ_ONLY_SERVER_PARAMETERS,
  WRITABLE_SERVER_PARAMETERS,
} from './server-parameter-names.ts';
import type { Fields } from '../stats/info.ts';

const GIVEN_APART =
  'it is set on the Redis servers: give it without parameters of the proxy, and outside of MULTI';
const MEANING =
  'That of the first Redis server behind the proxy; `CONFIG SET` changes all of them.';

/** The parameters of Redis servers that clients most often ask for or change. Their values are not known here. */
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
].map((name) => readOnlyParameter(name, () => '', { meaning: MEANING, reason: GIVEN_APART }));

const SHARED: readonly string[] = [
  'latency-monitor-threshold',
  'slowlog-log-slower-than',
  'slowlog-max-len',
];

const NOT_WRITABLE = 'it cannot be changed through the proxy: set it on the Redis servers';

/** Returns the servers' name for a parameter that clients may change there, or `null`. */
export function findWritableName(name: string): string | null {
  const folded = foldName(name);
  return WRITABLE_SERVER_PARAMETERS.has(folded) ? folded : null;
}

/** Returns the servers' name for a parameter that clients may read there, or `null`. */
export function findReadableName(name: string): string | null {
  const folded = foldName(name);
  return READ_ONLY_SERVER_PARAMETERS.has(folded) ? folded : findWritableName(name);
}

/** The servers' name for a parameter that they share with the proxy; null: it is not shared. */
export function sharedNameOf(name: string): string | null {
  return SHARED.find((shared) => isSameName(shared, name)) ?? null;
}

/** Parameters that one CONFIG SET cannot change together with those of the proxy. Each refuses with the reason. */
export function apartParameters(names: readonly string[]): ConfigSource {
  return names.flatMap((name) => {
    if (findReadableName(name) === null) return [];
    // If a writable one were the only parameter, the command would have gone to the servers.
    const reason = findWritableName(name) === null ? NOT_WRITABLE : GIVEN_APART;
    return [readOnlyParameter(name, () => '', { reason })];
  });
}

export function toldParameters(told: Fields): ConfigSource {
  return told.map(([name, value]) => readOnlyParameter(name, () => String(value)));
}

/** The patterns to ask a server for, so that CONFIG GET can answer. */
export function patternsForServers(patterns: readonly string[]): readonly string[] {
  return patterns.flatMap((pattern) => {
    const name = /[*?[\\]/.test(pattern) ? pattern : findReadableName(pattern);
    return name === null ? [] : [name];
  });
}

/** Reads a server's replies to CONFIG GET, one for each pattern. Errors are left out. */
export function toldValues(replies: readonly Buffer[]): Fields {
  const told = new Map<string, string>();
  for (const reply of replies) {
    const words = elementsOf(reply).map((word) =>
      word.toString('latin1', word.indexOf('\n') + 1, word.length - 2),
    );
    for (let i = 0; i + 1 < words.length; i += 2) {
      const name = words[i] ?? '';
      if (findReadableName(name) !== null) told.set(name, words[i + 1] ?? '');
    }
  }
  return [...told];
}
