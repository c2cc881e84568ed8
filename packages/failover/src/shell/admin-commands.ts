// The coordinator's admin commands, with the reply texts of undermoon 0.6.2. `CONFIG GET` returns one bulk string
// instead of an array as in Redis, because the Kubernetes operator expects that.

import { parseBrokerAddress } from '@undermoon/broker-api/client';
import { isUtf8 } from 'node:buffer';
import type { RespWriter } from '@undermoon/resp';
import type { Millis } from '@undermoon/runtime';
import type { Secret } from '@undermoon/runtime/node';
import type { CoordinatorStatus, BlockedProxy } from '../core/status.ts';

/** The coordinator state that the commands read and change. */
export interface AdminContext {
  readonly version: string;
  /** The password of the port, or `null` if it needs no login. */
  readonly password: Secret | null;
  brokers(): readonly string[];
  setBrokers(brokers: readonly string[]): void;
  reporterId(): string;
  status(): CoordinatorStatus;
  uptimeMs(): number;
  sessions(): readonly AdminSessionInfo[];
}

/** One open connection. */
export interface AdminSessionInfo {
  readonly id: number;
  readonly peer: string;
  readonly startedAt: Millis;
}

/** The connection that sent a command. */
export interface AdminCaller {
  readonly sessionId: number;
  readonly reply: RespWriter;
  isAuthenticated: boolean;
  readonly onLogin: () => void;
  readonly onFailedLogin: () => void;
}

const OPEN_COMMANDS: ReadonlySet<string> = new Set(['AUTH', 'PING', 'QUIT']);
const BROKERS_MAX = 64;
/** Maximum number of blocked proxies listed in INFO. */
const BLOCKED_LINES_MAX = 100;

/** Handles one command. Returns false if the connection must be closed after the reply. */
export function handleCommand(
  argv: readonly Buffer[],
  context: AdminContext,
  caller: AdminCaller,
): boolean {
  const { reply } = caller;
  const [name = '', ...args] = argv.map((arg) => arg.toString());
  if (!caller.isAuthenticated && !OPEN_COMMANDS.has(name.toUpperCase())) {
    reply.error('NOAUTH Authentication required.');
    return true;
  }
  switch (name.toUpperCase()) {
    case 'AUTH':
      if (context.password === null) reply.error(`ERR_COMMAND_NOT_SUPPORTED: ${name}`);
      else authenticate(argv.slice(1), context.password, caller);
      return true;
    case 'PING':
      if (args.length > 1) reply.error(formatArityError('ping'));
      else if (args.length === 1 && argv[1] !== undefined) reply.bulk(argv[1]);
      else reply.simple('PONG');
      return true;
    case 'HELLO':
      handleHello(args, context, caller);
      return true;
    case 'INFO':
      reply.verbatim('txt', infoText(context));
      return true;
    case 'QUIT':
      reply.simple('OK');
      return false;
    case 'CONFIG':
    case 'UMCTL':
      if (args.length < 2) reply.error('Missing sub argument');
      else if (!argv.every((arg) => isUtf8(arg))) reply.error('Invalid sub argument');
      else if (name.toUpperCase() === 'CONFIG') handleConfig(args, context, reply);
      else handleUmctl(args, context, reply);
      return true;
    default:
      reply.error(`ERR_COMMAND_NOT_SUPPORTED: ${name}`);
      return true;
  }
}

/** AUTH [undermoon] password. */
function authenticate(args: readonly Buffer[], password: Secret, caller: AdminCaller): void {
  const { reply } = caller;
  const given = args.at(-1);
  const isUserValid = args.length === 1 || String(args[0]) === 'undermoon';
  if (given === undefined || args.length > 2) reply.error(formatArityError('auth'));
  else if (password.matches(given) && isUserValid) {
    caller.isAuthenticated = true;
    caller.onLogin();
    reply.simple('OK');
  } else {
    caller.onFailedLogin();
    reply.error('WRONGPASS invalid username-password pair or user is disabled.');
  }
}

function handleHello(
  args: readonly string[],
  context: AdminContext,
  { reply, sessionId }: AdminCaller,
): void {
  const [protocol, ...options] = args;
  if (protocol !== undefined && protocol !== '2' && protocol !== '3') {
    reply.error('NOPROTO unsupported protocol version');
    return;
  }
  const isNamed = options.length === 2 && options[0]?.toUpperCase() === 'SETNAME';
  if (options.length > 0 && !isNamed) {
    reply.error(`ERR Syntax error in HELLO option '${options[0] ?? ''}'`);
    return;
  }
  if (protocol !== undefined) reply.protocol = protocol === '3' ? 3 : 2;
  reply.map(7).bulk('server').bulk('undermoon-coordinator');
  reply.bulk('version').bulk(context.version);
  reply.bulk('proto').integer(reply.protocol);
  reply.bulk('id').integer(sessionId);
  reply.bulk('mode').bulk('standalone');
  reply.bulk('role').bulk('master');
  reply.bulk('modules').array(0);
}

