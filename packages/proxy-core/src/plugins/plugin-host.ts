import { channel, type Channel } from 'node:diagnostics_channel';
import { inspect } from 'node:util';
import {
  ACL_CATEGORY_NAMES,
  COMMAND_FLAG,
  COMMAND_NAMES,
  hasFlag,
  isInCategory,
} from '@undermoon/commands';
import { type CancelTimer, type Clock, ThrottledLog, type LogOptions } from '@undermoon/runtime';
import type { DiscoveredCommand } from '../protocol/discovered-command.ts';
import { errorReply } from '../protocol/replies.ts';
import type { ClientInfo } from '../client-info.ts';
import type { Command, Denial } from './api/plugin.ts';
import type { CommandType } from './command.ts';
import { InvalidResult, isThenable, ReplyError } from './hook-result.ts';
import type { Plugin, PluginCommand } from './parse-plugin.ts';
import type { Caller, SendRequest, ServerCalls } from './server-calls.ts';

const NOT_STARTED = errorReply('ERR call() is not available until the proxy has started');

export const START_CHANNEL: Channel = channel('undermoon:command:start');
export const END_CHANNEL: Channel = channel('undermoon:command:end');

/** The flags that imply the category of the same name. Modules often set only the flag. */
const CATEGORY_FLAGS = ['write', 'blocking'];

/** One run of an interceptor or a custom command. */
export interface PluginRun {
  readonly plugin: Plugin;
  /** The name of the function in errors. */
  readonly hook: string;
  readonly command: Command;
  readonly calls: ServerCalls;
}

/**
 * The plugins of one event loop. It finds those that match a command, applies their timeouts and logs their failures.
 * `PluginCall` takes a single command through them.
 */
export class PluginHost {
  readonly clock: Clock;
  /** True if commands must pass the plugins. */
  readonly hasPlugins: boolean;
  /** True if a plugin can send commands of its own, with the `call` function of its context. */
  readonly hasCalls: boolean;
  /** True if a plugin sees the commands of clients or their replies. */
  readonly hasHooks: boolean;
  readonly hasReplyHooks: boolean;
  readonly hasDenialHooks: boolean;
  /** True while an `onDenied` hook runs. */
  isReportingDenial = false;
  /** The custom commands by name. */
  readonly commands: ReadonlyMap<string, PluginCommand & { readonly plugin: Plugin }>;
  /** Creates the internal clients that run the plugins' `call`. `null` until the event loop runs. */
  clients: { connect(caller: Caller): SendRequest } | null = null;
  /** True from the first routing table with a cluster on. */
  isServing = false;
  onServing: (() => void) | null = null;
  /** Set while the proxy runs although a `setup` hook has not finished. Resolves with `true` if all succeed. */
  pendingSetup: Promise<boolean> | null = null;
  /** The plugins that see commands or replies, in order. */
  readonly #hooked: readonly Plugin[];
  readonly #loginHooks: readonly NonNullable<Plugin['onLogin']>[];
  readonly #denialPlugins: readonly Plugin[];
  /** The cache of `getType`, indexed by command id. */
  readonly #types: (CommandType | undefined)[] = COMMAND_NAMES.map(() => undefined);
  /** The running timeouts of `limit`. */
  readonly #timers = new Set<CancelTimer>();
  readonly #log: ThrottledLog;

  constructor(plugins: readonly Plugin[], { clock, logger }: LogOptions) {
    this.clock = clock;
    this.#hooked = plugins.filter((plugin) => plugin.onCommand !== null || readsReplies(plugin));
    this.commands = new Map(
      plugins.flatMap((plugin) =>
        plugin.commands.map((command) => [command.info.name, { ...command, plugin }] as const),
      ),
    );
    this.hasHooks = this.#hooked.length > 0;
    this.hasReplyHooks = plugins.some(readsReplies);
    this.#denialPlugins = plugins.filter(({ onDenied }) => onDenied !== null);
    this.#loginHooks = plugins.flatMap(({ onLogin }) => onLogin ?? []);
    this.hasDenialHooks = this.#denialPlugins.length > 0;
    this.hasPlugins = this.hasHooks || this.commands.size > 0;
    this.hasCalls =
      this.commands.size > 0 ||
      plugins.some(({ setup, close, intercept }) => (setup ?? close ?? intercept) !== null);
    this.#log = new ThrottledLog(logger, 'plugin failed');
  }

  /** True if commands must be published on the diagnostics channels. */
  get isTracing(): boolean {
    return START_CHANNEL.hasSubscribers || END_CHANNEL.hasSubscribers;
  }

  /** Releases the calls that have waited for servers. */
  beginServing(): void {
    this.isServing = true;
    this.onServing?.();
  }

