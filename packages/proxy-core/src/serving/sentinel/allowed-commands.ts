// The allow list of the Sentinel port: the commands of Redis Sentinel that change nothing but the caller's connection.
import { RespWriter } from '@undermoon/resp';
import { DEFAULT_USER } from '../../auth/user-table.ts';
import { HELLO_NOAUTH, NO_PASSWORD, parseHello } from '../../commands/local/auth-commands.ts';
import { BAD_CLIENT_NAME, isPrintableToken } from '../../commands/local/client-command.ts';
import {
  arityReply,
  byteErrorReply,
  errorReply,
  REPLY_SYNTAX,
  unknownCommandReply,
  unknownSubcommandReply,
} from '../../protocol/replies.ts';
import { REDIS_VERSION } from '../../stats/info.ts';
import { DISCOVERY_COMMANDS } from './sentinel-command.ts';
import type { SentinelCall, SentinelCommand, SentinelSession } from './sentinel-session.ts';
import { writeConfirmation } from '../../commands/pubsub/pubsub-frames.ts';

const SUBSCRIPTIONS_MAX = 64;
const CHANNEL_BYTES_MAX = 64;
const WHILE_SUBSCRIBED = /^(?:p?(?:un)?subscribe|ping|quit)$/;
const BEFORE_LOGIN = /^(?:auth|hello|quit)$/;

const COMMANDS: ReadonlyMap<string, SentinelCommand> = new Map(
  Object.entries<SentinelCommand>({
    ...DISCOVERY_COMMANDS,
    auth: { arity: -2, run: auth, isLogin: true },
    hello: { arity: -1, run: hello, isLogin: true },
    ping: { arity: -1, run: ping },
    quit: { arity: -1, run: quit },
    publish: {
      arity: 3,
      run: ({ writer }) =>
        writer.error('ERR Only HELLO messages are accepted by Sentinel instances.'),
    },
    subscribe: { arity: -2, runWithView: (call) => subscribe(call, call.session.channels) },
    psubscribe: { arity: -2, runWithView: (call) => subscribe(call, call.session.patterns) },
    unsubscribe: { arity: -1, run: (call) => unsubscribe(call, call.session.channels) },
    punsubscribe: { arity: -1, run: (call) => unsubscribe(call, call.session.patterns) },
    'client|id': { arity: 2, run: ({ session, writer }) => writer.integer(session.id) },
    'client|getname': {
      arity: 2,
      run: ({ session: { name }, writer }) => (name === '' ? writer.null() : writer.bulk(name)),
    },
    'client|setname': { arity: 3, run: setName },
    // Clients send these on every connection. Without keys, they have no effect.
    'client|setinfo': { arity: 4, run: replyOk },
    'client|tracking': { arity: -3, run: replyOk },
    'client|no-evict': { arity: 3, run: replyOk },
  }),
);

/** Returns the command if the client may run it now, or else the error reply. The checks are in Redis' order. */
export function findCommand(
  session: SentinelSession,
  args: readonly Buffer[],
): SentinelCommand | Buffer {
  const [first = '', second] = args.slice(0, 2).map((arg) => arg.toString('latin1').toLowerCase());
  const isContainer = first === 'sentinel' || first === 'client';
  if (isContainer && second === undefined) return arityReply(first);
  const name = isContainer ? `${first}|${second}` : first;
  // A client must not reach a subcommand by sending its key in the table, such as `client|id`, as one word.
  const command = first.includes('|') ? undefined : COMMANDS.get(name);
  if (command === undefined)
    return isContainer ? unknownSubcommandReply(args) : unknownCommandReply(args);
  const { arity } = command;
  // As in Redis, a negative arity is a minimum.
  if (arity > 0 ? args.length !== arity : args.length < -arity) return arityReply(name);
  if (!session.isAuthenticated && !BEFORE_LOGIN.test(name))
    return errorReply('NOAUTH Authentication required.');
  if (!isSubscribedInResp2(session) || WHILE_SUBSCRIBED.test(name)) return command;
  return errorReply(
    `ERR Can't execute '${name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`,
  );
}

