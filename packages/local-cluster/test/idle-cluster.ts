// Starts the processes of a cluster, prints where they are, and runs until it is killed.
import { startCluster } from '../src/index.ts';

const { directory, processes } = await startCluster({
  shards: 0,
  spareProxies: 1,
  coordinators: 0,
});
console.info(JSON.stringify({ directory, pids: processes.map(({ pid }) => pid) }));
