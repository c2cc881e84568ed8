// Tests TLS towards proxies.
import { readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { createServer } from 'node:tls';
import { systemClock, TlsContext } from '@undermoon/runtime/node';
import { createTestTls, findOpenssl, listenAsProxy } from '@undermoon/testkit';
import { getAddressPort, getControlPort } from '@undermoon/cluster-meta';
import { describe, expect, onTestFinished, test } from 'vitest';
import { ProxyGateway } from '../src/shell/proxy-gateway.ts';
import { address } from './fixtures.ts';
import { PeerProxy } from './peer-proxy.ts';

const TIMEOUT_MS = 20_000;

describe.skipIf(findOpenssl() === null)(
  'TLS (skipped without openssl)',
  { timeout: 60_000 },
  () => {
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
        const limits = { timeoutMs: TIMEOUT_MS, failureTimeoutMs: TIMEOUT_MS };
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
