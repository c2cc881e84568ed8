// Validates the application's plugin objects at startup, and converts them to the form that `PluginHost` runs.
import { isCategory, isDiscoverableCommand } from '@undermoon/acl/internal';
import { ACL_CATEGORY_NAMES, COMMAND_FLAG, COMMAND_NAMES, hasFlag } from '@undermoon/commands';
import { findUnknownOption, isPlainObject, suggestion } from '@undermoon/runtime';
import { ProxyError } from '../errors.ts';
import { type DiscoveredCommand, isCommandName } from '../protocol/discovered-command.ts';
import type { CustomCommand, ProxyPlugin } from './api/plugin.ts';
import { INTERNAL, type InternalPlugin } from './command-observer.ts';

const DEFAULT_TIMEOUT_MS = 5000;
/** The longest delay that timers support. */
export const TIMEOUT_MS_MAX: number = 2 ** 31 - 1;

// The values in these two objects are unused. `satisfies` makes the compiler check that no field is missing.
const PLUGIN_FIELDS = Object.keys({
  name: 0,
  match: 0,
  timeoutMs: 0,
  setup: 0,
  close: 0,
  intercept: 0,
  onCommand: 0,
  onReply: 0,
  onDenied: 0,
  commands: 0,
} satisfies Record<keyof ProxyPlugin, 0>);
const COMMAND_FIELDS = Object.keys({
  arity: 0,
  categories: 0,
  keys: 0,
  run: 0,
} satisfies Record<keyof CustomCommand, 0>);

/** A validated plugin. Its hooks are bound to the original object, and are `null` if that lacks them. */
export interface Plugin {
  readonly name: string;
  /** The position in the chain. */
  readonly index: number;
  /** Lower-case names and categories, or `null` for all commands. */
  readonly match: ReadonlySet<string> | null;
  readonly timeoutMs: number;
  readonly setup: NonNullable<ProxyPlugin['setup']> | null;
  readonly close: NonNullable<ProxyPlugin['close']> | null;
  readonly intercept: NonNullable<ProxyPlugin['intercept']> | null;
  readonly onCommand: NonNullable<ProxyPlugin['onCommand']> | null;
  readonly onReply: NonNullable<ProxyPlugin['onReply']> | null;
  readonly onDenied: NonNullable<ProxyPlugin['onDenied']> | null;
  /** This hook and `onLogin` exist only on the built-in cache and audit log. */
  readonly observe: NonNullable<InternalPlugin['observe']> | null;
  readonly onLogin: NonNullable<InternalPlugin['onLogin']> | null;
  readonly commands: readonly PluginCommand[];
}

/** A validated custom command. */
export interface PluginCommand {
  readonly info: DiscoveredCommand;
  readonly run: CustomCommand['run'];
}

/**
 * Validates a list of plugins.
 * @throws ProxyError INVALID_OPTION.
 */
export function parsePlugins(values: readonly unknown[]): readonly Plugin[] {
  const plugins = values.map(parsePlugin);
  const owners = new Map<string, string>();
  for (const { name, commands } of plugins) {
    for (const { info } of commands) {
      const owner = owners.get(info.name);
      if (owner !== undefined) fail(name, `plugin "${owner}" already adds "${info.name}"`);
      owners.set(info.name, name);
    }
  }
  return plugins;
}

function parsePlugin(plugin: unknown, index: number): Plugin {
  if (!isNamed(plugin)) {
    const hint = typeof plugin === 'function' ? ', but got a function; call it first' : '';
    throw new ProxyError('INVALID_OPTION', `plugins: expected an object with a "name"${hint}`);
  }
  const { name, match, timeoutMs = DEFAULT_TIMEOUT_MS, commands = {} } = plugin;
  checkFields(name, plugin, PLUGIN_FIELDS);
  if (!Number.isInteger(timeoutMs) || timeoutMs < 1 || timeoutMs > TIMEOUT_MS_MAX) {
    fail(name, `timeoutMs must be an integer from 1 to ${TIMEOUT_MS_MAX}`);
  }
  for (const hook of ['setup', 'close', 'intercept', 'onCommand', 'onReply', 'onDenied'] as const) {
    if (!/^(?:function|undefined)$/.test(typeof plugin[hook]))
      fail(name, `${hook} must be a function`);
  }
  if (plugin.intercept && (plugin.onCommand !== undefined || plugin.onReply !== undefined))
    fail(name, 'intercept cannot be combined with onCommand or onReply; use two plugins');
  if (!isObject(commands)) fail(name, 'commands must be an object whose keys are command names');
  return {
    name,
    index,
    match: match === undefined ? null : new Set(parseMatch(name, match)),
    timeoutMs,
    setup: plugin.setup?.bind(plugin) ?? null,
    close: plugin.close?.bind(plugin) ?? null,
    intercept: plugin.intercept?.bind(plugin) ?? null,
    onCommand: plugin.onCommand?.bind(plugin) ?? null,
    onReply: plugin.onReply?.bind(plugin) ?? null,
    onDenied: plugin.onDenied?.bind(plugin) ?? null,
    observe: plugin[INTERNAL]?.observe?.bind(plugin[INTERNAL]) ?? null,
    onLogin: plugin[INTERNAL]?.onLogin?.bind(plugin[INTERNAL]) ?? null,
    commands: Object.entries(commands).map(([key, value]) => parseCommand(name, key, value)),
  };
}

