import { Buffer } from 'node:buffer';
import {
  argumentsOf,
  COMMAND_ID,
  commandName,
  integerArgument,
  isFunctionCall,
  isScriptCall,
  isScriptText,
  refusalText,
  resolveCommand,
  wordAt,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { isAboutOneDatabase } from '../commands/fan-out/database-commands.ts';
import { noteText } from '../commands/scripts/script-calls.ts';
import { digestOfScript } from '../commands/scripts/script-lookup.ts';
import { commandInSpace } from './command-in-space.ts';
import { isDatabase } from '../protocol/key-space.ts';
import { keysInReply, repliesInSpace, replyInSpace } from '../protocol/reply-in-space.ts';
import { scriptInSpace } from '../session/script-in-space.ts';
import { errorReply } from '../protocol/replies.ts';
import type { Client, Span } from '../request/proxy-context.ts';
import { isInCluster } from '../request/routes.ts';

/** No client knows a script with this text, so the server answers as it does for an unknown script. */
const UNKNOWN_SCRIPT = Buffer.from("return {err='NOSCRIPT No matching script. Please use EVAL.'}");

/** Whether a client can choose among several databases. In a cluster there is one. */
export function hasDatabases(client: Client): boolean {
  return client.context.options.databases > 1 && !isInCluster(client);
}

/**
 * The command that the servers have to get for the client's database. The scanner knows its words afterwards. Null: the
 * client waits, and the command is read again from its input.
 */
export function inDatabase(client: Client, scanner: RequestScanner, span: Span): Span | null {
  const { session, context } = client;
  const { bytes } = span;
  const id = resolveCommand(bytes, scanner);
  if (id < 0) return span;
  const script = scriptInDatabase(client, id, scanner, bytes);
  if (script === 'waits') return null;
  const { keys, options } = context;
  const space = { prefix: session.keyPrefix, options, keys, script };
  const command = commandInSpace(id, bytes, scanner, space);
  if (command === null) return span;
  scanner.scan(command, 0, command.length);
  return { bytes: command, start: 0, end: command.length };
}

/**
 * The text of the script that a command has to run in the client's database. Null: the one that the command names, if
 * any. 'waits': the client waits until the text is found.
 */
function scriptInDatabase(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
): Buffer | null | 'waits' {
  const { functions, scripts, scriptLookup, servers } = client.context;
  if (client.session.database === 0 || scanner.argc < 3) return null;
  if (isScriptText(id)) {
    const [start = 0, end = 0] = [scanner.argStart[1], scanner.argEnd[1]];
    noteText(client, scanner, bytes, 1);
    return scripts.isDeclaring(bytes, start, end)
      ? null
      : scriptInSpace(bytes.subarray(start, end));
  }
  let digest: string | null = wordAt(bytes, scanner, 1);
  const [server] = servers;
  if (isFunctionCall(id) && server !== undefined) {
    digest = functions.scriptOf(client, server, digest);
    if (digest === null || digest === 'waits') return digest;
  } else if (!isScriptCall(id)) return null;
  else if (scriptLookup.isAwaited(client, [digest], null)) return 'waits';
  if (scripts.guardedOf(digest, digestOfScript) === '') return null;
  const body = scripts.bodyOf(digest);
  return body === null ? UNKNOWN_SCRIPT : scriptInSpace(body);
}

/** What has to become of the reply to a command, so that it names keys as the client does. Null: nothing. */
export function changeOfReply(
  { session }: Client,
  scanner: RequestScanner,
  { bytes }: Span,
): ((reply: Buffer) => Buffer) | null {
  const { keyPrefix: prefix, transaction } = session;
  const id = resolveCommand(bytes, scanner);
  if (transaction !== null && id === COMMAND_ID.EXEC) {
    const { keyed } = transaction;
    return keyed.size === 0 ? null : (reply) => repliesInSpace(reply, keyed, prefix);
  }
  const where = id < 0 ? null : keysInReply(id, prefix);
  if (where === null) return null;
  if (transaction === null) return (reply) => replyInSpace(reply, where, prefix);
  transaction.keyed.set(transaction.count, where);
  return null;
}

const OTHER_SELECT =
  'commands after it would run in the present database; send it before MULTI or after EXEC';
const READS_ALL = 'it reads through the keys of all servers';
const NO_EVENTS = 'key events name the keys as the servers do; subscribe to those of database 0';
const EVENTS_ELSEWHERE = /^__key(?:space|event)@(?!0__)\d+__:/;

/**
 * The error for a command that cannot do with several databases what it does in Redis: in MULTI, or a subscription. Null:
 * it can.
 */
export function refusalOfDatabase(
  client: Client,
  id: number,
  scanner: RequestScanner,
  { bytes }: Span,
): Buffer | null {
  const { context, session } = client;
  if (!hasDatabases(client)) return null;
  if (id === COMMAND_ID.SUBSCRIBE || id === COMMAND_ID.PSUBSCRIBE) {
    const names = argumentsOf(scanner, bytes).slice(1);
    const isElsewhere = names.some((name) => EVENTS_ELSEWHERE.test(name.toString('latin1')));
    return isElsewhere ? errorReply(refusalText('a subscription to key events', NO_EVENTS)) : null;
  }
  if (session.transaction === null) return null;
  if (id === COMMAND_ID.SELECT) {
    const database = integerArgument(bytes, scanner, 1);
    const isOther = database !== session.database && isDatabase(database, context.options);
    return isOther ? errorReply(refusalText('SELECT in MULTI', OTHER_SELECT)) : null;
  }
  if (!isAboutOneDatabase(id)) return null;
  return errorReply(refusalText(`${commandName(id)} in MULTI with several databases`, READS_ALL));
}
