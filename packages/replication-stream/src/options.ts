import type { ConnectionOptions } from 'node:tls';
import { findUnknownOption } from '@undermoon/runtime';
import { invalidOption } from './core/errors.ts';
import type { ReplicationPosition } from './core/handshake.ts';
import type {
  ReplicationHandlers,
  ReplicationLimits,
  SessionOptions,
} from './core/session-options.ts';

/** Options for `openReplicationStream`. All of them are optional. */
export interface ReplicationStreamOptions extends ReplicationHandlers {
  /** Defaults to 127.0.0.1. */
  readonly host?: string;
  /** Defaults to 6379. */
  readonly port?: number;
  /** Path of a Unix socket, used instead of `host` and `port`. */
  readonly path?: string;
  /** Enables TLS with these `tls.connect` options. `{}` is enough for a publicly trusted certificate. */
  readonly tls?: ConnectionOptions;
  /** ACL user name. Requires `password`. */
  readonly username?: string;
  readonly password?: string;
  /**
   * The starting point. `snapshot` (the default) starts with all existing data. `now` streams only new writes,
   * which avoids a snapshot but requires a replication backlog. A position resumes an earlier stream.
   */
  readonly from?: 'snapshot' | 'now' | ReplicationPosition;
  /**
   * Falls back to a snapshot if the server cannot resume from the requested position. If false, the stream ends
   * with HISTORY_LOST instead. Defaults to `true`, except with `from: 'now'`.
   */
  readonly acceptSnapshot?: boolean;
  /**
   * Passes a command that would need a buffer over `limits.commandBytesMax` only to `onBytes`, as it arrives, instead
   * of ending the stream. Defaults to `false`.
   */
  readonly skipLargeCommands?: boolean;
  /**
   * `received` acknowledges each command once its handler has returned, like a real replica. `manual` (the default)
   * acknowledges only the offsets passed to `acknowledge`, so WAIT does not count this reader otherwise.
   */
  readonly acknowledge?: 'received' | 'manual';
  /** The port and host that the server reports for this replica in INFO and ROLE. */
  readonly listeningPort?: number;
  readonly announcedHost?: string;
  /**
   * The Valkey version that this replica announces. Valkey writes a snapshot that this version can read. With
   * `8.0.0` the payloads also suit Redis 7.2, unless a hash has expiring fields. Defaults to 9.1.0.
   */
  readonly announcedVersion?: string;
  readonly limits?: Partial<ReplicationLimits>;
  /** Defaults to 10,000. */
  readonly connectTimeoutMs?: number;
  /** Maximum time until the snapshot or stream starts. The server may have to save first. Defaults to one hour. */
  readonly startTimeoutMs?: number;
  /**
   * Maximum time without data while the stream is not paused. Servers ping every 10 s by default. Defaults to
   * 60,000.
   */
  readonly idleTimeoutMs?: number;
  /** Interval between acknowledgements sent to the server. Defaults to 1,000. */
  readonly heartbeatMs?: number;
}

/** Options with defaults applied. */
export interface ResolvedOptions extends SessionOptions {
  readonly target: { readonly host: string; readonly port: number } | { readonly path: string };
  readonly tls: ConnectionOptions | undefined;
  readonly connectTimeoutMs: number;
  readonly startTimeoutMs: number;
  readonly idleTimeoutMs: number;
  readonly heartbeatMs: number;
}

const MIB = 1024 * 1024;
/** The maximum size of a single buffer. */
const BUFFER_BYTES_MAX = 2 ** 31 - 1;

const OPTION_NAMES = {
  host: 0,
  port: 0,
  path: 0,
  tls: 0,
  username: 0,
  password: 0,
  from: 0,
  acceptSnapshot: 0,
  skipLargeCommands: 0,
  acknowledge: 0,
  listeningPort: 0,
  announcedHost: 0,
  announcedVersion: 0,
  limits: 0,
  connectTimeoutMs: 0,
  startTimeoutMs: 0,
  idleTimeoutMs: 0,
  heartbeatMs: 0,
  onStart: 0,
  onField: 0,
  onDatabase: 0,
  onFunction: 0,
  onEntry: 0,
  onPart: 0,
  onSnapshotEnd: 0,
  onCommand: 0,
  onBytes: 0,
} satisfies Record<keyof ReplicationStreamOptions, 0>;

export function rejectUnknownOptions(options: object, known: object, path?: string): void {
  const message = findUnknownOption(options, Object.keys(known), path);
  if (message !== null) throw invalidOption(message);
}

/** Applies defaults. Throws INVALID_OPTION with the name of the invalid option. */
export function resolveOptions(options: ReplicationStreamOptions): ResolvedOptions {
  rejectUnknownOptions(options, OPTION_NAMES);
  const { host = '127.0.0.1', port = 6379, path, limits = {}, from = 'snapshot' } = options;
  const resolved: ResolvedOptions = {
    ...options,
    target: path === undefined ? { host, port } : { path },
    tls: options.tls,
    username: options.username,
    password: options.password,
    from,
    acceptSnapshot: options.acceptSnapshot ?? from !== 'now',
    skipLargeCommands: options.skipLargeCommands ?? false,
    acknowledge: options.acknowledge ?? 'manual',
    listeningPort: options.listeningPort,
    announcedHost: options.announcedHost,
    announcedVersion: options.announcedVersion ?? '9.1.0',
    limits: {
      stringBytesMax: limits.stringBytesMax ?? 4096 * MIB,
      textBytesMax: limits.textBytesMax ?? 64 * MIB,
      wholeValueBytesMax: limits.wholeValueBytesMax ?? (options.onPart ? MIB : 512 * MIB),
      commandBytesMax: limits.commandBytesMax ?? 1024 * MIB,
    },
    connectTimeoutMs: options.connectTimeoutMs ?? 10_000,
    startTimeoutMs: options.startTimeoutMs ?? 3_600_000,
    idleTimeoutMs: options.idleTimeoutMs ?? 60_000,
    heartbeatMs: options.heartbeatMs ?? 1000,
  };
  rejectUnknownOptions(limits, resolved.limits, 'limits');
  if (resolved.username !== undefined && resolved.password === undefined) {
    throw invalidOption('username needs a password');
  }
  const { connectTimeoutMs, startTimeoutMs, idleTimeoutMs, heartbeatMs } = resolved;
  checkNumbers({ connectTimeoutMs, startTimeoutMs, idleTimeoutMs, heartbeatMs }, 2 ** 31 - 1);
  const { stringBytesMax, ...bufferLimits } = resolved.limits;
  checkNumbers({ stringBytesMax }, Number.MAX_SAFE_INTEGER);
  checkNumbers(bufferLimits, BUFFER_BYTES_MAX);
  return resolved;
}

function checkNumbers(numbers: Readonly<Record<string, number>>, max: number): void {
  for (const [name, value] of Object.entries(numbers)) {
    if (Number.isInteger(value) && value >= 1 && value <= max) continue;
    throw invalidOption(`${name} must be an integer from 1 to ${max}, not ${value}`);
  }
}
