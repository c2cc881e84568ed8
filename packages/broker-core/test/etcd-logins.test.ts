// Requires a real etcd, and openssl for TLS. Set UNDERMOON_ETCD to test another release.
import {
  createTestTls,
  findEtcd,
  findOpenssl,
  readTlsFiles,
  startEtcd,
  startEtcdWithLogins,
} from '@undermoon/testkit';
import { Agent, request } from 'undici';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { EtcdClient, type EtcdClientOptions } from '../src/etcd.ts';

const KEY = '/undermoon/key';

function connect(options: EtcdClientOptions): EtcdClient {
  const client = new EtcdClient({ timeoutMs: 20_000, ...options });
  onTestFinished(() => client.close());
  return client;
}

describe.skipIf(findEtcd() === null)('etcd (skipped without it)', { timeout: 60_000 }, () => {
  test('logs in again on every route once a new user has outdated its JWT', async () => {
    await using etcd = await startEtcdWithLogins(1, 'jwt');
    const { endpoints, credentials } = etcd;
    const client = connect({ endpoints, credentials });
    const lease = await client.grantLease(600);
    const [member] = await client.listMembers();
    await client.claim(KEY, 'a', lease);
    const routes: [() => Promise<unknown>, unknown][] = [
      [() => client.getPrefix(KEY), new Map([[KEY, 'a']])],
      [() => client.probe(client.endpoint, KEY), member?.id],
      [() => client.keepAlive(lease), 600],
      [() => client.listMembers(), [member]],
      [() => client.revokeLease(lease), undefined],
      [
        () => Promise.all(['b', 'c'].map((name) => client.claim(KEY + name, name, '0'))),
        ['b', 'c'],
      ],
    ];
    for (const [call, result] of routes) {
      await etcd.addUser();
      expect(await call()).toEqual(result);
    }

    await etcd.addUser();
    const onChange = vi.fn<() => void>();
    const stop = new AbortController();
    const watching = client.watch(KEY, onChange, stop.signal).catch(String);
    await expect.poll(() => onChange).toHaveBeenCalledOnce();
    await client.put(KEY, 'b');
    await expect.poll(() => onChange).toHaveBeenCalledTimes(2);
    stop.abort();
    expect(await watching).toContain('aborted');

    await expect(client.watch('/other/', onChange, new AbortController().signal)).rejects.toThrow(
      /permission denied.*etcd_prefix/,
    );
    await expect(connect({ endpoints }).put(KEY, 'c')).rejects.toThrow('set etcd_username');

    for (const isEnabled of [false, true]) {
      await etcd.administer(isEnabled ? 'auth/enable' : 'auth/disable');
      const started = connect({ endpoints, credentials });
      await Promise.all([client.put(KEY, 'd'), started.put(KEY, 'd')]);
      expect(started.isLoggedIn).toBe(isEnabled);
    }
  });

  test('names a missing JSON gateway, and uses an endpoint that has one', async () => {
    await using etcd = await startEtcd();
    await using without = await startEtcd(1, null, { 'enable-grpc-gateway': 'false' });
    await expect(connect({ endpoints: without.endpoints }).put(KEY, 'a')).rejects.toMatchObject({
      code: 'EXTERNAL',
      message: expect.stringMatching(/has no JSON gateway.*--enable-grpc-gateway/) as string,
    });
    const client = connect({ endpoints: [...without.endpoints, ...etcd.endpoints] });
    await client.put(KEY, 'a');
    expect(client.endpoint).toBe(etcd.endpoints[0]);
  });

  test.skipIf(findOpenssl() === null)('names the common name of a certificate', async () => {
    await using tls = await createTestTls();
    await using etcd = await startEtcd(1, { ...tls.options, asksClients: true });
    const { ca, cert, key } = readTlsFiles(tls.options);
    const dispatcher = new Agent({ connect: { ca, cert, key } });
    onTestFinished(() => dispatcher.destroy());
    const setup = {
      'user/add': { name: 'root', password: 'secret' },
      'user/grant': { user: 'root', role: 'root' },
      enable: {},
    };
    for (const [route, body] of Object.entries(setup)) {
      const options = { method: 'POST', dispatcher, body: JSON.stringify(body) } as const;
      await (await request(`${etcd.endpoints[0]}/v3/auth/${route}`, options)).body.dump();
    }
    const options = {
      endpoints: etcd.endpoints,
      credentials: { username: 'root', password: 'secret' },
    };
    await expect(connect({ ...options, tls: tls.options }).put(KEY, 'a')).rejects.toThrow(
      'Issue etcd_cert_file without a CN',
    );
    const { certFile, keyFile } = await tls.issue('broker', { subject: '/O=undermoon' });
    const client = connect({ ...options, tls: { ...tls.options, certFile, keyFile } });
    expect(await client.claim(KEY, 'a', '0')).toBe('a');
  });
});
