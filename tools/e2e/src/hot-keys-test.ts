// Checks that the proxies of a real cluster find the hottest of a million keys with a Zipf distribution.
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { getKeyStats } from '@undermoon/admin';
import type { LocalCluster } from '@undermoon/local-cluster';
import { numberArgument, parseToolArguments } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { startIdleCluster } from './test-cluster.ts';

const USAGE =
  'usage: hot-keys-test [--threads N] [RATE...]   (default rates: 3000 30000 per second)';
const KEY_COUNT = 1_000_000;
const EXPONENT = 0.99;
const DURATION_MS = 10_000;
const BATCH_MAX = 1000;
const FOUND_MIN = 9;

const { values, positionals } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    allowPositionals: true,
    options: { threads: { type: 'string', default: '1' } },
  }),
);
const POSITIVE = { isInteger: true, min: 1 };
const threads = numberArgument(USAGE, 'threads', values.threads, POSITIVE);
const rates = (positionals.length > 0 ? positionals : ['3000', '30000']).map((text) =>
  numberArgument(USAGE, 'RATE', text, POSITIVE),
);
const cumulative = new Float64Array(KEY_COUNT);
for (let rank = 0, sum = 0; rank < KEY_COUNT; rank++) {
  sum += (rank + 1) ** -EXPONENT;
  cumulative[rank] = sum;
}

process.exitCode = (await run()) ? 0 : 1;

async function run(): Promise<boolean> {
  const settings = { proxy: { thread_number: threads } };
  const cluster = await startIdleCluster({ nodes: 4, spareProxies: 0, settings });
  try {
    let isPassed = true;
    // Each round has its own keys, so the heat of the previous one must disappear as well.
    for (const [round, rate] of rates.entries()) {
      isPassed = (await runRound(cluster, `round${round}:`, rate)) && isPassed;
    }
    return isPassed;
  } finally {
    await cluster.stop();
  }
}

async function runRound(cluster: LocalCluster, prefix: string, rate: number): Promise<boolean> {
  const seeds = cluster.proxies.map(({ address }) => `redis://${address}`);
  const client = new Cluster(seeds, { enableAutoPipelining: true });
  await client.ping();
  const startMs = performance.now();
  let sent = 0;
  for (let elapsedMs = 0; elapsedMs < DURATION_MS; elapsedMs = performance.now() - startMs) {
    const length = Math.min(BATCH_MAX, Math.ceil((rate * elapsedMs) / 1000) - sent);
    await Promise.all(Array.from({ length }, () => client.get(`${prefix}${drawRank()}`)));
    sent += length;
    if (length < BATCH_MAX) await sleep(5);
  }
  const stats = await getKeyStats({ broker: cluster.brokerUrl, cluster: cluster.name, count: 10 });
  client.disconnect();
  const names = stats.hotKeys.map(({ key }) => key);
  const trueTop = Array.from({ length: 10 }, (_, rank) => `${prefix}${rank}`);
  const found = trueTop.filter((key) => names.includes(key)).length;
  console.info(
    `sent ${Math.round((1000 * sent) / DURATION_MS)}/s, estimated ${Math.round(stats.readsPerSecond)}/s, ` +
      `found ${found} of the top 10: ${names.join(' ')}`,
  );
  return found >= FOUND_MIN && stats.failures.length === 0;
}

function drawRank(): number {
  const target = Math.random() * (cumulative.at(-1) ?? 0);
  let [low, high] = [0, KEY_COUNT - 1];
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((cumulative[middle] ?? 0) < target) low = middle + 1;
    else high = middle;
  }
  return low;
}
