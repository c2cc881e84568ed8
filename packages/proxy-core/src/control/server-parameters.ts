import type { Buffer } from 'node:buffer';
import { type ConfigSource, isSameName, readOnlyParameter } from './config-table.ts';
import { elementsOf } from '../protocol/split-command.ts';
import { PROXY_OPTIONS } from '../options/option-table.ts';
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

/** The proxy has parameters of these names itself, and its own values count. */
const OWN: ReadonlySet<string> = new Set([
  ...Object.keys(PROXY_OPTIONS).map((name) => name.replaceAll('_', '-')),
  'announce-host',
  'backend-batch-strategy',
  'bind',
  'client-output-buffer-limit',
  'client-query-buffer-limit',
  'cluster-enabled',
  'maxclients',
  'port',
  'proto-max-bulk-len',
  'slowlog-len',
  'slowlog-log-slower-than',
  'slowlog-max-len',
  'slowlog-sample-rate',
  'tcp-keepalive',
  'timeout',
]);

const SHARED: readonly string[] = [
  'latency-monitor-threshold',
  'slowlog-log-slower-than',
  'slowlog-max-len',
];

/** Parameters about how the proxy reaches its servers and what they replicate. Clients must not change them. */
const GUARDED =
  /^(aclfile|cluster-.*|masterauth|masteruser|requirepass|(replica|slave)-(announce-.*|read-only)|tls-.*|unixsocket.*)$/;
const IS_GUARDED = 'undermoon reaches the Redis servers by it';

/** The name that the servers have for a parameter; null: clients may not see or set it there. */
export function serverNameOf(name: string): string | null {
  const known = SERVER_PARAMETERS.find((parameter) => isSameName(parameter.name, name));
  if (known !== undefined) return known.name;
  const folded = name.toLowerCase().replaceAll('_', '-');
  const isTheirs = /^[a-z][a-z\d-]*$/.test(folded) && !OWN.has(folded) && !GUARDED.test(folded);
  return isTheirs ? folded : null;
}

/** The servers' name for a parameter that they share with the proxy; null: it is not shared. */
export function sharedNameOf(name: string): string | null {
  return SHARED.find((shared) => isSameName(shared, name)) ?? null;
}

/** Parameters that one CONFIG SET cannot change together with those of the proxy. Each refuses with the reason. */
export function apartParameters(names: readonly string[]): ConfigSource {
  return names.flatMap((name) => {
    const isGuarded = GUARDED.test(name.toLowerCase().replaceAll('_', '-'));
    const isKnown = SERVER_PARAMETERS.some((parameter) => isSameName(parameter.name, name));
    // If it were the only one, the command would have gone to the servers.
    const isTheirs = isKnown || (names.length > 1 && serverNameOf(name) !== null);
    if (!isGuarded && !isTheirs) return [];
    const reason = isGuarded ? IS_GUARDED : GIVEN_APART;
    return [readOnlyParameter(name, () => '', { reason })];
  });
}

export function toldParameters(told: Fields): ConfigSource {
  return told.map(([name, value]) => readOnlyParameter(name, () => String(value)));
}

/** The patterns to ask a server for, so that CONFIG GET can answer. */
export function patternsForServers(patterns: readonly string[]): readonly string[] {
  return patterns.flatMap((pattern) => {
    const name = /[*?[\\]/.test(pattern) ? pattern : serverNameOf(pattern);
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
      if (serverNameOf(name) !== null) told.set(name, words[i + 1] ?? '');
    }
  }
  return [...told];
}
