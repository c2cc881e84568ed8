import { within } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { clusterDocument, findMaster } from '../src/broker-http.ts';
import { servingAddresses } from '../src/cluster-state.ts';
import { connectToDatabase, getKeySlot } from '../src/databases.ts';
import { getProxy, startTestCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const REPLY_MS = 60_000;

// Commands that cannot be forwarded wait until the proxy is back, and no failover races with its restart.
const settings = { coordinator: { disable_failover: true } };
const running = useCluster(() => startTestCluster({ spareProxies: 0, settings }));

// Database 1 is first, so that no other has data.
it.for([1, 0])(
  'a proxy restart is invisible to standalone-port clients of another proxy, even before it has metadata (database %i)',
  { timeout: 120_000 },
  async (database) => {
    const cluster = running();
    const document = await clusterDocument(cluster.brokerUrl, 'demo');
    const key = 'count';
    const victim = findMaster(document, getKeySlot(database, key))?.proxy_address;
    const other = servingAddresses(document).find((address) => address !== victim);
    const proxy = getProxy(cluster, victim);
    const connect = connectToDatabase(database, REPLY_MS);
    await using client = await connect(getProxy(cluster, other).standaloneAddress);
    const ask = async (name: string): Promise<string> => {
      const reply = await within('a reply', client.command(name, key), REPLY_MS);
      return 'value' in reply ? String(reply.value) : reply.type;
    };
    expect(await ask('INCR')).toBe('1');
    await proxy.kill();
    // Use a read: a write sent before the other proxy notices the disconnect would have an unknown outcome.
    const [after] = await Promise.all([ask('GET'), proxy.start()]);
    expect(after).toBe('1');
    for (let i = 2; i < 50; i++) expect(await ask('INCR')).toBe(`${i}`);
  },
);
