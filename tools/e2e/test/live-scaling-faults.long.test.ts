import { RawClient } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { clusterDocument } from '../src/broker-http.ts';
import { untilHealthy } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { beginScaling, revive, untilScaled, VICTIMS } from '../src/migration/scaling-faults.ts';
import { killAll, startTestCluster } from '../src/test-cluster.ts';
import { Workload } from '../src/workload.ts';
import { printedSeed, startNodes, useCluster } from './use-cluster.ts';

const running = useCluster(() => startTestCluster({ preset: 'production', spareProxies: 4 }));

/** Enough data to make a migration take a while, written in steps short enough not to block the server. */
const FILL = `for i = 1, 1000 do redis.call('SET', 'fill:' .. ARGV[1] .. i, string.rep('x', 1000)) end`;
const FILL_STEPS = 60;
const REPLICATION_LAG_MS = 1000;

/**
 * Fills the masters and waits for the replicas to catch up. Otherwise the next fault would lose the unreplicated
 * data.
 */
async function fill(): Promise<void> {
  const { nodes } = await clusterDocument(running().brokerUrl, 'demo');
  for (const { address, repl, slots } of nodes) {
    if (repl.role !== 'master' || slots.length === 0) continue;
    await using server = await RawClient.connect(address);
    for (let step = 0; step < FILL_STEPS; step++) {
      await server.command('EVAL', FILL, '0', `${step}:`);
    }
    expect(await server.command('WAIT', '1', '60000')).toEqual({ type: 'integer', value: 1 });
  }
}

it.each(VICTIMS)(
  'a migration finishes when %s is killed, losing at most unreplicated writes',
  { timeout: 240_000 },
  async (name, pidsOf) => {
    const cluster = running();
    const client = await openIoredis({ nodes: startNodes(cluster), protocol: 2 });
    const workload = new Workload({
      client,
      seed: printedSeed(name),
      paceMs: 20,
      label: name.replaceAll(/\W/g, ''),
    });
    workload.start();
    await fill();
    await untilHealthy(cluster, 60_000);
    const ends = await beginScaling(cluster, 4);
    workload.beginFault();
    const faultAt = performance.now();
    await killAll(pidsOf(ends, cluster));
    // Restart the processes, as a supervisor would. Until then, only a replica known to be in sync may be promoted.
    await revive(cluster);
    await untilScaled(cluster);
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
    // Restore the original layout for the next test.
    await cluster.scale({ shards: 2 }, { timeoutMs: 120_000 });
    await untilHealthy(cluster, 60_000);
  },
);
