// Rolling restarts that are interrupted, or that meet stopped processes.
import { listProxies, upgradeCluster, type UpgradeOptions } from '@undermoon/admin';
import { expect, it } from 'vitest';
import { untilHealthy } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { getProxy, restartServers, startTestCluster } from '../src/test-cluster.ts';
import { startNodes, useCluster } from './use-cluster.ts';

const WAIT_MS = 60_000;
const TEST_MS = 240_000;
const running = useCluster(() => startTestCluster({ spareProxies: 1 }));

async function restart(address: string): Promise<void> {
  const proxy = getProxy(running(), address);
  await proxy.kill();
  await restartServers(proxy);
  await proxy.start();
}

async function stopAndFail(address: string): Promise<void> {
  const proxy = getProxy(running(), address);
  await Promise.all([proxy, ...proxy.redis].map((each) => each.kill()));
  throw new Error('interrupted');
}

function upgrade(options: Partial<UpgradeOptions> = {}): Promise<readonly string[]> {
  return upgradeCluster({
    ...running().adminOptions,
    cluster: 'demo',
    restart,
    timeoutMs: WAIT_MS,
    ...options,
  });
}

async function findProxies(): Promise<Record<'first' | 'second' | 'spare', string>> {
  const proxies = await listProxies(running().adminOptions);
  const [first, second] = proxies.filter(({ cluster }) => cluster !== null);
  const spare = proxies.find(({ cluster }) => cluster === null);
  return { first: first!.address, second: second!.address, spare: spare!.address };
}

it(
  'resumes with the stopped proxy, and leaves its partner alone until then',
  async () => {
    const { first, second, spare } = await findProxies();
    const client = await openIoredis({ nodes: startNodes(running()), protocol: 2 });
    const keys = ['a', 'b'];
    for (const key of keys) await client.send(key, ['SET', key, key]);
    await expect(upgrade({ only: [second], restart: stopAndFail })).rejects.toThrow('interrupted');
    await expect(
      upgrade({ only: [first], timeoutMs: 1, restart: stopAndFail }),
    ).rejects.toMatchObject({ code: 'TIMEOUT' });
    expect(await upgrade()).toEqual([second, first, spare]);
    for (const key of keys) expect(String(await client.send(key, ['GET', key]))).toBe(key);
    await client.close();
  },
  TEST_MS,
);

it(
  'resumes with a proxy whose Redis servers are still stopped',
  async () => {
    const only = [(await findProxies()).first];
    await expect(upgrade({ only, restart: stopAndFail })).rejects.toThrow('interrupted');
    await getProxy(running(), only[0]).start();
    expect(await upgrade({ only })).toEqual(only);
  },
  TEST_MS,
);

it(
  'resumes after an interruption at each step',
  async () => {
    const only = [(await findProxies()).first];
    for (const last of ['drain', 'drained', 'restart', 'sync', 'undrain']) {
      const onProgress: UpgradeOptions['onProgress'] = ({ step }) => {
        if (step === last) throw new Error('interrupted');
      };
      await expect(upgrade({ only, onProgress })).rejects.toThrow('interrupted');
    }
    expect(await upgrade({ only })).toEqual(only);
  },
  TEST_MS,
);

it(
  'waits for a broker that restarts between the steps',
  async () => {
    const only = [(await findProxies()).first];
    const { broker } = running();
    let restarts = Promise.resolve();
    const onProgress = (): void => {
      restarts = restarts.then(() => broker.kill()).then(() => broker.start());
    };
    expect(await upgrade({ only, onProgress })).toEqual(only);
    await restarts;
    await untilHealthy(running(), WAIT_MS);
  },
  TEST_MS,
);

it(
  'reports a spare that is down, and restarts it only if it is named or drained',
  async () => {
    const { first, second, spare } = await findProxies();
    const skip = [first, second];
    const fetchFailed = () => running().brokerClient.failedProxies();
    await getProxy(running(), spare).kill();
    await expect.poll(fetchFailed, { timeout: WAIT_MS }).toEqual([spare]);
    const steps: string[] = [];
    expect(await upgrade({ skip, onProgress: ({ step }) => steps.push(step) })).toEqual([]);
    expect(steps).toEqual(['unreachable']);
    await expect(upgrade({ only: [spare], restart: stopAndFail })).rejects.toThrow('interrupted');
    expect(await upgrade({ skip })).toEqual([spare]);
    await expect.poll(fetchFailed, { timeout: WAIT_MS }).toEqual([]);
  },
  TEST_MS,
);

it('finishes if only the proxy is restarted', { timeout: TEST_MS }, async () => {
  const proxy = getProxy(running(), (await findProxies()).first);
  const only = [proxy.address];
  expect(await upgrade({ only, restart: () => proxy.kill().then(() => proxy.start()) })).toEqual(
    only,
  );
});

it(
  'does not start while a hung replica is still reported as in sync',
  { timeout: TEST_MS },
  async () => {
    await running().waitUntilHealthy();
    const nodes = (await running().snapshot()).proxies.flatMap((proxy) => proxy.nodes);
    const replica = nodes.find(({ role }) => role === 'replica')!;
    const { pid } = running().processes.find(({ address }) => address === replica.address)!;
    const steps: string[] = [];
    process.kill(pid, 'SIGSTOP');
    const upgrading = upgrade({ timeoutMs: 1, onProgress: ({ step }) => steps.push(step) });
    await expect(upgrading.finally(() => process.kill(pid, 'SIGCONT'))).rejects.toMatchObject({
      code: 'TIMEOUT',
    });
    expect(steps).toEqual([]);
  },
);

it('refuses an unknown cluster or proxy', async () => {
  await expect(upgrade({ cluster: 'dmeo' })).rejects.toMatchObject({ code: 'REFUSED' });
  await expect(upgrade({ only: ['10.0.0.1:1'] })).rejects.toMatchObject({ code: 'REFUSED' });
});
