import { EventEmitter, once } from 'node:events';

import { ClusterMonitor, createClusterAccess, type MonitorView } from '@undermoon/admin';
import { createBrokerClient, type MonitorHost } from '@undermoon/broker-api/client';
import { createBroker } from '@undermoon/broker-core';
import { expect, onTestFinished, test, vi } from 'vitest';

test('a monitor inside the broker reads the failures only when something has changed', async () => {
  const start = vi.fn<(host: MonitorHost) => void>();
  const broker = await createBroker({
    address: '127.0.0.1:0',
    monitor: {
      start,
      stop: () => undefined,
      listProblems: () => Promise.resolve(null),
      getRedundancy: () => [],
      getAvailability: () => [],
    },
  }).listen();
  onTestFinished(() => broker.close());
  const [host] = start.mock.calls[0]!;
  const failures = vi.fn<MonitorHost['client']['failures']>(() => host.client.failures());
  const views: MonitorView[] = [];
  const monitor = new ClusterMonitor({ ...host.client, failures }, createClusterAccess({}), {
    intervalMs: 10,
    getRevision: () => host.getRevision(),
    onUpdate: (view) => views.push(view),
  });
  const controller = new AbortController();
  const running = monitor.run(controller.signal);
  onTestFinished(() => (controller.abort(), running));
  const wait = { timeout: 20_000 };
  await expect.poll(() => views.length, wait).toBeGreaterThan(5);
  expect(failures).toHaveBeenCalledTimes(1);

  // Neither the epoch nor the state tells of a coordinator.
  await using coordinator = createBrokerClient({
    brokers: [broker.address],
    reporterId: () => 'c1',
    massFailure: () => ({ failing: 4, targets: 5 }),
  });
  const listCodes = async (): Promise<string[] | undefined> => {
    await coordinator.epoch();
    return views.at(-1)?.problems.map(({ code }) => code);
  };
  await expect.poll(listCodes, wait).toContain('MASS_FAILURE');
});

test('next() never returns what a request before the call has read', async () => {
  await using broker = await createBroker({ address: '127.0.0.1:0' }).listen();
  await using client = createBrokerClient({ brokers: [broker.address] });
  const steps = new EventEmitter();
  const topology = vi
    .fn<typeof client.topology>(() => client.topology())
    .mockImplementationOnce(async () => {
      const outdated = await client.topology();
      steps.emit('read');
      await once(steps, 'changed');
      return outdated;
    });
  const monitor = new ClusterMonitor({ ...client, topology }, createClusterAccess({}));
  const running = monitor.run(new AbortController().signal);
  onTestFinished(() => (monitor.close(), running));
  await once(steps, 'read');
  await fetch(`${broker.url}/api/v3/epoch/50`, { method: 'PUT' });
  const view = monitor.next();
  steps.emit('changed');
  expect((await view).snapshot.epoch).toBe(50);

  await broker.close();
  await expect(monitor.next()).rejects.toMatchObject({ code: 'BROKER_UNREACHABLE' });
});

test('next() does not repeat a slow observation if only the epoch has changed', async () => {
  await using broker = await createBroker({ address: '127.0.0.1:0' }).listen();
  await using client = createBrokerClient({ brokers: [broker.address] });
  vi.useFakeTimers({ toFake: ['performance'] });
  onTestFinished(() => void vi.useRealTimers());
  // Each observation ends with this request.
  const epoch = vi.fn<typeof client.epoch>(async () => {
    vi.advanceTimersByTime(3000);
    await fetch(`${broker.url}/api/v3/epoch/${(await client.epoch()) + 50}`, { method: 'PUT' });
    return client.epoch();
  });
  const monitor = new ClusterMonitor({ ...client, epoch }, createClusterAccess({}));
  onTestFinished(() => monitor.close());
  // The view keeps the metadata that the proxies were checked against.
  const before = await client.epoch();
  expect((await monitor.next()).snapshot.epoch).toBe(before);
  expect(epoch).toHaveBeenCalledTimes(1);
});
