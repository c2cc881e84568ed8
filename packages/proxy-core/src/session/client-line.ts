import { commandName } from '@undermoon/commands';
import type { Session } from './session.ts';

/** What CLIENT LIST shows about one client. */
export interface ClientFacts {
  readonly session: Session;
  /** The client's address, and that of the proxy, as "host:port". */
  readonly address: string;
  readonly localAddress: string;
  readonly ageSeconds: number;
  readonly idleSeconds: number;
  readonly isBlocked: boolean;
  /** How the client tracks keys; null: it does not. */
  readonly tracking: {
    /** The id of the client that gets its invalidations; 0: it gets them itself. */
    readonly redirect: number;
    readonly isBroadcast: boolean;
    readonly isRedirectBroken: boolean;
  } | null;
  /** Whether EXEC will fail, because a watched key may have been changed. */
  readonly isWatchBroken: boolean;
  /** How many bytes of input wait to be executed, and how many bytes of replies wait to be sent. */
  readonly inputBytes: number;
  readonly outputBytes: number;
}

/**
 * The line for one client in CLIENT LIST and CLIENT INFO, without its line end. Fields are named and ordered as in
 * Redis.
 */
export function renderClient(facts: ClientFacts): string {
  const { session, inputBytes, outputBytes } = facts;
  const { subscriptions, transaction, lastCommand } = session;
  const queuedBytes = transaction?.byteLength ?? 0;
  const fields: readonly (readonly [string, string | number])[] = [
    ['id', session.id],
    ['addr', facts.address],
    ['laddr', facts.localAddress],
    ['fd', 0],
    ['name', session.name],
    ['age', facts.ageSeconds],
    ['idle', facts.idleSeconds],
    ['flags', flagsOf(facts)],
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
    ['user', 'default'],
    ['redir', facts.tracking?.redirect ?? -1],
    ['resp', session.protocol],
    ['lib-name', session.libraryName],
    ['lib-ver', session.libraryVersion],
  ];
  return fields.map(([name, value]) => `${name}=${value}`).join(' ');
}

function flagsOf(facts: ClientFacts): string {
  const { session, tracking } = facts;
  const letters: readonly (readonly [boolean, string])[] = [
    [session.isMonitor, 'O'],
    [session.subscriptions !== null, 'P'],
    [session.transaction !== null, 'x'],
    [facts.isBlocked, 'b'],
    [tracking !== null, 't'],
    [tracking?.isRedirectBroken === true, 'R'],
    [tracking?.isBroadcast === true, 'B'],
    [facts.isWatchBroken, 'd'],
    [session.isReadonly, 'r'],
    [session.isNoEvict, 'e'],
    [session.isNoTouch, 'T'],
  ];
  const flags = letters.map(([isSet, letter]) => (isSet ? letter : '')).join('');
  return flags === '' ? 'N' : flags;
}
