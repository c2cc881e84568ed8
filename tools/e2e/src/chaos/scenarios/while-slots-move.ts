// Faults during a slot migration.
import { setTimeout as wait } from 'node:timers/promises';
import { type SeededRandom, until } from '@undermoon/testkit';
import { requestBroker, clusterDocument } from '../../broker-http.ts';
import type { ChaosCluster } from '../chaos-cluster.ts';
import type { DataHost } from '../data-host.ts';
import { OWNER_IS_LOST, type Scenario } from '../scenario.ts';

/** Longer than the migrations take, so that some faults occur after they finish. */
const MIGRATION_MS = 2500;
const AWAY_MS_MAX = 4000;
const WAIT_MS = 60_000;

/** Injects one fault and repairs it. No fault destroys both a master and its replica. */
type Fault = (cluster: ChaosCluster, host: DataHost, downMs: number) => Promise<void>;

const FAULTS: readonly Fault[] = [
  // A master restarts empty, or a replica needs another full sync.
  async (_, { servers }) => {
    for (const server of servers.slice(0, 1)) {
      await server.kill();
      server.start();
    }
  },
  async (_, { servers }, downMs) => {
    await servers[1]?.kill();
    await wait(downMs);
    servers[1]?.start();
  },
  async (_, { proxy }, downMs) => {
    await proxy.kill();
    await wait(downMs);
    proxy.start();
  },
  async (_, host, downMs) => {
    await host.kill();
    await wait(downMs);
    host.start();
  },
  async ({ network }, { host }, downMs) => {
    const heal = network.isolate([host]);
    await wait(downMs);
    heal();
  },
  async ({ broker }, _, downMs) => {
    await broker.kill();
    await wait(downMs);
    broker.start();
  },
];

/** Scales out from two hosts to four, then back in. */
export const whileSlotsMove: Scenario = {
  name: 'while-slots-move',
  title:
    'during a scale-out, a Redis server restarts empty, or a proxy, a host or the broker is down for up to 4 s',
  allowance: OWNER_IS_LOST,
  outageMsMax: 15_000,
  async inject({ cluster, random, fault }) {
    await scale(cluster, 8);
    await wait(random.int(MIGRATION_MS));
    fault();
    await random.pick(FAULTS)(cluster, pickHost(cluster, random), random.int(AWAY_MS_MAX));
    await untilMigrated(cluster);
    await cluster.untilReplicasSynced(WAIT_MS);
    await scale(cluster, 4);
    await untilMigrated(cluster);
    await request(cluster, 'DELETE', 'free_nodes/demo');
  },
};

function pickHost(cluster: ChaosCluster, random: SeededRandom): DataHost {
  return random.pick(cluster.dataHosts);
}

async function scale(cluster: ChaosCluster, nodes: number): Promise<void> {
  await request(cluster, 'POST', `migrations/auto/demo/${nodes}`);
}

async function request({ brokerUrl }: ChaosCluster, method: string, path: string): Promise<void> {
  const isAccepted = async (): Promise<boolean> =>
    (await requestBroker(brokerUrl, method, `/clusters/${path}`)).status === 200;
  await until(`${method} ${path}`, isAccepted, { timeoutMs: WAIT_MS, intervalMs: 200 });
}

async function untilMigrated({ brokerUrl, name }: ChaosCluster): Promise<void> {
  const isDone = async (): Promise<boolean> => {
    const { nodes } = await clusterDocument(brokerUrl, name);
    return nodes.every(({ slots }) => slots.every(({ tag }) => tag === 'None'));
  };
  await until('all migrations finish', isDone, { timeoutMs: WAIT_MS, intervalMs: 200 });
}
