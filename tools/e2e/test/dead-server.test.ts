// A Redis server fails while its proxy keeps running. Only its own shard is failed over, with all its data, and the
// server becomes a replica when it returns.
import type { LocalProcess } from '@undermoon/local-cluster';
import { RawClient, slotTags, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { requestBroker, clusterDocument, failedProxies } from '../src/broker-http.ts';
import { servingAddresses, untilHealthy } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { queryNode, queryText } from '../src/query-node.ts';
import { killAll, pauseAll, reviveAll, startTestCluster } from '../src/test-cluster.ts';
import { startWriteProbe } from '../src/writers.ts';
import { startNodes, useCluster } from './use-cluster.ts';

const HEALTHY_MS = 30_000;
/** Shorter than the default, because a server that hangs is given three times as long. */
const FAILURE_TIMEOUT_MS = 2000;
const KEYS = 50;

const running = useCluster(() =>
  startTestCluster({
    coordinators: 2,
    spareProxies: 0,
    settings: {
      broker: { failure_quorum: 2 },
      coordinator: { failure_timeout_ms: FAILURE_TIMEOUT_MS },
    },
  }),
);

interface Victim {
  readonly proxy: string;
  readonly other: string;
  readonly master: LocalProcess;
  readonly replica: string;
  /** Keys that the master and its replica both have. */
  readonly keys: readonly string[];
}

/** Picks a master and writes some keys to it. */
async function prepareVictim(): Promise<Victim> {
  const { nodes } = await untilHealthy(running(), HEALTHY_MS);
  const node = nodes.find(({ slots }) => slots.length > 0);
  const peer = node?.repl.peers[0];
  if (node === undefined || peer === undefined) throw new Error('no master with a replica');
  const tag = slotTags()[node.slots[0]?.range_list[0]?.[0] ?? 0] ?? '';
  const keys = Array.from({ length: KEYS }, (_, n) => `{${tag}}${node.address}:${n}`);
  for (const key of keys) expect(await queryText(node.proxy_address, 'SET', key, 'v')).toBe('OK');
  // WAIT covers only the writes of its own connection. Without it, `async` may lose the last ones.
  await using master = await RawClient.connect(node.address);
  await master.command('SET', `{${tag}}marker`, '');
  expect(await master.command('WAIT', '1', `${HEALTHY_MS}`)).toMatchObject({ value: 1 });
  return {
    proxy: node.proxy_address,
    other: peer.proxy_address,
    master: running().processes.find(({ address }) => address === node.address)!,
    replica: peer.node_address,
    keys,
  };
}

async function listMasters(): Promise<readonly string[]> {
  const { nodes } = await clusterDocument(running().brokerUrl, 'demo');
  return nodes.filter(({ slots }) => slots.length > 0).map(({ address }) => address);
}

/** Fails the master under load, checks that only its replica is promoted, and returns after how many milliseconds. */
async function failMaster(
  { master, replica, other, keys }: Victim,
  inject: typeof killAll,
): Promise<number> {
  const expected = (await listMasters()).map((node) => (node === master.address ? replica : node));
  const client = await openIoredis({ nodes: startNodes(running()), protocol: 3 });
  const probe = startWriteProbe(client, master.address);
  try {
    await probe.waitUntilStable(0, 500, HEALTHY_MS);
    await untilHealthy(running(), HEALTHY_MS);
    const failedAt = await inject([master]);
    const isPromoted = async (): Promise<boolean> => (await listMasters()).includes(replica);
    await until('the replica is promoted', isPromoted, { timeoutMs: HEALTHY_MS });
    const promotedAt = performance.now();
    await probe.waitUntilStable(promotedAt, 500, HEALTHY_MS);
    const promotedMs = Math.round(promotedAt - failedAt);
    const slowestMs = Math.round(probe.getMaxLatencyMs(failedAt));
    console.info(`promoted after ${promotedMs} ms; the slowest write took ${slowestMs} ms`);
    expect(new Set(await listMasters())).toEqual(new Set(expected));
    for (const key of keys) expect(await queryText(other, 'GET', key)).toBe('v');
    return promotedMs;
  } finally {
    await probe.stop();
    await client.close();
  }
}

/** Brings the old master back, and checks that it becomes a replica and that its failure reports are withdrawn. */
async function reviveMaster({ master, replica }: Victim): Promise<void> {
  await reviveAll([master]);
  await untilHealthy(running(), HEALTHY_MS);
  expect(await listMasters()).toContain(replica);
  expect(await queryText(master.address, 'DBSIZE')).toBe(await queryText(replica, 'DBSIZE'));
  const hasNoReports = async (): Promise<boolean> =>
    (await requestBroker(running().brokerUrl, 'GET', '/failures')).text === '{"addresses":[]}';
  await until('no proxy is reported', hasNoReports, { timeoutMs: HEALTHY_MS });
}

it('fails over only the shard of a dead server, and keeps its proxy in service', async () => {
  const { brokerUrl } = running();
  // Move both masters to one proxy.
  const [drained] = servingAddresses(await clusterDocument(brokerUrl, 'demo'));
  for (const method of ['PUT', 'DELETE']) {
    // The broker rejects a drain while a replica is behind.
    await expect
      .poll(() => requestBroker(brokerUrl, method, `/proxies/drain/${drained}`))
      .toMatchObject({ status: 200 });
    expect(servingAddresses(await untilHealthy(running(), HEALTHY_MS))).toHaveLength(1);
  }
  const victim = await prepareVictim();
  await failMaster(victim, killAll);
  // A server that is `unresponsive` instead is given ten times as long.
  const heartbeat = await queryText(victim.proxy, 'UMCTL', 'HEARTBEAT');
  expect((JSON.parse(heartbeat) as { servers: unknown[] }).servers).toContainEqual(
    expect.objectContaining({ node: victim.master.address, problem: 'down' }),
  );
  expect(await queryNode(victim.proxy, 'GET', victim.keys[0]!)).toMatchObject({
    type: 'error',
    value: expect.stringMatching(new RegExp(`^MOVED \\d+ ${victim.other}$`)) as string,
  });
  expect(await failedProxies(brokerUrl)).toEqual([]);
  await reviveMaster(victim);
}, 120_000);

it('waits longer for a server that hangs, and makes it a replica when it resumes', async () => {
  const victim = await prepareVictim();
  expect(await failMaster(victim, pauseAll)).toBeGreaterThan(3 * FAILURE_TIMEOUT_MS);
  await reviveMaster(victim);
}, 120_000);

it('withdraws a report that arrives after its withdrawal', async () => {
  const { brokerClient: broker, proxies } = running();
  const { controlPlane } = await broker.call('members');
  const { name: reporterId } = controlPlane!.members.find(({ kind }) => kind === 'coordinator')!;
  const { address } = proxies[0]!;
  await broker.withdrawReport(address, reporterId);
  await broker.reportFailure(address, reporterId);
  const countReported = async () => (await broker.topology()).failures.size;
  // It would expire only after a minute.
  await expect.poll(countReported, { timeout: HEALTHY_MS }).toBe(0);
}, 60_000);
