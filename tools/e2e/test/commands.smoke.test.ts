import { ClusterMonitor, createClusterAccess, type MonitorView } from '@undermoon/admin';
import { connectToBrokers } from '@undermoon/admin/internal';
import { freeClusterPort, until } from '@undermoon/testkit';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { brokerEpoch, clusterDocument } from '../src/broker-http.ts';
import { servingAddresses } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { isAlive } from '../src/process-list.ts';
import { programFile } from '../src/programs.ts';
import { runTool, UNCACHED_ENV, type ToolRun } from '../src/run-tool.ts';
import { UpCommand } from './up-command.ts';
import { useCluster } from './use-cluster.ts';

const up = new UpCommand(
  await freeClusterPort(),
  '--shards',
  '2',
  '--spare',
  '2',
  '--replacement-delay=0',
);
useCluster(async () => {
  await up.start().catch(async (error: unknown) => {
    console.error(up.formatLogTails());
    await up.stop();
    throw error;
  });
  return up;
});

interface StatusObject {
  readonly epoch: number;
  readonly clusters: readonly { readonly name: string; readonly isHealthy: boolean }[];
  readonly proxies: readonly {
    readonly address: string;
    readonly cluster: string | null;
    readonly epoch: number | null;
    readonly coveredSlots: number;
    readonly health: string;
    readonly nodes: readonly { readonly role: string; readonly slotCount: number }[];
  }[];
}

function undermoon(...argv: readonly string[]): Promise<ToolRun> {
  const args = [programFile('undermoon'), ...argv, '--broker', up.ready.broker];
  return runTool(process.execPath, args, { timeoutMs: 60_000, cwd: up.cwd, env: UNCACHED_ENV });
}

async function json(...argv: readonly string[]): Promise<unknown> {
  const { code, stdout, stderr } = await undermoon(...argv, '--json');
  // The warnings of a plan go to stderr.
  expect([code, stderr.replaceAll(/^warning .*\n/gm, '')]).toEqual([0, '']);
  return JSON.parse(stdout);
}

const status = async (): Promise<StatusObject> => (await json('status')) as StatusObject;

/** On a busy machine, a late reply or lease makes the cluster unhealthy for a moment. */
function waitForHealthyStatus(): Promise<StatusObject> {
  const check = async (): Promise<StatusObject> => {
    const current = await status();
    expect(current.clusters).toMatchObject([
      { name: 'demo', isHealthy: true, migrations: [], problems: [] },
    ]);
    return current;
  };
  return until('status reports a healthy cluster', check, { timeoutMs: 60_000 });
}

/** Starts a monitor whose interval never ends, so that only metadata changes cause updates. */
async function startIdleMonitor(): Promise<(names: string) => Promise<unknown>> {
  const broker = await connectToBrokers([up.ready.broker]);
  const stop = new AbortController();
  let latest = '';
  const onUpdate = ({ clusters }: MonitorView): void => {
    latest = clusters.map(({ name }) => name).join();
  };
  const options = { onUpdate, intervalMs: 3_600_000 };
  const running = new ClusterMonitor(broker, createClusterAccess(), options).run(stop.signal);
  onTestFinished(async () => {
    stop.abort();
    await running;
    await broker.close();
  });
  return (names) =>
    until(`the monitor shows ${names}`, () => latest === names, {
      timeoutMs: 20_000,
      intervalMs: 20,
    });
}

