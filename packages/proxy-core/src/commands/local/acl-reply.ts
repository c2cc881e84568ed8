import { parseDefinition, type Selector } from '@undermoon/acl';
import { describeFlags, describeSelector } from '@undermoon/acl/internal';
import {
  ACL_CATEGORY_NAMES,
  commandName,
  isInCategory,
  listedSubcommands,
} from '@undermoon/commands';
import type { RespWriter } from '@undermoon/resp';
import {
  type CommandCatalog,
  listCommandIds,
  listDiscoveredCategories,
  listDiscoveredNames,
} from '../../protocol/command-names.ts';
import { byteErrorReply } from '../../protocol/replies.ts';

/** Writes the reply to ACL GETUSER. `rules` is `null` if the user does not exist. */
export function writeAclUser(writer: RespWriter, rules: string | null): void {
  const parsed = rules === null ? null : parseDefinition(rules);
  if (parsed?.ok !== true) {
    writer.null();
    return;
  }
  // `root` has the user's main rules, and `selectors` the additional sets in parentheses.
  const { passwordHashes, root, selectors } = parsed.value;
  const flags = describeFlags(parsed.value);
  writer.map(6).bulk('flags').set(flags.length);
  for (const flag of flags) writer.bulk(flag);
  writer.bulk('passwords').array(passwordHashes.size);
  for (const hash of passwordHashes) writer.bulk(hash);
  writeSelectorFields(writer, root);
  writer.bulk('selectors').array(selectors.length);
  for (const selector of selectors) writeSelectorFields(writer.map(3), selector);
}

function writeSelectorFields(writer: RespWriter, selector: Selector): void {
  const { commands, keys, channels } = describeSelector(selector);
  writer.bulk('commands').bulk(commands).bulk('keys').bulk(keys).bulk('channels').bulk(channels);
}

/** Writes the reply to ACL CAT: all categories, or the built-in and discovered commands in one category. */
export function writeAclCategories(
  writer: RespWriter,
  category: string | null,
  catalog: CommandCatalog,
): void {
  // The commands that the servers have beyond the proxy's command table, such as those of modules.
  const discovered = catalog.byName;
  const ids = listCommandIds(catalog).flatMap((id) => [id, ...listedSubcommands(id)]);
  const builtIn = ACL_CATEGORY_NAMES.filter((name) => ids.some((id) => isInCategory(id, name)));
  const categories = [...new Set([...builtIn, ...listDiscoveredCategories(discovered)])];
  const isKnown = category !== null && categories.includes(category.toLowerCase());
  if (category !== null && !isKnown) {
    writer.raw(byteErrorReply(`ERR Unknown category '${category}'`));
    return;
  }
  const names =
    category === null
      ? categories
      : ids
          .filter((id) => isInCategory(id, category))
          .map(commandName)
          .concat(listDiscoveredNames(discovered, category));
  writer.array(names.length);
  for (const name of names) writer.bulk(name);
}
