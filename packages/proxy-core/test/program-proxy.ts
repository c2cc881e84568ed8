import { RawClient } from '@undermoon/testkit';
import {
  createProxyServer as createEmbedded,
  type ProxyServer,
  type ProxyServerOptions,
} from '../src/index.ts';

const ADMIN_PASSWORDS = new WeakMap<ProxyServer, string | null | undefined>();

/** A proxy with the means that `undermoon-proxy` uses, which owns its process: what most people run, and most tests are about. */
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
