import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { createCoordinator } from './coordinator.ts';

test('sends its headers to the path of the broker URL', async () => {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const received = once(server, 'request');
  const coordinator = await createCoordinator({
    address: '127.0.0.1:0',
    brokers: [`http://127.0.0.1:${(server.address() as AddressInfo).port}/redis`],
    headers: { cookie: 'ann' },
  }).listen();
  onTestFinished(() => coordinator.close({ drainTimeoutMs: 0 }));
  const [{ url, headers }] = (await received) as [IncomingMessage];
  expect(url).toMatch(/^\/redis\/api\/v3\//);
  expect(headers.cookie).toBe('ann');
});

test.each<[object, string]>([
  [{ brokerz: [] }, 'unknown option "brokerz", did you mean "brokers"?'],
  [{ tls: { caFil: 'a' } }, 'unknown option "tls.caFil", did you mean "tls.caFile"?'],
  [{ dispatcher: {} }, 'dispatcher: expected an undici Dispatcher, such as an Agent'],
])('rejects the options %j', (options, message) => {
  expect(() => createCoordinator(options)).toThrow(
    expect.objectContaining({ name: 'FailoverError', code: 'INVALID_OPTION', message }),
  );
});

test('rejects a port as the argument of listen', async () => {
  const server: { listen(port: number): Promise<unknown> } = createCoordinator({
    address: '127.0.0.1:0',
  });
  await expect(server.listen(80)).rejects.toMatchObject({ code: 'INVALID_OPTION' });
});
