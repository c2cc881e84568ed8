import { ReplicationError, type ReplicationErrorCode } from './errors.ts';

/** A place in a server's replication history. */
export interface ReplicationPosition {
  /** The replication id: 40 characters that name the history. */
  readonly id: string;
  /** The offset of the last byte that is known. */
  readonly offset: number;
  /** The database that the stream was about there; when left out, it is unknown until the server names one. */
  readonly database?: number;
}

/** How the server lets its stream begin. */
export interface ReplicationStart extends ReplicationPosition {
  /** Whether a snapshot comes first: the data at `offset`. Otherwise the commands after `offset` come at once. */
  readonly isSnapshot: boolean;
}

export interface HandshakeOptions {
  readonly username: string | undefined;
  readonly password: string | undefined;
  readonly listeningPort: number | undefined;
  readonly announcedHost: string | undefined;
  readonly announcedVersion: string;
  readonly from: 'snapshot' | 'now' | ReplicationPosition;
}

interface Request {
  readonly words: readonly string[];
  /** Older servers do not know all that a replica says about itself, and need not. */
  readonly mayFail: boolean;
}

/** What a replica says before it asks for the stream. All may be sent at once; the replies come in this order. */
export function greeting(options: HandshakeOptions): readonly Request[] {
  const { username, password, listeningPort, announcedHost, announcedVersion, from } = options;
  const requests: Request[] = [];
  if (password !== undefined) {
    const user = username === undefined ? [] : [username];
    requests.push({ words: ['AUTH', ...user, password], mayFail: false });
  }
  requests.push({ words: ['PING'], mayFail: false });
  const tell = (...words: string[]): void => {
    requests.push({ words: ['REPLCONF', ...words], mayFail: true });
  };
  if (listeningPort !== undefined) tell('listening-port', `${listeningPort}`);
  if (announcedHost !== undefined) tell('ip-address', announcedHost);
  tell('capa', 'eof', 'capa', 'psync2');
  tell('version', announcedVersion);
  if (from === 'now') requests.push({ words: ['INFO', 'replication'], mayFail: false });
  return requests;
}

/** The request for the stream from a place on, or for a snapshot (null). */
export function psync(position: ReplicationPosition | null): readonly string[] {
  return position === null
    ? ['PSYNC', '?', '-1']
    : ['PSYNC', position.id, `${position.offset + 1}`];
}

/** Out of the answer to INFO replication: where the server's stream is now. */
export function currentPosition(info: string): ReplicationPosition {
  const field = (name: string): string =>
    new RegExp(`^${name}:(.*?)\\r?$`, 'm').exec(info)?.[1] ?? '';
  const offset = parseOffset(field('master_repl_offset'));
  const id = field('master_replid');
  if (offset === null || !isReplicationId(id)) {
    throw new ReplicationError('MALFORMED', 'INFO replication names no replication id and offset');
  }
  if (field('repl_backlog_active') !== '1') {
    const reason = 'the server keeps no backlog: it does so once a replica has been attached to it';
    throw new ReplicationError('NO_BACKLOG', reason);
  }
  return { id, offset };
}

/** What the server answered to PSYNC, without its line end. */
export function parseStart(line: string, asked: ReplicationPosition | null): ReplicationStart {
  const [word = '', id = asked?.id ?? '', offsetText = ''] = line.split(' ');
  if (word === '+FULLRESYNC') {
    const offset = parseOffset(offsetText);
    if (offset !== null && isReplicationId(id)) return { id, offset, isSnapshot: true };
  }
  if (word === '+CONTINUE' && asked !== null && isReplicationId(id)) {
    return { ...asked, id, isSnapshot: false };
  }
  throw new ReplicationError('MALFORMED', `the server answered ${quoted(line)} to PSYNC`);
}

/** How a snapshot ends: after so many bytes, or with a mark that was announced before it. */
export type SnapshotFrame = { readonly length: number } | { readonly mark: string };

const MARK = /^\$EOF:(.{40})$/s;
const LENGTH = /^\$(\d{1,15})$/;

/** The line before a snapshot, without its line end. */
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

/** The error for an error reply, without the "-" before it. */
export function refusalOf(reply: string): ReplicationError {
  const prefix = /^\w*/.exec(reply)?.[0] ?? '';
  // Before Redis 6.2, a wrong password had no prefix of its own.
  const isPassword = reply.startsWith('ERR invalid password');
  const code = isPassword ? 'UNAUTHORIZED' : (CODES[prefix] ?? 'REFUSED');
  return new ReplicationError(code, `the server answered ${quoted(reply)}`);
}

function isReplicationId(text: string): boolean {
  return /^[0-9a-zA-Z]{40}$/.test(text);
}

function parseOffset(text: string): number | null {
  const offset = Number(text);
  return /^\d{1,16}$/.test(text) && Number.isSafeInteger(offset) ? offset : null;
}

/** What the server wrote, fit for a message: short, and without bytes that would garble a log. */
function quoted(text: string): string {
  return JSON.stringify(text.length > 200 ? `${text.slice(0, 200)}…` : text);
}
