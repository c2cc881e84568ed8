import { parseProxyReport } from '@undermoon/cluster-meta';
import { RawClient } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import type { ProxyServer } from '../src/index.ts';
import { query, useReplicated } from './use-replicated.ts';

const POLL = { timeout: 50_000, interval: 10 };
const { servers, startProxy, keep } = useReplicated({
  replicationCheckIntervalMs: 20,
  standaloneAddress: '127.0.0.1:0',
});

/** Two proxies with one master each. The commands of `client` reach the watched server through both. */
async function startCluster() {
  const proxies = [await startProxy(), await startProxy()];
  const ranges = ['0-16382', '16383-16383'];
  const connect = async (address: string) => keep(await RawClient.connect(address));
  const assign = async (index: number, epoch: number, role: string): Promise<void> => {
    const client = await connect(proxies[index]!.address);
    const node = `${servers[index]!.address} 1 ${ranges[index]}`;
    const peer = `${proxies[1 - index]!.address} 1 ${ranges[1 - index]}`;
    expect(await query(client, `UMCTL SETREPL ${epoch} NOFLAG ${role}`)).toBe('OK');
    expect(
      await query(client, `UMCTL SETCLUSTER v2 ${epoch} NOFLAG demo ${node} PEER ${peer}`),
    ).toBe('OK');
  };
  for (const index of [0, 1]) await assign(index, 1, `master demo ${servers[index]!.address} 0`);
  const [own, other] = proxies as [ProxyServer, ProxyServer];
  const [direct, control, client] = [
    await connect(servers[0]!.address),
    await connect(own.address),
    await connect(other.standaloneAddress ?? ''),
  ];
  const listChanges = async (): Promise<string[]> => {
    const report = parseProxyReport(await query(control, 'UMCTL REPORT'));
    if (!report.ok) throw new Error(report.message);
    return report.value.servers[0]?.directChanges?.map(({ command }) => command) ?? [];
  };
  const countChecks = async (): Promise<number> =>
    Number(/cmdstat_role:calls=(\d+)/.exec(await query(direct, 'INFO commandstats'))?.[1] ?? 0);
  const waitForChecks = async (): Promise<void> => {
    const before = await countChecks();
    await expect.poll(countChecks, POLL).toBeGreaterThan(before + 4);
  };
  const fill = async (): Promise<void> => {
    await query(direct, 'SET a 1');
    await waitForChecks();
  };
  return { direct, control, client, assign, listChanges, waitForChecks, fill };
}

test('reports a flush on the server, but none through a proxy', async () => {
  const { direct, control, client, listChanges, waitForChecks, fill } = await startCluster();
  for (const [sender, ...commands] of [
    [control, ['FLUSHALL']],
    [control, ['EVAL', "return redis.call('flushall')", '0']],
    [client, ['FLUSHDB']],
    [client, ['MULTI'], ['FLUSHALL'], ['EXEC']],
    [client, ['SELECT', '1'], ['SET', 'b', '1'], ['FLUSHALL']],
  ] as const) {
    await fill();
    for (const command of commands)
      expect((await sender.command(...command)).type).not.toBe('error');
    expect(await query(direct, 'DBSIZE')).toBe('0');
    await waitForChecks();
  }
  expect(await listChanges()).toEqual([]);
  const sent: string[] = [];
  for (const command of ['FLUSHDB', 'FLUSHALL']) {
    await fill();
    await query(direct, command);
    sent.push(command);
    await expect.poll(listChanges, POLL).toEqual(sent);
  }
});

test('reports a role change on the server, but none of its own', async () => {
  const { direct, assign, listChanges, waitForChecks } = await startCluster();
  const [node, , master] = servers.map(({ address }) => address);
  const waitForRole = async (role: string): Promise<void> => {
    await expect.poll(() => query(direct, 'ROLE'), POLL).toContain(role);
    await waitForChecks();
  };
  await waitForRole('master');
  await query(direct, 'REPLICAOF 127.0.0.1 1');
  await waitForRole('master');
  await assign(0, 2, `replica demo ${node} 1 ${master} 127.0.0.1:1`);
  await waitForRole('slave');
  await query(direct, 'REPLICAOF NO ONE');
  await waitForRole('slave');
  await assign(0, 3, `master demo ${node} 0`);
  await waitForRole('master');
  expect(await listChanges()).toEqual(['REPLICAOF 127.0.0.1 1', 'REPLICAOF NO ONE']);
});
