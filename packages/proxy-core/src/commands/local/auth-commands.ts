import { integerOf } from '@undermoon/commands';
import { accept, type Outcome, refuse } from '@undermoon/runtime';
import { REDIS_VERSION } from '../../stats/info.ts';
import {
  byteErrorReply,
  errorReply,
  quotedBytes,
  REPLY_OK,
  REPLY_SYNTAX,
} from '../../protocol/replies.ts';
import { authenticate, DEFAULT_USER } from '../../auth/principal.ts';
import { noteDenied } from './acl-log.ts';
import { BAD_CLIENT_NAME, isPrintableWord } from './client-command.ts';
import type { AnsweredClient } from '../../request/proxy-context.ts';
import { isInCluster } from '../../request/routes.ts';
import { written } from '../../request/encode-reply.ts';

const NO_PASSWORD =
  'ERR AUTH <password> called without any password configured for the default user. ' +
  'Are you sure your configuration is correct?';
const WRONG_PASSWORD = 'WRONGPASS invalid username-password pair or user is disabled.';
const HELLO_NOAUTH =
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

/** AUTH [user] password. */
export function auth(client: AnsweredClient, args: readonly Buffer[]): void {
  const [, first, second] = args;
  if (first === undefined || args.length > 3) client.reply(REPLY_SYNTAX);
  else if (second === undefined && client.context.options.passwords.all === null) {
    client.reply(errorReply(NO_PASSWORD));
  } else {
    const user = second === undefined ? Buffer.from(DEFAULT_USER) : first;
    const isKnown = logIn(client, args[0], { user, password: second ?? first });
    client.reply(isKnown ? REPLY_OK : errorReply(WRONG_PASSWORD));
  }
}

/** HELLO [version [AUTH user password] [SETNAME name]]. */
export function hello(client: AnsweredClient, args: readonly Buffer[]): void {
  const { session } = client;
  const parsed = parseHello(session.protocol, args);
  if (!parsed.ok) {
    client.reply(byteErrorReply(`${parsed.code} ${parsed.message}`));
    return;
  }
  const request = parsed.value;
  if (request.credentials !== null && !logIn(client, args[0], request.credentials)) {
    client.reply(errorReply(WRONG_PASSWORD));
  } else if (!session.isAuthenticated) client.reply(errorReply(HELLO_NOAUTH));
  // Replies to requests before HELLO are in the old protocol, over a connection that speaks it, so they have to come
  // first.
  else if (request.protocol === session.protocol) greet(client, request);
  else client.whenQuiet(() => greet(client, request));
}

/** `command`: the command that asks for the login. */
function logIn(
  client: AnsweredClient,
  command: Buffer | undefined,
  credentials: Credentials,
): boolean {
  const { context, session } = client;
  const user = credentials.user.toString('latin1', 0, USER_BYTES_MAX);
  const principal = authenticate(context.options, session.principal, user, credentials.password);
  if (principal === null) noteDenied(client, command, credentials.user);
  else session.logIn(principal);
  return principal !== null;
}

function greet(client: AnsweredClient, request: HelloRequest): void {
  const { session } = client;
  if (session.protocol !== request.protocol) {
    (client.tracking ?? client.watching)?.speak(request.protocol);
  }
  session.protocol = request.protocol;
  session.noteSubscriptions();
  if (request.name !== null) session.name = request.name;
  const reply = written(client, (writer) => {
    writer.map(7);
    writer.bulk('server').bulk('redis').bulk('version').bulk(REDIS_VERSION);
    writer.bulk('proto').integer(session.protocol).bulk('id').integer(session.id);
    writer
      .bulk('mode')
      .bulk(isInCluster(client) ? 'cluster' : 'standalone')
      .bulk('role')
      .bulk('master')
      .bulk('modules')
      .array(0);
  });
  client.reply(reply);
}

function parseHello(
  protocol: 2 | 3,
  args: readonly Buffer[],
): Outcome<HelloRequest, 'ERR' | 'NOPROTO'> {
  // Each byte becomes one character, so that bytes outside of ASCII are quoted as they were.
  const [, version, ...options] = args.map((arg) => arg.toString('latin1'));
  if (version === undefined) return accept({ protocol, credentials: null, name: null });
  if (Number.isNaN(integerOf(args[1] ?? EMPTY))) {
    return refuse('ERR', 'Protocol version is not an integer or out of range');
  }
  if (version !== '2' && version !== '3') return refuse('NOPROTO', 'unsupported protocol version');
  let credentials: Credentials | null = null;
  let name: string | null = null;
  for (let i = 0; i < options.length;) {
    const option = options[i]?.toLowerCase();
    const [first, second] = options.slice(i + 1, i + 3);
    if (option === 'auth' && first !== undefined && second !== undefined) {
      credentials = { user: args[i + 3] ?? EMPTY, password: args[i + 4] ?? EMPTY };
      i += 3;
    } else if (option === 'setname' && first !== undefined) {
      if (!isPrintableWord(first)) return refuse('ERR', BAD_CLIENT_NAME);
      name = first;
      i += 2;
    } else return refuse('ERR', `Syntax error in HELLO option '${quotedBytes(args[i + 2])}'`);
  }
  return accept({ protocol: version === '2' ? 2 : 3, credentials, name });
}
