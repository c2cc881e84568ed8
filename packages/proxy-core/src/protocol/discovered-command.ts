// Parses and encodes a server's description of a command, and finds a request's keys with it. The format is that of
// COMMAND INFO and its key specifications.

import {
  argumentIs,
  type CommandFrame,
  integerArgument,
  type KeyPositions,
  readLowerCaseArg,
} from '@undermoon/commands';
import { type RespValue, type RespWriter, getReplyText } from '@undermoon/resp';

/** Returned by `findDiscoveredKeys` if only the server can locate the keys. */
export const KEYS_UNKNOWN = -1;

/** A valid command name: up to 64 printable ASCII characters without spaces. */
const NAME = /^[!-~]{1,64}$/;
const SUBCOMMANDS_MAX = 256;

/** A Redis key specification, which describes where the keys of a command are. */
interface DiscoveredKeySpec {
  readonly flags: readonly string[];
  /** Where the search starts: at an index, or after a keyword. A negative `from` searches backwards from the end. */
  readonly begin:
    | { readonly type: 'index'; readonly index: number }
    | { readonly type: 'keyword'; readonly keyword: string; readonly from: number };
  /**
   * Which arguments are keys, relative to that start. 'range': those up to `last`, which counts from the end if it is
   * negative. 'keynum': as many as the argument `at` says, beginning at `first`.
   */
  readonly find:
    | {
        readonly type: 'range';
        readonly last: number;
        readonly step: number;
        readonly limit: number;
      }
    | {
        readonly type: 'keynum';
        readonly at: number;
        readonly first: number;
        readonly step: number;
      };
}

/**
 * A command that is not in the proxy's command table, such as a module command, as described by a server's COMMAND
 * INFO reply.
 */
export interface DiscoveredCommand {
  /** Lowercase. A subcommand is written as `container|subcommand`. */
  readonly name: string;
  /** The name that the server reports, which `rename-command` does not change. */
  readonly originalName?: string;
  /** The number of arguments including the name. A negative number -n means at least n. */
  readonly arity: number;
  readonly flags: ReadonlySet<string>;
  /** The key positions that apply if `specs` is empty. A negative `lastKey` counts from the end. */
  readonly firstKey: number;
  readonly lastKey: number;
  readonly keyStep: number;
  readonly categories: readonly string[];
  readonly tips: readonly string[];
  /** The key specifications, or `null` if they are incomplete, in which case the server has to locate the keys. */
  readonly specs: readonly DiscoveredKeySpec[] | null;
  readonly subcommands: ReadonlyMap<string, DiscoveredCommand>;
  /** True if a plugin executes the command, rather than a server. */
  readonly isCustom?: boolean;
}

export type DiscoveredByName = ReadonlyMap<string, DiscoveredCommand>;

/** Finds the subcommand or command of a request in a map that has subcommands as entries of their own. */
export function resolveDiscovered(
  commands: DiscoveredByName,
  bytes: Buffer,
  frame: CommandFrame,
): DiscoveredCommand | undefined {
  const name = readLowerCaseArg(bytes, frame, 0);
  const subcommand = frame.argc > 1 ? readLowerCaseArg(bytes, frame, 1) : '';
  return commands.get(`${name}|${subcommand}`) ?? commands.get(name);
}

/** Checks whether a command of a module works on all keys of its server, or on an index of them. */
export function needsWholeKeyspace({ name, flags }: DiscoveredCommand, hasKeys: boolean): boolean {
  // Search modules declare the name of an index as a key.
  if (/^_?ft\./.test(name)) return true;
  return !hasKeys && flags.has('module') && !name.endsWith('|help');
}

export function isCommandName(name: string): boolean {
  return NAME.test(name);
}

/** Parses the reply to COMMAND INFO. The result has `null` for each name that the server does not know. */
export function parseCommandInfo(reply: RespValue): readonly (DiscoveredCommand | null)[] {
  return getItems(reply).map((item) => parseEntry(item, true));
}

/** Parses one command, or returns `null` without a valid name. `hasSubcommands` is false for a subcommand itself. */
function parseEntry(entry: RespValue, hasSubcommands: boolean): DiscoveredCommand | null {
  const [name, arity, flags, first, last, step, categories, tips, specs, subcommands] =
    getItems(entry);
  const text = getText(name).toLowerCase();
  if (!isCommandName(text)) return null;
  const flagSet = new Set(getTexts(flags));
  const parsed = getItems(specs).map(parseSpec);
  const isComplete = parsed.every((spec) => spec !== null);
  // Servers before Redis 7 have no key specs.
  const isOpaque = !isComplete || (parsed.length === 0 && flagSet.has('movablekeys'));
  const subs = hasSubcommands ? getItems(subcommands).slice(0, SUBCOMMANDS_MAX) : [];
  const parsedSubs = subs.map((sub) => parseEntry(sub, false)).filter((sub) => sub !== null);
  return {
    name: text,
    arity: getInteger(arity),
    flags: flagSet,
    firstKey: getInteger(first),
    lastKey: getInteger(last),
    keyStep: getInteger(step),
    categories: getTexts(categories),
    tips: getTexts(tips),
    specs: isOpaque ? null : parsed.filter((spec) => spec !== null),
    subcommands: new Map(parsedSubs.map((sub) => [sub.name.slice(sub.name.indexOf('|') + 1), sub])),
  };
}

