// Masters with no replica or several, and servers that change shards.
import {
  buildSetCluster,
  buildSetRepl,
  DEFAULT_CLUSTER_CONFIG,
  type Durability,
  encodeSetCluster,
  encodeSetRepl,
  getControlAddress,
  type NodeAddress,
  type NodeMeta,
  parseClusterName,
  parseEpoch,
  parseHeartbeat,
  parseNodeAddress,
} from '@undermoon/cluster-meta';
import { RawClient, type RedisServer } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import { POLL } from './lease/managed-shard.ts';
import { begin, overridePermits } from './permits.ts';
import { awaitRetry, freeze, query, useReplicated } from './use-replicated.ts';
import { SHORTEST_HOLD } from './fixture.ts';

const { servers, startProxy, keep } = useReplicated();
const ALL_SLOTS = [{ ranges: [[0, 16_383] as const], tag: { kind: 'none' } as const }];

/** A server, its proxy, and connections to both. */
interface Host {
  readonly server: RedisServer;
  readonly nodeAddress: NodeAddress;
  readonly proxyAddress: NodeAddress;
  readonly direct: RawClient;
  readonly client: RawClient;
  readonly control: RawClient;
}

interface Layout {
  /** The master, and then its replicas. */
  readonly members: readonly Host[];
  readonly shard?: number;
  readonly hasSlots?: boolean;
  readonly durability?: Durability;
  readonly leaseMs?: number;
}

async function startHost(index: number, options?: ProxyServerOptions): Promise<Host> {
  const [server, { address }] = [servers[index]!, await startProxy(options)];
  return {
    server,
    nodeAddress: parseNodeAddress(server.address)!,
    proxyAddress: parseNodeAddress(address)!,
    direct: keep(await RawClient.connect(server.address)),
    client: keep(await RawClient.connect(address)),
    control: keep(await RawClient.connect(getControlAddress(address))),
  };
}

function startHosts(): Promise<[Host, Host, Host]> {
  return Promise.all([startHost(0), startHost(1), startHost(2)]);
}

let epoch = 0;

/** Pushes a cluster of one shard. A host that is not a member of it has an unused server. */
async function push(hosts: readonly Host[], layout: Layout, unused: NodeAddress[] = []) {
  const { members, shard = 1, hasSlots = true, durability = 'async', leaseMs } = layout;
  for (const host of hosts) {
    const { nodeAddress: address, proxyAddress, control } = host;
    const spare: NodeMeta = { address, proxyAddress, slots: [], role: 'master', peers: [] };
    const node: NodeMeta =
      host === members[0]
        ? { ...spare, shard, slots: hasSlots ? ALL_SLOTS : [], peers: members.slice(1) }
        : { ...spare, shard, role: 'replica', peers: members.slice(0, 1) };
    const others = unused.map((each) => ({ ...spare, address: each }));
    const meta = {
      address: proxyAddress,
      replicaAddress: null,
      clusterName: parseClusterName('test'),
      epoch: parseEpoch(++epoch)!,
      nodes: [...others, members.includes(host) ? node : spare],
      peers: [],
      replicas: null,
      clusterConfig: { ...DEFAULT_CLUSTER_CONFIG, durability },
    };
    const options = { bootId: (await fetchHeartbeat(host)).bootId, leaseMs };
    const roles = encodeSetRepl(buildSetRepl(meta, options));
    const routing = encodeSetCluster(buildSetCluster(meta, options), { compress: false });
    expect(await control.command('UMCTL', 'SETREPL', ...roles)).toMatchObject({ value: 'OK' });
    expect(await control.command('UMCTL', 'SETCLUSTER', ...routing)).toMatchObject({ value: 'OK' });
  }
}

async function fetchHeartbeat({ control }: Host) {
  const heartbeat = parseHeartbeat(await query(control, 'UMCTL HEARTBEAT'));
  if (!heartbeat.ok) throw new Error(heartbeat.message);
  return heartbeat.value;
}

/** Pushes the layout, and waits until exactly its replicas follow its master. */
async function assign(hosts: readonly Host[], layout: Layout): Promise<void> {
  const [{ direct }, ...replicas] = layout.members as [Host, ...Host[]];
  await direct.command('CONFIG', 'SET', 'repl-ping-replica-period', '3600');
  await push(hosts, layout);
  const listOnline = async (): Promise<string[]> => {
    const info = await query(direct, 'INFO replication');
    return Array.from(info.matchAll(/port=(\d+),state=online/g), ([, port]) => port!).toSorted();
  };
  await expect
    .poll(listOnline, POLL)
    .toEqual(replicas.map(({ server }) => `${server.port}`).toSorted());
  for (const { control } of replicas)
    await expect.poll(() => query(control, 'UMCTL INFOREPL'), POLL).toContain('state:ok');
}

async function listLinks({ direct }: Host): Promise<string[]> {
  const clients = await query(direct, 'CLIENT LIST TYPE replica');
  return Array.from(clients.matchAll(/^id=\d+/gm), ([id]) => id).toSorted();
}

test('adds a replica without disconnecting the others', async () => {
  const [a, b, c] = await startHosts();
  const d = await startHost(3);
  await assign([a, b, c], { members: [a, b, c] });
  const links = await listLinks(a);
  await assign([a, d], { members: [a, b, c, d] });
  expect(await query(a.client, 'SET key 1')).toBe('OK');
  expect(await query(a.client, 'WAIT 3 20000')).toBe('3');
  await expect.poll(() => query(a.client, 'INFO replication'), POLL).toMatch(/slaves:3[^]*slave2:/);
  expect(await query(a.client, 'ROLE')).toContain(d.proxyAddress.replace(':', ' '));
  expect(await query(a.control, 'UMCTL REPORT')).toContain(
    `["${c.nodeAddress}","${d.nodeAddress}"]`,
  );
  expect(await listLinks(a)).toEqual(expect.arrayContaining(links));
});

