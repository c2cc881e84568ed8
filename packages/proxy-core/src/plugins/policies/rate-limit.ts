import { setTimeout as delay } from 'node:timers/promises';
import type { ClientInfo } from '../../client-info.ts';
import type { Command, ProxyPlugin } from '../api/plugin.ts';
import { check, checkOptionNames, isStringArray } from './check-options.ts';

/** Rejecting MULTI would make the rest of a pipelined transaction run as separate commands. */
const EXEMPT: ReadonlySet<string> = new Set(['multi', 'exec', 'discard', 'unwatch']);
/**
 * Health checks and connection state, which the proxy answers itself. Rejecting SELECT would make the rest of a pipeline
 * run in the wrong database.
 */
const LOCAL = /^(?:ping|select|asking|readonly|readwrite|client\|set(?:name|info))$/;
/** Other commands that clients send to connect or to check health. They cost more, so each connection has an allowance. */
const HANDSHAKE =
  /^(?:info|role|echo|command(?:\|\w+)?|cluster\|(?:info|nodes|shards|slots)|client\|(?:id|info|getname|capa|tracking|no-evict|no-touch|maint_notifications))$/;
const HANDSHAKE_LIMIT = { perSecond: 2, burst: 16, maxDelayMs: 0 };
/** A command with longer arguments is no health check. */
const SPARED_BYTES_MAX = 256;
/** Added to the plugin's timeout, so that a late timer does not fail a command. */
const TIMEOUT_MARGIN_MS = 5000;

/** Options for {@link rateLimit}. */
export interface RateLimitOptions<Data = unknown> {
  /** The sustained number of commands per second for each key. It may be a fraction. */
  readonly perSecond: number;
  /** The number of commands that may arrive at once. Default: `perSecond`, rounded up. */
  readonly burst?: number | undefined;
  /** Returns whose allowance a command uses, or `null` for no limit. Default: the user name, per tenant. */
  readonly key?:
    | ((client: ClientInfo<Data>, command: Command) => string | number | null)
    | undefined;
  /** The commands to limit, as in `ProxyPlugin.match`. Default: all. */
  readonly match?: readonly string[] | undefined;
  /** Delays a command by up to this many milliseconds instead of rejecting it. Default: 0. */
  readonly maxDelayMs?: number | undefined;
  /**
   * The number of most recently used keys that are always remembered; up to twice as many are kept. A forgotten key
   * starts again with a full burst. Default: 10000.
   */
  readonly maxKeys?: number | undefined;
}

/**
 * Creates a plugin that limits commands per second with a token bucket (the generic cell rate algorithm), and rejects
 * the excess with RATELIMIT. Each thread of each proxy counts separately, and a script counts as one command. MULTI,
 * EXEC, DISCARD and UNWATCH are free. So are PING and the commands that clients send when they connect, unless `match`
 * names them; those that can reach a server, such as INFO, only twice per second and connection, after a burst of 16.
 * @throws ProxyError INVALID_OPTION.
 */
export function rateLimit<Data = unknown>(options: RateLimitOptions<Data>): ProxyPlugin<Data> {
  const names = { perSecond: 0, burst: 0, key: 0, match: 0, maxDelayMs: 0, maxKeys: 0 } as const;
  checkOptionNames('rateLimit', options, names);
  const { perSecond, burst = Math.ceil(perSecond), maxDelayMs = 0, maxKeys = 10_000 } = options;
  const { key: getKey = getDefaultKey, match } = options;
  check('rateLimit', Number.isFinite(perSecond) && perSecond > 0, 'perSecond must be above 0');
  check('rateLimit', typeof getKey === 'function', 'key must be a function');
  checkInteger('burst', burst, 1);
  checkInteger('maxDelayMs', maxDelayMs, 0);
  checkInteger('maxKeys', maxKeys, 1);
  const take = createBuckets({ perSecond, burst, maxDelayMs }, maxKeys);
  const takeHandshake = createBuckets(HANDSHAKE_LIMIT, maxKeys);
  const named = new Set(isStringArray(match) ? match?.map((name) => name.toLowerCase()) : []);
  // Health checks and handshakes do not count against the limit, unless `match` names them explicitly.
  const isSpared = (command: Command, client: ClientInfo): boolean => {
    const { name, inTransaction } = command;
    const isLocal = LOCAL.test(name);
    if (inTransaction || !(isLocal || HANDSHAKE.test(name))) return false;
    if (named.has(name) || named.has(name.replace(/\|.*/s, ''))) return false;
    if (command.args.reduce((sum, arg) => sum + arg.length + 1, 0) > SPARED_BYTES_MAX) return false;
    return isLocal || takeHandshake(client.id) <= 0;
  };
  return {
    name: 'rate-limit',
    match,
    timeoutMs: maxDelayMs + TIMEOUT_MARGIN_MS,
    onCommand(command, client) {
      if (EXEMPT.has(command.name) || isSpared(command, client)) return;
      const key = getKey(client, command);
      if (key === null) return;
      const delayMs = take(key);
      if (delayMs > maxDelayMs)
        return { error: `RATELIMIT too many commands; retry in ${Math.ceil(delayMs)} ms` };
      return delayMs > 0 ? delay(delayMs, undefined, { ref: false }) : undefined;
    },
  };
}

/** Returns a function that gives the time until a key's next token, and takes it unless that is over `maxDelayMs`. */
function createBuckets(
  { perSecond, burst, maxDelayMs }: typeof HANDSHAKE_LIMIT,
  maxKeys: number,
): (key: string | number) => number {
  const intervalMs = 1000 / perSecond;
  // The time at which each key's bucket is full again. Two generations approximate an LRU cache.
  let recent = new Map<string | number, number>();
  let older = new Map<string | number, number>();
  return (key) => {
    const nowMs = performance.now();
    const fullAtMs = Math.max(nowMs, recent.get(key) ?? older.get(key) ?? 0);
    // A bucket has one token `burst - 1` intervals before it is full. At 0 or less, that token is available now.
    const delayMs = fullAtMs - nowMs - (burst - 1) * intervalMs;
    recent.set(key, delayMs > maxDelayMs ? fullAtMs : fullAtMs + intervalMs);
    if (recent.size >= maxKeys) [older, recent] = [recent, new Map<string | number, number>()];
    return delayMs;
  };
}

/** Tenants can have the same user name, which is "default" unless their grants say otherwise. Names have no spaces. */
function getDefaultKey({ user, keyPrefix }: ClientInfo): string | null {
  return keyPrefix === null ? user : `${keyPrefix} ${user}`;
}

function checkInteger(name: string, value: number, min: number): void {
  const isValid = Number.isSafeInteger(value) && value >= min;
  check('rateLimit', isValid, `${name} must be an integer of at least ${min}`);
}