/** Parses a key specification. Returns `null` if it is incomplete or of an unsupported type. */
function parseSpec(value: RespValue): DiscoveredKeySpec | null {
  const fields = getFields(value);
  const flags = getTexts(fields.get('flags'));
  const begin = parseTyped(fields.get('begin_search'));
  const find = parseTyped(fields.get('find_keys'));
  if (flags.includes('incomplete') || begin === null || find === null) return null;
  const parsedBegin = parseBeginSearch(begin);
  const parsedFind = parseFindKeys(find);
  if (parsedBegin === null || parsedFind === null) return null;
  return { flags, begin: parsedBegin, find: parsedFind };
}

/** The `begin_search` or `find_keys` part of a key specification: its type, and its parameters by name. */
interface Typed {
  readonly type: string;
  readonly spec: ReadonlyMap<string, RespValue>;
}

function parseTyped(value: RespValue | undefined): Typed | null {
  if (value === undefined) return null;
  const fields = getFields(value);
  const spec = fields.get('spec');
  return spec === undefined ? null : { type: getText(fields.get('type')), spec: getFields(spec) };
}

function parseBeginSearch({ type, spec }: Typed): DiscoveredKeySpec['begin'] | null {
  if (type === 'index') return { type, index: getInteger(spec.get('index')) };
  if (type !== 'keyword') return null;
  const keyword = getText(spec.get('keyword')).toUpperCase();
  return { type, keyword, from: getInteger(spec.get('startfrom')) };
}

function parseFindKeys({ type, spec }: Typed): DiscoveredKeySpec['find'] | null {
  const step = Math.max(1, getInteger(spec.get('keystep')));
  if (type === 'range') {
    return {
      type,
      last: getInteger(spec.get('lastkey')),
      step,
      limit: getInteger(spec.get('limit')),
    };
  }
  if (type !== 'keynum') return null;
  return {
    type,
    at: getInteger(spec.get('keynumidx')),
    first: getInteger(spec.get('firstkey')),
    step,
  };
}

/** Returns the command under another name. COMMAND INFO reports the original name of a renamed command. */
export function withCommandName(command: DiscoveredCommand, name: string): DiscoveredCommand {
  const subcommands = [...command.subcommands].map(
    ([own, subcommand]) =>
      [own, { ...subcommand, name: `${name}|${own}`, originalName: subcommand.name }] as const,
  );
  return { ...command, name, originalName: command.name, subcommands: new Map(subcommands) };
}

/** Checks whether the command accepts `argc` arguments, including its name. */
export function isDiscoveredArityOk({ arity }: DiscoveredCommand, argc: number): boolean {
  return arity >= 0 ? argc === arity : argc >= -arity;
}

/** Locates the key arguments as Redis does. Returns their number, or `KEYS_UNKNOWN`. */
export function findDiscoveredKeys(
  command: DiscoveredCommand,
  bytes: Uint8Array,
  frame: CommandFrame,
  out: KeyPositions,
): number {
  out.count = 0;
  const { specs, firstKey, lastKey, keyStep } = command;
  if (specs === null) return KEYS_UNKNOWN;
  if (specs.length === 0) {
    if (firstKey <= 0) return 0;
    const last = lastKey < 0 ? frame.argc + lastKey : lastKey;
    const range = { first: firstKey, last, step: Math.max(1, keyStep) };
    return addRange(out, frame, range) ? out.count : KEYS_UNKNOWN;
  }
  for (const spec of specs) {
    // Such an argument only determines the slot, as a shard channel does.
    if (spec.flags.includes('not_key')) continue;
    const first = findSearchStart(spec.begin, bytes, frame);
    if (first > 0 && !addFound(spec.find, first, { bytes, frame }, out)) return KEYS_UNKNOWN;
  }
  return out.count;
}

/** Returns the argument index at which the key search starts, or 0 if there are no keys. */
function findSearchStart(
  begin: DiscoveredKeySpec['begin'],
  bytes: Uint8Array,
  frame: CommandFrame,
): number {
  if (begin.type === 'index') return begin.index;
  const isForward = begin.from > 0;
  let at = isForward ? begin.from : frame.argc + begin.from;
  // Skip the last argument, because no key can follow it.
  for (; at > 0 && at < frame.argc - (isForward ? 1 : 0); at += isForward ? 1 : -1) {
    if (argumentIs(begin.keyword, bytes, frame, at)) return at + 1;
  }
  return 0;
}

