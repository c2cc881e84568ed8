// AUTH and HELLO. A login gives the session a principal. That comes from the proxy's ACL users, or from a grant, which
// the embedding application issues. A session is pinned if the application has logged it in when it handed over the
// connection.
import {
  COMMAND_ID,
  type CommandFrame,
  formatUnsupportedError,
  parseRedisInteger,
} from '@undermoon/commands';
import { ok, type Outcome, err } from '@undermoon/runtime';
import { REDIS_VERSION } from '../../stats/info.ts';
import {
  byteErrorReply,
  errorReply,
  quotedBytes,
  REPLY_OK,
  REPLY_SYNTAX,
} from '../../protocol/replies.ts';
import { authenticate, isSystemUser, USERS_LOADING } from '../../auth/principal.ts';
import { DEFAULT_USER } from '../../auth/user-table.ts';
import { rejectLogin, switchPrincipal, verifyLogin } from './grant-login.ts';
import { BAD_CLIENT_NAME, isPrintableToken } from './client-command.ts';
import { checkLoginPort } from './port-logins.ts';
import { reportDenial, reportFailedLogin } from './report-denial.ts';
import type { LocalClient } from '../../request/context.ts';
import { replyWhenDone } from '../../request/reply-when-done.ts';
import { completeLogin, takeLoginTurn } from '../../request/login-delay.ts';
import { seesClusterMode } from '../../request/routes.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';

export const NO_PASSWORD: string =
  'ERR AUTH <password> called without any password configured for the default user. ' +
  'Are you sure your configuration is correct?';
const ALREADY_LOGGED_IN = 'ERR the application has already authenticated this connection';
const LOGIN_IN_MULTI = errorReply(
  formatUnsupportedError('AUTH in MULTI', 'the queued commands would run as the previous user'),
);
export const HELLO_NOAUTH: string =
  'NOAUTH HELLO must be called with the client already authenticated, otherwise the ' +
  'HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and ' +
  'select the RESP protocol version at the same time';

const USER_BYTES_MAX = 256;
const EMPTY = Buffer.alloc(0);

interface Credentials {
  readonly user: Buffer;
  readonly password: Buffer;
}

interface HelloRequest {
  readonly protocol: 2 | 3;
  readonly credentials: Credentials | null;
  readonly name: string | null;
}

/** Handles AUTH [user] password. */
export function auth(client: LocalClient, args: readonly Buffer[]): void {
  const [, first, second] = args;
  const { users } = client.context.options;
  if (first === undefined || args.length > 3) client.reply(REPLY_SYNTAX);
  else if (second === undefined && users.defaultUser.acl.hasNoPassword && !usesGrants(client)) {
    client.reply(
      // Without a realm (a source of users), the proxy is in no cluster yet, and the password may still arrive.
      failLogin(client, args, DEFAULT_USER, users.realm === null ? USERS_LOADING : NO_PASSWORD),
    );
  } else {
    const user = second === undefined ? Buffer.from(DEFAULT_USER) : first;
    const credentials = { user, password: second ?? first };
    if (usesGrants(client)) logInWithGrants(client, args, credentials, () => REPLY_OK);
    else client.reply(tryLogIn(client, args, credentials) ?? REPLY_OK);
  }
}

/** Handles HELLO [version [AUTH user password] [SETNAME name]]. */
export function hello(client: LocalClient, args: readonly Buffer[]): void {
  const { session } = client;
  const parsed = parseHello(session.protocol, args);
  if (!parsed.ok) {
    client.reply(byteErrorReply(`${parsed.code} ${parsed.message}`));
    return;
  }
  const request = parsed.value;
  if (request.credentials !== null && usesGrants(client)) {
    logInWithGrants(client, args, request.credentials, () => completeHello(client, request));
    return;
  }
  const error = request.credentials === null ? null : tryLogIn(client, args, request.credentials);
  if (error !== null) client.reply(error);
  else if (!session.isAuthenticated) {
    // `loginError` is set if a login without a password, such as by certificate, failed for a temporary reason.
    const denial = errorReply(session.principal.loginError ?? HELLO_NOAUTH);
    reportDenial(client, args, denial);
    client.reply(denial);
  }
  // Pending replies are still in the old protocol, so wait for them before switching.
  else if (request.protocol === session.protocol) client.reply(completeHello(client, request));
  else client.afterReplies(() => client.reply(completeHello(client, request)));
}

