import { RawClient, readTlsFiles, type RedisServer, startRedis } from '@undermoon/testkit';
import {
  createProxyServer as createEmbedded,
  type ProxyServer,
  type ProxyServerOptions,
} from '../src/index.ts';

/** Where the ephemeral port range starts on Linux. */
const FIRST_EPHEMERAL_PORT = 32_768;
const TLS_OPTIONS = new WeakMap<ProxyServer, ProxyServerOptions['tls']>();
const ADMIN_PASSWORDS = new WeakMap<ProxyServer, string | null | undefined>();

/** The backend connections and batching pauses of the `undermoon-proxy` command, which adapt to the load. */
export const PRODUCTION_DEFAULTS = {
  backendConnNum: undefined,
  backendConnNumLarge: undefined,
  pausesWhenBusy: true,
} as const satisfies ProxyServerOptions;

/**
 * Creates a proxy with the sockets of the `undermoon-proxy` command. It has one shared connection per server and
 * never pauses for a batch, so that its behavior does not depend on the speed of the machine. Fuzz tests, and tests
 * that need several connections, pass `PRODUCTION_DEFAULTS`.
 */
export function createProxyServer(options: ProxyServerOptions): ProxyServer {
  // While a proxy restarts, the kernel can give its ephemeral port to any outgoing connection.
  for (const address of [options.address, options.standaloneAddress, options.replicaAddress]) {
    if (Number(address?.split(':').at(-1)) >= FIRST_EPHEMERAL_PORT)
      throw new Error(`${address} is not reserved: start a proxy that is restarted on freePort()`);
  }
  // The command refuses `password` without either a control password or this option.
  const allowUnauthenticatedControl =
    typeof options.password === 'string' &&
    !options.controlPassword &&
    !options.controlPasswordFile;
  const proxy = createEmbedded({
    sockets: 'raw-handle',
    backendConnNum: 1,
    backendConnNumLarge: 1,
    allowUnauthenticatedControl,
    ...options,
    // On a loaded machine, a healthy server can be later than the default allows.
    internalLimits: { briefWaitMs: 1000, ...options.internalLimits },
  });
  ADMIN_PASSWORDS.set(proxy, options.controlPassword ?? options.password);
  TLS_OPTIONS.set(proxy, options.tls);
  return proxy;
}

/** Starts a Redis server that a proxy with these options can connect to. */
export function startServerFor(
  options: ProxyServerOptions,
  unixSocket = false,
  args: readonly string[] = [],
): Promise<RedisServer> {
  return startRedis({
    tls: options.backendTls === true ? options.tls : undefined,
    unixSocket,
    args,
  });
}

/** Connects to a port of the proxy, with its own certificate if it has one. */
export function connectTo(proxy: ProxyServer, address: string = proxy.address): Promise<RawClient> {
  const tls = TLS_OPTIONS.get(proxy);
  return tls === undefined
    ? RawClient.connect(address)
    : RawClient.connectTls(address, readTlsFiles(tls));
}

/** Connects to the control port, or in upstream mode to the only port, without logging in. */
export function connectToControl(proxy: ProxyServer): Promise<RawClient> {
  return connectTo(proxy, proxy.controlAddress ?? proxy.address);
}

/** Connects as a coordinator does: to the control port, with the control password if the proxy requires one. */
export async function connectAsAdmin(proxy: ProxyServer): Promise<RawClient> {
  const client = await connectToControl(proxy);
  const password = ADMIN_PASSWORDS.get(proxy) ?? null;
  if (password !== null) await client.command('AUTH', 'undermoon', password);
  return client;
}
