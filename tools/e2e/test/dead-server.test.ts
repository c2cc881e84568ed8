// A Redis server fails while its proxy keeps running. A quick restart causes no failover. Otherwise its replica is
// promoted with all its data, and the server becomes a replica when it returns.
import type { LocalProcess } from '@undermoon/local-cluster';
import { slotTags, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { requestBroker, clusterDocument } from '../src/broker-http.ts';
import { servingAddresses, untilHealthy } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { queryNode, queryFields, queryText } from '../src/query-node.ts';
import {
  killAll,
  pauseAll,
  registerAgain,
  reviveAll,
  startTestCluster,
} from '../src/test-cluster.ts';
import { startWriteProbe } from '../src/writers.ts';
import { startNodes, useCluster } from './use-cluster.ts';

const HEALTHY_MS = 30_000;
/** Shorter than the default, which is tested with a virtual clock. */
const DOWN_MS = 3000;
const KEYS = 200;

const running = useCluster(() =>
  startTestCluster({
    spareProxies: 0,
    settings: { broker: { failure_quorum: 2 }, coordinator: { redis_down_time: DOWN_MS } },
  }),
);

interface Victim {
  readonly proxy: string;
  readonly other: string;
  readonly master: string;
  readonly replica: string;
  /** Hash tag of the master's first slot. */
  readonly tag: string;
}

async function chooseVictim(): Promise<Victim> {
  const { nodes } = await clusterDocument(running().brokerUrl, 'demo');
  const node = nodes.find(({ slots }) => slots.length > 0);
  const peer = node?.repl.peers[0];
  if (node === undefined || peer === undefined) throw new Error('no master with a replica');
  return {
    proxy: node.proxy_address,
    other: peer.proxy_address,
    master: node.address,
    replica: peer.node_address,
    tag: slotTags()[node.slots[0]?.range_list[0]?.[0] ?? 0] ?? '',
  };
}

function getServer(address: string): LocalProcess {
  return running().processes.find((process) => process.address === address)!;
}

async function failedProxies(): Promise<string> {
  return (await requestBroker(running().brokerUrl, 'GET', '/proxies/failed/addresses')).text;
}

it('does not fail over a server that restarts immediately', { timeout: 60_000 }, async () => {
  const cluster = running();
  const victim = await chooseVictim();
  const killedAt = await killAll([getServer(victim.master)]);
  await reviveAll([getServer(victim.master)]);
  const restartMs = Math.round(performance.now() - killedAt);
  const states = new Set<string>();
  await until(
    'it would have been failed over',
    async () => {
      states.add(await failedProxies());
      return performance.now() > killedAt + 2 * DOWN_MS;
    },
    { timeoutMs: HEALTHY_MS },
  );
  expect([...states], `after a restart of ${restartMs} ms`).toEqual(['{"addresses":[]}']);
  expect(servingAddresses(await untilHealthy(cluster, HEALTHY_MS))).toContain(victim.proxy);
});

it(
  'promotes the replica of a server that stays down, and makes the server a replica when it returns',
  { timeout: 120_000 },
  async () => {
    const cluster = running();
    await untilHealthy(cluster, HEALTHY_MS);
    const victim = await chooseVictim();
    const key = (n: number): string => `{${victim.tag}}acknowledged:${n}`;
    for (let n = 0; n < KEYS; n++) {
      expect(await queryText(victim.proxy, 'SET', key(n), `${n}`)).toBe('OK');
    }
    expect(await queryText(victim.master, 'WAIT', '1', '10000')).toBe('1');
    const client = await openIoredis({ nodes: startNodes(cluster), protocol: 3 });
    const probe = startWriteProbe(client, 'dead-server');
    try {
      await probe.waitUntilStable(0, 500, HEALTHY_MS);
      await untilHealthy(running(), HEALTHY_MS);
      const killedAt = await killAll([getServer(victim.master)]);
      const outageMs = (await probe.waitUntilStable(killedAt, 500, HEALTHY_MS)) - killedAt;
      console.info(`${victim.master} killed: writes of all slots again after ${outageMs} ms`);
      expect(outageMs).toBeGreaterThan(DOWN_MS - 500);
      expect(outageMs).toBeLessThan(10_000);
    } finally {
      await probe.stop();
      await client.close();
    }
    expect(servingAddresses(await clusterDocument(cluster.brokerUrl, 'demo'))).toEqual([
      victim.other,
    ]);
    expect(await failedProxies()).toBe(`{"addresses":["${victim.proxy}"]}`);
    for (let n = 0; n < KEYS; n++)
      expect(await queryText(victim.other, 'GET', key(n))).toBe(`${n}`);
    expect(await queryNode(victim.proxy, 'GET', key(0))).toMatchObject({
      type: 'error',
      value: expect.stringMatching(new RegExp(`^MOVED \\d+ ${victim.other}$`)) as string,
    });
    await reviveAll([getServer(victim.master)]);
    await untilHealthy(cluster, HEALTHY_MS);
    const info = await queryFields(victim.master, 'INFO', 'replication');
    expect([info.get('role'), `${info.get('master_host')}:${info.get('master_port')}`]).toEqual([
      'slave',
      victim.replica,
    ]);
    expect(await queryText(victim.master, 'DBSIZE')).toBe(
      await queryText(victim.replica, 'DBSIZE'),
    );
    // The failure reports are withdrawn, so they cannot block the next failover.
    await until(
      'no proxy is reported',
      async () =>
        (await requestBroker(cluster.brokerUrl, 'GET', '/failures')).text === '{"addresses":[]}',
      { timeoutMs: HEALTHY_MS },
    );
  },
);

it(
  'fails over both masters of a proxy when one hangs, and makes it a replica when it resumes',
  { timeout: 120_000 },
  async () => {
    const cluster = running();
    const before = await clusterDocument(cluster.brokerUrl, 'demo');
    const [serving = '', ...more] = servingAddresses(before);
    expect(more).toEqual([]);
    const spare = cluster.proxies.find(({ address }) => address !== serving);
    if (spare === undefined) throw new Error('no other proxy');
    expect(await registerAgain(cluster, spare)).toBe(409);
    const victim = await chooseVictim();
    expect(victim.proxy).toBe(serving);
    const client = await openIoredis({ nodes: startNodes(cluster), protocol: 3 });
    const probe = startWriteProbe(client, 'hanging-server');
    const master = getServer(victim.master);
    const masters = before.nodes.filter(({ slots }) => slots.length > 0);
    const keys = masters.map(({ slots }) => {
      const tag = slotTags()[slots[0]?.range_list[0]?.[0] ?? 0] ?? '';
      return `{${tag}}before`;
    });
    expect(keys).toHaveLength(2);
    for (const key of keys) expect(await queryText(serving, 'SET', key, 'v')).toBe('OK');
    for (const { address } of masters) {
      expect(await queryText(address, 'WAIT', '1', '10000')).toBe('1');
    }
    try {
      await probe.waitUntilStable(0, 500, HEALTHY_MS);
      await untilHealthy(running(), HEALTHY_MS);
      const stoppedAt = await pauseAll([master]);
      const outageMs = (await probe.waitUntilStable(stoppedAt, 500, HEALTHY_MS)) - stoppedAt;
      console.info(`${victim.master} stopped: writes of all slots again after ${outageMs} ms`);
      expect(outageMs).toBeGreaterThan(DOWN_MS - 500);
    } finally {
      master.resume();
      await probe.stop();
      await client.close();
    }
    const after = await untilHealthy(cluster, HEALTHY_MS);
    expect(servingAddresses(after)).toEqual([victim.other]);
    for (const key of keys) expect(await queryText(victim.other, 'GET', key)).toBe('v');
  },
);
