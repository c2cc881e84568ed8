import { RawClient } from '@undermoon/testkit';
import {
  createProxyServer as createEmbedded,
  type ProxyServer,
  type ProxyServerOptions,
} from '../src/index.ts';

const ADMIN_PASSWORDS = new WeakMap<ProxyServer, string | null | undefined>();

/**
 * Creates a proxy with the socket and batching options of the `undermoon-proxy` command, which most tests should
 * cover.
 */
export function createProxyServer(options: ProxyServerOptions): ProxyServer {
  const proxy = createEmbedded({ sockets: 'raw-handle', pausesWhenBusy: true, ...options });
  ADMIN_PASSWORDS.set(proxy, options.controlPassword ?? options.password);
  return proxy;
}

/** Connects as a coordinator does: with the control password, if the proxy requires one. */
export async function connectAsAdmin(proxy: ProxyServer): Promise<RawClient> {
  const client = await RawClient.connect(proxy.address);
  const password = ADMIN_PASSWORDS.get(proxy) ?? null;
  if (password !== null) await client.command('AUTH', 'undermoon', password);
  return client;
}
