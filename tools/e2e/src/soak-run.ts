import type { LocalCluster, LocalProxy } from '@undermoon/local-cluster';
import { seededRandom, type SeededRandom } from '@undermoon/testkit';
import { clusterDocument, failedProxies } from './broker-http.ts';
import { memberAddresses, untilDismissed, untilHealthy } from './cluster-state.ts';
import { describeReport, FaultDrill, RECOVERY_MS_MAX } from './fault-drill.ts';
import { openIoredis } from './ioredis-client.ts';
import { openNodeRedis } from './node-redis-client.ts';
import {
  getProxy,
  killAll,
  crashHost,
  pauseAll,
  registerAgain,
  reviveAll,
  startTestCluster,
} from './test-cluster.ts';

// A frozen node neither replies nor closes its connections, so applications need a command timeout.
const COMMAND_TIMEOUT_MS = 1000;
const REPAIR_MS = 20_000;
const CALM_MS = 1500;

export interface SoakOptions {
  readonly seed: number;
  readonly client: 'ioredis' | 'node-redis';
  /** Called before each round with the number of completed rounds. Returns false to stop. */
  readonly hasMore: (rounds: number) => boolean;
  /** Prints a progress message. */
  readonly note: (line: string) => void;
}

/** Statistics of a successful soak test. */
export interface SoakResult {
  readonly rounds: number;
  readonly longestOutageMs: number;
  readonly lostWrites: number;
  readonly replies: number;
}

const FAULTS = [
  'proxy and servers killed',
  'proxy killed',
  'proxy frozen',
  'coordinator killed',
  'broker killed',
] as const;

/** Repeatedly injects faults into one cluster under load and repairs it after each. Throws on the first violation. */
export async function runSoak(options: SoakOptions): Promise<SoakResult> {
  const { seed, note } = options;
  const cluster = await startTestCluster({ settings: { coordinator: { balance_roles: true } } });
  try {
    return await soak(cluster, options);
  } catch (error) {
    note(cluster.formatLogTails());
    const reason = error instanceof Error ? error.message : String(error);
    throw new Error(`seed ${seed}: ${reason}`, { cause: error });
  } finally {
    await cluster.stop();
  }
}

async function soak(cluster: LocalCluster, options: SoakOptions): Promise<SoakResult> {
  const { seed, client: kind, hasMore, note } = options;
  const nodes = cluster.proxies.map(({ address }) => address);
  // node-redis only switches nodes when a connection closes, so it cannot handle a frozen proxy.
  const client = await (kind === 'ioredis'
    ? openIoredis({ nodes, protocol: 3, commandTimeoutMs: COMMAND_TIMEOUT_MS })
    : openNodeRedis({ nodes, protocol: 3 }));
  const faults = kind === 'ioredis' ? FAULTS : FAULTS.filter((fault) => fault !== 'proxy frozen');
  const drill = new FaultDrill({ cluster, client, seed, label: 'soak' });
  const random = seededRandom(seed).fork('faults');
  const result = { rounds: 0, longestOutageMs: 0, lostWrites: 0, replies: 0 };
  try {
    await drill.calm(CALM_MS);
    while (hasMore(result.rounds)) {
      result.rounds += 1;
      const fault = random.pick(faults);
      note(`round ${result.rounds}: ${fault}`);
      const report = await injectFault({ cluster, drill, random }, fault);
      if (report !== null) {
        note(`  ${describeReport(report)}`);
        result.longestOutageMs = Math.max(result.longestOutageMs, report.outageMs);
        result.lostWrites = report.lostWrites;
      }
      await drill.calm(CALM_MS);
    }
    await drill.finish();
    note(drill.workload.summary());
    return { ...result, replies: drill.workload.stats.replies };
  } finally {
    await drill.abandon();
    await client.close();
  }
}

interface SoakContext {
  readonly cluster: LocalCluster;
  readonly drill: FaultDrill;
  readonly random: SeededRandom;
}

type Report = Awaited<ReturnType<FaultDrill['survive']>>;

/** Injects one fault and repairs the damage. Returns `null` for faults that must not affect any command. */
async function injectFault(
  context: SoakContext,
  fault: (typeof FAULTS)[number],
): Promise<Report | null> {
  const { cluster, drill, random } = context;
  switch (fault) {
    case 'proxy and servers killed':
      return loseMember(context, crashHost);
    case 'proxy killed':
      return loseMember(context, (proxy) => killAll([proxy]));
    case 'proxy frozen':
      return loseMember(context, (proxy) => pauseAll([proxy]));
    case 'coordinator killed':
    case 'broker killed': {
      const victim = fault === 'broker killed' ? cluster.broker : random.pick(cluster.coordinators);
      await victim.kill();
      await drill.calm(CALM_MS);
      await victim.start();
      return null;
    }
  }
}

/** Fails a random member, whether it serves slots or only has replicas. */
async function loseMember(
  { cluster, drill, random }: SoakContext,
  hit: (proxy: LocalProxy) => Promise<number>,
): Promise<Report> {
  const document = await clusterDocument(cluster.brokerUrl, cluster.name);
  const address = random.pick(memberAddresses(document));
  const proxy = getProxy(cluster, address);
  await untilHealthy(cluster, REPAIR_MS);
  const report = await drill.survive({ inject: () => hit(proxy), leaving: address });
  if (report.outageMs > RECOVERY_MS_MAX) {
    throw new Error(`writes failed for ${Math.round(report.outageMs)} ms`);
  }
  await repair(cluster, proxy);
  return report;
}

/** Restores a failed proxy as a spare. */
async function repair(cluster: LocalCluster, proxy: LocalProxy): Promise<void> {
  const { address } = proxy;
  await reviveAll([...proxy.redis, proxy]);
  await untilDismissed(address, REPAIR_MS);
  await registerAgain(cluster, proxy);
  const failed = await failedProxies(cluster.brokerUrl);
  if (failed.includes(address))
    throw new Error(`${address} is registered but still marked as failed`);
  await untilHealthy(cluster, REPAIR_MS);
}
