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

it('recognizes a proxy that lacks UMCTL REPORT', async () => {
  const steps = [
    { expect: ['UMCTL', 'REPORT'], reply: '-Invalid sub command\r\n' },
    { expect: ['UMCTL', 'GETEPOCH'], reply: ':7\r\n' },
  ];
  await using proxy = await startScriptedPeer({ connections: [steps, steps] });
  expect(await withProbe(address(proxy.address), null, observeProxy)).toMatchObject({
    epoch: 7,
    report: null,
  });
  const [surveyed] = await surveyProxies({ seeds: [proxy.address] });
  expect(surveyed?.health).toBe('unsupported version');
});
