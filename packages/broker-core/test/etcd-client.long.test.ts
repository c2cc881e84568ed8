// Requires a real etcd, and openssl for TLS. Set UNDERMOON_ETCD to test another release.
import { copyFile, writeFile } from 'node:fs/promises';
import { createTestTls, findEtcd, findOpenssl, startEtcd } from '@undermoon/testkit';
import { describe, expect, onTestFinished, test } from 'vitest';
import { EtcdClient, type EtcdClientOptions } from '../src/etcd.ts';
import { startBroker } from './http-fixture.ts';

const POLL = { timeout: 40_000 };

function connect(options: EtcdClientOptions): EtcdClient {
  const client = new EtcdClient({ timeoutMs: 20_000, ...options });
  onTestFinished(() => client.close());
  return client;
}

function disposeAfterTest<T extends AsyncDisposable>(resource: T): T {
  onTestFinished(async () => await resource[Symbol.asyncDispose]());
  return resource;
}

describe.skipIf(findEtcd() === null)(
  'EtcdClient (skipped without etcd)',
  { timeout: 120_000 },
  () => {
    test('stores strings, and gives a claimed key only to its owner', async () => {
      const { endpoints } = disposeAfterTest(await startEtcd());
      const client = connect({ endpoints });
      for (const key of ['a/1', 'a/2', 'a0']) await client.put(key, 'é');
      await client.delete('a/2');
      expect(await client.getPrefix('a/')).toEqual(new Map([['a/1', 'é']]));

      const grant = (): Promise<string> => client.grantLease(600);
      const [first, second, other] = await Promise.all([grant(), grant(), grant()]);
      expect(await client.claim('lock', 'a', first)).toBe('a');
      expect(await client.claim('lock', 'a', second)).toBe('a');
      await client.revokeLease(first);
      expect(await client.claim('lock', 'b', other)).toBe('a');
      await client.revokeLease(second);
      const owners = await Promise.all(['b', 'c'].map((name) => client.claim('lock', name, other)));
      expect(owners.join('')).toMatch(/^(bb|cc)$/);
    });

    test('replaces a member through a learner, and makes it the leader', async () => {
      const { endpoints, members } = disposeAfterTest(await startEtcd(2));
      const second = members[1]!;
      const client = connect({ endpoints: endpoints.slice(0, 1) });
      const both = connect({ endpoints: endpoints.toReversed() });
      await both.moveLeader((await client.getStatus()).memberId);
      const old = (await client.listMembers()).find(
        ({ peerUrls }) => peerUrls[0] === second.peerUrl,
      )!;
      // etcd rejects membership changes until all members have been connected for five seconds.
      await expect.poll(() => client.removeMember(old.id), POLL).toBeUndefined();
      await second.kill();
      await second.wipe();

      const { id, ...learner } = (await client.addLearner(second.peerUrl)).find(
        (each) => each.isLearner,
      )!;
      expect(learner).toEqual({
        name: '',
        peerUrls: [second.peerUrl],
        clientUrls: [],
        isLearner: true,
      });
      await expect(client.addLearner('http://127.0.0.1:1')).rejects.toThrow('too many learner');
      await expect(client.promoteMember(id)).rejects.toThrow('in sync with leader');
      await second.start({ added: true });
      // A learner rejects writes, so the next endpoint is used.
      await connect({ endpoints: endpoints.toReversed() }).put('key', 'value');
      await expect.poll(() => client.promoteMember(id), POLL).toBeUndefined();
      expect(await client.listMembers()).toContainEqual({
        ...learner,
        id,
        name: 'm1',
        clientUrls: [expect.any(String)],
        isLearner: false,
      });
      await connect({ endpoints: endpoints.toReversed() }).moveLeader(id);
      await expect.poll(() => client.getStatus(), POLL).toMatchObject({ leaderId: id });
    });

    test.skipIf(findOpenssl() === null)('new connections use the current TLS files', async () => {
      const old = disposeAfterTest(await createTestTls());
      const next = disposeAfterTest(await createTestTls());
      const tls = old.options;
      const { endpoints, members } = disposeAfterTest(
        await startEtcd(1, { ...tls, asksClients: true }),
      );
      const member = members[0]!;
      const client = connect({ endpoints, tls });
      const running = await startBroker({ storage: { kind: 'etcd', endpoints, tls } });
      await client.put('key', 'value');

      await member.kill();
      for (const name of ['caFile', 'certFile', 'keyFile'] as const)
        await copyFile(next.options[name], tls[name]);
      await member.start();
      await expect.poll(() => running.client.epoch(), POLL).toBe(0);
      await expect.poll(() => client.put('key', 'value'), POLL).toBeUndefined();
      const stop = new AbortController();
      const watch = client.watch('key', () => stop.abort(new Error('established')), stop.signal);
      await expect(watch).rejects.toThrow('established');

      // etcd keeps running, so it would accept a resumed session, which skips verification.
      await writeFile(tls.caFile, old.ca);
      const reconnect = (): Promise<unknown> => {
        member.relay.cut();
        return client.getStatus().catch(String);
      };
      await expect.poll(reconnect, POLL).toMatch(/unable to verify/);
    });
  },
);
