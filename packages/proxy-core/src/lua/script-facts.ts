// What the source of a script tells about it. Only the word check (see `isSafeGlobal`) is a security boundary: a script
// that hides the name of a command gets a mirror that denies it. `mirror-rules.ts` explains mirrors.
import { Buffer } from 'node:buffer';
import { COMMAND_FLAG, COMMAND_NAMES, hasFlag } from '@undermoon/commands';
import { isInstance } from '@undermoon/runtime';
import type { Identifier, Node } from 'luaparse';
import { COPYING_READ } from '../protocol/copying-read.ts';
import { type ApiCall, findApiCalls, getApiField } from './api-calls.ts';
import { provesFunction, provesLibrary, provesScript } from './declared-keys.ts';
import { findKeyspaceUse, type KeyspaceUse } from './keyspace-calls.ts';
import { findLibraryState } from './library-state.ts';
import { getCommandGroups, GROUP } from './mirror-rules.ts';
import { findCalledFunction, findCodeStart } from './script-text.ts';
import { getArguments, getField, getRange, getString, isCall, SyntaxTree } from './syntax-tree.ts';

export interface ScriptFacts {
  /**
   * True if the script can reach neither the global table nor the settings of the interpreter that all scripts share.
   */
  readonly passesWordCheck: boolean;
  /** True if the source shows that the script accesses only the keys in `KEYS`. */
  readonly usesDeclaredKeysOnly: boolean;
  /** True if the source shows that it only reads, and only those keys. */
  readonly onlyReadsKeys: boolean;
  /** False if the script has no way to choose the text of an error reply, and so cannot imitate a redirect. */
  readonly mayForgeErrors: boolean;
  /** True if it names VADD, or SORT and STORE, and does not start with `EXACT_MARK`. */
  readonly namesInexactWrite: boolean;
  /** False if the source shows that a server at `maxmemory` would let it run to its end. */
  readonly mayNeedMemory: boolean;
  /** The bit set of `GROUP` for the commands that it may call. */
  readonly commandGroups: number;
  /** The strings that are names of commands, as the script spells them. */
  readonly commands: readonly string[];
  /** True if it calls no other commands than those. */
  readonly namesAllCommands: boolean;
  /** True if it ignores the replies to the commands that the undo may defer. */
  readonly ignoresReplies: boolean;
  readonly keyspaceUse: KeyspaceUse;
  /** The start and the end of each call in `return redis.call(...)`, counted from `findCodeStart`. */
  readonly tailCalls: readonly number[];
}

/** Longer scripts get every check without being analyzed. */
const ANALYZED_BYTES_MAX = 262_144;

/** The worst case, assumed for a script that cannot be analyzed. -1 has the bits of all groups. */
const UNKNOWN: ScriptFacts = {
  passesWordCheck: false,
  usesDeclaredKeysOnly: false,
  onlyReadsKeys: false,
  mayForgeErrors: true,
  namesInexactWrite: false,
  mayNeedMemory: true,
  commandGroups: -1,
  commands: [],
  namesAllCommands: false,
  ignoresReplies: false,
  keyspaceUse: 'none',
  tailCalls: [],
};

/** The facts of the proxy's own `COPYING_READ`, which needs no wrapper. */
export const BUILT_IN: ScriptFacts = { ...UNKNOWN, mayForgeErrors: false };

/** Starts the proxy's own scripts that make a write replicate exactly. */
export const EXACT_MARK = '-- exact write\n';

const toSet = (words: string): ReadonlySet<string | undefined> => new Set(words.split(/\s+/));

const API_FIELDS = toSet(`call pcall error_reply status_reply sha1hex log setresp acl_check_cmd
  replicate_commands register_function LOG_DEBUG LOG_VERBOSE LOG_NOTICE LOG_WARNING REDIS_VERSION REDIS_VERSION_NUM
  VALKEY_VERSION VALKEY_VERSION_NUM SERVER_NAME`);
