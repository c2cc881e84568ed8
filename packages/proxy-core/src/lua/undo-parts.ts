// Chooses the Lua that undoes a script's writes. A script gets only the inverses of the commands that it may call.
import { COMMAND_FLAG, COMMAND_NAMES, hasFlag } from '@undermoon/commands';
import { PART } from './script-policy.ts';
import { CREATE_JOURNAL_LUA } from './wrapper/create-journal.ts';
import { CREATE_UNDO_LUA } from './wrapper/create-undo.ts';
import { DESCRIBE_STOP_LUA } from './wrapper/describe-stop.ts';
import { INVERT_EXPIRY_LUA } from './wrapper/invert-expiry.ts';
import { INVERT_LIST_LUA } from './wrapper/invert-list.ts';
import { INVERT_MEMBERS_LUA } from './wrapper/invert-members.ts';
import { INVERT_STREAM_LUA } from './wrapper/invert-stream.ts';
import { INVERT_STRING_LUA } from './wrapper/invert-string.ts';
import { SAVE_ELEMENTS_LUA } from './wrapper/save-elements.ts';

/** Any key up to this size is saved. The larger ones of a call share `SAVED_BYTES_MAX`. */
const SMALL_BYTES_MAX = 32_768;
const SAVED_BYTES_MAX = 4_194_304;

const toList = (words: string): string[] => words.split(/\s+/);

/** The commands that each file has inverses for. */
const EXPIRY_WRITES = toList('expire expireat persist pexpire pexpireat');
const LIST_WRITES = toList(
  'linsert lmove lpop lpush lpushx lrem lset ltrim rpop rpoplpush rpush rpushx',
);
const MEMBER_WRITES =
  toList(`geoadd hdel hincrby hincrbyfloat hmset hset hsetnx sadd smove spop srem
  zadd zincrby zpopmax zpopmin zrem zremrangebylex zremrangebyrank zremrangebyscore`);
const STREAM_WRITES = toList('xack xadd xdel xtrim');
const STRING_WRITES = toList('append setbit setrange');

const READS = COMMAND_NAMES.filter(
  (name, id) => hasFlag(id, COMMAND_FLAG.READONLY) && !name.includes('|'),
);

const quote = (names: string[]): string => JSON.stringify(` ${names.join(' ')} `);

/**
 * Returns the values of the placeholders that the files of the undo have.
 * @param commands All that the script calls, in lower case, or `null` if they are not known.
 * @param include Returns a file as a function, or nil if it is not needed.
 */
export function listUndoValues(
  parts: number,
  commands: readonly string[] | null,
  include: (file: string, isNeeded?: boolean) => string,
): Record<string, () => string | number | boolean> {
  const has = (part: number): boolean => (parts & part) !== 0;
  const select = (names: string[]): string[] =>
    names.filter((name) => commands?.includes(name) !== false);
  const includeFor = (file: string, names: string[]): string =>
    include(file, select(names).length > 0);
  return {
    CREATE_JOURNAL: () => include(CREATE_JOURNAL_LUA),
    CREATE_UNDO: () => include(CREATE_UNDO_LUA, has(PART.UNDO)),
    DESCRIBE_STOP: () => include(DESCRIBE_STOP_LUA),
    EXPIRY_WRITES: () => quote(select(EXPIRY_WRITES)),
    HAS_UNDO: () => has(PART.UNDO),
    IGNORES_REPLIES: () => has(PART.IGNORES_REPLIES),
    INVERT_EXPIRY: () => includeFor(INVERT_EXPIRY_LUA, EXPIRY_WRITES),
    INVERT_LIST: () => includeFor(INVERT_LIST_LUA, LIST_WRITES),
    INVERT_MEMBERS: () =>
      include(INVERT_MEMBERS_LUA, has(PART.RESTRICTED) || select(MEMBER_WRITES).length > 0),
    INVERT_STREAM: () => includeFor(INVERT_STREAM_LUA, STREAM_WRITES),
    INVERT_STRING: () => includeFor(INVERT_STRING_LUA, STRING_WRITES),
    IS_RESTRICTED: () => has(PART.RESTRICTED),
    LIST_WRITES: () => quote(select(LIST_WRITES)),
    MEMBER_WRITES: () => quote(select(MEMBER_WRITES)),
    SAVE_ELEMENTS: () => include(SAVE_ELEMENTS_LUA, has(PART.RESTRICTED)),
    SAVED_BYTES_MAX: () => SAVED_BYTES_MAX,
    SAVES_ALL: () => has(PART.SAVES_ALL),
    SMALL_BYTES_MAX: () => SMALL_BYTES_MAX,
    STREAM_WRITES: () => quote(select(STREAM_WRITES)),
    STRING_WRITES: () => quote(select(STRING_WRITES)),
    UNCHANGING_COMMANDS: () => quote(['command', 'time', ...select(READS)]),
  };
}
