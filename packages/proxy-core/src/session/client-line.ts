import { commandName } from '@undermoon/commands';
import { DEFAULT_USER } from '../auth/user-table.ts';
import type { Session } from './session.ts';

/** The data that CLIENT LIST shows for one client. */
export interface ClientInfo {
  readonly session: Session;
  /** The remote and local addresses of the connection, as "host:port". */
  readonly address: string;
  readonly localAddress: string;
  readonly ageSeconds: number;
  readonly idleSeconds: number;
  /** Shown as the flag `b`, for a client that waits in a command such as BLPOP or for CLIENT PAUSE. */
  readonly isBlocked: boolean;
  /** The CLIENT TRACKING state, or `null` if tracking is off. */
  readonly tracking: {
    /** The id of the client that receives the invalidations, or 0 if they are not redirected. */
    readonly redirect: number;
    readonly isBroadcast: boolean;
    /** Set if the client that receives the invalidations has disconnected. */
    readonly isRedirectBroken: boolean;
  } | null;
  /** Set if a watched key may have changed, so EXEC will fail. */
  readonly isWatchBroken: boolean;
  /** Bytes of unprocessed input and of unsent replies. */
  readonly inputBytes: number;
  readonly outputBytes: number;
}

/** Renders one line of CLIENT LIST or CLIENT INFO, without the line terminator. Field names and order match Redis. */
export function renderClient(info: ClientInfo): string {
  const { session, inputBytes, outputBytes } = info;
  const { subscriptions, transaction, lastCommand } = session;
  const queuedBytes = transaction?.byteLength ?? 0;
  // Fields that describe the internals of Redis, such as `fd` and `rbs`, are always 0.
  const fields: readonly (readonly [string, string | number])[] = [
    ['id', session.id],
    ['addr', info.address],
    ['laddr', info.localAddress],
    ['fd', 0],
    ['name', session.details.name],
    ['age', info.ageSeconds],
    ['idle', info.idleSeconds],
    ['flags', formatFlags(info)],
    ['db', session.database],
    ['sub', subscriptions?.channel.size ?? 0],
    ['psub', subscriptions?.pattern.size ?? 0],
    ['ssub', subscriptions?.shard.size ?? 0],
    ['multi', transaction?.count ?? -1],
    ['qbuf', inputBytes],
    ['qbuf-free', 0],
    ['argv-mem', 0],
    ['multi-mem', queuedBytes],
    ['rbs', 0],
    ['rbp', 0],
    ['obl', 0],
    ['oll', outputBytes > 0 ? 1 : 0],
    ['omem', outputBytes],
    ['tot-mem', inputBytes + outputBytes + queuedBytes],
    ['events', outputBytes > 0 ? 'rw' : 'r'],
    ['cmd', lastCommand < 0 ? 'NULL' : commandName(lastCommand)],
    ['user', session.principal.user ?? DEFAULT_USER],
    ['redir', info.tracking?.redirect ?? -1],
    ['resp', session.protocol],
    ['lib-name', session.details.libraryName],
    ['lib-ver', session.details.libraryVersion],
  ];
  return fields.map(([name, value]) => `${name}=${value}`).join(' ');
}

/** Returns the letters of the `flags` field. */
export function formatFlags(info: ClientInfo): string {
  const { session, tracking } = info;
  const letters: readonly (readonly [boolean, string])[] = [
    [session.isMonitor, 'O'],
    [session.subscriptions !== null, 'P'],
    [session.transaction !== null, 'x'],
    [info.isBlocked, 'b'],
    [tracking !== null, 't'],
    [tracking?.isRedirectBroken === true, 'R'],
    [tracking?.isBroadcast === true, 'B'],
    [info.isWatchBroken, 'd'],
    [session.isReadonly, 'r'],
    [session.details.isNoEvict, 'e'],
  ];
  const flags = letters.map(([isSet, letter]) => (isSet ? letter : '')).join('');
  return flags === '' ? 'N' : flags;
}
