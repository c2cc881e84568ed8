// Finishes the tour's workload while all proxies are frozen, and prints its report. Must then exit by itself.
import { until } from '@undermoon/testkit';

import { startCluster } from '../src/index.ts';
import { TourWorkload } from '../src/tour-workload.ts';

const cluster = await startCluster({ shards: 1, replicas: 0 });
const workload = await TourWorkload.start(cluster, 4000);
await until('a command succeeds', () => workload.report.commands > 0, { timeoutMs: 30_000 });
// The next slot refresh gets no reply either, so it is in flight when the client disconnects.
for (const proxy of cluster.proxies) proxy.pause();
await until('a command times out', () => workload.report.errors > 0, { timeoutMs: 30_000 });
const report = await workload.finish();
await cluster.stop();
console.info(JSON.stringify(report));
