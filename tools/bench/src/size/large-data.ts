import { randomBytes, randomInt } from 'node:crypto';
import { scaleCluster, type ScalingEvent } from '@undermoon/admin';
import { queryFields, queryText } from '@undermoon/e2e/query-node';
import type { LocalCluster } from '@undermoon/local-cluster';
import { requireDefined } from '@undermoon/runtime';
import { RawClient, SLOT_COUNT } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { note } from '../failover/run-failover.ts';
import { fillStrings } from '../scaling/fill.ts';
import { FULL_SYNC } from '../stalls/subjects.ts';
import { Counters, listDisruptions } from './counters.ts';
import { formatSeconds, startTrialCluster, type TrialResult, WAIT } from './trial.ts';

const SHARDS = 2;
/** Random, because an RDB file compresses values. */
const VALUE = randomBytes(50).toString('hex');
/** The least memory that a supported server needs for such a key. */
const KEY_BYTES = 160;
const SLOTS_PER_CALL = 16;
/** 4 MB/s. */
const LOAD = { keys: 1000, valueBytes: 10_000, batch: 8, intervalMs: 20, pendingMax: 500 };

/** Replaces a host, scales out and in, and adds replicas, with large shards and steady writes. */
export async function runLargeData(megabytes: number): Promise<TrialResult> {
  await using cluster = await startTrialCluster('data', { shards: SHARDS, spareProxies: 2 });
  await fill(cluster, Math.ceil((megabytes * 1e6 * SHARDS) / KEY_BYTES / SLOT_COUNT));
  await using counters = new Counters(cluster.seeds);
  const loadErrors: string[] = [];
  using _load = await startLoad(cluster, loadErrors);
  await counters.observe(() => cluster.waitUntilHealthy(WAIT));
  const keyCount = await countKeys(cluster);
  const memory = await queryFields(
    requireDefined((await listMasters(cluster))[0]).address,
    'INFO',
    'memory',
  );
  const rows: string[][] = [];
  const missedGoals: string[] = [];

  /** `action` returns remarks on its duration. */
  const step = async (
    name: string,
    failoverGoal: number,
    action: () => Promise<string>,
  ): Promise<void> => {
    const countReactions = await watch(cluster);
    const startedAt = performance.now();
    let remark = '';
    loadErrors.length = 0;
    const writes = await counters.observe(async () => (remark = await action()));
    writes.errors.push(...loadErrors);
    const duration = formatSeconds(performance.now() - startedAt) + remark;
    const { newReplicas, fullSyncs, failovers } = await countReactions();
    const keys = await countKeys(cluster);
    const missed = [
      ...(failoverGoal === 0 ? listDisruptions(writes) : []),
      fullSyncs !== newReplicas && `${fullSyncs} full syncs for ${newReplicas} new replicas`,
      failovers !== failoverGoal && `${failovers} failovers`,
      keys !== keyCount && `the masters have ${keys} keys instead of ${keyCount}`,
    ];
    missedGoals.push(...missed.flatMap((text) => (text === false ? [] : `${name}: ${text}`)));
    const counts = [newReplicas, fullSyncs, failovers, writes.errors.length].map(String);
    const row = [name, duration, ...counts, formatSeconds(writes.slowestMs)];
    rows.push(row);
    note(row.join(', '));
  };
  await step('replace a killed host', 1, async () => {
    await cluster.killHost(undefined, WAIT);
    await cluster.waitUntilHealthy(WAIT);
    return '';
  });
  await step('scale out to 3 shards', 0, () => scale(cluster, { shards: SHARDS + 1 }));
  await step('scale in to 2 shards', 0, () => scale(cluster, { shards: SHARDS }));
  await step('add a replica to each', 0, () => scale(cluster, { replicas: 2 }));
  const size = (Number(memory.get('used_memory')) / 1e9).toFixed(1);
  const title = `${size} GB and ${(keyCount / SHARDS / 1e6).toFixed(1)} million keys per shard, with 4 MB/s of writes`;
  const head = [
    '',
    'duration',
    'new replicas',
    'full syncs',
    'failovers',
    'client errors',
    'slowest write',
  ];
  return { section: { title, head, rows }, missedGoals };
}

