import { encodeProxyReport, parseProxyReport } from '@undermoon/cluster-meta';
import { startRedis, startScriptedPeer } from '@undermoon/testkit';
import { createReport } from '@undermoon/testkit/reports';
import { expect, it } from 'vitest';

import { withProbe } from '../../node-probe.ts';
import { address } from '../../../test/snapshots.ts';
import { observeProxy, observeServer } from './observe.ts';
import { surveyProxies } from './survey-proxies.ts';

it('accepts a report only if its certificate expiry is a valid date', () => {
  const isAccepted = (certificateExpiresAt: number): boolean => {
    const proxy = { cluster: null, desiredEpoch: 1, nodes: [] };
    return parseProxyReport(encodeProxyReport(createReport(proxy, { certificateExpiresAt }))).ok;
  };
  expect([1.8e9, 1e13].map(isAccepted)).toEqual([true, false]);
});

it('finds the setting because of which a server rejects writes or connections', async () => {
  await using redis = await startRedis();
  const server = address(redis.address);
  await withProbe(server, null, async (probe) => {
    expect(await observeServer(probe)).not.toHaveProperty('usage.limitedBy');
    await probe.query('CONFIG', 'SET', 'min-replicas-to-write', '1');
    expect(await observeServer(probe)).toHaveProperty('usage.limitedBy', 'min-replicas-to-write');
    await probe.query('CONFIG', 'SET', 'maxclients', '1');
    expect(await observeServer(probe)).toHaveProperty('usage.limitedBy', 'maxclients');
    for (const credentials of [null, { username: 'default', password: 'secret' }]) {
      const observation = await withProbe(server, { credentials, tls: null }, observeServer);
      expect(observation).toMatchObject({ isAtMaxClients: true });
    }
  });
});

type Nested = string | readonly Nested[];

function encode(value: Nested): string {
  return typeof value === 'string'
    ? `$${value.length}\r\n${value}\r\n`
    : `*${value.length}\r\n${value.map(encode).join('')}`;
}

it('reads the roles, slots and peers of an undermoon 0.6 proxy', async () => {
  const roles = [
    [
      'cluster:demo\n',
      'role:master\n',
      'node_address:127.0.0.2:11\n',
      'replica:127.0.0.2:22@127.0.0.2:2\n',
    ],
  ];
  const moving = [
    '7',
    'src_proxy: 127.0.0.2:3',
    'src_node: 127.0.0.2:31',
    'dst_proxy: 127.0.0.2:1',
    'dst_node: 127.0.0.2:11',
    '1 100-199',
  ];
  const local = ['name: demo', 'epoch: 7', 'nodes:', ['127.0.0.2:11', [['1 0-99'], moving]]];
  const remote = ['peers:', ['127.0.0.2:3', [['2 200-299 301-16383'], moving]]];
  const info = ['Cluster', ['demo', 'local', local, 'peer', remote], 'Replication', roles];
  const steps = [
    { expect: ['UMCTL', 'REPORT'], reply: '-Invalid sub command\r\n' },
    { expect: ['UMCTL', 'GETEPOCH'], reply: ':7\r\n' },
    { expect: ['UMCTL', 'INFOREPL'], reply: encode(roles) },
    { expect: ['UMCTL', 'INFO'], reply: encode(info) },
  ];
  await using proxy = await startScriptedPeer({ connections: [steps, steps] });
  expect(await withProbe(address(proxy.address), null, observeProxy)).toMatchObject({
    epoch: 7,
    coveredSlots: 16_383,
    report: null,
    legacyReport: {
      cluster: 'demo',
      peers: ['127.0.0.2:3', '127.0.0.2:2'],
      servers: [
        { address: '127.0.0.2:11', role: 'master', peer: '127.0.0.2:22', slotRanges: [[0, 99]] },
      ],
    },
  });
  const [surveyed] = await surveyProxies({ seeds: [proxy.address] });
  expect(surveyed?.health).toBe('slots down');
});
