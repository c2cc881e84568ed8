// The hooks of the stock plugins. Unlike the public hooks, `observe` works on encoded replies, needs no promise,
// and always learns how a command has ended.
import type { Buffer } from 'node:buffer';
import type { ClientInfo } from '../client-info.ts';
import type { DiscoveredCommand } from '../protocol/discovered-command.ts';
import type { Command, ProxyPlugin } from './api/plugin.ts';

/** Waits for the outcome of one command. Exactly one of its methods is called, and neither may throw. */
export interface CommandObserver {
  /** False if only error replies are needed, so that others can be streamed. */
  readonly needsBytes: boolean;
  /** @param reply Valid only during the call, and `null` if it has been streamed. In a transaction, EXEC's element. */
  onReply(reply: Buffer | null): void;
  /** @param error Why the reply is missing. Without it, the command has been sent, but its reply cannot be seen. */
  end(error: string | undefined): void;
}

/** A command at the time of a hook. */
export interface ObservedCall {
  readonly command: Command;
  readonly type: { readonly info: DiscoveredCommand | null };
  readonly client: ClientInfo;
}

/** A stock plugin (the cache or the audit log): an ordinary plugin, plus hooks that applications cannot use. */
export interface InternalPlugin {
  readonly plugin: ProxyPlugin;
  /**
   * Returns the reply to send instead of executing the command, an observer, or `null` to ignore the command.
   * @param connection The `Client`, which this folder cannot import.
   */
  observe?(call: ObservedCall, connection: object): Buffer | CommandObserver | null;
  /** Observes a successful login with a password, a grant or a certificate. It must not throw. */
  onLogin?(client: ClientInfo): void;
}

/** The property of a plugin object that has its `InternalPlugin`. Applications cannot name it. */
export const INTERNAL: unique symbol = Symbol('internal');
