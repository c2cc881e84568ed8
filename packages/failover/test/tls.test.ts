// Tests TLS on the admin port and towards proxies.
import { readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { createServer } from 'node:tls';
import { RedisControlClient } from '@undermoon/resp/node';
import { systemClock, TlsContext } from '@undermoon/runtime/node';
import { createTestTls, findOpenssl, listenAsProxy } from '@undermoon/testkit';
import { getAddressPort, getControlPort } from '@undermoon/cluster-meta';
import { describe, expect, onTestFinished, test } from 'vitest';
import { createCoordinator } from '../src/index.ts';
import { ProxyGateway } from '../src/shell/proxy-gateway.ts';
import { address } from './fixtures.ts';
import { PeerProxy } from './peer-proxy.ts';

const TIMEOUT_MS = 20_000;

describe.skipIf(findOpenssl() === null)(
  'TLS (skipped without openssl)',
  { timeout: 60_000 },
  () => {
    test('the admin port serves TLS and tells plaintext clients to use it', async () => {
      await using tls = await createTestTls();
      const coordinator = createCoordinator({
        address: '127.0.0.1:0',
        brokers: [],
        tls: tls.options,
      });
      await coordinator.listen();
      onTestFinished(() => coordinator.close());
      const call = (context: TlsContext, ...args: string[]): Promise<unknown> => {
        const client = new RedisControlClient({
          address: coordinator.address,
          tls: context.peerOptions,
          connectTimeoutMs: TIMEOUT_MS,
          commandTimeoutMs: TIMEOUT_MS,
        });
        return client.call(args).finally(() => client.destroy());
      };
      const change = ['CONFIG', 'SET', 'brokers', 'https://127.0.0.1:1'];
      expect(await call(new TlsContext(), ...change)).toMatchObject({
        message: expect.stringContaining('TLS required') as unknown,
      });
      expect(coordinator.brokers).toEqual([]);
      expect(await call(new TlsContext(tls.options), ...change)).toMatchObject({ ok: true });
      expect(coordinator.brokers).toEqual(['https://127.0.0.1:1']);
    });

    test('a proxy with an untrusted certificate counts as rejecting, not as down', async () => {
      await using tls = await createTestTls();
      const peer = await new PeerProxy().listen();
      onTestFinished(() => peer.close());
      const [cert, key] = await Promise.all([
        readFile(tls.options.certFile),
        readFile(tls.options.keyFile),
      ]);
      const server = createServer({ cert, key }, (socket) => {
        const inner = connect(getControlPort(getAddressPort(peer.address)), '127.0.0.1');
        for (const each of [socket, inner]) each.on('error', () => each.destroy());
        socket.pipe(inner).pipe(socket);
      });
      const proxy = address(await listenAsProxy(server));
      onTestFinished(() => void server.close());
      const probe = ({ peerOptions }: TlsContext): Promise<unknown> => {
        const limits = { timeoutMs: TIMEOUT_MS, probeTimeoutMs: TIMEOUT_MS };
        const gateway = new ProxyGateway({
          ...limits,
          clock: systemClock,
          compress: false,
          tls: peerOptions,
        });
        return gateway.probe(proxy, 0).finally(() => gateway.destroy());
      };
      expect(await probe(new TlsContext(tls.options))).toMatchObject({ ok: true });
      expect(await probe(new TlsContext({ mode: 'require' }))).toMatchObject({
        code: 'PROXY_AUTH_FAILED',
        message: expect.stringContaining('set tls_ca_file') as unknown,
      });
    });
  },
);
