import { encodeCommand, type RespValue } from '@undermoon/resp';
import {
  keySlot,
  RawClient,
  type RedisCluster,
  type RedisServer,
  startRedisCluster,
  until,
} from '@undermoon/testkit';
import { afterAll, beforeAll, onTestFinished } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../../src/index.ts';
import { RELAXED_TIMEOUTS } from '../fixture.ts';
import { createProxyServer } from '../program-proxy.ts';

export const PATIENT = { timeoutMs: 40_000 };

/** The tests decide when a node fails over or becomes a replica, however loaded the machine is. */
export const NODE_ARGS: readonly string[] = [
  ['--cluster-replica-no-failover', 'yes'],
  ['--cluster-allow-replica-migration', 'no'],
  ['--notify-keyspace-events', 'E$'],
].flat();

export type Plain = string | number | null | Plain[];

/** Converts a reply to plain data. An error becomes its text after "-". */
export function toPlain(reply: RespValue): Plain {
  if (reply.type === 'error') return `-${reply.value}`;
  if (reply.type === 'integer') return Number(reply.value);
  if ('items' in reply) return reply.items.map(toPlain);
  return 'value' in reply && reply.value !== null ? String(reply.value) : null;
}

/** Sends commands, with their arguments separated by spaces, in one write. */
export async function pipeline(
  client: RawClient,
  commands: readonly (string | readonly string[])[],
): Promise<Plain[]> {
  const encoded = commands.map((each) =>
    encodeCommand(typeof each === 'string' ? each.split(' ') : each),
  );
  await client.send(Buffer.concat(encoded));
  return (await client.replies(commands.length)).map(toPlain);
}

export async function call(
  client: RawClient,
  ...args: readonly (string | number)[]
): Promise<Plain> {
  return toPlain(await client.command(...args.map(String)));
}

/** Sends a command directly to a node. */
export async function callNode(
  node: RedisServer,
  ...args: readonly (string | number)[]
): Promise<string> {
  await using client = await RawClient.connect(node.address);
  const reply = await call(client, ...args);
  if (String(reply).startsWith('-')) throw new Error(`${args.join(' ')} failed: ${String(reply)}`);
  return String(reply);
}

/** Returns how often a node has replied with an error code. */
export async function countErrors(node: RedisServer, code: string): Promise<number> {
  const stats = await callNode(node, 'INFO', 'errorstats');
  return Number(new RegExp(`errorstat_${code}:count=(\\d+)`).exec(stats)?.[1] ?? 0);
}

/** Starts `action`, and returns once one of the nodes has rejected some command with an error code. */
export async function untilRejected<T>(
  nodes: readonly RedisServer[],
  code: string,
  action: () => Promise<T>,
): Promise<{ result: Promise<T> }> {
  const count = async (): Promise<string> =>
    String(await Promise.all(nodes.map((node) => countErrors(node, code))));
  const before = await count();
  const result = action();
  result.catch(() => undefined);
  await until(`a reply of ${code}`, async () => (await count()) !== before, PATIENT);
  return { result };
}

/** One step at a time of what `redis-cli --cluster reshard` does for a slot. */
export interface SlotMigration {
  moveKeys(...keys: readonly string[]): Promise<void>;
  finish(): Promise<void>;
}

export class ClusterFixture {
  cluster!: RedisCluster;
  #nextTag = 0;

  /** Returns a master (0 to 2) or its replica (3 to 5). */
  node(index: number): RedisServer {
    const node = this.cluster.nodes[index];
    if (node === undefined) throw new RangeError(`there is no node ${index}`);
    return node;
  }

  /** Returns an unused hash tag whose slot initially belongs to the master with this index. */
  createTag(master: number): string {
    for (;;) {
      const tag = `{t${this.#nextTag++}}`;
      const slot = keySlot(tag);
      // The lowest slots of each master are left to the resharding tests.
      if (Math.floor(slot / 5462) === master && slot % 5462 > 2000) return tag;
    }
  }

  /** Starts a proxy for the current test. */
  async startProxy(options: ProxyServerOptions = {}): Promise<ProxyServer> {
    const proxy = createProxyServer({
      ...RELAXED_TIMEOUTS,
      backendConnectTimeoutMs: PATIENT.timeoutMs,
      address: '127.0.0.1:0',
      upstream: `redis://${this.node(1).address}`,
      upstreamSplitWrites: true,
      ...options,
    });
    onTestFinished(() => proxy.destroy());
    await proxy.listen();
    return proxy;
  }

  async connect(proxy?: ProxyServer): Promise<RawClient> {
    const client = await RawClient.connect((proxy ?? (await this.startProxy())).address);
    onTestFinished(() => client.close());
    return client;
  }

  async beginMigration(tag: string, from: RedisServer, to: RedisServer): Promise<SlotMigration> {
    const slot = keySlot(tag);
    const toId = await callNode(to, 'CLUSTER', 'MYID');
    await callNode(
      to,
      'CLUSTER',
      'SETSLOT',
      slot,
      'IMPORTING',
      await callNode(from, 'CLUSTER', 'MYID'),
    );
    await callNode(from, 'CLUSTER', 'SETSLOT', slot, 'MIGRATING', toId);
    const moveKeys = async (...keys: readonly string[]): Promise<void> => {
      await callNode(from, 'MIGRATE', to.host, to.port, '', 0, 30_000, 'KEYS', ...keys);
    };
    const finish = async (): Promise<void> => {
      const keys = await callNode(from, 'CLUSTER', 'GETKEYSINSLOT', slot, 1000);
      if (keys !== '') await moveKeys(...keys.split(','));
      // Without the highest epoch, the source could take the slot back through gossip.
      const epoch = /cluster_my_epoch:(\d+)/.exec(await callNode(from, 'CLUSTER', 'INFO'))?.[1];
      const knowsEpoch = async (): Promise<boolean> =>
        Number(/cluster_current_epoch:(\d+)/.exec(await callNode(to, 'CLUSTER', 'INFO'))?.[1]) >=
        Number(epoch);
      await until('the target knows the epoch of the source', knowsEpoch, PATIENT);
      for (const node of [to, from]) await callNode(node, 'CLUSTER', 'SETSLOT', slot, 'NODE', toId);
    };
    return { moveKeys, finish };
  }
}

/** Starts a Redis Cluster of three masters for the tests of one file. */
export function useRedisCluster({
  hasReplicas,
}: {
  readonly hasReplicas: boolean;
}): ClusterFixture {
  const fixture = new ClusterFixture();
  beforeAll(async () => {
    const slots = [
      [0, 5461],
      [5462, 10_923],
      [10_924, 16_383],
    ];
    fixture.cluster = await startRedisCluster({ slots, hasReplicas, args: NODE_ARGS });
  }, 120_000);
  afterAll(() => fixture.cluster.stop());
  return fixture;
}