/**
 * Returns the error for a command that could change the tenant, or inherit the upstream's login, in the middle of a
 * transaction.
 */
export function checkQueuedLogin(
  client: LocalClient,
  id: number,
  frame: CommandFrame,
): Buffer | null {
  // The shortest HELLO with a login has five words: HELLO 3 AUTH user password.
  const mayLogIn = id === COMMAND_ID.AUTH || (id === COMMAND_ID.HELLO && frame.argc >= 5);
  // `upstreamGate` is set if clients can log in with the proxy's own credentials for the upstream.
  return mayLogIn && (usesGrants(client) || client.context.upstreamGate !== null)
    ? LOGIN_IN_MULTI
    : null;
}

/** Checks whether the application that embeds the proxy takes part in this client's logins. See `grant-login.ts`. */
function usesGrants({ context, session }: LocalClient): boolean {
  return context.options.hasAuthenticate || session.login.pinned !== null;
}

/**
 * Tries the proxy's own users first, so that they can log in while the application's identity provider is down.
 * @param succeed Builds the reply once the client is logged in.
 */
function logInWithGrants(
  { underlying: client }: LocalClient,
  args: readonly Buffer[],
  credentials: Credentials,
  succeed: () => Buffer,
): void {
  const [command] = args;
  const { options } = client.context;
  const user = credentials.user.toString('latin1', 0, USER_BYTES_MAX);
  // Failed logins are throttled. Without a turn, the attempt fails and its password is not checked. A client has a turn
  // if its host has no delay from earlier failures, or if it has waited that delay out.
  const hasTurn = takeLoginTurn(client, user);
  const run = (done: (error: string | null) => void): void => {
    const portError = checkLoginPort(client, command, credentials.user);
    if (portError !== null) return done(portError);
    const { principal: current, pinned } = client.session.login;
    // The result from the proxy's own users: a principal, 'loading' if they have not arrived yet, or else `null`.
    const own =
      hasTurn && pinned === null
        ? authenticate(options, current, user, credentials.password)
        : null;
    const reject = (): void => {
      const error = rejectLogin(client, command, credentials.user);
      done(own === 'loading' ? USERS_LOADING : error);
    };
    if (own !== null && own !== 'loading') done(switchPrincipal(client, own));
    // Without an `authenticate` callback, only a pinned session gets here.
    else if (!options.hasAuthenticate) done(ALREADY_LOGGED_IN);
    // The passwords of the cluster's own (system) users are never passed to the application.
    else if (!hasTurn || isSystemUser(user)) reject();
    else verifyLogin(client, credentials, done, reject);
  };
  // Earlier commands finish as the previous user.
  client.afterReplies(() =>
    replyWhenDone(client, (done) => {
      run((error) =>
        done(error === null ? succeed() : failLogin(client, args, credentials.user, error)),
      );
    }),
  );
}

/** Returns the error reply, or `null` on success. */
function tryLogIn(
  client: LocalClient,
  args: readonly Buffer[],
  credentials: Credentials,
): Buffer | null {
  const error = logIn(client, args[0], credentials);
  return error === null ? null : failLogin(client, args, credentials.user, error);
}

/** Reports a failed login to the plugins, and returns the error reply. */
function failLogin(
  client: LocalClient,
  args: readonly Buffer[],
  user: Buffer | string,
  error: string,
): Buffer {
  reportFailedLogin(client, args, String(user).slice(0, USER_BYTES_MAX), error);
  return errorReply(error);
}

