import { changeSettings, diagnose, getStatus } from '@undermoon/admin';
import { RawClient, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { untilHealthy } from '../src/cluster-state.ts';
import { startIdleCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const WAIT_MS = 60_000;

// A proxy gives each change 10 s. In an embedded cluster, 150 clients and all components would share one event loop.
const running = useCluster(() => startIdleCluster());

/** Sends a command over a new connection, and returns the reply, or its last element, as text. */
async function send(address: string, line: string): Promise<string> {
  await using client = await RawClient.connect(address);
  const reply = await client.command(...line.split(' '));
  const last = reply.type === 'array' ? reply.items.at(-1) : reply;
  return last !== undefined && 'value' in last ? String(last.value) : '';
}

async function listServers(): Promise<string[]> {
  return (await running().getMembers()).flatMap(({ redis }) => redis.map(({ address }) => address));
}

async function untilSetEverywhere(name: string, value: string): Promise<void> {
  const isSet = async (): Promise<boolean> => {
    const values = (await listServers()).map((server) => send(server, `CONFIG GET ${name}`));
    return (await Promise.all(values)).every((actual) => actual === value);
  };
  await until(`${name} on every server`, isSet, { timeoutMs: WAIT_MS });
}

async function untilWarning(code: string, text: string): Promise<void> {
  const isReported = async (): Promise<boolean> =>
    (await getStatus({ broker: running().brokerUrl })).problems.some(
      (warning) => warning.code === code && warning.message.includes(text),
    );
  await until(code, isReported, { timeoutMs: WAIT_MS });
}

it('concurrent changes through several proxies each get their own reply', async () => {
  const members = await running().getMembers();
  const sendAll = (toLine: (i: number) => string): Promise<string[]> =>
    Promise.all(
      Array.from({ length: 150 }, (_, i) => send(members[i % members.length]!.address, toLine(i))),
    );
  const created = await sendAll((i) => `ACL SETUSER u${i} ${i === 75 ? 'nosuch' : 'on'}`);
  expect(created.splice(75, 1)).toEqual([expect.stringContaining('Syntax error')]);
  expect(new Set(created)).toEqual(new Set(['OK']));
  const deleted = await sendAll((i) => `ACL DELUSER u${i % 100}`);
  expect(deleted.toSorted().join('')).toBe('0'.repeat(51) + '1'.repeat(99));
  const set = await sendAll((i) => `CONFIG SET maxmemory ${i === 75 ? 'many' : `${500 + i}mb`}`);
  expect(set.splice(75, 1)).toEqual([expect.stringContaining('CONFIG SET failed')]);
  expect(new Set(set)).toEqual(new Set(['OK']));
  const stored = (await running().brokerClient.cluster('demo'))?.config.redis?.['maxmemory'];
  await untilSetEverywhere('maxmemory', String(Number.parseInt(stored ?? '', 10) * 2 ** 20));
});

it('the backlog follows maxmemory, unless it is stored or locked', async () => {
  const { adminOptions, brokerClient, name: cluster } = running();
  const expectBacklog = async (settings: Record<string, string | null>, megabytes: number) => {
    await changeSettings({ ...adminOptions, cluster, settings, timeoutMs: WAIT_MS });
    await untilSetEverywhere('repl-backlog-size', String(megabytes * 2 ** 20));
  };
  await expectBacklog({ maxmemory: '50mb' }, 4);
  await expectBacklog({ maxmemory: '160mb', 'repl-backlog-size': '20mb' }, 20);
  await expectBacklog({ 'repl-backlog-size': null }, 10);
  await brokerClient.changeClusterConfig(cluster, { redis_locked: 'repl-backlog-size' });
  await expectBacklog({ maxmemory: '80mb' }, 10);
  await brokerClient.changeClusterConfig(cluster, { redis_locked: '' });
  await expectBacklog({ maxmemory: '0' }, 32);
  await expectBacklog({ maxmemory: '50mb' }, 4);
  // A server's own, larger value stays until one is stored.
  for (const address of await listServers())
    await send(address, 'CONFIG SET repl-backlog-size 24mb');
  await expectBacklog({ maxmemory: '80mb' }, 24);
  await expectBacklog({ 'repl-backlog-size': '5mb' }, 5);
  await expectBacklog({ maxmemory: '50mb', 'repl-backlog-size': null }, 4);
  // The servers keep both values.
  await expectBacklog({ maxmemory: null }, 4);
  const listSettingProblems = async () =>
    (await diagnose(adminOptions)).checks
      .flatMap(({ problems }) => problems)
      .filter(({ code }) => code.includes('SETTING'));
  await expect.poll(listSettingProblems, { timeout: WAIT_MS }).toEqual([]);
}, 120_000);

it(
  'Redis settings reach servers that restart or join, and status reports those that differ',
  { timeout: 300_000 },
  async () => {
    const cluster = running();
    const admin = { broker: cluster.brokerUrl, cluster: 'demo', timeoutMs: WAIT_MS };
    const [first] = await cluster.getMembers();
    const proxy = first!.address;

    expect(await send(proxy, 'CONFIG SET maxmemory many')).toMatch(/^ERR CONFIG SET failed/);
    expect(await send(proxy, 'CONFIG SET hz 20 appendonly no')).toMatch(/set it in redis.conf/);
    expect(await send(proxy, 'CONFIG SET maxmemory 777mb')).toBe('OK');
    expect((await cluster.brokerClient.cluster(cluster.name))?.config.redis).toEqual({
      maxmemory: '777mb',
    });
    await untilSetEverywhere('maxmemory', String(777 * 2 ** 20));
    await untilSetEverywhere('repl-backlog-size', String(49 * 2 ** 20));

    // The servers check a value before it is stored, on every route, and without applying it.
    const typo = { hz: '20', 'maxmemory-policy': 'nosuch' };
    await expect(changeSettings({ ...admin, settings: typo })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining('rejects maxmemory-policy "nosuch"') as string,
    });
    await expect(
      cluster.brokerClient.changeClusterConfig(cluster.name, { 'redis.hz': 'often' }),
    ).rejects.toMatchObject({ code: 'INVALID_CONFIG', field: 'redis.hz' });
    expect(await send(first!.redis[0].address, 'CONFIG GET hz')).toBe('10');

    // A server rejects an unknown locale only when it applies it. That does not hold up the other settings.
    const settings = { hz: '20', 'locale-collate': 'nosuch' };
    const { warnings } = await changeSettings({ ...admin, settings });
    expect(warnings).toMatchObject([{ code: 'REDIS_SETTING_REJECTED' }]);
    await untilSetEverywhere('hz', '20');

    const [server] = await listServers();
    await send(server!, 'CONFIG SET hz 30');
    await untilWarning('REDIS_SETTING_DRIFT', `hz is "30" on Redis server ${server}`);

    for (const redis of first!.redis) await redis.restart();
    await untilSetEverywhere('hz', '20');
    await untilWarning('REDIS_SETTING_REJECTED', 'locale-collate "nosuch"');
    await changeSettings({ ...admin, settings: { 'locale-collate': null } });
    expect((await cluster.brokerClient.cluster(cluster.name))?.config.redis).toEqual({
      hz: '20',
      maxmemory: '777mb',
    });

    await untilHealthy(cluster, WAIT_MS);
    const [current] = await cluster.getMembers();
    expect(await send(current!.address, 'CONFIG SET timeout 900')).toBe('OK');
    await cluster.scale({ shards: 4 });
    for (const { address } of await cluster.getMembers()) {
      const hasTimeout = async () => (await send(address, 'CONFIG GET timeout')) === '900';
      await until(`timeout on ${address}`, hasTimeout, { timeoutMs: WAIT_MS });
    }
    expect(await listServers()).toHaveLength(8);
    await untilSetEverywhere('maxmemory', String(777 * 2 ** 20));

    await cluster.brokerClient.changeClusterConfig(cluster.name, { redis_locked: 'hz appendonly' });
    await expect(changeSettings({ ...admin, settings: { hz: '5' } })).rejects.toThrow(
      'hz is locked',
    );
    const [member] = await cluster.getMembers();
    const isLocked = async (): Promise<boolean> =>
      (await send(member!.address, 'CONFIG SET appendonly maybe')).includes('appendonly is locked');
    await until('the proxy has the lock', isLocked, { timeoutMs: WAIT_MS });
    expect(await send(member!.address, 'CONFIG SET maxmemory 1gb HZ 5')).toMatch('hz is locked');
  },
);
