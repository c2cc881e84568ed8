import { Buffer } from 'node:buffer';
import { err, ok, type Outcome } from '@undermoon/runtime';
import type { ClusterName } from './cluster-name.ts';
import type { Epoch } from './epoch.ts';
import type { RedisSettings } from './redis-settings.ts';

/** An ACL user of a cluster. */
export interface ClusterUser {
  readonly name: string;
  /** The canonical text that `ACL LIST` prints after the name. It contains password hashes, never passwords. */
  readonly rules: string;
  /** Maximum number of connections per proxy, or 0 for no limit. */
  readonly maxConnections: number;
  /** Maximum number of commands per second and proxy, or 0 for no limit. */
  readonly maxCommandsPerSecond: number;
}

/** The ACL users of a cluster. Without a user named `default`, the proxies derive that user from their `password`. */
export interface UserSet {
  /** Increases with every change. A proxy's request takes effect only if it names the current version. */
  readonly version: number;
  /** The IDs of the last few requests that were applied. They are how a proxy recognizes the broker's confirmation. */
  readonly requestIds: readonly string[];
  /** Sorted by name. */
  readonly users: readonly ClusterUser[];
}

/**
 * The users in a broker's document. `redacted` means that the cluster has users, but the caller may not read them.
 * Such a document must never be pushed or restored. `undefined` means that no user was ever set.
 */
export type DocumentUsers = UserSet | 'redacted' | undefined;

/** The users of a new cluster. */
export const NO_USERS: UserSet = { version: 0, requestIds: [], users: [] };

/** Limits on the users of one cluster. Sizes are in bytes of UTF-8. */
export const USER_LIMITS = {
  usersMax: 1000,
  nameBytesMax: 128,
  rulesBytesMax: 32_768,
  /** The names and rules of all users together. */
  totalBytesMax: 262_144,
  /** The length of `UserSet.requestIds`. */
  requestIdsMax: 32,
} as const;

/** A change to a list of users. */
export interface UserChange {
  /** The users to add or replace. */
  readonly set: readonly ClusterUser[];
  /** The names of the users to delete. */
  readonly remove: readonly string[];
}

/** A proxy's request to change the users of its cluster. Coordinators relay it to the broker unchanged. */
export interface UserRequest extends UserChange {
  /** Unique across all proxies and their restarts. */
  readonly id: string;
  readonly cluster: ClusterName;
  /** The version of the users that the change is based on. */
  readonly version: number;
  /** The broker ignores the request after this time, in Unix seconds. */
  readonly expiresAt: number;
  /** Redis settings to store in the cluster's configuration, from `CONFIG SET`. They share the users' version. */
  readonly redis?: RedisSettings | undefined;
}

/** A proxy's reply to `UMCTL INFOUSERS`. It contains no secrets. */
export interface UsersInfo {
  /** The cluster whose users the proxy enforces, or `null` if it has received none. */
  readonly cluster: ClusterName | null;
  /** The epoch of the metadata that carried them, or 0. */
  readonly epoch: Epoch;
  readonly version: number;
  readonly hasControlPassword: boolean;
}

/** Applies a change and sorts the result by name. Fails if it exceeds one of the `USER_LIMITS`. */
export function applyUserChange(
  current: readonly ClusterUser[],
  { set, remove }: UserChange,
): Outcome<readonly ClusterUser[], 'USER_LIMIT_EXCEEDED'> {
  const byName = new Map(current.map((user) => [user.name, user]));
  // The spread keeps the fields of a newer release.
  for (const user of set) byName.set(user.name, { ...byName.get(user.name), ...user });
  for (const name of remove) byName.delete(name);
  const users = [...byName.values()].toSorted((one, other) => (one.name < other.name ? -1 : 1));
  const excess = findExceededLimit(users);
  return excess === null ? ok(users) : err('USER_LIMIT_EXCEEDED', excess);
}

/** Returns the change that turns one list of users into another. */
export function diffUsers(
  before: readonly ClusterUser[],
  after: readonly ClusterUser[],
): UserChange {
  const previous = new Map(before.map((user) => [user.name, user]));
  const kept = new Set(after.map(({ name }) => name));
  return {
    set: after.filter((user) => !isSameUser(user, previous.get(user.name) ?? null)),
    remove: [...previous.keys()].filter((name) => !kept.has(name)),
  };
}

/** Compares two users by value. `null` stands for a user that does not exist. */
export function isSameUser(one: ClusterUser | null, other: ClusterUser | null): boolean {
  return (
    one?.name === other?.name &&
    one?.rules === other?.rules &&
    one?.maxConnections === other?.maxConnections &&
    one?.maxCommandsPerSecond === other?.maxCommandsPerSecond
  );
}

/** Describes the first of the `USER_LIMITS` that the users exceed, or returns `null`. */
export function findExceededLimit(users: readonly ClusterUser[]): string | null {
  const { usersMax, nameBytesMax, rulesBytesMax, totalBytesMax } = USER_LIMITS;
  if (users.length > usersMax) return `a cluster can have at most ${usersMax} users`;
  let totalBytes = 0;
  for (const { name, rules } of users) {
    const [nameBytes, rulesBytes] = [Buffer.byteLength(name), Buffer.byteLength(rules)];
    if (nameBytes > nameBytesMax) return `a user name can have at most ${nameBytesMax} bytes`;
    if (rulesBytes > rulesBytesMax)
      return `the rules of a user can have at most ${rulesBytesMax} bytes`;
    totalBytes += nameBytes + rulesBytes;
  }
  return totalBytes > totalBytesMax
    ? `the users of a cluster can have at most ${totalBytesMax} bytes of names and rules`
    : null;
}