test('removes a replica without disconnecting the others', async () => {
  const [a, b, c] = await startHosts();
  const d = await startHost(3);
  const layout = { members: [a, b, c], leaseMs: 1000 };
  await assign([a, b, c], layout);
  const links = await listLinks(a);
  await assign([a, d], { ...layout, members: [a, b, c, d] });
  await query(a.direct, 'SET key 1');
  expect(await query(a.direct, 'WAIT 3 20000')).toBe('3');

  // The master cuts it off even before its own proxy knows.
  await assign([a], layout);
  expect(await listLinks(a)).toEqual(links);
  const run = /run_id:(\w+)/.exec(await query(a.direct, 'INFO server'))?.[1];
  expect(await query(a.direct, 'ACL USERS')).toContain(`${run}-${c.nodeAddress}`);
  expect(await query(a.direct, 'ACL USERS')).not.toContain(d.nodeAddress);
  await push([d], layout);
  await expect.poll(() => query(d.direct, 'ROLE'), POLL).toContain('master');
  expect(await query(d.direct, 'GET key')).toBe('1');
  expect(await query(d.client, 'GET key')).not.toBe('1');
});

test('re-attaches both replicas with a partial sync after a promotion', async () => {
  const [a, b, c] = await startHosts();
  await assign([a, b, c], { members: [a, b, c] });
  await query(a.client, 'SET key 1');
  expect(await query(a.client, 'WAIT 2 20000')).toBe('2');
  await b.direct.command('CONFIG', 'RESETSTAT');
  await assign([b, a, c], { members: [b, a, c] });
  expect(await query(b.direct, 'INFO stats')).toMatch(/sync_full:0\s/);
});

test('acknowledges a write once every needed replica has it, whatever the others do', async () => {
  const setPermit = overridePermits();
  const [a, b, c] = await startHosts();
  const d = await startHost(3);
  await assign([a, b, c, d], { members: [a, b, c, d], durability: 'replicated' });
  const need = (...hosts: Host[]): void =>
    setPermit(a.server, { until: Infinity, neededReplicas: hosts.map((host) => host.nodeAddress) });
  need(b, c);
  expect(await query(a.client, 'INCR n')).toBe('1');
  const thaw = freeze(c.server);
  const write = begin(a.client, 'INCR n');
  await expect.poll(() => query(d.direct, 'GET n'), POLL).toBe('2');
  await awaitRetry(a);
  expect(write.replies).toEqual([]);
  need(b, d);
  expect(await write.done).toBe('2');
  expect(await query(a.client, 'INCR n')).toBe('3');
  need(b, c);
  const next = begin(a.client, 'INCR n');
  await awaitRetry(a);
  expect(next.replies).toEqual([]);
  thaw();
  expect(await next.done).toBe('4');
});

test('serves a master without replicas at once, and after a restart', async () => {
  const a = await startHost(0, SHORTEST_HOLD);
  await push([a], { members: [a], durability: 'replicated' });
  expect(await query(a.client, 'SET key 1')).toBe('OK');
  await a.server.kill();
  await a.server.restart();
  await expect.poll(() => query(a.client, 'SET key 2'), POLL).toBe('OK');
  await push([a], { members: [a], durability: 'replicated_strict' });
  expect(await query(a.client, 'SET key 3')).toMatch(/^NOREPLICAS /);
});

test('keeps both replicas from following a master that restarted empty', async () => {
  const [a, b, c] = await startHosts();
  const layout = { members: [a, b, c], leaseMs: 1000 };
  await assign([a, b, c], layout);
  await query(a.direct, 'SET key 1');
  expect(await query(a.direct, 'WAIT 2 20000')).toBe('2');
  await a.server.kill();
  // Only the second replica has the data now.
  await b.direct.command('CONFIG', 'SET', 'replica-read-only', 'no');
  await b.direct.command('FLUSHALL');
  await a.server.restart();
  await expect.poll(() => query(a.control, 'UMCTL REPORT'), POLL).toContain('has newer data');
  const request = `UMCTL REPLUSER ${a.nodeAddress} ${c.nodeAddress}`;
  expect(await query(a.control, request)).toContain('LATER');
  expect(await query(c.direct, 'GET key')).toBe('1');
});

test.each([
  ['is unused in between', true],
  ['misses the push that frees it', false],
])('empties a replica that becomes the master of a new shard and %s', async (_, isFreed) => {
  const [a, b, c] = await startHosts();
  await assign([a, b], { members: [a, b], leaseMs: 100 });
  await query(a.direct, 'SET key 1');
  expect(await query(a.direct, 'WAIT 1 20000')).toBe('1');
  if (isFreed) await push([b], { members: [a], leaseMs: 100 });
  await assign([b, c], { members: [b, c], shard: 2, hasSlots: false, leaseMs: 100 });
  expect(await query(b.direct, 'GET key')).toBe('null');
  expect(await query(a.direct, 'INFO commandstats')).not.toContain('client|pause');
});

test('does not report a dead unused server to the coordinators', async () => {
  const a = await startHost(0);
  const unused = Array.from({ length: 63 }, (_, i) => parseNodeAddress(`127.0.0.1:${i + 900}`)!);
  await push([a], { members: [a] }, unused);
  await expect.poll(() => query(a.control, 'UMCTL INFOREPL'), POLL).toContain('state:unreachable');
  expect((await fetchHeartbeat(a)).servers).toMatchObject([{ node: a.nodeAddress, problem: null }]);
  expect(await query(a.client, 'SET key 1')).toBe('OK');
});
