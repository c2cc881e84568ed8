import type { BrokerClient } from '@undermoon/broker-api/client';
import { encodeSlowEntries } from '@undermoon/cluster-meta';
import { startScriptedPeer } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';

import { getSlowLog } from './slow-log.ts';

const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;

/** Starts a proxy whose slow log has one entry for each of `seconds`. */
async function startProxy(cluster: string, key: string, seconds: number[]): Promise<string> {
  const entry = { id: 1, durationUs: 1, args: [key], client: '', clientName: '', user: 'shop' };
  const entries = encodeSlowEntries(seconds.map((second) => ({ ...entry, second })));
  const peer = await startScriptedPeer({
    connections: [[]],
    always: ([, name]) =>
      String(name) === 'LISTCLUSTER' ? `*1\r\n${bulk(cluster)}` : bulk(entries),
  });
  onTestFinished(() => peer.close());
  return peer.address;
}

test('returns the newest entries, truncated, and none of another cluster or with an invalid time', async () => {
  const proxies = await Promise.all([
    startProxy('demo', 'a', [3, 1]),
    startProxy('demo', 'b'.repeat(1000), [2]),
    startProxy('other', 'secret', [9]),
    startProxy('demo', 'c', [1e13]),
  ]);
  const nodes = proxies.map((proxyAddress) => ({ proxyAddress }));
  const broker = { cluster: async () => ({ nodes }) } as unknown as BrokerClient;
  const { entries, failures } = await getSlowLog({ broker, cluster: 'demo', count: 2 });
  expect(entries.map(({ args }) => args)).toEqual([['a'], ['b'.repeat(256)]]);
  expect(failures).toEqual([
    { proxy: proxies[2], reason: 'it has not received the metadata of this cluster' },
    { proxy: proxies[3], reason: 'its slow log is malformed' },
  ]);
});
