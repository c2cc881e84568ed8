// Slots move to further hosts, and something breaks in the middle.
import { setTimeout as wait } from 'node:timers/promises';
import { type SeededRandom, until } from '@undermoon/testkit';
import { askBroker, clusterDocument } from '../../broker-http.ts';
import type { ChaosCluster } from '../chaos-cluster.ts';
import type { DataHost } from '../data-host.ts';
import { OWNER_IS_LOST, type Scenario } from '../scenario.ts';

/** Longer than the moves take, so that some faults find them done. */
const MOVES_MS = 2500;
const AWAY_MS_MAX = 4000;
const WAIT_MS = 60_000;

/** Each breaks one thing and mends it. Nobody's data is only there. */
type Fault = (cluster: ChaosCluster, host: DataHost, awayMs: number) => Promise<void>;

const FAULTS: readonly Fault[] = [
  // A master comes back empty, a replica copies once more.
  async (_, { servers }) => {
    for (const server of servers.slice(0, 1)) {
      await server.kill();
      server.start();
    }
  },
  async (_, { servers }, awayMs) => {
    await servers[1]?.kill();
    await wait(awayMs);
    servers[1]?.start();
  },
  async (_, { proxy }, awayMs) => {
    await proxy.kill();
    await wait(awayMs);
    proxy.start();
  },
  async (_, host, awayMs) => {
    await host.kill();
    await wait(awayMs);
    host.start();
  },
  async ({ network }, { host }, awayMs) => {
    const mend = network.isolate([host]);
    await wait(awayMs);
    mend();
  },
  async ({ broker }, _, awayMs) => {
    await broker.kill();
    await wait(awayMs);
    broker.start();
  },
];

/** The cluster grows from two hosts to four, and shrinks again. */
export const whileSlotsMove: Scenario = {
  name: 'while-slots-move',
  title:
    'slots move to two further hosts; a Redis server is killed and started empty, or a proxy, a host or the broker is away for up to 4 s',
  allowance: OWNER_IS_LOST,
  outageMsMax: 15_000,
  async strike({ cluster, random, fault }) {
    await scale(cluster, 8);
    await wait(random.int(MOVES_MS));
    fault();
    await random.pick(FAULTS)(cluster, pickHost(cluster, random), random.int(AWAY_MS_MAX));
    await untilMoved(cluster);
    await cluster.untilCopied(WAIT_MS);
    await scale(cluster, 4);
    await untilMoved(cluster);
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
  const isTaken = async (): Promise<boolean> =>
    (await askBroker(brokerUrl, method, `/clusters/${path}`)).status === 200;
  await until(`${method} ${path}`, isTaken, { timeoutMs: WAIT_MS, intervalMs: 200 });
}

async function untilMoved({ brokerUrl, name }: ChaosCluster): Promise<void> {
  const isDone = async (): Promise<boolean> => {
    const { nodes } = await clusterDocument(brokerUrl, name);
    return nodes.every(({ slots }) => slots.every(({ tag }) => tag === 'None'));
  };
  await until('nothing moves any more', isDone, { timeoutMs: WAIT_MS, intervalMs: 200 });
}
