import { parseRedisUrl } from '@undermoon/runtime';
import type { ChangePosition } from './core/change.ts';
import { invalidOption } from './core/errors.ts';
import { isReplicationId } from './core/handshake.ts';
import {
  rejectUnknownOptions,
  resolveOptions,
  type ReplicationStreamOptions,
  type ResolvedOptions,
} from './options.ts';

/** Options of {@link readChanges}. `username` and `password` apply to URLs that have none. */
export interface ChangeFeedOptions extends Pick<
  ReplicationStreamOptions,
  | 'username'
  | 'password'
  | 'tls'
  | 'limits'
  | 'announcedVersion'
  | 'connectTimeoutMs'
  | 'startTimeoutMs'
  | 'idleTimeoutMs'
> {
  /**
   * `snapshot` (the default, also for `null`) starts with all existing data. `now` starts with the writes after the
   * first `ready`. A position continues an earlier feed.
   */
  readonly from?: 'snapshot' | 'now' | ChangePosition | null | undefined;
  /**
   * If no partial resync is possible, `true` yields a `snapshot` change and all data, and `false` throws
   * HISTORY_LOST. Defaults to `true`, except with `from: 'now'`.
   */
  readonly acceptSnapshot?: boolean | undefined;
  /** Ends the iteration without an error, like `break`. */
  readonly signal?: AbortSignal | undefined;
}

/** The validated arguments of `readChanges`. */
export interface FeedSettings {
  readonly servers: readonly ResolvedOptions[];
  readonly from: 'snapshot' | 'now' | ChangePosition;
  readonly acceptSnapshot: boolean;
}

/** After a diskless snapshot, the server may hold back writes until the second acknowledgement. */
const HEARTBEAT_MS = 200;

const OPTION_NAMES = {
  username: 0,
  password: 0,
  tls: 0,
  limits: 0,
  announcedVersion: 0,
  connectTimeoutMs: 0,
  startTimeoutMs: 0,
  idleTimeoutMs: 0,
  from: 0,
  acceptSnapshot: 0,
  signal: 0,
} satisfies Record<keyof ChangeFeedOptions, 0>;

export function parseFeedSettings(
  urls: readonly (string | URL)[],
  options: ChangeFeedOptions,
): FeedSettings {
  rejectUnknownOptions(options, OPTION_NAMES);
  const { from: start, acceptSnapshot = start !== 'now', signal: _, ...shared } = options;
  const from = start ?? 'snapshot';
  if (from !== 'snapshot' && from !== 'now' && !isPosition(from)) {
    throw invalidOption('from must be "snapshot", "now" or the position of an earlier change');
  }
  if (urls.length === 0) throw invalidOption('at least one URL is required');
  const servers = urls.map((url) =>
    resolveOptions({ heartbeatMs: HEARTBEAT_MS, ...shared, ...parseUrl(String(url), shared) }),
  );
  return { servers, from, acceptSnapshot };
}

function isPosition({ id, offset, database }: ChangePosition): boolean {
  return isReplicationId(id) && [offset, database].every((n) => Number.isSafeInteger(n) && n >= 0);
}

/** Errors never quote the URL, because it may contain a password. */
function parseUrl(text: string, { tls }: ChangeFeedOptions): ReplicationStreamOptions {
  const url = parseRedisUrl(text);
  if (!url.ok) throw invalidOption(`invalid URL: ${url.message}`);
  const { usesTls, host, port, username, password, database, masterName } = url.value;
  if (masterName !== null) throw invalidOption('list the master and its replicas, not a Sentinel');
  if (database)
    throw invalidOption('a feed covers all databases: remove the database from the URL');
  if (tls !== undefined && !usesTls) throw invalidOption('the tls option requires a rediss:// URL');
  return {
    host: host.replace(/^\[|\]$/g, ''),
    port: port ?? 6379,
    ...(usesTls && { tls: tls ?? {} }),
    ...(username !== null && { username }),
    ...(password !== null && { password }),
  };
}
