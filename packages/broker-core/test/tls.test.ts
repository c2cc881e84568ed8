// Tests TLS on the broker's listener and on the connections that it opens.
import { once } from 'node:events';
import { copyFile, readFile } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { createServer, type TLSSocket } from 'node:tls';
import { createBrokerClient, type BrokerClientOptions } from '@undermoon/broker-api/client';
import { Secret, TlsContext } from '@undermoon/runtime/node';
import {
  ContractStore,
  createTestTls,
  findEtcd,
  findOpenssl,
  startEtcd,
  type TestTls,
  listenAsProxy,
} from '@undermoon/testkit';
import { getControlAddress } from '@undermoon/cluster-meta';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { fetchProxyEpoch } from '../src/proxies/fetch-epoch.ts';
import { addProxies, startBroker } from './http-fixture.ts';
import { address } from './store-fixture.ts';

const POLL = { timeout: 20_000 };

let tls: TestTls;

async function fetchEpoch(broker: string, options: BrokerClientOptions['tls']): Promise<number> {
  const client = createBrokerClient({ brokers: [broker], tls: options });
  try {
    return await client.epoch();
  } finally {
    await client.close();
  }
}

/** Starts a TLS server that requires a client certificate, and returns the address whose control port it has. */
async function listen(onSocket: (socket: TLSSocket) => void): Promise<string> {
  const [cert, key] = await Promise.all([
    readFile(tls.options.certFile),
    readFile(tls.options.keyFile),
  ]);
  const server = createServer({ cert, key, ca: tls.ca, requestCert: true }, (socket) =>
    onSocket(socket.on('error', () => socket.destroy())),
  );
  onTestFinished(() => void server.close());
  return listenAsProxy(server);
}

function connectTo(target: string): Socket {
  const socket = connect(Number(target.split(':')[1]), '127.0.0.1');
  return socket.on('error', () => socket.destroy());
}

describe.skipIf(findOpenssl() === null)(
  'TLS (skipped without openssl)',
  { timeout: 60_000 },
  () => {
    beforeAll(async () => {
      tls = await createTestTls();
    });
    afterAll(() => tls[Symbol.asyncDispose]());

    test.each([
      ['disabled', true, false],
      ['allow', true, true],
      ['prefer', true, true],
      ['require', false, true],
    ] as const)('mode %s accepts plaintext: %s, TLS: %s', async (mode, hasPlaintext, hasTls) => {
      const { broker } = await startBroker({ tls: { ...tls.options, mode } });
      const attempt = (scheme: string): Promise<unknown> =>
        fetchEpoch(`${scheme}://${broker.address}`, { caFile: tls.caFile }).catch(String);
      expect(await attempt('http')).toEqual(
        hasPlaintext ? 0 : expect.stringContaining('accepts only TLS'),
      );
      expect(await attempt('https')).toEqual(
        hasTls ? 0 : expect.stringContaining('does not use TLS'),
      );
    });

    test('certificate errors name the fix', async () => {
      const { certFile, keyFile } = await tls.issue('named', { altNames: 'DNS:broker.example' });
      const { broker } = await startBroker({
        tls: { ...tls.options, certFile, keyFile, authClients: 'yes' },
      });
      const url = `https://${broker.address}`;
      const serverName = 'broker.example';
      await expect(fetchEpoch(url, {})).rejects.toThrow('set tls_ca_file');
      await expect(fetchEpoch(url, tls.options)).rejects.toThrow('set tls_server_name');
      // The server's alert can be overtaken by the end of the connection, so the message varies.
      await expect(fetchEpoch(url, { caFile: tls.caFile, serverName })).rejects.toThrow(url);
      expect(await fetchEpoch(url, { ...tls.options, serverName })).toBe(0);
    });

    test('a renewed certificate is used without a restart', async () => {
      const { certFile, keyFile } = await tls.issue('short', { days: 2 });
      const { broker, client } = await startBroker({ tls: { ...tls.options, certFile, keyFile } });
      const getDaysLeft = async (): Promise<number> => {
        const expiresAt = (await client.certificateExpiries()).get(broker.address) ?? 0;
        return Math.round((expiresAt - Date.now() / 1000) / 86_400);
      };
      await expect.poll(getDaysLeft, POLL).toBe(2);
      const renewed = await tls.issue('renewed', { altNames: 'DNS:renewed.example' });
      await copyFile(renewed.certFile, certFile);
      await copyFile(renewed.keyFile, keyFile);
      const options = { caFile: tls.caFile, serverName: 'renewed.example' };
      await expect.poll(() => fetchEpoch(broker.address, options), POLL).toBe(0);
    });

    test('a connection that sends nothing does not delay a shutdown', async () => {
      const { broker, client } = await startBroker({ tls: tls.options });
      const closed = once(connectTo(broker.address), 'close');
      await client.epoch();
      await broker.close();
      await expect(closed).resolves.toBeDefined();
    });

    test('a standby broker receives its pushes over TLS', async () => {
      const options = { token: 'secret', tls: { ...tls.options, authClients: 'yes' } } as const;
      const standby = await startBroker(options);
      const replicaAddresses = [standby.broker.address];
      const { client } = await startBroker({ ...options, replicaAddresses, syncMetaInterval: 1 });
      await addProxies(client, 1);
      await expect.poll(() => standby.client.proxyAddresses(), POLL).toHaveLength(1);
    });

    test.skipIf(findEtcd() === null)('a follower forwards over TLS', async () => {
      const etcd = await startEtcd(1);
      onTestFinished(() => etcd[Symbol.asyncDispose]());
      const options = {
        storage: {
          kind: 'etcd',
          endpoints: etcd.endpoints,
          timeoutMs: 10_000,
        },
        tls: { ...tls.options, authClients: 'yes' },
      } as const;
      const leader = await startBroker(options);
      await addProxies(leader.client, 1);
      const follower = await startBroker(options);
      await follower.client.removeProxy(address('10.0.0.1:6001'));
      expect(leader.broker.state().proxies.size).toBe(0);
    });

    test('the HTTP store is reached over TLS', async () => {
      const store = new ContractStore();
      await store.listen();
      onTestFinished(() => store.close());
      const front = await listen((socket) => socket.pipe(connectTo(store.address)).pipe(socket));
      const { name, password } = store;
      const storage = {
        kind: 'http',
        address: getControlAddress(front),
        isTls: true,
        name,
        password,
      } as const;
      const { client } = await startBroker({ storage, tls: tls.options });
      await addProxies(client, 1);
      expect(store.store).toMatchObject({ global_epoch: 1 });
    });

    test('proxies are queried over TLS, as the user undermoon', async () => {
      let received = '';
      const proxy = await listen((socket) => {
        socket.on('data', (chunk) => {
          received += String(chunk);
          if (received.endsWith('secret\r\n')) socket.write('+OK\r\n');
          if (received.endsWith('GETEPOCH\r\n')) socket.write(':7\r\n');
        });
      });
      const access = { controlPassword: new Secret('secret'), tls: new TlsContext(tls.options) };
      await expect.poll(() => fetchProxyEpoch(address(proxy), access), POLL).toBe(7);
      expect(received).toContain('AUTH\r\n$9\r\nundermoon');
    });
  },
);
