// What the text of a script tells about it. Only the word check (see `UNSAFE_WORD`) is a security boundary: a script
// that hides the name of a command gets a mirror that denies it. `mirror-rules.ts` explains mirrors.
import type { Buffer } from 'node:buffer';
import { COMMAND_FLAG, COMMAND_NAMES, hasFlag } from '@undermoon/commands';
import { COPYING_READ } from '../protocol/copying-read.ts';
import { getCommandGroups, GROUP } from './mirror-rules.ts';
import { ANALYZED_BYTES_MAX, usesDeclaredKeysOnly } from './script-guard.ts';
import {
  blankCommentsAndStrings,
  findCodeStart,
  getCallPattern,
  stripCommentsAndStrings,
} from './script-text.ts';

export interface ScriptFacts {
  /**
   * True if the script can reach neither the global table nor the settings of the interpreter that all scripts share.
   */
  readonly passesWordCheck: boolean;
  /** True if the text shows that the script accesses only the keys in `KEYS`. */
  readonly usesDeclaredKeysOnly: boolean;
  /** False if the script has no way to choose the text of an error reply, and so cannot imitate a redirect. */
  readonly mayForgeErrors: boolean;
  /** True if it names VADD, or SORT and STORE, and does not start with `EXACT_MARK`. */
  readonly namesInexactWrite: boolean;
  /** False if the text shows that a server at `maxmemory` would let it run to its end. */
  readonly mayNeedMemory: boolean;
  /** The bit set of `GROUP` for the commands that it may call. */
  readonly commandGroups: number;
}

/** The worst case, assumed for a script that is too long to analyze. -1 has the bits of all groups. */
const UNKNOWN: ScriptFacts = {
  passesWordCheck: false,
  usesDeclaredKeysOnly: false,
  mayForgeErrors: true,
  namesInexactWrite: false,
  mayNeedMemory: true,
  commandGroups: -1,
};

/** The facts of the proxy's own `COPYING_READ`, which needs no wrapper. */
export const BUILT_IN: ScriptFacts = { ...UNKNOWN, mayForgeErrors: false };

/** Starts the proxy's own scripts that make a write replicate exactly. */
export const EXACT_MARK = '-- exact write\n';

const API_MEMBERS = `call pcall error_reply status_reply sha1hex log setresp acl_check_cmd replicate_commands
  register_function LOG_(?:DEBUG|VERBOSE|NOTICE|WARNING) (?:REDIS|VALKEY)_VERSION(?:_NUM)? SERVER_NAME`;

/**
 * Matches what a script outside the sandbox must not name. Lua resolves a global only by its name or through the global
 * table, and every way to that table is listed. The other globals are read-only and keep no state, apart from the seed
 * of `math.random`.
 *
 * The code must also be printable ASCII, so that `script-text.ts` finds the same comments and strings as Lua. Lua takes
 * a NUL byte after a digit for an exponent mark, and the first `-` of what looks like a comment for its sign.
 */
const UNSAFE_WORD = new RegExp(
  [
    String.raw`[^\t-\r -~]`,
    String.raw`\b(?:_G|load|loadstring|[gs]etfenv|getmetatable|newproxy|debug|collectgarbage)\b`,
    String.raw`\bcjson\b(?!\s*\.\s*(?:encode|decode|null)\b)`,
    String.raw`\b(?:redis|server)\b(?!\s*\.\s*(?:${API_MEMBERS.split(/\s+/).join('|')})\b)`,
  ].join('|'),
);

/**
 * Matches the ways in which a script that passes the word check can choose an error. It must raise one, or return a
 * table with the field `err`. To get such a table, it must name that field, assign to a computed key, catch an error,
 * or call a function that takes the keys from data.
 */
const ERROR_SOURCE = new RegExp(
  [
    String.raw`\b(?:err|error|error_reply|assert|x?pcall|coroutine|rawset|setmetatable|setresp|decode)\b`,
    // The server's error handler is a global function that turns its argument into such a table.
    '__err__handler',
    String.raw`\bcmsgpack\b(?!\s*\.\s*pack\b)`,
    // An index before a comma may be in a list of assignments. `[1]` and `[#list + 1]` are numbers.
    String.raw`\](?<!\[\s*(?:\d+|#\s*\w+\s*\+\s*1)\s*\])\s*(?:,|=(?!=))`,
  ].join('|'),
);
const LUA_SHEBANG = /^#!lua\s/;

const KNOWN_COMMANDS: ReadonlySet<string> = new Set(COMMAND_NAMES);
const GROWING_COMMANDS: ReadonlySet<string> = new Set(
  COMMAND_NAMES.flatMap((name, id) =>
    hasFlag(id, COMMAND_FLAG.DENYOOM) ? name.split('|', 1) : [],
  ),
);

/** Analyzes a script, or the code of a function library. */
export function analyzeScript(body: Buffer): ScriptFacts {
  if (body.length > ANALYZED_BYTES_MAX) return UNKNOWN;
  if (body.equals(COPYING_READ)) return BUILT_IN;
  const codeStart = findCodeStart(body);
  const source = body.toString('latin1', codeStart);
  const code = blankCommentsAndStrings(source);
  const passesWordCheck = !UNSAFE_WORD.test(code);
  const isLua = codeStart === 0 || LUA_SHEBANG.test(body.toString('latin1', 0, codeStart));
  const text = stripCommentsAndStrings(source);
  const names = new Set(listNames(text).map((name) => name.toLowerCase()));
  const isInexact = names.has('vadd') || (names.has('sort') && names.has('store'));
  const isTransparent = usesDeclaredKeysOnly(body);
  return {
    passesWordCheck,
    mayNeedMemory: !isTransparent || codeStart > 0 || !names.isDisjointFrom(GROWING_COMMANDS),
    namesInexactWrite: isInexact && !source.startsWith(EXACT_MARK),
    mayForgeErrors: !isLua || !passesWordCheck || ERROR_SOURCE.test(code),
    usesDeclaredKeysOnly: isTransparent,
    commandGroups: findCommandGroups(text),
  };
}

/** Lists the strings that could be the name of a command, as the script spells them. */
export function listNames(code: string): readonly string[] {
  return [...new Set(Array.from(code.matchAll(/['"](\w*)[\w-]*['"]/g), ([, name = '']) => name))];
}

function findCommandGroups(code: string): number {
  let groups = 0;
  for (const name of listNames(code)) groups |= getCommandGroups(name.toLowerCase());
  const firstArgument = String.raw`${getCallPattern(code)}\s*\(\s*(?:unpack\b|['"]([\w-]*))`;
  for (const [, name] of code.matchAll(new RegExp(firstArgument, 'g'))) {
    // `redis.call(unpack(ARGV))` runs any command. COPY is not worth a wrapper for the users who lose nothing else.
    if (name === undefined) groups |= ~GROUP.OTHER_DATABASES;
    else if (!KNOWN_COMMANDS.has(name.toLowerCase())) groups |= GROUP.UNLISTED;
  }
  return groups;
}