function parseMatch(plugin: string, match: unknown): readonly string[] {
  const names = parseNames(plugin, 'match', match);
  for (const name of names) {
    const id = COMMAND_NAMES.indexOf(name);
    if (name.startsWith('@')) checkCategory(plugin, name);
    else if (id >= 0 && hasFlag(id, COMMAND_FLAG.NO_AUTH)) {
      fail(plugin, `cannot match "${name}": AUTH, HELLO, QUIT and RESET never reach plugins`);
    } else if (id < 0 && !isDiscoverableCommand(name.replace(/\|[\w-]+$/, ''))) {
      // The name is neither in the command table, nor one that a module or a newer server could have.
      fail(plugin, `unknown command "${name}"${suggestion(name, COMMAND_NAMES, '"')}`);
    }
  }
  return names;
}

/** Describes a custom command as COMMAND INFO would, so that it is authorized and listed like a module command. */
function parseCommand(plugin: string, key: string, command: CustomCommand): PluginCommand {
  const name = key.toLowerCase();
  if (!name.includes('.') || !isDiscoverableCommand(name) || !isCommandName(name)) {
    const rule = 'so that it cannot shadow a Redis command';
    fail(plugin, `invalid command name "${key}": it needs a dot, as in "app.hello", ${rule}`);
  }
  const path = `commands["${key}"]`;
  if (!isObject(command) || typeof command.run !== 'function') {
    fail(plugin, `${path} must be an object with "arity" and a "run" function`);
  }
  checkFields(plugin, command, COMMAND_FIELDS, path);
  const { arity } = command;
  if (!Number.isSafeInteger(arity) || arity === 0) {
    fail(
      plugin,
      `${path}.arity must be the number of words including the name, or -n for at least n`,
    );
  }
  const categories = parseNames(plugin, `${path}.categories`, command.categories ?? []);
  for (const category of categories) checkCategory(plugin, category);
  const isWrite = categories.includes('@write');
  const isReadOnly = !isWrite && categories.includes('@read');
  const { first, last, step } = parseKeys(plugin, `${path}.keys`, command);
  // A Redis key specification, in which a non-negative `last` is relative to the first key.
  const spec = {
    flags: isReadOnly ? ['RO', 'access'] : ['RW', 'access', 'update'],
    begin: { type: 'index', index: first },
    find: { type: 'range', last: last < 0 ? last : last - first, step, limit: 0 },
  } as const;
  const info = {
    name,
    arity,
    isCustom: true,
    flags: new Set(isWrite ? ['write'] : isReadOnly ? ['readonly'] : []),
    firstKey: first,
    lastKey: last,
    keyStep: step,
    categories: Object.freeze(categories),
    tips: [],
    specs: first === 0 ? [] : [spec],
    subcommands: new Map(),
  };
  return { info, run: command.run.bind(command) };
}

/** Returns the key positions of a custom command. As in COMMAND INFO, all are 0 if it has no keys. */
function parseKeys(
  plugin: string,
  path: string,
  { keys, arity }: CustomCommand,
): { first: number; last: number; step: number } {
  if (keys === undefined) return { first: 0, last: 0, step: 0 };
  if (!isObject(keys)) fail(plugin, `${path} must be an object such as { first: 1 }`);
  checkFields(plugin, keys, ['first', 'last', 'step'], path);
  const { first, last = first, step = 1 } = keys;
  const argc = Math.abs(arity);
  const lastIndex = last < 0 ? argc + last : last;
  const isValid = first >= 1 && step >= 1 && lastIndex >= first && lastIndex < argc;
  if (!isValid || ![first, last, step].every(Number.isInteger)) {
    fail(plugin, `${path} must be positions of arguments that the arity requires, starting at 1`);
  }
  return { first, last, step };
}

function parseNames(plugin: string, path: string, names: unknown): string[] {
  if (!Array.isArray(names) || !names.every((name) => typeof name === 'string')) {
    fail(plugin, `${path} must be an array of strings`);
  }
  return names.map((name) => name.toLowerCase());
}

function checkCategory(plugin: string, name: string): void {
  if (name.startsWith('@') && isCategory(name.slice(1))) return;
  const known = ACL_CATEGORY_NAMES.map((category) => `@${category}`);
  fail(plugin, `unknown category "${name}"${suggestion(name, known, '"')}`);
}

/** Rejects unknown fields, but only in object literals: instances of a class may have fields of their own. */
function checkFields(plugin: string, value: object, known: readonly string[], path?: string): void {
  const message = isPlainObject(value) ? findUnknownOption(value, known, path) : null;
  if (message !== null) fail(plugin, message);
}

/** Checks only the name, which the errors about the other fields need. */
function isNamed(value: unknown): value is ProxyPlugin & { [INTERNAL]?: InternalPlugin } {
  return isObject(value) && 'name' in value && typeof value.name === 'string' && value.name !== '';
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function fail(plugin: string, message: string): never {
  throw new ProxyError('INVALID_OPTION', `plugin "${plugin}": ${message}`);
}
