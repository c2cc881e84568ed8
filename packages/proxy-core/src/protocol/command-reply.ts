// Answers COMMAND and its subcommands from the proxy's own command table. The catalog adds the commands that were
// discovered on the servers, and hides some built-in ones.

import { Buffer } from 'node:buffer';
import {
  argumentIs,
  COMMAND_ID,
  type CommandFrame,
  commandName,
  isArityOk,
  isInCategory,
  isListed,
  getKeyFlags,
  KeyPositions,
  listedSubcommands,
  locateReportedKeys,
  lookupCommand,
  lookupSubcommand,
  mayLackKeys,
  resolveCommand,
  takesKeys,
  writeDocs,
  writeHelp,
  writeInfo,
} from '@undermoon/commands';
import { RespWriter } from '@undermoon/resp';
import {
  type CommandCatalog,
  findListedCommandId,
  listCommandIds,
  listDiscoveredNames,
} from './command-names.ts';
import {
  type DiscoveredCommand,
  writeDiscoveredInfo,
  writeStringSet,
} from './discovered-command.ts';
import { matchesClientGlob } from './glob.ts';

const BUILT_IN: CommandCatalog = { byName: new Map(), hidden: new Set() };
const SYNTAX = 'ERR syntax error';

/**
 * Writes the reply to COMMAND or one of its subcommands, omitting commands that the proxy does not support.
 * @param args The complete request, including the command name.
 */
export function writeCommandReply(
  writer: RespWriter,
  args: readonly Uint8Array[],
  catalog: CommandCatalog = BUILT_IN,
): void {
  const name = args[1];
  if (name === undefined) {
    writeAll(writer, catalog);
    return;
  }
  const id = lookupSubcommand(COMMAND_ID.COMMAND, name, 0, name.length);
  if (id < 0) writer.error(`ERR unknown subcommand '${toLowerCaseText(name)}'. Try COMMAND HELP.`);
  else if (!isArityOk(id, args.length)) {
    writer.error(`ERR wrong number of arguments for '${commandName(id)}' command`);
  } else writeSubcommand(writer, id, args, catalog);
}

/** Renders the reply to COMMAND without arguments. */
export function renderCommandList(protocol: 2 | 3, catalog: CommandCatalog = BUILT_IN): Buffer {
  const writer = new RespWriter(protocol);
  writeAll(writer, catalog);
  return writer.take();
}

function writeAll(writer: RespWriter, catalog: CommandCatalog): void {
  const ids = listCommandIds(catalog);
  const more = [...catalog.byName.values()].filter(isTopLevel);
  writer.array(ids.length + more.length);
  for (const id of ids) writeInfo(writer, id);
  for (const command of more) writeDiscoveredInfo(writer, command);
}

/** Excludes discovered subcommands of commands that are in the command table. */
function isTopLevel({ name }: DiscoveredCommand): boolean {
  return !name.includes('|');
}

/**
 * Writes the reply to COMMAND DOCS.
 * @param names The commands to describe, or an empty list for all.
 * @param discovered Alternating names and descriptions from a server's reply.
 */
export function writeDocsReply(
  writer: RespWriter,
  names: readonly Uint8Array[],
  discovered: readonly Buffer[],
  catalog: CommandCatalog,
): void {
  const ids =
    names.length > 0
      ? names.map((name) => findListedCommandId(name, catalog))
      : listCommandIds(catalog);
  const validIds = ids.filter((id) => id >= 0);
  writer.map(validIds.length + discovered.length / 2);
  for (const id of validIds) writeDocs(writer, id);
  for (const element of discovered) writer.raw(element);
}

/** Writes the reply to the HELP subcommand of a container command such as OBJECT. */
export function writeHelpReply(writer: RespWriter, name: Uint8Array): void {
  writeHelp(writer, lookupCommand(name, 0, name.length));
}

function writeSubcommand(
  writer: RespWriter,
  id: number,
  args: readonly Uint8Array[],
  catalog: CommandCatalog,
): void {
  switch (id) {
    case COMMAND_ID.COMMAND_COUNT:
      writer.integer(
        listCommandIds(catalog).length + [...catalog.byName.values()].filter(isTopLevel).length,
      );
      break;
    case COMMAND_ID.COMMAND_INFO:
      if (args.length > 2) writeInfos(writer, args.slice(2), catalog);
      else writeAll(writer, catalog);
      break;
    case COMMAND_ID.COMMAND_DOCS:
      writeDocsReply(writer, args.slice(2), [], catalog);
      break;
    case COMMAND_ID.COMMAND_LIST:
      writeList(writer, args, catalog);
      break;
    case COMMAND_ID.COMMAND_GETKEYS:
      writeKeys(writer, args.slice(2), false);
      break;
    case COMMAND_ID.COMMAND_GETKEYSANDFLAGS:
      writeKeys(writer, args.slice(2), true);
      break;
    default:
      writeHelp(writer, COMMAND_ID.COMMAND);
  }
}

