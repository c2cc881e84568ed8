// Combines concurrent changes of users and Redis settings, so that they need one round trip to the broker (group
// commit).
import {
  applyUserChange,
  type ClusterUser,
  diffUsers,
  mergeRedisSetting,
  type RedisSettings,
} from '@undermoon/cluster-meta';
import { err, type Outcome } from '@undermoon/runtime';

/**
 * Computes the new users from the stored ones, which include `default` only if it has been set. It is called again
 * if another proxy changes the users first, and only the last call counts.
 */
export type UserEdit = (users: readonly ClusterUser[]) => Outcome<readonly ClusterUser[], string>;

/** The result of a change. A failure is the error reply `-<code> <message>`. */
export type UserOutcome = Outcome<void, string>;

/** One command's change: an edit of the users, and any Redis settings to store with it. */
export interface Change {
  readonly edit: UserEdit;
  /** The values of CONFIG SET by parameter name, or `undefined` if only users change. */
  readonly redis: RedisSettings | undefined;
}

export interface ChangeBatch<T> {
  readonly accepted: T[];
  /** The invalid changes, which have no effect on the others. */
  readonly rejected: (readonly [T, UserOutcome])[];
  /** The users after all accepted changes. */
  users: readonly ClusterUser[];
  /** The combined settings of the accepted changes, or `undefined` if they have none. */
  redis: RedisSettings | undefined;
}

/** Limits how long planning blocks the control loop. */
const CHANGES_MAX = 256;
/** A batch ends once its rules have this length, because every heartbeat repeats it and the broker limits requests. */
const RULES_LENGTH_MAX = 65_536;

/** Applies a prefix of `changes` to `users`, in order. It takes at least one; the rest belong to a later batch. */
export function planBatch<T extends Change>(
  users: readonly ClusterUser[],
  changes: readonly T[],
): ChangeBatch<T> {
  const batch: ChangeBatch<T> = { accepted: [], rejected: [], users, redis: undefined };
  const removed = new Set<string>();
  let rulesLength = 0;
  for (const change of changes.slice(0, CHANGES_MAX)) {
    const edited = change.edit(batch.users);
    if (!edited.ok) {
      batch.rejected.push([change, edited]);
      continue;
    }
    const { set, remove } = diffUsers(batch.users, edited.value);
    // A user that this batch deletes is created again only in the next. Its clients are disconnected only if the
    // proxies see the user disappear.
    if (set.some(({ name }) => removed.has(name))) break;
    // Fails if the result exceeds one of the `USER_LIMITS`.
    const applied = applyUserChange(batch.users, { set, remove });
    if (!applied.ok) {
      batch.rejected.push([change, err('ERR', applied.message)]);
      continue;
    }
    batch.accepted.push(change);
    batch.users = applied.value;
    // A later value wins, but one for `client-output-buffer-limit` keeps the client classes that it omits.
    for (const [name, value] of Object.entries(change.redis ?? {}))
      batch.redis = { ...batch.redis, [name]: mergeRedisSetting(name, batch.redis?.[name], value) };
    for (const name of remove) removed.add(name);
    for (const { rules } of set) rulesLength += rules.length;
    if (rulesLength >= RULES_LENGTH_MAX) break;
  }
  return batch;
}
