// Scripted faults: regressions, and cases that random faults do not produce. Besides the expectations stated here,
// every scenario must pass the checks of `runRound`.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { setTimeout as wait } from 'node:timers/promises';
import { drainProxy, failOverProxy, recoverMetadata, undrainProxy } from '@undermoon/admin';
import { createCoordinator } from '@undermoon/failover';
import { RawClient, seededRandom, until } from '@undermoon/testkit';
import { requestBroker, TEST_BROKER_TOKEN } from '../broker-http.ts';
import { openIoredis } from '../ioredis-client.ts';
import { Workload } from '../workload.ts';
import type { ChaosCluster, ChaosClusterOptions, Placement } from './chaos-cluster.ts';
import type { Clients } from './clients.ts';
import { CONTROL_PASSWORD, crashAll, type DataHost } from './data-host.ts';
import type { PreloadedKeys } from './preloaded-keys.ts';
import { createShards } from './shapes.ts';

/** Generous, because scenarios check safety and not speed. */
const WAIT = { timeoutMs: 40_000 };
/** How long clients get to expose a second master. */
const OBSERVE_MS = 2000;

/** A healthy cluster under load, one of its lists in the first shard, and the initial placement of that list. */
interface Stage extends Placement {
  /** The first replica. */
  readonly replica: DataHost;
  readonly cluster: ChaosCluster;
  readonly clients: Clients;
  readonly preloaded: PreloadedKeys;
  readonly key: string;
}

export interface Scenario {
  readonly name: string;
  /** The fault and the expected outcome. */
  readonly title: string;
  readonly cluster: ChaosClusterOptions;
  /** The only command that an operator must have to run. Default: none. */
  readonly intervention?: string;
  beforeStart?(cluster: ChaosCluster): Promise<void>;
  /** Injects the fault, and throws if an expectation is not met. Whatever is still broken is healed afterwards. */
  inject(stage: Stage): Promise<void>;
}

// With two servers per host, the broker forms pairs of hosts that replicate each other.
const ONE_PAIR = { ...createShards(2, 0), durability: 'replicated' };
const PAIR_AND_SPARE = { ...ONE_PAIR, ...createShards(2, 1) };
const TWO_PAIRS = { ...createShards(4, 0), durability: 'replicated' };

const embeddedEvents: string[] = [];

