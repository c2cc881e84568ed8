import {
  ACL_CATEGORY_NAMES,
  commandName,
  isArityOk,
  isInCategory,
  listedCommands,
  listedSubcommands,
  lookupCommand,
  lookupSubcommand,
} from '@undermoon/commands';
import type { RespWriter } from '@undermoon/resp';
import { listDiscoveredCategories, listDiscoveredNames } from '../../protocol/command-names.ts';
import type { DiscoveredByName } from '../../protocol/discovered-command.ts';
import { byteErrorReply, quotedBytes } from '../../protocol/replies.ts';

export const USER = 'default';
const RULES = '~* &* +@all';

/** Hex-encoded SHA-256 hashes of the passwords, or `null` if no password is required. */
export type PasswordHashes = readonly string[] | null;

export function writeAclList(writer: RespWriter, hashes: PasswordHashes): void {
  const passwords = hashes === null ? ['nopass'] : hashes.map((hash) => `#${hash}`);
  writer.array(1).bulk(['user', USER, 'on', ...passwords, RULES].join(' '));
}

export function writeAclUser(writer: RespWriter, hashes: PasswordHashes): void {
  const flags = ['on', ...(hashes === null ? ['nopass'] : [])];
  writer.map(6).bulk('flags').set(flags.length);
  for (const flag of flags) writer.bulk(flag);
  writer.bulk('passwords').array(hashes?.length ?? 0);
  for (const hash of hashes ?? []) writer.bulk(hash);
  writer.bulk('commands').bulk('+@all');
  writer.bulk('keys').bulk('~*');
  writer.bulk('channels').bulk('&*');
  writer.bulk('selectors').array(0);
}

/** Writes the reply to ACL CAT: all categories, or the built-in and discovered commands in one category. */
export function writeAclCategories(
  writer: RespWriter,
  category: string | null,
  discovered: DiscoveredByName,
): void {
  const categories = [...new Set([...ACL_CATEGORY_NAMES, ...listDiscoveredCategories(discovered)])];
  const isKnown = category !== null && categories.includes(category.toLowerCase());
  if (category !== null && !isKnown) {
    writer.raw(byteErrorReply(`ERR Unknown category '${category}'`));
    return;
  }
  const names =
    category === null
      ? categories
      : listedCommands()
          .flatMap((id) => [id, ...listedSubcommands(id)])
          .filter((id) => isInCategory(id, category))
          .map(commandName)
          .concat(listDiscoveredNames(discovered, category));
  writer.array(names.length);
  for (const name of names) writer.bulk(name);
}

/** Writes the reply to ACL DRYRUN. The default user may run every command. */
export function writeAclDryRun(
  writer: RespWriter,
  user: string,
  args: readonly Uint8Array[],
): void {
  const [name = new Uint8Array(), second] = args;
  const container = lookupCommand(name, 0, name.length);
  const sub = second === undefined ? -1 : lookupSubcommand(container, second, 0, second.length);
  const id = sub < 0 ? container : sub;
  if (user !== USER) writer.raw(byteErrorReply(`ERR User '${user}' not found`));
  else if (container < 0) {
    writer.raw(byteErrorReply(`ERR Command '${quotedBytes(name)}' not found`));
  } else if (!isArityOk(id, args.length)) {
    writer.error(`ERR wrong number of arguments for '${commandName(id)}' command`);
  } else writer.simple('OK');
}
