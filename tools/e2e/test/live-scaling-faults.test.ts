import { RawClient, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { clusterDocument } from '../src/broker-http.ts';
import { untilCopiesAreFresh, untilHealthy } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import {
  askAbout,
  beginScaling,
  revive,
  untilNothingMoves,
  VICTIMS,
} from '../src/moves/scaling-faults.ts';
import { killAll, startTestCluster } from '../src/test-cluster.ts';
import { Workload } from '../src/workload.ts';
import { printedSeed, startNodes, useCluster } from './use-cluster.ts';

const running = useCluster(() => startTestCluster({ spareProxies: 4 }));

/** Enough that a move takes a while, in steps that hold nobody up. */
const FILL = `for i = 1, 1000 do redis.call('SET', 'fill:' .. ARGV[1] .. i, string.rep('x', 1000)) end`;
const FILL_STEPS = 60;
const REPLICATION_LAG_MS = 1000;

/** Fills the masters, and waits until their replicas have it all: what they had yet to copy would be lost by the fault that follows. */
async function fill(): Promise<void> {
  // Roles may still go back to where they were before the last fault. Then the next master is filled.
  await until('the masters are filled', fillMasters, { timeoutMs: 60_000 });
}

async function fillMasters(): Promise<true> {
  const { nodes } = await clusterDocument(running().brokerUrl, 'demo');
  for (const { address, repl, slots } of nodes) {
    if (repl.role !== 'master' || slots.length === 0) continue;
    await using server = await RawClient.connect(address);
    for (let step = 0; step < FILL_STEPS; step++) {
      await server.command('EVAL', FILL, '0', `${step}:`);
    }
    expect(await server.command('WAIT', '1', '60000')).toEqual({ type: 'integer', value: 1 });
  }
  return true;
}

it.each(VICTIMS)(
  'a move of slots ends although %s is killed, and nothing is lost beyond what replication allows',
  { timeout: 240_000 },
  async (name, pidsOf) => {
    const cluster = running();
    const client = await openIoredis({ nodes: startNodes(cluster), protocol: 2 });
    const workload = new Workload({
      client,
      seed: printedSeed(name),
      label: name.replaceAll(/\W/g, ''),
    });
    workload.start();
    await fill();
    await untilCopiesAreFresh(cluster, 60_000);
    const ends = await beginScaling(cluster, 8);
    workload.beginFault();
    const faultAt = performance.now();
    await killAll(pidsOf(ends, cluster));
    // As whoever supervises the programs does. Until then nobody may take over whose copy is not known to be complete.
    await revive(cluster);
    await untilNothingMoves(cluster);
    await untilHealthy(cluster, 60_000);
    await workload.pause();
    const times = {
      faultAt,
      recoveredAt: performance.now(),
      replicationLagMs: REPLICATION_LAG_MS,
    };
    const lost = await workload.adopt(times);
    console.info(`${name}: ${workload.summary()}; ${lost} acknowledged writes lost`);
    expect(workload.violations).toEqual([]);
    if (name === 'a coordinator') expect(workload.stats.errors).toBe(0);
    await client.close();
    // Everything as before, for the next one.
    await askAbout(cluster, 'POST', 'migrations/auto/demo/4');
    await untilNothingMoves(cluster);
    await askAbout(cluster, 'DELETE', 'free_nodes/demo');
    await untilHealthy(cluster, 60_000);
  },
);
