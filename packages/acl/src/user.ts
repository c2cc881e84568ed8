import { Buffer } from 'node:buffer';
import { timingSafeEqual } from 'node:crypto';
import { argumentIs, type CommandFrame, commandName, type KeyPositions } from '@undermoon/commands';
import { CommandAccess, type DiscoveredCommandInfo } from './command-access.ts';
import {
  ALLOWED,
  CompiledSelector,
  DENIED_CHANNEL,
  DENIED_COMMAND,
  DENIED_KEY,
  DENIED_SORT_OPTION,
} from './compiled-selector.ts';
import type { UserDefinition } from './definition.ts';
import type { AclDenial } from './denial.ts';
import { hashPassword, parseDefinition } from './rules.ts';

/** An immutable user. None of its checks allocates memory when it allows a command. */
export interface AclUser {
  /** The text that the user was compiled from. */
  readonly definition: string;
  /** The user may log in. As in Redis, this does not affect the checks of commands. */
  readonly isEnabled: boolean;
  /** The user has `+@all ~* &*`, so every check succeeds. */
  readonly isUnrestricted: boolean;
  /** The user has `nopass`, so every password is accepted. */
  readonly hasNoPassword: boolean;
  /** SHA-256 digests in lower-case hexadecimal. */
  readonly passwordHashes: readonly string[];
  /** Checks a password in constant time. It does not check `isEnabled`. */
  checkPassword(password: string | Uint8Array): boolean;
  /**
   * Checks a command of the command table. The caller must reject a command with the wrong number of arguments.
   * @param id The result of `resolveCommand`, which must not be negative.
   * @returns `null` if the command is allowed.
   */
  check(id: number, bytes: Uint8Array, frame: CommandFrame): AclDenial | null;
  /**
   * A shortcut for a command with a positive `singleKeyIndex`, whose key is `bytes[start, end)`.
   * @returns `true` if the command is allowed whatever its other arguments are. Otherwise, `check` decides.
   */
  allowsSingleKey(id: number, bytes: Uint8Array, start: number, end: number): boolean;
  /**
   * Checks a command or subcommand that is not in the command table.
   * @param keys The indexes of its keys. If they are unknown, pass `null`: the user then needs `~*`.
   */
  checkDiscovered(
    command: DiscoveredCommandInfo,
    keys: KeyPositions | null,
    bytes: Uint8Array,
    frame: CommandFrame,
  ): AclDenial | null;
  /** Checks whether an existing subscription may continue. A pattern must be literally one of the user's. */
  allowsChannel(channel: Uint8Array, isPattern: boolean): boolean;
  /** Checks whether the key `bytes[start, end)` matches any key pattern of the user, whatever access that grants. */
  matchesKey(bytes: Uint8Array, start: number, end: number): boolean;
  /** Checks whether the user may read every key that starts with `prefix`. Only `prefix*` patterns count. */
  readsKeyPrefix(prefix: Uint8Array): boolean;
}

const access = new CommandAccess();

// Cold path: runs when a user changes.
/**
 * Compiles a definition that `applyRules` returned.
 * @throws {TypeError} If the definition is invalid.
 */
export function compileUser(definition: string): AclUser {
  const parsed = parseDefinition(definition);
  if (!parsed.ok) throw new TypeError(`Invalid ACL definition: ${parsed.message}`);
  return new CompiledUser(definition, parsed.value);
}

class CompiledUser implements AclUser {
  readonly definition: string;
  readonly isEnabled: boolean;
  readonly isUnrestricted: boolean;
  readonly hasNoPassword: boolean;
  readonly passwordHashes: readonly string[];
  readonly #selectors: readonly CompiledSelector[];

  constructor(definition: string, user: UserDefinition) {
    this.definition = definition;
    this.isEnabled = user.isEnabled;
    this.hasNoPassword = user.hasNoPassword;
    this.passwordHashes = [...user.passwordHashes];
    this.#selectors = [user.root, ...user.selectors].map((source) => new CompiledSelector(source));
    this.isUnrestricted = this.#selectors.some((selector) => selector.isUnrestricted);
  }

  // Cold path: runs once per login.
  checkPassword(password: string | Uint8Array): boolean {
    const given = Buffer.from(hashPassword(password));
    const matches = this.passwordHashes.filter((hash) => timingSafeEqual(Buffer.from(hash), given));
    return this.hasNoPassword || matches.length > 0;
  }

  check(id: number, bytes: Uint8Array, frame: CommandFrame): AclDenial | null {
    if (this.isUnrestricted) return null;
    access.load(id, bytes, frame);
    let worst = DENIED_COMMAND;
    for (let i = 0; i < this.#selectors.length; i++) {
      const selector = this.#selectors[i]!;
      if (!selector.allowsCommand(id, bytes, frame)) continue;
      const result = selector.checkAccess(access, bytes, frame);
      if (result === ALLOWED) return null;
      worst = Math.max(worst, result);
    }
    return createDenial(worst, commandName(id), bytes, frame);
  }

  allowsSingleKey(id: number, bytes: Uint8Array, start: number, end: number): boolean {
    const selectors = this.#selectors;
    for (let i = 0; i < selectors.length; i++) {
      if (selectors[i]!.allowsSingleKey(id, bytes, start, end)) return true;
    }
    return false;
  }

  checkDiscovered(
    command: DiscoveredCommandInfo,
    keys: KeyPositions | null,
    bytes: Uint8Array,
    frame: CommandFrame,
  ): AclDenial | null {
    if (this.isUnrestricted) return null;
    access.loadDiscovered(command, keys, bytes, frame);
    let worst = DENIED_COMMAND;
    for (let i = 0; i < this.#selectors.length; i++) {
      const selector = this.#selectors[i]!;
      if (!selector.allowsDiscovered(command, bytes, frame)) continue;
      const result = selector.checkAccess(access, bytes, frame);
      if (result === ALLOWED) return null;
      worst = Math.max(worst, result);
    }
    return createDenial(worst, command.name, bytes, frame);
  }

  matchesKey(bytes: Uint8Array, start: number, end: number): boolean {
    const selectors = this.#selectors;
    for (let i = 0; i < selectors.length; i++) {
      if (selectors[i]!.matchesKey(bytes, start, end)) return true;
    }
    return false;
  }

  // Cold path: runs for commands that reveal many keys.
  readsKeyPrefix(prefix: Uint8Array): boolean {
    return this.#selectors.some((selector) => selector.readsKeyPrefix(prefix));
  }

  // Cold path: runs for each subscription when a user changes.
  allowsChannel(channel: Uint8Array, isPattern: boolean): boolean {
    return this.#selectors.some((selector) =>
      selector.allowsChannel(channel, 0, channel.length, isPattern),
    );
  }
}

// Cold path: the command is denied.
function createDenial(
  result: number,
  command: string,
  bytes: Uint8Array,
  frame: CommandFrame,
): AclDenial {
  const index = result % DENIED_KEY;
  if (result >= DENIED_SORT_OPTION) {
    return {
      reason: argumentIs('BY', bytes, frame, index) ? 'sort-by' : 'sort-get',
      command,
      index,
    };
  }
  if (result >= DENIED_CHANNEL) return { reason: 'channel', command, index };
  return { reason: result >= DENIED_KEY ? 'key' : 'command', command, index };
}