  /** Returns the type of a command in the command table. */
  getType(id: number): CommandType {
    return (this.#types[id] ??= this.#createBuiltInType(id));
  }

  /** Returns the type of a module command, a custom command or, without `info`, an unknown command. */
  createType(name: string, id: number, info: DiscoveredCommand | null): CommandType {
    const implied = CATEGORY_FLAGS.filter((flag) => info?.flags.has(flag)).map(
      (flag) => `@${flag}`,
    );
    const categories = new Set([...(info?.categories ?? []), ...implied]);
    return this.#createType(name, id, info, Object.freeze([...categories]));
  }

  /** Tells the stock plugins that a client has logged in. */
  onLogin(getClient: () => ClientInfo): void {
    for (const hook of this.#loginHooks) hook(getClient());
  }

  /** Runs the `onDenied` hooks for a command, and logs their failures. */
  onDenied(type: CommandType, denial: Denial, command: Command, client: ClientInfo): void {
    this.isReportingDenial = true;
    for (const plugin of type.denialPlugins) {
      const fail = (error: unknown): Buffer => this.fail(plugin, 'onDenied', command.name, error);
      try {
        const result = plugin.onDenied?.(denial, command, client);
        if (isThenable(result)) Promise.resolve(result).catch(fail);
      } catch (error) {
        fail(error);
      }
    }
    this.isReportingDenial = false;
  }

  /** Returns a function that sends commands as `caller`. They all wait for `prepare`, which runs before the first. */
  connect(caller: Caller, prepare?: () => unknown): SendRequest {
    let ready: Promise<unknown> | undefined;
    let send: SendRequest | undefined;
    return async (request) => {
      // Even without `prepare`, a hook's dispatch must finish first.
      await (ready ??= Promise.resolve().then(prepare));
      send ??= this.clients?.connect(caller);
      return send?.(request) ?? NOT_STARTED;
    };
  }

  /** Awaits `run` for at most the plugin's timeout. */
  async limit(plugin: Plugin, run: () => unknown): Promise<unknown> {
    let cancel!: CancelTimer;
    try {
      return await new Promise((resolve, reject) => {
        this.#timers.add((cancel = this.startTimeout(plugin, reject)));
        Promise.resolve(run()).then(resolve, reject);
      });
    } finally {
      cancel();
      this.#timers.delete(cancel);
    }
  }

  /** Stops waiting for promises, whose timeouts would keep the process alive. */
  destroy(): void {
    for (const cancel of this.#timers) cancel();
  }

  startTimeout({ timeoutMs }: Plugin, fail: (error: Error) => void): CancelTimer {
    return this.clock.after(timeoutMs, () =>
      fail(new InvalidResult(`timed out after ${timeoutMs} ms`)),
    );
  }

  /**
   * Awaits and encodes the result of an interceptor or a custom command. It never rejects.
   * @param replaced The reply that the result replaces.
   */
  async awaitReply(
    { plugin, hook, command, calls }: PluginRun,
    result: unknown,
    replaced?: Buffer,
  ): Promise<Buffer> {
    try {
      return calls.encode(await this.limit(plugin, () => result), replaced);
    } catch (error) {
      // An error reply to `call` or `next` that the plugin did not catch goes to the client. It is no plugin failure.
      if (error instanceof ReplyError) return calls.encode(error);
      return this.fail(plugin, hook, command.name, error, replaced !== undefined);
    }
  }

  /** Logs that a plugin threw `error`, and returns the error reply. Exceptions may hold secrets, so clients never see them. */
  fail(plugin: Plugin, hook: string, command: string, error: unknown, wasSent = false): Buffer {
    const isInvalid = error instanceof InvalidResult;
    const reason = isInvalid ? error.message : inspect(error);
    this.#log.warn(`${plugin.index} ${hook}`, {
      plugin: plugin.name,
      hook,
      command,
      error: reason,
    });
    const outcome = wasSent ? ' (the command may have been executed)' : '';
    const detail = isInvalid ? reason : "see the proxy's log";
    return errorReply(`ERR plugin '${plugin.name}' failed in ${hook}${outcome}: ${detail}`);
  }

  #createBuiltInType(id: number): CommandType {
    const names = ACL_CATEGORY_NAMES.filter((category) => isInCategory(id, category));
    // Redis gives the commands of vector sets no categories.
    if (names.length === 0) names.push(hasFlag(id, COMMAND_FLAG.READONLY) ? 'read' : 'write');
    const categories = Object.freeze(names.map((category) => `@${category}`));
    return this.#createType(COMMAND_NAMES[id] ?? '', id, null, categories);
  }

  #createType(
    name: string,
    id: number,
    info: DiscoveredCommand | null,
    categories: readonly string[],
  ): CommandType {
    // An entry of `match` can be the full name (`config|get`), the container (`config`) or a category.
    const labels = [name, name.replace(/\|.*/s, ''), ...categories];
    // As with ACL rules, nothing can keep a client from logging in or leaving.
    const isExempt = id >= 0 && hasFlag(id, COMMAND_FLAG.NO_AUTH);
    const matches = ({ match }: Plugin): boolean =>
      match === null || labels.some((label) => match.has(label));
    const plugins = isExempt ? [] : this.#hooked.filter(matches);
    const denialPlugins = isExempt ? this.#denialPlugins : this.#denialPlugins.filter(matches);
    const hasReplyHook = plugins.some(readsReplies);
    return { name, id, info, categories, plugins, hasReplyHook, denialPlugins };
  }
}

function readsReplies({ onReply, intercept, observe }: Plugin): boolean {
  return onReply !== null || intercept !== null || observe !== null;
}