function handleConfig(args: readonly string[], context: AdminContext, reply: RespWriter): void {
  const [action = '', field = '', value] = args;
  switch (action.toUpperCase()) {
    case 'GET':
      if (field === 'brokers') reply.bulk(context.brokers().join(','));
      else if (field === 'reporter_id') reply.bulk(context.reporterId());
      else reply.error(`Invalid CONFIG field ${field}`);
      return;
    case 'SET':
      if (value === undefined) reply.error('Missing sub argument');
      else if (field === 'brokers') setBrokers(value, context, reply);
      else reply.error(`Invalid CONFIG SET field ${field}`);
      return;
    default:
      reply.error(`Invalid config sub command: ${action.toUpperCase()}`);
  }
}

function setBrokers(value: string, context: AdminContext, reply: RespWriter): void {
  const brokers = value === '' ? [] : value.split(',');
  const wrong = brokers.find((broker) => parseBrokerAddress(broker) === null);
  if (wrong !== undefined) {
    reply.error(`Invalid CONFIG SET value for brokers: "${wrong}" is not host:port or a URL`);
    return;
  }
  if (brokers.length > BROKERS_MAX) {
    reply.error(`Invalid CONFIG SET value for brokers: more than ${BROKERS_MAX}`);
    return;
  }
  try {
    context.setBrokers(brokers);
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    reply.error(`Invalid CONFIG SET value for ${error.message}`);
    return;
  }
  reply.simple('OK');
}

function handleUmctl(args: readonly string[], context: AdminContext, reply: RespWriter): void {
  const isFuture = args[0]?.toUpperCase() === 'DEBUG' && args[1]?.toUpperCase() === 'FUTURE';
  if (!isFuture) {
    reply.error('Invalid sub command for UMCTL');
    return;
  }
  const sessions = context.sessions().toSorted((a, b) => a.startedAt - b.startedAt || a.id - b.id);
  reply.array(sessions.length);
  for (const { id, peer, startedAt } of sessions) {
    reply.bulk(`${id} ${localTime(startedAt)} session: session_id=${id} peer=${peer}`);
  }
}

function infoText(context: AdminContext): string {
  const status = context.status();
  const sections: readonly (readonly [string, Readonly<Record<string, string | number>>])[] = [
    [
      'Server',
      {
        undermoon_coordinator_version: context.version,
        uptime_in_seconds: Math.floor(context.uptimeMs() / 1000),
        reporter_id: context.reporterId(),
        connected_clients: context.sessions().length,
      },
    ],
    [
      'Broker',
      {
        brokers: context.brokers().join(','),
        broker_state: status.brokerReach,
        broker_epoch: status.brokerEpoch ?? '',
        clusters: status.clusters.length,
      },
    ],
    [
      'Proxies',
      {
        proxies: status.proxies,
        proxies_alive: status.alive,
        proxies_suspect: status.suspect,
        proxies_down: status.down,
        proxies_rejecting: status.rejecting,
        proxies_missing_masters: status.missingMasters,
        proxies_behind: status.behind,
        proxies_ahead: status.ahead,
        circuit_breaker_open: status.massFailure === null ? 0 : 1,
        proxies_blocked: status.blocked.length,
        ...Object.fromEntries(status.blocked.slice(0, BLOCKED_LINES_MAX).map(formatBlockedLine)),
      },
    ],
  ];
  return sections
    .map(([title, fields]) => {
      const lines = Object.entries(fields).map(([field, value]) => `${field}:${value}\r\n`);
      return `# ${title}\r\n${lines.join('')}`;
    })
    .join('\r\n');
}

function formatBlockedLine(
  { address, what, reason }: BlockedProxy,
  index: number,
): readonly [string, string] {
  return [`blocked${index}`, `address=${address},what=${what},reason=${reason}`];
}

function formatArityError(command: string): string {
  return `ERR wrong number of arguments for '${command}' command`;
}

function localTime(at: Millis): string {
  const date = new Date(at);
  const two = (value: number): string => String(value).padStart(2, '0');
  const day = `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())}`;
  return `${day} ${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}`;
}
