import { Buffer } from 'node:buffer';
import {
  argumentIs,
  argumentViewsOf,
  COMMAND_FAMILY,
  COMMAND_ID,
  type CommandFrame,
  commandName,
  FAMILY,
  integerArgument,
  isArityOk,
  type KeyPositions,
  locateKeys,
} from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { type DatabaseOptions, isDatabase, prefixOf } from '../protocol/key-space.ts';

/** The database that a command is for. `keys` is used for a moment. */
interface Space {
  readonly prefix: string;
  readonly options: DatabaseOptions;
  readonly keys: KeyPositions;
  /** What runs in place of the command's script, with the prefix as its last argument; null: that script. */
  readonly script: Buffer | null;
}

/** The command with the keys and patterns that it means in a database. Null: it stays as it is. */
export function commandInSpace(
  id: number,
  bytes: Buffer,
  frame: CommandFrame,
  space: Space,
): Buffer | null {
  const { prefix, options, keys, script } = space;
  if (prefix === '' && id !== COMMAND_ID.COPY) return null;
  if (id === COMMAND_ID.SCAN) return scanOf(bytes, frame, prefix);
  const isPattern = id === COMMAND_ID.KEYS && isArityOk(id, frame.argc);
  if (!isPattern && COMMAND_FAMILY[id] !== FAMILY.KEYS) return null;
  const keyCount = isPattern ? 1 : locateKeys(id, bytes, frame, keys);
  if (keyCount < 0 || (keyCount === 0 && script === null)) return null;
  const places = isPattern ? [1] : [...keys.indexes.subarray(0, keyCount)];
  const words = argumentViewsOf(frame, bytes);
  if (id === COMMAND_ID.COPY) return copyOf(words, databaseOfCopy(bytes, frame, options), space);
  if (id === COMMAND_ID.SORT || id === COMMAND_ID.SORT_RO) {
    const patterns = valuesOf(['BY', 'GET'], ['STORE'], bytes, frame);
    // Others lead to no key: '#' is the element itself.
    places.push(...patterns.filter((index) => words[index]?.includes('*') === true));
  }
  for (const index of places) words[index] = withPrefix(prefix, words[index]);
  if (script === null) return encodeCommand(words);
  const isReading = commandName(id).endsWith('_ro');
  return encodeCommand([isReading ? 'EVAL_RO' : 'EVAL', script, ...words.slice(2), prefix]);
}

/** SCAN for the keys of one database. */
function scanOf(bytes: Buffer, frame: CommandFrame, prefix: string): Buffer | null {
  if (!isArityOk(COMMAND_ID.SCAN, frame.argc)) return null;
  const words = argumentViewsOf(frame, bytes);
  const patterns = valuesOf(['MATCH'], ['COUNT', 'TYPE'], bytes, frame);
  for (const index of patterns) words[index] = withPrefix(prefix, words[index]);
  // Of several patterns the last one counts.
  return encodeCommand([...words.slice(0, 2), 'MATCH', `${prefix}*`, ...words.slice(2)]);
}

/** COPY to the database that it names; null: to the client's own. */
function copyOf(
  words: readonly Buffer[],
  database: number | null,
  { prefix, options }: Space,
): Buffer {
  const [name = '', source, destination, ...rest] = words;
  const target = database === null ? prefix : prefixOf(database, options);
  const isReplacing = rest.some((word) => /^replace$/i.test(word.toString('latin1')));
  return encodeCommand([
    name,
    withPrefix(prefix, source),
    withPrefix(target, destination),
    // The servers do not know the database.
    ...(database === null ? rest : isReplacing ? ['REPLACE'] : []),
  ]);
}

/** Null: COPY names no database, or there is a fault, which is found later. */
function databaseOfCopy(
  bytes: Buffer,
  frame: CommandFrame,
  options: DatabaseOptions,
): number | null {
  let database: number | null = null;
  for (let i = 3; i < frame.argc; i++) {
    if (argumentIs('REPLACE', bytes, frame, i)) continue;
    if (!argumentIs('DB', bytes, frame, i) || i + 1 === frame.argc) return null;
    i++;
    database = integerArgument(bytes, frame, i);
    if (!isDatabase(database, options)) return null;
  }
  return database;
}

/** The indexes of the words after these options. `others`: further options with one value. */
function valuesOf(
  names: readonly string[],
  others: readonly string[],
  bytes: Buffer,
  frame: CommandFrame,
): number[] {
  const found: number[] = [];
  for (let i = 2; i + 1 < frame.argc; i++) {
    const isOneOf = (list: readonly string[]): boolean =>
      list.some((name) => argumentIs(name, bytes, frame, i));
    if (isOneOf(names)) found.push(++i);
    else if (isOneOf(others)) i++;
    else if (argumentIs('LIMIT', bytes, frame, i)) i += 2;
  }
  return found;
}

function withPrefix(prefix: string, word: Buffer = Buffer.alloc(0)): Buffer {
  return Buffer.concat([Buffer.from(prefix), word]);
}