async function listServers({ brokerClient, name }: LocalCluster) {
  const nodes = (await brokerClient.cluster(name))?.nodes ?? [];
  return nodes.filter(({ shard }) => shard !== undefined);
}

async function listMasters(cluster: LocalCluster) {
  return (await listServers(cluster)).filter(({ slots }) => slots.length > 0);
}

async function fill(cluster: LocalCluster, keysPerSlot: number): Promise<void> {
  const masters = await listMasters(cluster);
  await Promise.all(
    masters.map(async ({ address, slots }) => {
      await using client = await RawClient.connect(address);
      for (const [start, end] of slots.flatMap(({ ranges }) => ranges)) {
        for (let slot = start; slot <= end; slot += SLOTS_PER_CALL) {
          const range = [slot, Math.min(end, slot + SLOTS_PER_CALL - 1)] as const;
          await fillStrings(client, range, {
            keysPerSlot,
            slotsPerCall: SLOTS_PER_CALL,
            value: VALUE,
          });
          await client.command('WAIT', '1', '10000');
        }
      }
    }),
  );
}

/** Asks the servers, because a proxy leaves out the keys that have migrated away. */
async function countKeys(cluster: LocalCluster): Promise<number> {
  let count = 0;
  for (const { address } of await listMasters(cluster))
    count += Number(await queryText(address, 'DBSIZE'));
  return count;
}

/** Creates some keys, and keeps overwriting them. Appends to `errors`. */
async function startLoad({ seeds }: LocalCluster, errors: string[]): Promise<Disposable> {
  const client = new Cluster(seeds).on('error', () => undefined);
  const value = randomBytes(LOAD.valueBytes);
  for (let index = 0; index < LOAD.keys; index++) await client.set(`load:${index}`, value);
  let pending = 0;
  const timer = setInterval(() => {
    for (let count = 0; count < LOAD.batch && pending < LOAD.pendingMax; count++) {
      pending++;
      void client
        .set(`load:${randomInt(LOAD.keys)}`, value)
        .catch(({ message }: Error) => errors.push(message))
        .finally(() => pending--);
    }
  }, LOAD.intervalMs);
  return {
    [Symbol.dispose]() {
      clearInterval(timer);
      client.disconnect();
    },
  };
}

/** Returns a function that counts how the cluster has changed since this call. */
async function watch(cluster: LocalCluster) {
  const countFullSyncs = (): number =>
    cluster.proxies
      .flatMap(({ redis }) => redis)
      .flatMap((server) => server.readLog().match(FULL_SYNC) ?? []).length;
  const { cursor } = await cluster.brokerClient.events();
  const [before, earlierSyncs] = [await listServers(cluster), countFullSyncs()];
  return async () => {
    const { events } = await cluster.brokerClient.events({ cursor, limit: 1000 });
    const added = (await listServers(cluster)).filter(
      ({ address, shard }) =>
        !before.some((each) => each.address === address && each.shard === shard),
    );
    const newShards = new Set(added.map(({ shard }) => shard));
    for (const { shard } of before) newShards.delete(shard);
    return {
      newReplicas: added.length - newShards.size,
      fullSyncs: countFullSyncs() - earlierSyncs,
      failovers: events.filter(({ kind }) => kind === 'failover').length,
    };
  };
}

/** Changes the shape, and describes how long the slots were copied and cleaned up. */
async function scale(
  cluster: LocalCluster,
  target: { shards?: number; replicas?: number },
): Promise<string> {
  const spans = new Map<ScalingEvent['type'], { startedAt: number; ms: number }>();
  const onProgress = ({ type }: ScalingEvent): void => {
    const startedAt = spans.get(type)?.startedAt ?? performance.now();
    spans.set(type, { startedAt, ms: performance.now() - startedAt });
  };
  const signal = AbortSignal.timeout(WAIT.timeoutMs);
  await scaleCluster({
    ...cluster.adminOptions,
    cluster: cluster.name,
    ...target,
    signal,
    onProgress,
  });
  const [copy, cleanup] = [spans.get('progress'), spans.get('cleanup')];
  return copy && cleanup
    ? ` (copy ${formatSeconds(copy.ms)}, cleanup ${formatSeconds(cleanup.ms)})`
    : '';
}
