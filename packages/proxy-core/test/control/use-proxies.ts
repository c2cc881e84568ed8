import { afterEach } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../../src/index.ts';
import { createProxyServer } from '../program-proxy.ts';

/** Starts proxies and tracks cleanup for the current test. */
export interface StartedProxies {
  start(options?: ProxyServerOptions): Promise<ProxyServer>;
  /** Registers a cleanup function. They run after the test, in registration order. */
  onCleanup(stop: () => unknown): void;
}

/** Returns a factory for proxies without metadata, which are destroyed after each test. */
export function useProxies(): StartedProxies {
  const stops: (() => unknown)[] = [];
  afterEach(async () => {
    for (const stop of stops.splice(0)) await stop();
  });
  return {
    async start(options = {}) {
      const proxy = createProxyServer({ address: '127.0.0.1:0', ...options });
      await proxy.listen();
      stops.push(() => proxy.destroy());
      return proxy;
    },
    onCleanup: (stop) => void stops.push(stop),
  };
}
