import type { LogOptions } from '@undermoon/runtime';
import { loadPlugins, type PluginSource } from './load-plugins.ts';
import { PluginHost } from './plugin-host.ts';
import { PluginLifecycle } from './plugin-lifecycle.ts';
import { getFirstDatabase, type ServedDatabases } from '../protocol/served-databases.ts';

/** The plugins of one event loop. */
export interface StartedPlugins {
  readonly host: PluginHost;
  /** The longest time that `close` takes, or 0 if no plugin has that hook. */
  readonly closeMs: number;
  /** Runs the `close` hooks once, in reverse order, and logs their failures. */
  close(): Promise<void>;
}

/**
 * Loads the plugins of one event loop and runs their `setup` hooks. A `setup` that waits for a `call` needs a running
 * proxy, so it and the later ones continue in the background, as `host.pendingSetup`.
 * @param onFailure Called if one of those fails. It must stop the proxy.
 * @throws ProxyError INVALID_OPTION, or LISTEN_FAILED after closing the plugins before the one that failed.
 */
export async function startPlugins(
  options: LogOptions & ServedDatabases & { readonly plugins: readonly PluginSource[] },
  thread: number,
  onFailure: (error: Error) => void,
): Promise<StartedPlugins> {
  const plugins = await loadPlugins(options.plugins);
  const host = new PluginHost(plugins, options);
  const lifecycle = new PluginLifecycle(host, thread, getFirstDatabase(options));
  await lifecycle.start(plugins, onFailure);
  const closable = plugins.filter(({ close }) => close !== null);
  const closeMs = closable.reduce((sum, { timeoutMs }) => sum + timeoutMs, 0);
  return { host, closeMs, close: () => lifecycle.close() };
}