function writeInfos(
  writer: RespWriter,
  names: readonly Uint8Array[],
  catalog: CommandCatalog,
): void {
  writer.array(names.length);
  for (const name of names) {
    const id = findListedCommandId(name, catalog);
    const command = catalog.byName.get(toLowerCaseText(name));
    if (id >= 0) writeInfo(writer, id);
    else if (command === undefined) writer.null();
    else writeDiscoveredInfo(writer, command);
  }
}

/** COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN pattern] */
function writeList(writer: RespWriter, args: readonly Uint8Array[], catalog: CommandCatalog): void {
  const [, , filter, kind, value] = args;
  const all = [...listNames(listCommandIds(catalog)), ...listDiscoveredNames(catalog.byName)];
  if (filter === undefined) writeNames(writer, all);
  else if (args.length !== 5 || toLowerCaseText(filter) !== 'filterby') writer.error(SYNTAX);
  else
    writeFiltered(
      writer,
      all,
      {
        kind: toLowerCaseText(kind),
        value: toLowerCaseText(value),
      },
      catalog,
    );
}

function writeFiltered(
  writer: RespWriter,
  all: readonly string[],
  { kind, value }: { readonly kind: string; readonly value: string },
  catalog: CommandCatalog,
): void {
  // The proxy has no modules of its own. Commands of server modules appear as discovered commands.
  if (kind === 'module') writer.array(0);
  else if (kind === 'aclcat') {
    const ids = listCommandIds(catalog).flatMap((id) => [id, ...listedSubcommands(id)]);
    const found = ids.filter((id) => isInCategory(id, value));
    writeNames(writer, [...found.map(commandName), ...listDiscoveredNames(catalog.byName, value)]);
  } else if (kind === 'pattern') {
    const pattern = Buffer.from(value.toLowerCase());
    writeNames(
      writer,
      all.filter((name) => matchesClientGlob(pattern, Buffer.from(name))),
    );
  } else writer.error(SYNTAX);
}

function listNames(ids: readonly number[]): string[] {
  return ids.flatMap((id) => [id, ...listedSubcommands(id)]).map(commandName);
}

function writeNames(writer: RespWriter, names: readonly string[]): void {
  writer.array(names.length);
  for (const name of names) writer.bulk(name);
}

/** Writes the reply to COMMAND GETKEYS, or with `hasFlags` to COMMAND GETKEYSANDFLAGS, for the command `args`. */
function writeKeys(writer: RespWriter, args: readonly Uint8Array[], hasFlags: boolean): void {
  const bytes = Buffer.concat(args);
  const frame = buildFrame(args);
  const id = resolveCommand(bytes, frame);
  if (id < 0 || !isListed(id)) writer.error('ERR Invalid command specified');
  else if (!takesKeys(id)) writer.error('ERR The command has no key arguments');
  else if (!isArityOk(id, args.length)) {
    writer.error('ERR Invalid number of arguments specified for command');
  } else {
    const keys = new KeyPositions();
    // The keys as Redis reports them, which in corner cases differ from those by which the proxy routes.
    const count = locateReportedKeys(id, bytes, frame, keys);
    if (count > 0) {
      const indexes = [...keys.indexes.subarray(0, count)];
      writer.array(count);
      for (const index of indexes) {
        if (hasFlags) writer.array(2);
        writer.bulk(args[index] ?? '');
        if (hasFlags) writeStringSet(writer, resolveKeyFlags(id, index, bytes, frame));
      }
    } else if (mayLackKeys(id)) writer.array(0);
    else writer.error('ERR Invalid arguments specified for command');
  }
}

const WRITES = ['OW', 'update'];
const READS = ['RO', 'access'];
const READS_AND_WRITES = ['RW', 'access', 'update'];

/** Returns the flags of one key. For SET and BITFIELD they depend on the command's options. */
function resolveKeyFlags(
  id: number,
  index: number,
  bytes: Uint8Array,
  frame: CommandFrame,
): readonly string[] {
  if (id === COMMAND_ID.SET) {
    for (let i = 3; i < frame.argc; i++) {
      if (argumentIs('GET', bytes, frame, i)) return READS_AND_WRITES;
    }
    return WRITES;
  }
  // BITFIELD is a read if it has only `GET encoding offset` and `OVERFLOW mode`.
  if (id === COMMAND_ID.BITFIELD) {
    for (let i = 2; i < frame.argc;) {
      if (i + 2 < frame.argc && argumentIs('GET', bytes, frame, i)) i += 3;
      else if (i + 1 < frame.argc && argumentIs('OVERFLOW', bytes, frame, i)) i += 2;
      else return READS_AND_WRITES;
    }
    return READS;
  }
  return getKeyFlags(id, index, frame.argc);
}

/** Builds the frame for arguments that are concatenated without separators. */
function buildFrame(args: readonly Uint8Array[]): CommandFrame {
  const argStart = new Int32Array(args.length);
  const argEnd = new Int32Array(args.length);
  let offset = 0;
  args.forEach((arg, i) => {
    argStart[i] = offset;
    offset += arg.length;
    argEnd[i] = offset;
  });
  return { argc: args.length, argStart, argEnd };
}

function toLowerCaseText(bytes: Uint8Array | undefined): string {
  return Buffer.from(bytes ?? [])
    .toString('latin1')
    .toLowerCase();
}
