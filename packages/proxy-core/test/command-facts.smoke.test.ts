// Some features need a fact about a command that servers do not report. These tests fail when a row of the command
// table lacks one. Add the fact, or list the command here with the reason why it needs none.
import {
  COMMAND_ARITY,
  COMMAND_FAMILY,
  COMMAND_FLAG,
  COMMAND_KEY_FINDER,
  COMMAND_NAMES,
  FAMILY,
  hasFlag,
  isDedicated,
  isInCategory,
  isOptional,
  isScript,
  KEY_FINDER,
  takesKeys,
} from '@undermoon/commands';
import { encodeCommand, RequestScanner } from '@undermoon/resp';
import { expect, test } from 'vitest';
import { TENANT_SCRIPT_COMMANDS } from '../src/auth/tenant-commands.ts';
import { parseBlockingTimeoutMs } from '../src/commands/blocking/blocking-timeout.ts';
import { MULTI_SOURCE_COMMANDS } from '../src/commands/cross-shard/combine-across.ts';
import { isBlockingMove } from '../src/commands/cross-shard/blocking-move.ts';
import { isPop } from '../src/commands/cross-shard/pop-across.ts';
import { isStreamRead } from '../src/commands/cross-shard/read-streams.ts';
import { KEY_SPECS_LUA } from '../src/lua/wrapper/key-specs.generated.ts';
import { resolveOptions } from '../src/options/options.ts';
import { PluginHost } from '../src/plugins/plugin-host.ts';
import { usesStringValues } from '../src/protocol/compressed-arguments.ts';
import { locateKeysInReply } from '../src/protocol/namespaced-reply.ts';
import { hasCursor } from '../src/protocol/server-cursor.ts';
import { getFirstSplitKey } from '../src/protocol/split-command.ts';
import { FAMILY_NAMES } from '../src/stats/command-families.ts';

/** Lists the data commands that match, without those that run scripts. */
function listCommands(matches: (id: number, name: string) => boolean): string {
  return COMMAND_NAMES.filter(
    (name, id) =>
      COMMAND_FAMILY[id] === FAMILY.KEYS && takesKeys(id) && !isScript(id) && matches(id, name),
  ).join(' ');
}

test('compression knows every string command', () => {
  const isString = (id: number) => isInCategory(id, 'string') || isInCategory(id, 'bitmap');
  // DIGEST must hash the stored bytes, because IFDEQ compares with those.
  expect(listCommands((id) => isString(id) && !usesStringValues(id))).toBe('digest');
});

test('every command with several keys is split or emulated across shards', () => {
  const isHandled = (id: number) =>
    getFirstSplitKey(id) > 0 ||
    MULTI_SOURCE_COMMANDS.has(id) ||
    isBlockingMove(id) ||
    isPop(id) ||
    isStreamRead(id);
  // These take the commit protocol, or have handlers of their own.
  expect(listCommands((id) => COMMAND_KEY_FINDER[id] !== KEY_FINDER.FIXED && !isHandled(id))).toBe(
    'copy lmove msetnx rename renamenx rpoplpush smove sort sort_ro watch',
  );
});

test('every blocking command has a dedicated connection and a known timeout', () => {
  const hasTimeout = (id: number, name: string): boolean => {
    const bytes = encodeCommand([
      name,
      ...Array<string>(Math.abs(COMMAND_ARITY[id]!) - 1).fill('1'),
    ]);
    const scanner = new RequestScanner();
    scanner.scan(bytes, 0, bytes.length);
    return parseBlockingTimeoutMs(bytes, scanner) !== null;
  };
  // These block only with an option.
  expect(
    listCommands(
      (id, name) =>
        hasFlag(id, COMMAND_FLAG.BLOCKING) && !(isDedicated(id) && hasTimeout(id, name)),
    ),
  ).toBe('xread xreadgroup');
});

test('every cursor is tied to its server', () => {
  // ARSCAN takes a range of indexes.
  expect(listCommands((id, name) => name.endsWith('scan') && !hasCursor(id))).toBe('arscan');
});

test("a tenant's prefix is removed from the replies of pops and stream commands", () => {
  // These name no key, not even in an error.
  expect(
    listCommands(
      (id) => (isPop(id) || isInCategory(id, 'stream')) && locateKeysInReply(id, 'a:') === null,
    ),
  ).toBe('xack xackdel xadd xcfgset xdel xdelex xidmprecord xlen xrange xrevrange xsetid xtrim');
});

test("a tenant's scripts can call every optional command", () => {
  expect(
    listCommands(
      (id, name) =>
        isOptional(id) &&
        !(TENANT_SCRIPT_COMMANDS.includes(id) && KEY_SPECS_LUA.includes(` ${name} `)),
    ),
  ).toBe('');
});

test('plugins, such as the cache, see every command as a read or a write', () => {
  const host = new PluginHost([], resolveOptions({}));
  const getCategory = (id: number) => (hasFlag(id, COMMAND_FLAG.WRITE) ? '@write' : '@read');
  expect(listCommands((id) => !host.getType(id).categories.includes(getCategory(id)))).toBe(
    'watch',
  );
});

test('the families of the traffic statistics fit a bit set', () => {
  expect(FAMILY_NAMES.length).toBeLessThan(32);
});