/** Adds the keys of one specification, starting at argument `first`. Returns `false` if the arguments do not fit it. */
function addFound(
  find: DiscoveredKeySpec['find'],
  first: number,
  { bytes, frame }: { readonly bytes: Uint8Array; readonly frame: CommandFrame },
  out: KeyPositions,
): boolean {
  if (find.type === 'keynum') {
    if (first + find.at >= frame.argc) return false;
    const count = integerArgument(bytes, frame, first + find.at);
    if (!(count >= 0 && count <= frame.argc)) return false;
    const start = first + find.first;
    const range = { first: start, last: start + (count - 1) * find.step, step: find.step };
    return count === 0 || addRange(out, frame, range);
  }
  let last = first + find.last;
  if (find.last < 0) {
    // With a limit of n, only the first 1/n of the remaining arguments are keys, as in XREAD.
    const { limit } = find;
    last =
      limit > 1
        ? first + Math.trunc((frame.argc - first) / limit) + find.last
        : frame.argc + find.last;
  }
  return addRange(out, frame, { first, last, step: find.step });
}

/** Adds the indexes from `first` to `last`. Returns `false` if the range is empty or outside the arguments. */
function addRange(
  out: KeyPositions,
  frame: CommandFrame,
  { first, last, step }: { readonly first: number; readonly last: number; readonly step: number },
): boolean {
  if (first <= 0 || last < first || last >= frame.argc) return false;
  for (let i = first; i <= last; i += step) out.add(i);
  return true;
}

/** Writes a command's entry in the reply to COMMAND INFO. */
export function writeDiscoveredInfo(writer: RespWriter, command: DiscoveredCommand): void {
  const { specs, subcommands, tips } = command;
  writer.array(10).bulk(command.name).integer(command.arity);
  writeStringSet(writer, [...command.flags]);
  writer.integer(command.firstKey).integer(command.lastKey).integer(command.keyStep);
  writeStringSet(writer, command.categories);
  writer.set(tips.length);
  for (const tip of tips) writer.bulk(tip);
  writer.set(specs?.length ?? 0);
  for (const spec of specs ?? []) writeSpec(writer, spec);
  if (subcommands.size === 0) writer.set(0);
  else writer.array(subcommands.size);
  for (const subcommand of subcommands.values()) writeDiscoveredInfo(writer, subcommand);
}

function writeSpec(writer: RespWriter, { flags, begin, find }: DiscoveredKeySpec): void {
  writer.map(3).bulk('flags');
  writeStringSet(writer, flags);
  writer.bulk('begin_search').map(2).bulk('type').bulk(begin.type).bulk('spec');
  if (begin.type === 'index') writer.map(1).bulk('index').integer(begin.index);
  else {
    writer.map(2).bulk('keyword').bulk(begin.keyword);
    writer.bulk('startfrom').integer(begin.from);
  }
  writer.bulk('find_keys').map(2).bulk('type').bulk(find.type).bulk('spec').map(3);
  if (find.type === 'range') {
    writer.bulk('lastkey').integer(find.last).bulk('keystep').integer(find.step);
    writer.bulk('limit').integer(find.limit);
  } else {
    writer.bulk('keynumidx').integer(find.at).bulk('firstkey').integer(find.first);
    writer.bulk('keystep').integer(find.step);
  }
}

/** Writes a set of simple strings, such as flags. */
export function writeStringSet(writer: RespWriter, values: readonly string[]): void {
  writer.set(values.length);
  for (const value of values) writer.simple(value);
}

/** Reads a RESP3 map, or its RESP2 form, a flat list of names and values. */
function getFields(value: RespValue): ReadonlyMap<string, RespValue> {
  if (value.type === 'map')
    return new Map(value.entries.map(([key, field]) => [getText(key), field]));
  const items = getItems(value);
  const fields = new Map<string, RespValue>();
  for (let i = 0; i + 1 < items.length; i += 2) {
    const field = items[i + 1];
    if (field !== undefined) fields.set(getText(items[i]), field);
  }
  return fields;
}

function getItems(value: RespValue | undefined): readonly RespValue[] {
  return value !== undefined && 'items' in value ? value.items : [];
}

function getText(value: RespValue | undefined): string {
  return getReplyText(value) ?? '';
}

function getTexts(value: RespValue | undefined): readonly string[] {
  return getItems(value).map(getText);
}

function getInteger(value: RespValue | undefined): number {
  const number = Number(getText(value));
  return Number.isSafeInteger(number) ? number : 0;
}