function isSubscribedInResp2({ protocol, subscriptionCount }: SentinelSession): boolean {
  return protocol === 2 && subscriptionCount > 0;
}

function replyOk({ writer }: SentinelCall): void {
  writer.simple('OK');
}

function quit(call: SentinelCall): void {
  call.session.isEnding = true;
  replyOk(call);
}

function ping({ session, args, writer }: SentinelCall): void {
  const [, message] = args;
  if (args.length > 2) writer.raw(arityReply('ping'));
  else if (isSubscribedInResp2(session))
    writer
      .array(2)
      .bulk('pong')
      .bulk(message ?? '');
  else if (message === undefined) writer.simple('PONG');
  else writer.bulk(message);
}

function setName({ session, args, writer }: SentinelCall): RespWriter {
  const name = String(args[2]);
  if (!isPrintableToken(name)) return writer.error(`ERR ${BAD_CLIENT_NAME}`);
  session.name = name;
  return writer.simple('OK');
}

function auth(call: SentinelCall): void {
  const { session, args, writer } = call;
  const user = args.length === 2 ? DEFAULT_USER : String(args[1]);
  if (args.length > 3) writer.raw(REPLY_SYNTAX);
  else if (args.length === 2 && session.context.password === null) writer.error(NO_PASSWORD);
  else if (logIn(call, user, args.at(-1) ?? '')) replyOk(call);
}

/** Writes the error reply if it returns `false`. */
function logIn({ session, writer }: SentinelCall, user: string, given: Buffer | string): boolean {
  const { password, throttle } = session.context;
  if (user === DEFAULT_USER && (password?.matches(given) ?? true)) {
    throttle.recordSuccess(session);
    session.isAuthenticated = true;
    return true;
  }
  if (password !== null) throttle.recordFailure(session.ip, session);
  // After too many failures, the connection closes with this reply.
  session.isEnding = throttle.mustClose(session);
  writer.error('WRONGPASS invalid username-password pair or user is disabled.');
  return false;
}

function hello(call: SentinelCall): RespWriter {
  const { session, args, writer } = call;
  const parsed = parseHello(session.protocol, args);
  if (!parsed.ok) return writer.raw(byteErrorReply(`${parsed.code} ${parsed.message}`));
  const { protocol, credentials, name } = parsed.value;
  if (credentials !== null && !logIn(call, String(credentials.user), credentials.password))
    return writer;
  if (!session.isAuthenticated) return writer.error(HELLO_NOAUTH);
  session.protocol = protocol;
  session.name = name ?? session.name;
  const reply = new RespWriter(protocol).map(6);
  reply.bulk('server').bulk('redis').bulk('version').bulk(REDIS_VERSION);
  reply.bulk('proto').integer(protocol).bulk('id').integer(session.id);
  return writer.raw(reply.bulk('mode').bulk('sentinel').bulk('modules').array(0).take());
}

function subscribe(call: SentinelCall, subscriptions: Set<string>): void {
  const names = call.args.slice(1).map((arg) => arg.toString('latin1'));
  const count =
    call.session.subscriptionCount + names.filter((name) => !subscriptions.has(name)).length;
  if (count > SUBSCRIPTIONS_MAX || names.some(({ length }) => length > CHANNEL_BYTES_MAX)) {
    call.writer.error(
      `ERR the Sentinel port allows ${SUBSCRIPTIONS_MAX} subscriptions per client, with names of up to ${CHANNEL_BYTES_MAX} bytes`,
    );
    return;
  }
  for (const name of names) {
    subscriptions.add(name);
    confirm(call, name);
  }
}

function unsubscribe(call: SentinelCall, subscriptions: Set<string>): void {
  const given = call.args.slice(1).map((arg) => arg.toString('latin1'));
  const names = given.length > 0 ? given : [...subscriptions];
  if (names.length === 0) confirm(call, null);
  for (const name of names) {
    subscriptions.delete(name);
    confirm(call, name);
  }
}

/** Confirms one change of a subscription. `name` is `null` if there was nothing to unsubscribe from. */
function confirm({ session, args, writer }: SentinelCall, name: string | null): void {
  writeConfirmation(writer, String(args[0]).toLowerCase(), name, session.subscriptionCount);
}
