import {
  COMMAND_FLAG,
  COMMAND_NAMES,
  type CommandFrame,
  getContainerId,
  hasFlag,
  isInCategory,
  singleKeyIndex,
} from '@undermoon/commands';
import {
  type CommandAccess,
  type DiscoveredCommandInfo,
  FIRST_KEY_NEED,
  TAKES_KEYS,
} from './command-access.ts';
import { findCommandId } from './command-names.ts';
import { type CommandRule, READ, type Selector } from './definition.ts';
import { PatternSet } from './pattern-set.ts';

// The result of a check is ALLOWED, or one of the other constants plus the index of the denied argument. Of the
// results of several selectors, the greatest is reported, as in Redis.
export const ALLOWED = -1;
export const DENIED_COMMAND = 0;
export const DENIED_KEY = 0x400_0000;
export const DENIED_CHANNEL = 0x800_0000;
export const DENIED_SORT_OPTION = 0xc00_0000;

const BAR = 124;

/** One selector in the form that commands are checked against. */
export class CompiledSelector {
  readonly isUnrestricted: boolean;
  readonly #source: Selector;
  readonly #readsAllKeys: boolean;
  /** By command id: 1 if the command is allowed with any arguments. */
  readonly #commands: Uint8Array;
  /** By command id: 1 if the command is allowed and its only key is all that remains to be checked. */
  readonly #singleKeyCommands: Uint8Array;
  /** By command id: the first arguments with which a command is allowed that is otherwise denied. */
  readonly #firstArguments = new Map<number, string[]>();
  readonly #keys: PatternSet;
  readonly #channels: PatternSet;
  readonly #literalChannels: PatternSet;

  constructor(source: Selector) {
    const { allCommands, commandRules, allKeys, keyPatterns, allChannels } = source;
    this.#source = source;
    this.isUnrestricted =
      allCommands && allKeys && allChannels && commandRules.every((rule) => rule.isAllowed);
    this.#readsAllKeys = allKeys || ((keyPatterns.get('*') ?? 0) & READ) !== 0;
    this.#commands = new Uint8Array(COMMAND_NAMES.length).fill(allCommands ? 1 : 0);
    for (const rule of commandRules) this.#applyRule(rule);
    this.#singleKeyCommands = this.#commands.map((isAllowed, id) =>
      hasOnlyOneKey(id) ? isAllowed : 0,
    );
    this.#keys = new PatternSet(keyPatterns);
    const channels = [...source.channelPatterns].map((pattern) => [pattern, 0] as const);
    this.#channels = new PatternSet(channels);
    this.#literalChannels = new PatternSet(channels, true);
  }

  allowsSingleKey(id: number, bytes: Uint8Array, start: number, end: number): boolean {
    if (this.#singleKeyCommands[id] !== 1) return false;
    return this.#source.allKeys || this.#keys.matches(FIRST_KEY_NEED[id]!, bytes, start, end);
  }

  matchesKey(bytes: Uint8Array, start: number, end: number): boolean {
    return this.#source.allKeys || this.#keys.matches(0, bytes, start, end);
  }

  readsKeyPrefix(prefix: Uint8Array): boolean {
    return this.#readsAllKeys || this.#keys.coversPrefix(READ, prefix);
  }

  allowsChannel(bytes: Uint8Array, start: number, end: number, isPattern: boolean): boolean {
    if (this.#source.allChannels) return true;
    return (isPattern ? this.#literalChannels : this.#channels).matches(0, bytes, start, end);
  }

  allowsCommand(id: number, bytes: Uint8Array, frame: CommandFrame): boolean {
    if (this.#commands[id] === 1 || hasFlag(id, COMMAND_FLAG.NO_AUTH)) return true;
    const allowed = this.#firstArguments.get(id);
    if (allowed === undefined) return false;
    for (let i = 0; i < allowed.length; i++) {
      if (isFirstArgument(allowed[i]!, 0, bytes, frame, false)) return true;
    }
    return false;
  }

  allowsDiscovered(
    command: DiscoveredCommandInfo,
    bytes: Uint8Array,
    frame: CommandFrame,
  ): boolean {
    const { allCommands, commandRules } = this.#source;
    for (let i = commandRules.length - 1; i >= 0; i--) {
      const { name, isAllowed } = commandRules[i]!;
      if (
        name === command.name ||
        command.categories.includes(name) ||
        isContainerOf(name, command.name) ||
        (isContainerOf(command.name, name) &&
          isFirstArgument(name, command.name.length + 1, bytes, frame, !isAllowed))
      ) {
        return isAllowed;
      }
    }
    return allCommands;
  }

  /** Checks the keys and channels of a command. */
  checkAccess(access: CommandAccess, bytes: Uint8Array, frame: CommandFrame): number {
    const { argStart, argEnd } = frame;
    if (!this.#source.allKeys) {
      if (access.hasUnknownKeys) return DENIED_KEY;
      const { indexes, count } = access.keys;
      for (let i = 0; i < count; i++) {
        const at = indexes[i]!;
        const need = i === 0 ? access.firstKeyNeed : access.otherKeyNeed;
        if (!this.#keys.matches(need, bytes, argStart[at]!, argEnd[at]!)) return DENIED_KEY + at;
      }
    }
    if (access.hasUnknownChannels && !this.#source.allChannels) return DENIED_CHANNEL;
    for (let at = 1; at <= access.lastChannel; at++) {
      if (!this.allowsChannel(bytes, argStart[at]!, argEnd[at]!, access.hasChannelPatterns)) {
        return DENIED_CHANNEL + at;
      }
    }
    if (access.patternOption === 0 || this.#readsAllKeys) return ALLOWED;
    return DENIED_SORT_OPTION + access.patternOption;
  }

  // Cold path: runs when a user is compiled.
  #applyRule({ name, isAllowed }: CommandRule): void {
    const named = findCommandId(name);
    const [command = '', argument] = name.split('|');
    if (named < 0 && argument !== undefined) {
      const id = findCommandId(command);
      this.#firstArguments.set(id, [...(this.#firstArguments.get(id) ?? []), argument]);
      return;
    }
    const category = name.startsWith('@') ? name.slice(1) : null;
    const isNamed = (id: number): boolean =>
      category === null ? id === named : isInCategory(id, category);
    for (const id of COMMAND_NAMES.keys()) {
      if (!isNamed(id) && !isNamed(getContainerId(id))) continue;
      this.#commands[id] = isAllowed ? 1 : 0;
      this.#firstArguments.delete(id);
    }
  }
}

function hasOnlyOneKey(id: number): boolean {
  return TAKES_KEYS[id] === 1 && singleKeyIndex(id) > 0;
}

function isContainerOf(container: string, name: string): boolean {
  return name.charCodeAt(container.length) === BAR && name.startsWith(container);
}

/**
 * Compares the first argument with the lower-case `text` from index `from` on. A server may ignore what follows a NUL
 * byte, so a rule that denies sets `stopsAtNul`.
 */
function isFirstArgument(
  text: string,
  from: number,
  bytes: Uint8Array,
  frame: CommandFrame,
  stopsAtNul: boolean,
): boolean {
  if (frame.argc < 2) return false;
  const start = frame.argStart[1]!;
  const length = text.length - from;
  const extra = frame.argEnd[1]! - start - length;
  if (extra < 0 || (extra > 0 && !(stopsAtNul && bytes[start + length] === 0))) return false;
  for (let i = 0; i < length; i++) {
    const byte = bytes[start + i]!;
    if ((byte >= 65 && byte <= 90 ? byte + 32 : byte) !== text.charCodeAt(from + i)) return false;
  }
  return true;
}
