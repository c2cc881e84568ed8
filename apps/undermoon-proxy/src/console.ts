// A bundle of its own, which is loaded only with --console.
import { createUpstreamConsole } from '@undermoon/console';
import type { ProxyServer } from '@undermoon/proxy-core';
import type { Logger } from '@undermoon/runtime';
import type { HttpEndpoint } from '@undermoon/runtime/node';
import { SettingsError, type SettingValues } from '@undermoon/settings';
import type { RunnableServer } from '@undermoon/settings/node';

import type { PROXY_SETTINGS } from './settings.ts';

type Values = SettingValues<typeof PROXY_SETTINGS>;

/** Returns a server that starts and stops the proxy together with its console. Throws if the settings are invalid. */
export function addConsole(
  proxy: ProxyServer,
  values: Values,
  logger: Logger,
): RunnableServer & { readonly consoleUrl: string } {
  const text = findSettingsProblem(proxy, values);
  if (text !== null) throw new SettingsError({ code: 'INVALID_VALUE', text });
  const { console_address: address, console_token_file: file } = values;
  const token = file === null ? (values.console_token ?? undefined) : { file };
  const webConsole = createUpstreamConsole({ address, token, logger });
  let endpoint: HttpEndpoint | null = null;
  return {
    get address() {
      return proxy.address;
    },
    get consoleUrl() {
      return `http://${endpoint?.address ?? address}/`;
    },
    async listen() {
      endpoint = await webConsole.listen(await proxy.listen());
      logger.info({ url: this.consoleUrl }, 'console listening');
    },
    async close(options) {
      await endpoint?.close();
      await proxy.close(options);
    },
    destroy(reason) {
      void endpoint?.close();
      proxy.destroy(reason);
    },
  };
}

function findSettingsProblem(proxy: ProxyServer, values: Values): string | null {
  if (values.upstream === null)
    return 'console requires an upstream, as in "undermoon-proxy 127.0.0.1:6379 --console". The console of a managed cluster is served by its broker.';
  const hasLogin = proxy.requiresLogin || values.tls_auth_clients === 'yes';
  if (!hasLogin || (values.console_token ?? values.console_token_file) !== null) return null;
  return 'console requires a token if clients must log in, because it shows key names. Set UNDERMOON_CONSOLE_TOKEN, for example to the output of "openssl rand -hex 24".';
}
