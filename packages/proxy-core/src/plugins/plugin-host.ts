import { channel, type Channel } from 'node:diagnostics_channel';
import { inspect } from 'node:util';
import {
  ACL_CATEGORY_NAMES,
  COMMAND_FLAG,
  COMMAND_NAMES,
  hasFlag,
  isInCategory,
} from '@undermoon/commands';
import { type Clock, type Logger, ThrottledLog } from '@undermoon/runtime';
import type { DiscoveredCommand } from '../protocol/discovered-command.ts';
import { errorReply } from '../protocol/replies.ts';
import type { CommandType } from './command.ts';
import { InvalidResult } from './hook-result.ts';
import type { Plugin, PluginCommand } from './parse-plugin.ts';

export const START_CHANNEL: Channel = channel('undermoon:command:start');
export const END_CHANNEL: Channel = channel('undermoon:command:end');

/** Checks whether a diagnostics channel has subscribers in this thread. */
export function isTracing(): boolean {
  return START_CHANNEL.hasSubscribers || END_CHANNEL.hasSubscribers;
}

/** The plugins of one event loop. */
export class PluginHost {
  readonly clock: Clock;
  readonly hasPlugins: boolean;
  readonly hasHooks: boolean;
  readonly hasReplyHooks: boolean;
  /** The custom commands by name. */
  readonly commands: ReadonlyMap<string, PluginCommand & { readonly plugin: Plugin }>;
  readonly #hooked: readonly Plugin[];
  readonly #types: (CommandType | undefined)[] = COMMAND_NAMES.map(() => undefined);
  readonly #log: ThrottledLog;

  constructor(plugins: readonly Plugin[], { clock, logger }: { clock: Clock; logger: Logger }) {
    this.clock = clock;
    this.#hooked = plugins.filter(({ onCommand, onReply }) => (onCommand ?? onReply) !== null);
    this.commands = new Map(
      plugins.flatMap((plugin) =>
        plugin.commands.map((command) => [command.info.name, { ...command, plugin }] as const),
      ),
    );
    this.hasHooks = this.#hooked.length > 0;
    this.hasReplyHooks = plugins.some(({ onReply }) => onReply !== null);
    this.hasPlugins = this.hasHooks || this.commands.size > 0;
    this.#log = new ThrottledLog(logger, 'plugin failed');
  }

  /** Returns the type of a command in the command table. */
  getType(id: number): CommandType {
    return (this.#types[id] ??= this.#createBuiltInType(id));
  }

  /** Returns the type of a module command, a custom command or, without `info`, an unknown command. */
  createType(name: string, id: number, info: DiscoveredCommand | null): CommandType {
    return this.#createType(name, id, info, Object.freeze(info?.categories ?? []));
  }

  /** Logs that a plugin threw `error`, and returns the error reply. Exceptions may hold secrets, so clients never see them. */
  fail(plugin: Plugin, hook: string, command: string, error: unknown): Buffer {
    const isInvalid = error instanceof InvalidResult;
    const reason = isInvalid ? error.message : inspect(error);
    this.#log.warn(`${plugin.index} ${hook}`, {
      plugin: plugin.name,
      hook,
      command,
      error: reason,
    });
    const outcome = hook === 'onReply' ? ' (the command may have been executed)' : '';
    const detail = isInvalid ? reason : "see the proxy's log";
    return errorReply(`ERR plugin '${plugin.name}' failed in ${hook}${outcome}: ${detail}`);
  }

  #createBuiltInType(id: number): CommandType {
    const names = ACL_CATEGORY_NAMES.filter((category) => isInCategory(id, category));
    const categories = Object.freeze(names.map((category) => `@${category}`));
    return this.#createType(COMMAND_NAMES[id] ?? '', id, null, categories);
  }

  #createType(
    name: string,
    id: number,
    info: DiscoveredCommand | null,
    categories: readonly string[],
  ): CommandType {
    const labels = [name, name.replace(/\|.*/s, ''), ...categories];
    // As with ACL rules, nothing can keep a client from logging in or leaving.
    const isExempt = id >= 0 && hasFlag(id, COMMAND_FLAG.NO_AUTH);
    const plugins = this.#hooked.filter(
      ({ match }) => !isExempt && (match === null || labels.some((label) => match.has(label))),
    );
    const hasReplyHook = plugins.some(({ onReply }) => onReply !== null);
    return { name, id, info, categories, plugins, hasReplyHook };
  }
}
