import { setTimeout as delay } from 'node:timers/promises';
import type { ClientInfo } from '../../client-info.ts';
import type { Command, ProxyPlugin } from '../api/plugin.ts';
import { check, checkOptionNames } from './check-options.ts';

/** Rejecting MULTI would make the rest of a pipelined transaction run as separate commands. */
const EXEMPT: ReadonlySet<string> = new Set(['multi', 'exec', 'discard', 'unwatch']);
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
 * EXEC, DISCARD and UNWATCH are free.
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
  const intervalMs = 1000 / perSecond;
  // The time at which each key's bucket is full again. Two generations approximate an LRU cache.
  let recent = new Map<string | number, number>();
  let older = new Map<string | number, number>();
  return {
    name: 'rate-limit',
    match,
    timeoutMs: maxDelayMs + TIMEOUT_MARGIN_MS,
    onCommand(command, client) {
      const key = EXEMPT.has(command.name) ? null : getKey(client, command);
      if (key === null) return;
      const nowMs = performance.now();
      const fullAtMs = Math.max(nowMs, recent.get(key) ?? older.get(key) ?? 0);
      const delayMs = fullAtMs - nowMs - (burst - 1) * intervalMs;
      const isRejected = delayMs > maxDelayMs;
      recent.set(key, isRejected ? fullAtMs : fullAtMs + intervalMs);
      if (recent.size >= maxKeys) [older, recent] = [recent, new Map<string | number, number>()];
      if (isRejected)
        return { error: `RATELIMIT too many commands; retry in ${Math.ceil(delayMs)} ms` };
      return delayMs > 0 ? delay(delayMs, undefined, { ref: false }) : undefined;
    },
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