/**
 * Authenticates the client. If the credentials are wrong, records `command` (AUTH or HELLO) in the ACL log.
 * @returns The error text, or `null` on success.
 */
function logIn(
  client: LocalClient,
  command: Buffer | undefined,
  credentials: Credentials,
): string | null {
  const { context, session } = client;
  const portError = checkLoginPort(client, command, credentials.user);
  if (portError !== null) return portError;
  const user = credentials.user.toString('latin1', 0, USER_BYTES_MAX);
  // Failed logins delay a host's next ones. An attempt that has not waited for its turn, as within a transaction, fails
  // without a check of its password.
  const principal = takeLoginTurn(client, user)
    ? authenticate(context.options, session.principal, user, credentials.password)
    : null;
  // The user is unknown, but the proxy has not received its cluster's users yet.
  if (principal === 'loading') return USERS_LOADING;
  // This can still fail, if the user has reached its connection limit.
  if (principal !== null) return completeLogin(client, principal);
  return rejectLogin(client, command, credentials.user);
}

/** Applies the protocol and name of an accepted HELLO, and returns its reply. */
function completeHello(client: LocalClient, request: HelloRequest): Buffer {
  const { session } = client;
  if (session.protocol !== request.protocol) {
    // Queued messages are encoded in the old protocol.
    client.underlying.flushPushes();
    // Switch the client's dedicated backend connections too. With tracking, WATCH uses one of the tracking connections.
    (client.tracking ?? client.watching)?.setProtocol(request.protocol);
  }
  session.protocol = request.protocol;
  // A subscriber is limited to Pub/Sub commands only in RESP2, so that limit is evaluated again.
  session.onSubscriptionsChanged();
  if (request.name !== null) session.details.name = request.name;
  const { zone } = client.context.table;
  const isReplica =
    session.isReader || (session.port === 'replica' && !client.context.isStandalone);
  return encodeClientReply(client, (writer) => {
    writer.map(zone === null ? 7 : 8);
    writer.bulk('server').bulk('redis').bulk('version').bulk(REDIS_VERSION);
    writer.bulk('proto').integer(session.protocol).bulk('id').integer(session.id);
    writer
      .bulk('mode')
      .bulk(seesClusterMode(client) ? 'cluster' : 'standalone')
      .bulk('role')
      .bulk(isReplica ? 'replica' : 'master')
      .bulk('modules')
      .array(0);
    if (zone !== null) writer.bulk('availability_zone').bulk(zone);
  });
}

/** Parses the arguments of HELLO. `protocol` is the connection's current one. */
export function parseHello(
  protocol: 2 | 3,
  args: readonly Buffer[],
): Outcome<HelloRequest, 'ERR' | 'NOPROTO'> {
  // Decode as latin1, so that errors quote non-ASCII bytes unchanged.
  const [, version, ...options] = args.map((arg) => arg.toString('latin1'));
  if (version === undefined) return ok({ protocol, credentials: null, name: null });
  if (Number.isNaN(parseRedisInteger(args[1] ?? EMPTY))) {
    return err('ERR', 'Protocol version is not an integer or out of range');
  }
  if (version !== '2' && version !== '3') return err('NOPROTO', 'unsupported protocol version');
  let credentials: Credentials | null = null;
  let name: string | null = null;
  for (let i = 0; i < options.length;) {
    const option = options[i]?.toLowerCase();
    const [first, second] = options.slice(i + 1, i + 3);
    if (option === 'auth' && first !== undefined && second !== undefined) {
      credentials = { user: args[i + 3] ?? EMPTY, password: args[i + 4] ?? EMPTY };
      i += 3;
    } else if (option === 'setname' && first !== undefined) {
      if (!isPrintableToken(first)) return err('ERR', BAD_CLIENT_NAME);
      name = first;
      i += 2;
    } else return err('ERR', `Syntax error in HELLO option '${quotedBytes(args[i + 2])}'`);
  }
  return ok({ protocol: version === '2' ? 2 : 3, credentials, name });
}
