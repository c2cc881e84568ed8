import { encodeCommand, type RespValue } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import { onTestFinished } from 'vitest';
import type { Command, ProxyPlugin, ProxyServer, ProxyServerOptions } from '../../src/index.ts';
import { ALL_SLOTS, RELAXED_TIMEOUTS, setCluster } from '../fixture.ts';
import { createProxyServer } from '../program-proxy.ts';

export const CONTROL_PASSWORD = 'control-secret';

export interface PluginProxy {
  readonly proxy: ProxyServer;
  /** A client of the cluster port. */
  readonly client: RawClient;
  readonly connect: (address?: string | null) => Promise<RawClient>;
}

/** Starts a proxy for the current test. The servers share the slots equally. */
export async function startProxy(
  servers: readonly { readonly address: string }[],
  options: ProxyServerOptions,
  cluster: Parameters<typeof setCluster>[2] = {},
): Promise<PluginProxy> {
  const proxy = createProxyServer({
    ...RELAXED_TIMEOUTS,
    address: '127.0.0.1:0',
    standaloneAddress: '127.0.0.1:0',
    controlPassword: CONTROL_PASSWORD,
    ...options,
  });
  onTestFinished(() => proxy.destroy());
  await proxy.listen();
  const ranges = servers.length === 1 ? [ALL_SLOTS] : ['0-8191', '8192-16383'];
  const local = servers.map(({ address }, i) => [address, ranges[i]!] as const);
  await setCluster(proxy, local, { roles: false, ...cluster });
  const connect = (address?: string | null): Promise<RawClient> => open(address ?? proxy.address);
  return { proxy, client: await connect(), connect };
}

/** Opens a connection for the current test. */
export async function open(address: string): Promise<RawClient> {
  const client = await RawClient.connect(address);
  onTestFinished(() => client.close());
  return client;
}

function format(reply: RespValue): string {
  if (reply.type === 'map') return `{${reply.entries.flat().map(format).join(' ')}}`;
  if ('items' in reply) return `[${reply.items.map(format).join(' ')}]`;
  return 'value' in reply ? String(reply.value) : reply.type;
}

export function encodeLines(lines: readonly string[]): Buffer {
  return Buffer.concat(lines.map((line) => encodeCommand(line.split(' '))));
}

/** Sends the commands as one pipeline and returns one formatted reply for each. */
export async function run(client: RawClient, ...lines: readonly string[]): Promise<string[]> {
  await client.send(encodeLines(lines));
  return read(client, lines.length);
}

export async function read(client: RawClient, count: number): Promise<string[]> {
  return (await client.replies(count)).map(format);
}

export function toLine({ name, args }: Command): string {
  return [name.replace(/\|.*/, ''), ...args].join(' ');
}

export interface Gate<Value = void> {
  readonly promise: Promise<Value>;
  readonly resolve: (value: Value) => void;
}

export function createGate<Value = void>(): Gate<Value> {
  let resolve!: (value: Value) => void;
  const promise = new Promise<Value>((settle) => (resolve = settle));
  return { promise, resolve };
}

/** A plugin that rejects DEL and changes the value "secret" in replies. It records each command that it sees. */
export function createGuard(mode: 'sync' | 'async' | 'wrapping'): {
  plugin: ProxyPlugin;
  seen: string[];
} {
  const seen: string[] = [];
  const plugin: ProxyPlugin = {
    name: 'guard',
    onCommand(command) {
      seen.push(toLine(command));
      const result = /^(?:my\.)?del$/.test(command.name) ? { error: 'DENIED' } : undefined;
      return mode === 'sync' ? result : new Promise((resolve) => setImmediate(resolve, result));
    },
    onReply(reply) {
      if (Buffer.isBuffer(reply) && reply.toString() === 'secret') return { reply: 'hidden' };
    },
  };
  const wrapping: ProxyPlugin = {
    name: 'guard',
    timeoutMs: 60_000,
    async intercept(command, next) {
      seen.push(toLine(command));
      if (/^(?:my\.)?del$/.test(command.name)) return new Error('DENIED');
      const reply = await next();
      await new Promise((resolve) => setImmediate(resolve));
      return Buffer.isBuffer(reply) && reply.toString() === 'secret' ? 'hidden' : reply;
    },
  };
  return { plugin: mode === 'wrapping' ? wrapping : plugin, seen };
}