describe('undermoon commands against a running cluster', { timeout: 180_000 }, () => {
  it('a report includes a member that went down while the proxies were observed', async () => {
    const broker = await connectToBrokers([up.ready.broker]);
    const monitor = new ClusterMonitor(broker, createClusterAccess());
    onTestFinished(async () => {
      monitor.close();
      await broker.close();
    });
    const { controlPlane } = await broker.call('members');
    const members = [{ kind: 'etcd', name: 'lost', host: 'lost', isUp: false }];
    const original = { ...broker };
    const listFailures = vi.spyOn(broker, 'failures');
    // The member goes down once the first requests of the observation have been answered.
    vi.spyOn(broker, 'call').mockImplementation(async (...args) =>
      args[0] === 'members' && listFailures.mock.settledResults[0]?.type === 'fulfilled'
        ? { controlPlane: { ...controlPlane, members } }
        : original.call(...args),
    );
    expect((await monitor.inspect()).snapshot.controlPlane?.members).toEqual(members);
  });

  it('status reports the state of the broker and the proxies', async () => {
    const epochBefore = await brokerEpoch(up.ready.broker);
    const { epoch, proxies } = await waitForHealthyStatus();
    expect(epoch).toBeGreaterThanOrEqual(epochBefore);
    expect(proxies.map(({ address }) => address)).toEqual(
      up.ready.proxies.map(({ address }) => address),
    );
    const members = proxies.filter(({ cluster }) => cluster === 'demo');
    expect(members).toHaveLength(2);
    for (const member of members) {
      expect(member).toMatchObject({ coveredSlots: 16_384, health: 'ok' });
      expect(member.nodes.map(({ role }) => role).toSorted()).toEqual(['master', 'replica']);
    }
    const slotCounts = members.flatMap(({ nodes }) => nodes.map(({ slotCount }) => slotCount));
    expect(slotCounts.reduce((sum, count) => sum + count, 0)).toBe(16_384);
  });

  it('creates, uses and deletes a second cluster on the spare proxies', async () => {
    const waitForClusters = await startIdleMonitor();
    await waitForClusters('demo');
    const spares = up.ready.proxies.slice(2).map(({ address }) => address);
    await Promise.all(spares.map((address) => json('proxy', 'release', address, '--force')));
    const created = await json('cluster', 'create', 'second', '--shards', '2');
    await waitForClusters('demo,second');
    expect(created).toEqual({
      created: 'second',
      shards: 2,
      replicas: 1,
      proxies: spares,
      keys: 0,
      endpoints: expect.arrayContaining([
        expect.objectContaining({ addresses: spares }),
      ]) as unknown,
      unreachable: [],
    });
    expect(await json('cluster', 'list')).toMatchObject({
      clusters: [{ name: 'demo' }, { name: 'second', shape: { shards: 2, replicas: 1 } }],
    });
    await until(
      'the second cluster is healthy',
      async () => (await status()).clusters.every(({ isHealthy }) => isHealthy),
      { timeoutMs: 20_000, intervalMs: 200 },
    );
    const info = (await json('cluster', 'info', 'second')) as {
      readonly nodes: readonly { readonly proxyAddress: string; readonly slots: string }[];
    };
    expect(info.nodes.map(({ slots }) => slots).filter((slots) => slots !== '')).toEqual([
      '0-8191',
      '8192-16383',
    ]);
    expect([...new Set(info.nodes.map(({ proxyAddress }) => proxyAddress))]).toEqual(spares);

    // The two clusters share neither slots nor keys.
    const first = await openIoredis({ nodes: [up.ready.proxies[0]?.address ?? ''], protocol: 3 });
    const second = await openIoredis({ nodes: [spares[0] ?? ''], protocol: 3 });
    try {
      for (let number = 0; number < 50; number += 1) {
        await first.send(`key${number}`, ['SET', `key${number}`, 'first']);
        await second.send(`key${number}`, ['SET', `key${number}`, 'second']);
        expect(await first.send(`key${number}`, ['GET', `key${number}`])).toBe('first');
      }
    } finally {
      await Promise.all([first.close(), second.close()]);
    }

    expect(await json('cluster', 'delete', 'second', '--yes')).toEqual({
      deleted: 'second',
      proxies: spares,
    });
    expect(await json('cluster', 'list')).toMatchObject({ clusters: [{ name: 'demo' }] });
    await until(
      'the spare proxies serve nothing',
      async () => {
        const { proxies } = await status();
        const freed = proxies.filter(({ address }) => spares.includes(address));
        return freed.every((proxy) => proxy.cluster === null && proxy.coveredSlots === 0);
      },
      { timeoutMs: 30_000 },
    );
  });

  it('up and status report the loss of a proxy', async () => {
    const { broker, cluster } = up.ready;
    const [leaving] = servingAddresses(await clusterDocument(broker, cluster));
    const proxy = up.ready.proxies.find(({ address }) => address === leaving);
    if (proxy === undefined) throw new Error('no proxy');
    up.skipEvents();
    for (const { pid } of [proxy, ...proxy.redis]) process.kill(pid, 'SIGKILL');
    expect(await up.event('proxy-exited')).toMatchObject({
      address: leaving,
      pid: proxy.pid,
      signal: 'SIGKILL',
    });
    await up.event('redis-exited');
    expect(await up.event('failover')).toMatchObject({ proxy: leaving });
    expect(await up.event('server-added')).toMatchObject({ cluster });
    up.skipEvents('server-added');
    await up.event('cluster-healthy');
    const { proxies } = await waitForHealthyStatus();
    const lost = proxies.find(({ address }) => address === leaving);
    expect(lost).toMatchObject({ cluster: null, epoch: null });
    expect(lost?.health).not.toBe('ok');
    // `up` only reports the loss. It does not restart the proxy.
    expect(isAlive(proxy.pid)).toBe(false);
  });
});
