// ACL concerns the proxy's own users, not those of the servers. Subcommands that only read are answered here. Those
// that change users go to the admin handler.
import { randomBytes } from 'node:crypto';
import { parseRedisInteger } from '@undermoon/commands';
import type { RespWriter } from '@undermoon/resp';
import { errorReply, quotedBytes } from '../../protocol/replies.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import type { LocalClient } from '../../request/context.ts';
import { aclDryRun } from './acl-dry-run.ts';
import { aclLog } from './acl-log.ts';
import { writeAclCategories, writeAclUser } from './acl-reply.ts';

const GENPASS_BITS = 256;
const GENPASS_BITS_MAX = 4096;
const ARG_BYTES_MAX = 512;
const EMPTY = Buffer.alloc(0);
const BAD_BITS = errorReply(
  'ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096',
);
const NOT_AN_INTEGER = errorReply('ERR value is not an integer or out of range');

/** Handles the ACL subcommands except HELP. The caller has checked the arity. */
export function aclCommand(client: LocalClient, args: readonly Buffer[]): void {
  const { admin, options } = client.context;
  const [, name, ...rest] = args;
  const [first = EMPTY] = rest;
  const reply = (write: (writer: RespWriter) => void): void =>
    client.reply(encodeClientReply(client, write));
  const replyStrings = (lines: readonly string[]): void =>
    reply((writer) => {
      writer.array(lines.length);
      for (const line of lines) writer.bulk(line);
    });
  switch (String(name).toLowerCase()) {
    case 'whoami':
      reply((writer) => writer.bulk(client.session.principal.user ?? ''));
      break;
    case 'users':
      replyStrings(options.users.list().map((user) => user.name));
      break;
    case 'list':
      replyStrings(options.users.list().map((user) => `user ${user.name} ${user.rules}`));
      break;
    case 'getuser':
      reply((writer) => writeAclUser(writer, options.users.get(first.toString())?.rules ?? null));
      break;
    case 'cat':
      if (rest.length > 1) client.reply(createTooManyArgsError(name));
      else categories(client, rest.length === 0 ? null : quotedBytes(first, ARG_BYTES_MAX));
      break;
    case 'genpass':
      genPass(client, name, rest);
      break;
    case 'dryrun':
      aclDryRun(client, first, rest.slice(1));
      break;
    case 'log':
      if (rest.length > 1) client.reply(createTooManyArgsError(name));
      else aclLog(client, rest[0]);
      break;
    default:
      // Defer first: a client that deletes its own user is closed as soon as no reply is pending.
      client.deferReply();
      admin.execute(args, (result) => client.replyDeferred(result));
  }
}

/** Handles ACL CAT, which includes the commands that only the servers know, such as those of modules. */
function categories(client: LocalClient, category: string | null): void {
  const { context } = client;
  const { discovered } = context;
  const buildReply = (): Buffer =>
    encodeClientReply(client, (writer) => writeAclCategories(writer, category, discovered));
  // `true` means that the servers are being asked. Only then does the callback run.
  if (discovered.discoverAll(context, () => client.replyDeferred(buildReply())))
    client.deferReply();
  else client.reply(buildReply());
}

function genPass(
  client: LocalClient,
  name: Buffer | undefined,
  [given, more]: readonly Buffer[],
): void {
  const bits = given === undefined ? GENPASS_BITS : parseRedisInteger(given);
  const isValid = bits > 0 && bits <= GENPASS_BITS_MAX;
  if (more !== undefined) client.reply(createTooManyArgsError(name));
  else if (Number.isNaN(bits)) client.reply(NOT_AN_INTEGER);
  else if (!isValid) client.reply(BAD_BITS);
  else {
    const digits = Math.ceil(bits / 4);
    const text = randomBytes(Math.ceil(digits / 2))
      .toString('hex')
      .slice(0, digits);
    client.reply(encodeClientReply(client, (writer) => writer.bulk(text)));
  }
}

function createTooManyArgsError(name: Buffer | undefined): Buffer {
  const given = quotedBytes(name, ARG_BYTES_MAX);
  return errorReply(
    `ERR unknown subcommand or wrong number of arguments for '${given}'. Try ACL HELP.`,
  );
}
