import { rmSync } from 'node:fs';
import path from 'node:path';
import { getErrorMessage } from '@undermoon/runtime';
import { type SeededRandom, seededRandom, until } from '@undermoon/testkit';
import { ChaosCluster } from '../chaos/chaos-cluster.ts';
import { withClient } from '../chaos/contents.ts';
import { LAB_DIR, logEvent, saveLogs } from '../chaos/enter-lab.ts';
import { SHORT_TIMEOUTS } from '../chaos/fault-plan.ts';
import { Network, ZONE_ROUND_TRIP_MS } from '../chaos/network.ts';
import { queryFields, queryText } from '../query-node.ts';
import { createBrokenProxy } from './broken-proxy.ts';
import { CONTROLS } from './controls.ts';
import { FAILURES, type FaultName, FAULTS, HARMLESS } from './faults.ts';
import type { Plan } from './plan.ts';
import { runChecker } from './porcupine.ts';
import type { Scene } from './scenes.ts';
import { findProblem } from './verdict.ts';
import { Workload } from './workload.ts';

const RECOVERY_MS = 60_000;
/** Every host returns, so none is replaced. */
const TIMEOUTS = { ...SHORT_TIMEOUTS, replacementDelayMs: RECOVERY_MS };

function createCluster({
  control,
  durability,
  replicas,
  threads,
  hosts,
  proxyFile,
}: Plan): ChaosCluster {
  const patches = control === undefined ? [] : CONTROLS[control].patches;
  return new ChaosCluster(new Network({ roundTripMs: ZONE_ROUND_TRIP_MS }), {
    layout: 'shards',
    shards: 2,
    replicas,
    hosts,
    durability,
    threads,
    timeouts: TIMEOUTS,
    proxyFile:
      patches.length > 0 ? createBrokenProxy(path.join(LAB_DIR, 'broken'), patches) : proxyFile,
  });
}

/** Returns a hash tag of another shard. */
async function findFarTag(cluster: ChaosCluster, tag: string): Promise<string> {
  const { masterServer } = await cluster.locate(tag);
  for (let number = 0; ; number++) {
    const other = `{${number}${tag.slice(1)}`;
    if ((await cluster.locate(other)).masterServer !== masterServer) return other;
  }
}

/** Waits until no record has a field. A prepared one has `part`, and all but the refusals, which expire, have `info`. */
async function untilNoRecordHas(cluster: ChaosCluster, field: 'part' | 'info'): Promise<void> {
  // A server that has been replaced keeps its old data until it joins a shard again.
  for (const { address } of (await cluster.fetchShards()).flat()) {
    await withClient(`redis://${address}/15`, (client) => {
      const hasNone = async (): Promise<true> => {
        for (const key of await client.keys('undermoon:txn:*')) {
          if ((await client.hexists(key, field)) === 1)
            throw new Error(`it has ${await client.hget(key, 'info')}`);
        }
        return true;
      };
      return until(`${address} finishes its transactions`, hasNone, {
        timeoutMs: RECOVERY_MS,
        intervalMs: 200,
      });
    });
  }
}

async function countLocalReads({ dataHosts }: ChaosCluster): Promise<number> {
  const infos = await Promise.all(
    dataHosts.map(({ standaloneAddress }) => queryFields(standaloneAddress, 'INFO', 'everything')),
  );
  return infos.reduce((sum, info) => sum + Number(info.get('local_reads')), 0);
}

/** Plays the scenes on one cluster, and prints their results. Must be called inside the lab. Returns whether all passed. */
export async function runPlan(plan: Plan): Promise<boolean> {
  const { seed, control, durability, replicas, threads, scenes } = plan;
  const name = control === undefined ? `seed ${seed}` : `control ${control}`;
  console.info(`${name}: ${durability}, replicas ${replicas}, threads ${threads}`);
  const cluster = createCluster(plan);
  await cluster.start();
  if (plan.localReads) await cluster.configure({ local_reads: 'true' });
  let hasPassed = true;
  for (const scene of scenes) {
    const random = seededRandom(seed).fork(scene.name);
    if (
      !(await runScene(cluster, scene, random, {
        isControl: control !== undefined,
        isLast: scene === scenes.at(-1),
      }))
    )
      hasPassed = false;
  }
  if (plan.localReads) {
    const count = await countLocalReads(cluster);
    console.info(`${count} local reads by the proxies that run now`);
    hasPassed &&= count > 0;
  }
  await cluster.stop();
  return hasPassed;
}

/** Records and checks one history, on an empty database. */
async function runScene(
  cluster: ChaosCluster,
  scene: Scene,
  random: SeededRandom,
  { isControl, isLast }: { readonly isControl: boolean; readonly isLast: boolean },
): Promise<boolean> {
  const { name, steps, operationsMin } = scene;
  const startMs = performance.now();
  await queryText(random.pick(cluster.dataHosts).standaloneAddress, 'FLUSHALL');
  const workload = new Workload(cluster.dataHosts, random.fork('clients'), scene);
  let failovers = 0;
  let error: string | null = null;
  try {
    for (const { fault, stall } of steps) {
      const tag = workload.useNewKeys(1);
      const farTag = await findFarTag(cluster, tag);
      workload.groups.useTags([[tag, farTag]]);
      await workload.untilServed();
      logEvent(`FAULT ${fault} on ${tag}`);
      const count = await FAULTS[fault]({ cluster, workload, tag, farTag, stall, random });
      logEvent(`${fault} has caused ${count} failovers`);
      failovers += count;
      cluster.healAll();
      await cluster.repair(RECOVERY_MS);
      await workload.untilServed();
    }
    // Next to the clients, or to the locks that they leave, one of these reads could time out.
    await workload.stop();
    await untilNoRecordHas(cluster, 'part');
    await workload.readAllKeys();
    // A record that stays would keep its slots from migrating. Each waits for the disks first.
    if (isLast && !isControl) await untilNoRecordHas(cluster, 'info');
  } catch (caught) {
    error = getErrorMessage(caught);
  }
  await workload.stop();

  const history = [...workload.history, ...workload.groups.history];
  const directory = saveLogs('linearizability');
  const keys = runChecker(history, directory);
  const unknown = history.filter(({ reply }) => reply === null).length;
  const operations = history.length - unknown;
  const countSteps = (faults: readonly FaultName[]): number =>
    steps.filter(({ fault }) => faults.includes(fault)).length;
  const slowestUs = history.reduce(
    (most, each) => Math.max(most, each.endedUs - each.startedUs),
    0,
  );
  const problem = findProblem({
    ...keys,
    isControl,
    operations,
    operationsMin,
    errors: countSteps(HARMLESS) === steps.length ? workload.errors : [],
    failovers,
    failures: countSteps(FAILURES),
  });
  console.info(
    `${name}: ${operations} operations (${workload.groups.history.length} on groups across shards), ${unknown} writes with an unknown outcome, ${failovers} failovers, slowest ${Math.round(slowestUs / 1000)} ms, ` +
      `${keys.illegal.length} of ${new Set(history.map(({ key }) => key)).size} keys or groups not linearizable, ${Math.round((performance.now() - startMs) / 1000)} s`,
  );
  const problems = [problem, error].filter((each) => each !== null);
  if (problems.length === 0) rmSync(directory, { recursive: true });
  else
    console.info(`FAILED: ${problems.join('; ')}\nlogs, history and visualization: ${directory}`);
  return problems.length === 0;
}
