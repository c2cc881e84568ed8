import { parseInfo } from '@undermoon/resp';
import { omitEchoedArguments } from '@undermoon/resp/internal';
import { ReplicationError, type ReplicationErrorCode } from './errors.ts';

/** A position in a server's replication history. */
export interface ReplicationPosition {
  /** The 40-character replication ID. */
  readonly id: string;
  /** The offset of the last byte received. */
  readonly offset: number;
  /** The database selected at that offset. If omitted, it is unknown until the next SELECT. */
  readonly database?: number;
}

/** The position at which the server starts the stream. */
export interface ReplicationStart extends ReplicationPosition {
  /**
   * True for a full resync, which starts with a snapshot of the data at `offset`. Otherwise the commands after
   * `offset` follow immediately.
   */
  readonly isSnapshot: boolean;
}

export interface HandshakeOptions {
  readonly username: string | undefined;
  readonly password: string | undefined;
  readonly listeningPort: number | undefined;
  readonly announcedHost: string | undefined;
  readonly announcedVersion: string;
  readonly from: 'snapshot' | 'now' | ReplicationPosition;
  /** Requests a snapshot without keys and functions. Servers before Redis 7 send them anyway. */
  readonly omitsData?: boolean;
}

interface Request {
  readonly args: readonly string[];
  /** Older servers reject some REPLCONF options, which is harmless. */
  readonly mayFail: boolean;
}

/** Builds the commands that a replica sends before PSYNC. They can be pipelined. */
export function buildHandshake(options: HandshakeOptions): readonly Request[] {
  const { username, password, listeningPort, announcedHost, announcedVersion, from } = options;
  const requests: Request[] = [];
  if (password !== undefined) {
    const user = username === undefined ? [] : [username];
    requests.push({ args: ['AUTH', ...user, password], mayFail: false });
  }
  requests.push({ args: ['PING'], mayFail: false });
  const replconf = (...args: string[]): void => {
    requests.push({ args: ['REPLCONF', ...args], mayFail: true });
  };
  if (listeningPort !== undefined) replconf('listening-port', `${listeningPort}`);
  if (announcedHost !== undefined) replconf('ip-address', announcedHost);
  replconf('capa', 'eof', 'capa', 'psync2');
  replconf('version', announcedVersion);
  if (options.omitsData === true) replconf('rdb-filter-only', '');
  if (from === 'now') requests.push({ args: ['INFO', 'replication'], mayFail: false });
  return requests;
}

/** Builds the PSYNC command that resumes after `position`, or requests a full resync if it is `null`. */
export function buildPsync(position: ReplicationPosition | null): readonly string[] {
  return position === null
    ? ['PSYNC', '?', '-1']
    : ['PSYNC', position.id, `${position.offset + 1}`];
}

/** Extracts the server's current position from an INFO replication reply. */
export function parseCurrentPosition(info: string): ReplicationPosition {
  const fields = parseInfo(info);
  const field = (name: string): string => fields.get(name) ?? '';
  const offset = parseOffset(field('master_repl_offset'));
  const id = field('master_replid');
  if (offset === null || !isReplicationId(id)) {
    throw new ReplicationError('MALFORMED', 'INFO replication lacks the replication ID or offset');
  }
  if (field('repl_backlog_active') !== '1') {
    const reason =
      'the server has no replication backlog; it creates one when the first replica connects';
    throw new ReplicationError('NO_BACKLOG', reason);
  }
  return { id, offset };
}

/** Parses the reply to PSYNC, given without its line terminator. */
export function parseStart(line: string, requested: ReplicationPosition | null): ReplicationStart {
  const [status = '', id = requested?.id ?? '', offsetText = ''] = line.split(' ');
  if (status === '+FULLRESYNC') {
    const offset = parseOffset(offsetText);
    if (offset !== null && isReplicationId(id)) return { id, offset, isSnapshot: true };
  }
  if (status === '+CONTINUE' && requested !== null && isReplicationId(id)) {
    return { ...requested, id, isSnapshot: false };
  }
  throw new ReplicationError('MALFORMED', `unexpected reply to PSYNC: ${quoted(line)}`);
}

/** The framing of a snapshot: a known length, or an EOF mark announced in advance. */
export type SnapshotFrame = { readonly length: number } | { readonly mark: string };

const MARK = /^\$EOF:(.{40})$/s;
const LENGTH = /^\$(\d{1,15})$/;

/** Parses the line that precedes a snapshot, given without its line terminator. */
export function parseFrame(line: string): SnapshotFrame {
  const mark = MARK.exec(line)?.[1];
  if (mark !== undefined) return { mark };
  const length = LENGTH.exec(line)?.[1];
  if (length !== undefined) return { length: Number(length) };
  throw new ReplicationError('MALFORMED', `the server sent ${quoted(line)} before its snapshot`);
}

const CODES: Readonly<Record<string, ReplicationErrorCode>> = {
  BUSY: 'BUSY',
  LOADING: 'LOADING',
  NOMASTERLINK: 'NO_MASTER_LINK',
  MASTERDOWN: 'NO_MASTER_LINK',
  MISCONF: 'MISCONF',
  NOAUTH: 'UNAUTHORIZED',
  NOPERM: 'UNAUTHORIZED',
  WRONGPASS: 'UNAUTHORIZED',
};

/** Converts an error reply, given without its leading "-", to a `ReplicationError`. */
export function parseErrorReply(reply: string): ReplicationError {
  const prefix = /^\w*/.exec(reply)?.[0] ?? '';
  // Before Redis 6.2, a wrong password had no dedicated error prefix.
  const isPassword = reply.startsWith('ERR invalid password');
  const code = isPassword ? 'UNAUTHORIZED' : (CODES[prefix] ?? 'REFUSED');
  return new ReplicationError(code, `the server replied ${quoted(omitEchoedArguments(reply))}`);
}

export function isReplicationId(text: string): boolean {
  return /^[0-9a-zA-Z]{40}$/.test(text);
}

function parseOffset(text: string): number | null {
  const offset = Number(text);
  return /^\d{1,16}$/.test(text) && Number.isSafeInteger(offset) ? offset : null;
}

/** Truncates and escapes server output for use in an error message. */
function quoted(text: string): string {
  return JSON.stringify(text.length > 200 ? `${text.slice(0, 200)}…` : text);
}
