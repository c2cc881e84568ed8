import { balanceMasters, drainProxy, undrainProxy } from '@undermoon/admin';
import { DEFAULT_FAILURE_TIMEOUT_MS } from '@undermoon/cluster-meta';
import { queryFields, queryText } from '@undermoon/e2e/query-node';
import type { ClusterSeed } from '@undermoon/local-cluster';
import { requireDefined } from '@undermoon/runtime';
import { type RedisServer, SLOT_COUNT, startRedisCluster, until } from '@undermoon/testkit';
import { note } from '../failover/run-failover.ts';
import { median } from '../statistics.ts';
import { COUNTER_COUNT, Counters, listDisruptions, type WriteResult } from './counters.ts';
import { formatSeconds, startTrialCluster, type TrialResult, WAIT } from './trial.ts';

const HOSTS = 3;
/** How much longer a failover may pause many shards than few. */
const RATIO_MAX = 2;
const EVENTS = ['drain', 'kill'] as const;

type Event = (typeof EVENTS)[number];

/** A cluster on three hosts, with one replica per shard. Each event hits the same host. */
interface Subject extends AsyncDisposable, Record<Event, () => Promise<unknown>> {
  readonly seeds: readonly ClusterSeed[];
  /** Brings the host back with its masters. */
  restore(event: Event): Promise<void>;
}

/** Compares the pause of a drain and of a failover between few and many shards. */
export async function runManyShards(
  engine: string,
  rounds: number,
  withValkey: boolean,
): Promise<TrialResult> {
  const rows: string[][] = [];
  const missedGoals: string[] = [];
  const drainsMs: number[] = [];
  const systems = {
    undermoon: startUndermoon,
    ...(withValkey && { 'Valkey Cluster': startValkey }),
  };
  for (const [name, start] of Object.entries(systems)) {
    const few = await measure(await start(engine, HOSTS), rounds);
    const many = await measure(await start(engine, COUNTER_COUNT), rounds);
    drainsMs.push(median(listPauses(many.drain)));
    for (const event of EVENTS) {
      const ratio = median(listPauses(many[event])) / median(listPauses(few[event]));
      const all = [...few[event], ...many[event]];
      const errorCount = all.flatMap(({ errors }) => errors).length;
      rows.push([
        `${name}, ${event}`,
        formatPauses(few[event]),
        formatPauses(many[event]),
        ratio.toFixed(1),
        `${errorCount}`,
      ]);
      if (start !== startUndermoon) continue;
      if (event === 'kill' && ratio > RATIO_MAX)
        missedGoals.push(`${event}: the ratio is ${ratio.toFixed(1)}, above ${RATIO_MAX}`);
      if (event === 'drain')
        missedGoals.push(...all.flatMap(listDisruptions).map((text) => `drain: ${text}`));
    }
  }
  const [ownMs = 0, valkeyMs = Infinity] = drainsMs;
  if (ownMs > valkeyMs)
    missedGoals.push(
      `drain: the pause with ${COUNTER_COUNT} shards is longer than Valkey Cluster's`,
    );
  const title = `Slowest write when one of three hosts leaves: median (maximum) of ${rounds} rounds`;
  const head = ['', `${HOSTS} shards`, `${COUNTER_COUNT} shards`, 'ratio', 'client errors'];
  return { section: { title, head, rows }, missedGoals };
}

/** Stops the cluster afterwards. */
async function measure(started: Subject, rounds: number): Promise<Record<Event, WriteResult[]>> {
  await using subject = started;
  await using counters = new Counters(subject.seeds);
  const results: Record<Event, WriteResult[]> = { drain: [], kill: [] };
  for (const event of EVENTS) {
    for (let round = 0; round < rounds; round++) {
      const result = await counters.observe(subject[event]);
      results[event].push(result);
      const examples = listDisruptions(result).slice(-3);
      note([`${event}: ${formatSeconds(result.slowestMs)}`, ...examples].join(', '));
      await subject.restore(event);
    }
  }
  return results;
}

function listPauses(results: readonly WriteResult[]): number[] {
  return results.map(({ slowestMs }) => slowestMs);
}

function formatPauses(results: readonly WriteResult[]): string {
  const pauses = listPauses(results);
  return `${Math.round(median(pauses))} ms (${Math.round(Math.max(...pauses))})`;
}

async function startUndermoon(engine: string, shards: number): Promise<Subject> {
  const serversPerProxy = (2 * shards) / HOSTS;
  const cluster = await startTrialCluster(`${shards}-shards`, { engine, shards, serversPerProxy });
  const host = requireDefined(cluster.proxies.at(-1));
  const options = { ...cluster.adminOptions, address: host.address };
  return {
    seeds: cluster.seeds,
    drain: () => drainProxy(options).then(() => cluster.waitUntilHealthy(WAIT)),
    kill: () => Promise.all([host, ...host.redis].map((each) => each.kill())),
    async restore(event) {
      if (event === 'kill') return cluster.restartHost(host, WAIT);
      await undrainProxy(options);
      await cluster.waitUntilHealthy(WAIT);
      await balanceMasters({ ...cluster.adminOptions, cluster: cluster.name });
      await cluster.waitUntilHealthy(WAIT);
    },
    [Symbol.asyncDispose]: () => cluster.stop(),
  };
}

async function startValkey(engine: string, shards: number): Promise<Subject> {
  const getStart = (index: number): number => Math.floor((index * SLOT_COUNT) / shards);
  const slots = Array.from({ length: shards }, (_, index) => [
    getStart(index),
    getStart(index + 1) - 1,
  ]);
  const args = ['--cluster-node-timeout', `${DEFAULT_FAILURE_TIMEOUT_MS}`];
  const cluster = await startRedisCluster({ engine, slots, hasReplicas: true, args });
  const [allMasters, allReplicas] = [cluster.nodes.slice(0, shards), cluster.nodes.slice(shards)];
  const masters = allMasters.filter((_, index) => index % HOSTS === 0);
  const successors = allReplicas.filter((_, index) => index % HOSTS === 0);
  const host = [...masters, ...allReplicas.filter((_, index) => index % HOSTS === 1)];
  // One at a time, because simultaneous elections collide.
  const promote = async (replicas: readonly RedisServer[]): Promise<void> => {
    for (const { address } of replicas) {
      const isMaster = async (): Promise<boolean> =>
        (await queryFields(address, 'INFO', 'replication')).get('role') === 'master';
      const attempt = async (): Promise<boolean> => {
        if (!(await isMaster())) await queryText(address, 'CLUSTER', 'FAILOVER');
        return until('the failover has ended', isMaster, { timeoutMs: 6000 });
      };
      await until('the replica is promoted', attempt, WAIT);
    }
  };
  return {
    seeds: cluster.nodes,
    drain: () => promote(successors),
    kill: () => Promise.all(host.map((node) => node.kill())),
    async restore(event) {
      if (event === 'kill') await Promise.all(host.map((node) => node.restart()));
      await cluster.waitUntilHealthy();
      await promote(masters);
      await cluster.waitUntilHealthy();
    },
    [Symbol.asyncDispose]: () => cluster.stop(),
  };
}
