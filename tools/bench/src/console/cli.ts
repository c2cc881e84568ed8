// `pnpm console-bench` measures what the console costs a broker with many simulated proxies.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

import { connectToBrokers } from '@undermoon/admin';
import { EPOCH_ZERO, type ClusterMeta, type SyncRequest } from '@undermoon/cluster-meta';
import { parseToolArguments, startProgram } from '@undermoon/testkit';
import { RUN_ID } from '@undermoon/testkit/reports';

import { processCpuUs, residentBytes } from '../os-counters.ts';
import { SimulatedProxy } from './simulated-proxies.ts';

const USAGE = `usage: pnpm console-bench [--proxies N] [--seconds N] [--port N] [--keep]
Measures the CPU time of the built broker without a page, with one page open on each view, and with five pages.
  --proxies N  an even number (default: 1000)
  --seconds N  the duration of each row (default: 100, the interval at which 1,000 proxies are asked for keys)
  --port N     the broker's port (default: a free one)
  --keep       measure nothing; keep the broker running for a browser until Ctrl-C
Exits with 1 if one page costs more than 5% of a core.`;

const BROKER = fileURLToPath(
  new URL('../../../../apps/undermoon-broker/dist/cli.js', import.meta.url),
);
const CLUSTER = 'large';
const PERCENT_MAX = 5;
const WARM_UP_MS = 15_000;
/** The requests of a page on each view, with their intervals. Every page also polls the overview. */
const PAGES: Readonly<Record<string, readonly (readonly [string, number])[]>> = {
  overview: [
    ['events?limit=5', 500],
    [`clusters/${CLUSTER}/history`, 1000],
  ],
  topology: [['topology', 500]],
  traffic: ['', '/history'].map((view) => [`clusters/${CLUSTER}${view}`, 1000]),
  keys: ['/keys', '/heat'].map((view) => [`clusters/${CLUSTER}${view}`, 1000]),
};

const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    options: {
      proxies: { type: 'string', default: '1000' },
      seconds: { type: 'string', default: '100' },
      port: { type: 'string', default: '0' },
      keep: { type: 'boolean', default: false },
    },
  }),
);

const broker = startProgram(BROKER, ['--address', `127.0.0.1:${values.port}`]);
try {
  const url = `http://${/\S+:\d+/.exec(await broker.firstLine)?.[0]}`;
  await createCluster(url, Number(values.proxies));
  console.info(`console with ${values.proxies} simulated proxies: ${url}/`);
  if (values.keep) await Promise.race([once(process, 'SIGINT'), once(process, 'SIGTERM')]);
  else await measureAll(url, 1000 * Number(values.seconds));
} finally {
  await broker[Symbol.asyncDispose]();
}

async function createCluster(url: string, count: number): Promise<void> {
  await using client = await connectToBrokers([url]);
  let cluster: ClusterMeta | null = null;
  for (let index = 0; index < count; index++) {
    const proxy = new SimulatedProxy(index, () => cluster);
    await proxy.listen();
    const host = `host-${Math.floor(index / 4)}.example`;
    const port = 7001 + 2 * (index % 4);
    await client.addProxy({
      proxyAddress: proxy.address,
      nodes: [`${host}:${port}`, `${host}:${port + 1}`],
      host,
      zone: `zone-${Math.floor(index / 4) % 3}`,
    });
  }
  await client.createCluster(CLUSTER, 2 * count);
  const masters =
    (await client.cluster(CLUSTER))?.nodes.filter(({ role }) => role === 'master') ?? [];
  const requests = masters.flatMap(({ address: master, proxyAddress: proxy, peers, sync }) =>
    peers.map(({ nodeAddress: replica }): SyncRequest => {
      const ids = { id: randomUUID(), masterRunId: RUN_ID, replicaRunId: RUN_ID };
      return {
        kind: 'mark-in-sync',
        proxy,
        master,
        replica,
        version: sync?.version ?? EPOCH_ZERO,
        ...ids,
      };
    }),
  );
  while (requests.length > 0) await client.syncShards(requests.splice(0, 100));
  cluster = await client.cluster(CLUSTER);
}

async function measureAll(url: string, durationMs: number): Promise<void> {
  const rows: Record<string, object> = {};
  const measure = async (view: string, pageCount: number): Promise<void> => {
    const [startedAt, cpuUs] = [performance.now(), processCpuUs(broker.pid)];
    const pages = Array.from({ length: pageCount }, () => openPage(url, view, durationMs));
    const [, ...sizes] = await Promise.all([sleep(durationMs), ...pages]);
    const elapsedMs = performance.now() - startedAt;
    const percent = (processCpuUs(broker.pid) - cpuUs) / elapsedMs / 10;
    if (pageCount === 1 && percent > PERCENT_MAX) process.exitCode = 1;
    rows[pageCount === 0 ? view : `${view} x ${pageCount}`] = {
      '% of a core': Number(percent.toFixed(1)),
      'kB/s per page': Math.round((sizes[0] ?? 0) / elapsedMs),
      'broker RSS, MB': Math.round(residentBytes(broker.pid) / 1e6),
    };
  };
  await openPage(url, 'topology', WARM_UP_MS);
  for (const view of Object.keys(PAGES)) await measure(view, 1);
  await measure('topology', 5);
  // The console notices within this time that the last page has closed.
  await sleep(25_000);
  await measure('no page', 0);
  console.table(rows);
}

/** Polls like a browser. Returns the number of bytes received. */
async function openPage(url: string, view: string, durationMs: number): Promise<number> {
  const endAt = performance.now() + durationMs;
  let bytes = 0;
  const poll = async ([route, intervalMs]: readonly [string, number]): Promise<void> => {
    for (let etag = ''; performance.now() < endAt; await sleep(intervalMs)) {
      const response = await fetch(`${url}/api/${route}`, { headers: { 'if-none-match': etag } });
      const text = await response.text();
      if (response.status >= 400 && !text.includes('LOADING')) throw new Error(`${route}: ${text}`);
      etag = response.headers.get('etag') ?? '';
      bytes += Number(response.headers.get('content-length'));
    }
  };
  await Promise.all([poll(['overview', 500]), ...(PAGES[view] ?? []).map(poll)]);
  return bytes;
}
