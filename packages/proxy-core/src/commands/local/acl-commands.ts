import { randomBytes } from 'node:crypto';
import { parseRedisInteger } from '@undermoon/commands';
import {
  type PasswordHashes,
  USER,
  writeAclCategories,
  writeAclDryRun,
  writeAclList,
  writeAclUser,
} from './acl-reply.ts';
import { errorReply, quotedBytes } from '../../protocol/replies.ts';
import { aclLog } from './acl-log.ts';
import type { LocalClient } from '../../request/proxy-context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';

const GENPASS_BITS = 256;
const GENPASS_BITS_MAX = 4096;
const ARG_BYTES_MAX = 512;
const EMPTY = Buffer.alloc(0);
const BAD_BITS = errorReply(
  'ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096',
);
const ONE_USER = errorReply(
  `ERR cannot create users: only '${USER}' exists, and it has full permissions. To isolate applications, ` +
    'give each its own cluster',
);
const NOT_AN_INTEGER = errorReply('ERR value is not an integer or out of range');

/** Handles the ACL subcommands for the proxy's single user, `default`. */
export function aclCommand(client: LocalClient, args: readonly Buffer[]): void {
  const [, name, ...rest] = args;
  const [first = EMPTY] = rest;
  const firstArg = quotedBytes(first, ARG_BYTES_MAX);
  switch (String(name).toLowerCase()) {
    case 'whoami':
      client.reply(encodeClientReply(client, (writer) => writer.bulk(USER)));
      break;
    case 'users':
      client.reply(encodeClientReply(client, (writer) => writer.array(1).bulk(USER)));
      break;
    case 'list':
      client.reply(
        encodeClientReply(client, (writer) => writeAclList(writer, getPasswordHashes(client))),
      );
      break;
    case 'getuser':
      client.reply(
        encodeClientReply(client, (writer) => {
          if (firstArg === USER) writeAclUser(writer, getPasswordHashes(client));
          else writer.null();
        }),
      );
      break;
    case 'setuser':
      client.reply(ONE_USER);
      break;
    case 'cat':
      if (rest.length > 1) client.reply(createTooManyArgsError(name));
      else categories(client, rest.length === 0 ? null : firstArg);
      break;
    case 'genpass':
      genPass(client, name, rest);
      break;
    case 'dryrun':
      client.reply(
        encodeClientReply(client, (writer) => writeAclDryRun(writer, firstArg, rest.slice(1))),
      );
      break;
    default:
      if (rest.length > 1) client.reply(createTooManyArgsError(name));
      else aclLog(client, rest[0]);
  }
}

function categories(client: LocalClient, category: string | null): void {
  const { context } = client;
  const { discovered } = context;
  const buildReply = (): Buffer =>
    encodeClientReply(client, (writer) => writeAclCategories(writer, category, discovered.byName));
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

function getPasswordHashes({ context }: LocalClient): PasswordHashes {
  const { acl } = context.options.users.defaultUser;
  return acl.hasNoPassword ? null : acl.passwordHashes;
}
