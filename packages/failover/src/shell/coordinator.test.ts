import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { hostname } from 'node:os';
import { systemRandom } from '@undermoon/runtime/node';
import { expect, onTestFinished, test, vi } from 'vitest';
import { VirtualClock } from '../../test/virtual-clock.ts';
import type { CoordinatorOptions } from '../options.ts';
import { createCoordinator, type Coordinator } from './coordinator.ts';

test('sends its headers to the path of the broker URL', async () => {
  const server = createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const received = once(server, 'request');
  const coordinator = await createCoordinator({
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
  const server: { listen(port: number): Promise<unknown> } = createCoordinator();
  await expect(server.listen(80)).rejects.toMatchObject({ code: 'INVALID_OPTION' });
});

async function start(options: CoordinatorOptions = {}): Promise<Coordinator> {
  const coordinator = createCoordinator({ brokers: [], metricsAddress: '127.0.0.1:0', ...options });
  onTestFinished(() => coordinator.destroy());
  return coordinator.listen();
}

async function fetchHealth({ metricsAddress }: Coordinator): Promise<[number, unknown]> {
  const response = await fetch(`http://${metricsAddress}/health`);
  return [response.status, await response.json()];
}

test('/health reports the status, and needs no broker to be healthy', async () => {
  const clock = new VirtualClock();
  const coordinator = await start({ clock, reporterId: 'c1', version: '1.2.3' });
  await expect.poll(() => coordinator.status().brokerReach).toBe('unreachable');
  clock.advance(7000);
  expect(await fetchHealth(coordinator)).toMatchObject([
    200,
    {
      healthy: true,
      undermoon_coordinator_version: '1.2.3',
      uptime_in_seconds: 7,
      reporter_id: 'c1',
      broker_state: 'unreachable',
      proxies: 0,
      circuit_breaker_open: false,
      blocked: [],
    },
  ]);
});

test('/health fails while the loop completes no tick', async () => {
  const clock = new VirtualClock();
  const random = { ...systemRandom, next: vi.fn<() => number>(() => 0.5) };
  const coordinator = await start({ clock, random, watchBroker: false });
  await expect.poll(() => coordinator.status().brokerReach).toBe('unreachable');
  random.next.mockImplementation(() => {
    throw new Error('a defect in the loop');
  });
  // An application that handles uncaught exceptions keeps the process and the port alive.
  while (clock.monotonicMs() <= 5000) expect(() => clock.advance(1000)).toThrow('a defect');
  expect(await fetchHealth(coordinator)).toMatchObject([503, { healthy: false }]);
  random.next.mockReturnValue(0.5);
  clock.advance(1000);
  expect(await fetchHealth(coordinator)).toMatchObject([200, { healthy: true }]);
});

test('the default reporter ID is unique per host and metrics address, and survives a restart', async () => {
  const [first, second] = [await start(), await start()];
  expect(first.reporterId).not.toBe(second.reporterId);
  expect(first.reporterId).toBe(`${hostname()}@${first.metricsAddress}`);
  expect(createCoordinator({ metricsAddress: first.metricsAddress }).reporterId).toBe(
    first.reporterId,
  );
  expect(createCoordinator().reporterId).toBe(hostname());
});