const JSON_FIELDS = toSet('encode decode null');
const UNSAFE_GLOBALS = toSet(
  '_G load loadstring getfenv setfenv getmetatable newproxy debug collectgarbage',
);
/** The server's error handler is a global function that turns its argument into an error. */
const ERROR_NAMES = toSet(`err error error_reply assert pcall xpcall coroutine rawset setmetatable
  setresp decode __redis__err__handler __server__err__handler`);
const DEFERRABLE = toSet('publish spublish xack xdel xtrim');
const LUA_SHEBANG = /^#!lua\s/;

const KNOWN_COMMANDS: ReadonlySet<string> = new Set(COMMAND_NAMES);
const READING_COMMANDS: ReadonlySet<string> = new Set(
  COMMAND_NAMES.filter((name, id) => hasFlag(id, COMMAND_FLAG.READONLY) || name === 'time'),
);
const GROWING_COMMANDS: ReadonlySet<string> = new Set(
  COMMAND_NAMES.flatMap((name, id) =>
    hasFlag(id, COMMAND_FLAG.DENYOOM) ? name.split('|', 1) : [],
  ),
);

export function analyzeScript(body: Buffer): ScriptFacts {
  if (body.length > ANALYZED_BYTES_MAX) return UNKNOWN;
  if (body.equals(COPYING_READ)) return BUILT_IN;
  const codeStart = findCodeStart(body);
  if (codeStart > 0 && !LUA_SHEBANG.test(body.toString('latin1', 0, codeStart))) return UNKNOWN;
  const code = body.toString('latin1', codeStart);
  const facts = inspect(code, (tree) => findFacts(tree, code, provesScript)) ?? UNKNOWN;
  return codeStart > 0 ? { ...facts, mayNeedMemory: true } : facts;
}

export interface LibraryFacts {
  /** A variable in which the library keeps state between calls, or `null`. */
  readonly state: string | null;
  /** For each function. They are those of the whole library, since a function can call any code in it. */
  readonly facts: readonly ScriptFacts[];
}

/** @param code The source of a library, without the shebang line. */
export function analyzeLibrary(code: string, functions: readonly string[]): LibraryFacts {
  const found = inspect(code, (tree) => {
    const whole = findFacts(tree, code, provesLibrary);
    const state = findLibraryState(tree);
    const facts = functions.map((name) =>
      // Only an unwrapped call keeps the state, so look closer at whether this function needs the guard.
      state === null || whole.usesDeclaredKeysOnly
        ? whole
        : { ...whole, usesDeclaredKeysOnly: provesFunction(tree, findApiCalls(tree), name) },
    );
    return { state, facts };
  });
  return found ?? { state: null, facts: functions.map(() => UNKNOWN) };
}

/** Returns `null` if the code is not valid, or is nested too deeply for the stack. */
function inspect<T>(code: string, read: (tree: SyntaxTree) => T): T | null {
  try {
    return read(new SyntaxTree(code));
  } catch (error) {
    if (isInstance(error, SyntaxError) || isInstance(error, RangeError)) return null;
    throw error;
  }
}