export const SCENARIOS: readonly Scenario[] = [
  {
    name: 'zones-split',
    title:
      'two zones lose each other while another pair has both masters on one host: no split brain',
    cluster: { ...TWO_PAIRS, durability: 'async' },
    async inject(stage) {
      const { cluster, clients, key, master, replica } = stage;
      const other = await cluster.locate(clients.keys.at(-1) ?? key);
      const [otherReplica] = other.replicas;
      assert(otherReplica);
      const address = otherReplica.proxyAddress;
      await drainProxy({ ...cluster.admin(WAIT.timeoutMs), address, waitMs: WAIT.timeoutMs });
      await cluster.untilHealthy(WAIT.timeoutMs);
      const secondZone = [replica.host, otherReplica.host, ...cluster.controlHosts];
      cluster.network.split([master.host, other.master.host], secondZone);
      await untilPromoted(stage);
      await wait(OBSERVE_MS);
      await undrainProxy({ ...cluster.admin(), address });
    },
  },
  {
    name: 'rejecting-firewall',
    title: 'a firewall rejects connections instead of dropping packets: no split brain',
    cluster: ONE_PAIR,
    async inject(stage) {
      const { cluster, master, replica } = stage;
      cluster.network.split([master.host], [replica.host, ...cluster.controlHosts], 'reject');
      await untilPromoted(stage);
      await wait(OBSERVE_MS);
    },
  },
  {
    name: 'half-cut-off',
    title:
      'a host is cut off from its partner and the control plane, but reaches the other pair: no write is lost',
    cluster: TWO_PAIRS,
    async inject(stage) {
      const { cluster, master, replica } = stage;
      cluster.network.split([master.host], [replica.host, ...cluster.controlHosts]);
      await untilPromoted(stage);
      await wait(OBSERVE_MS);
    },
  },
  {
    name: 'half-open',
    title:
      'a firewall resets only one end of a connection between proxies: the client that waits on it gets a reply',
    cluster: TWO_PAIRS,
    async inject({ cluster, clients, key, master }) {
      const { master: other } = await cluster.locate(clients.keys.at(-1) ?? key);
      await using waiter = await RawClient.connect(other.standaloneAddress);
      await using writer = await RawClient.connect(master.proxyAddress);
      let isAnswered = false;
      const onEnd = (): void => void (isAnswered = true);
      waiter.command('BLPOP', `${key}:half-open`, '0').then(onEnd, onEnd);
      // TCP must have acknowledged the command, or its retransmission would reveal the reset.
      await wait(OBSERVE_MS);
      const heal = cluster.network.block([[other.host, master.host]], 'reject');
      // The reset goes to the sender of the reply.
      await writer.command('RPUSH', `${key}:half-open`, 'job');
      await wait(OBSERVE_MS);
      heal();
      await until('BLPOP is answered', () => isAnswered, WAIT);
    },
  },
  {
    name: 'stale-replica',
    title:
      "the replication link is down, then the master's host is lost: the stale replica is not promoted, and status explains why",
    cluster: ONE_PAIR,
    async inject({ cluster, clients, key, master, replica }) {
      cluster.network.split([master.host], [replica.host]);
      const since = performance.now();
      const findSoloWrite = (): unknown =>
        clients.findWrite(key, { since, node: master.proxyAddress });
      await until('the master writes without its replica', findSoloWrite, WAIT);
      await master.powerOff();
      const isPromoted = (): boolean =>
        clients.findWrite(key, { since, node: replica.proxyAddress }) !== undefined;
      const readStatus = async (): Promise<string | false> => {
        const text = (await cluster.runStatus()).stdout.replaceAll(/\s+/g, ' ');
        return (isPromoted() || text.includes('--force')) && text;
      };
      const status = await until('status offers a forced failover', readStatus, WAIT);
      await wait(OBSERVE_MS);
      assert(!isPromoted(), 'the stale replica was promoted');
      assert.match(status, /undermoon [^"]*--force/);
      assert.match(status, /(not|out)[ _-](in|of)[ _-]sync/i);
    },
  },
  {
    name: 'only-copy-lost',
    title:
      'the host of a solo master never returns: the shard waits for --force, and then recovers',
    cluster: PAIR_AND_SPARE,
    intervention: 'proxy failover --force',
    async inject({ cluster, clients, key, master, replica }) {
      cluster.network.split([master.host], [replica.host]);
      const since = performance.now();
      const findSoloWrite = (): unknown =>
        clients.findWrite(key, { since, node: master.proxyAddress });
      await until('the master writes without its replica', findSoloWrite, WAIT);
      await cluster.lose(master);
    },
  },
  {
    name: 'late-broker',
    title:
      'brokers and coordinators die with a host and return later: the in-sync replica is promoted',
    cluster: ONE_PAIR,
    async inject(stage) {
      const { cluster, master } = stage;
      const restart = await crashAll([cluster.broker, ...cluster.coordinators]);
      await master.destroy();
      // Far longer than any lease or permitted lag.
      await wait(15_000);
      restart();
      await untilPromoted(stage);
      await stage.clients.untilWritable(WAIT.timeoutMs);
    },
  },
  {
    name: 'two-dead-masters',
    title:
      'the master Redis of each host of a pair dies: both shards fail over, in opposite directions',
    cluster: TWO_PAIRS,
    async inject({ cluster, clients, master, masterServer, replica }) {
      const placements = await Promise.all(clients.keys.map((key) => cluster.locate(key)));
      const opposite = placements.find((placement) => placement.master === replica);
      assert(opposite?.replicas[0] === master, 'each host of the pair has one master');
      await crashAll([masterServer, opposite.masterServer]);
      await clients.untilWritable(WAIT.timeoutMs);
    },
  },
  {
    name: 'partner-restarts',
    title: "a host is lost while its partner's proxy restarts: the failover needs no --force",
    cluster: ONE_PAIR,
    async inject({ clients, master, replica }) {
      const [, restart] = await Promise.all([master.destroy(), replica.proxy.crash()]);
      restart();
      await clients.untilWritable(WAIT.timeoutMs);
    },
  },
  {
    name: 'zone-lost',
    title: 'a zone with two members and two spares is lost: both pairs fail over',
    cluster: { ...TWO_PAIRS, ...createShards(4, 2) },
    async inject({ cluster, clients }) {
      const zone = cluster
        .listHostsByRole(await cluster.fetchShards())
        .filter((_, index) => index !== 1 && index !== 3);
      cluster.network.isolate(zone.map(({ host }) => host));
      await crashAll(zone.flatMap(({ processes }) => processes));
      await clients.untilWritable(WAIT.timeoutMs);
    },
  },
  {
    name: 'no-spare',
    title: 'a failover succeeds but there is no spare: an embedded coordinator emits failover-done',
    cluster: { ...ONE_PAIR, coordinators: 0 },
    async beforeStart({ brokerAddress }) {
      await createCoordinator({
        brokers: [brokerAddress],
        brokerToken: TEST_BROKER_TOKEN,
        controlPassword: CONTROL_PASSWORD,
      })
        .on('notice', ({ kind }) => embeddedEvents.push(kind))
        .listen();
    },
    async inject(stage) {
      embeddedEvents.length = 0;
      await stage.master.destroy();
      await untilPromoted(stage);
      const isReported = (): boolean => {
        assert(
          embeddedEvents.includes('failover-done'),
          `got ${[...new Set(embeddedEvents)].join(', ')}`,
        );
        return true;
      };
      await until('the coordinator emits failover-done', isReported, { timeoutMs: 5000 });
    },
  },
  {
    name: 'overload',
    title: 'heavy CPU overload without any fault: no write is lost',
    cluster: PAIR_AND_SPARE,
    async inject({ cluster }) {
      // Each process stalls independently, as under CPU starvation, without loading the machine.
      const endsAt = performance.now() + 10_000;
      await Promise.all(
        cluster.processes.map(async (process_, index) => {
          const random = seededRandom(index);
          while (performance.now() < endsAt) {
            const resume = process_.freeze();
            await wait(random.int(random.chance(0.2) ? 3000 : 300));
            resume();
            await wait(random.int(300));
          }
        }),
      );
    },
  },
  {
    name: 'broker-restored',
    title:
      'the broker is restored from a backup taken before a failover: the old roles do not return',
    cluster: PAIR_AND_SPARE,
    async inject({ cluster, clients, preloaded, master }) {
      const backup = (await requestBroker(cluster.brokerUrl, 'GET', '/metadata')).text;
      await failOverProxy({ ...cluster.admin(WAIT.timeoutMs), address: master.proxyAddress });
      await cluster.untilHealthy(WAIT.timeoutMs);
      await preloaded.fill(WAIT.timeoutMs);
      const restart = await cluster.broker.crash();
      cluster.wipeBroker();
      writeFileSync(`${cluster.brokerDir}/metadata`, backup);
      restart();
      await until('the metadata is recovered', () => recoverMetadata(cluster.admin()), WAIT);
      await clients.untilWritable(WAIT.timeoutMs);
    },
  },
  {
    name: 'never-read',
    title: '50 clients request 20 MB each and never read it: no write is lost',
    cluster: ONE_PAIR,
    async inject({ clients, key, master }) {
      await using writer = await RawClient.connect(master.proxyAddress);
      const reply = await writer.command('SET', `${key}:large`, Buffer.alloc(20 * 2 ** 20));
      assert.equal(reply.type, 'simple');
      const readers = await Promise.all(
        Array.from({ length: 50 }, () => RawClient.connect(master.proxyAddress)),
      );
      for (const reader of readers) {
        reader.pause();
        await reader.send(`GET ${key}:large\r\n`);
      }
      await wait(OBSERVE_MS);
      await clients.untilWritable(WAIT.timeoutMs);
      await Promise.all(readers.map((reader) => reader.close()));
    },
  },
  {
    name: 'stock-client',
    title:
      'ioredis sends mixed commands while one component after another fails: every reply matches the model',
    cluster: PAIR_AND_SPARE,
    inject: runStockClient,
  },
];

async function runStockClient({ cluster, clients, key }: Stage): Promise<void> {
  // A frozen proxy neither replies nor closes its connections, so applications need a command timeout.
  const client = await openIoredis({
    nodes: cluster.proxyAddresses,
    protocol: 3,
    commandTimeoutMs: 2000,
  });
  const workload = new Workload({ client, seed: 1, label: 'stock', settleMs: WAIT.timeoutMs });
  const faults = [
    (master: DataHost) => crashAll(master.processes),
    (master: DataHost) => master.proxy.crash(),
    (master: DataHost) => Promise.resolve(master.proxy.freeze()),
  ];
  try {
    const restart = await crashAll([cluster.broker, ...cluster.coordinators]);
    await workload.runFor(OBSERVE_MS);
    assert.equal(workload.stats.errors, 0, `without the control plane: ${workload.summary()}`);
    restart();
    await cluster.untilHealthy(WAIT.timeoutMs);
    for (const inject of faults) {
      const { master } = await cluster.locate(key);
      workload.start();
      workload.beginFault();
      const faultAt = performance.now();
      const heal = await inject(master);
      await clients.untilWritable(WAIT.timeoutMs);
      heal();
      await cluster.repair(WAIT.timeoutMs);
      await workload.pause();
      await workload.adopt({ faultAt, recoveredAt: performance.now(), replicationLagMs: 0 });
      await workload.runFor(OBSERVE_MS);
      await workload.verify();
      assert.deepEqual(workload.violations, []);
    }
  } finally {
    await workload.pause();
    await client.close();
  }
}

/** Waits until the former replica acknowledges a write. */
async function untilPromoted({ clients, key, replica }: Stage): Promise<void> {
  const findWrite = (): unknown => clients.findWrite(key, { since: 0, node: replica.proxyAddress });
  await until('the replica is promoted', findWrite, WAIT);
}
