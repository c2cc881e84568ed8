import { once } from 'node:events';
import { createServer, request, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';

import { assignProxy, createCluster, getStatus } from '@undermoon/admin';
import { buildSetCluster, encodeSetCluster } from '@undermoon/cluster-meta';
import { EmbeddedCluster } from '@undermoon/embedded-cluster';
import { RawClient } from '@undermoon/testkit';
import { expect, it, onTestFinished } from 'vitest';

const SOON = { timeout: 30_000, interval: 200 };

/** Makes a broker look like a newer one, in which `replicated_strict` is a durability that this release does not know. */
async function startNewerBroker(brokerUrl: string): Promise<string> {
  const relay = async (from: IncomingMessage, to: ServerResponse): Promise<void> => {
    const headers = { ...from.headers, 'accept-encoding': 'identity' };
    const sent = from.pipe(request(`${brokerUrl}${from.url}`, { method: from.method, headers }));
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    const body = await text(response);
    to.writeHead(response.statusCode!).end(body.replaceAll('replicated_strict', 'quorum'));
  };
  const server = createServer((from, to) => void relay(from, to).catch(() => to.destroy()));
  onTestFinished(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

it('names the components that cannot read a cluster, and still fails over the other one', async () => {
  await using cluster = await EmbeddedCluster.start({ spareProxies: 2 });
  const { adminOptions, brokerClient, proxies } = cluster;
  const other = { ...adminOptions, cluster: 'other' };
  for (const { address } of proxies.slice(2)) await assignProxy({ ...other, address, force: true });
  await createCluster({ ...other, shards: 1, durability: 'replicated_strict' });
  const newerBroker = await startNewerBroker(cluster.brokerUrl);
  await cluster.enableFailover(newerBroker);

  const { nodes } = (await brokerClient.cluster('other'))!;
  const replica = nodes.find(({ role }) => role === 'replica')!;
  const { address, standaloneAddress } = proxies.find(
    (each) => each.address === replica.proxyAddress,
  )!;
  const command = buildSetCluster((await brokerClient.proxy(address))!, { force: true });
  const args = encodeSetCluster(command, { compress: false });
  await using control = await RawClient.connect(address);
  const reply = await control.command('UMCTL', 'SETCLUSTER', ...args, 'durability', 'quorum');
  expect(reply).toEqual({
    type: 'error',
    value: expect.stringMatching(/^UPGRADE_REQUIRED/) as unknown,
  });

  const listOutdated = async (): Promise<string[]> =>
    (await getStatus(adminOptions)).problems.flatMap(({ code, message }) =>
      code === 'UPGRADE_REQUIRED' ? message : [],
    );
  await expect
    .poll(listOutdated, SOON)
    .toEqual([
      expect.stringMatching(/^coordinator .* newer release .* cluster other .*durability/),
      expect.stringMatching(`^proxy ${address} .* newer release .*durability`),
    ]);
  await expect(getStatus({ broker: newerBroker })).rejects.toThrow(
    /newer release .* Upgrade this program/,
  );

  await expect(brokerClient.drainProxy(replica.peers[0]!.proxyAddress)).rejects.toThrow(
    'must be upgraded',
  );

  await cluster.killHost(proxies[0]!);
  for (const each of [proxies[1]!.standaloneAddress, standaloneAddress]) {
    await using client = await RawClient.connect(each);
    expect(await client.command('MSET', 'a', '1', 'b', '2')).toMatchObject({ value: 'OK' });
  }

  await brokerClient.changeClusterConfig('other', { durability: 'replicated' });
  await expect.poll(listOutdated, SOON).toEqual([]);
});
