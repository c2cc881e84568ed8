import assert from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';
import { type Clock, getErrorMessage, type Logger } from '@undermoon/runtime';
import { createGrantedPrincipal } from '../auth/principal.ts';
import { parseGrant } from '../auth/grant.ts';
import { ProxyError } from '../errors.ts';
import { loadPlugins, type PluginSource } from './load-plugins.ts';
import type { Plugin } from './parse-plugin.ts';
import { PluginHost } from './plugin-host.ts';
import { type Caller, ServerCalls } from './server-calls.ts';

/** The plugins of one event loop, after `setup`. */
export interface StartedPlugins {
  readonly host: PluginHost;
  /** The longest time that `close` takes, or 0 if no plugin has that hook. */
  readonly closeMs: number;
  /** Runs the `close` hooks once, in reverse order, and logs their failures. */
  close(): Promise<void>;
}

/**
 * Loads the plugins of one event loop and runs their `setup` hooks.
 * @throws ProxyError INVALID_OPTION, or LISTEN_FAILED after closing the plugins before the one that failed.
 */
export async function startPlugins(
  options: { plugins: readonly PluginSource[]; clock: Clock; logger: Logger },
  thread: number,
): Promise<StartedPlugins> {
  const plugins = await loadPlugins(options.plugins);
  const host = new PluginHost(plugins, options);
  const context = { thread, call: new ServerCalls(2, host.connect(createCaller())).call };
  const closable: Plugin[] = [];
  const closeAll = async (): Promise<void> => {
    for (const plugin of closable.toReversed()) {
      // Interceptors first learn that their clients are gone.
      await setImmediate();
      await host
        .limit(plugin, () => plugin.close?.(context))
        .catch((error: unknown) => host.fail(plugin, 'close', '', error));
    }
    host.destroy();
  };
  for (const plugin of plugins) {
    try {
      await host.limit(plugin, () => plugin.setup?.(context));
    } catch (cause) {
      await closeAll();
      const message = `plugin "${plugin.name}" failed in setup: ${getErrorMessage(cause)}`;
      throw new ProxyError('LISTEN_FAILED', message, { cause });
    }
    if (plugin.close !== null) closable.push(plugin);
  }
  let closing: Promise<void> | undefined;
  const closeMs = closable.reduce((sum, { timeoutMs }) => sum + timeoutMs, 0);
  return { host, closeMs, close: () => (closing ??= closeAll()) };
}

function createCaller(): Caller {
  const grant = parseGrant({ rules: '~* &* +@all' }, 1);
  assert(grant.ok);
  const principal = createGrantedPrincipal(grant.value);
  return { principal, database: 0, protocol: 2, port: 'cluster', lane: 0 };
}
