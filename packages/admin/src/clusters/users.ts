import { hash } from 'node:crypto';

import { BrokerClientError, type ProxyUserStatus } from '@undermoon/broker-api/client';
import type { ClusterName, ClusterUser } from '@undermoon/cluster-meta';

import { sleep, throwIfAborted } from '../abort.ts';
import {
  checkNonNegative,
  invalidArgument,
  runOperation,
  toClusterName,
  type ClusterOptions,
  type Context,
} from '../context.ts';

const DEFAULT_TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 50;
/**
 * Consecutive polls that a proxy must miss before it is no longer awaited. A healthy one can miss one per concurrent
 * change, because it delays its reply for most of the broker's timeout while spares copy the users.
 */
const UNREACHABLE_POLLS_MIN = 5;

/** Options of an operation on one ACL user. */
export interface UserOptions extends ClusterOptions {
  /** The user's name. */
  readonly user: string;
  /** Maximum time to wait for the proxies to enforce the change. Default: 10,000. */
  readonly timeoutMs?: number | undefined;
}

/** Options of `setUser`. */
export interface SetUserOptions extends UserOptions {
  /**
   * Rules of `ACL SETUSER`, one per element, which apply on top of the user's current ones. Passwords (`>password`,
   * `<password`) are hashed before they are sent.
   */
  readonly rules: readonly string[];
  /** Per proxy; 0 means no limit. Default: unchanged. */
  readonly maxConnections?: number | undefined;
  /** Per proxy; 0 means no limit. Default: unchanged. */
  readonly maxCommandsPerSecond?: number | undefined;
}

/** The result of a change that the broker has stored. */
export interface UserChangeResult {
  /** The proxies that do not enforce the change, or `null` if the broker stopped responding before that was known. */
  readonly pending: readonly ProxyUserStatus[] | null;
}

/**
 * Creates or changes an ACL user, and waits until every reachable proxy of the cluster enforces the change. See
 * `BrokerClient.setUser` for the errors, and for the first change to `default`.
 */
export function setUser(
  options: SetUserOptions,
): Promise<UserChangeResult & { readonly user: ClusterUser }> {
  return runOperation(
    options,
    ['cluster', 'user', 'rules', 'maxConnections', 'maxCommandsPerSecond', 'timeoutMs'],
    async (context) => {
      const name = checkOptions(options);
      const { maxConnections, maxCommandsPerSecond } = options;
      const update = {
        rules: options.rules.map(hashPasswordRule),
        maxConnections,
        maxCommandsPerSecond,
      };
      const { version, user } = await context.broker.setUser(name, options.user, update);
      return { user, pending: await waitForProxies(context, name, version, options.timeoutMs) };
    },
  );
}

/**
 * Deletes an ACL user, and waits until every reachable proxy of the cluster enforces the change. Deleting `default`
 * returns it to the proxies' `password` and all permissions.
 */
export function deleteUser(options: UserOptions): Promise<UserChangeResult> {
  return runOperation(options, ['cluster', 'user', 'timeoutMs'], async (context) => {
    const name = checkOptions(options);
    const { version } = await context.broker.deleteUser(name, options.user);
    return { pending: await waitForProxies(context, name, version, options.timeoutMs) };
  });
}

function checkOptions({ cluster, user, timeoutMs }: UserOptions): ClusterName {
  checkNonNegative('timeoutMs', timeoutMs);
  // These cannot be segments of a URL path.
  if (/^\.{0,2}$/.test(user)) throw invalidArgument('user', 'a user name', user);
  return toClusterName(cluster);
}

function hashPasswordRule(rule: string): string {
  if (!/^[<>]/.test(rule)) return rule;
  return `${rule.startsWith('>') ? '#' : '!'}${hash('sha256', rule.slice(1))}`;
}

async function waitForProxies(
  { broker, signal }: Context,
  name: ClusterName,
  version: number,
  timeoutMs = DEFAULT_TIMEOUT_MS,
): Promise<UserChangeResult['pending']> {
  const endAt = performance.now() + timeoutMs;
  let pending: UserChangeResult['pending'] = null;
  let missedPolls = new Map<string, number>();
  for (;;) {
    try {
      const status = await broker.userStatus(name);
      // A follower may not have the change yet.
      if (status.version >= version)
        pending = status.proxies.filter(({ state }) => state !== 'current');
    } catch (error) {
      if (!(error instanceof BrokerClientError)) throw error;
    }
    missedPolls = new Map(
      pending
        ?.filter(({ state }) => state === 'unreachable')
        .map(({ address }) => [address, (missedPolls.get(address) ?? 0) + 1]),
    );
    const isAwaited = ({ address, state }: ProxyUserStatus): boolean =>
      state === 'behind' || (missedPolls.get(address) ?? Infinity) < UNREACHABLE_POLLS_MIN;
    const isDone = pending !== null && !pending.some(isAwaited);
    if (isDone || performance.now() >= endAt) return pending;
    await sleep(POLL_INTERVAL_MS, signal);
    throwIfAborted(signal);
  }
}