function findFacts(tree: SyntaxTree, code: string, proves: typeof provesScript): ScriptFacts {
  const api = findApiCalls(tree);
  const { calls } = api;
  const strings = [...new Set(tree.nodes.flatMap((node) => getString(node) ?? []))];
  const words = new Set(strings.map((text) => text.toLowerCase()));
  const commands = strings.filter((text) => KNOWN_COMMANDS.has(text.toLowerCase()));
  const isInexact = words.has('vadd') || (words.has('sort') && words.has('store'));
  const passesWordCheck = tree.globals.every((node) => isSafeGlobal(tree, node));
  const usesDeclaredKeysOnly = proves(tree, api);
  return {
    passesWordCheck,
    usesDeclaredKeysOnly,
    onlyReadsKeys:
      passesWordCheck &&
      usesDeclaredKeysOnly &&
      calls.every(({ command = '' }) => READING_COMMANDS.has(command.toLowerCase())),
    mayForgeErrors: !passesWordCheck || tree.nodes.some((node) => isErrorSource(tree, node)),
    namesInexactWrite: isInexact && !code.startsWith(EXACT_MARK),
    mayNeedMemory: !usesDeclaredKeysOnly || !words.isDisjointFrom(GROWING_COMMANDS),
    commandGroups: findCommandGroups(tree, words, calls),
    // A substring would keep the source alive.
    commands: commands.map((name) => Buffer.from(name).toString()),
    namesAllCommands:
      passesWordCheck &&
      api.isComplete &&
      calls.every(({ command = '' }) => KNOWN_COMMANDS.has(command.toLowerCase())) &&
      !tree.nodes.some((node) => getApiField(node) === 'acl_check_cmd'),
    ignoresReplies:
      passesWordCheck &&
      api.isComplete &&
      calls.every(
        ({ node, command }) =>
          (command !== undefined && !DEFERRABLE.has(command.toLowerCase())) ||
          tree.getParent(node)?.type === 'CallStatement',
      ),
    keyspaceUse: findKeyspaceUse(tree, calls, findCalledFunction(code)),
    tailCalls: calls.flatMap(({ node }) => {
      const parent = tree.getParent(node);
      const isTail = parent?.type === 'ReturnStatement' && parent.arguments.length === 1;
      return isTail ? getRange(node) : [];
    }),
  };
}

/**
 * The word check: what a script outside the sandbox may name. Lua resolves a global only by its name or through the
 * global table, and every way to that table is ruled out. The other globals are read-only and keep no state, apart from
 * the seed of `math.random`.
 */
function isSafeGlobal(tree: SyntaxTree, node: Identifier): boolean {
  const field = getField(tree.getParent(node), node.name);
  if (node.name === 'redis' || node.name === 'server') return API_FIELDS.has(field);
  return node.name === 'cjson' ? JSON_FIELDS.has(field) : !UNSAFE_GLOBALS.has(node.name);
}

/**
 * Finds the ways in which a script that passes the word check can choose an error. It must raise one, or return a table
 * with the field `err`. To get such a table, it must name that field, assign to a computed key, catch an error, or call
 * a function that takes the keys from data.
 */
function isErrorSource(tree: SyntaxTree, node: Node): boolean {
  if (node.type === 'MemberExpression') return ERROR_NAMES.has(node.identifier.name);
  if (node.type === 'TableKeyString') return node.key.name === 'err';
  if (node.type === 'TableKey') return !isNumber(node.key);
  if (node.type === 'IndexExpression') return tree.isTarget(node) && !isNumber(node.index);
  if (node.type !== 'Identifier' || tree.getVariable(node) !== undefined) return false;
  const field = getField(tree.getParent(node), node.name);
  return node.name === 'cmsgpack' ? field !== 'pack' : ERROR_NAMES.has(node.name);
}

/** Without metatables, arithmetic yields nothing else. */
function isNumber(node: Node): boolean {
  if (node.type === 'BinaryExpression') return node.operator === '+' || node.operator === '-';
  return node.type === 'NumericLiteral';
}

function findCommandGroups(
  tree: SyntaxTree,
  words: ReadonlySet<string>,
  calls: readonly ApiCall[],
): number {
  let groups = 0;
  for (const word of words) groups |= getCommandGroups(word);
  for (const { node, command } of calls) {
    const [first] = getArguments(node);
    // `redis.call(unpack(ARGV))` runs any command. COPY is not worth a wrapper for the users who lose nothing else.
    if (first !== undefined && isCall(first) && tree.isGlobal(first.base, 'unpack'))
      groups |= ~GROUP.OTHER_DATABASES;
    else if (command !== undefined && !KNOWN_COMMANDS.has(command.toLowerCase()))
      groups |= GROUP.UNLISTED;
  }
  return groups;
}
