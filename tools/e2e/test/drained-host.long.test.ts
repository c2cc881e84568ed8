// What an operator does after the console says that a host may be stopped: `systemctl stop` signals all its processes.
import { CheckedWriter } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { untilHealthy } from '../src/cluster-state.ts';
import { ConsoleClient } from '../src/console/console-client.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { reviveAll, startIdleCluster } from '../src/test-cluster.ts';
import { startWriteProbe } from '../src/writers.ts';
import { useCluster } from './use-cluster.ts';

const WAIT_MS = 60_000;

// With the default delay, a host that restarts is not replaced.
const settings = { broker: { replacement_delay_ms: 60_000 } };
const running = useCluster(() =>
  startIdleCluster({ preset: 'production', spareProxies: 0, settings }),
);

it.for([0, 1, 2, 3])(
  'round %#: clients see no error when the proxy and servers of a drained host stop together',
  { timeout: 180_000 },
  async (round) => {
    const cluster = running();
    await untilHealthy(cluster, WAIT_MS);
    const api = new ConsoleClient(cluster.brokerUrl);
    await api.waitFor('clusters/demo', () => true);
    const host = cluster.proxies[round % 2]!;
    const nodes = cluster.proxies.map(({ address }) => address);
    const client = await openIoredis({ nodes, protocol: 2 });
    const probe = startWriteProbe(client, `round:${round}`, 5);
    // This client does not retry, so it also sees the errors that ioredis would hide.
    await using writer = new CheckedWriter({
      clients: { seeds: nodes.filter((address) => address !== host.address) },
      prefix: `round:${round}`,
      workers: 8,
      paceMs: 2,
    });
    try {
      await Promise.all([writer, probe].map((each) => each.waitForWrites(0, WAIT_MS)));
      expect(await api.run({ kind: 'drain', proxy: host.address })).toContain('may be stopped now');
      await Promise.all([host, ...host.redis].map((process) => process.kill('SIGTERM')));
      const stoppedAt = performance.now();
      // These writes outlast the leases that the stopped replicas have granted.
      await writer.waitForWrites(stoppedAt, WAIT_MS, 1000);
      await probe.waitForWrites(stoppedAt, WAIT_MS);
      await Promise.all([writer.verify(), probe.verify()]);
      expect([...writer.getErrors(), ...probe.getErrors()]).toEqual([]);
    } finally {
      await probe.stop();
      await client.close();
    }
    await reviveAll([...host.redis, host]);
    await api.run({ kind: 'undrain', proxy: host.address });
  },
);
