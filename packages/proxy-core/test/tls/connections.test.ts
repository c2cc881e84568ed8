import { randomBytes } from 'node:crypto';
import { encodeCommand } from '@undermoon/resp';
import { createTestTls, RawClient, type TestTls } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { ProxyServerOptions } from '../../src/index.ts';
import { ALL_SLOTS, type Fixture, startFixture } from '../fixture.ts';
import { connectTo, createProxyServer } from '../program-proxy.ts';
import { query } from '../use-replicated.ts';
import { startProxy } from './tls-fixture.ts';

let tls: TestTls;

beforeAll(async () => {
  tls = await createTestTls();
  return () => tls[Symbol.asyncDispose]();
});

describe.each<ProxyServerOptions>([
  { sockets: 'raw-handle' },
  { sockets: 'raw-handle', threads: 2 },
  { sockets: 'shared-buffer' },
  { sockets: 'data-events' },
])('with %o', (variant) => {
  let fixture: Fixture;

  beforeAll(async () => {
    fixture = await startFixture([ALL_SLOTS], {
      ...variant,
      tls: { ...tls.options, mode: 'prefer' },
      backendTls: true,
      standaloneAddress: '127.0.0.1:0',
      replicaAddress: '127.0.0.1:0',
    });
  });
  afterAll(() => fixture.stop());

  test('every port serves TLS and plaintext clients', async () => {
    const { proxy } = fixture;
    for (const address of [proxy.address, proxy.standaloneAddress!, proxy.replicaAddress!]) {
      await using secure = await connectTo(proxy, address);
      await using plaintext = await RawClient.connect(address);
      for (const word of ['first', 'second']) {
        expect(await query(secure, `ECHO ${word}`)).toBe(word);
        expect(await query(plaintext, `ECHO ${word}`)).toBe(word);
      }
    }
  });

  test('a client that reads late and half-closes gets all replies intact', async () => {
    await using client = await fixture.connect();
    // These fit in a record, a slab, one write and several writes.
    const values = [10, 40_000, 300_000, 9_000_000].map((size) => randomBytes(size));
    for (const [i, value] of values.entries()) await client.command('SET', `value:${i}`, value);
    const order = [3, ...Array.from({ length: 90 }, (_, i) => i % 3), 3];
    client.pause();
    await client.send(Buffer.concat(order.map((i) => encodeCommand(['GET', `value:${i}`]))));
    client.end();
    await using other = await fixture.connect();
    expect(await query(other, 'STRLEN value:0')).toBe('10');
    client.resume();
    const replies = await client.replies(order.length);
    const found = replies.map((reply) =>
      values.findIndex((value) => reply.type === 'bulk' && value.equals(reply.value)),
    );
    expect(found).toEqual(order);
    await client.closed;
  });

  test('blocking commands, pub/sub, tracking and SYNC reach a TLS server', async () => {
    await using client = await connectTo(fixture.proxy, fixture.proxy.standaloneAddress!);
    await using other = await fixture.connect();
    const popped = query(client, 'BLPOP list 0');
    await query(other, 'RPUSH list item');
    expect(await popped).toBe('[list item]');

    await query(client, 'HELLO 3');
    await query(client, 'SUBSCRIBE news');
    await query(other, 'PUBLISH news hello');
    expect(await client.reply()).toMatchObject({ type: 'push', items: { length: 3 } });

    expect(await query(client, 'CLIENT TRACKING ON')).toBe('OK');
    await query(client, 'GET tracked');
    await query(other, 'SET tracked 1');
    expect(await client.reply()).toMatchObject({ type: 'push', items: { length: 2 } });

    other.forgetReceived();
    await other.send(encodeCommand(['SYNC']));
    await other.closed;
    expect(other.receivedBytes.toString('latin1')).toMatch(/^[\n$]/);
  });
});

test('a plaintext client is told that TLS is required, and its command is not run', async () => {
  const proxy = await startProxy({ tls: tls.options });
  await using client = await RawClient.connect(proxy.address);
  await client.send('PING\r\nPING\r\n');
  await client.closed;
  expect(client.receivedBytes.toString()).toMatch(/^-ERR TLS required[^\n]*\r\n$/);
});

test('CONFIG GET reports the TLS port, and no paths', async () => {
  const proxy = await startProxy({ tls: tls.options });
  await using client = await connectTo(proxy);
  const parameters = await query(client, 'CONFIG GET tls*');
  expect(parameters).toContain(`tls-port ${proxy.address.split(':')[1]}`);
  expect(parameters).not.toContain('.pem');
});

test('a client over the limit gets the error in its own protocol', async () => {
  const proxy = await startProxy({ tls: { ...tls.options, mode: 'allow' }, clientsMax: 1 });
  await using _first = await connectTo(proxy);
  await using secure = await connectTo(proxy);
  await using plaintext = await RawClient.connect(proxy.address);
  for (const client of [secure, plaintext]) {
    expect(await query(client, 'PING')).toBe('ERR max number of clients reached');
  }
});

test('with several event loops, no client is served by the control loop', async () => {
  const proxy = await startProxy({ tls: tls.options, threads: 2 });
  await using _first = await connectTo(proxy);
  await using second = await connectTo(proxy);
  expect(await query(second, 'INFO everything')).toContain('loop0:clients=0\r\nloop1:clients=2');
});

test('a proxy that would accept TLS without a certificate does not start', () => {
  expect(() => createProxyServer({ tls: { caFile: tls.caFile } })).toThrow(/tls_cert_file/);
});
